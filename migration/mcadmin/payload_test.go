package mcadmin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http/httptest"
	"testing"
)

// cheapKeys derives keys without the cost of Argon2id.
func cheapKeys(password string) keyFunc {
	return func(salt []byte) ([]byte, error) {
		key := sha256.Sum256(append([]byte(password), salt...))
		return key[:], nil
	}
}

func TestMessagesAreAuthenticated(t *testing.T) {
	for _, size := range []int{0, 1, 16 << 10, 40 << 10} {
		message := bytes.Repeat([]byte("x"), size)
		body, err := encrypt(message, cheapKeys("right"))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := decrypt(body, cheapKeys("right")); err != nil || !bytes.Equal(got, message) {
			t.Errorf("%d bytes: got %d bytes and %v", size, len(got), err)
		}
		if _, err := decrypt(body, cheapKeys("wrong")); err == nil {
			t.Errorf("%d bytes: another password is accepted", size)
		}
		if _, err := decrypt(body[:min(len(body)-1, headerSize+16<<10+tagSize)], cheapKeys("right")); err == nil {
			t.Errorf("%d bytes: a truncated message is accepted", size)
		}
	}
}

func FuzzDecrypt(f *testing.F) {
	body, err := encrypt([]byte("message"), cheapKeys("password"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(body)
	f.Add(bytes.Repeat([]byte{1}, 60))
	f.Add(bytes.Repeat([]byte{2}, 60))
	f.Fuzz(func(t *testing.T, body []byte) {
		if got, err := decrypt(body, cheapKeys("password")); err == nil && string(got) != "message" {
			t.Errorf("the forged message %q is accepted", got)
		}
	})
}

func TestKeyDerivationIsBounded(t *testing.T) {
	h := newHasher()
	var leave func()
	for i := range maxRequests {
		caller := fmt.Sprint(i / maxCallerRequests)
		var err error
		if leave, err = h.admit(caller); err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
		if i == maxCallerRequests-1 {
			if _, err := h.admit(caller); err == nil {
				t.Fatal("a caller exceeds its share")
			}
		}
	}
	if _, err := h.admit("other"); err == nil {
		t.Error("the total limit is exceeded")
	}
	leave()
	if _, err := h.admit("other"); err != nil {
		t.Errorf("a finished request still counts: %v", err)
	}

	h.turn <- struct{}{}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := h.keysOf(ctx, "password")(make([]byte, saltSize)); err == nil {
		t.Error("two keys are derived at the same time")
	}
}

func TestAdminCallsAreDistinguishedFromObjectRequests(t *testing.T) {
	const signed = "AWS4-HMAC-SHA256 Credential=key/20260101/%s/s3/aws4_request, Signature=0"
	for _, c := range []struct {
		target, agent, region string
		want                  bool
	}{
		{"/minio/admin/v3/info", "MinIO (linux; amd64) madmin-go/3.0.70 mc/RELEASE", "us-east-1", true},
		{"/minio/admin/v3/info", "MinIO (Linux; x86_64) minio-py/7.2.0", "", true},
		{"/minio/admin/v3/add-user?accessKey=ann", "curl/8", "us-east-1", true},
		{"/minio/admin/v3/add-user?versionId=null", "MinIO (linux; amd64) minio-go/v7.0.90 mc/RELEASE", "us-east-1", false},
		{"/minio/admin/report.txt", "aws-cli/2", "", false},
	} {
		r := httptest.NewRequest("GET", c.target, nil)
		r.Header.Set("User-Agent", c.agent)
		r.Header.Set("Authorization", fmt.Sprintf(signed, c.region))
		if got := fromAdminClient(r); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
