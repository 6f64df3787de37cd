package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"iter"
	"maps"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/callback"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// This file stores bucket configurations. Each configuration is a document in bucketCollection, keyed
// by bucket ID and configuration name. These documents are parsed into the bucket's Config and
// deleted with the bucket. Configurations that were set at bucket creation, or at cluster version 0,
// are inline in the bucket record. A configuration is never stored both inline and as a document.

// bucketCollection holds the configuration documents of all buckets.
const bucketCollection = "bucket"

// configurationKey returns the key of a document in bucketCollection. With an empty name, it
// returns the prefix of all of the bucket's keys.
func configurationKey(id uint64, name string) string {
	return hex.EncodeToString(idKey(id)) + "/" + name
}

// parseConfigurationKey parses a key of bucketCollection.
func parseConfigurationKey(key string) (id uint64, name string, ok bool) {
	digits, name, ok := strings.Cut(key, "/")
	raw, err := hex.DecodeString(digits)
	if !ok || err != nil || len(raw) != 8 || name == "" {
		return 0, "", false
	}
	id = binary.BigEndian.Uint64(raw)
	return id, name, configurationKey(id, name) == key
}

// withConfigDocument returns a modified copy of a bucket, in which one configuration document is
// set to value. The key identifies both the bucket and the document. A nil value removes the
// document.
func (s *State) withConfigDocument(key string, value []byte) (*bucket.Bucket, error) {
	const op = "cluster.apply"
	id, name, ok := parseConfigurationKey(key)
	if !ok {
		return nil, errs.E(op, errs.Invalid, "a bucket document's key must consist of the bucket ID and a name")
	}

	current := s.bucketByID(id)
	if current == nil {
		return nil, errs.E(op, errs.NotFound, "no such bucket")
	}
	if _, isDocument := s.Document(bucketCollection, key); !isDocument && current.Config.Document(name) != nil {
		return nil, errs.E(op, errs.Stale, "cannot change this bucket setting, "+
			"because it is stored in an older format than the server expected; try again")
	}
	return s.withSetting(*current, name, value)
}

// withSetting returns b with one setting changed, or an error if b cannot have that setting.
func (s *State) withSetting(b bucket.Bucket, name string, value []byte) (*bucket.Bucket, error) {
	const op = "cluster.apply"
	if name == bucket.LockDocument && value != nil {
		if b.Versioning != bucket.Enabled {
			return nil, errs.E(op, errs.Precondition, "Object Lock requires versioning to be enabled on the bucket")
		}
		b.ObjectLock = true // Object Lock can never be disabled.
	}
	if s.documentStartsEpoch(&b, name, value) {
		b.Epoch++
	}

	b.Config = b.Config.With(name, value)
	if name == bucket.ReplicationDocument && s.replicatesSuspended(&b) {
		return nil, errs.E(op, errs.Precondition, suspendedReplication)
	}
	return &b, s.checkWarehouse(&b)
}

// documentStartsEpoch reports whether setting the named document to value starts a new epoch of b.
func (s *State) documentStartsEpoch(b *bucket.Bucket, name string, value []byte) bool {
	return b.DocumentStartsEpoch(name, value, s.Supports) && !s.startedNoEpoch(name)
}

// setInlineConfig applies opSetConfig to b, which is the caller's copy of a bucket. It sets a
// configuration that is stored in the bucket record. If expected is not zero, it must be the
// inlineRevision of the current value.
func (s *State) setInlineConfig(b *bucket.Bucket, name string, value []byte, expected uint64) error {
	isConditional := expected != 0 && !s.follows(unconditionalSettings)
	if isConditional && expected != inlineRevision(b.Config.Document(name)) {
		return errRejected(errs.Stale, "another request changed this bucket setting at the same time; try again")
	}
	if _, isDocument := s.Document(bucketCollection, configurationKey(b.ID, name)); isDocument {
		return errRejected(errs.Stale, "cannot change this bucket setting: the update uses the old storage format, "+
			"but the setting has been converted to the new one")
	}
	// An inline import document starts no epoch in any release. That must not change, because old
	// log entries must replay to the same state.
	if name != bucket.ImportDocument && s.documentStartsEpoch(b, name, value) {
		b.Epoch++
	}
	b.Config = b.Config.With(name, value)
	if err := s.checkWarehouse(b); err != nil {
		return err
	}
	if name == bucket.ReplicationDocument && s.replicatesSuspended(b) { // A restore stores the rules inline.
		return errRejected(errs.Precondition, suspendedReplication)
	}
	return nil
}

