package policy

import (
	"encoding/json"
	"slices"
	"strings"
)

// NumberAccounts rewrites a policy to use 12-digit account IDs in principals that have an account
// name (arn:aws:iam::research:user/ann) or no account (arn:aws:iam:::user/ann). id maps the name,
// which may be empty, to an ID. If id returns "", the ARN is left unchanged and Parse rejects it.
// Role session ARNs are also changed from iam to sts, as on AWS. IAM resources without an account
// are rewritten too, because a Deny for them would otherwise match nothing.
//
// See https://docs.ceph.com/en/latest/radosgw/bucketpolicy/ for policies with names, and
// https://docs.ceph.com/en/latest/radosgw/STS/ for those without.
func NumberAccounts(source string, id func(name string) string) string {
	if !json.Valid([]byte(source)) {
		return source
	}
	root := readJSON(source)
	if root == nil {
		return source
	}
	named := root.members("Statement")
	for _, names := range [][]string{{"Principal", "NotPrincipal"}, {"AWS", "Federated"}} {
		var next []*node
		for _, n := range named {
			for _, name := range names {
				next = append(next, n.members(name)...)
			}
		}
		named = next
	}
	for _, name := range []string{"Resource", "NotResource"} {
		for _, s := range root.members("Statement") {
			named = append(named, slices.DeleteFunc(s.members(name), func(n *node) bool { return !strings.HasPrefix(n.text, "arn:aws:iam:::") })...)
		}
	}
	// Edit backward to keep the offsets valid.
	slices.SortFunc(named, func(a, b *node) int { return b.end - a.end })
	for _, n := range named {
		f := strings.SplitN(n.text, ":", 6)
		// written is false if the source spells the ARN with JSON escapes, which no ARN needs.
		before, written := strings.CutSuffix(source[:n.end], quote(n.text))
		if n.kind != quoted || !written || len(f) != 6 || f[2] != "iam" && f[2] != "sts" || digits(f[4], 12) {
			continue
		}
		if f[4] = id(f[4]); f[4] != "" {
			if strings.HasPrefix(f[5], "assumed-role/") {
				f[2] = "sts"
			}
			source = before + quote(strings.Join(f, ":")) + source[n.end:]
		}
	}
	return source
}

// members returns the elements of an object's members with the given name.
func (n *node) members(name string) (found []*node) {
	if n.kind != object {
		return nil
	}
	for i := range n.names {
		if n.names[i] == name {
			found = append(found, n.items[i].elements()...)
		}
	}
	return found
}
