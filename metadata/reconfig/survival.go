package reconfig

import "github.com/ostraka/ostraka/placement"

// Survival describes whether a partition survives the permanent loss of members.
type Survival struct {
	// Replaceable means that the remaining members know every chosen state, so the lost members can
	// be replaced. Otherwise the partition is blocked until a lost member returns.
	Replaceable bool
	// Certain means that replacement is safe even if the lost members are still running. Otherwise,
	// a lost member that is only cut off from the rest could still serve clients in the previous
	// epoch.
	Certain bool
}

// SurvivalOf evaluates a partition with the given quorum. The argument availableMembers is the
// number of members that remain.
func SurvivalOf(quorum placement.Quorum, availableMembers int) Survival {
	if availableMembers >= quorum.N {
		return Survival{true, true}
	}
	change := NewChange(quorum, quorum.N-1, true, Broken{})
	for index := range min(max(availableMembers, 0), quorum.N-1) {
		change.wedged[index] = true
	}
	change.wedged[change.FirstJoining()] = true
	replaceable := change.hasEnoughDrives(change.wedged)
	return Survival{Replaceable: replaceable, Certain: replaceable && availableMembers >= quorum.Z}
}

// Ends reports whether a started membership change can finish if all joining drives are available.
// The argument availableMembers is the number of old members that are available. The first two
// arguments are the quorums of the old and the new epoch.
//
// If the new epoch has more members, the change is a widening. Otherwise it is a replacement. In
// that case the count includes the replaced drive, unless the argument oldDriveLost is true.
func Ends(quorum, nextQuorum placement.Quorum, availableMembers int, oldDriveLost bool) bool {
	change, firstAvailableIndex := NewWidening(quorum, nextQuorum, Broken{}), 0
	if nextQuorum.N == quorum.N {
		change = NewChange(quorum, 0, oldDriveLost, Broken{})
		change.requiredCopies = max(change.requiredCopies, nextQuorum.W)
		if oldDriveLost {
			firstAvailableIndex = 1
		}
	}
	change.MarkStarted()
	for index := range change.wedged {
		change.wedged[index] = firstAvailableIndex <= index && index < firstAvailableIndex+availableMembers || change.Joins(index)
	}
	return change.Wedged() && change.HasEnoughCopies()
}
