package crypt

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tink-crypto/tink-go/v2/streamingaead/subtle"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/textenc"
)

const (
	// goldenBody is "twenty bytes of text", encrypted in 64-byte segments.
	goldenBody = "28566e55f780f9162236c12a910ac907c24d07a60419623192181cee9f3c6794fa45a5986b979eafaaf4914f8be165a0d7e9" +
		"8e0c568dc7654b3535f0c5c5de321dd8035be60af1f3aa176edeaf1494d081ff7a0388e14e7136732bf5"
	// goldenSealed is "secret", encrypted with a master key.
	goldenSealed = "013af3eafd8f5df83228093de8993fb8e6d162739ba1377b8fb31f855a590a021dae7486716f1e115fa81a92b842d7de2def" +
		"59538c49672b80c7f41e3e503d14c286107c7e7f5a"
	goldenRing = `ostraka-master-keys 1
use 3af3eafd8f5df832
key 517d9fc4f0fe823c AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE
key 3af3eafd8f5df832 AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI
key 191f2a3142c132c0 AwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwM
`
)

// keyFrom returns a deterministic key in which every byte is b.
func keyFrom(b byte) Key {
	k, err := KeyOf(bytes.Repeat([]byte{b}, KeySize))
	if err != nil {
		panic(err)
	}
	return k
}

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestAKeyIsRotated(t *testing.T) {
	ctx, c := t.Context(), Context{"purpose": "access key", "id": "1"}
	first, second, data := NewKey(), NewKey(), NewKey()
	before := NewKeyring(first)
	old := must(before.Wrap(ctx, data, c))

	// Adding a key must not activate it, so that every node can receive the key before any node
	// encrypts with it.
	both := must(before.Add(second))
	if by := must(SealedBy(must(both.Wrap(ctx, data, c)))); by != first.ID() || both.InUse() != first.ID() {
		t.Errorf("after Add, the ring encrypts with %v, want the previous key", by)
	}
	after := must(both.Use(second.ID()))
	fresh := must(after.Wrap(ctx, data, c))
	if by := must(SealedBy(fresh)); by != second.ID() {
		t.Errorf("a ring whose active key is %v encrypts with %v", second.ID(), by)
	}
	for _, ring := range []*Keyring{both, after, must(ParseKeyring(after.Encode()))} {
		for _, wrapped := range [][]byte{old, fresh} {
			if got, err := ring.Unwrap(ctx, wrapped, c); err != nil || !bytes.Equal(got.Bytes(), data.Bytes()) {
				t.Errorf("unwrapping a data key after the rotation failed or gave another key: %v", err)
			}
		}
	}
	if want := []KeyID{first.ID()}; !slices.Equal(before.IDs(), want) {
		t.Errorf("the original ring has %v, want %v", before.IDs(), want)
	}
	if _, err := after.Add(first); !errs.Is(err, errs.Exists) {
		t.Errorf("adding an existing key returned %v, want Exists", err)
	}
}

func TestAMissingMasterKeyIsNamed(t *testing.T) {
	lost, other := NewKey(), NewKeyring(NewKey())
	_, opening := other.Open(NewKeyring(lost).Seal([]byte("secret"), nil), nil)
	_, using := other.Use(lost.ID())
	file := must(must(other.Add(lost)).Use(lost.ID())).Encode()
	_, parsing := ParseKeyring(file[:bytes.LastIndex(file, []byte("key "))])
	for what, err := range map[string]error{"opening": opening, "using": using, "parsing": parsing} {
		var m *MissingKeyError
		if !errors.As(err, &m) || m.ID != lost.ID() || !errs.Is(err, errs.Unavailable) || !strings.Contains(err.Error(), lost.ID().String()) {
			t.Errorf("%s without key %v returned %v, want Unavailable with the key's ID", what, lost.ID(), err)
		}
	}
}

func TestSecretDecryptsOnlyUnmodifiedAndInItsContext(t *testing.T) {
	ring, c := NewKeyring(NewKey()), Context{"purpose": "access key", "id": "ab"}
	for _, secret := range []string{"", "s", strings.Repeat("long", 1000)} {
		sealed := ring.Seal([]byte(secret), c)
		if got, err := ring.Open(sealed, c); err != nil || string(got) != secret {
			t.Errorf("decrypted %d bytes of a secret of %d: %v", len(got), len(secret), err)
		}
		if bytes.Equal(sealed, ring.Seal([]byte(secret), c)) {
			t.Error("encrypting a secret twice gives the same ciphertext")
		}
	}
	sealed := ring.Seal([]byte("secret"), c)
	for i := range sealed {
		b := slices.Clone(sealed)
		b[i] ^= 0x40
		for _, b := range [][]byte{b, sealed[:i]} {
			if got, err := ring.Open(b, c); err == nil || errs.Is(err, errs.Internal) || len(got) > 0 {
				t.Errorf("with byte %d corrupted, Open returned %q, %v; want only an error", i, got, err)
			}
		}
	}
	for _, other := range []Context{nil, {"purpose": "access key"}, {"purpose": "access key", "id": "a"}, {"purpose": "access key", "i": "dab"},
		{"purpose": "access key", "id": "ab", "": ""}} {
		if _, err := ring.Open(sealed, other); !errs.Is(err, errs.Corrupt) {
			t.Errorf("the context %v instead of %v returned %v, want Corrupt", other, c, err)
		}
	}
}

