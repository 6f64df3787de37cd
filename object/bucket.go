package object

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// neverReduced is the initial configuration of a bucket. It records that the bucket has never held
// REDUCED_REDUNDANCY data.
var neverReduced = bucket.Parse(map[string][]byte{placement.NoReduced: []byte("1")})

// CreateBucket creates a bucket. If the name is taken, it returns ErrBucketOwned for the same owner
// and ErrBucketExists for a different one. If that bucket is being deleted, it returns
// ErrBucketDeleting instead, because the bucket can vanish without a further request.
func (s *Store) CreateBucket(ctx context.Context, name string, o CreateBucketOptions) (Bucket, error) {
	const op = "CreateBucket"
	if !ValidBucketName(name) {
		if !o.AllowReservedName || !WellFormedBucketName(name) {
			return Bucket{}, fail(op, &Failure{Reason: ErrInvalidBucketName, Bucket: name})
		}
		if _, exists := s.control.Bucket(name); !exists && IsViewName(name) {
			return Bucket{}, fail(op, &Failure{Reason: ErrInvalidBucketName, Bucket: name, Message: "The name is reserved for a view of a bucket"})
		}
	}
	if HasReservedPrefix(name) {
		if err := s.requireFeature(op, upgrade.ReservedPrefixes); err != nil {
			return Bucket{}, err
		}
	}
	if o.Owner == "" {
		return Bucket{}, errs.E("object."+op, errs.Invalid, "a bucket requires an owner")
	}
	want := Bucket{Name: name, Owner: o.Owner, Region: o.Region, ObjectLock: o.ObjectLock, Config: neverReduced, Created: s.now()}
	if o.ObjectLock {
		want.Versioning = Enabled
	}
	if len(o.Documents) > 0 {
		for name := range o.Documents {
			if err := s.requireFeature(op, bucket.DeclarationOf(name).Requires); err != nil {
				return Bucket{}, err
			}
		}
		documents := maps.Clone(o.Documents)
		documents[placement.NoReduced] = neverReduced.Document(placement.NoReduced)
		want.Config = bucket.Parse(documents)
	}
	b, err := s.control.CreateBucket(ctx, want)
	if errs.Is(err, errs.Exists) {
		if b.Name == "" {
			if b, err = s.HeadBucket(ctx, name); err != nil {
				return Bucket{}, err
			}
		}
		if b.Deleting {
			return Bucket{}, fail(op, &Failure{Reason: ErrBucketDeleting, Bucket: name})
		}
		if b.Owner == o.Owner {
			return b, fail(op, &Failure{Reason: ErrBucketOwned, Bucket: name})
		}
		return Bucket{}, fail(op, &Failure{Reason: ErrBucketExists, Bucket: name})
	}
	if err == nil {
		s.publishBucketChange(ctx, &b, BucketCreated)
	}
	return b, errs.Wrap("object."+op, err)
}

// markReducedRedundancy records in the control plane that the bucket may contain REDUCED_REDUNDANCY
// data. It is called before the first such write, because drive failure tolerance is computed from
// this flag.
func (s *Store) markReducedRedundancy(ctx context.Context, b *Bucket) error {
	if b.Config.MayHoldReduced() {
		return nil
	}
	return s.control.SetBucketConfig(ctx, b.ID, placement.NoReduced, nil)
}

// HeadBucket returns the bucket with the given name. It refreshes the state from the leader before
// it reports that a bucket does not exist, unless no new bucket can have the name.
func (s *Store) HeadBucket(ctx context.Context, name string) (Bucket, error) {
	const op = "HeadBucket"
	b, ok := s.control.Bucket(name)
	mayBeNew := !ok && WellFormedBucketName(name) && !IsViewName(name)
	if mayBeNew {
		if err := freshness.Prove(ctx); err != nil { // This finds a new bucket even without a leader.
			return Bucket{}, err
		}
		b, ok = s.control.Bucket(name)
	}
	if !ok && mayBeNew {
		if err := s.control.Refresh(ctx); err != nil {
			return Bucket{}, errs.Wrap("object."+op, err)
		}
		b, ok = s.control.Bucket(name)
	}
	if !ok {
		return Bucket{}, fail(op, &Failure{Reason: ErrNoSuchBucket, Bucket: name})
	}
	return b, nil
}

