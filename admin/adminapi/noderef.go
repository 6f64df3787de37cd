package adminapi

import (
	"fmt"
	"strings"
)

// shortIDLength is the number of digits of a node's ID that messages print.
const shortIDLength = 8

// ShortID returns the start of a node's ID, as messages print it.
func ShortID(id string) string { return id[:min(len(id), shortIDLength)] }

// NameWithID formats a node for display: its name, if any, and the start of its ID.
func NameWithID(name, id string) string {
	if name == "" || name == ShortID(id) {
		return ShortID(id)
	}
	return fmt.Sprintf("%s (%s)", name, ShortID(id))
}

// RefersToNode reports whether a command's argument refers to the node with this name and ID. The
// argument can be the name, the ID, or a start of the ID that is at least as long as ShortID.
func RefersToNode(argument, name, id string) bool {
	return argument == name || argument == id || len(argument) >= shortIDLength && strings.HasPrefix(id, argument)
}
