package importer

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
)

// A move imports a volume one range of keys at a time, and its caller deletes each range from the
// volume. Call Volume.StartMove, then CopyRange for the ranges of each bucket in order, and then
// FinishMove. For a key that may have been deleted in this way, the source's lack of a version
// means nothing.

const (
	// readBackAttempts limits the wait for a late write or a repair to about a minute.
	readBackAttempts = 20
	// quickReadBackAttempts limits the wait before the copy is suspected of damage to about a second.
	quickReadBackAttempts = 6
)

// StartMove copies the identities, and the settings of all buckets. hasMoved reports whether keys
// of a bucket may have been deleted from the source.
func (v *Volume) StartMove(ctx context.Context, hasMoved func(bucket string) bool) error {
	p := v.pass
	ctx = asVolumeImport(ctx)
	if err := v.copyIdentities(ctx); err != nil {
		return err
	}
	if err := p.adoptNewBuckets(ctx); err != nil {
		return err
	}
	names, err := p.source.Buckets(ctx)
	if err != nil {
		return err
	}
	p.findBuckets()
	var kept []*bucketPass
	for _, b := range p.buckets {
		switch {
		case slices.Contains(names, b.name):
			_, err = b.copySettings(ctx)
		case hasMoved(b.name): // The bucket looked empty to the user who deleted it.
			v.notes.Losses = append(v.notes.Losses,
				b.name+": MinIO deleted the bucket during the conversion; its objects were kept, but its policy was dropped")
			err = b.deletePolicy(ctx)
		default:
			if err := b.deleteBucket(ctx); err != nil {
				return err
			}
			continue
		}
		if problems := b.snapshot().Status.Problems; err == nil && len(problems) > 0 {
			err = errs.E(op, errs.Precondition, problems[0].Problem)
		}
		if err == nil {
			err = b.save(ctx)
		}
		if err != nil {
			return errs.E(op, errs.KindOf(err), b.name+": "+adminapi.Explain(err))
		}
		kept = append(kept, b)
	}
	p.buckets = kept
	return nil
}

func (b *bucketPass) deletePolicy(ctx context.Context) error {
	if b.local.Config.Document(bucket.PolicyDocument) == nil {
		return nil
	}
	return b.Declared().SendS3(ctx, &b.Operator, http.MethodDelete, b.name, "?"+policySetting, nil)
}

// deleteBucket deletes the copy of a bucket that the source no longer has.
func (b *bucketPass) deleteBucket(ctx context.Context) error {
	if err := b.copyKeys(ctx); err != nil { // This empties it.
		return err
	}
	return b.Objects.DeleteBucket(ctx, b.local)
}

// MoveRange is a range of keys that is about to be deleted from the source.
type MoveRange struct {
	remote.Range
	Bucket string
	// Keys holds the versions of each of the source's keys in the range, like remote.Reader.KeysIn.
	Keys [][]remote.Version
	// MovedUntil is the bucket's last key that may have been deleted from the source, or "".
	MovedUntil string
	Evict      object.EvictFunc // optional
	// OnKey is called for each key that is listed, including those that only the local bucket has.
	OnKey func()
}

// RangeResult classifies the keys of a MoveRange. Skipped keys are in neither set.
type RangeResult struct {
	// Verified holds the keys whose versions are all stored with their full redundancy.
	Verified map[string]bool
	// Leftovers holds the moved keys of which the source has only unreadable or outdated remains.
	Leftovers map[string]bool
}

// listedKeys is a remote.Reader whose listing is known.
type listedKeys struct {
	remote.Reader
	keys [][]remote.Version
}

// KeysIn implements remote.Reader.
func (l listedKeys) KeysIn(context.Context, remote.Range) iter.Seq2[[]remote.Version, error] {
	return func(yield func([]remote.Version, error) bool) {
		for _, versions := range l.keys {
			if !yield(versions, nil) {
				return
			}
		}
	}
}

// rangeCopy is the state of one CopyRange call.
type rangeCopy struct {
	*bucketPass
	MoveRange
	pair *compare.Buckets

	mu     sync.Mutex      // guards the fields below
	copied map[string]bool // the keys that are ready to be verified
	result RangeResult
}

