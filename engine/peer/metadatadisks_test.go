package peer

import (
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

func TestPlanCheckCoversOfflineDrives(t *testing.T) {
	var drives []placement.Drive
	for i := range byte(3) {
		drives = append(drives, placement.Drive{Num: uint16(i + 1), ID: [16]byte{i + 1}})
	}
	l, err := placement.NewLayout(drives, erasure.Profile{Data: 2, Parity: 1}, placement.DefaultBits)
	if err != nil {
		t.Fatal(err)
	}
	four := 4
	online := []adminapi.DriveStatus{{Number: &four, Total: 1}}
	for _, c := range []struct {
		name              string
		moves             int // members of one partition that move to drives 4 and 5 of node z2
		reported          []adminapi.DriveStatus
		disks, others     placement.SharedDisks // of z2, and of another node
		accepted          bool
		warned, rejection bool
	}{
		{name: "silent node", moves: 2, warned: true},
		{name: "silent node, and another uses SSDs", moves: 2, others: placement.SharedDisks{"a": {1}}, rejection: true},
		{name: "safe in the worst case", moves: 1, others: placement.SharedDisks{"a": {1}}},
		{name: "offline drive may share the SSD", moves: 2, reported: online, disks: placement.SharedDisks{"b": {4}}, rejection: true},
		{name: "risk accepted", moves: 2, reported: online, disks: placement.SharedDisks{"b": {4}}, accepted: true},
		{name: "one offline drive and no SSD", moves: 2, reported: online},
	} {
		d := MetadataDisks{Shared: placement.SharedDisks{}, accepted: map[string]bool{}}
		d.add(adminapi.NodeStatus{Name: "z1", Self: true}, c.others, false)
		d.add(adminapi.NodeStatus{Name: "z2", Members: []uint16{4, 5}, Drives: c.reported}, c.disks, c.accepted)
		plan := &placement.Plan{}
		for i := range c.moves {
			plan.Moves = append(plan.Moves, placement.Move{Position: i, From: l.Group(0).Drives[i], To: uint16(4 + i)})
		}
		if warning, err := d.Check(l, plan); (warning != "") != c.warned || (err != nil) != c.rejection {
			t.Errorf("%s: got warning %q and error %v", c.name, warning, err)
		}
	}
}
