package replicate_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"golang.org/x/time/rate"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/upkeep"
)

const (
	source       = "source"
	destination  = "remote/mirror"
	deleted      = "(deleted)" // stands for a deletion or a delete marker in the destination's history
	ambiguous    = "(unknown)" // data that may or may not come from a delayed request
	lifecycleDay = time.Minute
	largeSize    = 40 << 10
)

// world is a store with one bucket on four in-memory drives, and its destination. Time is virtual.
type world struct {
	t      *testing.T
	fs     *vfs.MemFS
	table  *clustertest.Table
	set    *node.Set
	meta   *metadata.Client
	store  objecttest.Named
	remote *remote
	down   atomic.Int32 // the number of a drive that is offline, or 0
	rotten atomic.Bool  // all shard files appear damaged
	// onlyAcceptor is the number of the only drive that receives Accept messages, or 0 for all.
	onlyAcceptor atomic.Int32
	// freshness is the Freshness of the senders.
	freshness freshness.Source
	// noLeader turns off the continuous surveys, which are slow if many keys are pending for long.
	noLeader bool
	// fileOperations counts the calls that would wake a sleeping disk.
	fileOperations atomic.Int64

	ctx     context.Context // of the background work
	cancel  context.CancelFunc
	running sync.WaitGroup
	sender  *replicate.Sender // the first one that was started
}

// inWorld runs f in a world whose bucket has the given rule. No sender is running yet.
func inWorld(t *testing.T, versioning object.Versioning, rule bucket.ReplicationRule, f func(*world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, fs: vfs.NewCrashableMem(), table: clustertest.New(nil)}
		w.remote = &remote{w: w, history: map[string][]string{}, tags: map[string]string{}}
		for _, path := range paths {
			w.check(w.fs.MkdirAll(path, 0o755))
		}
		root, err := w.fs.OpenDir("/")
		w.check(err)
		w.check(errors.Join(root.Sync(), root.Close()))
		w.open()
		defer w.close()
		_, err = w.store.CreateBucket(t.Context(), source, object.CreateBucketOptions{Owner: "owner"})
		w.check(err)
		if versioning != object.Unversioned {
			w.check(w.store.SetVersioning(t.Context(), source, versioning))
		}
		w.setRules(rule)
		f(w)
	})
}

var paths = []string{"/d1", "/d2", "/d3", "/d4"}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) open() {
	var err error
	counted := errorfs.Wrap(w.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpGetDiskUsage {
			w.fileOperations.Add(1)
		}
		return nil
	}))
	w.set, err = node.OpenSet(w.t.Context(), paths, node.Options{FS: counted, WatchEvery: -1,
		Disk: disk.Options{SweepEvery: -1, MemTableSize: 1 << 20, ReserveBytes: -1, StuckAfter: math.MaxInt64}})
	w.check(err)
	if w.table.Layout() == nil {
		var drives []placement.Drive
		for _, f := range w.set.Founders() {
			drives = append(drives, placement.Drive{Num: f.Num, ID: f.Drive})
		}
		layout, err := placement.NewLayout(drives, erasure.Profile{Data: 2, Parity: 2}, 3)
		w.check(err)
		w.table.SetLayout(layout)
	}
	w.set.SetEpoch(func(drive uint16, partition uint32) (uint64, bool) {
		g := w.table.Layout().Group(partition)
		return g.Epoch, g.Position(drive) >= 0
	})
	w.check(w.set.MarkFormed(w.t.Context()))
	w.meta = metadata.NewClient(metadata.ClientConfig{Replicas: w})
	w.store = objecttest.Named{Store: object.New(object.Config{Control: w.table, Drives: w, Meta: w.meta, CacheBytes: -1})}
	w.ctx, w.cancel = context.WithCancel(w.t.Context())
	w.sender = nil
}

func (w *world) close() {
	w.cancel()
	w.running.Wait()
	ctx := context.Background()
	if err := errors.Join(w.store.Close(ctx), w.meta.Close(ctx), w.set.Close(ctx)); err != nil {
		w.t.Error(err)
	}
}

// powerCut restarts the store with only the data that was synced. No sender is running afterwards.
func (w *world) powerCut() {
	synctest.Wait()
	after := w.fs.CrashClone(vfs.CrashCloneCfg{})
	w.close()
	w.fs = after
	w.open()
}

func (w *world) Shards(num uint16) (node.Drive, bool) {
	d, ok := w.set.Shards(num)
	if !ok || int32(num) == w.down.Load() {
		return nil, false
	}
	if only := w.onlyAcceptor.Load(); only != 0 && only != int32(num) {
		return deafDrive{node.Codec(d)}, true
	}
	if w.rotten.Load() {
		return rottenDrive{node.Codec(d)}, true
	}
	return node.Codec(d), true
}

func (w *world) Replica(num uint16) (metadata.Replica, bool) { return w.Shards(num) }

