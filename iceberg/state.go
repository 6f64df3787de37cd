package iceberg

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// The keys of the catalog's records. See the package comment.
const (
	journalKey      = bucket.IcebergPrefix + "journal.json"
	namespacePrefix = bucket.IcebergPrefix + "namespaces/"
	tablePrefix     = bucket.IcebergPrefix + "tables/"
	locationPrefix  = bucket.IcebergPrefix + "locations/"
	purgePrefix     = bucket.IcebergPrefix + "purges/"
	recordSuffix    = ".json"

	recordFormat  = 1
	maxRecordSize = 1 << 20
)

// kind is the type of an entry.
type kind string

const (
	kindNamespace kind = "namespace"
	kindTable     kind = "table"
	kindView      kind = "view"
	kindLocation  kind = "location"
	kindPurge     kind = "purge"
)

// entry is the value of a record. It is immutable.
type entry struct {
	Kind kind `json:"kind"`
	// Location is a key prefix that ends in a slash.
	Location   string            `json:"location"`
	Properties map[string]string `json:"properties,omitempty"` // of a namespace
	// File and SHA256 identify the current metadata file of a table or view. File is within Location.
	File   string `json:"file,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
	// Shared means that the location held objects when the table took it, so it must not be purged.
	Shared bool `json:"shared,omitempty"`
	// Cutoff is the time of the newest object that the client of a purge was authorized to delete.
	Cutoff time.Time `json:"cutoff,omitzero"`
}

// record is the content of an object under the reserved prefix.
type record struct {
	Format int    `json:"format"`
	Nonce  string `json:"nonce"`           // makes the ETag of every write unique
	Value  *entry `json:"value,omitempty"` // nil is equivalent to a missing record
	// Txn is the transaction that wrote the record last. In the journal, it is the latest transaction.
	Txn    string   `json:"txn,omitempty"`
	Intent *intent  `json:"intent,omitempty"`
	Keys   []string `json:"keys,omitempty"` // in the journal, the records that Txn changes

	key         string
	etag        string  // "" if the object does not exist
	replication string  // the object's replication status
	labeled     *record // the result of fromLabel
	// undecided means that the transaction of Intent may still commit.
	undecided bool
}

// get is a getter for a record that has been read already.
func (r *record) get(string) (*entry, error) { return r.Value, nil }

// intent is a change that takes effect if and when the journal names its transaction.
type intent struct {
	Txn   string `json:"txn"`
	Base  string `json:"base"` // the transaction can commit only while the journal names this one
	Value *entry `json:"value,omitempty"`
}

// errLostRace means that a conditional write certainly had no effect, because its record had changed.
var errLostRace = errs.E(op, errs.Conflict, "too many concurrent changes: try again")

// warehouse provides the catalog state of one bucket.
type warehouse struct {
	bucket bucket.Bucket
	files  files
	locks  *keyedLimiter // avoids races within this process; correctness does not depend on it
}

// directory returns the common key prefix of the children of a namespace.
func directory(prefix string, parent []string) string {
	levels := make([]string, len(parent))
	for i, level := range parent {
		levels[i] = url.PathEscape(level) // This escapes commas and slashes.
	}
	return prefix + "@" + strings.Join(levels, ",") + "/"
}

func tableKey(namespace []string, name string) string {
	return directory(tablePrefix, namespace) + url.PathEscape(name) + recordSuffix
}

func namespaceKey(namespace []string) string {
	last := len(namespace) - 1
	return directory(namespacePrefix, namespace[:last]) + url.PathEscape(namespace[last]) + recordSuffix
}

func locationKey(location string) string {
	return locationPrefix + location + "location" + recordSuffix
}

// parseKey returns the namespace levels and the name in the key of a table or namespace.
func parseKey(key string) (levels []string) {
	_, key, _ = strings.Cut(key, "/@")
	for _, level := range strings.FieldsFunc(strings.TrimSuffix(key, recordSuffix), func(r rune) bool { return r == ',' || r == '/' }) {
		level, _ = url.PathUnescape(level) // Adoption rejects keys that do not round-trip.
		levels = append(levels, level)
	}
	return levels
}

// readRaw returns a record as it is stored, without regard to its intent.
func (w *warehouse) readRaw(ctx context.Context, key string) (*record, error) {
	raw, info, err := w.files.get(ctx, key, maxRecordSize)
	r := &record{key: key}
	if err != nil || info == nil {
		return r, err
	}
	if err := json.Unmarshal(raw, r); err != nil || r.Format != recordFormat {
		return nil, errs.E(op, errs.Corrupt, fmt.Sprintf("%q is not a catalog record that this version can read", key))
	}
	r.etag, r.replication, r.labeled = info.ETag, info.Replication, fromLabel(info)
	return r, nil
}

// write replaces old with next, unless old has changed. If it has, the error is errLostRace. After any
// other error, the write may still take effect.
func (w *warehouse) write(ctx context.Context, old *record, next record) (*record, error) {
	next.Format, next.Nonce, next.key = recordFormat, rand.Text(), old.key
	raw, err := json.Marshal(next)
	if err != nil {
		return nil, errs.As(op, errs.Internal, err)
	}
	condition := object.Conditions{IfMatch: []string{old.etag}}
	if old.etag == "" {
		condition = object.Conditions{IfNoneMatch: []string{"*"}}
	}
	// Quotas apply to metadata files and to new namespaces. Dropping a table must work in a full bucket.
	if i := next.Intent; i == nil || i.Value == nil || i.Value.Kind != kindNamespace {
		ctx = object.WithoutQuota(ctx)
	}
	next.etag, err = w.files.put(ctx, old.key, raw, condition, next.label()...)
	return &next, lostRace(err)
}

// lostRace converts a failed precondition into errLostRace.
func lostRace(err error) error {
	if errors.Is(err, object.ErrPrecondition) && errs.Is(err, errs.Precondition) || errors.Is(err, object.ErrNoSuchKey) && errs.Is(err, errs.NotFound) {
		return errLostRace
	}
	return err
}

// listConcurrency is the number of records that one listing reads at a time.
const listConcurrency = 16

// scan passes the records under a prefix that follow the key after to visit, in order, until visit
// returns false. read is w.read or w.readRaw.
func (w *warehouse) scan(ctx context.Context, prefix, after string, read recordReader, visit func(*record) bool) error {
	return scanListing(ctx, w.files.list, object.ListOptions{Prefix: prefix, After: after}, read, visit)
}

// scanNames is like scan with w.read, but much faster. Values may have only a Kind and a Location.
func (w *warehouse) scanNames(ctx context.Context, prefix, after string, visit func(*record) bool) error {
	return scanListing(ctx, w.files.listWithMeta, object.ListOptions{Prefix: prefix, After: after}, w.read, visit)
}

type (
	recordReader func(ctx context.Context, key string) (*record, error)
	lister       func(context.Context, object.ListOptions) (object.ListResult, error)
)

// scanListing reads only the records that the listing returns without a label.
func scanListing(ctx context.Context, list lister, o object.ListOptions, read recordReader, visit func(*record) bool) error {
	for o.Limit = listConcurrency; ; o.Limit = object.MaxListKeys {
		page, err := list(ctx, o)
		if err != nil {
			return err
		}
		for objects := range slices.Chunk(page.Objects, listConcurrency) {
			var records [listConcurrency]*record
			var failures [listConcurrency]error
			var reading sync.WaitGroup
			for i := range objects {
				if records[i] = fromLabel(&objects[i]); records[i] == nil {
					reading.Go(func() { records[i], failures[i] = read(ctx, objects[i].Key) })
				}
			}
			reading.Wait()
			if err := cmp.Or(failures[:]...); err != nil {
				return err
			}
			for _, r := range records[:len(objects)] {
				if !visit(r) {
					return nil
				}
			}
		}
		if o.After = page.Next; !page.Truncated {
			return nil
		}
	}
}

// hasEntry reports whether a record under a prefix, other than the key except, has a value.
func (w *warehouse) hasEntry(ctx context.Context, prefix, except string) (found bool, err error) {
	err = w.scan(ctx, prefix, "", w.read, func(r *record) bool {
		found = r.Value != nil && r.key != except
		return !found
	})
	return found, err
}

// hasFiles reports whether a location contains objects other than empty folder markers.
func (w *warehouse) hasFiles(ctx context.Context, location string) (found bool, err error) {
	err = w.eachPage(ctx, location, func(objects []object.Info) (more bool, err error) {
		found = slices.ContainsFunc(objects, func(o object.Info) bool { return o.Size > 0 || !strings.HasSuffix(o.Key, "/") })
		return !found, nil
	})
	return found, err
}

// hasObjects reports whether any object has the prefix.
func (w *warehouse) hasObjects(ctx context.Context, prefix string) (bool, error) {
	page, err := w.files.list(ctx, object.ListOptions{Prefix: prefix, Limit: 1})
	return len(page.Objects) > 0, err
}
