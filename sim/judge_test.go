package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// recover undoes all faults and waits until all drives are online.
func (w *world) recover() {
	w.tracef("everything is repaired")
	// Advance the clock to its latest value, to avoid waiting for timestamps in the future.
	w.skew.Store(w.ahead.Load())
	w.links.reset()
	for _, d := range w.drives {
		d.Low.Store(false)
		d.Full.Store(false)
		d.CancelErrors()
		d.mu.Lock()
		d.readEIO = 0
		d.mu.Unlock()
	}
	sleep(time.Minute)
	w.pursue()
	for _, d := range w.live() { // Reconnect the offline drives, as an operator would.
		if _, ok := w.cur.set.Local(d.num); !ok || d.Gone.Load() {
			w.replug(d)
		}
	}
	w.await("all drives to be online", w.here)
}

// await waits up to a virtual day for done.
func (w *world) await(what string, done func() bool) bool {
	step := time.Minute
	for t := time.Duration(0); t < 24*time.Hour; t += step {
		if done() {
			return true
		}
		sleep(step)
		step = min(2*step, time.Hour)
	}
	w.failf("waited a day for %s; pending: %s", what, w.pending())
	for _, p := range w.cur.set.Status() {
		w.tracef("path %+v", p)
	}
	if h := w.cur.healer.Load(); h != nil {
		w.tracef("healer %+v", h.Progress())
	}
	return false
}

// openDrives returns the open drives of all machines.
func (w *world) openDrives() []*disk.Drive {
	if w.grid != nil {
		return w.grid.openDrives()
	}
	return w.cur.set.Open()
}

// localDrive returns an open drive by its number.
func (w *world) localDrive(num uint16) (*disk.Drive, bool) {
	for _, d := range w.openDrives() {
		if d.Num() == num {
			return d, true
		}
	}
	return nil, false
}

// quiet reports whether no drive has anything left to repair, settle or remove.
func (w *world) quiet() bool { return w.pending() == "" }

// pending describes some outstanding background work, or returns "" if there is none.
func (w *world) pending() string {
	for _, d := range w.openDrives() {
		r, err := d.Repairs(w.cur.ctx, nil, 10)
		if err != nil || len(r) > 0 {
			return fmt.Sprintf("repairs of drive %d: %+v %v", d.Num(), r, err)
		}
		u, err := d.Unsettled(w.cur.ctx, nil, 10)
		if err != nil || len(u) > 0 {
			return fmt.Sprintf("unsettled on drive %d: %+v %v", d.Num(), u, err)
		}
		g, err := d.Garbage(w.cur.ctx, w.now().Add(time.Hour), 10)
		if err != nil || len(g) > 0 {
			return fmt.Sprintf("garbage of drive %d: %+v %v", d.Num(), g, err)
		}
	}
	return ""
}

// judge runs after the store has recovered and is idle. It checks the store's guarantees.
func (w *world) judge() {
	if w.failed() {
		return
	}
	c := &client{w: w, num: 100, rng: rand.New(rand.NewPCG(w.seed, 6))}
	all := append(slices.Clone(plainKeys), counterKey)
	// A lost object stays in the work lists until it is deleted.
	if !w.await("empty work lists", func() bool {
		quiet := w.quiet()
		return w.checkSurvivors(c) && quiet || w.failed()
	}) || w.failed() {
		return
	}
	// Reading detects corrupted shards and queues their repair.
	w.readAll(c, all)
	w.inspect(all, false)
	sleep(time.Minute)
	if !w.await("empty work lists", w.quiet) {
		return
	}
	w.inspect(all, true)
	w.checkProfiles()
	w.checkWhole()
	w.checkReplaced()
	w.checkHealthy()
	w.listing(c, all)
	w.checkVersions(c)
	w.checkCounter(c)
	w.checkUsage()
	w.losses(c, all)
	w.endUploads()
	if w.failed() {
		return
	}
	if w.brief || w.raft && len(w.drives) > 2 {
		// The remaining checks take virtual hours, which is too expensive, especially with Raft
		// heartbeats.
		return
	}
	// Shards that a writer abandoned before persisting them are swept at startup or after a day, so
	// restart the process.
	w.shutDown()
	if !w.boot() {
		return
	}
	// Wait for two orphan collection intervals plus the minimum orphan age.
	sleep(2*orphanEvery + orphanAge)
	w.await("empty work lists", w.quiet)
	w.orphans()
	if w.failed() {
		return
	}
	w.wipe(2*orphanEvery + orphanAge)
}

