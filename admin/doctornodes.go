package admin

import (
	"cmp"
	"slices"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
)

// describeNode returns the facts about n, which is one of the known nodes.
func describeNode(n *adminapi.NodeStatus, known []adminapi.NodeStatus) doctor.Node {
	is := doctor.Node{Name: cmp.Or(n.Name, n.ID), Ref: n.ID, Offline: n.Unreachable}
	if n.State != "alive" {
		is.Offline = "its state is " + n.State
	}
	hasNamesake := slices.ContainsFunc(known, func(other adminapi.NodeStatus) bool { return other.Name == n.Name && other.ID != n.ID })
	if n.Name != "" && n.Name[0] != '-' && !hasNamesake {
		is.Ref = n.Name
	}
	if is.Offline == "" || !slices.Contains(n.Roles, "storage") {
		return is
	}

	if hasNamesake { // The plain name stands for the running node, also in the status of its paths.
		is.Name = adminapi.NameWithID(n.Name, n.ID)
	}
	for i := range known {
		other := &known[i]
		isRunning := other.State == "alive" && other.Unreachable == ""
		if isRunning && other.Address == n.Address && n.Address != "" && slices.Contains(other.Roles, "storage") {
			is.Occupant = adminapi.NameWithID(other.Name, other.ID)
			is.OccupantIsOlder = joinedEarlier(other, n)
		}
	}
	return is
}

// joinedEarlier reports whether a got its drives before b. Unlike the times of registration, drive
// numbers do not depend on a clock.
func joinedEarlier(a, b *adminapi.NodeStatus) bool {
	return len(a.Members) > 0 && len(b.Members) > 0 && slices.Min(a.Members) < slices.Min(b.Members)
}