// inlineRevision stands in for the revision of an inline configuration, which has none. It is derived
// from the value, and is never zero. Log entries contain it, so its definition must not change.
func inlineRevision(value []byte) uint64 {
	sum := sha256.Sum256(value)
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// checkWarehouse rejects a configuration of b that would corrupt Iceberg tables.
func (s *State) checkWarehouse(b *bucket.Bucket) error {
	if s.follows(noWarehouses) {
		return nil
	}
	if conflict := b.Config.WarehouseConflict(); conflict != "" {
		return errs.E("cluster.apply", errs.Precondition, conflict)
	}
	return nil
}

const suspendedReplication = "a bucket whose versioning is suspended cannot be replicated: enable versioning first"

// replicatesSuspended reports whether b has replication rules although its versioning is suspended.
func (s *State) replicatesSuspended(b *bucket.Bucket) bool {
	return b.Versioning == bucket.Suspended && b.Config.Replication() != nil && !s.follows(unguardedReplication)
}

// inlineConfigs returns the configurations that are stored inline in the bucket record, by name.
func (s *State) inlineConfigs(b *bucket.Bucket) map[string][]byte {
	inline := b.Config.Documents()
	cloned := false
	for d := range s.configDocuments(b.ID) {
		if !cloned {
			inline = maps.Clone(inline)
			cloned = true
		}
		_, name, _ := parseConfigurationKey(d.Key)
		delete(inline, name)
	}
	return inline
}

// configDocuments returns a bucket's documents in bucketCollection.
func (s *State) configDocuments(id uint64) iter.Seq[*Document] {
	prefix := documentName(bucketCollection, configurationKey(id, ""))
	return func(yield func(*Document) bool) {
		s.documents.tree.Root().WalkPrefix(prefix, func(_ []byte, v any) bool {
			return !yield(v.(*Document))
		})
	}
}

// attachConfigDocuments attaches the documents in bucketCollection to the buckets of a newly
// decoded state.
func (s *State) attachConfigDocuments() {
	byBucket := map[uint64]map[string][]byte{}
	for d := range s.Documents(bucketCollection) {
		id, name, _ := parseConfigurationKey(d.Key)
		b := s.bucketByID(id)
		if b == nil {
			continue
		}
		if byBucket[id] == nil {
			byBucket[id] = map[string][]byte{}
			maps.Copy(byBucket[id], b.Config.Documents())
		}
		byBucket[id][name] = d.Value
	}
	for _, id := range sortedKeys(byBucket) {
		b := *s.bucketByID(id)
		b.Config = bucket.Parse(byBucket[id])
		s.putBucket(&b)
	}
}

// SetBucketConfig replaces a configuration document of a bucket. A nil value removes it.
func (c *Control) SetBucketConfig(ctx context.Context, id uint64, name string, value []byte) error {
	return c.ChangeBucketConfig(ctx, id, name, func(*bucket.Config) ([]byte, error) { return value, nil })
}

const (
	// configQueueTimeout is how long a change of a configuration document waits for the earlier
	// changes of this process. It is well below the 60 seconds after which SDKs time out.
	configQueueTimeout = 30 * time.Second
	// configAttempts limits the attempts of a change that has reached the front of its queue.
	configAttempts = 100
)

// ChangeBucketConfig replaces a configuration document with the result of the change callback. The
// callback receives the bucket's current configuration and may run several times. A nil result
// removes the document. If two callers change a document concurrently, neither update is lost.
//
// The changes of one document take turns in each process, and are retried if they conflict with
// another process. If the attempts run out, the error is of kind Busy.
func (c *Control) ChangeBucketConfig(ctx context.Context, id uint64, name string,
	change func(current *bucket.Config) ([]byte, error)) error {
	const op = "cluster.ChangeBucketConfig"
	key := configurationKey(id, name)
	if c.configChanges.isBusy(key) {
		// Check for a leader before joining the queue. If there is none, the callers fail here
		// concurrently, instead of timing out one after the other.
		if err := c.Refresh(ctx); err != nil {
			return errs.Wrap(op, err)
		}
	}

	queueCtx, cancel := context.WithTimeout(ctx, configQueueTimeout)
	defer cancel()
	attempts := 1 // If the wait in the queue times out, the caller makes a single attempt.
	if c.configChanges.acquire(queueCtx, key) {
		defer c.configChanges.release(key)
		attempts = configAttempts
	}

	backoff := retry.Backoff{First: time.Millisecond, Max: 50 * time.Millisecond}
	for attempt := 1; ctx.Err() == nil; attempt++ {
		err := c.tryChangeBucketConfig(ctx, id, name, change)
		if !errs.Is(err, errs.Stale) {
			return errs.Wrap(op, err)
		}
		if attempt == attempts {
			return &errs.Error{
				Op:   op,
				Kind: errs.Busy,
				Msg:  "too many concurrent changes to this setting of the bucket",
				Err:  err,
			}
		}
		// A random pause keeps this process from losing to the same faster one every time.
		retry.Sleep(ctx, rand.N(backoff.Delay(attempt-1)))
		if err := c.Refresh(ctx); err != nil {
			return errs.Wrap(op, err)
		}
	}
	return errs.Wrap(op, ctx.Err())
}

// tryChangeBucketConfig makes one attempt based on the local state. If that state was out of date,
// the error is of kind Stale.
func (c *Control) tryChangeBucketConfig(ctx context.Context, id uint64, name string,
	change func(current *bucket.Config) ([]byte, error)) error {
	s := c.State()
	b, exists := s.BucketByID(id)
	value, err := callback.Run(func() ([]byte, error) { return change(b.Config) })
	if err == nil && len(value) > maxBucketDocument {
		err = errs.E("cluster.ChangeBucketConfig", errs.Invalid,
			"a bucket's configuration of one kind must not exceed 1 MiB: use fewer or shorter rules")
	}
	if err != nil {
		return err
	}
	growth := configSize(name, value) - configSize(name, b.Config.Document(name))
	done, err := c.admitGrowth(ctx, Usage{Bytes: growth})
	if err != nil {
		return err
	}
	defer done()

	key := configurationKey(id, name)
	d, isDocument := s.Document(bucketCollection, key)
	isInline := !isDocument && b.Config.Document(name) != nil
	if s.AtVersionZero() || !exists || isInline {
		cmd := &command{op: opSetConfig, id: id, document: name, value: value}
		if isInline && !s.AtVersionZero() {
			cmd.epoch = inlineRevision(b.Config.Document(name))
			_, err := c.submitDocumentChange(ctx, "cluster.ChangeBucketConfig", cmd)
			return err
		}
		_, _, err := c.submitIdempotent(ctx, cmd)
		return err
	}
	if !isDocument && value == nil { // There is nothing to remove, unless the local state is outdated.
		if err := c.Refresh(ctx); err != nil {
			return err
		}
		if b, _ := c.State().BucketByID(id); b.Config.Document(name) != nil {
			return errs.E("cluster.SetBucketConfig", errs.Stale,
				"another request created the configuration at the same time; try again")
		}
		return c.ConfirmSettings(ctx) // An earlier attempt may have removed the document.
	}
	if value == nil {
		return c.DeleteDocument(ctx, bucketCollection, d.Key, d.Revision)
	}
	_, err = c.PutDocument(ctx, Document{Collection: bucketCollection, Key: key, Revision: d.Revision, Value: value})
	return err
}
