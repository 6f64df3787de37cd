package policy

import (
	"bytes"
	"encoding/json"
	"slices"
)

// Restricts reports whether the policy text in source has a Deny statement and is not padded with
// whitespace beyond ordinary indentation. An account may store such a policy even if the account is
// over its size limit. Restricts does not validate the policy.
func Restricts(source string) bool {
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(source)) != nil || len(source) > 4*compact.Len()+1024 {
		return false
	}
	statements := readJSON(source).member("Statement")
	return statements != nil && slices.ContainsFunc(statements.elements(), func(s *node) bool {
		effect := s.member("Effect")
		return effect != nil && effect.text == "Deny"
	})
}

// member returns a member of a JSON object, or nil if n is nil or has no such member.
func (n *node) member(name string) *node {
	if n == nil {
		return nil
	}
	if i := slices.Index(n.names, name); i >= 0 {
		return n.items[i]
	}
	return nil
}
