package safety

import (
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/upkeep/health"
)

// The drives 1 and 2 have damaged records.
func TestRemovalBesideADamagedDrive(t *testing.T) {
	for _, c := range []struct {
		profile erasure.Profile
		removed uint16
		allowed bool
	}{
		{erasure.Profile{Data: 2, Parity: 1}, 1, false},
		{erasure.Profile{Data: 2, Parity: 2}, 1, true},
		{erasure.Profile{Data: 2, Parity: 2}, 3, false},
		{erasure.Profile{Data: 4, Parity: 4}, 3, false}, // The damaged drives should be rebuilt first.
	} {
		f := allOnline(layoutOf(t, c.profile, c.profile.N(), 1))
		f.Outstanding = health.Outstanding{Behind: []uint16{1, 2}, Damaged: []uint16{1, 2}}
		v := Decide(f, []uint16{c.removed}, Permanent)
		if allowed := v.Answer == Safe && v.Weakens == ""; allowed != c.allowed {
			t.Errorf("%v without drive %d: got %+v, want it to be allowed: %v", c.profile, c.removed, v, c.allowed)
		}
	}
}