// ListBuckets returns the buckets of one owner, sorted by name. owner must not be empty.
func (s *Store) ListBuckets(_ context.Context, owner string) ([]Bucket, error) {
	if owner == "" {
		return nil, errs.E("object.ListBuckets", errs.Invalid, "listing buckets requires an owner")
	}
	return slices.DeleteFunc(slices.Clone(s.control.Buckets()), func(b Bucket) bool { return b.Owner != owner }), nil
}

// SetVersioning enables or suspends versioning.
func (s *Store) SetVersioning(ctx context.Context, bucket Bucket, v Versioning) error {
	const op = "SetVersioning"
	b, err := s.bucket(ctx, op, bucket, true)
	if err != nil {
		return err
	}
	if b, err = s.writableBucket(ctx, op, b, ""); err != nil {
		return err
	}
	if v == Unversioned || v > Suspended {
		return errs.E("object."+op, errs.Invalid, "the versioning state must be Enabled or Suspended")
	}
	if v == Suspended && b.ObjectLock {
		return fail(op, &Failure{Reason: ErrInvalidBucketState, Bucket: b.Name})
	}
	err = s.control.SetVersioning(ctx, b.ID, v)
	if errs.Is(err, errs.Precondition) { // Object Lock was enabled concurrently
		return fail(op, &Failure{Reason: ErrInvalidBucketState, Bucket: b.Name})
	}
	if err != nil {
		return errs.Wrap("object."+op, err)
	}
	return s.fenceSettings(ctx, op, b)
}

// SetBucketConfig stores one configuration document of a bucket, or removes it if value is nil. It
// rejects a document whose feature the cluster does not support yet, because older members would
// not enforce it.
func (s *Store) SetBucketConfig(ctx context.Context, handle Bucket, document string, value []byte) error {
	const op = "SetBucketConfig"
	if value != nil {
		if err := s.requireFeature(op, bucket.DeclarationOf(document).Requires); err != nil {
			return err
		}
	}
	b, err := s.bucket(ctx, op, handle, true)
	if err != nil {
		return err
	}
	err = s.control.SetBucketConfig(ctx, b.ID, document, value)
	if document == bucket.LockDocument && errs.Is(err, errs.Precondition) {
		// Object Lock requires versioning
		return fail(op, &Failure{Reason: ErrInvalidBucketState, Bucket: b.Name})
	}
	if err != nil {
		return errs.Wrap("object."+op, err)
	}
	return s.fenceAfterChange(ctx, op, b, document)
}

// FenceAfterChange completes a change of a bucket's document that did not use SetBucketConfig, such as
// a control plane transaction. When it returns nil, no write can commit with the previous value.
func (s *Store) FenceAfterChange(ctx context.Context, b Bucket, document string) error {
	return s.fenceAfterChange(ctx, "FenceAfterChange", b, document)
}

// fenceAfterChange fences the drives after a document has changed, if its declaration requires that.
func (s *Store) fenceAfterChange(ctx context.Context, op string, b Bucket, document string) error {
	switch bucket.DeclarationOf(document).Fence {
	case bucket.FenceSetting:
		return s.fenceSettings(ctx, op, b)
	case bucket.FenceReplication:
		return s.fenceReplication(ctx, op, b)
	default:
		return nil
	}
}

// fenceReplication fences a bucket that has replication rules, so that every write that starts
// afterwards is marked according to them.
func (s *Store) fenceReplication(ctx context.Context, op string, b Bucket) error {
	if s.drives == nil { // A draft has no drives.
		return nil
	}
	b, err := s.bucket(ctx, op, b, true)
	if err != nil || b.Config.Replication() == nil {
		return err
	}
	return s.fence(ctx, b)
}

