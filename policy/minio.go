package policy

import (
	"iter"
	"slices"
	"strings"
)

// This file describes where MinIO authorizes requests differently from AWS. The behavior was observed
// on MinIO RELEASE.2025-01-20T14-49-07Z.

// MinIORule says that MinIO decides some requests by another action than AWS does. Its actions have
// no s3: prefix.
type MinIORule struct {
	DecidedBy string // action that MinIO checks
	// Required is true if MinIO allows the requests only if DecidedBy is allowed. Otherwise only a
	// Deny of DecidedBy affects them.
	Required bool
	Actions  string // actions that AWS checks, separated by spaces
}

// minioRules lists each rule before the rules that depend on its result. Features that MinIO lacks
// follow the action that protects the same data or the same kind of access there.
var minioRules = []MinIORule{
	{"GetObjectVersion", false, "GetObject"},
	{"GetObject", false, "GetObjectVersion"},
	{"GetObject", true, "GetObjectAttributes GetObjectVersionAttributes GetObjectAnnotation GetObjectVersionAnnotation " +
		"ListObjectAnnotations ListObjectVersionAnnotations"},
	{"GetObjectVersion", true, "GetObjectVersionAttributes"},
	{"PutObject", true, "PutObjectAnnotation PutObjectVersionAnnotation"},
	{"DeleteObject", true, "DeleteObjectVersion DeleteObjectAnnotation DeleteObjectVersionAnnotation"},
	{"GetObjectTagging", true, "GetObjectVersionTagging"},
	{"PutObjectTagging", true, "PutObjectVersionTagging"},
	{"DeleteObjectTagging", true, "DeleteObjectVersionTagging"},
	{"ListBucket", false, "ListBucketVersions"},
	{"GetBucketTagging", true, "ListTagsForResource"},
	{"PutBucketTagging", true, "TagResource UntagResource"},
	{"DeleteBucketCors", false, "PutBucketCORS"},
	{"GetBucketPolicy", true, "GetObjectAcl GetObjectVersionAcl GetBucketAcl GetBucketWebsite GetBucketLogging GetAccelerateConfiguration " +
		"GetBucketRequestPayment GetBucketPublicAccessBlock GetBucketOwnershipControls GetBucketAbac GetInventoryConfiguration"},
	{"PutBucketPolicy", true, "PutObjectAcl PutObjectVersionAcl PutBucketAcl PutBucketWebsite DeleteBucketWebsite PutBucketLogging " +
		"PutBucketPublicAccessBlock PutBucketOwnershipControls PutBucketAbac PutInventoryConfiguration"},
}

// MinIORules returns each rule before the rules that depend on its result.
func MinIORules() iter.Seq[MinIORule] { return slices.Values(minioRules) }

var minioPrerequisites = func() map[string][]string {
	m := map[string][]string{}
	for _, rule := range minioRules {
		for name := range strings.FieldsSeq(rule.Actions) {
			if rule.Required {
				m["s3:"+name] = append(m["s3:"+name], "s3:"+rule.DecidedBy)
			}
		}
	}
	return m
}()

// MinIOPrerequisites returns the other actions that MinIO requires for the requests of an action,
// such as s3:DeleteObject for s3:DeleteObjectVersion. The caller must not modify the result.
func MinIOPrerequisites(action string) []string { return minioPrerequisites[action] }

// IsAlwaysSetByMinIO reports whether MinIO evaluates a condition key as the empty string if a request
// lacks it.
func IsAlwaysSetByMinIO(key string) bool {
	return strings.EqualFold(key, "s3:VersionId") || strings.EqualFold(key, "aws:Referer") || strings.EqualFold(key, "aws:UserAgent")
}

// IsExistingTagKey reports whether a condition key is one of an object's stored tags.
func IsExistingTagKey(key string) bool {
	const prefix = "s3:ExistingObjectTag/"
	return len(key) >= len(prefix) && strings.EqualFold(key[:len(prefix)], prefix)
}

var minioUntaggedActions = strings.Fields(`s3:GetObjectAttributes s3:GetObjectVersionAttributes s3:GetObjectAcl s3:GetObjectVersionAcl
	s3:PutObjectAcl s3:PutObjectVersionAcl s3:GetObjectRetention s3:GetObjectLegalHold`)

// MinIOUntaggedActions returns the actions that MinIO evaluates as if the object had no tags. It does
// the same for the source of a copy. The caller must not modify the result.
func MinIOUntaggedActions() []string { return minioUntaggedActions }

// isOpenAllow reports whether s is an Allow for the principal *, unless it selects callers by a
// condition key that MinIO does not have. Such a statement was not written for MinIO.
func (s *statement) isOpenAllow() bool {
	selectsCallers := func(c condition) bool {
		return c.key.facts == factPrincipalARN || c.key.facts == factPrincipalAccount || c.key.facts == factPrincipalTag
	}
	return s.allowsAnyPrincipal() && !slices.ContainsFunc(s.conditions, selectsCallers)
}
