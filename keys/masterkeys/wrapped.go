package masterkeys

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strings"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// The control plane and the key files on the drives store the ring as the same text. It is the output
// of crypt.Keyring.Encode or, from cluster version 9, that output encrypted with a wrapping key:
//
//	ostraka-wrapped-master-keys 1
//	ID ID ...  the IDs of the master keys
//	BASE64     the output of crypt.Keyring.Seal, which starts with the ID of the wrapping key
//	SHA256     the checksum of the previous lines
//
// The IDs and the checksum let a process without the wrapping key distinguish a damaged file from one
// that has the only copy of a master key.
const wrappedTitle = "ostraka-wrapped-master-keys 1\n"

// ErrWrapped is the cause of an error if a ring is wrapped with a key that the process does not have.
var ErrWrapped = errors.New("cannot unwrap the master keys")

func wrappingContext() crypt.Context { return crypt.Context{"purpose": "master keys"} }

func isWrapped(text string) bool { return strings.HasPrefix(text, wrappedTitle) }

// wrappedRing is the parsed form of a wrapped text.
type wrappedRing struct {
	keys   []crypt.KeyID
	by     crypt.KeyID
	sealed []byte
}

// wrap returns the text of ring, encrypted with key.
func wrap(ring *crypt.Keyring, key crypt.Key) string {
	var ids []string
	for _, id := range ring.IDs() {
		ids = append(ids, id.String())
	}
	sealed := crypt.NewKeyring(key).Seal(ring.Encode(), wrappingContext())
	return appendChecksum(wrappedTitle + strings.Join(ids, " ") + "\n" + base64.StdEncoding.EncodeToString(sealed) + "\n")
}

func appendChecksum(text string) string {
	sum := sha256.Sum256([]byte(text))
	return text + hex.EncodeToString(sum[:]) + "\n"
}

func parseWrapped(text string) (*wrappedRing, error) {
	damaged := errs.E("masterkeys", errs.Invalid, "the wrapped master keys are damaged")
	lines := strings.SplitAfter(text, "\n")
	if len(lines) != 5 || appendChecksum(strings.Join(lines[:3], "")) != text {
		return nil, damaged
	}

	w := new(wrappedRing)
	for _, field := range strings.Fields(lines[1]) {
		id, err := crypt.ParseKeyID(field)
		if err != nil {
			return nil, damaged
		}
		w.keys = append(w.keys, id)
	}
	var err error
	if w.sealed, err = base64.StdEncoding.DecodeString(lines[2]); err != nil {
		return nil, damaged
	}
	if w.by, err = crypt.SealedBy(w.sealed); err != nil {
		return nil, damaged
	}
	return w, nil
}

// findKey returns the one of keys that has wrapped w.
func (w *wrappedRing) findKey(keys config.WrappingKeys) (crypt.Key, error) {
	for _, secret := range []config.Secret{keys.Current, keys.Previous} {
		if key, err := crypt.KeyOf([]byte(secret)); err == nil && key.ID() == w.by {
			return key, nil
		}
	}
	fault := "is not set"
	if keys.Current != "" {
		fault = "has another value"
	} else if keys.Problem != "" {
		fault = "is unusable (" + keys.Problem + ")"
	}
	return crypt.Key{}, &errs.Error{
		Op:   "masterkeys",
		Kind: errs.Unavailable,
		Msg: "the master keys are wrapped with " + config.WrappingKeyVariable + ", but that variable " + fault +
			": set it to the original key, which all nodes of a cluster share. " +
			"If that key is lost, pass the output of `ostraka admin keys export` to --master-key-file; " +
			"with --from-backup, that command needs no server",
		Err: ErrWrapped,
	}
}

// parseStored returns the ring that a plain or wrapped text contains.
func parseStored(text string, keys config.WrappingKeys) (*crypt.Keyring, error) {
	if !isWrapped(text) {
		return crypt.ParseKeyring([]byte(text))
	}
	w, err := parseWrapped(text)
	if err != nil {
		return nil, err
	}
	key, err := w.findKey(keys)
	if err != nil {
		return nil, err
	}
	plain, err := crypt.NewKeyring(key).Open(w.sealed, wrappingContext())
	if err != nil {
		return nil, err
	}
	return crypt.ParseKeyring(plain)
}

// encodeLike returns the text of ring, wrapped with the same key as the text old, if that is wrapped.
func encodeLike(old string, ring *crypt.Keyring, keys config.WrappingKeys) (string, error) {
	if !isWrapped(old) {
		return string(ring.Encode()), nil
	}
	w, err := parseWrapped(old)
	if err != nil {
		return "", err
	}
	key, err := w.findKey(keys)
	if err != nil {
		return "", err
	}
	return wrap(ring, key), nil
}

// listKeys returns the IDs of the master keys in a plain or wrapped text. It needs no wrapping key.
func listKeys(text string) ([]crypt.KeyID, error) {
	if isWrapped(text) {
		w, err := parseWrapped(text)
		if err != nil {
			return nil, err
		}
		return w.keys, nil
	}
	ring, err := crypt.ParseKeyring([]byte(text))
	if err != nil {
		return nil, err
	}
	return ring.IDs(), nil
}

// isWrappedWith reports whether text is wrapped with the given key.
func isWrappedWith(text string, secret config.Secret) bool {
	w, err := parseWrapped(text)
	if err != nil {
		return false
	}
	_, err = w.findKey(config.WrappingKeys{Current: secret})
	return err == nil
}
