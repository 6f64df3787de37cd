package crypt

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/textenc"
)

// KeyID identifies a master key. It is derived from the key and reveals nothing about it.
type KeyID [8]byte

// String returns the ID in hex.
func (id KeyID) String() string { return hex.EncodeToString(id[:]) }

// ParseKeyID reads what String returned.
func ParseKeyID(s string) (id KeyID, err error) {
	if b, err := hex.DecodeString(s); err == nil && len(b) == len(id) {
		return KeyID(b), nil
	}
	return id, errs.E("crypt.ParseKeyID", errs.Invalid, "a master key ID must have 16 hexadecimal digits")
}

// MarshalText implements encoding.TextMarshaler.
func (id KeyID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *KeyID) UnmarshalText(b []byte) (err error) {
	*id, err = ParseKeyID(string(b))
	return err
}

// ID returns the ID that identifies k when it is used as a master key.
func (k Key) ID() KeyID { return KeyID(k.derive(nil, "ostraka master key id", len(KeyID{}))) }

// MissingKeyError reports that data was encrypted with a master key that is not in the ring. The
// data is recoverable if that key exists elsewhere. It is wrapped in an error of kind
// errs.Unavailable.
type MissingKeyError struct{ ID KeyID }

func (e *MissingKeyError) Error() string { return "master key " + e.ID.String() + " is missing" }

// maxKeys limits the size of a ring. It allows a new key every week for twenty years.
const maxKeys = 1040

// MaxKeysAfterImport is the size up to which an import may fill a ring. Keys are never removed, so
// the other half is left for rotations and restores.
const MaxKeysAfterImport = maxKeys / 2

// Keyring holds a cluster's master keys: the active key, which encrypts, and other keys, which only
// decrypt. Keys are never removed, because a backup may need them. A Keyring is immutable and safe
// for concurrent use; methods that change it return a new one.
//
// A rotation has two steps, so that no node encounters data that it cannot decrypt. First Add
// distributes the new key to every node, and then Use makes it active.
type Keyring struct {
	keys []masterKey // in the order in which they were added
	use  int         // index of the active key
}

type masterKey struct {
	id  KeyID
	key Key
}

// NewKeyring returns the ring for a new cluster. It cannot replace the lost ring of a cluster that
// has already encrypted data.
func NewKeyring(key Key) *Keyring { return &Keyring{keys: []masterKey{{key.ID(), key}}} }

// Add returns a ring with one more key, which is not active yet.
func (r *Keyring) Add(key Key) (*Keyring, error) {
	id := key.ID()
	switch {
	case r.find(id) >= 0:
		return nil, errs.E("crypt.Add", errs.Exists, "master key "+id.String()+" is already in the key ring")
	case len(r.keys) == maxKeys:
		return nil, errs.E("crypt.Add", errs.Invalid, fmt.Sprintf("a key ring can contain at most %d master keys", maxKeys))
	}
	return &Keyring{append(slices.Clip(r.keys), masterKey{id, key}), r.use}, nil
}

// Merge returns a ring that also contains the keys of other. The active key does not change.
func (r *Keyring) Merge(other *Keyring) (*Keyring, error) {
	var err error
	for _, k := range other.keys {
		if r.find(k.id) < 0 {
			if r, err = r.Add(k.key); err != nil {
				return nil, err
			}
		}
	}
	return r, nil
}

// Use returns a ring in which the given key is active.
func (r *Keyring) Use(id KeyID) (*Keyring, error) {
	i := r.find(id)
	if i < 0 {
		return nil, missing("crypt.Use", id)
	}
	return &Keyring{r.keys, i}, nil
}

// InUse returns the ID of the active key.
func (r *Keyring) InUse() KeyID { return r.keys[r.use].id }

// IDs returns the IDs of all keys, in the order in which they were added.
func (r *Keyring) IDs() []KeyID {
	ids := make([]KeyID, len(r.keys))
	for i, k := range r.keys {
		ids[i] = k.id
	}
	return ids
}

// Has reports whether the ring holds the key with the given ID.
func (r *Keyring) Has(id KeyID) bool { return r.find(id) >= 0 }

func (r *Keyring) find(id KeyID) int {
	return slices.IndexFunc(r.keys, func(k masterKey) bool { return k.id == id })
}

func missing(op string, id KeyID) error {
	return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "missing master key " + id.String(), Err: &MissingKeyError{id}}
}

const (
	sealedFormat = 1
	sealedHead   = 1 + len(KeyID{})
)

// Seal encrypts a small secret with the active key. Every call produces a different ciphertext.
func (r *Keyring) Seal(secret []byte, c Context) []byte {
	k, h := &r.keys[r.use], newHeader()
	b := make([]byte, 0, sealedHead+HeaderSize+len(secret)+tagSize)
	b = append(b, sealedFormat)
	b = append(b, k.id[:]...)
	b = append(b, h[:]...)
	var n nonce
	n.set(&h, 0, true)
	return k.key.cipher(h.salt(), c.encode()).Seal(b, n[:], secret, nil)
}

// Open decrypts a secret that was sealed with any key of the ring and the same context. The error
// is of kind Corrupt if sealed is damaged or the context differs. It wraps a *MissingKeyError if
// the key is not in the ring.
func (r *Keyring) Open(sealed []byte, c Context) ([]byte, error) {
	const op = "crypt.Open"
	id, err := SealedBy(sealed)
	if err != nil {
		return nil, err
	}
	i := r.find(id)
	if i < 0 {
		return nil, missing(op, id)
	}
	h := header(sealed[sealedHead:])
	var n nonce
	n.set(&h, 0, true)
	secret, err := r.keys[i].key.cipher(h.salt(), c.encode()).Open(nil, n[:], sealed[sealedHead+HeaderSize:], nil)
	if err != nil || h[0] != HeaderSize {
		return nil, errs.E(op, errs.Corrupt, "cannot decrypt a secret: it is damaged or was encrypted for another purpose")
	}
	return secret, nil
}

// SealedBy returns the ID of the master key that encrypted a secret. After a rotation, it
// identifies the secrets that need re-encryption.
func SealedBy(sealed []byte) (id KeyID, err error) {
	const op = "crypt.SealedBy"
	switch {
	case len(sealed) > 0 && sealed[0] != sealedFormat:
		return id, errs.E(op, errs.Unsupported, "a secret is encrypted in a format that this version does not support")
	case len(sealed) < sealedHead+HeaderSize+tagSize:
		return id, errs.E(op, errs.Corrupt, "an encrypted secret is truncated")
	}
	return KeyID(sealed[1:sealedHead]), nil
}

const (
	ringTitle = "ostraka-master-keys 1"
	// maxRing is the maximum encoded size of a ring with maxKeys keys.
	maxRing = 128 << 10
)

// Encode returns the ring with its keys in plaintext. Use it only for a file that only the server
// can read, or for an offline backup.
func (r *Keyring) Encode() []byte {
	b := fmt.Appendf(nil, "%s\nuse %s\n", ringTitle, r.InUse())
	for _, k := range r.keys {
		b = fmt.Appendf(b, "key %s %s\n", k.id, base64.RawURLEncoding.EncodeToString(k.key.Bytes()))
	}
	return b
}

// tidy normalizes the spaces and line endings that an editor or secret store may have changed.
func tidy(b []byte) []byte {
	var out []byte
	for line := range bytes.Lines(b) {
		if words := bytes.Fields(line); len(words) > 0 {
			out = append(append(out, bytes.Join(words, []byte(" "))...), '\n')
		}
	}
	return out
}

// ParseKeyring parses the output of Encode, tolerating changed spaces and line endings. Its errors
// never contain key material.
func ParseKeyring(b []byte) (*Keyring, error) {
	const op = "crypt.ParseKeyring"
	bad := func(text string) (*Keyring, error) { return nil, errs.E(op, errs.Invalid, text) }
	if len(b) <= 2*maxRing {
		text, err := textenc.Decode(b)
		if err != nil {
			return bad("the master key file is damaged or has the wrong encoding: " + errs.Public(err))
		}
		b = tidy(text)
	}
	if !bytes.HasPrefix(b, []byte(ringTitle+"\n")) || len(b) > maxRing {
		return bad("the file is not a master key file, or was written by a newer version")
	}
	lines := strings.Split(string(b[len(ringTitle)+1:]), "\n")
	use, err := ParseKeyID(strings.TrimPrefix(lines[0], "use "))
	if err != nil {
		return bad("the master key file does not specify the active key")
	}
	r := &Keyring{}
	for i, line := range lines[1:max(1, len(lines)-1)] { // The last element of lines is empty.
		name, secret, _ := strings.Cut(strings.TrimPrefix(line, "key "), " ")
		id, err := ParseKeyID(name)
		if err != nil {
			return bad(fmt.Sprintf("line %d of the master key file has no key ID", i+3))
		}
		raw, err := base64.RawURLEncoding.DecodeString(secret)
		key, wrong := KeyOf(raw)
		if err != nil || wrong != nil || key.ID() != id {
			return bad("master key " + id.String() + " is damaged")
		}
		if r, err = r.Add(key); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	if r.use = r.find(use); r.use < 0 {
		return nil, missing(op, use)
	}
	if !bytes.Equal(r.Encode(), b) {
		return bad("the master key file is damaged or was edited")
	}
	return r, nil
}
