package engine

import (
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/rebalance"
)

// unattendedReplacements returns the replacements that the leader may take over while their new drive
// is offline. The function isOnline reports whether a drive is reachable.
//
// It omits a new drive that its node may be about to format. If that drive became a member first, a
// restarted node could no longer prove that it has never served, and would not format it.
func unattendedReplacements(control Plane, isOnline func(num uint16) bool) (list []rebalance.Replacement) {
	layout := control.Layout()
	replacements := control.Replacements()
	for _, x := range replacements {
		if layout == nil || x.Phase != cluster.Membership {
			continue
		}
		if cluster.MayHaveServed(layout, replacements, x.New) || !isNodeOnline(layout, x.New, isOnline) {
			list = append(list, rebalance.Replacement{ID: x.ID, Old: x.Old, New: x.New, Begun: time.Unix(0, x.Begun)})
		}
	}
	return list
}

// isNodeOnline reports whether the node of drive num has any online drive.
func isNodeOnline(layout *placement.Layout, num uint16, isOnline func(num uint16) bool) bool {
	drive, _ := layout.Drive(num)
	for _, other := range layout.Drives() {
		if other.Node == drive.Node && isOnline(other.Num) {
			return true
		}
	}
	return false
}
