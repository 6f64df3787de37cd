package bucket

import (
	"maps"

	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/policy"
)

// Config is the configuration of a bucket, parsed from its documents. It is immutable and shared by
// all users of the bucket's revision. A nil *Config is valid and has no documents.
//
// Each kind of document has a field that Parse fills in, and an accessor method.
type Config struct {
	documents map[string][]byte
	reduced   bool // see MayHoldReduced
	access    access
	cors      CORS
	lifecycle *Lifecycle
	quota     Quota
	tags      []policy.Tag
	retention Retention
	website   *Website

	undoWindow  UndoWindow
	encryption  *Encryption
	logging     *Logging
	inventories []Inventory

	notification *Notification
	replication  *Replication
	destinations map[string]DestinationState

	stagedReplication *Replication
}

// Parse builds a configuration from documents, keyed by name. It retains the map.
func Parse(documents map[string][]byte) *Config {
	if len(documents) == 0 {
		return nil
	}
	_, none := documents[placement.NoReduced]
	cors, _ := DecodeCORS(documents[CORSDocument]) // An unreadable document allows no origins.
	c := &Config{documents: documents, reduced: !none, access: parseAccess(documents), cors: cors, quota: quotaOf(documents), tags: tagsOf(documents),
		lifecycle: lifecycleOf(documents), retention: retentionOf(documents), website: websiteOf(documents), encryption: encryptionOf(documents),
		logging: loggingOf(documents), inventories: inventoriesOf(documents), notification: notificationOf(documents),
		replication: replicationOf(documents)}
	c.undoWindow = undoWindowOf(documents)
	c.stagedReplication = stagedReplicationOf(documents)
	c.destinations = destinationStatesOf(documents, c.replication)
	return c
}

// MayHoldReduced reports whether the bucket may contain REDUCED_REDUNDANCY object data.
func (c *Config) MayHoldReduced() bool { return c == nil || c.reduced }

// Document returns the stored document with the given name, or nil if there is none. The caller
// must not modify it.
func (c *Config) Document(name string) []byte {
	if c == nil {
		return nil
	}
	return c.documents[name]
}

// Documents returns all documents by name. The caller must not modify them.
func (c *Config) Documents() map[string][]byte {
	if c == nil {
		return nil
	}
	return c.documents
}

// With returns a copy of the configuration with one document replaced. A nil value removes the
// document.
func (c *Config) With(name string, value []byte) *Config {
	documents := maps.Clone(c.Documents())
	if value == nil {
		delete(documents, name)
		return Parse(documents)
	}
	if documents == nil {
		documents = make(map[string][]byte, 1)
	}
	documents[name] = value
	return Parse(documents)
}
