package object

import (
	"context"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// keyLocation describes where the registers of one key are stored, according to the request's view
// of the cluster. If the drives report that this view is outdated, Store.reload updates it in
// place. It also carries the options that apply to all of the request's reads and updates of the
// key.
type keyLocation struct {
	bucket Bucket
	layout *placement.Layout
	group  placement.Group // the drives of the key's partition
	key    []byte

	// The request sets the fields below.
	retryBudget *sharedRetryBudget // the retry budget of a multi-key request, or nil
	turn        *metadata.Turn     // if set, batches the key's first update with those of other keys
	writes      bool               // the request writes, so the bucket's read-only state applies
	annotations bool               // read records with their annotations
	unmarked    bool               // changes are not marked for replication
	recounted   bool               // the change has its own count of versions with pending replication marks

	// replicates is the Origin.Replicates of an imported version, or nil.
	replicates func(*bucket.ReplicationRule) bool
	// defaults lists the decisions that a write has based on the bucket's default settings.
	defaults defaults
	// checked is true if bucket is at least as new as the state that the request's freshness.Check
	// found. See Store.checkSettings.
	checked bool
	// beganInDeletion is true if the bucket was already being deleted when the key was located. Only
	// such a location may update registers in the deletion's epoch, to remove uploads and parts.
	beganInDeletion bool
	// ignoresDeletion is true for the deletion of the bucket, and for the cleanup after it. Unlike a
	// client, they must see every object; see Store.requireNoDeletion.
	ignoresDeletion bool
	// damage caches the result of Store.findDamage.
	damage damageKnowledge
}

// objectAddress returns the address of the register that holds the key's versions.
func (loc *keyLocation) objectAddress() metadata.Address {
	return metadata.Address{Kind: metadata.KindObject, Bucket: loc.bucket.ID, Key: loc.key}
}

// uploadAddress returns the address of the register of a multipart upload of the key.
func (loc *keyLocation) uploadAddress(id metadata.UploadID) metadata.Address {
	return metadata.Address{Kind: metadata.KindUpload, Bucket: loc.bucket.ID, Key: loc.key, Upload: id}
}

// partAddress returns the address of the register of part n of a multipart upload.
func (loc *keyLocation) partAddress(id metadata.UploadID, n int) metadata.Address {
	return metadata.Address{Kind: metadata.KindPart, Bucket: loc.bucket.ID, Key: loc.key, Upload: id, Part: uint32(n)}
}

// bucket returns the newest revision of the given bucket. It refreshes the state from the leader
// before it reports that the bucket does not exist. A different bucket with the same name does not
// match. If write is set, a bucket that is being deleted causes a Busy error, because the deletion
// will soon finish or be canceled.
func (s *Store) bucket(ctx context.Context, op string, handle Bucket, write bool) (Bucket, error) {
	b, ok := s.control.Bucket(handle.Name)
	if !ok || b.ID != handle.ID || write && b.Deleting {
		if err := s.control.Refresh(ctx); err != nil {
			return Bucket{}, errs.Wrap("object."+op, err)
		}
		b, ok = s.control.Bucket(handle.Name)
	}
	switch {
	case !ok || b.ID != handle.ID:
		return Bucket{}, fail(op, &Failure{Reason: ErrNoSuchBucket, Bucket: handle.Name})
	case write && b.Deleting:
		return Bucket{}, errs.E("object."+op, errs.Busy, "the bucket is being deleted")
	}
	return b, nil
}

// locate validates key and returns the location of its registers. If write is set, it also checks
// that the bucket accepts writes.
func (s *Store) locate(ctx context.Context, op string, bucket Bucket, key string, write bool) (*keyLocation, error) {
	if r := checkKey(key); r != nil {
		return nil, fail(op, &Failure{Reason: r, Bucket: bucket.Name, Key: key})
	}

	// Read the layout before the bucket. With this order, if the layout was published after a
	// bucket deletion fenced the drives, the request is sure to see that deletion too. Drives that
	// became members after the fence was set therefore do not need to have the fence.
	l, err := s.layout(op)
	if err != nil {
		return nil, err
	}
	b, err := s.bucket(ctx, op, bucket, write)
	if err != nil {
		return nil, err
	}
	if write {
		b, err = s.writableBucket(ctx, op, b, key)
		if err != nil {
			return nil, err
		}
	}

	loc := newKeyLocation(l, b, []byte(key))
	loc.writes = write
	return loc, nil
}

// layout returns the current layout, or an Unavailable error if the cluster has none yet.
func (s *Store) layout(op string) (*placement.Layout, error) {
	l := s.control.Layout()
	if l == nil {
		return nil, errs.E("object."+op, errs.Unavailable, "the cluster has no layout yet")
	}
	return l, nil
}

// newKeyLocation returns the location of a key of b in the layout l.
func newKeyLocation(l *placement.Layout, b Bucket, key []byte) *keyLocation {
	group := l.Group(l.PartitionOf(b.ID, key))
	return &keyLocation{bucket: b, layout: l, key: key, group: group, beganInDeletion: b.Deleting}
}

// locateIn locates the registers of a key in b, without looking up the bucket.
func (s *Store) locateIn(op string, b Bucket, key []byte) (*keyLocation, error) {
	l, err := s.layout(op)
	if err != nil {
		return nil, err
	}
	return newKeyLocation(l, b, key), nil
}

// locateInDeletedBucket locates a register whose bucket does not exist.
func (s *Store) locateInDeletedBucket(op string, a metadata.Address) (*keyLocation, error) {
	// The highest bucket epoch passes the fence of the deleted bucket.
	loc, err := s.locateIn(op, Bucket{ID: a.Bucket, Epoch: ^uint64(0)}, a.Key)
	if err != nil {
		return nil, err
	}
	loc.ignoresDeletion = true
	return loc, nil
}

// locateByBucketID locates the registers of a key by bucket ID. It returns nil if the bucket does
// not exist.
func (s *Store) locateByBucketID(ctx context.Context, op string, id uint64, key []byte) (*keyLocation, error) {
	b, ok, err := s.bucketOfID(ctx, op, id)
	switch {
	case err != nil || !ok:
		return nil, err
	case b.Deleting:
		return nil, errs.E("object."+op, errs.Busy, "the bucket is being deleted")
	}
	return s.locateIn(op, b, key)
}

// groupOf returns the group of a register in the current layout.
func (s *Store) groupOf(a metadata.Address) placement.Group {
	l := s.control.Layout()
	return l.Group(l.PartitionOf(a.Bucket, a.Key))
}
