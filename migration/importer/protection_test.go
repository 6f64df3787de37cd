package importer

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
)

// MinIO 2025-01 returns the two actions of `mc anonymous set download` in either order.
func TestPoliciesThatDifferOnlyInOrderAreEqual(t *testing.T) {
	const (
		list      = `{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:GetBucketLocation","s3:ListBucket"],"Resource":["arn:aws:s3:::plain"]}`
		reordered = `{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:ListBucket","s3:GetBucketLocation"],"Resource":["arn:aws:s3:::plain"]}`
		narrower  = `{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:ListBucket"],"Resource":["arn:aws:s3:::plain"]}`
		read      = `{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:GetObject"],"Resource":["arn:aws:s3:::plain/*"]}`
		deny      = `{"Effect":"Deny","Principal":{"AWS":["*"]},"Action":["s3:GetObject"],"Resource":["arn:aws:s3:::plain/*"]}`
	)
	config := func(statements string) *bucket.Config {
		text := `{"Version":"2012-10-17","Statement":[` + statements + `]}`
		return bucket.Parse(map[string][]byte{bucket.PolicyDocument: bucket.EncodePolicy(text, nil)})
	}
	for _, tt := range []struct {
		name, statements string
		want             bool
	}{
		{"reordered actions", reordered + "," + read, false},
		{"reordered statements", read + "," + reordered, false},
		{"fewer actions", narrower + "," + read, true},
		{"another effect", list + "," + deny, true},
		{"an additional statement", list + "," + read + "," + deny, true},
	} {
		if got := differentPolicies(config(list+","+read), config(tt.statements)); got != tt.want {
			t.Errorf("%s: differentPolicies returned %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestARepairedPolicyStillBelongsToTheImport(t *testing.T) {
	const text = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::site/*"}]}`
	earlier := declare.WithImpliedListing("site", text)
	recorded := digestOf(bucket.EncodePolicy(earlier, nil))
	for local, want := range map[string]bool{declare.RemoveImpliedListing("site", earlier): true, strings.Replace(text, "s3:*", "s3:Get*", 1): false} {
		b := &bucket.Bucket{Name: "site", Config: bucket.Parse(map[string][]byte{bucket.PolicyDocument: bucket.EncodePolicy(local, nil)})}
		if got := isRepairedPolicy(b, recorded); got != want {
			t.Errorf("%s: got %t, want %t", local, got, want)
		}
	}
}
