package metadata

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// The other drives of a paused node are no substitutes for its late one.
func TestListingPassesOverAllDrivesOfAPausedNode(t *testing.T) {
	const nodes, drivesPerNode = 3, 2
	synctest.Test(t, func(t *testing.T) {
		profile := erasure.Profile{Data: 4, Parity: 2}
		c := &delayedCluster{cluster: newCluster(t, nodes*drivesPerNode, profile, 4)}
		drives := slices.Clone(c.layout.Drives())
		for i := range drives {
			drives[i].Node = [16]byte{byte(1 + i/drivesPerNode)}
		}
		var err error
		c.layout, err = placement.NewLayout(drives, profile, 4)
		must(t, err)

		cl := c.client()
		for i := range 2 * listedKeys {
			must(t, c.push(t.Context(), cl, fmt.Sprint("k", i/2), "v"))
		}
		must(t, cl.Close(t.Context()))

		for node := range uint16(nodes) {
			c.delay = func(drive uint16) time.Duration {
				if (drive-1)/drivesPerNode == node {
					return time.Hour
				}
				return 0
			}
			for salt := range uint64(len(drives)) {
				if took := c.list(t, salt); took > hungWaitLimit {
					t.Errorf("with node %d paused and salt %d, the listing waited %v", node, salt, took)
				}
			}
		}
	})
}

// At first, two drives are late and there is only one substitute.
func TestListingHedgesOnceEnoughDrivesHaveResponded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newListedCluster(t)
		c.paused = 1
		c.set(0, func(d *testDrive) { d.hang = true })
		c.set(3, func(d *testDrive) { d.gone = true })
		c.delay = func(drive uint16) time.Duration {
			if drive == 2 {
				return hungWaitLimit * 3 / 4
			}
			return 0
		}
		if took := c.list(t, 0); took > hungWaitLimit {
			t.Errorf("the listing waited %v", took)
		}
	})
}
