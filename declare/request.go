package declare

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
)

const (
	// maxRequestNodes limits the YAML nodes of a state file that a client sends. Each takes about 300 bytes.
	maxRequestNodes = 300_000
	maxPolicyNodes  = 16_384 // in such a file; more than fit into the largest policy in practice
	bytesPerNode    = 64     // of a scalar; see reader.fromClient
)

// ParseRequest is like Parse, but for a file that a client has sent to the server. It limits the memory
// that parsing takes.
func ParseRequest(file string) (*State, error) {
	if estimateNodes(file) > maxRequestNodes {
		return nil, errs.E("declare.Parse", errs.Invalid, fmt.Sprintf(
			"the file has more than about %d YAML nodes: split it, or start the server with --apply", maxRequestNodes))
	}
	r := &reader{left: maxRequestNodes, fromClient: true}
	r.blanks = &r.problems
	return r.state([]byte(file))
}

// countExpanded counts the nodes of a policy with its aliases resolved, until the count exceeds limit.
func countExpanded(n *yaml.Node, depth, limit int) int {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	elements, _ := jsonscan.Count(n.Value)
	count := 1 + max(elements, len(n.Value)/bytesPerNode)
	for i := 0; i < len(n.Content) && count <= limit && depth <= maxDepth; i++ {
		count += countExpanded(n.Content[i], depth+1, limit-count)
	}
	return count
}

// estimateNodes counts the indicators that can start a YAML node or a comment, even within strings, which
// may contain JSON. The YAML library has no limit of its own.
func estimateNodes(file string) (nodes int) {
	for i := range len(file) {
		next := byte(' ')
		if i+1 < len(file) {
			next = file[i+1]
		}
		spaced := next <= ' ' || next >= 0x80 // Some line breaks are not ASCII.
		switch c := file[i]; {
		case c == ',' || c == '{' || c == '?' || c == ':' && (spaced || i > 0 && strings.IndexByte(`"']} `, file[i-1]) >= 0):
			nodes += 2 // a key and a value
		case c == '[' || c == '#' || c == '-' && spaced || c == '\\' && (next == 'x' || next|0x20 == 'u'):
			nodes++
		}
	}
	return nodes
}
