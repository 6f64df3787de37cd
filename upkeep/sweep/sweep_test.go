package sweep

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// pageRows is the page size in these tests.
const pageRows = 16

var seed = flag.Uint64("seed", 0, "the seed of random tests; 0 draws one")

// shelf is a fake drive that has only register rows and job state.
type shelf struct {
	node.Drive
	num   uint16
	rows  []metadata.RegisterRow
	jobs  map[string][]byte
	calls int
	fails func() bool // if set, reports whether the next call fails
}

func (s *shelf) call() error {
	if s.calls++; s.fails != nil && s.fails() {
		return errShelf
	}
	return nil
}

var errShelf = errors.New("the drive does not answer")

func (s *shelf) Num() uint16 { return s.num }

func (s *shelf) Job(_ context.Context, name string) ([]byte, error) { return s.jobs[name], s.call() }

func (s *shelf) SetJob(_ context.Context, name string, b []byte) error {
	err := s.call()
	if err == nil {
		s.jobs[name] = b
	}
	return err
}

func (s *shelf) ShardUsage(context.Context) (shards, size int64, err error) {
	return int64(len(s.rows)), 0, s.call()
}

func (s *shelf) Rows(_ context.Context, m *metadata.RowsRequest) (*metadata.RowsReply, error) {
	r := new(metadata.RowsReply)
	for i := range s.rows {
		if a := &s.rows[i].Address; m.After != nil && Compare(a, m.After) <= 0 {
			continue
		}
		if len(r.Rows) == m.Limit {
			r.More = true
			break
		}
		r.Rows = append(r.Rows, s.rows[i])
		r.Next = &s.rows[i].Address
	}
	return r, s.call()
}

// newShelf returns a drive with n registers.
func newShelf(num uint16, n int) *shelf {
	s := &shelf{num: num, jobs: map[string][]byte{}}
	for i := range n {
		s.rows = append(s.rows, metadata.RegisterRow{Address: metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: fmt.Appendf(nil, "%06d", i)}})
	}
	return s
}

// counts is a Work that runs once a day and counts how often each register is visited.
type counts struct {
	sweep  *Sweep[Periodic, metadata.RegisterRow]
	now    time.Time
	met    map[string]int
	begun  int
	paused bool
	fails  func() error // if set, returns the error of the next visit
}

func (c *counts) Due(ctx context.Context, d node.Drive, s *Periodic) (bool, error) {
	return s.Due(c.now, 24*time.Hour, func() error { return c.sweep.Save(ctx, d, s) })
}
func (c *counts) Begin(*Periodic)               { c.begun++ }
func (c *counts) May(*Periodic) bool            { return !c.paused }
func (c *counts) End(_ node.Drive, s *Periodic) { s.End() }

func (c *counts) Visit(_ context.Context, _ node.Drive, _ *Periodic, rows []metadata.RegisterRow) error {
	if c.fails != nil {
		if err := c.fails(); err != nil {
			return err
		}
	}
	for i := range rows {
		c.met[string(rows[i].Address.Key)]++
	}
	return nil
}

// newProcess creates a new Sweep, as after a restart.
func (c *counts) newProcess() {
	e := &work.Env{Page: pageRows, BoundedDrives: work.NewBoundedDrives(nil, nil, time.Minute, slog.New(slog.DiscardHandler)), Now: c.clock, Logger: slog.New(slog.DiscardHandler),
		Pace: work.NewPace(nil, c.clock)}
	c.sweep = NewSweep(e, "counts", func(s *Periodic) *Walk { return &s.Walk }, Registers, c)
}

func (c *counts) clock() time.Time { return c.now }

func newCounts() *counts {
	return &counts{now: time.Unix(1_800_000_000, 0), met: map[string]int{}}
}

// Despite failures and restarts, a sweep must visit every register. It must not revisit a page once
// its progress past that page has been saved.
func TestSweepResumesAtSavedPage(t *testing.T) {
	s := *seed
	if s == 0 {
		s = rand.Uint64()
	}
	t.Logf("-seed=%d", s)
	rng := rand.New(rand.NewPCG(s, 3))
	ctx := context.Background()
	for range 20 {
		c, d := newCounts(), newShelf(1, 4*pageRows+rng.IntN(pageRows))
		c.newProcess()
		if err := c.sweep.Drive(ctx, d); err != nil || c.begun != 0 {
			t.Fatalf("the first period must not start with a walk: got %d, %v", c.begun, err)
		}
		c.now = c.now.Add(25 * time.Hour)
		tries := 0
		d.fails = func() bool { return rng.IntN(4) == 0 }
		c.fails = func() error { return []error{nil, nil, ErrAgain, errShelf}[rng.IntN(4)] }
		for ended := false; !ended; tries++ {
			if tries > 10_000 {
				t.Fatal("it does not end")
			}
			if rng.IntN(3) == 0 {
				c.newProcess()
			}
			c.paused = rng.IntN(5) == 0
			err := c.sweep.Drive(ctx, d)
			if err != nil && !errors.Is(err, errShelf) {
				t.Fatal(err)
			}
			s, _ := c.sweep.State(ctx, d)
			ended = s != nil && s.Last.Equal(c.now)
		}
		if c.begun == 0 || len(c.met) != len(d.rows) {
			t.Fatalf("visited %d of %d registers in %d walks", len(c.met), len(d.rows), c.begun)
		}
		d.fails, c.fails, c.paused = nil, nil, false
		// Without failures, each register is visited once.
		clear(c.met)
		c.now = c.now.Add(25 * time.Hour)
		if err := c.sweep.Drive(ctx, d); err != nil {
			t.Fatal(err)
		}
		for k, n := range c.met {
			if n != 1 {
				t.Fatalf("%s was visited %d times", k, n)
			}
		}
	}
}

