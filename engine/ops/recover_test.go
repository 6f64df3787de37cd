package ops

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
)

// controlWithoutQuorum is a control plane that can be recovered.
type controlWithoutQuorum struct{ replacementControl }

func (controlWithoutQuorum) PlanRecovery() (cluster.Recovery, error) { return cluster.Recovery{}, nil }

func TestALostQuorumKeepsAnOutcomeUnknown(t *testing.T) {
	drives := &Drives{control: controlWithoutQuorum{}}
	for _, kind := range []errs.Kind{errs.Unavailable, errs.Unknown} {
		err := drives.explainLostQuorum(errs.E("test", kind, "no leader"))
		message := errs.Public(err)
		warns := strings.Contains(message, "can still take effect")
		if !errs.Is(err, kind) || !strings.HasSuffix(message, lostQuorum) || warns != (kind == errs.Unknown) {
			t.Errorf("%v: got an error of kind %v with the message %q", kind, errs.KindOf(err), message)
		}
	}
}
