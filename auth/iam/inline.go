package iam

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/policy"
)

// PutInline adds an inline policy, or replaces the one with the same case-sensitive name. kind
// specifies the type of its holder. An invalid policy results in a *policy.Error.
func (g *Grants) PutInline(kind policy.Kind, name, text string) error {
	i, has := g.find(name)
	var others []string
	for j, p := range g.Inline {
		if !has || i != j {
			others = append(others, p.Text)
		}
	}
	if _, err := policy.ParseLenient(kind, text, others...); err != nil {
		return err
	}
	if !has {
		g.Inline = slices.Insert(g.Inline, i, Inline{Name: name})
	}
	g.Inline[i].Text = text
	return nil
}

// InlineText returns the text of an inline policy.
func (g *Grants) InlineText(name string) (text string, ok bool) {
	i, has := g.find(name)
	if !has {
		return "", false
	}
	return g.Inline[i].Text, true
}

// RemoveInline removes an inline policy, and reports whether there was one.
func (g *Grants) RemoveInline(name string) bool {
	i, has := g.find(name)
	if has {
		g.Inline = slices.Delete(g.Inline, i, i+1)
	}
	return has
}

func (g *Grants) find(name string) (int, bool) {
	return slices.BinarySearchFunc(g.Inline, name, func(p Inline, name string) int { return strings.Compare(p.Name, name) })
}
