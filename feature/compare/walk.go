// Package compare compares a bucket of a remote with a local bucket, key by key. It changes neither.
//
// Two keys are equal if they have the same versions and delete markers in the same order, with the
// same IDs, modification times, ETags, sizes and attributes. Memory use is proportional to the largest
// number of versions of one key, and independent of the number of keys.
//
// A key's absence from the remote's listing is never taken as proof that it was deleted. The remote is
// asked for each such version.
package compare

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/compress"
	"github.com/ostraka/ostraka/object/sse"
)

const op = "compare"

// Storage gives access to local objects and their data.
type Storage struct {
	Objects     *object.Store
	Encryption  *sse.KeyManager
	Compression *compress.Compressor
	// StoreID is the canonical ID of the operator account. No other store has the same one.
	StoreID string
}

// Buckets is a pair of buckets to compare.
type Buckets struct {
	Storage
	Source *remote.Bucket
	Local  object.Bucket // if zero, it is treated as empty
	// Extra lists keys that the source may serve without listing them. It must be sorted.
	Extra []string

	archived atomic.Bool // the data of a compared version was archived
}

// CheckDistinct returns an error if the source is the local bucket itself, which would always compare
// as equal. This happens if the remote's address is switched to this store before an import is finished.
func (b *Buckets) CheckDistinct(ctx context.Context) error {
	if b.Source.Name != b.Local.Name {
		return nil
	}
	owner, err := b.Source.Owner(ctx)
	if err == nil && owner == b.StoreID {
		return errs.E(op, errs.Precondition, "the remote's URL now leads to this store instead of the source store: point that URL back to the source store, "+
			"or cancel the import and set the remote's new URL")
	}
	return err
}

// Key holds the versions of one key on both sides, newest first.
type Key struct {
	Name   string
	Source []remote.Version
	Local  []object.Info
	// Unlisted means that the source's listing did not include the key. Source is then empty until
	// Resolve is called.
	Unlisted bool
	// Resumable means that a walk after this key visits all keys that this walk has not listed yet.
	Resumable bool
	// Position numbers the keys of a walk, from 1.
	Position uint64

	pastEnd bool // the key comes after the end of the source's listing
}

// Size returns the number of the source's versions and delete markers, and their bytes.
func (k *Key) Size() (versions, bytes int64) {
	for i := range k.Source {
		bytes += k.Source[i].Size
	}
	return int64(len(k.Source)), bytes
}

// WalkOptions holds the options of Walk.
type WalkOptions struct {
	After   string // the walk starts after this key
	Until   string // if not empty, the walk ends with this key; see remote.Range
	Workers int    // maximum number of concurrent Visit calls
	Queue   int    // number of versions by which the listing may run ahead of the workers
	// Listed is called for each key, in order. If it returns false, the key is the last one.
	Listed func(*Key) (more bool)
	// Visit is called once for each listed key. An error ends the walk.
	Visit func(context.Context, *Key) error
}

// Walk visits the keys of both buckets. It returns nil only if both listings were read to the end, or
// Listed ended the walk.
func (b *Buckets) Walk(ctx context.Context, o WalkOptions) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	queue := make(chan *Key, o.Queue)
	// queued holds one token for each version in queue, so that keys with long histories do not pile up.
	queued := make(chan struct{}, o.Queue)
	weight := func(k *Key) int { return min(max(len(k.Source), len(k.Local)), o.Queue) }
	var workers sync.WaitGroup
	for range o.Workers {
		workers.Go(func() {
			for k := range queue {
				for range weight(k) {
					<-queued
				}
				if ctx.Err() == nil {
					if err := o.Visit(ctx, k); err != nil {
						stop(err)
					}
				}
			}
		})
	}
	position := uint64(0)
	err := b.merge(ctx, remote.Range{After: o.After, Until: o.Until}, func(k *Key) bool {
		position++
		k.Position = position
		more := o.Listed(k)
		for range weight(k) {
			queued <- struct{}{}
		}
		queue <- k
		return more && ctx.Err() == nil
	})
	if err != nil {
		stop(err)
	}
	close(queue)
	workers.Wait()
	return context.Cause(ctx)
}

// merge calls f for each key of the two listings and of Extra, until f returns false.
func (b *Buckets) merge(ctx context.Context, r remote.Range, f func(*Key) bool) error {
	after := r.After
	beyond := func(name string) bool { return r.Until != "" && name > r.Until }
	nextLocal, stop := iter.Pull2(b.localKeys(ctx, "", after))
	defer stop()
	local, err, _ := nextLocal()
	start, found := slices.BinarySearch(b.Extra, after)
	if found {
		start++
	}
	extra := b.Extra[start:]
	// take consumes the given key from the local listing and from Extra.
	take := func(name string) *Key {
		k := &Key{Name: name}
		if len(local) > 0 && local[0].Key == name {
			k.Local = local
			local, err, _ = nextLocal()
		}
		if len(extra) > 0 && extra[0] == name {
			extra = extra[1:]
		}
		return k
	}
	// unlisted passes f the keys before limit that the source has not listed. An empty limit means
	// that the source's listing has ended.
	unlisted := func(limit string) bool {
		for err == nil && len(local)+len(extra) > 0 {
			var name string
			if len(extra) == 0 || len(local) > 0 && local[0].Key < extra[0] {
				name = local[0].Key
			} else {
				name = extra[0]
			}
			if limit != "" && name >= limit || beyond(name) {
				break
			}
			k := take(name)
			if k.Unlisted, k.Resumable, k.pastEnd = true, limit == "", limit == "" && r.Contains(name); !f(k) {
				return false
			}
		}
		return err == nil
	}
	highest, first := after, ""
	for versions, listErr := range b.Source.KeysIn(ctx, r) {
		if listErr != nil {
			return listErr
		}
		var k *Key
		switch name := versions[0].Key; {
		case name > highest && !beyond(name):
			if !unlisted(name) {
				return err
			}
			k, highest = take(name), name
			k.Resumable = true
		case name == highest && name != after || name == first:
			return errs.E(op, errs.Unavailable, "the remote's listing returned the same key again instead of advancing")
		default: // Stores that keep keys in directories list "a/b" before "a-b".
			k = &Key{Name: name}
			if k.Local, err = b.LocalVersions(ctx, name); err != nil {
				return err
			}
		}
		if k.Source = versions; first == "" {
			first = k.Name
		}
		if !f(k) || err != nil {
			return err
		}
	}
	unlisted("")
	return err
}

