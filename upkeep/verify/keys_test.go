package verify_test

import (
	"context"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/health"
)

func TestCheckReportsVersionsWhoseKeyIsMissing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Enabled)
	for _, size := range []int{10, 20, 30} {
		w.Put("ledger", size)
	}
	w.Heal()
	// runCheck runs an integrity check in which looking up the encryption keys of the two
	// noncurrent versions fails with err.
	runCheck := func(err error) health.Status {
		w.Healer.Parts.Check.Keys = func(_ context.Context, _ *metadata.Address, version *metadata.Version) error {
			if version.Size == 30 {
				return nil
			}
			return err
		}
		w.Healer.StartCheck()
		return w.Check()
	}
	expectStatus := func(when string, status health.Status, state string, missing int64, reason string) {
		t.Helper()
		if status.State != state || status.MissingKeys != missing || !strings.Contains(strings.Join(status.Why, "\n"), reason) {
			t.Errorf("%s: state %s, %d object versions with a missing encryption key, reasons %q; want %s, %d and a reason containing %q", when, status.State,
				status.MissingKeys, status.Why, state, missing, reason)
		}
	}
	expectStatus("missing key", runCheck(errs.E("test", errs.NotFound, "the encryption key is missing")), health.StateDegraded, 2,
		"the encryption key is missing")
	w.Reborn()
	if err := w.Healer.Parts.Check.LoadState(t.Context()); err != nil {
		t.Fatal(err)
	}
	expectStatus("after a restart", w.Healer.Status(), health.StateDegraded, 2, "the encryption key is missing")
	w.Heal()
	expectStatus("KMS offline", runCheck(errs.E("test", errs.Unavailable, "the KMS is offline")), health.StateUnknown, 0,
		"the KMS is offline")
	expectStatus("key restored", runCheck(nil), health.StateHealthy, 0, "")
}
