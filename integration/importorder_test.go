package integration

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
)

// largeSet formats and joins the numbers 0 to 11. MinIO returns bucket tags, and the actions and resources
// of a policy, in a random order. For a set of this size, the order differs in nearly every response.
func largeSet(format, separator string) string {
	var list []string
	for i := range 12 {
		list = append(list, fmt.Sprintf(format, i))
	}
	return strings.Join(list, separator)
}

// allowPrefixes returns the members of a statement that allows access to the prefixes 0/ to 11/.
func allowPrefixes(bucket string) string {
	return `"Effect":"Allow","Action":["s3:GetObject","s3:PutObject"],"Resource":[` + largeSet(`"arn:aws:s3:::`+bucket+`/%d/*"`, ",") + "]"
}

// publicBucket creates a bucket with the public object 0/key.
func (c importClient) publicBucket(name string) {
	c.t.Helper()
	c.bucket(name, false, false)
	c.put(name, "0/key", "x")
	c.ok(c.SetBucketPolicy(c.t.Context(), name, policyWith(`{"Principal":"*",`+allowPrefixes(name)+"}")))
}

func TestImportIgnoresTheOrderOfMinIOsSets(t *testing.T) {
	t.Parallel()
	ctx, m, s := t.Context(), startMinIO(t), start(t, 1)
	source, copied := newImportClient(t, m.addr, minioRootUser, minioRootPassword), newImportClient(t, s.addr, accessKey, secretKey)
	mc, dir, reader := m.mc(), t.TempDir(), s.newReader(t)
	for _, name := range []string{"deleted", "edited", "opened"} {
		source.publicBucket(name)
		mc.run("tag", "set", "s/"+name, largeSet("tag%d=x", "&"))
	}
	writeFiles(t, dir, map[string]string{"policy.json": policyWith("{" + allowPrefixes("edited") + "}")})
	mc.run("admin", "policy", "create", "s", "uploads", dir+"/policy.json")
	mc.run("admin", "user", "add", "s", "photo-app", "photo-app-password")
	mc.run("admin", "user", "svcacct", "add", "s", "photo-app", "--policy", dir+"/policy.json")

	// This bucket has the source's tags, but a conflicting policy.
	copied.bucket("opened", false, false)
	copied.ok(copied.SetBucketPolicy(ctx, "opened", policyWith(readStatement("Deny", "opened/private"))))
	tags, err := source.GetBucketTagging(ctx, "opened")
	source.ok(err)
	copied.ok(copied.SetBucketTagging(ctx, "opened", tags))

	s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
	if out := s.adminExit(3, "import", "start", "old", "--wait"); strings.Contains(out, "tag set") {
		t.Errorf("the import reports a conflict between equal tag sets:\n%s", out)
	}
	s.wantAnonymousStatus("/deleted/0/key", http.StatusOK)
	if out := s.adminExit(0, "import", "finish", "old", "--dry-run"); strings.Contains(out, "will change") {
		t.Errorf("the import would change identities that are unchanged at the source:\n%s", out)
	}

	t.Log("the operator's changes last while the source is unchanged")
	copied.ok(copied.SetBucketPolicy(ctx, "deleted", ""))
	copied.ok(copied.RemoveBucketTagging(ctx, "deleted"))
	copied.ok(copied.SetBucketPolicy(ctx, "edited", policyWith(readStatement("Deny", "edited/private"))))
	s.adminExit(0, "import", "open", "opened")
	for range 3 {
		s.adminExit(0, "import", "start", "old", "--wait")
		for _, name := range []string{"deleted", "edited", "opened"} {
			s.wantAnonymousStatus("/"+name+"/0/key", http.StatusForbidden)
			reader.wantData(name, "0/key", "", "x")
		}
		if got, err := copied.GetBucketTagging(ctx, "deleted"); minio.ToErrorResponse(err).Code != "NoSuchTagSet" {
			t.Errorf("reading the deleted tags: got %v, %v; want NoSuchTagSet", got, err)
		}
	}

	t.Log("a real change at the source is still detected")
	source.ok(source.SetBucketPolicy(ctx, "opened", policyWith(readStatement("Deny", "opened/0/*"))))
	source.ok(source.SetBucketPolicy(ctx, "deleted", policyWith(readStatement("Allow", "deleted/*"))))
	wantText(t, s.adminExit(3, "import", "start", "old", "--wait"), "2 problems", "its earlier copy was deleted")
	reader.wantDenied("opened", "0/key")
	s.wantAnonymousStatus("/deleted/0/key", http.StatusForbidden)
	s.adminExit(0, "import", "start", "old", "deleted", "opened", "--overwrite-settings", "--wait")
	s.wantAnonymousStatus("/deleted/0/key", http.StatusOK)
}
