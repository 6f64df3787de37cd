package ops

import (
	"fmt"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/errs"
)

// findNode finds a node by name, by ID or by the start of its ID. The result must be unique.
func findNode(st *cluster.State, name string) (cluster.Node, error) {
	var found []cluster.Node
	for _, n := range st.Nodes() {
		if refersTo(name, n) {
			found = append(found, n)
		}
	}
	if len(found) != 1 {
		return cluster.Node{}, notOneNode(name, found)
	}
	return found[0], nil
}

func refersTo(name string, n cluster.Node) bool {
	return adminapi.RefersToNode(name, n.Name, n.ID.String())
}

// notOneNode returns the error for a name that refers to no node, or to several.
func notOneNode(name string, found []cluster.Node) error {
	text := fmt.Sprintf("%d nodes have the name or ID %q", len(found), name)
	if len(found) > 0 {
		var names []string
		for _, n := range found {
			names = append(names, controlplane.NodeName(n))
		}
		text += ": " + strings.Join(names, ", ") + ". Specify the ID instead"
	}
	return errs.E("server.Node", errs.NotFound, text+"; list the nodes with `ostraka admin node list`")
}
