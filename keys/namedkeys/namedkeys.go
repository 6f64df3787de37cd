// Package namedkeys manages the built-in keys that clients select by name for SSE-KMS. An operator
// creates and rotates them. Each named key is a crypt.Keyring, encrypted with the master keys and
// stored in the control plane in a collection that gateways cannot read.
//
// Key material is never removed or replaced, because the objects that it protects would be lost.
// Rotation adds material, and a restore merges the material of the backup into the existing key.
package namedkeys

import (
	"context"
	"encoding/json"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// document is the stored form of a named key.
type document struct {
	Created time.Time `json:"created"`
	Rotated time.Time `json:"rotated,omitzero"`
	Keys    int       `json:"keys"` // The number of keys in Ring.
	Ring    []byte    `json:"ring"` // The encrypted result of crypt.Keyring.Encode.
}

var ringSecret = &docstore.Secret[document]{
	Field: func(d *document) *[]byte { return &d.Ring },
	Context: func(name string, _ *document) crypt.Context {
		return crypt.Context{"purpose": "named key", "name": name}
	},
}

// Collection holds the named keys, by name.
var Collection = &docstore.Collection[document]{
	Name: cluster.SecretCollection + "named-keys", Noun: "encryption key", Secret: ringSecret, Restore: docstore.Merged, Merge: merge,
}

func (d *document) open(name string, master docstore.Keys) (*crypt.Keyring, error) {
	raw, err := ringSecret.Open(master, name, d)
	if err != nil {
		return nil, err
	}
	return crypt.ParseKeyring(raw)
}

// with returns a copy of d that holds ring.
func (d document) with(name string, ring *crypt.Keyring, master docstore.Keys) (*document, error) {
	keys, err := master()
	if err != nil {
		return nil, err
	}
	d.Keys = len(ring.IDs())
	ringSecret.Seal(keys, name, &d, ring.Encode())
	return &d, nil
}

// merge adds the material of a saved key to the live key of the same name, even if the two are
// unrelated. The live key's active material stays active.
func merge(name string, live, saved *document, master docstore.Keys) (*document, error) {
	more, err := saved.open(name, master)
	if err != nil {
		return nil, err
	}
	if live == nil {
		return saved.with(name, more, master)
	}
	ring, err := live.open(name, master)
	if err != nil {
		return nil, err
	}
	merged, err := ring.Merge(more)
	if err != nil || len(merged.IDs()) == len(ring.IDs()) {
		return nil, err
	}
	return live.with(name, merged, master)
}

// MergeValues returns the stored value of a named key that has the material of two stored values. The active
// material of live stays active.
func MergeValues(name string, live, saved []byte, master *crypt.Keyring) ([]byte, error) {
	var a, b document
	if json.Unmarshal(live, &a) != nil || json.Unmarshal(saved, &b) != nil || master == nil {
		return nil, errs.E("namedkeys.MergeValues", errs.Corrupt, "the encryption key "+name+" is unreadable")
	}
	merged, err := merge(name, &a, &b, func() (*crypt.Keyring, error) { return master, nil })
	if merged == nil {
		return live, err
	}
	return json.Marshal(merged)
}

// Succeeds reports whether the stored value live is the same key as saved, in the same or a later
// version. It needs no master key, because it compares the times of creation and rotation.
func Succeeds(live, saved []byte) bool {
	var a, b document
	if json.Unmarshal(live, &a) != nil || json.Unmarshal(saved, &b) != nil || !a.Created.Equal(b.Created) {
		return false
	}
	return a.Keys > b.Keys || a.Keys == b.Keys && a.Rotated.Equal(b.Rotated)
}

// Config holds the dependencies of Keys. All fields are required.
type Config struct {
	Store  docstore.Store
	Master docstore.Keys
	// External reports whether the external KMS provides a key with the given name.
	External func(name string) bool
	Now      func() time.Time
}

// Keys provides the named keys on a storage node. It is safe for concurrent use.
type Keys struct {
	c Config

	mu    sync.Mutex
	cache map[string]cachedRing
}

type cachedRing struct {
	revision uint64
	ring     *crypt.Keyring
}

// Key describes a named key.
type Key struct {
	Name    string
	Created time.Time
	Rotated time.Time // Zero if the key was never rotated.
	Keys    int       // The number of key versions. All of them decrypt, and one encrypts.
}

// New returns the named keys of a storage node.
func New(c Config) *Keys { return &Keys{c: c, cache: map[string]cachedRing{}} }

var (
	arn   = regexp.MustCompile(`^arn:[a-z-]+:kms:[^:]*:[0-9]*:(key|alias)/`)
	valid = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9/_.-]{0,127}$`)
)

// Name returns the name in a client's key ID, which is NAME, alias/NAME, or a key or alias ARN. It
// returns "" for the default key, alias/aws/s3.
func Name(id string) string {
	id = strings.TrimPrefix(id[len(arn.FindString(id)):], "alias/")
	if id == "aws/s3" {
		return ""
	}
	return id
}

func notFound(name string) error {
	return errs.E("namedkeys", errs.NotFound, "encryption key not found: "+name)
}

// Ring returns the material of a named key, or an error of kind NotFound. It does no I/O, and
// returns the same pointer until the key changes.
func (k *Keys) Ring(name string) (*crypt.Keyring, error) {
	stored, ok := k.c.Store.Snapshot().Document(Collection.Name, name)
	if !ok {
		return nil, notFound(name)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if cached := k.cache[name]; cached.revision == stored.Revision {
		return cached.ring, nil
	}
	d, err := Collection.Decode(name, stored.Value)
	if err != nil {
		return nil, err
	}
	ring, err := d.open(name, k.c.Master)
	if err == nil {
		k.cache[name] = cachedRing{stored.Revision, ring}
	}
	return ring, err
}

// Names returns the names of all keys in ascending order.
func (k *Keys) Names() (names []string) {
	for d := range k.c.Store.Snapshot().Documents(Collection.Name) {
		names = append(names, d.Key)
	}
	return names
}

// List describes all keys in ascending name order.
func (k *Keys) List() (list []Key) {
	for name, d := range Collection.All(k.c.Store.Snapshot()) {
		list = append(list, Key{Name: name, Created: d.Created, Rotated: d.Rotated, Keys: d.Keys})
	}
	return list
}

// Create generates a key. The error is of kind Exists if a named key or a key of the external KMS
// has the name.
func (k *Keys) Create(ctx context.Context, name string) error {
	const op = "namedkeys.Create"
	switch {
	case !valid.MatchString(name) || Name(name) != name || strings.HasPrefix(name, "aws/"):
		return errs.E(op, errs.Invalid, "a key name must consist of at most 128 letters, digits and - _ . /; names that start with aws/ are reserved")
	case k.c.External(name):
		return errs.E(op, errs.Exists, "the KMS configured in --kms-file already has a key named "+name+": choose another name")
	}
	return Collection.Update(ctx, k.c.Store, name, func(current *document) (*document, error) {
		if current != nil {
			return nil, errs.E(op, errs.Exists, "encryption key "+name+" already exists")
		}
		return document{Created: k.c.Now().UTC()}.with(name, crypt.NewKeyring(crypt.NewKey()), k.c.Master)
	})
}

// Rotate adds new material to a key and makes it active. The previous material keeps decrypting.
func (k *Keys) Rotate(ctx context.Context, name string) error {
	return Collection.Update(ctx, k.c.Store, name, func(d *document) (*document, error) {
		if d == nil {
			return nil, notFound(name)
		}
		next := crypt.NewKey()
		ring, err := d.open(name, k.c.Master)
		if err == nil {
			ring, err = ring.Add(next)
		}
		if err == nil {
			ring, err = ring.Use(next.ID())
		}
		if err != nil {
			return nil, err
		}
		d.Rotated = k.c.Now().UTC()
		return d.with(name, ring, k.c.Master)
	})
}
