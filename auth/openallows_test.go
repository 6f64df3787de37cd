package auth_test

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
)

// signedKeys has a value for every condition key.
type signedKeys struct{}

func (signedKeys) ConditionKey(string) ([]string, bool) { return []string{"value"}, false }

// openAllowDecider stands for a bucket policy whose Allow for * matches every request with the key
// s3:authType, and others only below public/. The caller's own policy covers own/.
type openAllowDecider struct{}

func (openAllowDecider) Decide(_ context.Context, r *auth.AccessRequest) error {
	authType, _ := r.Keys.ConditionKey("s3:authType")
	if authType == nil && r.Resource.ARN != "public/" || r.WithoutOpenAllows && r.Resource.ARN != "own/" {
		return auth.ErrDenied
	}
	return nil
}

func TestMinIOModeLimitsAnAllowForEveryoneToAnonymousAccess(t *testing.T) {
	document := documentOf(`{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"}`)
	b := &bucket.Bucket{Name: "b", Owner: amyID, Config: (*bucket.Config)(nil).With(bucket.PolicyDocument, bucket.EncodePolicy(document, nil))}
	for _, isMinIOMode := range []bool{false, true} {
		d := auth.ModeDecider{Decider: openAllowDecider{}, IsMinIOMode: func() bool { return isMinIOMode }}
		for resource, want := range map[string]bool{"own/": true, "public/": true, "signed/": !isMinIOMode} {
			r := &auth.AccessRequest{Identity: &auth.Identity{}, Bucket: b, Resource: auth.Resource{ARN: resource, Owner: amyID}, Keys: signedKeys{}}
			if err := d.Decide(t.Context(), r); (err == nil) != want {
				t.Errorf("%s with MinIO mode %t: got %v, want allowed = %t", resource, isMinIOMode, err, want)
			}
		}
	}
}
