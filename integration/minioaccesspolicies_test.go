package integration

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
)

// policyGenerator combines the actions, resources and conditions that public projects use in their
// policies for MinIO. MinIO rejects some of the combinations.
type policyGenerator struct{ *rand.Rand }

var (
	generatedObjectActions = []string{
		"GetObject", "GetObject", "GetObject GetObjectVersion", "GetObjectVersion", "PutObject", "GetObject PutObject DeleteObject",
		"AbortMultipartUpload DeleteObject ListMultipartUploadParts PutObject", "DeleteObject", "DeleteObjectVersion",
		"GetObjectTagging PutObjectTagging DeleteObjectTagging", "GetObjectVersionTagging", "GetObjectAttributes",
		"GetObject GetObjectAttributes", "GetObjectRetention GetObjectLegalHold", "GetObject GetObjectAcl", "PutObject PutObjectAcl",
		"*", "*", "*", "Get*", "Get* List*", "Get* List*", "List*", "Put*", "Delete*", "*Object", "GetObject*", "GetObject ListBucket",
	}
	generatedBucketActions = []string{
		"ListBucket", "ListBucket", "GetBucketLocation ListBucket", "GetBucketLocation ListBucket ListBucketMultipartUploads",
		"GetBucketLocation", "ListBucketVersions", "ListBucket*", "GetBucket*", "GetBucketPolicy", "GetBucketTagging GetBucketVersioning",
		"GetBucketAcl ListBucket", "ListAllMyBuckets", "GetLifecycleConfiguration PutLifecycleConfiguration", "DeleteBucket PutBucketPolicy",
	}
	// In these, @ stands for the bucket.
	generatedObjectResources = []string{
		"@/*", "@/*", "@/*", "@ @/*", "@ @/*", "@*", "*", "*/*", "@/pub/*", "@/pub*", "@/secret/*", "@/*.jpg", "@/", "@/${aws:username}/*",
	}
	generatedBucketResources = []string{"@", "@", "@", "@/*", "@ @/*", "@*", "*"}

	generatedConditions = []string{
		`{"StringLike":{"aws:Referer":["https://app.test/*"]}}`,
		`{"StringNotLike":{"aws:Referer":["https://app.test/*"]}}`,
		`{"StringLike":{"aws:Referer":["https://app.test/*",""]}}`,
		`{"StringNotLike":{"aws:Referer":["https://app.test/*",""]}}`,
		`{"StringLike":{"aws:Referer":["*"]}}`,
		`{"Null":{"aws:Referer":["true"]}}`,
		`{"Null":{"aws:Referer":["false"]}}`,
		`{"StringLike":{"aws:UserAgent":["Go-*"]}}`,
		`{"IpAddress":{"aws:SourceIp":["127.0.0.0/8"]}}`,
		`{"IpAddress":{"aws:SourceIp":["192.0.2.0/24"]}}`,
		`{"NotIpAddress":{"aws:SourceIp":["192.0.2.0/24"]}}`,
		`{"Bool":{"aws:SecureTransport":["false"]}}`,
		`{"Bool":{"aws:SecureTransport":["true"]}}`,
		`{"DateLessThan":{"aws:CurrentTime":["2001-01-01T00:00:00Z"]}}`,
		`{"StringEquals":{"aws:principaltype":["Anonymous"]}}`,
		`{"StringNotEquals":{"aws:username":["idle"]}}`,
	}
	generatedObjectConditions = []string{
		`{"StringEquals":{"s3:ExistingObjectTag/public":["yes"]}}`,
		`{"StringNotEquals":{"s3:ExistingObjectTag/public":["yes"]}}`,
		`{"Null":{"s3:x-amz-server-side-encryption":["true"]}}`,
		`{"StringNotEquals":{"s3:x-amz-server-side-encryption":["AES256"]}}`,
		`{"Null":{"s3:versionid":["true"]}}`,
	}
	generatedListConditions = []string{
		`{"StringEquals":{"s3:prefix":["pub/"]}}`,
		`{"StringEquals":{"s3:prefix":["","pub/"],"s3:delimiter":["/"]}}`,
		`{"StringLike":{"s3:prefix":["pub/*"]}}`,
		`{"StringLike":{"s3:prefix":["*"]}}`,
		`{"StringLike":{"s3:prefix":["","${aws:username}/*"]}}`,
		`{"StringNotLike":{"s3:prefix":["secret/*"]}}`,
		`{"NumericLessThanEquals":{"s3:max-keys":["10"]}}`,
	}
	generatedPrincipals = []string{`"*"`, `"*"`, `{"AWS":"*"}`, `{"AWS":["*"]}`, `{"AWS":["*"]}`, `{"AWS":["*"]}`, `{"AWS":["idle"]}`}
)

func (g policyGenerator) pick(list []string) string { return list[g.IntN(len(list))] }

func (g policyGenerator) oneIn(n int) bool { return g.IntN(n) == 0 }

// policy returns a policy of up to three statements about a bucket. The first one is an Allow.
func (g policyGenerator) policy(bucket string, withPrincipal bool) string {
	var statements []string
	for i := range 1 + g.IntN(3) {
		s := g.statement(bucket)
		s["Effect"] = "Allow"
		if i > 0 && g.oneIn(2) {
			s["Effect"] = "Deny"
		}
		if withPrincipal {
			s["Principal"] = json.RawMessage(g.pick(generatedPrincipals))
		}
		text, _ := json.Marshal(s) // The values are strings and valid JSON.
		statements = append(statements, string(text))
	}
	return string(minioPolicy(statements...))
}

func (g policyGenerator) statement(bucket string) map[string]any {
	actions := generatedObjectActions
	resources := generatedObjectResources
	conditions := generatedObjectConditions
	if g.oneIn(3) {
		actions = generatedBucketActions
		resources = generatedBucketResources
		conditions = generatedListConditions
	}
	s := map[string]any{}
	add := func(name, prefix, words string) {
		if g.oneIn(15) {
			name = "Not" + name
		}
		s[name] = strings.Fields(prefix + strings.ReplaceAll(words, " ", " "+prefix))
	}
	add("Action", "s3:", g.pick(actions))
	add("Resource", "arn:aws:s3:::", strings.ReplaceAll(g.pick(resources), "@", bucket))
	switch g.IntN(6) {
	case 0:
		s["Condition"] = json.RawMessage(g.pick(generatedConditions))
	case 1:
		s["Condition"] = json.RawMessage(g.pick(conditions))
	}
	return s
}
