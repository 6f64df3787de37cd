package doctor

import "fmt"

// ConnectionsFailing means that a node can be reached only over connections that are already open.
const ConnectionsFailing = "CONNECTIONS_FAILING"

// checkNetworkPath is the advice for a node whose gossip arrives, but whose connections fail.
const checkNetworkPath = "Check DNS, and the firewall for both node ports. If small packets pass and large ones do not, " +
	"lower the MTU of the nodes' interfaces to that of the network between them."

// FailingConnections returns the finding that new connections to a node fail for the given reason,
// while an old one works.
func FailingConnections(node, why string) Finding {
	return Finding{
		Code:     ConnectionsFailing,
		Severity: Warning,
		Summary:  fmt.Sprintf("New connections to node %s fail, so it becomes unreachable when the last old one closes.", node),
		Details:  []string{why},
		Nodes:    []string{node},
		Branches: []Branch{branch(manual(Review, checkNetworkPath+" A restart closes the connections that still work."))},
	}
}
