package server

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
)

func TestUnreadableShardOutlastsAWriteOffUntilItIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const route = "drives/discard-unreadable"
		const victim = "/data/0004"
		x := newDamagedStore(t, 1, "", false)
		for _, path := range x.files(0) {
			x.change(path, func(b []byte) {
				if at := bytes.Index(b, []byte(x.objects[victim][5000:5032])); at >= 0 && strings.HasSuffix(path, ".blob") {
					copy(b[at:], "destroyed")
				}
			})
		}
		s := x.open()
		x.unreadable(s, "reader")
		isReported := func() bool {
			return slices.ContainsFunc(s.stack.admin.Findings(t.Context()), func(f admin.Finding) bool { return f.Code == doctor.ShardsUnreadable })
		}
		x.await("the doctor reports the shard", isReported)

		var lost adminapi.LostPage
		mustSucceed(t, json.Unmarshal([]byte(s.want(200, "root", "GET", adminapi.BasePath+"lost", "")), &lost))
		s.admin(200, "root", "lost/write-off", adminapi.WriteOffRequest{Entries: lost.Entries})
		time.Sleep(3 * time.Minute)
		var plan adminapi.DiscardResult
		mustSucceed(t, json.Unmarshal([]byte(s.admin(200, "root", route, adminapi.DiscardRequest{Drive: 1, DryRun: true})), &plan))
		if plan.Shards != 1 {
			t.Fatalf("got the plan %+v after the write-off, want one shard", plan)
		}

		s.admin(400, "root", route, adminapi.DiscardRequest{Drive: 1})
		s.admin(412, "root", route, adminapi.DiscardRequest{Drive: 1, Plan: "another"})
		s.admin(403, "reader", route, adminapi.DiscardRequest{Drive: 1, Plan: plan.Plan})
		s.admin(200, "root", route, adminapi.DiscardRequest{Drive: 1, Plan: plan.Plan})
		x.await("the finding clears", func() bool { return !isReported() })
		if bad := x.unreadable(s, "reader"); !slices.Equal(bad, []string{victim}) {
			t.Errorf("%v are unreadable, want only %s", bad, victim)
		}
	})
}
