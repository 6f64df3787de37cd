package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
)

// links simulates the connections from a gateway to its drives. Calls take virtual time and can
// hang.
//
// Hangs are injected here instead of in the file system, because a drive holds locks during I/O,
// and a goroutine that waits for a lock stops the virtual clock.
type links struct {
	armed triggers // the hangs and slowdowns that have not delayed a call yet
	// shardReads counts the calls that open or verify a shard. The scrub makes no such calls.
	shardReads atomic.Int64
	// wrap, if set, wraps each drive at the far end of its link. It must be set before the process starts.
	wrap func(node.Drive) node.Drive

	// mu guards the fields below.
	mu    sync.Mutex
	rng   *rand.Rand
	slow  time.Duration            // maximum delay of a call
	until map[uint16]time.Time     // virtual time until which each drive hangs
	extra map[uint16]time.Duration // maximum delay of a call to each slow drive
	twice bool                     // if true, some calls are delivered twice
}

// pass waits for the simulated delay of a call. If the caller cancels during the wait, late reports
// whether the call should take effect anyway.
func (l *links) pass(ctx context.Context, num uint16) (late bool, err error) {
	l.mu.Lock()
	d := time.Duration(0)
	if most := max(l.slow, l.extra[num]); most > 0 && l.rng.IntN(4) > 0 {
		if d = time.Duration(l.rng.Int64N(int64(most))); d > l.slow {
			l.armed.fire(fmt.Sprint("slow", num))
		}
	}
	if t, ok := l.until[num]; ok {
		if left := time.Until(t); left > 0 {
			d += left
			l.armed.fire(fmt.Sprint("hang", num))
		} else {
			delete(l.until, num)
		}
	}
	happens := l.rng.IntN(2) == 0
	l.mu.Unlock()
	if d == 0 {
		return false, ctx.Err()
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return false, nil
	case <-ctx.Done():
		return happens, ctx.Err()
	}
}

// atLeast raises the maximum call delay to at least d, so that faults can occur during operations.
func (l *links) atLeast(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slow = max(l.slow, d)
}

// hang blocks the calls to a drive for the time d, and calls happened if it blocks one.
func (l *links) hang(num uint16, d time.Duration, happened func()) {
	l.armed.arm(fmt.Sprint("hang", num), happened)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until[num] = time.Now().Add(d)
}

// slowDown delays the calls to a drive until undo is called, and calls happened if it delays one.
func (l *links) slowDown(num uint16, most time.Duration, happened func()) (undo func()) {
	l.armed.arm(fmt.Sprint("slow", num), happened)
	l.setDelay(num, most)
	return func() { l.setDelay(num, 0) }
}

func (l *links) setDelay(num uint16, most time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.extra[num] = most
}

// again randomly decides whether a call is delivered twice.
func (l *links) again() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.twice && l.rng.IntN(8) == 0
}

func (l *links) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.until)
	clear(l.extra)
}

// gateway exposes the drives as a gateway sees them: calls go through links, and every message is
// encoded and decoded.
type gateway struct {
	l   *links
	set *node.Set
}

// Shards implements object.Drives and heal.Drives.
func (g gateway) Shards(num uint16) (node.Drive, bool) {
	d, ok := g.set.Shards(num)
	if !ok {
		return nil, false
	}
	remote := node.Codec(d)
	if g.l.wrap != nil {
		remote = g.l.wrap(remote)
	}
	return linked{remote, g.l, d}, true
}

// Replica implements metadata.Replicas.
func (g gateway) Replica(num uint16) (metadata.Replica, bool) { return g.Shards(num) }

// Far reports every second drive as remote. Reads prefer the other drives.
func (g gateway) Far(num uint16) bool { return num%2 == 0 }

// linked is a drive that is accessed through its link. Methods that are not overridden here have no
// delay.
type linked struct {
	node.Drive
	l     *links
	local node.Drive // without the encoding of messages
}

// through calls f after the link's delay. If the caller cancels during the delay, f may still run.
func through[T any](ctx context.Context, d linked, f func(context.Context) (T, error)) (T, error) {
	late, err := d.l.pass(ctx, d.Num())
	if err == nil {
		if d.l.again() {
			_, _ = f(ctx) // Only the result of the second delivery is returned.
		}
		return f(ctx)
	}
	var zero T
	if late {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		_, _ = f(ctx) // The caller has already canceled, so the result is discarded.
	}
	return zero, errs.Wrap("link", err)
}

func (d linked) Prepare(ctx context.Context, m *metadata.PrepareRequest) (*metadata.PrepareReply, error) {
	return through(ctx, d, func(ctx context.Context) (*metadata.PrepareReply, error) { return d.Drive.Prepare(ctx, m) })
}

func (d linked) Accept(ctx context.Context, m *metadata.AcceptRequest) (*metadata.AcceptReply, error) {
	return through(ctx, d, func(ctx context.Context) (*metadata.AcceptReply, error) { return d.Drive.Accept(ctx, m) })
}

func (d linked) PrepareMany(ctx context.Context, m metadata.Prepares) (metadata.PrepareReplies, error) {
	return through(ctx, d, func(ctx context.Context) (metadata.PrepareReplies, error) {
		return metadata.PrepareMany(ctx, d.Drive, m)
	})
}

func (d linked) AcceptMany(ctx context.Context, m metadata.Accepts) (metadata.AcceptReplies, error) {
	return through(ctx, d, func(ctx context.Context) (metadata.AcceptReplies, error) { return metadata.AcceptMany(ctx, d.Drive, m) })
}

func (d linked) Decide(ctx context.Context, m []metadata.Decision) error {
	_, err := through(ctx, d, func(ctx context.Context) (struct{}, error) { return struct{}{}, d.Drive.Decide(ctx, m) })
	return err
}