// localKeys lists the local bucket. It yields all versions of a key at a time.
func (b *Buckets) localKeys(ctx context.Context, prefix, after string) iter.Seq2[[]object.Info, error] {
	return func(yield func([]object.Info, error) bool) {
		o := object.ListVersionsOptions{Prefix: prefix, KeyMarker: after, Limit: object.MaxListKeys, Attributes: true}
		if prefix != "" {
			o.Limit = 16 // Only the first key is needed, and it usually has few versions.
		}
		var versions []object.Info
		for more := b.Local.ID != 0; more; {
			page, err := b.Objects.ListVersions(ctx, b.Local, o)
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range page.Versions {
				if len(versions) > 0 && versions[0].Key != page.Versions[i].Key {
					if !yield(versions, nil) {
						return
					}
					versions = nil
				}
				versions = append(versions, page.Versions[i])
			}
			more, o.KeyMarker, o.VersionMarker, o.Limit = page.Truncated, page.NextKeyMarker, page.NextVersionMarker, object.MaxListKeys
		}
		if len(versions) > 0 {
			yield(versions, nil)
		}
	}
}

// LocalVersions returns the local versions of one key.
func (b *Buckets) LocalVersions(ctx context.Context, name string) ([]object.Info, error) {
	next, stop := iter.Pull2(b.localKeys(ctx, name, ""))
	defer stop()
	versions, err, _ := next()
	if len(versions) == 0 || versions[0].Key != name {
		return nil, err
	}
	return versions, nil
}

// Reload returns the current state of one key.
func (b *Buckets) Reload(ctx context.Context, name string) (_ *Key, err error) {
	k := &Key{Name: name, Unlisted: true}
	if k.Local, err = b.LocalVersions(ctx, name); err != nil {
		return nil, err
	}
	return k, b.Resolve(ctx, k)
}

// ErrListingIncomplete means that the source's listing ended before a key that still exists.
var ErrListingIncomplete = errs.E(op, errs.Unavailable, "the remote's listing ended early: it omits a key that still exists at the remote")

// Resolve fills in the source's versions of an unlisted key, by asking the source for it. If the source
// does not list the key at all, the result consists of its current version, and of the local versions
// that the source confirms. For a listed key, Resolve only returns remote.Version.Err.
func (b *Buckets) Resolve(ctx context.Context, k *Key) (err error) {
	if len(k.Source) > 0 && k.Source[0].Err != nil {
		return k.Source[0].Err
	}
	if !k.Unlisted {
		return nil
	}
	if k.Source, err = b.Source.ListKey(ctx, k.Name); err != nil {
		return err
	}
	if len(k.Source) == 0 {
		if k.Source, err = b.probe(ctx, k); err != nil {
			return err
		}
	}
	if _, extra := slices.BinarySearch(b.Extra, k.Name); len(k.Source) == 0 || !k.pastEnd || extra {
		return nil
	}
	// MinIO does not list "a/b" if "a" exists.
	for parent := k.Name; strings.Contains(parent[1:], "/"); {
		parent = parent[:strings.LastIndex(parent, "/")]
		if versions, err := b.Source.ListKey(ctx, parent); err != nil || len(versions) > 0 {
			return err
		}
	}
	return ErrListingIncomplete
}

// probe returns the versions of a key that the source does not list.
func (b *Buckets) probe(ctx context.Context, k *Key) (versions []remote.Version, err error) {
	current, err := b.Source.Current(ctx, k.Name)
	if err != nil {
		return nil, err
	}
	if current != nil {
		versions = append(versions, *current)
	}
	for i := range k.Local {
		l := &k.Local[i]
		if current != nil && l.VersionID == current.ID {
			// A listing has milliseconds, and HEAD does not. The version may have been listed earlier.
			if l.DeleteMarker && current.DeleteMarker || l.ModTime.Unix() == current.ModTime.Unix() {
				versions[0].ModTime = l.ModTime
			}
			continue
		}
		exists, err := b.Source.Exists(ctx, k.Name, l.VersionID)
		if err != nil {
			return nil, err
		}
		if exists {
			versions = append(versions, remote.Version{
				Key: k.Name, ID: l.VersionID, ModTime: l.ModTime, ETag: l.ETag, Size: l.Size, DeleteMarker: l.DeleteMarker})
		}
	}
	return versions, nil
}

// EndsWalk reports whether err, which occurred for one key, also affects the remaining keys.
func EndsWalk(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || errs.Is(err, errs.Full) || errors.Is(err, remote.ErrOffline) ||
		errors.Is(err, ErrListingIncomplete) || errors.Is(err, object.ErrNoSuchBucket))
}
