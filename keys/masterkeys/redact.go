package masterkeys

import (
	"encoding/json"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
)

// redactedRing stands for key material that Redact has removed.
const redactedRing = "redacted"

// Redact returns the value of the master key document without its key material.
func Redact(value []byte) []byte {
	var d document
	_ = json.Unmarshal(value, &d) // A damaged document stays damaged, and reveals nothing.
	if d.Ring != "" {
		d.Ring = redactedRing
	}
	value, _ = json.Marshal(d) // The type always marshals.
	return value
}

// Complete reverses Redact for the document in st. The active key stays the same, and the other keys of
// ring are added. It returns no document if st has none, or keeps its keys only in key files.
func Complete(st State, ring *crypt.Keyring) ([]cluster.Document, error) {
	is, err := documentOf(st)
	if err != nil || is == nil {
		return nil, err
	}
	if id, lacks := is.lacks(ring); lacks {
		return nil, missing(id, "a master key is missing: copy the file "+FileName+" from a drive of another node, "+
			"or, if the keys are not stored on the drives, set --master-key-file")
	}
	if ring, err = is.from(ring); err != nil || is.Ring == "" {
		return nil, err
	}
	value, err := json.Marshal(is.with(ring, false))
	return []cluster.Document{{Collection: Collection.Name, Key: name, Revision: is.revision, Value: value}}, err
}
