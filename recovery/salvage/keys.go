package salvage

import (
	"errors"
	"iter"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/keys"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/keys/namedkeys"
	"github.com/ostraka/ostraka/object/sse"
)

// newKeeper returns the decryption of objects with the keys from the drives, the control plane
// states and the options. state may be nil.
func newKeeper(o *Options, state *cluster.State) (*sse.KeyManager, error) {
	var states []masterkeys.State
	var extra *crypt.Keyring
	var documents docstore.Reader = noDocuments{}
	if o.Backup != nil {
		states, extra, documents = append(states, o.Backup.State), o.Backup.Keys, o.Backup.State
	}
	if state != nil {
		states, documents = append(states, state), state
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
	named := namedkeys.New(namedkeys.Config{Store: docstore.Store{Snapshot: func() docstore.Reader { return documents }}, Master: master})
	resolver := &keys.Resolver{Master: master, Named: named, KMS: o.KMS}
	return sse.New(sse.Config{Master: resolver.ForWrapping, Unwrapper: resolver.ForUnwrapping}), nil
}

// noDocuments is an empty control plane.
type noDocuments struct{}

func (noDocuments) Document(string, string) (cluster.Document, bool) {
	return cluster.Document{}, false
}

func (noDocuments) Documents(string) iter.Seq[cluster.Document] {
	return func(func(cluster.Document) bool) {}
}
