package s3api

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/object"
)

// CreateStartupBucket creates a bucket for the account with the canonical ID owner, with the same
// defaults as a CreateBucket request. If public is true, the bucket allows anonymous s3:GetObject
// unless the account blocks public policies; isPublic reports the outcome. The bucket and its policy
// are stored in one step, and an existing bucket is never changed.
func (h *Handler) CreateStartupBucket(ctx context.Context, owner, name string, public bool) (isPublic bool, err error) {
	documents, request := map[string][]byte{}, map[string]string{"bucket": name}
	if document := h.newBucketEncryption(); document != nil {
		documents[bucket.EncryptionDocument] = document
	}
	if block := h.Accounts.PublicAccessBlock(owner); public && !block.BlockPublicPolicy && !block.RestrictPublicBuckets {
		isPublic = true
		request["document"] = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:GetObject"],` +
			`"Resource":["` + bucketARN(name) + `/*"]}]}`
		documents[bucket.PolicyDocument] = bucket.EncodePolicy(request["document"], nil)
		documents[bucket.PublicAccessBlockDocument] = bucket.PublicAccessBlock{BlockPublicACLs: true, IgnorePublicACLs: true}.Encode()
	}
	if h.openBuckets() {
		h.addOpenAccess(documents)
	}
	e := &audit.Entry{Time: h.Now().UTC(), Action: "s3:CreateBucket"}
	o := object.CreateBucketOptions{Owner: owner, Region: h.Region, Documents: documents, AllowReservedName: h.minioMode()}
	if _, err := h.Store.CreateBucket(cluster.WithCharge(ctx, cluster.Charge{Owner: owner}), name, o); err != nil {
		return false, err
	}
	e.Request, _ = json.Marshal(request) // Strings always marshal.
	e.SetStatus(http.StatusOK)
	h.Audit.Record(ctx, e)
	return isPublic, nil
}