func TestSecretCannotBeUnwrappedAsADataKey(t *testing.T) {
	ring := NewKeyring(NewKey())
	if _, err := ring.Unwrap(t.Context(), ring.Seal([]byte("secret"), nil), nil); !errs.Is(err, errs.Corrupt) {
		t.Errorf("unwrapping a 6-byte secret as a key returned %v, want Corrupt", err)
	}
}

func TestTinkOpensASealedSecret(t *testing.T) {
	key, c := NewKey(), Context{"purpose": "test"}
	sealed := NewKeyring(key).Seal([]byte("secret"), c)
	tink := must(subtle.NewAESGCMHKDF(key.Bytes(), "SHA256", KeySize, 1<<20, 0))
	r := must(tink.NewDecryptingReader(bytes.NewReader(sealed[sealedHead:]), []byte(c.encode())))
	var got bytes.Buffer
	if _, err := got.ReadFrom(r); err != nil || got.String() != "secret" {
		t.Errorf("%q, %v", got.String(), err)
	}
}

func TestStoredSecretsStayReadable(t *testing.T) {
	ring := must(must(must(NewKeyring(keyFrom(1)).Add(keyFrom(2))).Use(keyFrom(2).ID())).Add(keyFrom(3)))
	if got := string(ring.Encode()); got != goldenRing {
		t.Errorf("the ring is written as\n%swant\n%s", got, goldenRing)
	}
	c := Context{"purpose": "access key", "id": "1"}
	if got, want := c.encode(), "\x02id\x011\x07purpose\x0aaccess key"; got != want {
		t.Errorf("the context is written as %q, want %q", got, want)
	}
	if got, err := ring.Open(unhex(t, goldenSealed), c); err != nil || string(got) != "secret" {
		t.Errorf("the golden ciphertext decrypts to %q, %v; a new one is\n%x", got, err, ring.Seal([]byte("secret"), c))
	}
}

func TestModifiedKeyringIsRejected(t *testing.T) {
	good := string(must(NewKeyring(keyFrom(1)).Add(keyFrom(2))).Encode())
	lines := strings.SplitAfter(good, "\n")
	for name, text := range map[string]string{
		"nothing":            "",
		"the title alone":    lines[0],
		"no key":             lines[0] + lines[1],
		"half a line":        lines[0] + lines[1][:20],
		"another version":    strings.Replace(good, " 1\n", " 2\n", 1),
		"a key twice":        good + lines[2],
		"a digit of a key":   strings.Replace(good, "AQEB", "AQEC", 1),
		"a digit of an id":   strings.Replace(good, "key "+keyFrom(1).ID().String()[:1], "key x", 1),
		"no line of the use": lines[0] + lines[2] + lines[3],
	} {
		if r, err := ParseKeyring([]byte(text)); err == nil || errs.Is(err, errs.Internal) || r != nil {
			t.Errorf("%s: %v", name, err)
		} else if strings.Contains(err.Error(), "AQEB") {
			t.Errorf("%s: the error contains a key: %v", name, err)
		}
	}
}

func TestKeyringToleratesWhitespaceChanges(t *testing.T) {
	good := string(must(NewKeyring(keyFrom(1)).Add(keyFrom(2))).Encode())
	for name, text := range map[string]string{
		"without the last newline":               strings.TrimSuffix(good, "\n"),
		"with another one":                       good + "\n",
		"as UTF-16":                              "\xff\xfe" + strings.Join(strings.Split(good, ""), "\x00") + "\x00",
		"by an editor of Windows":                "\ufeff" + strings.ReplaceAll(good, "\n", "\r\n"),
		"with spaces that a mail client brought": " " + strings.ReplaceAll(good, "key ", "key\t "),
	} {
		if r, err := ParseKeyring([]byte(text)); err != nil || string(r.Encode()) != good {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestKeysAreNotPrinted(t *testing.T) {
	key := keyFrom(0xAB)
	ring := NewKeyring(key)
	e := must(NewEncrypter(key, nil, SegmentSize))
	for _, v := range []any{key, &key, ring, *ring, e, *e, struct{ k Key }{key}, struct{ K Key }{key}} {
		text := string(must(json.Marshal(v)))
		for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%d", "%q"} {
			text += fmt.Sprintf(verb, v)
		}
		for _, secret := range []string{"171 171", "abab", "ABAB", "0xab, 0xab", "171,171", "\xab\xab", `\xab\xab`, "q6ur"} {
			if strings.Contains(text, secret) {
				t.Errorf("%T is printed with its key: %s", v, text)
			}
		}
	}
}

func FuzzKeyring(f *testing.F) {
	f.Add([]byte(goldenRing))
	f.Add(NewKeyring(keyFrom(1)).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := ParseKeyring(b)
		text, _ := textenc.Decode(b) // If that fails, so does ParseKeyring.
		if err == nil && !bytes.Equal(r.Encode(), tidy(text)) {
			t.Errorf("%q is parsed, but encoded as %q", b, r.Encode())
		}
		if err == nil {
			if _, err := r.Open(r.Seal([]byte("x"), nil), nil); err != nil {
				t.Error(err)
			}
		}
	})
}

func FuzzOpen(f *testing.F) {
	ring, c, sealed := NewKeyring(keyFrom(2)), Context{"purpose": "access key", "id": "1"}, unhex(f, goldenSealed)
	f.Add(sealed)
	f.Add(sealed[:sealedHead+HeaderSize+tagSize])
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, err := ring.Open(b, c); (err == nil) != bytes.Equal(b, sealed) {
			t.Errorf("Open returned %q for %x with the error %v, want success only for the original ciphertext", got, b, err)
		}
	})
}