// ChangeBucketConfig is like SetBucketConfig for a document that may be changed concurrently.
// change computes the new document from the current configuration and may be called several times.
func (s *Store) ChangeBucketConfig(ctx context.Context, handle Bucket, document string, change func(is *bucket.Config) ([]byte, error)) error {
	const op = "ChangeBucketConfig"
	if err := s.requireFeature(op, bucket.DeclarationOf(document).Requires); err != nil {
		return err
	}
	b, err := s.bucket(ctx, op, handle, true)
	if err != nil {
		return err
	}
	if err := s.control.ChangeBucketConfig(ctx, b.ID, document, change); err != nil {
		return errs.Wrap("object."+op, err)
	}
	return s.fenceAfterChange(ctx, op, b, document)
}

// DeleteBucket deletes an empty bucket. Incomplete multipart uploads do not prevent this and are
// deleted with the bucket, as on AWS.
//
// The protocol has six steps. A failure before the last one reopens the bucket for writes.
//
//   - List the bucket and check that it is empty.
//   - Mark it as deleting, with a new bucket epoch.
//   - Fence the bucket: store the new epoch on enough members of every partition (n−W+1) that the
//     others cannot form a write quorum. These members then reject any Prepare from an older epoch.
//   - List it again from a read quorum of fenced members, resolving writes whose outcome is
//     undecided.
//   - Remove the multipart uploads.
//   - Make the deletion final.
func (s *Store) DeleteBucket(ctx context.Context, bucket Bucket) error {
	const op = "DeleteBucket"
	b, err := s.bucket(ctx, op, bucket, false)
	if err != nil {
		return err
	}
	if b.Deleting {
		// Resume an interrupted deletion at the fence step.
		return s.finishDelete(ctx, op, b, b.Epoch)
	}
	if b, err = s.writableBucket(ctx, op, b, ""); err != nil {
		return err
	}
	if err := s.requireEmpty(ctx, op, b, false); err != nil {
		return err
	}
	epoch, err := s.control.BeginDeleteBucket(ctx, b.ID)
	switch {
	case errs.Is(err, errs.NotFound):
		return fail(op, &Failure{Reason: ErrNoSuchBucket, Bucket: b.Name})
	case err != nil:
		return errs.Wrap("object."+op, err)
	}
	return s.finishDelete(ctx, op, b, epoch)
}

// finishDelete runs the steps of DeleteBucket from the fence onward.
func (s *Store) finishDelete(ctx context.Context, op string, b Bucket, epoch uint64) error {
	b.Epoch, b.Deleting = epoch, true
	defer s.deletions.begin(b.ID)()
	err := s.fence(ctx, b)
	if err == nil {
		err = s.requireEmpty(ctx, op, b, true)
	}
	if err == nil {
		// Remove the multipart uploads before the deletion is final. No background task scans a
		// deleted bucket, so parts that a crash left behind after that point would never be
		// collected. The cost is that these uploads are lost even if the deletion then fails.
		err = s.endUploads(ctx, op, b)
	}
	if err == nil {
		err = s.control.FinishDeleteBucket(ctx, b.ID, epoch)
		if errs.Is(err, errs.NotFound) {
			// Another request finished the same deletion and reports its success. This cannot be
			// caused by a retry of this call's own command, because the control plane deduplicates
			// retries.
			return fail(op, &Failure{Reason: ErrNoSuchBucket, Bucket: b.Name})
		}
		if errs.Is(err, errs.Stale) {
			err = errs.As("object."+op, errs.Busy, err) // another request canceled the deletion
		}
		if err == nil {
			s.publishBucketChange(ctx, &b, BucketRemoved)
		}
		return errs.Wrap("object."+op, err)
	}
	// Reopen the bucket even if the client has disconnected.
	undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.c.CallTimeout)
	defer cancel()
	reopenErr := s.control.ReopenBucket(undo, b.ID, epoch)
	endedByOtherRequest := errs.Is(reopenErr, errs.NotFound) || errs.Is(reopenErr, errs.Stale)
	if reopenErr != nil && !endedByOtherRequest {
		s.log.Warn("a bucket deletion failed, and writes to the bucket could not be unblocked; retry the deletion to fix this",
			"bucket", b.Name, "error", reopenErr)
	}
	return err
}