// checkUsage checks that the bucket usage that the drives report matches a full listing. The two
// may take a few minutes to agree: a drive reports its previous count while it recounts, and the
// listing itself settles unsettled records. The parts of an interrupted abort can count until orphan
// collection removes them, so it waits for that first.
func (w *world) checkUsage() {
	var counted, listed object.Usage
	var err error
	for try := range 10 {
		if try == 1 && w.hasUnfinishedAbort() {
			sleep(2*orphanEvery + orphanAge)
		}
		if listed, err = w.cur.store.ListUsage(w.cur.ctx, true); err == nil {
			counted, err = w.cur.store.Usage(w.cur.ctx, true)
		}
		if err == nil && !counted.Listed && reflect.DeepEqual(counted.Buckets, listed.Buckets) {
			return
		}
		sleep(time.Minute)
	}
	w.failf("the buckets contain %+v, but the drives report %+v; %v", listed.Buckets, counted.Buckets, err)
}

// hasUnfinishedAbort reports whether a part of an aborted upload still has a shard.
func (w *world) hasUnfinishedAbort() (found bool) {
	l := w.cur.control.Layout()
	w.eachShard(func(_ *disk.Drive, r *disk.ShardRow) {
		upload := r.Address
		if found || upload.Kind != metadata.KindPart {
			return
		}
		upload.Kind, upload.Part = metadata.KindUpload, 0
		view, err := w.cur.meta.Read(w.cur.ctx, l.Group(l.PartitionOf(upload.Bucket, upload.Key)), upload, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
		found = err == nil && (view.State == nil || view.State.Current == nil || view.State.Current.Status == metadata.UploadAborted)
	})
	return found
}

func (w *world) session(c *client, bucket, key string) *session {
	return &session{client: c, s: w.cur, ctx: w.cur.ctx, bucket: bucket, key: key, quick: true}
}

// eachKey calls f for each key of the plain and the versioned bucket.
func eachKey(plain []string, f func(bucket, key string)) {
	for _, k := range plain {
		f(plainBucket, k)
	}
	for _, k := range versionedKeys {
		f(versionedBucket, k)
	}
}

// readAll reads every key in full. Every read must have a definite result.
func (w *world) readAll(c *client, plain []string) {
	eachKey(plain, func(bucket, key string) {
		o := w.session(c, bucket, key)
		if _, ok := o.read(nil); !ok {
			_, err := w.cur.store.Head(w.cur.ctx, bucket, key, object.GetOptions{})
			w.failf("%s/%s cannot be read although every drive is online (HEAD: %v)", bucket, key, err)
		}
	})
}

// inspect checks every metadata replica and every shard of the current versions.
func (w *world) inspect(plain []string, strict bool) {
	eachKey(plain, func(bucket, key string) { w.inspectKey(bucket, key, strict) })
}

// inspectKey is like inspect for one key.
func (w *world) inspectKey(bucket, key string, strict bool) {
	in, err := w.cur.store.Inspect(w.cur.ctx, bucket, key, true)
	if errs.Is(err, errs.NotFound) || !strict {
		return
	}
	if err != nil {
		w.failf("%s/%s: inspection: %v", bucket, key, err)
		return
	}
	for _, r := range in.Rows {
		if !r.Present {
			w.failf("%s/%s: the row on drive %d: %+v", bucket, key, r.Drive, r)
		}
	}
	for _, p := range in.Shards {
		if p.Status != object.ShardVerified {
			w.failf("%s/%s: a shard is %v although nothing is left to repair: %+v", bucket, key, p.Status, p)
		}
	}
}

// listing checks that the listing agrees with a GET of each key.
func (w *world) listing(c *client, plain []string) {
	listed := map[string]string{}
	for _, b := range []string{plainBucket, versionedBucket} {
		p, err := w.cur.store.List(w.cur.ctx, b, object.ListOptions{Limit: 1000})
		if err != nil {
			w.failf("LIST of %s: %v", b, err)
			return
		}
		for i := range p.Objects {
			listed[name(b, p.Objects[i].Key)] = p.Objects[i].ETag
		}
	}
	eachKey(plain, func(bucket, key string) {
		obj, err := w.cur.store.Head(w.cur.ctx, bucket, key, object.GetOptions{})
		etag := ""
		if err == nil {
			etag = obj.Info.ETag
		} else if !errs.Is(err, errs.NotFound) {
			w.failf("HEAD of %s/%s: %v", bucket, key, err)
		}
		if listed[name(bucket, key)] != etag {
			w.failf("LIST shows %s/%s with ETag %q, HEAD with %q", bucket, key, listed[name(bucket, key)], etag)
		}
		delete(listed, name(bucket, key))
	})
	for k := range listed {
		w.failf("LIST shows %s, which no client wrote", k)
	}
}

// checkVersions reads every version that was acknowledged.
func (w *world) checkVersions(c *client) {
	p, err := w.cur.store.ListVersions(w.cur.ctx, versionedBucket, object.ListVersionsOptions{Limit: 1000})
	if err != nil {
		w.failf("listing versions: %v", err)
		return
	}
	have := map[string]bool{}
	for i := range p.Versions {
		have[p.Versions[i].Key+" "+p.Versions[i].VersionID] = true
	}
	for _, v := range w.versions {
		if !have[v.key+" "+v.id] {
			w.failf("version %s of %s, acknowledged, is not listed", v.id, v.key)
			continue
		}
		got, res := w.session(c, versionedBucket, v.key).fetch(w.cur.ctx, object.GetOptions{VersionID: &v.id})
		if res != "ok" || got != v.v {
			w.failf("version %s of %s, acknowledged, reads as %v (%s)", v.id, v.key, got, res)
		}
	}
}

// checkCounter compares the counter with the increments that were acknowledged.
func (w *world) checkCounter(c *client) {
	v, ok := w.session(c, plainBucket, counterKey).read(nil)
	got := 0
	if v != nil {
		got = v.count
	}
	if ok && (got < w.wins || got > w.wins+w.maybe) {
		w.failf("the counter is %d after %d increments and %d of unknown outcome", got, w.wins, w.maybe)
	}
}

// losses takes m drives offline, checks that all keys are still readable, and brings the drives
// back.
func (w *world) losses(c *client, plain []string) {
	m := int(w.profile.Parity)
	var away []*simDrive
	live := w.live()
	for _, i := range w.rng.Perm(len(live))[:m] {
		away = append(away, live[i])
	}
	for _, d := range away {
		d.Gone.Store(true)
	}
	w.tracef("%d drives are lost", m)
	sleep(time.Minute)
	w.readAll(c, plain)
	for _, d := range away {
		d.Gone.Store(false)
	}
	w.await("all drives to be online", w.here)
	w.await("empty work lists", w.quiet)
}

// endUploads aborts the multipart uploads that clients abandoned.
func (w *world) endUploads() {
	for _, b := range []string{plainBucket, versionedBucket} {
		p, err := w.cur.store.ListUploads(w.cur.ctx, b, object.ListUploadsOptions{Limit: 1000})
		if err != nil {
			w.failf("listing uploads of %s: %v", b, err)
			continue
		}
		for _, u := range p.Uploads {
			if err := w.cur.store.AbortUpload(w.cur.ctx, b, u.Key, u.UploadID); err != nil && !errs.Is(err, errs.NotFound) {
				w.failf("aborting upload %s of %s: %v", u.UploadID, u.Key, err)
			}
		}
	}
}

// eachShard visits the shard rows of all drives.
func (w *world) eachShard(f func(d *disk.Drive, r *disk.ShardRow)) {
	for _, d := range w.openDrives() {
		var last erasure.ShardID
		for {
			rows, err := d.ShardRows(w.cur.ctx, last.Data, last.Chunk, 500)
			if err != nil {
				w.failf("the shards of drive %d: %v", d.Num(), err)
				return
			}
			for i := range rows {
				f(d, &rows[i])
			}
			if len(rows) < 500 {
				break
			}
			last = rows[len(rows)-1].ID
		}
	}
}

// orphans checks that every shard is referenced by a record, and that every shard file belongs to a
// shard.
func (w *world) orphans() {
	files := map[uint16]int{}
	w.eachShard(func(d *disk.Drive, r *disk.ShardRow) {
		if r.Inline == nil {
			files[d.Num()]++
		}
		named, err := d.Names(w.cur.ctx, r.Address, r.ID.Data)
		if err == nil && !named && r.ID.Chunk > 0 {
			named, err = w.namedElsewhere(r)
		}
		if err != nil || !named {
			w.failf("shard %v on drive %d is referenced by no record (%v): %s", r.ID, d.Num(), err, w.describe(d, r))
		}
	})
	for _, d := range w.live() {
		if n := len(shardFiles(d)); n != files[d.num] {
			w.failf("drive %d has %d shard files, but %d rows for them", d.num, n, files[d.num])
		}
	}
}

// namedElsewhere reports whether any drive that stores the object's record references the shard.
// Chunks after the first are stored in other partitions than the record.
func (w *world) namedElsewhere(r *disk.ShardRow) (bool, error) {
	l := w.cur.control.Layout()
	for _, num := range l.Group(l.PartitionOf(r.Address.Bucket, r.Address.Key)).Drives {
		if d, ok := w.localDrive(num); ok {
			if named, err := d.Names(w.cur.ctx, r.Address, r.ID.Data); err != nil || named {
				return named, err
			}
		}
	}
	return false, nil
}

// wipe deletes all objects, and checks that no data remains on any drive after the given time.
func (w *world) wipe(wait time.Duration) {
	ctx := context.Background()
	for _, b := range []string{plainBucket, versionedBucket, churnBucket, featureBucket, stockBucket} {
		p, err := w.cur.store.ListVersions(ctx, b, object.ListVersionsOptions{Limit: 1000})
		if errs.Is(err, errs.NotFound) {
			continue
		}
		if err != nil {
			w.failf("listing versions of %s: %v", b, err)
			return
		}
		for i := range p.Versions {
			v := &p.Versions[i]
			if err := w.deleteAfterRetention(b, v.Key, v.VersionID); err != nil {
				w.failf("deleting version %s of %s/%s: %v", v.VersionID, b, v.Key, err)
			}
		}
		if err := w.cur.store.DeleteBucket(ctx, b); err != nil {
			w.failf("deleting bucket %s: %v", b, err)
		}
	}
	sleep(wait)
	w.await("empty work lists", w.quiet)
	w.eachShard(func(d *disk.Drive, r *disk.ShardRow) {
		w.failf("shard %v is left on drive %d of an empty store: %s", r.ID, d.Num(), w.describe(d, r))
	})
	for _, d := range w.live() {
		if files := shardFiles(d); len(files) > 0 {
			w.failf("files are left on drive %d of an empty store: %v", d.num, files)
		}
		names, _ := d.cur.fs.List(d.dir + "/shards")
		if len(names) > disk.ShardDirs && w.mayHaveLostRows(d.num) {
			// Such a drive cannot tell a torn append from a damaged entry, so it keeps the pack. The
			// check above rejects a pack that has a valid entry.
			names = slices.DeleteFunc(names, d.isPackWithBytes)
		}
		if len(names) > disk.ShardDirs {
			w.failf("%d packs are left on drive %d of an empty store", len(names)-disk.ShardDirs, d.num)
		}
	}
}

// deleteAfterRetention deletes a version. The Object Lock clock falls behind if all nodes stop
// without saving it, so the function waits once for the retention time that the store reports.
func (w *world) deleteAfterRetention(bucketName, key, id string) error {
	ctx := context.Background()
	options := object.DeleteOptions{VersionID: &id}
	_, err := w.cur.store.Delete(ctx, bucketName, key, options)
	var failure *object.Failure
	if !errors.As(err, &failure) || failure.RetainUntil.IsZero() {
		return err
	}
	// The last restart can lose an hour. The earlier restarts happen during the workload, which is much
	// shorter than an hour, so a second hour covers them.
	const maxClockLag = 2 * time.Hour
	if failure.RetainUntil.After(time.Now()) || time.Since(failure.LockTime) > maxClockLag {
		return err
	}
	w.count("waited for the Object Lock clock")
	sleep(failure.RetainUntil.Sub(failure.LockTime) + time.Second)
	_, err = w.cur.store.Delete(ctx, bucketName, key, options)
	return err
}

// isPackWithBytes reports whether a file in the directory of shards is a pack with a nonzero byte.
func (d *simDrive) isPackWithBytes(name string) bool {
	if !strings.HasSuffix(name, ".pack") {
		return false
	}
	const maxSize = 1 << 30
	content := must(vfsx.ReadFile(d.cur.fs, d.dir+"/shards/"+name, maxSize))
	return slices.ContainsFunc(content, func(b byte) bool { return b != 0 })
}

// mayHaveLostRows reports whether an open drive has got a new database, or has the row with which
// package node records a detected or assumed rollback.
func (w *world) mayHaveLostRows(num uint16) bool {
	d, ok := w.localDrive(num)
	if !ok {
		return false
	}
	if len(d.Identity().Rebuilds) > 0 {
		return true
	}
	value, err := d.Job(context.Background(), "rolled-back")
	return err == nil && value != nil
}

// describe returns diagnostic information about a shard that should not exist.
func (w *world) describe(d *disk.Drive, r *disk.ShardRow) string {
	l := w.cur.control.Layout()
	g := l.Group(l.PartitionOf(r.Address.Bucket, r.Address.Key))
	view, err := w.cur.meta.Read(w.cur.ctx, g, r.Address, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	return fmt.Sprintf("%d %s in bucket %d, persisted %v ago, members %v, chosen %+v (%v)", r.Address.Kind, r.Address.Key, r.Address.Bucket,
		w.now().Sub(r.Persisted).Round(time.Second), g.Drives, view, err)
}