// runner returns the background work of a process that has the given drives, or all if there are none.
func (w *world) runner(drives ...uint16) *upkeep.Runner {
	return upkeep.New(upkeep.Config{Meta: w.meta, Layout: w.table.Layout, Buckets: w.store, Drives: w, Lifecycle: w.store.Store,
		Day: bucket.Day(lifecycleDay), CheckEvery: -1, OrphanEvery: time.Minute, OrphanAge: time.Minute,
		Local: func() (local []node.Drive) {
			for _, d := range w.set.Open() {
				if drives == nil || slices.Contains(drives, d.Num()) {
					local = append(local, d)
				}
			}
			return local
		}})
}

// start starts the sender of a process that has the given drives, or all if there are none.
func (w *world) start(drives ...uint16) {
	first := w.sender == nil
	s := replicate.New(w.runner(drives...).Env, w.store.Store, w.remote, func() bool { return first && !w.noLeader })
	s.Freshness = w.freshness
	if s.SetLargeSize(largeSize); first {
		w.sender = s
	}
	w.running.Go(func() { s.Run(w.ctx) })
}

// startUpkeep starts healing, lifecycle actions and the removal of tombstones.
func (w *world) startUpkeep() {
	r := w.runner()
	w.running.Go(func() { r.Run(w.ctx) })
}

// setRules replaces the bucket's rules. A rule's destination defaults to the usual one.
func (w *world) setRules(rules ...bucket.ReplicationRule) {
	w.t.Helper()
	var document []byte
	for i := range rules {
		if rules[i].Remote == "" {
			rules[i].Remote, rules[i].Bucket, _ = strings.Cut(destination, "/")
		}
		document = (&bucket.Replication{Rules: rules}).Encode()
	}
	w.check(w.store.SetBucketConfig(w.t.Context(), source, bucket.ReplicationDocument, document))
}

func (w *world) bucket() object.Bucket {
	b, _ := w.table.Bucket(source)
	return b
}

// put writes an object, and waits until every online drive has stored it.
func (w *world) put(key, text string) object.Info {
	w.t.Helper()
	info, err := w.store.Put(w.t.Context(), source, key, strings.NewReader(text), object.PutOptions{Size: int64(len(text))})
	w.check(err)
	w.check(w.meta.WaitForSlowDrives(w.t.Context()))
	return info
}

func (w *world) delete(key string) {
	w.t.Helper()
	_, err := w.store.Delete(w.t.Context(), source, key, object.DeleteOptions{})
	w.check(err)
}

func (w *world) deleteVersion(key, id string) {
	w.t.Helper()
	_, err := w.store.Delete(w.t.Context(), source, key, object.DeleteOptions{VersionID: &id})
	w.check(err)
}

func (w *world) tag(key, value string) {
	w.t.Helper()
	_, err := w.store.Modify(w.t.Context(), source, key, nil, func(v *metadata.Version) error {
		v.Tags = []metadata.Field{{Name: "tag", Value: value}}
		return nil
	})
	w.check(err)
}

// address returns the address of a key's record, and its partition.
func (w *world) address(key string) (metadata.Address, placement.Group) {
	a, layout := metadata.Address{Kind: metadata.KindObject, Bucket: w.bucket().ID, Key: []byte(key)}, w.table.Layout()
	return a, layout.Group(layout.PartitionOf(a.Bucket, a.Key))
}

// indexed returns the number of rows in the drives' indexes of pending marks.
func (w *world) indexed() (n int) {
	for _, d := range w.set.Open() {
		list, err := d.Backlog(w.t.Context(), nil, 1000)
		w.check(err)
		n += len(list)
	}
	return n
}

// tryWait waits for the replication for at most the given time.
func (w *world) tryWait(limit time.Duration) ([]replicate.Status, error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), limit)
	defer cancel()
	return w.sender.Wait(ctx, source)
}

func (w *world) wait() {
	w.t.Helper()
	_, err := w.tryWait(10 * time.Minute)
	w.check(err)
}

func (w *world) survey() replicate.Status {
	w.t.Helper()
	list, err := w.sender.Survey(w.t.Context(), source)
	w.check(err)
	return list[0]
}

// pass lets virtual time pass.
func pass(d time.Duration) { time.Sleep(d) }

// want checks the history of every key at the destination.
func (w *world) want(history map[string][]string) {
	w.t.Helper()
	w.remote.mu.Lock()
	defer w.remote.mu.Unlock()
	if !reflect.DeepEqual(w.remote.history, history) {
		w.t.Errorf("the destination has received %q, want %q", w.remote.history, history)
	}
}

// remote is an in-memory destination that applies requests in the order of their arrival.
type remote struct {
	w       *world
	mu      sync.Mutex          // guards the fields below
	history map[string][]string // the data of each key's writes, oldest first
	tags    map[string]string
	fault   fault
	// latestOnly makes the destination skip superseded versions. Set it before a sender starts.
	latestOnly bool
	// beforeSelection, if set, runs after the sender has read a key and before it selects a version.
	beforeSelection func()
	// responseTime delays the response to a request after it has been applied, by the data that it sends.
	responseTime map[string]time.Duration
	identity     replicate.Identity
	deleted      bool          // the bucket does not exist
	lookups      int           // calls of Has and Verify
	unreadable   error         // the result of Verify, if set
	limit        *rate.Limiter // rejects the requests above a rate, if set
	rejected     int
	// needsLock holds the IDs of the versions that CheckLock rejects.
	needsLock map[string]bool
	// opened, if set, receives the transfers instead. Set it before a sender starts.
	opened replicate.Destination
}

