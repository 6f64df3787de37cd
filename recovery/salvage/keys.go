package salvage

import (
	"errors"
	"iter"
	"maps"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/keys"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/keys/namedkeys"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/recovery/backup"
)

// newKeeper returns the decryption of objects with the keys from the drives, the control plane
// states and the options. state may be nil.
func newKeeper(o *Options, state *cluster.State) (*sse.KeyManager, error) {
	var states []masterkeys.State
	var extra *crypt.Keyring
	var newest *cluster.State
	if o.Backup != nil {
		states = append(states, o.Backup.State)
		extra = o.Backup.Keys
		newest = o.Backup.State
	}
	if state != nil {
		states = append(states, state)
		newest = state
	}
	ring, err := masterkeys.Gather(states, disk.ResolvePaths(o.Drives), o.MasterKeyFile, extra, o.WrappingKeys)
	absence := "the master keys are not on the drives; pass --master-key-file or --backup"
	if errors.Is(err, masterkeys.ErrWrapped) { // Unencrypted objects can still be salvaged.
		absence = errs.Public(err)
	} else if err != nil {
		return nil, err
	}
	master := func() (*crypt.Keyring, error) {
		if ring == nil {
			return nil, errs.E(op, errs.NotFound, absence)
		}
		return ring, nil
	}
	documents := gatherNamedKeys(o, newest, ring)
	named := namedkeys.New(namedkeys.Config{Store: docstore.Store{Snapshot: func() docstore.Reader { return documents }}, Master: master})
	resolver := &keys.Resolver{Master: master, Named: named, KMS: o.KMS}
	return sse.New(sse.Config{Master: resolver.ForWrapping, Unwrapper: resolver.ForUnwrapping}), nil
}

// gatherNamedKeys returns the named keys of the state, which may be nil, and of the drives' recovery
// files. After a rollback, only those files can have the key of an object whose record was lost.
func gatherNamedKeys(o *Options, state *cluster.State, master *crypt.Keyring) namedKeys {
	all := namedKeys{}
	add := func(s *cluster.State) {
		for d := range s.Documents(namedkeys.Collection.Name) {
			known, ok := all[d.Key]
			if !ok {
				all[d.Key] = d
			} else if merged, err := namedkeys.MergeValues(d.Key, known.Value, d.Value, master); err == nil {
				known.Value = merged
				all[d.Key] = known
			}
		}
	}
	if state != nil {
		add(state)
	}
	for _, path := range disk.ResolvePaths(o.Drives) {
		files, _ := backup.ReadAllRecoveries(path) // An object whose key is missing is reported.
		for _, file := range files {
			add(file.State)
		}
	}
	return all
}

// namedKeys is a control plane that has only the documents of named keys, by name.
type namedKeys map[string]cluster.Document

func (k namedKeys) Document(collection, name string) (cluster.Document, bool) {
	d, ok := k[name]
	return d, ok && collection == d.Collection
}

func (k namedKeys) Documents(collection string) iter.Seq[cluster.Document] {
	if collection != namedkeys.Collection.Name {
		k = nil
	}
	return maps.Values(k)
}
