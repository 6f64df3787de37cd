package policy

import (
	"encoding/json"
	"strings"
)

// node is a JSON value with information that encoding/json discards: duplicate members and source
// positions.
type node struct {
	kind       nodeKind
	text       string   // value of a scalar; numbers keep their original spelling
	names      []string // member names, if the node is an object
	items      []*node  // members or elements
	start, end int      // offsets just after the first and the last character
}

// elements returns the elements of a list, or a slice containing only n if n is not a list.
func (n *node) elements() []*node {
	if n.kind == list {
		return n.items
	}
	return []*node{n}
}

type nodeKind uint8

const (
	null nodeKind = iota
	scalar
	quoted // a scalar that is a string
	list
	object
)

// maxDepth limits the nesting of JSON values. It is deeper than any policy needs.
const maxDepth = 8

// readJSON parses source, which must be valid JSON. It returns nil if source is nested too deeply.
func readJSON(source string) *node {
	d := json.NewDecoder(strings.NewReader(source))
	d.UseNumber()
	return readNode(d, 0)
}

func readNode(d *json.Decoder, depth int) *node {
	t, err := d.Token()
	if err != nil || depth > maxDepth {
		return nil
	}
	n := &node{start: int(d.InputOffset())}
	switch t := t.(type) {
	case string:
		n.kind, n.text = quoted, t
	case json.Number:
		n.kind, n.text = scalar, t.String()
	case bool:
		n.kind, n.text = scalar, "false"
		if t {
			n.text = "true"
		}
	case json.Delim:
		n.kind = list
		if t == '{' {
			n.kind = object
		}
		for d.More() {
			if n.kind == object {
				name, err := d.Token()
				if err != nil {
					return nil
				}
				n.names = append(n.names, name.(string))
			}
			item := readNode(d, depth+1)
			if item == nil {
				return nil
			}
			n.items = append(n.items, item)
		}
		if _, err := d.Token(); err != nil {
			return nil
		}
	}
	n.end = int(d.InputOffset())
	return n
}