// A fault runs before a request arrives. If it returns an error, the request has no effect.
type fault func(ctx context.Context, t *replicate.Transfer, data string) error

func outage(context.Context, *replicate.Transfer, string) error {
	return errors.New("connection refused")
}

// delayFirst delays the first request that carries the given data.
func delayFirst(data string, d time.Duration) fault {
	var done atomic.Bool
	return func(ctx context.Context, _ *replicate.Transfer, got string) error {
		if got == data && !done.Swap(true) {
			retry.Sleep(ctx, d)
		}
		return ctx.Err()
	}
}

func (r *remote) inject(f fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = f
}

func (r *remote) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.history)
}

// of returns a key's history and tags.
func (r *remote) of(key string) (history []string, tags string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.history[key], r.tags[key]
}

func (r *remote) Open(context.Context, object.Bucket, *bucket.ReplicationRule) (replicate.Destination, error) {
	if r.opened != nil {
		return r.opened, nil
	}
	return r, nil
}

func (r *remote) Identify(context.Context, object.Bucket, *bucket.ReplicationRule) (replicate.Identity, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.deleted {
		return replicate.Identity{}, replicate.ErrNoBucket
	}
	return r.identity, nil
}

func (r *remote) Identity() replicate.Identity {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.identity
}

// change runs f while no request is being applied.
func (r *remote) change(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *remote) Has(ctx context.Context, t *replicate.Transfer) (bool, error) {
	data, err := r.read(ctx, t)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lookups++
	return slices.Contains(r.history[t.Key], data), err
}

func (r *remote) Verify(ctx context.Context, t *replicate.Transfer) (replicate.Difference, error) {
	data, err := r.read(ctx, t)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lookups++; r.unreadable != nil {
		return 0, r.unreadable
	}
	writes := append([]string{deleted}, r.history[t.Key]...)
	current, content := writes[len(writes)-1], object.Content{}
	if current != deleted {
		content = object.ContentOf(&object.Info{ETag: fmt.Sprintf("%x", md5.Sum([]byte(current))), Size: int64(len(current))})
	}
	switch {
	case current == data:
		return replicate.Same, err
	case current == ambiguous:
		return replicate.Ambiguous, err
	case slices.Contains(t.Delayed, content):
		return replicate.OtherData, err
	}
	return replicate.ClientChange, err
}

func (r *remote) Ordered() bool { return false }

func (r *remote) LatestOnly() bool {
	if r.beforeSelection != nil {
		r.beforeSelection()
	}
	return r.latestOnly
}

func (r *remote) CheckLock(t *replicate.Transfer) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.needsLock[t.Version.VersionID] {
		return errors.New("no Object Lock")
	}
	return nil
}

func (r *remote) Delete(ctx context.Context, t *replicate.Transfer) error {
	return r.apply(ctx, t, deleted)
}

func (r *remote) Send(ctx context.Context, t *replicate.Transfer) (string, error) {
	if t.Superseded {
		return "", nil
	}
	data, err := r.read(ctx, t)
	if err == nil {
		err = t.Throttle(ctx, int(t.Version.Size))
	}
	if err != nil {
		return "", err
	}
	var throttled bool
	if err := t.Pacer.Do(ctx, func() bool {
		r.change(func() {
			if throttled = r.limit != nil && !r.limit.Allow(); throttled {
				r.rejected++
			}
		})
		return throttled
	}); err != nil || throttled {
		return "", errors.Join(err, errors.New("SlowDown"))
	}
	return "", r.apply(ctx, t, data)
}

// read returns the entry that a transfer adds to the history.
func (r *remote) read(ctx context.Context, t *replicate.Transfer) (string, error) {
	if t.Version == nil || t.Version.DeleteMarker {
		return deleted, nil
	}
	o, err := r.w.store.Get(ctx, source, t.Key, object.GetOptions{VersionID: &t.Version.VersionID})
	if errors.Is(err, object.ErrNoSuchKey) || errors.Is(err, object.ErrNoSuchVersion) {
		return "", replicate.ErrChanged
	} else if err != nil {
		return "", replicate.Unreadable(err)
	}
	defer o.Close()
	var data bytes.Buffer
	if _, err = o.WriteTo(&data); err != nil {
		return "", replicate.Unreadable(err)
	}
	return string(data.Next(100)), nil
}

func (r *remote) apply(ctx context.Context, t *replicate.Transfer, data string) error {
	r.mu.Lock()
	f := r.fault
	r.mu.Unlock()
	if f != nil {
		if err := f(ctx, t, data); err != nil {
			return err
		}
	}
	defer pass(r.responseTime[data])
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.Version == nil || !t.Mark.Delivered && !t.AttributesOnly {
		r.history[t.Key] = append(r.history[t.Key], data)
	}
	if t.Version != nil {
		r.tags[t.Key] = fmt.Sprint(t.Version.Tags)
	}
	return nil
}