// CopyRange copies a range, compares the copies with the source, and reads them back from all
// drives. It can be repeated.
func (v *Volume) CopyRange(ctx context.Context, r MoveRange) (RangeResult, error) {
	ctx = asVolumeImport(ctx)
	at := slices.IndexFunc(v.pass.buckets, func(b *bucketPass) bool { return b.name == r.Bucket })
	if at < 0 {
		return RangeResult{}, errs.E(op, errs.Conflict, "the bucket "+r.Bucket+" has changed during the conversion")
	}
	c := &rangeCopy{bucketPass: v.pass.buckets[at], MoveRange: r, copied: map[string]bool{}}
	c.result = RangeResult{Verified: map[string]bool{}, Leftovers: map[string]bool{}}
	var err error
	if c.pair, err = c.open(ctx); err != nil {
		return RangeResult{}, err
	}
	if c.pair.Local, err = c.Objects.LatestBucket(ctx, c.name); err != nil {
		return RangeResult{}, err
	}
	c.pair.Source.Reader = listedKeys{c.pair.Source.Reader, r.Keys}

	for _, visit := range []func(context.Context, *compare.Key) error{c.copyKey, c.verifyKey} {
		o := compare.WalkOptions{After: r.After, Until: r.Until, Workers: cap(c.slots), Queue: listAhead, Visit: visit}
		o.Listed = func(*compare.Key) bool {
			r.OnKey()
			return true
		}
		if err := c.pair.Walk(ctx, o); err != nil {
			return RangeResult{}, err
		}
	}
	if len(c.snapshot().Status.Notes) > len(c.saved.Status.Notes) { // No later attempt sees these objects.
		return c.result, c.save(ctx)
	}
	return c.result, nil
}

func (c *rangeCopy) add(set map[string]bool, key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	set[key] = true
}

func (c *rangeCopy) copyKey(ctx context.Context, k *compare.Key) error {
	moved := k.Name <= c.MovedUntil
	if moved && k.Unlisted {
		return nil
	}
	if moved && isLeftover(k) {
		c.add(c.result.Leftovers, k.Name)
		return nil
	}
	keyCopier := &copier{Buckets: c.pair, progress: c.bucketPass, replication: c.replication, thorough: true, keepLocal: moved}
	problem, err := keyCopier.syncKey(ctx, k, new(int64))
	switch {
	case err != nil:
		return err
	case problem == nil:
		c.add(c.copied, k.Name)
	case !c.skip(c.name, problem):
		return c.keyError(k, problem.Problem)
	}
	return nil
}

func (c *rangeCopy) keyError(k *compare.Key, problem string) error {
	return errs.E(op, errs.Precondition, fmt.Sprintf("%q: %s", c.name+"/"+k.Name, problem))
}

// verifyKey compares and reads back the copy of each of the source's versions.
func (c *rangeCopy) verifyKey(ctx context.Context, k *compare.Key) error {
	if k.Unlisted || !c.copied[k.Name] { // The set no longer changes.
		return nil
	}
	pairs := []*compare.Key{k}
	if k.Name <= c.MovedUntil { // The key can have further local versions.
		pairs = splitByVersion(k)
	}
	for _, pair := range pairs {
		problem, err := c.pair.Check(ctx, pair, false)
		if err != nil {
			return err
		}
		if problem != nil {
			return c.keyError(k, problem.Problem)
		}
	}
	for i := range k.Source {
		v := &k.Source[i]
		err := c.readBack(ctx, v, quickReadBackAttempts)
		if err != nil {
			if err := c.recopyIfDamaged(ctx, k, v); err != nil {
				return c.keyError(k, "its damaged copy cannot be replaced: "+adminapi.Explain(err))
			}
			err = c.readBack(ctx, v, readBackAttempts)
		}
		if err != nil {
			return c.keyError(k, "its copy cannot be read back with full redundancy: "+adminapi.Explain(err))
		}
	}
	c.add(c.result.Verified, k.Name)
	return nil
}

// recopyIfDamaged copies the version v of a key again if its copy does not return the source's data, as
// happens if there is no parity to repair it from. It changes nothing unless the source is readable.
func (c *rangeCopy) recopyIfDamaged(ctx context.Context, k *compare.Key, v *remote.Version) error {
	current, err := c.pair.Reload(ctx, k.Name) // An earlier call may have replaced another version.
	if err != nil {
		return err
	}
	local := localByID(current)[v.ID]
	if v.DeleteMarker || local == nil {
		return nil
	}
	keyCopier := &copier{Buckets: c.pair, progress: c.bucketPass, replication: c.replication, thorough: true, keepLocal: k.Name <= c.MovedUntil}
	if err := keyCopier.checkReadable(ctx, v); err != nil {
		return err
	}
	source, err := c.pair.Source.Open(ctx, v)
	if err != nil {
		return err
	}
	defer source.Close()
	read := &errorRecorder{Reader: source}
	same, err := c.pair.SameData(ctx, read, local)
	if same || read.err != nil || compare.EndsWalk(ctx, err) { // Any other error is that of an unreadable copy.
		return err
	}

	if err := keyCopier.remove(ctx, local, true); err != nil {
		return err
	}
	remaining := slices.DeleteFunc(current.Local, func(l object.Info) bool { return l.VersionID == v.ID })
	problem, err := keyCopier.syncKey(ctx, &compare.Key{Name: k.Name, Source: k.Source, Local: remaining}, new(int64))
	if problem != nil {
		return errs.E(op, errs.Precondition, problem.Problem)
	}
	return err
}

