package declare

import (
	"path"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/policy"
)

// This file maps MinIO's actions and resources to those of AWS. The behavior that it describes was
// observed on MinIO RELEASE.2025-01-20T14-49-07Z.

// objectACLActions are checked on the object by AWS, but on the bucket by MinIO.
const objectACLActions = "GetObjectAcl GetObjectVersionAcl PutObjectAcl PutObjectVersionAcl"

// actionList is the Action or NotAction element of a statement.
type actionList struct {
	patterns []string
	not      bool
}

// covers reports whether the element applies to an action.
func (l actionList) covers(action string) bool {
	return l.not != slices.ContainsFunc(l.patterns, func(p string) bool { return matchesAction(p, action) })
}

func matchesAction(pattern, action string) bool {
	ok, _ := path.Match(strings.ToLower(pattern), strings.ToLower(action)) // A malformed pattern matches nothing.
	return ok
}

// alsoDenied returns the actions that a Deny of l denies on MinIO, but not under AWS's rules.
func (l actionList) alsoDenied() (more []string) {
	denied := func(action string) bool { return l.covers(action) || slices.Contains(more, action) }
	for rule := range policy.MinIORules() {
		if !denied("s3:" + rule.DecidedBy) {
			continue
		}
		for _, a := range s3Names(rule.Actions) {
			if !denied(a) {
				more = append(more, a)
			}
		}
	}
	return more
}

// notAllowed returns the actions that an Allow of l allows under AWS's rules, but not on MinIO.
// wholeBuckets is true if the statement's resources include the bucket of each of their objects.
func (l actionList) notAllowed(wholeBuckets bool) (less []string) {
	for rule := range policy.MinIORules() {
		for _, a := range strings.Fields(rule.Actions) {
			// A NotAction that names the deciding action excludes the requests too.
			missing := (rule.Required || l.not) && !l.covers("s3:"+rule.DecidedBy) || !wholeBuckets && isObjectACLAction("s3:"+a)
			if missing && l.covers("s3:"+a) && !slices.Contains(less, "s3:"+a) {
				less = append(less, "s3:"+a)
			}
		}
	}
	return less
}

func isObjectACLAction(action string) bool { return slices.Contains(s3Names(objectACLActions), action) }

func s3Names(names string) (actions []string) {
	for name := range strings.FieldsSeq(names) {
		actions = append(actions, "s3:"+name)
	}
	return actions
}

// recentActions are the actions that translations have never spelled out, because MinIO lacks them.
const recentActions = "GetBucketDefaultStorageClass PutBucketDefaultStorageClass GetIncompleteUpload"

// spelledActions returns the S3 actions that a translation may put in place of a wildcard. It omits
// recentActions, and the actions that a cluster rejects until it is finalized.
func spelledActions() []string {
	recent := s3Names(recentActions)
	return slices.DeleteFunc(policy.S3Actions(), func(name string) bool {
		return slices.Contains(recent, name) || policy.ActionVersion(name) > 0
	})
}

// expand returns the S3 actions that l covers, except for the excluded ones. It keeps each pattern
// that matches no excluded action. It never spells out an action that a wildcard does not grant here.
func (l actionList) expand(excluded []string) (actions []string) {
	if !l.not {
		actions = slices.DeleteFunc(slices.Clone(l.patterns), func(p string) bool {
			return slices.ContainsFunc(excluded, func(a string) bool { return matchesAction(p, a) })
		})
	}
	kept := actionList{patterns: actions}
	for _, a := range spelledActions() {
		if l.covers(a) && !kept.covers(a) && !slices.Contains(excluded, a) && !policy.NeedsExplicitAllow(a) {
			actions = append(actions, a)
		}
	}
	return actions
}

const s3ARN = "arn:aws:s3:::"

// MinIO matches a request for a bucket against "BUCKET/", or against a resource that is exactly
// the bucket's name. AWS matches it against "BUCKET".

// bucketsOf returns the resource that matches, under AWS's rules, the buckets that a resource
// matches on MinIO. It returns "" if the resource matches no bucket on MinIO.
func bucketsOf(resource string) string {
	name, ok := strings.CutPrefix(resource, s3ARN)
	if !ok {
		return resource
	}
	stem := strings.TrimRight(name, "*")
	if n := len(stem) - 1; n > 0 && (stem[n] == '/' || stem[n] == '?') && !strings.Contains(stem[:n], "/") {
		if stem[n] == '?' && stem != name {
			return s3ARN + stem[:n] + "*"
		}
		return s3ARN + stem[:n]
	}
	if strings.Contains(name, "/") || stem == name && strings.ContainsAny(name, "*?") {
		return ""
	}
	return resource
}

// atLeast returns resources that match everything that the given ones match on MinIO.
func atLeast(resources []string) []string {
	all := slices.Clone(resources)
	for _, r := range resources {
		if b := bucketsOf(r); b != "" && !slices.Contains(all, b) {
			all = append(all, b)
		}
	}
	return all
}

// atMost returns resources that match nothing but what the given ones match on MinIO. A pattern
// such as "*-logs" matches only objects there, so one of its wildcards must match a slash.
func atMost(resources []string) (all []string) {
	for _, r := range resources {
		if strings.Contains(r, "/") || strings.HasSuffix(r, "*") || !strings.ContainsAny(r, "*?") {
			all = append(all, r)
			continue
		}
		for i, c := range r {
			if slash, ok := map[rune]string{'*': "*/*", '?': "/"}[c]; ok {
				all = append(all, r[:i]+slash+r[i+1:])
			}
		}
	}
	return all
}
