package sse

import (
	"bytes"
	"context"
	"io"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// far is a fake external KMS that counts its calls.
type far struct {
	ring         *crypt.Keyring
	wrap, unwrap int
	failing      bool
}

func (f *far) Wrap(ctx context.Context, key crypt.Key, c crypt.Context) ([]byte, error) {
	f.wrap++
	if f.failing {
		return nil, errs.E("test", errs.Unavailable, "away")
	}
	return f.ring.Wrap(ctx, key, c)
}

func (f *far) Unwrap(ctx context.Context, wrapped []byte, c crypt.Context) (crypt.Key, error) {
	f.unwrap++
	return f.ring.Unwrap(ctx, wrapped, c)
}

func newKeeper() (*KeyManager, *far) {
	f := &far{ring: crypt.NewKeyring(crypt.NewKey())}
	return New(Config{Master: func(id string) (crypt.KMS, error) {
		if id == "gone" {
			return nil, errs.E("test", errs.NotFound, "there is no such key")
		}
		return f, nil
	}}), f
}

// through encrypts a fixed text with settings s for the object at, decrypts the result with
// settings as for the object from, and returns the decrypted text.
func through(t *testing.T, k *KeyManager, s, as *Settings, at, from Location) (string, error) {
	t.Helper()
	const text = "text of an object"
	e, err := k.Encrypt(t.Context(), at, s, crypt.Key{})
	if err != nil {
		return "", err
	}
	stored, err := io.ReadAll(e.Reader(bytes.NewReader([]byte(text)), int64(len(text))))
	if err != nil || bytes.Contains(stored, []byte("text")) {
		t.Fatalf("%q, %v", stored, err)
	}
	d, err := k.Decrypt(t.Context(), from, as, crypt.Key{}, e.Record(), int64(len(text)))
	if err != nil {
		return "", err
	}
	var out bytes.Buffer
	w := d.Writer(&out, 0, int64(len(text)))
	if _, err = w.Write(stored); err == nil {
		err = w.Close()
	} else {
		w.Close()
	}
	return out.String(), err
}

func TestDataKeysAreCachedForOneMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, f := newKeeper()
		s := &Settings{Method: S3}
		at := Location{Bucket: 7, BucketAs: "b", Key: "k"}
		for range 3 {
			if got, err := through(t, k, s, s, at, at); err != nil || got != "text of an object" {
				t.Fatalf("%q, %v", got, err)
			}
		}
		if f.wrap != 1 || f.unwrap != 1 {
			t.Errorf("three objects caused %d key wraps and %d unwraps", f.wrap, f.unwrap)
		}
		time.Sleep(keyCacheTime + time.Second)
		synctest.Wait()
		if len(k.cached) != 0 {
			t.Errorf("%d keys are cached after a minute, want 0", len(k.cached))
		}
		if _, err := through(t, k, s, s, at, at); err != nil || f.wrap != 2 {
			t.Errorf("after a minute: %v, %d keys", err, f.wrap)
		}
		time.Sleep(keyCacheTime + time.Second)
		f.failing = true
		if _, err := through(t, k, s, s, at, at); !errs.Is(err, errs.Unavailable) {
			t.Errorf("with the KMS unreachable: got %v, want the kind Unavailable", err)
		}
		f.failing = false
		if _, err := through(t, k, s, s, at, at); err != nil {
			t.Errorf("after the KMS recovered: got %v, want nil", err)
		}
		time.Sleep(keyCacheTime + time.Second)
	})
}

func TestKMSObjectHasItsOwnDataKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, f := newKeeper()
		at := Location{Bucket: 7, BucketAs: "b", Key: "k"}
		for _, c := range []struct {
			bucketKey bool
			keys      int
		}{{true, 1}, {false, 3}} {
			f.wrap = 0
			for range 3 {
				s := &Settings{Method: KMS, KeyID: "x", BucketKey: c.bucketKey}
				if _, err := through(t, k, s, s, at, at); err != nil {
					t.Fatal(err)
				}
			}
			if f.wrap != c.keys {
				t.Errorf("a key of the bucket %v: three objects requested %d keys, want %d", c.bucketKey, f.wrap, c.keys)
			}
		}
		time.Sleep(keyCacheTime + time.Second)
	})
}

func TestCiphertextIsBoundToBucketAndKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := newKeeper()
		at := Location{Bucket: 7, BucketAs: "b", Key: "k"}
		s := &Settings{Method: KMS, BucketKey: true, Context: crypt.Context{"a": "b"}}
		for _, from := range []Location{{7, "b", "other"}, {8, "b", "k"}, {8, "c", "k"}} {
			if got, err := through(t, k, s, s, at, from); !errs.Is(err, errs.Corrupt) || got != "" {
				t.Errorf("as %v: %q, %v", from, got, err)
			}
		}
		if _, err := through(t, k, s, &Settings{Method: KMS, BucketKey: true}, at, at); !errs.Is(err, errs.Corrupt) {
			t.Errorf("without its context: %v", err)
		}
		if _, err := through(t, k, &Settings{Method: KMS, KeyID: "gone"}, s, at, at); !errs.Is(err, errs.NotFound) {
			t.Errorf("with an unknown key: got %v, want the kind NotFound", err)
		}
		time.Sleep(keyCacheTime + time.Second)
	})
}

func TestSettingsRoundTrip(t *testing.T) {
	for _, s := range []*Settings{{Method: S3}, {Method: KMS, KeyID: "k", BucketKey: true, Context: crypt.Context{"a": "1", "b": ""}}, {Method: Customer, Proof: []byte{1}}} {
		if got, err := Parse(s.Encode()); err != nil || !reflect.DeepEqual(got, s) {
			t.Errorf("%+v: %+v, %v", s, got, err)
		}
	}
	if s, err := Parse(nil); s != nil || err != nil {
		t.Errorf("empty input: got %v, %v, want nil, nil", s, err)
	}
	if _, err := Parse((&Settings{Method: 9}).Encode()); !errs.Is(err, errs.Unsupported) {
		t.Errorf("an unknown method: got %v, want an Unsupported error", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add((&Settings{Method: KMS, KeyID: "k", BucketKey: true, Context: crypt.Context{"a": "1"}}).Encode())
	f.Add((&Settings{Method: Customer, Proof: []byte{1}}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := Parse(b)
		if err != nil || s == nil {
			return
		}
		if again, err := Parse(s.Encode()); err != nil || !bytes.Equal(again.Encode(), s.Encode()) {
			t.Errorf("%+v reads back as %+v, %v", s, again, err)
		}
	})
}

func TestDataIsReusedWhileMasterKeyIsCurrent(t *testing.T) {
	ring := crypt.NewKeyring(crypt.NewKey())
	k := New(Config{Master: func(string) (crypt.KMS, error) { return ring, nil }})
	at := Location{Bucket: 1, BucketAs: "b", Key: "k"}
	transform := func(s *Settings, key crypt.Key) object.ReusableTransform {
		t.Helper()
		e, err := k.Encrypt(t.Context(), at, s, key)
		if err != nil {
			t.Fatal(err)
		}
		return e.(object.ReusableTransform)
	}
	created, other := crypt.NewKey(), crypt.NewKey()
	for _, x := range []struct {
		what     string
		was, is  *Settings
		key, new crypt.Key
		want     bool
	}{
		{"the same", &Settings{Method: S3}, &Settings{Method: S3}, crypt.Key{}, crypt.Key{}, true},
		{"another method", &Settings{Method: S3}, &Settings{Method: KMS}, crypt.Key{}, crypt.Key{}, false},
		{"another name", &Settings{Method: KMS, KeyID: "a"}, &Settings{Method: KMS, KeyID: "b"}, crypt.Key{}, crypt.Key{}, false},
		{"another context", &Settings{Method: KMS}, &Settings{Method: KMS, Context: crypt.Context{"a": "b"}}, crypt.Key{}, crypt.Key{}, false},
		{"the client's key", &Settings{Method: Customer, Proof: created.Proof()}, &Settings{Method: Customer, Proof: created.Proof()}, created, created, true},
		{"another key of the client", &Settings{Method: Customer, Proof: created.Proof()}, &Settings{Method: Customer, Proof: other.Proof()}, created, other, false},
	} {
		of, t1 := &object.Info{Encryption: x.was.Encode()}, transform(x.was, x.key).Record()
		if got := transform(x.is, x.new).Keeps(of, t1, 0); got != x.want {
			t.Errorf("%s: %v", x.what, got)
		}
		if x.want && x.was.Method != Customer {
			next := crypt.NewKey()
			added, err := ring.Add(next)
			if err == nil {
				ring, err = added.Use(next.ID())
			}
			if err != nil || transform(x.is, x.new).Keeps(of, t1, 0) {
				t.Errorf("%s: data is reused although there is a newer master key; error %v", x.what, err)
			}
		}
	}
}
