package doctor

import "fmt"

// A machine whose drive directories are empty joins as a new node, even at the address of an offline
// one. Without a marker, it cannot tell whether its disks are new or only unmounted.

// occupiedAddressRemedy returns the instruction that brings back a node at whose address another runs.
func occupiedAddressRemedy(o outage) string {
	n := o[0].Node
	if n.OccupantIsOlder {
		return fmt.Sprintf("Node %s has returned to the address of %s, which joined in its place. If the newer node has received data, "+
			"its files may be hidden below the mount points. To keep that node, start it with those files at another address.", n.Occupant, o)
	}
	return fmt.Sprintf("Check the mounts on the machine of node %s, which joined with empty drives at the address of %s. "+
		"If the old disks are only unmounted, stop that server, mount them, and start it again.", n.Occupant, o)
}

// idleNodeAdvice returns the branches for an offline node that has no drives in the layout.
func idleNodeAdvice(n Node) []Branch {
	remove := irreversible(admin("node", "remove", n.Ref).on(n).saying("The node can then join only as a new one."))
	if n.Occupant != "" {
		return []Branch{remove}
	}
	start := Step{Action: BringBack, Text: "Start it, and check its network and clock."}.on(n)
	return []Branch{branch(start).when(IfCanReturn, "you still want to use the node"), remove}
}
