package differential

import (
	"regexp"
	"slices"
	"strings"
)

// An acceptedDifference is a row of the manual's table, with the rules that recognize it.
type acceptedDifference struct {
	request, behavior, reason string
	rules                     []rule
}

// A rule accepts one kind of difference in some calls. Its patterns are regular expressions that must
// match a whole text. judge.go adds further conditions to each kind.
type rule struct {
	operation *regexp.Regexp
	labels    []*regexp.Regexp // each must match one of the call's labels

	minioFact, minioValue string // see rule.ifMinIOHas

	kind           ruleKind
	fact           *regexp.Regexp
	minio, ostraka *regexp.Regexp // the outcomes, or the values of the fact
	like           string         // see rule.servesLike
}

type ruleKind int

const (
	rejection ruleKind = iota
	entryRejection
	otherError
	equivalent
	publicAccess
	detail
	moreVersions
	nullMarkerRemoval
	nullMarkerRenewal
	correctListing
	correctPart
)

func whole(pattern string) *regexp.Regexp { return regexp.MustCompile("(?s)^(?:" + pattern + ")$") }

// on selects the calls of a rule.
func on(operation string, labels ...string) rule {
	r := rule{operation: whole(operation)}
	for _, label := range labels {
		r.labels = append(r.labels, whole(label))
	}
	return r
}

// ifMinIOHas restricts a rule of the kind equivalent to the calls for which MinIO gives a fact.
func (r rule) ifMinIOHas(fact, value string) rule {
	r.minioFact = fact
	r.minioValue = value
	return r
}

// rejects accepts that Ostraka fails with an outcome, whatever MinIO does.
func (r rule) rejects(ostraka string) rule {
	r.kind = rejection
	r.ostraka = whole(ostraka)
	return r
}

// rejectsEntries accepts that Ostraka deletes no key of a DeleteObjects request, and reports an error
// code.
func (r rule) rejectsEntries(code string) rule {
	r.kind = entryRejection
	r.ostraka = whole(`(` + code + `)( \| (` + code + `))*`)
	return r
}

// fails accepts that both servers fail, with different outcomes.
func (r rule) fails(minio, ostraka string) rule {
	r.kind = otherError
	r.minio = whole(minio)
	r.ostraka = whole(ostraka)
	return r
}

// servesLike accepts that Ostraka responds as MinIO does to another request. In that request, the
// variation that matches the rule's first label is replaced by the one of its family with the given
// label, or by the one with the given full name.
func (r rule) servesLike(label string) rule {
	r.kind = equivalent
	r.like = label
	return r
}

// servesPlainly is like servesLike, but the other request lacks the variation.
func (r rule) servesPlainly() rule { return r.servesLike("") }

// servesAsPublic accepts that Ostraka responds to a user as MinIO does to the user's twin, who also
// has the permissions of anonymous requests.
func (r rule) servesAsPublic() rule {
	r.kind = publicAccess
	return r
}

// differs accepts that both servers succeed, and that a fact has different values.
func (r rule) differs(fact, minio, ostraka string) rule {
	r.kind = detail
	r.fact = whole(fact)
	r.minio = whole(minio)
	r.ostraka = whole(ostraka)
	return r
}

// keepsMoreVersions accepts that a key has one more version on Ostraka than on MinIO.
func (r rule) keepsMoreVersions() rule {
	r.kind = moreVersions
	return r
}

// removesNullMarker accepts that only Ostraka removes a null delete marker, and no other version.
func (r rule) removesNullMarker() rule {
	r.kind = nullMarkerRemoval
	return r
}

// renewsNullMarker accepts that only Ostraka hides a deleted key, if it does so by moving the key's
// null delete marker to the front, and keeps all versions.
func (r rule) renewsNullMarker() rule {
	r.kind = nullMarkerRenewal
	return r
}

// copiesCorrectly accepts that only Ostraka copies a part, if the part has the data that the source
// has on MinIO. minio is the pattern of MinIO's outcome, which must be an error that MinIO returns
// only after it has checked the permissions and the conditions.
func (r rule) copiesCorrectly(minio string) rule {
	r.kind = correctPart
	r.minio = whole(minio)
	return r
}

// listsCorrectly accepts that a listing differs from MinIO's, if it is the one that S3 defines for
// the versions that MinIO has. minio is the pattern of MinIO's outcome.
func (r rule) listsCorrectly(minio string) rule {
	r.kind = correctListing
	r.minio = whole(minio)
	return r
}

func (r rule) selects(c call) bool {
	if !r.operation.MatchString(c.operation) {
		return false
	}
	labels := c.labels()
	return !slices.ContainsFunc(r.labels, func(pattern *regexp.Regexp) bool { return !slices.ContainsFunc(labels, pattern.MatchString) })
}

// rewrite returns the call that a rule of the kind equivalent or publicAccess compares with, and
// whether there is one.
func (r rule) rewrite(c call) (call, bool) {
	if r.kind == publicAccess {
		isLimited := userPolicies[c.plain.user] != nil
		c.plain.user = twinOf(c.plain.user)
		return c, isLimited
	}

	i := slices.IndexFunc(c.variations, func(v variation) bool { return r.labels[0].MatchString(v.name) })
	if i < 0 {
		return c, false
	}
	name := r.like
	if !strings.Contains(name, ":") {
		name = c.variations[i].family() + ":" + name
	}
	c.variations = slices.Delete(slices.Clone(c.variations), i, i+1)
	if r.like == "" {
		return c, true
	}

	j := slices.IndexFunc(c.choices, func(v variation) bool { return v.name == name })
	if j < 0 {
		return c, false
	}
	c.variations = slices.Insert(c.variations, i, c.choices[j])
	return c, true
}
