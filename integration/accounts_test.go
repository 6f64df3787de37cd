package integration

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// tenant is an account created by the operator, with the credentials of its root user.
type tenant struct {
	ID        string `json:"id"`
	Canonical string `json:"canonical_id"`
	Access    string `json:"access_key"`
	Secret    string `json:"secret_key"`
}

func (x tenant) keys() pair { return pair{x.Access, x.Secret} }

var rootPair = pair{accessKey, secretKey}

// tenant creates an account.
func (s *server) tenant(name string) (x tenant) {
	s.t.Helper()
	out, stderr, err := s.operate(rootPair, "account", "create", "--json", name)
	if err == nil {
		err = json.Unmarshal([]byte(out), &x)
	}
	if err != nil {
		s.t.Fatalf("account create: %v\n%s", err, stderr)
	}
	return x
}

// clientOf returns a client that uses the given credentials.
func (s *server) clientOf(p pair) *minio.Client {
	s.t.Helper()
	c, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(p.access, p.secret, ""), Region: region, MaxRetries: 1})
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

func TestAccountsAreIsolated(t *testing.T) {
	t.Parallel()
	s := newServer(t, 4)
	s.start()
	ctx, root := t.Context(), s.clientOf(rootPair)
	research := s.tenant("research")
	tenant := s.clientOf(research.keys())
	for name, c := range map[string]*minio.Client{"of-root": root, "of-research": tenant} {
		if err := c.MakeBucket(ctx, name, minio.MakeBucketOptions{}); err != nil {
			t.Fatal(err)
		}
		if list, err := c.ListBuckets(ctx); err != nil || len(list) != 1 || list[0].Name != name {
			t.Errorf("the owner of %s lists %v, %v; want only that bucket", name, list, err)
		}
		if _, err := c.PutObject(ctx, name, "k", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
			t.Error(err)
		}
	}
	for name, c := range map[string]*minio.Client{"of-root": tenant, "of-research": root} {
		if _, err := c.StatObject(ctx, name, "k", minio.StatObjectOptions{}); minioCode(err) != "AccessDenied" {
			t.Errorf("another account's read in %s returned %v, want AccessDenied", name, err)
		}
		if err := c.RemoveBucket(ctx, name); minioCode(err) != "AccessDenied" {
			t.Errorf("another account's deletion of %s returned %v, want AccessDenied", name, err)
		}
		if err := c.MakeBucket(ctx, name, minio.MakeBucketOptions{}); minioCode(err) != "BucketAlreadyExists" {
			t.Errorf("another account's creation of %s returned %v, want BucketAlreadyExists", name, err)
		}
	}
	if _, _, err := s.operate(research.keys(), "info"); err == nil {
		t.Error("a tenant's root user can call the admin API")
	}

	do := func(action string) error {
		_, _, err := s.operate(rootPair, "account", action, research.ID)
		return err
	}
	if err := do("close"); err != nil {
		t.Fatal(err)
	}
	if _, err := tenant.ListBuckets(ctx); minioCode(err) != "InvalidAccessKeyId" {
		t.Errorf("the keys of a closed account returned %v, want InvalidAccessKeyId", err)
	}
	if do("remove") == nil {
		t.Error("an account that owns a bucket was removed")
	}
	if err := do("open"); err != nil {
		t.Fatal(err)
	}
	if err := tenant.RemoveObject(ctx, "of-research", "k", minio.RemoveObjectOptions{}); err != nil {
		t.Errorf("after the account was reopened: %v", err)
	}
	if err := tenant.RemoveBucket(ctx, "of-research"); err != nil {
		t.Error(err)
	}
	for _, action := range []string{"close", "remove"} {
		if err := do(action); err != nil {
			t.Errorf("%s: %v", action, err)
		}
	}
	s.stop(time.Minute)
	s.start()
	if _, err := tenant.ListBuckets(ctx); minioCode(err) != "InvalidAccessKeyId" {
		t.Errorf("the keys of a removed account returned %v, want InvalidAccessKeyId", err)
	}
}

// minioCode returns the S3 error code of a minio-go error.
func minioCode(err error) string { return minio.ToErrorResponse(err).Code }
