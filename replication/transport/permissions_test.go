package transport

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

func TestCheckNamesTheActionsThatARuleLacks(t *testing.T) {
	for _, c := range []struct {
		missing string
		markers bool
		want    string
	}{
		{"", true, ""},
		{"s3:ReplicateDelete", false, ""},
		{"s3:ReplicateDelete", true, "must allow s3:ReplicateDelete on arn:aws:s3:::b/p/*"},
		{"s3:ReplicateObject s3:ReplicateDelete", false, "must allow s3:ReplicateObject on"},
		{"s3:ReplicateObject s3:ReplicateDelete", true, "must allow s3:ReplicateObject and s3:ReplicateDelete on"},
	} {
		err := checkMissingActions(c.missing, &bucket.ReplicationRule{Bucket: "b", Prefix: "p/", DeleteMarkers: c.markers})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(errs.Public(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestDeniedTransfersNameTheActionToAllow(t *testing.T) {
	for _, c := range []struct {
		protocol, message string
		marker            bool
		want              string
	}{
		{Ostraka, "Access Denied", false, "s3:ReplicateObject"},
		{Ostraka, "Access Denied", true, "s3:ReplicateDelete"},
		{Ostraka, "Removing a legal hold at the destination requires s3:PutObjectLegalHold.", false, ""},
		{Ostraka, "not authorized, with an explicit deny in an identity-based policy", false, ""},
		{S3, "Access Denied", false, ""},
	} {
		version := &object.MarkedVersion{Info: object.Info{DeleteMarker: c.marker}}
		x := &transfer{destination: &destination{protocol: c.protocol}, Transfer: &replicate.Transfer{Version: version}}
		e := &remote.ResponseError{Status: 403, Code: "AccessDenied", Message: c.message}
		if got := x.explainRejection(e); !strings.Contains(got, e.Error()) || !strings.Contains(got, c.want) || (got == e.Error()) != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
