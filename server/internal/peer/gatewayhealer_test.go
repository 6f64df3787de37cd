package peer

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/upkeep/health"
)

// distant is a fake Healer for a cluster in which all drives are remote.
type distant struct {
	admin.Healer
	recoded bool
}

func (distant) Outstanding(context.Context) health.Outstanding {
	return health.Outstanding{Behind: []uint16{3}}
}
func (d distant) Recoded(_ context.Context, gone func(uint16) bool) bool {
	return d.recoded && !gone(1)
}

// A gateway has no drives of its own. To report whether data with an old erasure profile remains,
// it must query the nodes' drives.
func TestGatewayQueriesRemoteDrivesForOldProfiles(t *testing.T) {
	for _, recoded := range []bool{false, true} {
		o := gatewayHealer{distant{recoded: recoded}}.Outstanding(t.Context())
		if o.OldProfiles == recoded || len(o.Behind) != 1 {
			t.Errorf("re-encoded = %v: got %+v, want one lagging drive, and old profiles only if not re-encoded", recoded, o)
		}
	}
}
