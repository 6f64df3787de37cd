package bucket

import (
	"encoding/json"
	"strings"

	"github.com/ostraka/ostraka/policy"
)

// TagsDocument is the name of the document that stores the bucket's tags as a JSON list of
// policy.Tag.
const TagsDocument = "tags"

// ABACDocument is the name of a document that contains "1" if attribute-based access control is
// enabled for the bucket. Otherwise it does not exist.
const ABACDocument = "abac"

// ABAC reports whether policies can test the bucket's tags through the AWS condition keys.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/buckets-tagging-enable-abac.html
func (c *Config) ABAC() bool { return c.Document(ABACDocument) != nil }

// EncodeTags returns the stored form of tags, or nil if there are none.
func EncodeTags(tags []policy.Tag) []byte {
	if len(tags) == 0 {
		return nil
	}
	document, _ := json.Marshal(tags) // Marshaling strings cannot fail.
	return document
}

// Tags returns the bucket's tags in their original order. The caller must not modify them.
func (c *Config) Tags() []policy.Tag {
	if c == nil {
		return nil
	}
	return c.tags
}

// TagConditionKey returns the values of a policy condition key that refers to one of the bucket's
// tags, such as "aws:ResourceTag/team". ok is false for all other condition keys.
//
// s3:ResourceTag is always available. As on AWS, aws:ResourceTag and s3:BucketTag have values only
// if ABAC is enabled, and tag keys match case-insensitively.
func (c *Config) TagConditionKey(name string) (values []string, ok bool) {
	family, key, _ := strings.Cut(name, "/")
	switch family {
	case "s3:ResourceTag":
	case "aws:ResourceTag", "s3:BucketTag":
		if !c.ABAC() {
			return nil, true
		}
	default:
		return nil, false
	}
	for _, t := range c.Tags() {
		if strings.EqualFold(t.Key, key) {
			values = append(values, t.Value)
		}
	}
	return values, true
}

// tagsOf parses the tags from documents.
func tagsOf(documents map[string][]byte) (tags []policy.Tag) {
	if document, ok := documents[TagsDocument]; ok {
		_ = json.Unmarshal(document, &tags) // written by EncodeTags
	}
	return tags
}
