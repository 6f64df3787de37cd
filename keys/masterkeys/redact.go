package masterkeys

import (
	"encoding/json"
	"errors"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/config"
)

// redactedRing stands for key material that Redact has removed.
const redactedRing = "redacted"

// Redact returns the value of the master key document without its key material, unless that is wrapped.
func Redact(value []byte) []byte {
	var d document
	_ = json.Unmarshal(value, &d) // A damaged document stays damaged, and reveals nothing.
	if d.Ring != "" && !isWrapped(d.Ring) {
		d.Ring = redactedRing
	}
	value, _ = json.Marshal(d) // The type always marshals.
	return value
}

// Complete reverses Redact for the document in st. The active key stays the same, and the other keys of
// ring are added. It returns no document if st has none, or keeps its keys only in key files. Wrapped
// keys stay wrapped, so the document also stays unchanged if wrapping does not have their key.
func Complete(st State, ring *crypt.Keyring, wrapping config.WrappingKeys) ([]cluster.Document, error) {
	is, err := documentOf(st)
	if err != nil || is == nil {
		return nil, err
	}
	if id, lacks := is.lacks(ring); lacks {
		return nil, missing(id, "a master key is missing: copy the file "+FileName+" from a drive of another node, "+
			"or, if the keys are not stored on the drives, set --master-key-file; if they are wrapped, set "+config.WrappingKeyVariable)
	}
	if ring, err = is.from(ring); err != nil || is.Ring == "" {
		return nil, err
	}
	next, err := is.with(ring, wrapping)
	if errors.Is(err, ErrWrapped) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	value, err := json.Marshal(next)
	return []cluster.Document{{Collection: Collection.Name, Key: name, Revision: is.revision, Value: value}}, err
}
