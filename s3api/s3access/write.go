package s3access

import (
	"strings"

	"github.com/ostraka/ostraka/metadata"
)

// Write holds the headers of the PutObject or CopyObject request that is equivalent to a write that
// the server performs for a caller. It is a value for Request.Params. Empty fields are absent.
type Write struct {
	CopySource        string // BUCKET/KEY
	StorageClass      string
	CannedACL         string
	Encryption        string // AES256 or aws:kms
	KMSKeyID          string
	CustomerAlgorithm string // set for SSE-C
	Tags              []metadata.Field
}

// ConditionKey implements auth.ConditionKeys.
func (w *Write) ConditionKey(name string) (values []string, unread bool) {
	if tag, ok := strings.CutPrefix(name, "s3:RequestObjectTag/"); ok {
		return TagValues(w.Tags, tag), false
	}
	switch name {
	case "s3:RequestObjectTagKeys":
		values = TagKeys(w.Tags)
	case "s3:x-amz-copy-source":
		values = Values(w.CopySource)
	case "s3:x-amz-storage-class":
		values = Values(w.StorageClass)
	case "s3:x-amz-acl":
		values = Values(w.CannedACL)
	case "s3:x-amz-server-side-encryption":
		values = Values(w.Encryption)
	case "s3:x-amz-server-side-encryption-aws-kms-key-id":
		values = Values(w.KMSKeyID)
	case "s3:x-amz-server-side-encryption-customer-algorithm":
		values = Values(w.CustomerAlgorithm)
	}
	return values, false
}
