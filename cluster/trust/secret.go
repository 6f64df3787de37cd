package trust

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// Limits on the length of a secret, in bytes of text.
const (
	minSecret = 32 // 128 bits in hexadecimal digits
	maxSecret = 256
	// minDistinct rejects secrets that are clearly not random. The chance that 32 random hex digits
	// have fewer distinct characters is less than one in a million.
	minDistinct = 8
)

// Secret is the cluster secret. Any process that has it can join the cluster as a node. It must
// have at least 128 random bits, because a man in the middle can test guesses offline; NewSecret
// generates 256. The zero value means no secret.
//
// A Secret always prints as a placeholder. Its text is stored behind a pointer, so that printing an
// enclosing struct shows only an address.
type Secret struct{ text *string }

// NewSecret generates a random secret that names no cluster.
func NewSecret() Secret {
	var raw [32]byte
	rand.Read(raw[:]) // never fails
	enc := base32.StdEncoding.WithPadding(base32.NoPadding)
	text := "ostraka-" + strings.ToLower(enc.EncodeToString(raw[:]))
	return Secret{&text}
}

// clusterSuffix precedes the cluster ID, in hexadecimal digits, at the end of a secret that names its
// cluster. The ID is a part of the secret's text, so older releases accept such a secret as it is.
const clusterSuffix = "-cluster-"

// NewSecretFor generates a random secret that names the given cluster.
func NewSecretFor(cluster [16]byte) Secret {
	return Secret{new(NewSecret().Reveal() + clusterSuffix + hex.EncodeToString(cluster[:]))}
}

// Cluster returns the cluster that the secret names, or zero.
func (s Secret) Cluster() [16]byte {
	_, digits, _ := strings.Cut(s.Reveal(), clusterSuffix)
	id, err := hex.DecodeString(digits)
	if err != nil || len(id) != 16 || !strings.HasPrefix(s.Reveal(), "ostraka-") {
		return [16]byte{}
	}
	return [16]byte(id)
}

// ParseSecret parses the content of a secret file, ignoring surrounding white space. The error is
// of kind Invalid if the secret is too short, too long, or clearly not random.
func ParseSecret(file []byte) (Secret, error) {
	const op = "trust.ParseSecret"
	text, err := secretfile.Parse(file)
	if err != nil {
		return Secret{}, errs.E(op, errs.Invalid, "cannot read the cluster secret: "+errs.Public(err))
	}
	if len(text) < minSecret || len(text) > maxSecret {
		return Secret{}, errs.E(op, errs.Invalid, fmt.Sprintf("the cluster secret must have %d to %d random characters", minSecret, maxSecret))
	}
	var seen [256]bool
	distinct := 0
	for i := range len(text) {
		c := text[i]
		if c <= ' ' || c > '~' {
			return Secret{}, errs.E(op, errs.Invalid, "the cluster secret must consist of printable ASCII characters without spaces")
		}
		if !seen[c] {
			seen[c] = true
			distinct++
		}
	}
	if distinct < minDistinct {
		return Secret{}, errs.E(op, errs.Invalid, "the cluster secret is too weak: it has too few distinct characters")
	}
	return Secret{&text}, nil
}

// ForGateways returns the secret that admits only gateways. It is derived from the cluster secret
// by a one-way function.
func (s Secret) ForGateways() Secret { return gatewaySecret(s.verifier()) }

// gatewaySecret derives the gateway secret from the verifier, which members have.
func gatewaySecret(verifier hidden) Secret {
	key, err := hkdf.Key(sha256.New, verifier.bytes(), nil, "ostraka gateway secret 1", sha256.Size)
	if err != nil {
		panic("trust: HKDF failed: " + err.Error())
	}
	text := "ostraka-gateway-" + strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(key))
	return Secret{&text}
}

// Reveal returns the secret in plaintext. Use it only to write the operator's secret file.
func (s Secret) Reveal() string {
	if s.text == nil {
		return ""
	}
	return *s.text
}

// IsZero reports whether there is no secret.
func (s Secret) IsZero() bool { return s.text == nil }

// verifier derives the key that proves knowledge of the secret without revealing it. The verifier
// is enough to join, so it is protected like the CA key.
func (s Secret) verifier() hidden {
	key, err := hkdf.Key(sha256.New, []byte(s.Reveal()), nil, "ostraka cluster secret 1", sha256.Size)
	if err != nil {
		panic("trust: HKDF failed: " + err.Error())
	}
	return hide(key)
}

// A hidden value holds secret bytes in a form that cannot be printed by accident. It uses a pointer
// to a string because fmt never follows such a pointer, although it sometimes follows pointers to
// slices and structs.
type hidden struct{ text *string }

func hide(b []byte) hidden {
	text := string(b)
	return hidden{&text}
}

// bytes returns a copy, or nil if h is empty.
func (h hidden) bytes() []byte {
	if h.text == nil {
		return nil
	}
	return []byte(*h.text)
}

const redacted = "(secret)"

// Format prints a placeholder for every verb.
func (s Secret) Format(f fmt.State, _ rune) { io.WriteString(f, redacted) }

// LogValue returns a placeholder instead of the secret.
func (s Secret) LogValue() slog.Value { return slog.StringValue(redacted) }

// MarshalText returns a placeholder instead of the secret.
func (s Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }
