package declare

import (
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// ReachedBuckets returns those of the given bucket names to which the source's identities may have
// access, and one such identity. It ignores conditions and Deny statements, so it errs toward access.
func (src MinIOSource) ReachedBuckets(ctx context.Context, buckets []string) (reached []string, identity string, err error) {
	file, err := src.get(ctx, "export-iam", maxMember)
	if errs.Is(err, errs.Denied) || errs.Is(err, errs.Unsupported) {
		return nil, "", nil // No identity can be imported.
	}
	if err != nil {
		return nil, "", err
	}
	m := newMinIO(minioOptions{})
	root, err := minioRoot(file, src.Credentials)
	if err != nil || m.read(file) != nil {
		return nil, "", nil // SyncMinIO reports the malformed export, and imports nothing.
	}

	identities := map[string]string{} // by bucket pattern
	add := func(who string, document []byte) {
		for _, pattern := range bucketPatterns(document) {
			identities[pattern] = who
		}
	}
	for _, user := range slices.Sorted(maps.Keys(m.users)) {
		for _, name := range m.policiesOf(user) {
			add("the user "+user+" with the policy "+name, m.policies[name])
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.accounts)) {
		a := m.accounts[id]
		switch {
		case root == "" || a.Parent != root || id == MinIOSiteReplicator:
		case InheritsOnMinIO(a.Policy):
			identities["*"] = "the root user's service account " + id
		default:
			add("the root user's service account "+id, a.Policy)
		}
	}

	patterns := slices.Sorted(maps.Keys(identities))
	for _, name := range buckets {
		at := slices.IndexFunc(patterns, func(pattern string) bool { return matchesGlob(pattern, name) })
		if at >= 0 {
			reached = append(reached, name)
			identity = identities[patterns[at]]
		}
	}
	return reached, identity, nil
}

// stringList is a policy element that is a string or a list of strings.
type stringList []string

// UnmarshalJSON implements json.Unmarshaler.
func (l *stringList) UnmarshalJSON(text []byte) error {
	if len(text) > 0 && text[0] == '"' {
		*l = make(stringList, 1)
		return json.Unmarshal(text, &(*l)[0])
	}
	return json.Unmarshal(text, (*[]string)(l))
}

// bucketPatterns returns patterns for the names of the buckets to which a policy may allow access.
func bucketPatterns(document []byte) (patterns []string) {
	var p struct {
		Statement []struct {
			Effect                                   string
			Action, NotAction, Resource, NotResource stringList
		}
	}
	if len(document) > 0 && json.Unmarshal(document, &p) != nil {
		return []string{"*"}
	}
	for _, s := range p.Statement {
		if s.Effect != "Allow" || len(s.NotAction) == 0 && !slices.ContainsFunc(s.Action, accessesBuckets) {
			continue
		}
		if len(s.NotResource) > 0 {
			return []string{"*"}
		}
		for _, resource := range s.Resource {
			name, _, _ := strings.Cut(strings.TrimPrefix(resource, "arn:aws:s3:::"), "/")
			if at := strings.IndexAny(name, "*$"); at >= 0 { // The rest of the pattern can match a key.
				name = name[:at] + "*"
			}
			patterns = append(patterns, name)
		}
	}
	return patterns
}

// accessesBuckets reports whether an Action element allows more than finding or creating buckets.
func accessesBuckets(action string) bool {
	action = strings.ToLower(action)
	harmless := []string{"s3:listallmybuckets", "s3:getbucketlocation", "s3:createbucket"}
	return action == "*" || strings.HasPrefix(action, "s3:") && !slices.Contains(harmless, action)
}

func matchesGlob(pattern, name string) bool {
	matches, _ := path.Match(pattern, name) // A malformed pattern matches no bucket name.
	return matches
}