func (d linked) Read(ctx context.Context, m *metadata.ReadRequest) (*metadata.ReadReply, error) {
	return through(ctx, d, func(ctx context.Context) (*metadata.ReadReply, error) { return d.Drive.Read(ctx, m) })
}

func (d linked) Scan(ctx context.Context, m *metadata.ScanRequest) (*metadata.ScanReply, error) {
	return through(ctx, d, func(ctx context.Context) (*metadata.ScanReply, error) { return d.Drive.Scan(ctx, m) })
}

func (d linked) Pin(ctx context.Context, m *metadata.PinRequest) (*metadata.PinReply, error) {
	return through(ctx, d, func(ctx context.Context) (*metadata.PinReply, error) { return d.Drive.Pin(ctx, m) })
}

func (d linked) Install(ctx context.Context, m *metadata.InstallRequest) error {
	_, err := through(ctx, d, func(ctx context.Context) (struct{}, error) { return struct{}{}, d.Drive.Install(ctx, m) })
	return err
}

func (d linked) Fence(ctx context.Context, m *metadata.FenceRequest) error {
	_, err := through(ctx, d, func(ctx context.Context) (struct{}, error) { return struct{}{}, d.Drive.Fence(ctx, m) })
	return err
}

func (d linked) Digests(ctx context.Context) ([]metadata.Digest, error) {
	return through(ctx, d, d.Drive.Digests)
}

func (d linked) Rows(ctx context.Context, m *metadata.RowsRequest) (*metadata.RowsReply, error) {
	return through(ctx, d, func(ctx context.Context) (*metadata.RowsReply, error) { return d.Drive.Rows(ctx, m) })
}

func (d linked) Lookup(ctx context.Context, m *metadata.LookupRequest) (*metadata.RowsReply, error) {
	return through(ctx, d, func(ctx context.Context) (*metadata.RowsReply, error) { return d.Drive.Lookup(ctx, m) })
}

func (d linked) Copy(ctx context.Context, m *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	return through(ctx, d, func(ctx context.Context) (*metadata.VersionsReply, error) { return d.Drive.Copy(ctx, m) })
}

func (d linked) Wedge(ctx context.Context, m *metadata.WedgeRequest) (*metadata.WedgeReply, error) {
	return through(ctx, d, func(ctx context.Context) (*metadata.WedgeReply, error) { return d.Drive.Wedge(ctx, m) })
}

func (d linked) Transfer(ctx context.Context, m *metadata.TransferRequest) (*metadata.TransferReply, error) {
	return through(ctx, d, func(ctx context.Context) (*metadata.TransferReply, error) { return d.Drive.Transfer(ctx, m) })
}

func (d linked) InstallEpoch(ctx context.Context, m *metadata.InstallEpochRequest) error {
	_, err := through(ctx, d, func(ctx context.Context) (struct{}, error) { return struct{}{}, d.Drive.InstallEpoch(ctx, m) })
	return err
}

func (d linked) CreateShard(ctx context.Context, s disk.ShardSpec) (disk.ShardWriter, error) {
	if _, err := d.l.pass(ctx, d.Num()); err != nil {
		return nil, errs.Wrap("link", err)
	}
	if !(gateway{}).Far(d.Num()) && d.l.wrap == nil { // Only the writers of a local drive can be committed in batches.
		return d.local.CreateShard(ctx, s)
	}
	return d.Drive.CreateShard(ctx, s)
}

func (d linked) VerifyShard(ctx context.Context, c erasure.Chunk, index int, throttle func(context.Context, int) error) error {
	d.l.shardReads.Add(1)
	return d.Drive.VerifyShard(ctx, c, index, throttle)
}

func (d linked) OpenShard(ctx context.Context, id erasure.ShardID) (erasure.Source, error) {
	d.l.shardReads.Add(1)
	if _, err := d.l.pass(ctx, d.Num()); err != nil {
		return nil, errs.Wrap("link", err)
	}
	drive := d.Drive
	if !(gateway{}).Far(d.Num()) && d.l.wrap == nil { // Only a local drive reads without blocking.
		drive = d.local
	}
	src, err := drive.OpenShard(ctx, id)
	if err != nil {
		return nil, err
	}
	if cached, ok := src.(erasure.CachedSource); ok {
		return linkedCachedSource{linkedSource{src, d}, cached}, nil
	}
	return linkedSource{src, d}, nil
}

func (d linked) DeleteShard(ctx context.Context, a metadata.Address, id erasure.DataID, chunk uint32, guard metadata.Ballot) error {
	_, err := through(ctx, d, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, d.Drive.DeleteShard(ctx, a, id, chunk, guard)
	})
	return err
}

func (d linked) PersistShard(ctx context.Context, a metadata.Address, s *metadata.Persist) error {
	if _, err := d.l.pass(ctx, d.Num()); err != nil {
		return errs.Wrap("link", err)
	}
	return d.Drive.PersistShard(ctx, a, s)
}

// linkedSource is an open shard that is read through a link.
type linkedSource struct {
	erasure.Source
	d linked
}

func (s linkedSource) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	if _, err := s.d.l.pass(ctx, s.d.Num()); err != nil {
		return 0, errs.Wrap("link", err)
	}
	return s.Source.ReadAt(ctx, p, off)
}

// linkedCachedSource is a hot shard of a local drive. Its cached reads succeed even if the drive hangs.
type linkedCachedSource struct {
	linkedSource
	cached erasure.CachedSource
}

func (s linkedCachedSource) ReadCached(p []byte, off int64) bool { return s.cached.ReadCached(p, off) }
