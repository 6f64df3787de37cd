package ops

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// drainedCluster is the drainState and the healer of a cluster from which a drive was drained.
type drainedCluster struct {
	admin.Healer

	layout       *placement.Layout
	isUnrecorded bool
	holdsLoss    bool
	replacements []cluster.Replacement
	retired      uint16
	offline      uint16
	drive        jobDrive
	lost         []metadata.Address
	hasMoreLost  bool
	outstanding  []health.Outstanding // the results of successive calls
	keysErr      error
}

func (c *drainedCluster) WasDrained(uint16, [16]byte) bool    { return !c.isUnrecorded }
func (c *drainedCluster) HoldsAnyShards() bool                { return c.holdsLoss }
func (c *drainedCluster) Replacements() []cluster.Replacement { return c.replacements }
func (c *drainedCluster) Layout() *placement.Layout           { return c.layout }
func (c *drainedCluster) Retired(num uint16) bool             { return num == c.retired }
func (c *drainedCluster) Lost() ([]metadata.Address, bool)    { return c.lost, c.hasMoreLost }
func (c *drainedCluster) Status() health.Status               { return health.Status{} }

func (c *drainedCluster) Outstanding(context.Context) (next health.Outstanding) {
	if len(c.outstanding) > 0 {
		next = c.outstanding[0]
		c.outstanding = c.outstanding[1:]
	}
	return next
}

// jobDrive is a drive whose jobs all have the same value.
type jobDrive struct {
	node.Drive
	value string
	err   error
}

func (d jobDrive) Job(context.Context, string) ([]byte, error) { return []byte(d.value), d.err }

func TestDrainedDriveIsKeptWhileARecoveryMayNeedIt(t *testing.T) {
	silent := health.Outstanding{Silent: []uint16{2}}
	for name, test := range map[string]struct {
		cluster drainedCluster
		want    string
	}{
		"no obstacle":           {},
		"no drain":              {drainedCluster{isUnrecorded: true}, "no record"},
		"a held loss":           {drainedCluster{holdsLoss: true}, "not been released"},
		"a replacement":         {drainedCluster{replacements: make([]cluster.Replacement, 1)}, "being replaced"},
		"an offline drive":      {drainedCluster{offline: 3}, "drive 3 is offline"},
		"a force-removed drive": {drainedCluster{retired: 2}, "drive 2 is offline"},
		"lost writes":           {drainedCluster{drive: jobDrive{value: "detected"}}, "WRITES_LOST"},
		"a failed read":         {drainedCluster{drive: jobDrive{err: errors.New("timeout")}}, "does not respond"},
		"a lost version":        {drainedCluster{lost: make([]metadata.Address, 1)}, "versions are lost"},
		"an unlisted loss":      {drainedCluster{hasMoreLost: true}, "versions are lost"},
		"a late report":         {drainedCluster{outstanding: []health.Outstanding{silent}}, "drive 2 has not reported"},
		"a missing report":      {drainedCluster{outstanding: []health.Outstanding{{}, silent}}, "drive 2 has not reported"},
		"a damaged drive":       {drainedCluster{outstanding: []health.Outstanding{{}, {Behind: []uint16{1}}}}, "drive 1 is damaged"},
		"a missing key":         {drainedCluster{keysErr: postponeErasure("a key is missing")}, "a key is missing"},
	} {
		c := &test.cluster
		c.layout = surveyOf(t, reservation{}, func(reports) {}).facts.Layout
		x := NewDrainedDrives(DrainedDrivesConfig{
			Healer: c,
			Drive:  func(num uint16) (node.Drive, bool) { return c.drive, num != c.offline },
			CheckKeys: func(_ context.Context, _ string, nodes []disk.ID) error {
				if want := []disk.ID{{1}, {2}, {3}}; !slices.Equal(nodes, want) {
					t.Errorf("%s: the keys are checked on %v, want %v", name, nodes, want)
				}
				return c.keysErr
			},
		})

		err := x.checkCluster(t.Context(), c, node.RetiredDrive{Num: 4}, new(disk.Identity))
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(errs.Public(err), test.want) {
			t.Errorf("%s: got the error %v, want %q", name, err, test.want)
		}
	}
}
