package iam

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

func newClaims() *claims {
	at := time.Date(2026, 5, 6, 7, 8, 9, 1e6, time.UTC)
	return &claims{Secret: "hush", Account: "123456789012", Epoch: 7, ID: "AROAEXAMPLE", Session: sealedSession{Type: policy.AssumedRole, Name: "job", Issued: at, Expires: at.Add(time.Hour),
		Policies: []string{`{"Version":"2012-10-17","Statement":[]}`}, Tags: []policy.Tag{{Key: "a", Value: "é"}}}}
}

func TestTokenIsValidOnlyForItsKey(t *testing.T) {
	ring, want := crypt.NewKeyring(crypt.NewKey()), newClaims()
	id := newSessionKey(want.Account)
	token, packed, err := want.seal(ring, id)
	if err != nil || packed < 1 || packed > 10 {
		t.Fatalf("the packed size is %d %%, %v; want 1 to 10", packed, err)
	}
	got, by, err := openToken(ring, auth.KeyClaim{AccessKeyID: id, SessionToken: token})
	if err != nil || by != ring.InUse() || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	if a := sessionKeyAccount(id); a != want.Account {
		t.Errorf("%s belongs to the account %q, want the session's account", id, a)
	}

	// Existing tokens remain valid after a rotation.
	next := crypt.NewKey()
	rotated, err := ring.Add(next)
	if err == nil {
		rotated, err = rotated.Use(next.ID())
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := openToken(rotated, auth.KeyClaim{AccessKeyID: id, SessionToken: token}); err != nil {
		t.Errorf("after a rotation: %v", err)
	}

	other := "A"
	if token[40] == 'A' {
		other = "B"
	}
	for name, k := range map[string]auth.KeyClaim{
		"another access key":        {AccessKeyID: newSessionKey(want.Account), SessionToken: token},
		"a letter that was changed": {AccessKeyID: id, SessionToken: token[:40] + other + token[41:]},
		"half a token":              {AccessKeyID: id, SessionToken: token[:len(token)/2]},
		"no base64":                 {AccessKeyID: id, SessionToken: "?" + token},
		"too long":                  {AccessKeyID: id, SessionToken: token + strings.Repeat("A", MaxToken)},
	} {
		if got, _, err := openToken(ring, k); err == nil || errs.Is(err, errs.Unavailable) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
	if _, _, err := openToken(crypt.NewKeyring(crypt.NewKey()), auth.KeyClaim{AccessKeyID: id, SessionToken: token}); !errs.Is(err, errs.Unavailable) {
		t.Errorf("a missing master key returned %v, want Unavailable", err)
	}
}

// For random sessions, creating a token either fails or yields a token within the size limit. The
// reported packed size must match the outcome.
func TestTokensAreWithinTheirLimit(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	r, ring := rand.New(rand.NewPCG(seed, 0)), crypt.NewKeyring(crypt.NewKey())
	fits, not := 0, 0
	for range 200 {
		c := newClaims()
		for i := range r.IntN(50) {
			c.Session.Tags = append(c.Session.Tags, policy.Tag{Key: fmt.Sprint(i), Value: NewSecret() + strings.Repeat(NewSecret(), r.IntN(3))})
		}
		for range r.IntN(60) {
			c.Session.Policies[0] += NewSecret()
		}
		token, packed, err := c.seal(ring, newSessionKey(c.Account))
		if err != nil || len(token) > MaxToken || (token == "") != (packed > 100) {
			t.Fatalf("the token has %d bytes and a packed size of %d %%, %v; want a token only up to the limit", len(token), packed, err)
		}
		if fits++; token == "" {
			fits, not = fits-1, not+1
		}
	}
	if fits == 0 || not == 0 {
		t.Errorf("test setup: %d tokens fit and %d do not, want some of each", fits, not)
	}
}

// FuzzUnpack checks that unpacked claims round-trip.
func FuzzUnpack(f *testing.F) {
	b, err := newClaims().pack()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte{tokenVersion})
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := unpack(b)
		if err != nil {
			return
		}
		again, err := c.pack()
		if err != nil {
			return // The claims contain a year that JSON cannot encode.
		}
		got, err := unpack(again)
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if third, err := got.pack(); err != nil || !bytes.Equal(third, again) {
			t.Fatalf("got %+v, %v, want %+v", got, err, c)
		}
	})
}
