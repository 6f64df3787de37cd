package docstore

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
)

// Declaration is a *Collection of any document type.
type Declaration interface {
	// Info describes the declaration.
	Info() Info

	match(collection string) (account string, ok bool)
	validate() error
	reencrypt(d cluster.Document, ring *crypt.Keyring) ([]byte, error)
	planRestore(saved cluster.Document, live Reader, o RestoreOptions) Step
}

// Info is the part of a declaration that does not depend on the document type.
type Info struct {
	Name      string
	Noun      string
	Encrypted bool
	Restore   Policy
}

// Info implements Declaration.
func (c *Collection[T]) Info() Info {
	return Info{Name: c.Name, Noun: c.Noun, Encrypted: c.Secret != nil, Restore: c.Restore}
}

func (c *Collection[T]) validate() error {
	secret := strings.HasPrefix(c.Name, cluster.SecretCollection)
	switch {
	case c.Name == "" || c.Noun == "":
		return errors.New("the fields Name and Noun must be set")
	case c.Restore < Local || c.Restore > Merged:
		return errors.New("no restore policy is set in the field Restore")
	case (c.Restore == Merged) != (c.Merge != nil):
		return errors.New("the field Merge must be set if and only if the restore policy is Merged")
	case secret && (c.Secret == nil) == (c.Unencrypted == ""):
		return errors.New("a secret collection must set either Secret or Unencrypted")
	case !secret && c.Secret != nil:
		return errors.New("the name must start with " + cluster.SecretCollection + " to keep the collection's secrets from gateways")
	}
	return nil
}

// Catalog lists the collections of a cluster.
type Catalog []Declaration

// ClusterCollections declares the collections that package cluster and its lock clock write
// themselves, in their own formats.
func ClusterCollections() Catalog {
	return Catalog{
		// Bucket settings are keyed by bucket ID, so they are restored together with their bucket.
		&Collection[[]byte]{Name: "bucket", Noun: "bucket setting", Restore: Local},
		&Collection[[]byte]{Name: "lock", Noun: "lock time", Restore: Local},
		&Collection[[]byte]{Name: cluster.LossCollection, Noun: "accepted loss", Restore: Local},
		&Collection[[]byte]{Name: cluster.DrainedCollection, Noun: "drained drive", Restore: Local},
		&Collection[[]byte]{Name: cluster.UnconfirmedCollection, Noun: "unconfirmed change", Restore: Local},
		&Collection[[]byte]{Name: cluster.RecodedCollection, Noun: "re-encoding record", Restore: Local},
		&Collection[[]byte]{Name: cluster.SkippedBucketsCollection, Noun: "record of a recovery", Restore: Local},
		&Collection[[]byte]{Name: cluster.RecoveriesCollection, Noun: "origin of a recovery", Restore: Local},
		&Collection[[]byte]{Name: cluster.VotersCollection, Noun: "list of voters", Restore: Local},
		&Collection[[]byte]{Name: "starts", Noun: "node start record", Restore: Local},
		&Collection[[]byte]{Name: "starts-refused", Noun: "rejected node start", Restore: Local},
	}
}

// Find returns the declaration of a stored collection name, or nil if there is none.
func (c Catalog) Find(collection string) Declaration {
	for _, d := range c {
		if _, ok := d.match(collection); ok {
			return d
		}
	}
	return nil
}

// Validate returns an error if a declaration is incomplete or a name is declared twice.
func (c Catalog) Validate() error {
	var failed []error
	seen := map[string]bool{}
	for _, d := range c {
		name := d.Info().Name
		if err := d.validate(); err != nil {
			failed = append(failed, fmt.Errorf("collection %q: %w", name, err))
		}
		if seen[name] {
			failed = append(failed, fmt.Errorf("collection %q is declared twice", name))
		}
		seen[name] = true
	}
	return errors.Join(failed...)
}