// errorRecorder is a reader that keeps the error of a failed read.
type errorRecorder struct {
	io.Reader
	err error
}

func (r *errorRecorder) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// readBack waits until a version has its full redundancy. A write returns at its quorum, and a
// failed attempt queues a repair.
func (c *rangeCopy) readBack(ctx context.Context, v *remote.Version, attempts int) error {
	backoff := retry.Backoff{First: 20 * time.Millisecond, Max: 5 * time.Second}
	for attempt := 1; ; attempt++ {
		err := object.ReadBack(ctx, c.Objects, c.pair.Local, v.Key, v.ID, c.Evict)
		if err == nil || attempt == attempts || !retry.Sleep(ctx, backoff.Delay(attempt-1)) {
			return err
		}
	}
}

// FinishMove sets the quotas, and completes the notes. The buckets stay read-only until
// ReleaseVolume.
func (v *Volume) FinishMove(ctx context.Context) error {
	ctx = asVolumeImport(ctx)
	for _, b := range v.pass.buckets {
		if err := b.copyQuota(ctx); err != nil {
			return err
		}
		v.addNotes(b)
	}
	return nil
}

// localByID returns the local versions of a key by their IDs.
func localByID(k *compare.Key) map[string]*object.Info {
	versions := make(map[string]*object.Info, len(k.Local))
	for i := range k.Local {
		versions[k.Local[i].VersionID] = &k.Local[i]
	}
	return versions
}

// splitByVersion returns a key for each of the source's versions, with the local version of the
// same ID.
func splitByVersion(k *compare.Key) (keys []*compare.Key) {
	local := localByID(k)
	for i, v := range k.Source {
		key := &compare.Key{Name: k.Name, Source: k.Source[i : i+1]}
		if l := local[v.ID]; l != nil {
			key.Local = []object.Info{*l}
		}
		keys = append(keys, key)
	}
	return keys
}

// isLeftover reports whether the source has only remains of a key that was moved. A drive that
// missed the deletion can have too few of its files, or an earlier null version.
func isLeftover(k *compare.Key) bool {
	if len(k.Source) > 0 && k.Source[0].Err != nil {
		return len(k.Local) > 0 && errs.Is(k.Source[0].Err, errs.Corrupt)
	}
	local := localByID(k)
	return slices.ContainsFunc(k.Source, func(v remote.Version) bool {
		l := local[v.ID]
		return l != nil && compare.VersionDifference(&v, l) != "" && !v.ModTime.After(l.ModTime)
	})
}

// localVersion is the remote.Version.Handle of a version that only the local bucket has.
type localVersion struct{}

// withLocalVersions returns a moved key as if the source still had all local versions. The source's
// other versions are inserted by their time. One that replaces a local version must be newer and
// readable.
func (c *copier) withLocalVersions(ctx context.Context, k *compare.Key) (*compare.Key, error) {
	if isLeftover(k) {
		return nil, errs.E(op, errs.Conflict, "the volume has changed since the key was listed")
	}
	local := localByID(k)
	listed := map[string]*remote.Version{}
	var added []remote.Version // newest first
	for i := range k.Source {
		v := &k.Source[i]
		listed[v.ID] = v
		l := local[v.ID]
		if l != nil && compare.VersionDifference(v, l) == "" {
			continue
		}
		if l != nil && !v.DeleteMarker {
			if err := c.checkReadable(ctx, v); err != nil {
				return nil, err
			}
		}
		added = append(added, *v)
	}

	merged := &compare.Key{Name: k.Name, Local: k.Local}
	for i := range k.Local {
		l := &k.Local[i]
		for len(added) > 0 && !added[0].ModTime.Before(l.ModTime) {
			merged.Source = append(merged.Source, added[0])
			added = added[1:]
		}
		switch v := listed[l.VersionID]; {
		case v == nil:
			merged.Source = append(merged.Source, remote.Version{
				Key: k.Name, ID: l.VersionID, ModTime: l.ModTime, ETag: l.ETag, Size: l.Size, DeleteMarker: l.DeleteMarker,
				Handle: localVersion{},
			})
		case compare.VersionDifference(v, l) == "":
			merged.Source = append(merged.Source, *v)
		}
	}
	merged.Source = append(merged.Source, added...)
	return merged, nil
}

// checkReadable reads the data of one of the source's versions.
func (c *copier) checkReadable(ctx context.Context, v *remote.Version) error {
	source, err := c.Source.Open(ctx, v)
	if err != nil {
		return err
	}
	defer source.Close()
	_, err = io.Copy(io.Discard, source)
	return err
}