// staleAfter is how long a bucket stays in the deleting state (closed to writes) before its
// deletion is considered abandoned and is resumed.
const staleAfter = time.Minute

// deletions tracks bucket deletions that are in progress.
type deletions struct {
	mu     sync.Mutex // guards the fields below
	active map[uint64]int
	closed map[uint64]closedBucket
}

// closedBucket records when a bucket was first seen in the deleting state.
type closedBucket struct {
	epoch uint64
	since time.Time
}

func (d *deletions) init() {
	d.active, d.closed = make(map[uint64]int), make(map[uint64]closedBucket)
}

// begin records that this process is deleting the bucket until end is called.
func (d *deletions) begin(id uint64) (end func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.active[id]++
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.active[id]--; d.active[id] == 0 {
			delete(d.active, id)
			delete(d.closed, id) // restart the staleness timer, in case the bucket is still closed
		}
	}
}

// stale returns the buckets that have been in the deleting state for at least staleAfter, except
// those that this process is deleting.
func (d *deletions) stale(all []Bucket, now time.Time) (list []Bucket) {
	d.mu.Lock()
	defer d.mu.Unlock()
	closed := make(map[uint64]closedBucket)
	for _, b := range all {
		if !b.Deleting || d.active[b.ID] > 0 {
			continue
		}
		c := d.closed[b.ID]
		if c.epoch != b.Epoch {
			c = closedBucket{b.Epoch, now}
		}
		closed[b.ID] = c
		if now.Sub(c.since) >= staleAfter {
			list = append(list, b)
		}
	}
	d.closed = closed
	return list
}

