package api

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/policy"
)

// maxTags is the maximum number of tags per entity.
const maxTags = 50

func tagsOf(tags []policy.Tag) (list []iamapi.Tag) {
	for _, t := range tags {
		list = append(list, iamapi.Tag{Key: t.Key, Value: t.Value})
	}
	return list
}

// newTags returns the existing tags in have, with the tags in put added or replaced. Keys are
// case-insensitive.
func newTags(have []policy.Tag, put []iamapi.Tag) ([]policy.Tag, error) {
	all := append([]policy.Tag(nil), have...)
	seen := map[string]bool{}
next:
	for _, t := range put {
		if key := strings.ToLower(t.Key); seen[key] {
			return nil, iamapi.InvalidInput.Errorf("Duplicate tag keys found. Please note that Tag keys are case insensitive.")
		} else if seen[key] = true; strings.HasPrefix(key, "aws:") {
			return nil, iamapi.InvalidInput.Errorf("One or more tag keys begin with aws:, which is reserved.")
		}
		for i := range all {
			if strings.EqualFold(all[i].Key, t.Key) {
				all[i] = policy.Tag{Key: t.Key, Value: t.Value}
				continue next
			}
		}
		all = append(all, policy.Tag{Key: t.Key, Value: t.Value})
	}
	if len(all) > maxTags {
		return nil, iamapi.LimitExceeded.Errorf("The number of tags has reached the maximum limit of %d.", maxTags)
	}
	return all, nil
}

// requestTags returns the condition keys for the tags that a request sets.
func requestTags(put []iamapi.Tag) keys {
	more := keys{}
	for _, t := range put {
		more["aws:RequestTag/"+t.Key] = []string{t.Value}
		more["aws:TagKeys"] = append(more["aws:TagKeys"], t.Key)
	}
	return more
}

// allowCreate authorizes the creation of a resource. If the request has tags, the caller also needs
// tagAction, because tags can grant access.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/id_tags_users.html
func (c *call) allowCreate(arn, tagAction string, tags []iamapi.Tag, boundary *string) error {
	more := requestTags(tags)
	if boundary != nil {
		more["iam:PermissionsBoundary"] = []string{*boundary}
	}
	if err := c.allow(arn, more); err != nil || len(tags) == 0 {
		return err
	}
	return c.allowAs(tagAction, arn, more)
}

// resourceTags returns the condition keys for a resource's tags.
func resourceTags(tags []policy.Tag) keys {
	all := keys{}
	for _, t := range tags {
		all["aws:ResourceTag/"+t.Key], all["iam:ResourceTag/"+t.Key] = []string{t.Value}, []string{t.Value}
	}
	return all
}

// withoutTags returns the tags in have, except those whose keys are listed in gone. Keys that match
// no tag are ignored.
func withoutTags(have []policy.Tag, gone []string) (left []policy.Tag) {
	for _, t := range have {
		if !slices.ContainsFunc(gone, func(key string) bool { return strings.EqualFold(key, t.Key) }) {
			left = append(left, t)
		}
	}
	return left
}

// tagPage returns the requested page of tags.
func tagPage(tags []policy.Tag, marker *string, most *int) ([]iamapi.Tag, bool, *string, error) {
	all := tagsOf(tags)
	slices.SortFunc(all, func(a, b iamapi.Tag) int { return strings.Compare(strings.ToLower(a.Key), strings.ToLower(b.Key)) })
	return page(all, func(t iamapi.Tag) string { return t.Key }, marker, most)
}
