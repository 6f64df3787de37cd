package integration

import (
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

func TestImportDoesNotRestoreDeletedSettings(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := newImportPair(t)
	expireAfter := func(days lifecycle.ExpirationDays) *lifecycle.Configuration {
		rule := lifecycle.Rule{ID: "expire", Status: "Enabled", Expiration: lifecycle.Expiration{Days: days}}
		return &lifecycle.Configuration{Rules: []lifecycle.Rule{rule}}
	}
	for _, name := range []string{"changed", "readded"} {
		p.source.bucket(name, false, false)
		p.source.put(name, "key", "x")
		p.source.ok(p.source.SetBucketPolicy(ctx, name, policyWith(readStatement("Deny", name+"/private"))))
	}
	p.source.ok(p.source.SetBucketLifecycle(ctx, "changed", expireAfter(30)))
	p.adminExit(0, "import", "start", "old", "--wait")

	t.Log("the operator deletes the copies, and a pass finds that the source has deleted one too")
	p.copied.ok(p.copied.SetBucketPolicy(ctx, "changed", ""))
	p.copied.ok(p.copied.SetBucketPolicy(ctx, "readded", ""))
	p.copied.ok(p.copied.SetBucketLifecycle(ctx, "changed", lifecycle.NewConfiguration()))
	p.source.ok(p.source.SetBucketPolicy(ctx, "readded", ""))
	p.adminExit(0, "import", "start", "old", "--wait")

	t.Log("the source gets new settings")
	p.source.ok(p.source.SetBucketPolicy(ctx, "changed", policyWith(readStatement("Deny", "changed/other"))))
	p.source.ok(p.source.SetBucketLifecycle(ctx, "changed", expireAfter(1)))
	block := &types.PublicAccessBlockConfiguration{BlockPublicAcls: new(true)}
	_, err := p.old.s3().PutPublicAccessBlock(ctx, &s3.PutPublicAccessBlockInput{Bucket: new("readded"), PublicAccessBlockConfiguration: block})
	p.source.ok(err)
	p.source.ok(p.source.SetBucketPolicy(ctx, "readded", policyWith(readStatement("Allow", "readded/*"))))
	wantText(t, p.adminExit(3, "import", "start", "old", "--wait"), "2 problems", "its earlier copy was deleted")
	for _, name := range []string{"changed", "readded"} {
		if got, err := p.copied.GetBucketPolicy(ctx, name); got != "" || err != nil {
			t.Errorf("bucket %s: got the policy %q and the error %v, want neither", name, got, err)
		}
	}
	if got, err := p.copied.GetBucketLifecycle(ctx, "changed"); err == nil {
		t.Errorf("the deleted lifecycle rules have returned: %+v", got.Rules)
	}
	p.wantAnonymousStatus("/readded/key", http.StatusForbidden)

	p.adminExit(0, "import", "start", "old", "changed", "readded", "--overwrite-settings", "--wait")
	p.wantAnonymousStatus("/readded/key", http.StatusOK)
	_, err = p.copied.GetBucketLifecycle(ctx, "changed")
	p.copied.ok(err)
}
