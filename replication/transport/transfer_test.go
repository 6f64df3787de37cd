package transport

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/s3api"
)

func TestOnlyRejectionsOfAnObjectArePermanent(t *testing.T) {
	for _, c := range []struct {
		status        int
		code, message string
		want          bool
	}{
		{403, "AccessDenied", "Access Denied", true},
		{403, "AccessDenied", `not authorized to perform: s3:ReplicateObject on resource: "arn:aws:s3:::b/quota.txt"`, true},
		{400, "XMinioInvalidObjectName", "", true},
		{409, "ReplicaConflict", "", true},
		{501, "NotImplemented", "KMS is not configured", true},
		{0, "", "", false},
		{301, "PermanentRedirect", "", false},
		{403, "InvalidAccessKeyId", "", false},
		{403, "SignatureDoesNotMatch", "", false},
		{400, "ExpiredToken", "", false},
		{403, "QuotaExceeded", "", false},
		{400, "XMinioAdminBucketQuotaExceeded", "", false},
		{403, "AccessDenied", "Forbidden: Bucket size quota is reached", false},
		{507, "InsufficientStorage", "", false},
		{409, "InvalidBucketState", "", false},
		{404, "", "", false},
		{429, "", "", false},
		{503, "SlowDown", "", false},
		{503, "ReplicaClockSkew", "", false},
	} {
		if got := rejectsObject(&remote.ResponseError{Status: c.status, Code: c.code, Message: c.message}); got != c.want {
			t.Errorf("%d %s %q: rejectsObject is %t, want %t", c.status, c.code, c.message, got, c.want)
		}
	}
}

func TestCustomerKeysFailPermanently(t *testing.T) {
	settings := sse.Settings{Method: sse.Customer, Proof: make([]byte, 32)}
	version := &object.MarkedVersion{Info: object.Info{ETag: "a", Encryption: settings.Encode()}}
	for _, protocol := range []string{Ostraka, MinIO, S3} {
		_, err := (&destination{protocol: protocol}).Send(t.Context(), &replicate.Transfer{Version: version})
		if !replicate.IsPermanent(err) || !strings.Contains(err.Error(), "SSE-C") {
			t.Errorf("%s: got %v, want a permanent error about SSE-C", protocol, err)
		}
	}
}

func TestProtocolDependsOnBothBuckets(t *testing.T) {
	mirror, versioned := object.Bucket{ID: 1}, object.Bucket{ID: 2, Versioning: object.Enabled}
	locked := object.Bucket{ID: 3, Versioning: object.Enabled, ObjectLock: true}
	enabled := &remote.Bucket{Versioning: object.Enabled}
	for _, c := range []struct {
		source object.Bucket
		site   *site
		want   string // the protocol, or a part of the error
	}{
		{versioned, &site{Bucket: enabled, isOstraka: true, hasRules: true}, Ostraka},
		{versioned, &site{Bucket: &remote.Bucket{MinIO: true, Versioning: object.Enabled}}, MinIO},
		{versioned, &site{Bucket: &remote.Bucket{MinIO: true, Versioning: object.Suspended}}, S3},
		{mirror, &site{Bucket: &remote.Bucket{MinIO: true, Versioning: object.Enabled}}, S3},
		{mirror, &site{Bucket: enabled, isOstraka: true, noReplicas: "upgrade it"}, S3},
		{versioned, &site{Bucket: enabled, isOstraka: true, noReplicas: "upgrade it"}, "upgrade it"},
		{versioned, &site{Bucket: &remote.Bucket{}, isOstraka: true}, "versioning is not enabled"},
		{versioned, &site{Bucket: enabled, isOstraka: true, identity: s3api.BucketIdentity("here", &versioned)}, "source bucket itself"},
		{versioned, &site{Bucket: enabled, isOstraka: true, identity: s3api.BucketIdentity("restored", &versioned)}, Ostraka},
		{mirror, &site{Bucket: &remote.Bucket{}, isOstraka: true, hasRules: true}, "loop"},
		{locked, &site{Bucket: enabled, noLock: true}, S3},
	} {
		got, err := c.site.protocolFor("here", &c.source)
		if got != c.want && (err == nil || len(c.want) < 4 || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("source %d: got %q, %v; want %q", c.source.ID, got, err, c.want)
		}
	}
}
