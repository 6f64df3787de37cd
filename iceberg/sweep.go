package iceberg

import (
	"context"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

// maxEmptyRecordSize is an upper bound on the size in bytes of a record without a value or an intent.
const maxEmptyRecordSize = 90

// sweep deletes the empty records that drops leave in a replicated warehouse, once they have reached all
// destinations. Pass its result to the next call, which does nothing unless the catalog has changed or
// a record was still being replicated.
func (w *warehouse) sweep(ctx context.Context, previous string) (clean string, err error) {
	journal, err := w.readRaw(ctx, journalKey)
	if err != nil || journal.etag == previous {
		return previous, err
	}
	clean = journal.etag
	for _, key := range journal.Keys { // The last transaction may yet empty a record.
		if r, err := w.readRaw(ctx, key); err != nil || r.Intent != nil {
			clean = ""
		}
	}
	err = w.eachPage(ctx, bucket.IcebergPrefix, func(objects []object.Info) (more bool, err error) {
		var empty []object.Info
		for _, o := range objects {
			if o.Size > maxEmptyRecordSize || o.Key == journalKey {
				continue
			}
			switch r, err := w.readRaw(ctx, o.Key); {
			case err != nil:
				return false, err
			case r.etag == "" || r.Value != nil || r.Intent != nil:
			case w.reachedReplicas(r):
				empty = append(empty, object.Info{Key: r.key, ETag: r.etag})
			case r.replication == object.ReplicationPending:
				clean = ""
			}
		}
		if len(empty) == 0 {
			return true, nil
		}
		return true, w.files.delete(ctx, empty)
	})
	if err != nil {
		return "", err
	}
	return clean, nil
}

// reachedReplicas reports whether no replication rule, not even a disabled one, may still need r.
func (w *warehouse) reachedReplicas(r *record) bool {
	replication := w.bucket.Config.Replication()
	return replication == nil || !slices.ContainsFunc(replication.Rules, func(rule bucket.ReplicationRule) bool {
		return strings.HasPrefix(r.key, rule.Prefix) && len(rule.Tags) == 0 && (rule.Disabled || r.replication != object.ReplicationCompleted)
	})
}
