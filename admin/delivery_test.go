package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// deniedActions is a Decider that allows all other actions.
type deniedActions []auth.Action

func (d deniedActions) Decide(_ context.Context, r *auth.AccessRequest) error {
	if slices.Contains(d, r.Action) {
		return errs.E("test", errs.Denied, "denied")
	}
	return nil
}

func TestInfoReportsFailingTargets(t *testing.T) {
	hook := adminapi.FailingTarget{Kind: adminapi.TargetNotification, Name: "123456789012/hook", Error: "refused"}
	reported := []adminapi.FailingTarget{hook}
	for i := range maxFailingTargets + 1 {
		reported = append(reported, adminapi.FailingTarget{Kind: adminapi.TargetReplication, Bucket: fmt.Sprintf("b%03d", i), Name: "far/copy", Error: "denied"})
	}
	destinations := slices.Clone(reported[1 : 1+maxFailingTargets])
	reported = append(reported, adminapi.FailingTarget{Kind: hook.Kind, Name: hook.Name, Error: "timeout at another node"})
	for _, test := range []struct {
		denied deniedActions
		want   []adminapi.FailingTarget
	}{
		{nil, append(slices.Clone(destinations), hook)},
		{deniedActions{"admin:GetReplication"}, []adminapi.FailingTarget{hook}},
		{deniedActions{"admin:ListNotificationTargets"}, destinations},
		{deniedActions{"admin:GetReplication", "admin:ListNotificationTargets"}, nil},
	} {
		h := newFake().handlerOf(layoutOf(t, erasure.Profile{Data: 1, Parity: 1}, 2), func(c *Config) {
			c.Decider = test.denied
			c.FailingTargets = func(context.Context) ([]adminapi.FailingTarget, []string) {
				return slices.Clone(reported), []string{"node2"}
			}
		})
		_, body := ask(t, h, http.MethodGet, adminapi.BasePath+"info")
		var info adminapi.Info
		if err := json.Unmarshal([]byte(body), &info); err != nil {
			t.Fatal(err)
		}
		want := &adminapi.Delivery{FailingDestinations: maxFailingTargets + 1, FailingTargets: 1, Failing: test.want, Unknown: []string{"node2"}}
		if !info.Ready || !reflect.DeepEqual(info.Delivery, want) {
			t.Errorf("without %v: ready is %t, and delivery is %+v, want %+v", test.denied, info.Ready, info.Delivery, want)
		}
	}
}
