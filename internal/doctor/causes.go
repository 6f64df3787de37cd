package doctor

import "slices"

// markConsequences sets Finding.FollowsFrom. It runs after sortFindings, so that the first of
// several possible causes is chosen.
func (d *diagnosis) markConsequences() {
	for i := range d.findings {
		x := &d.findings[i]
		isCause := func(y Finding) bool { return y.Severity != Info && !y.Tenant && d.explains(y, *x) }
		if cause := slices.IndexFunc(d.findings, isCause); cause >= 0 {
			x.FollowsFrom = d.findings[cause].Code
		}
	}
}

// explains reports whether x is an expected consequence of cause. No cause can itself be a
// consequence.
func (d *diagnosis) explains(cause, x Finding) bool {
	isOutage := slices.Contains([]string{TooManyOffline, DriveOffline, NodeOffline}, cause.Code)
	isDriveFault := isOutage || cause.Code == DrivesFull || cause.Code == DriveFailing
	if cause.Code == HistoriesDiverged {
		return x.Code == NoLeader || x.Code == NotReady
	}
	switch x.Code {
	case NoLeader: // In a cluster, a single drive is no more likely the cause than the network.
		if d.isCluster() {
			return cause.Code == TooManyOffline || cause.Code == NodeOffline
		}
		return isDriveFault
	case NotReady:
		return isDriveFault && cause.Severity == Error
	case RecoveryFileOutdated:
		return isDriveFault && (len(x.Nodes) == 0 || d.hasDriveOn(cause, x.Nodes))
	case SparePending:
		return isOutage
	case SettingsUnconfirmed:
		return cause.Code == TooManyOffline || cause.Code == NodeOffline
	case PartitionsBlocked, WarningRepeats:
		return cause.Code == TooManyOffline
	case WorkStalled, ReplicationBehind:
		hasSameRemote := len(x.Remotes) > 0 && slices.Contains(cause.Remotes, x.Remotes[0])
		return cause.Code == TooManyOffline || cause.Code == DeliveryFailing && hasSameRemote
	}
	return false
}

// hasDriveOn reports whether one of the drives of x belongs to one of the nodes.
func (d *diagnosis) hasDriveOn(x Finding, nodes []string) bool {
	return slices.ContainsFunc(x.Drives, func(num uint16) bool { return slices.Contains(nodes, d.drive(num).Node.Name) })
}

// isCluster reports whether the facts describe a cluster, whose nodes all have names.
func (d *diagnosis) isCluster() bool {
	return slices.ContainsFunc(slices.Concat(d.Drives, d.Offline), func(drive Drive) bool { return drive.Node.Name != "" })
}
