package cluster

import "context"

// RecodedCollection has at most one document: the fingerprint of the erasure profiles to which all
// data has been re-encoded. Package recode defines the fingerprint. A restore drops the document,
// because it may have been withdrawn since the backup.
//
// Builds that do not support the document store it without reading it, so it needs no cluster
// version. A store must get it even if a dead node keeps its upgrade from being finalized.
const RecodedCollection = "recoded"

const recodedKey = "profiles"

// RecodedProfiles returns the fingerprint in RecodedCollection, or "" if there is none.
func (c *Control) RecodedProfiles() string {
	d, _ := c.State().Document(RecodedCollection, recodedKey)
	return string(d.Value)
}

// SetRecodedProfiles stores the fingerprint in RecodedCollection, or deletes it if it is empty. The
// error is of kind Stale if another process has changed it concurrently.
func (c *Control) SetRecodedProfiles(ctx context.Context, fingerprint string) error {
	current, _ := c.State().Document(RecodedCollection, recodedKey)
	switch fingerprint {
	case string(current.Value):
		return nil
	case "":
		return c.DeleteDocument(ctx, RecodedCollection, recodedKey, current.Revision)
	}
	_, err := c.PutDocument(ctx, Document{
		Collection: RecodedCollection,
		Key:        recodedKey,
		Revision:   current.Revision,
		Value:      []byte(fingerprint),
	})
	return err
}
