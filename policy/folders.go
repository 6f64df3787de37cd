package policy

import (
	"slices"
	"strings"
)

// NamedFolders returns the sorted folders that the request's policies name in conditions on
// s3:prefix, with their variables replaced. Each folder ends with a slash. The folders are only
// candidates: call Evaluate to find out whether the principal may list one.
func NamedFolders(r *Request) []string {
	q := evaluation{Request: r}

	var folders []string
	r.policies(func(_ Source, p *Policy) {
		for i := range p.statements {
			for _, c := range p.statements[i].conditions {
				if c.key.name != "s3:prefix" {
					continue
				}
				for _, o := range c.operands {
					start := o.text.fixedStart(&q)
					if end := strings.LastIndexByte(start, '/'); end >= 0 {
						folders = append(folders, start[:end+1])
					}
				}
			}
		}
	})

	slices.Sort(folders)
	return slices.Compact(folders)
}

// fixedStart returns the text before the pattern's first wildcard or unresolved variable.
func (p *pattern) fixedStart(q *evaluation) string {
	var start strings.Builder
	for _, part := range p.parts {
		switch part.kind {
		case literal:
			start.WriteString(part.text)
		case inserted:
			val := q.value(p.variables[part.n].key)
			if val.unread || val.count() != 1 {
				return start.String()
			}
			start.WriteString(val.at(0))
		default:
			return start.String()
		}
	}
	return start.String()
}
