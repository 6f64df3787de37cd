package differential

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// The callers that have no policy of their own.
const (
	root      = "root"
	anonymous = "anonymous"
)

const (
	lockedBucket  = "locked"
	toggledBucket = "toggled" // its versioning is enabled and suspended in turn
	// largeBucket has more keys, parts and uploads than fit into one page. No step changes it.
	largeBucket = "large"
	largeCount  = 1010
)

// buckets are the buckets whose objects the steps change.
var buckets = []string{"plain", "versioned", toggledBucket, lockedBucket, "public", "open"}

// statement returns the members of a policy statement. actions and resources are separated by spaces.
func statement(effect, actions, resources string) string {
	list := func(prefix, words string) string {
		return `["` + prefix + strings.Join(strings.Fields(words), `","`+prefix) + `"]`
	}
	return fmt.Sprintf(`"Effect":%q,"Action":%s,"Resource":%s`, effect, list("s3:", actions), list("arn:aws:s3:::", resources))
}

// policyOf returns a policy. Each statement begins with the given members.
func policyOf(members string, statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[{` + members + strings.Join(statements, "},{"+members) + "}]}"
}

const everyone = `"Principal":{"AWS":["*"]},`

// bucketPolicies are those of `mc anonymous set`: download for public/docs, upload for public/in,
// and public for open.
var bucketPolicies = map[string][]string{
	"public": {
		statement("Allow", "GetBucketLocation ListBucketMultipartUploads", "public"),
		statement("Allow", "ListBucket", "public") + `,"Condition":{"StringEquals":{"s3:prefix":["docs"]}}`,
		statement("Allow", "GetObject", "public/docs*"),
		statement("Allow", "AbortMultipartUpload DeleteObject ListMultipartUploadParts PutObject", "public/in*"),
	},
	"open": {
		statement("Allow", "GetBucketLocation ListBucket ListBucketMultipartUploads", "open"),
		statement("Allow", "AbortMultipartUpload DeleteObject GetObject ListMultipartUploadParts PutObject", "open/*"),
	},
}

// userPolicies are the statements of the limited users. The first three are MinIO's built-in policies.
var userPolicies = map[string][]string{
	"readonly":  {statement("Allow", "GetBucketLocation GetObject", "*")},
	"writeonly": {statement("Allow", "PutObject", "*")},
	"readwrite": {statement("Allow", "*", "*")},
	"basic":     {statement("Allow", "ListBucket GetObject PutObject DeleteObject", "*")},
	"nodelete":  {statement("Allow", "*", "*"), statement("Deny", "DeleteObject", "*")},
	"nosecrets": {statement("Allow", "*", "*"), statement("Deny", "GetObject PutObject DeleteObject", "*/docs/*")},
	"objects":   {statement("Allow", "*", strings.Join(buckets, "/* ")+"/*")},
	"folder": {
		statement("Allow", "ListBucket", "*") + `,"Condition":{"StringLike":{"s3:prefix":["docs/*"]}}`,
		statement("Allow", "GetObject PutObject DeleteObject", "*/docs/*"),
	},
}

// twinOf returns the name of the user on MinIO who has a user's permissions and also the public ones.
func twinOf(user string) string { return user + "-and-public" }

// Users returns the users that must exist on each server before a run. The secret key of a user is
// its name followed by "-secret".
func Users() (onMinIO, onOstraka []string) {
	onOstraka = slices.Sorted(maps.Keys(userPolicies))
	for _, user := range onOstraka {
		onMinIO = append(onMinIO, user, twinOf(user))
	}
	return onMinIO, onOstraka
}

func (c *comparison) setUp() {
	for _, s := range c.servers() {
		s.createBuckets()
		for user, statements := range userPolicies {
			s.attachPolicy(user, statements)
			if s == c.minio {
				s.attachPolicy(twinOf(user), slices.Concat(statements, bucketPolicies["public"], bucketPolicies["open"]))
			}
		}
		c.largeUpload[s] = map[string]string{"upload": s.fillLargeBucket()}
		s.disconnect() // The connection could expire while the other server is set up.
	}
}

func (s *server) createBuckets() {
	for _, name := range append([]string{largeBucket}, buckets...) {
		r := newRequest("PUT", place{bucket: name})
		if name == lockedBucket {
			r.header.Set("X-Amz-Bucket-Object-Lock-Enabled", "true")
		}
		s.mustSend(r)
	}
	for _, name := range []string{"versioned", toggledBucket, "public", largeBucket} {
		s.mustSend(setVersioning(name, "Enabled"))
	}
	for name, statements := range bucketPolicies {
		s.mustSend(newDocument("PUT", place{bucket: name}, "policy", policyOf(everyone, statements...)))
	}
}

func setVersioning(bucket, status string) request {
	return newDocument("PUT", place{bucket: bucket}, "versioning", "<VersioningConfiguration><Status>"+status+"</Status></VersioningConfiguration>")
}

// attachPolicy gives a user a policy with the calls that mc uses.
func (s *server) attachPolicy(user string, statements []string) {
	name := "of-" + user
	s.mustSend(newRequest("PUT", place{"minio", "admin/v3/add-canned-policy"}, "name", name).with(setBody(policyOf("", statements...))))
	s.mustSend(newRequest("PUT", place{"minio", "admin/v3/set-user-or-group-policy"}, "isGroup", "false", "policyName", name, "userOrGroup", user))
}

// fillLargeBucket creates the keys under docs/ and gone/, of which only the last one in gone/ is not
// deleted. It also starts many uploads of the key "uploads", and returns the ID of an upload of the
// key "parts" that has many parts.
func (s *server) fillLargeBucket() (uploadID string) {
	parts := place{largeBucket, "parts"}
	uploadID = s.mustSend(newRequest("POST", parts, "uploads", "")).root.text("UploadId")

	for i := range largeCount {
		name := fmt.Sprintf("docs/%04d", i)
		if i%100 == 99 {
			name += "/a b"
		}
		s.mustSend(newRequest("PUT", place{largeBucket, name}))
		s.mustSend(newRequest("PUT", parts, "uploadId", uploadID, "partNumber", strconv.Itoa(i+1)).with(setBody("x")))
		s.mustSend(newRequest("POST", place{largeBucket, "uploads"}, "uploads", ""))

		gone := place{largeBucket, fmt.Sprintf("gone/%04d", i)}
		s.mustSend(newRequest("PUT", gone))
		if i < largeCount-1 {
			s.mustSend(newRequest("DELETE", gone))
		}
	}
	return uploadID
}