// ResumeDeletions resumes bucket deletions that were interrupted by a crash or by a lost response
// to their final step. Each such bucket is deleted, or reopened if it is not empty. It is called
// periodically, treats a deletion as interrupted after a minute without progress, and returns the
// joined errors.
func (s *Store) ResumeDeletions(ctx context.Context) error {
	const op = "ResumeDeletions"
	var failures []error
	for _, b := range s.deletions.stale(s.control.Buckets(), s.now()) {
		err := s.finishDelete(ctx, op, b, b.Epoch)
		switch {
		case err == nil:
			s.log.Info("finished an interrupted bucket deletion", "bucket", b.Name)
		case errors.Is(err, ErrNoSuchBucket): // finished by another process
		case errors.Is(err, ErrBucketNotEmpty):
			s.log.Info("canceled an interrupted bucket deletion because the bucket is not empty", "bucket", b.Name)
		default:
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

// endUploads removes all multipart uploads of a bucket that is being deleted and has no objects.
func (s *Store) endUploads(ctx context.Context, op string, b Bucket) error {
	deletionEpoch := b.Epoch
	o := metadata.ScanOptions{Kind: metadata.KindUpload, Limit: MaxListKeys, Fenced: true}
	for {
		page, err := s.scan(ctx, op, &b, o, false)
		if err != nil {
			return err
		}
		if len(page.Items) > 0 {
			// Check after the scan, so that the page has no upload from after the bucket reopened.
			if err := s.requireDeletion(ctx, op, b, deletionEpoch); err != nil {
				return err
			}
			// Another request may have committed a completion that only a few drives had accepted.
			if err := s.requireEmpty(ctx, op, b, true); err != nil {
				return err
			}
		}
		for i := range page.Items {
			a := &page.Items[i].Address
			loc, err := s.locateIn(op, b, a.Key)
			if err != nil {
				return err
			}
			u := s.multipart(op, loc, a.Upload)
			if isFinished(page.Items[i].State) {
				// The bucket was empty after the upload had finished, so no object uses its parts.
				err = u.clear(ctx)
			} else {
				err = u.abortAndClear(ctx)
			}
			if err != nil {
				return err
			}
		}
		if !page.Truncated {
			return nil
		}
		o.After, o.AfterPrefix, o.AfterSub = page.After, page.AfterPrefix, page.AfterSub
	}
}

// requireDeletion returns an error if another request has finished, canceled or restarted the
// deletion of b that has the given epoch.
func (s *Store) requireDeletion(ctx context.Context, op string, b Bucket, epoch uint64) error {
	if err := s.control.Refresh(ctx); err != nil {
		return errs.Wrap("object."+op, err)
	}
	current, exists := s.control.BucketByID(b.ID)
	if !exists {
		return fail(op, &Failure{Reason: ErrNoSuchBucket, Bucket: b.Name})
	}
	if !current.Deleting || current.Epoch != epoch {
		return errs.E("object."+op, errs.Busy, "another request canceled or restarted the deletion of the bucket")
	}
	return nil
}

// requireNoDeletion returns an error if b is being deleted or no longer exists. A read calls it after
// it has found an object. The object may come from a failed write that only a few drives had accepted
// when the deletion found the bucket empty. The deletion then succeeds, so no client may see the object.
func (s *Store) requireNoDeletion(ctx context.Context, op string, b Bucket) error {
	_, err := s.bucket(ctx, op, b, true)
	return err
}

// abortAndClear removes a multipart upload that was unfinished when a bucket deletion listed it. The
// bucket can reopen at any time, and a client can then complete the upload. The parts are therefore
// deleted only if the upload has been aborted.
func (u multipartUpload) abortAndClear(ctx context.Context) error {
	u.loc.ignoresDeletion = true
	st, err := u.read(ctx)
	if err != nil {
		return err
	}
	var abortErr error
	if !isFinished(st) {
		if abortErr = u.abort(ctx, st); abortErr == nil {
			return u.clear(ctx)
		}
		if st, err = u.read(ctx); err != nil {
			return err
		}
	}
	switch {
	case st == nil:
		return nil // Another request has removed the upload.
	case st.Current.Status == metadata.UploadAborted:
		return u.clear(ctx)
	case st.Current.Status == metadata.UploadCompleted:
		return fail(u.op, &Failure{Reason: ErrBucketNotEmpty, Bucket: u.loc.bucket.Name})
	default:
		return abortErr
	}
}

// fence blocks writes from older bucket epochs, by storing the bucket's current epoch on every
// reachable drive. It succeeds if at least n−W+1 members of every partition store the epoch, which
// leaves too few other members for a write quorum. A drive rejects the request while one of its
// partitions is changing epochs; fence then retries.
func (s *Store) fence(ctx context.Context, b Bucket) error { return s.fenceDrives(ctx, b, true) }

// fenceDrives implements Store.fence. Unless all is set, it waits only briefly for the remaining drives
// once enough have the fence.
func (s *Store) fenceDrives(ctx context.Context, b Bucket, all bool) error {
	var wait retryBudget
	for {
		stale, err := s.fenceOnce(ctx, b, all)
		if err == nil || !stale || !wait.pause(ctx) {
			return err
		}
	}
}

// fenceGrace is how long fenceDrives waits for drives that it does not need.
const fenceGrace = 250 * time.Millisecond

// fenceOnce sends the fence to every drive once. stale reports that a drive rejected it because of
// a membership change, even if enough other drives have stored it.
func (s *Store) fenceOnce(ctx context.Context, b Bucket, all bool) (stale bool, err error) {
	const op = "object.fence"
	l, err := s.layout("fence")
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	drives := l.Drives()
	var mu sync.Mutex // guards stale and the variables below
	fenced := make(map[uint16]bool, len(drives))
	var next uint32 // The partitions below this one have enough fences.
	var grace *time.Timer
	fenceDrive := func(ctx context.Context, i int, d node.Drive) {
		num := drives[i].Num
		call, end := context.WithTimeout(ctx, s.c.CallTimeout)
		defer end()
		err := d.Fence(call, &metadata.FenceRequest{Header: metadata.Header{Drive: num}, Bucket: b.ID, Epoch: b.Epoch})
		mu.Lock()
		defer mu.Unlock()
		fenced[num], stale = err == nil, stale || errs.Is(err, errs.Stale)
		for next < l.Partitions() && fencedEnough(l.Group(next), fenced) {
			next++
		}
		if next == l.Partitions() && !all && grace == nil {
			grace = time.AfterFunc(fenceGrace, cancel)
		}
	}
	s.callDrives(ctx, driveCalls{
		count: len(drives),
		drive: func(i int) (uint16, bool) { return drives[i].Num, true },
		call:  fenceDrive,
		enough: func() bool {
			mu.Lock()
			defer mu.Unlock()
			// The listing that follows the fence needs a read quorum of fenced members.
			return next == l.Partitions() && readQuorumsFenced(l, fenced)
		},
	})
	if grace != nil {
		grace.Stop()
	}
	if next < l.Partitions() {
		return stale, errs.E(op, errs.Unavailable, fmt.Sprintf("cannot block writes to the bucket: too few drives of partition %d responded", next))
	}
	return stale, nil
}

// fencedEnough reports whether the members of g that are not fenced are too few for a write quorum.
func fencedEnough(g placement.Group, fenced map[uint16]bool) bool {
	return countFenced(g, fenced) >= g.Quorum.N-g.Quorum.W+1
}

// readQuorumsFenced reports whether every partition has a read quorum of fenced members.
func readQuorumsFenced(l *placement.Layout, fenced map[uint16]bool) bool {
	for p := range l.Partitions() {
		if g := l.Group(p); countFenced(g, fenced) < g.Quorum.R {
			return false
		}
	}
	return true
}

func countFenced(g placement.Group, fenced map[uint16]bool) (n int) {
	for _, d := range g.Drives {
		if fenced[d] {
			n++
		}
	}
	return n
}

// requireEmpty returns ErrBucketNotEmpty if the bucket has any version or delete marker. If fenced
// is set, only drives that have the fence count toward the quorum.
func (s *Store) requireEmpty(ctx context.Context, op string, b Bucket, fenced bool) error {
	page, err := s.scan(ctx, op, &b, metadata.ScanOptions{Kind: metadata.KindObject, Limit: 1, Fenced: fenced}, true)
	if err != nil {
		return err
	}
	if len(page.Items) > 0 {
		return fail(op, &Failure{Reason: ErrBucketNotEmpty, Bucket: b.Name})
	}
	return nil
}

// BucketEpoch returns the epoch of the bucket with the given ID, and whether the bucket exists.
func (s *Store) BucketEpoch(ctx context.Context, id uint64) (epoch uint64, ok bool, err error) {
	b, ok, err := s.bucketOfID(ctx, "BucketEpoch", id)
	if !ok && err == nil && s.c.MayHaveForgotten != nil && s.c.MayHaveForgotten(id) {
		return ^uint64(0), true, nil // The highest epoch passes any fence.
	}
	return b.Epoch, ok, err
}

// bucketOfID returns a bucket by ID. It refreshes the state from the leader before it reports that
// the bucket does not exist.
func (s *Store) bucketOfID(ctx context.Context, op string, id uint64) (Bucket, bool, error) {
	if b, ok := s.control.BucketByID(id); ok {
		return b, true, nil
	}
	if err := s.control.Refresh(ctx); err != nil {
		return Bucket{}, false, errs.Wrap("object."+op, err)
	}
	b, ok := s.control.BucketByID(id)
	return b, ok, nil
}
