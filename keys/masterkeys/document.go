package masterkeys

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// Collection holds the single document that lists the master keys. A restore does not copy this
// document, but adds the backup's keys with Import.
var Collection = &docstore.Collection[document]{
	Name: cluster.SecretCollection + "master", Noun: "master key list", Restore: docstore.Local,
	Unencrypted: "it holds the master keys themselves, or only their IDs if they are kept in files",
}

const name = "keys"

// document is the control plane document that lists the master keys.
type document struct {
	Use   crypt.KeyID   `json:"use"`
	Since time.Time     `json:"since,omitzero"` // when Use became active; zero for the first key
	Keys  []crypt.KeyID `json:"keys"`
	// Rotated is when a rotation last added a key, even if it was interrupted before it activated it.
	Rotated time.Time `json:"rotated,omitzero"`
	// the key material, which may be wrapped; empty if it is stored only in key files
	Ring string `json:"ring,omitempty"`
	// Apart lists the nodes that were started with a complete key file. It is used only while Ring
	// is still set, that is, while the keys are still stored on the drives.
	Apart []disk.ID `json:"apart,omitempty"`

	revision uint64
}

// documentOf returns the master key document, or nil if it does not exist.
func documentOf(st State) (*document, error) {
	d, ok := st.Document(Collection.Name, name)
	if !ok {
		return nil, nil
	}
	is := &document{revision: d.Revision}
	if err := json.Unmarshal(d.Value, is); err != nil || !slices.Contains(is.Keys, is.Use) {
		// The cause is dropped because it may quote a key.
		return nil, errs.E("masterkeys", errs.Corrupt, "the master key list in the control plane is damaged")
	}
	return is, nil
}

// with returns a copy of d that describes ring. The key material stays in its form: omitted, plain, or
// wrapped with the same key.
func (d document) with(ring *crypt.Keyring, keys config.WrappingKeys) (_ document, err error) {
	d.Use = ring.InUse()
	d.Keys = ring.IDs()
	if d.Ring != "" {
		d.Ring, err = encodeLike(d.Ring, ring, keys)
	}
	return d, err
}

// from returns a copy of the given ring in which the document's active key is selected. It fails if
// the ring is missing a key that the document lists.
func (d *document) from(has *crypt.Keyring) (*crypt.Keyring, error) {
	if id, ok := d.lacks(has); ok {
		return nil, missing(id, "a master key is missing")
	}
	return has.Use(d.Use)
}

// lacks returns the ID of a key that the document lists but ring does not contain, and reports
// whether there is such a key. The active key is checked first.
func (d *document) lacks(ring *crypt.Keyring) (id crypt.KeyID, ok bool) {
	var has []crypt.KeyID
	if ring != nil {
		has = ring.IDs()
	}
	for _, id := range append([]crypt.KeyID{d.Use}, d.Keys...) {
		if !slices.Contains(has, id) {
			return id, true
		}
	}
	return id, false
}

func missing(id crypt.KeyID, text string) error {
	return &errs.Error{Op: "masterkeys", Kind: errs.Unavailable, Msg: text, Err: &crypt.MissingKeyError{ID: id}}
}
