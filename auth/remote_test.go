package auth

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// far holds secrets that the verifier never sees, as a node does for a gateway.
type far struct {
	keys  KeySource
	away  bool
	asked int
}

func (f *far) SigningKey(ctx context.Context, access string, s Scope) ([]byte, Identity, error) {
	f.asked++
	secret, id, ok := f.keys.Secret(ctx, access)
	switch {
	case f.away:
		return nil, Identity{}, errors.New("nobody answers")
	case !ok:
		return nil, Identity{}, errs.E("far", errs.NotFound, "no such key")
	}
	return s.SigningKey(secret), id, nil
}

func (f *far) SignedV2(ctx context.Context, access, signature string, texts []string) (int, Identity, error) {
	secret, id, ok := f.keys.Secret(ctx, access)
	if !ok {
		return -1, Identity{}, errs.E("far", errs.NotFound, "no such key")
	}
	return SignedV2(secret, signature, texts), id, nil
}

type oneKey struct{}

func (oneKey) Secret(_ context.Context, access string) (string, Identity, bool) {
	return "the-secret", Identity{AccountID: "a", Root: true}, access == "known"
}

func TestSignaturesAreVerifiedWithoutTheSecret(t *testing.T) {
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	f := &far{keys: oneKey{}}
	v := NewVerifier(Config{SigningKeys: f, AnyRegion: true, Now: func() time.Time { return now }})
	signed := func(access, secret string) *http.Request {
		body := []byte("body")
		r, err := http.NewRequest(http.MethodPut, "http://host/b/k", bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if err := SignRequest(r, Credentials{AccessKeyID: access, Secret: secret}, "eu-west-1", "s3", HashPayload(body), now); err != nil {
			t.Fatal(err)
		}
		return r
	}
	req, err := v.Verify(signed("known", "the-secret"))
	if err != nil || req.Identity.AccountID != "a" || req.Identity.AccessKeyID != "known" {
		t.Fatalf("a valid signature returned %v, want the key's identity", err)
	}
	if b, err := io.ReadAll(req.Body); err != nil || string(b) != "body" {
		t.Errorf("the body is %q, %v; want body", b, err)
	}
	for want, r := range map[Reason]*http.Request{
		ReasonSignatureDoesNotMatch: signed("known", "another"),
		ReasonInvalidAccessKeyID:    signed("unknown", "the-secret"),
	} {
		if _, err := v.Verify(r); ReasonOf(err) != want {
			t.Errorf("%v, want %v", err, want)
		}
	}
	f.away = true
	if _, err := v.Verify(signed("known", "the-secret")); ReasonOf(err) != ReasonUnavailable || !errs.Is(err, errs.Unavailable) {
		t.Errorf("while the key lookup is unavailable: got %v, want Unavailable", err)
	}
}