func TestASweepReadsNoDriveWhileNothingIsDue(t *testing.T) {
	c, d := newCounts(), newShelf(1, 10)
	ctx := context.Background()
	c.newProcess()
	for _, hours := range []int{0, 25} {
		c.now = c.now.Add(time.Duration(hours) * time.Hour)
		if err := c.sweep.Drive(ctx, d); err != nil {
			t.Fatal(err)
		}
	}
	if len(c.met) != 10 {
		t.Fatalf("visited %d registers", len(c.met))
	}
	d.calls = 0
	for range 100 {
		c.now = c.now.Add(10 * time.Minute)
		if err := c.sweep.Drive(ctx, d); err != nil {
			t.Fatal(err)
		}
	}
	if d.calls != 0 || c.begun != 1 {
		t.Errorf("%d calls and %d walks within a day", d.calls, c.begun)
	}
}

func TestAScheduleFromTheFutureIsDue(t *testing.T) {
	c, d := newCounts(), newShelf(1, 10)
	c.newProcess()
	c.now = c.now.Add(240 * time.Hour)
	for range 3 {
		if err := c.sweep.Drive(context.Background(), d); err != nil {
			t.Fatal(err)
		}
		c.now = c.now.Add(-100 * time.Hour)
	}
	if c.begun != 2 {
		t.Errorf("%d walks after the clock was set back twice", c.begun)
	}
}

func TestFirstOnlineMemberOwnsPartition(t *testing.T) {
	drives := map[uint16]node.Drive{2: newShelf(2, 0), 3: newShelf(3, 0)}
	e := &work.Env{BoundedDrives: work.NewBoundedDrives(found(drives), func() []node.Drive { return []node.Drive{drives[3]} }, time.Minute, slog.New(slog.DiscardHandler))}
	for _, c := range []struct {
		members []uint16
		first   uint16
		own     bool
	}{
		{[]uint16{3, 2, 1}, 3, true},
		{[]uint16{1, 2, 3}, 2, false}, // drive 1 is offline, and drive 2 belongs to another process
		{[]uint16{1, 4}, 0, false},
	} {
		first, own := Owner(e, placement.Group{Drives: c.members})
		if own != c.own || (first == nil) != (c.first == 0) || first != nil && first.Num() != c.first {
			t.Errorf("for the members %v: got the first drive %v and own = %v, want those of this case", c.members, first, own)
		}
	}
}

type found map[uint16]node.Drive

func (f found) Shards(num uint16) (node.Drive, bool) { d, ok := f[num]; return d, ok }

// fullShelf is a shelf that reports its state.
type fullShelf struct {
	*shelf
	node.LocalStatus
	info disk.DriveInfo
}

func (s *fullShelf) Info() disk.DriveInfo { return s.info }

func TestScanRunsOnlyInsideTheWindowAndStarvesNoDrive(t *testing.T) {
	c := newCounts()
	c.newProcess()
	first, second := &fullShelf{shelf: newShelf(1, 10*pageRows)}, &fullShelf{shelf: newShelf(2, 10*pageRows)}
	drives, env := []node.Drive{first, second}, c.sweep.env
	env.Open = func() []node.Drive { return drives }
	env.Configure(health.Settings{Window: "22:00-01:00"})
	c.fails = func() error { // Each page takes an hour.
		c.now = c.now.Add(time.Hour)
		return nil
	}
	scan := func() (firstRows, secondRows int64) {
		if err := c.sweep.Scan(t.Context(), drives); err != nil {
			t.Fatal(err)
		}
		return c.sweep.states[1].Walk.Rows, c.sweep.states[2].Walk.Rows
	}
	for range 5 { // The first window starts the period.
		c.now = env.Window().NextOpening(c.now)
		scan()
	}
	calls := first.calls + second.calls
	if firstRows, secondRows := scan(); firstRows != 6*pageRows || secondRows != 6*pageRows || first.calls+second.calls != calls {
		t.Errorf("the drives have scanned %d and %d rows, and got %d calls outside the window; want six pages each and no calls",
			firstRows, secondRows, first.calls+second.calls-calls)
	}
	if len(env.WindowWarnings()) != 1 {
		t.Errorf("the warnings are %q, want one", env.WindowWarnings())
	}
	first.info.State = disk.StateFull
	if firstRows, secondRows := scan(); firstRows != 0 || secondRows != 6*pageRows {
		t.Errorf("the walks are at %d and %d rows, want only that of the full drive finished", firstRows, secondRows)
	}
}
