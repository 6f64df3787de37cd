package bufpool

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"time"
	"unsafe"
)

func TestClassSizeWastesAtMostAnEighth(t *testing.T) {
	prev := 0
	for n := 0; n <= 8<<20; n += 1021 {
		c := ClassSize(n)
		if c < n || c < Page || c%Page != 0 {
			t.Fatalf("ClassSize(%d) = %d", n, c)
		}
		if c < prev {
			t.Fatalf("ClassSize(%d) = %d is less than that of a smaller buffer, %d", n, c, prev)
		}
		pages := (n + Page - 1) / Page * Page
		if n > 0 && (c-pages)*8 > c {
			t.Fatalf("ClassSize(%d) = %d wastes more than an eighth", n, c)
		}
		if ClassSize(c) != c {
			t.Fatalf("ClassSize(%d) = %d is not a class itself", c, ClassSize(c))
		}
		prev = c
	}
	for _, n := range []int{1 << 20, 4 << 20, MaxPooled} {
		if ClassSize(n) != n {
			t.Errorf("ClassSize(%d) = %d: powers of two must be classes", n, ClassSize(n))
		}
	}
}

func TestBuffersAreAlignedAndReused(t *testing.T) {
	p := New(Options{})
	defer p.Close()
	for _, n := range []int{0, 1, 4096, 5000, 1 << 20, 1<<20 + 16384} {
		b := p.Get(n)
		if len(b.Bytes()) != n {
			t.Fatalf("Get(%d) has %d bytes", n, len(b.Bytes()))
		}
		full := b.Bytes()[:b.Cap()]
		if uintptr(unsafe.Pointer(unsafe.SliceData(full)))%Page != 0 {
			t.Fatalf("Get(%d) is not aligned", n)
		}
		full[0], full[len(full)-1] = 1, 2
		first := unsafe.SliceData(full)
		b.Retain()
		b.Release()
		if s := p.Stats(); s.Buffers != 1 {
			t.Fatalf("a retained buffer was returned to the pool: %+v", s)
		}
		b.Release()
		c := p.Get(n)
		if unsafe.SliceData(c.Bytes()[:c.Cap()]) != first {
			t.Fatalf("Get(%d) did not reuse the idle buffer", n)
		}
		c.Release()
	}
	s := p.Stats()
	if s.InUse != 0 || s.Buffers != 0 || s.Hits != 9 || s.Gets != 12 { // the last two sizes share a huge page
		t.Fatalf("the stats are %+v, want 12 gets, 9 hits and nothing in use", s)
	}
}

func TestIdleMemoryIsBoundedAndTheOldestGoesFirst(t *testing.T) {
	clock := time.Unix(0, 0)
	p := New(Options{MaxIdle: 3 << 20, Now: func() time.Time { clock = clock.Add(time.Second); return clock }})
	defer p.Close()
	var bufs []*Buf
	for _, n := range []int{128 << 10, 900 << 10, 2 << 20, 4 << 20} {
		bufs = append(bufs, p.Get(n))
	}
	for _, b := range bufs {
		b.Release()
	}
	// The 4 MiB buffer alone exceeds the limit. The small buffer, the huge page and the 2 MiB
	// buffer exceed it together, so the first two were evicted.
	if s := p.Stats(); s.Idle != 2<<20 || s.Unmaps != 3 {
		t.Fatalf("stats %+v", s)
	}
	p.Get(128 << 10).Release()
	clock = clock.Add(time.Hour)
	p.Trim(time.Hour + 2*time.Second) // Only the 2 MiB buffer is older than this.
	if s := p.Stats(); s.Idle != 128<<10 {
		t.Fatalf("after trimming the older buffer, the stats are %+v, want 128 KiB idle", s)
	}
	p.Trim(0)
	if s := p.Stats(); s.Idle != 0 || s.Maps != s.Unmaps {
		t.Fatalf("after a full trim, the stats are %+v, want nothing mapped", s)
	}
}

// Buffers on a huge page never overlap, for any sizes and order of allocation, and the page is
// freed once all are released.
func TestBuffersShareHugePages(t *testing.T) {
	seed := rand.Uint64()
	r := rand.New(rand.NewPCG(seed, 0))
	p := New(Options{})
	defer p.Close()
	var held []*Buf
	check := func(b *Buf) {
		mem := b.Bytes()
		for i := 0; i < len(mem); i += Page {
			if mem[i] != mem[0] {
				t.Fatalf("seed %d: a buffer of %d was overwritten at %d", seed, len(mem), i)
			}
		}
	}
	for i := range 2000 {
		if len(held) > 0 && r.IntN(len(held)+4) > 4 {
			j := r.IntN(len(held))
			check(held[j])
			held[j].Release()
			held = append(held[:j], held[j+1:]...)
			continue
		}
		b := p.Get(minSlabbed + r.IntN(slabSize-slabUnit-minSlabbed))
		for at := 0; at < b.Cap(); at += Page {
			b.mem[at] = byte(i)
		}
		held = append(held, b)
	}
	if mapped, peak := int64(len(*p.slabs.Load()))*slabSize, p.Stats().PeakInUse; mapped > 2*peak {
		t.Errorf("seed %d: %d bytes are mapped for %d in use at most", seed, mapped, peak)
	}
	for _, b := range held {
		check(b)
		b.Release()
	}
	if s := p.Stats(); s.InUse != 0 || s.Idle != int64(len(*p.slabs.Load()))*slabSize {
		t.Fatalf("seed %d: the stats are %+v, want all slabs idle", seed, s)
	}
	p.Trim(0)
	if s := p.Stats(); len(*p.slabs.Load()) != 0 || s.Idle != 0 || s.Maps != s.Unmaps {
		t.Fatalf("seed %d: after a trim, the stats are %+v, want nothing mapped", seed, s)
	}
}

func TestBurstMapsOnlyTheSlabsThatItFills(t *testing.T) {
	const callers = 16
	p := New(Options{})
	defer p.Close()
	p.newSlab = func() *slab {
		for p.Stats().Gets < callers { // All callers arrive while the first slab is being mapped.
			runtime.Gosched()
		}
		return newSlab()
	}
	bufs := make([]*Buf, callers)
	var wg sync.WaitGroup
	for i := range bufs {
		wg.Go(func() { bufs[i] = p.Get(slabSize / 8) })
	}
	wg.Wait()
	if maps := p.Stats().Maps; maps != callers/8 {
		t.Errorf("%d slabs were mapped, want %d", maps, callers/8)
	}
	for _, b := range bufs {
		b.Release()
	}
}

func TestStretchFindsARunOfFreeUnits(t *testing.T) {
	for _, c := range []struct {
		free uint64
		n    int
		want int
	}{
		{^uint64(0), 1, 0}, {^uint64(0), 63, 0}, {math.MaxUint64 - 1, 63, 1}, {math.MaxUint64 - 3, 63, -1},
		{0, 1, -1}, {0b0111_0110, 3, 4}, {0b0111_0110, 2, 1}, {0b0111_0110, 4, -1}, {1 << 63, 1, 63}, {0xff << 56, 8, 56},
	} {
		if got := stretch(c.free, c.n); got != c.want {
			t.Errorf("stretch of %d in %b starts at %d, want %d", c.n, c.free, got, c.want)
		}
	}
}

func TestCloseLeavesBuffersInUseValid(t *testing.T) {
	p := New(Options{})
	a, b := p.Get(8192), p.Get(8192)
	a.Release()
	p.Close()
	b.Bytes()[8191] = 7
	b.Release()
	if s := p.Stats(); s.Idle != 0 || s.InUse != 0 || s.Maps != s.Unmaps {
		t.Fatalf("stats %+v", s)
	}
}

func TestMisusePanics(t *testing.T) {
	panics := func(name string, f func()) {
		t.Helper()
		defer func() {
			if recover() == nil {
				t.Errorf("%s: no panic", name)
			}
		}()
		f()
	}
	p := New(Options{Poison: true})
	defer p.Close()
	b := p.Get(10)
	b.Release()
	panics("second release", b.Release)
	if s := p.Stats(); s.DoubleRelease != 1 {
		t.Errorf("stats %+v", s)
	}
	p2 := New(Options{Poison: true})
	defer p2.Close()
	c := p2.Get(10000)
	mem := c.Bytes()
	c.Release()
	panics("retain after release", c.Retain)
	c.refs.Store(0)
	mem[9999] = 0
	panics("write after release", func() { p2.Get(10000) })
}

func TestConcurrentUsersNeverShareABuffer(t *testing.T) {
	p := New(Options{MaxIdle: 2 << 20, Poison: true})
	defer p.Close()
	seed := rand.Uint64()
	var wg sync.WaitGroup
	fail := make(chan string, 16)
	for g := range 8 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(seed, uint64(g)))
			for range 300 {
				b := p.Get(1 + r.IntN(200<<10))
				mem := b.Bytes()
				mem[0], mem[len(mem)-1] = byte(g), byte(g)
				b.Retain()
				done := make(chan struct{})
				go func() { // a second owner, like a drive that reads the buffer
					defer close(done)
					if mem[0] != byte(g) {
						fail <- fmt.Sprintf("seed %d: buffer of %d was overwritten", seed, g)
					}
					b.Release()
				}()
				if mem[len(mem)-1] != byte(g) {
					fail <- fmt.Sprintf("seed %d: buffer of %d was overwritten", seed, g)
				}
				b.Release()
				<-done
			}
		})
	}
	wg.Wait()
	select {
	case msg := <-fail:
		t.Fatal(msg)
	default:
	}
	if s := p.Stats(); s.InUse != 0 || s.Buffers != 0 || s.Idle > 2<<20 {
		t.Fatalf("seed %d: stats %+v", seed, s)
	}
}

func TestBuffersOnMappedSlabsNeedNoLock(t *testing.T) {
	p := New(Options{})
	defer p.Close()
	p.Get(minSlabbed).Release()

	p.growing.Lock() // The test hangs if one of the following calls needs a lock.
	defer p.growing.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	first := p.Get(minSlabbed)
	second := p.Get(slabSize / 2)
	first.Release()
	second.Release()
	if s := p.Stats(); s.Hits != 2 || s.Idle != slabSize {
		t.Errorf("the stats are %+v, want two hits and one idle slab", s)
	}
}

// An access to a slab that was unmapped while in use would crash the test.
func TestSlabsAreEvictedWhileOthersAllocate(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	p := New(Options{MaxIdle: slabSize})
	var wg sync.WaitGroup
	for user := range 8 {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(seed, uint64(user)))
			for i := range 40 {
				b := p.Get(minSlabbed + r.IntN(slabSize/4))
				for at := 0; at < b.Cap(); at += slabUnit {
					b.mem[at] = byte(user)
				}
				runtime.Gosched()
				for at := 0; at < b.Cap(); at += slabUnit {
					if b.mem[at] != byte(user) {
						t.Errorf("users %d and %d share a buffer", user, b.mem[at])
					}
				}
				b.Release()
				if i%8 == user {
					p.Trim(0)
				}
			}
		})
	}
	wg.Wait()
	if s := p.Stats(); s.InUse != 0 || s.Idle > slabSize || s.Idle != int64(len(*p.slabs.Load()))*slabSize {
		t.Errorf("the stats are %+v, want at most one slab, which is idle", s)
	}
	p.Close()
	if s := p.Stats(); s.Idle != 0 || s.Maps != s.Unmaps {
		t.Errorf("after Close, the stats are %+v, want nothing mapped", s)
	}
}

func BenchmarkGetRelease(b *testing.B) {
	p := New(Options{})
	defer p.Close()
	for b.Loop() {
		p.Get(1 << 20).Release()
	}
}

func TestLargeMachinesSpreadBuffersOverShards(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(32))
	if p := New(Options{}); p.shards != nil {
		t.Errorf("a small pool has %d shards", len(p.shards))
	}
	p := New(Options{MaxIdle: 2 << 30})
	var bufs []*Buf
	p.mu.Lock() // Get and Release must not need this lock.
	for range 16 {
		bufs = append(bufs, p.Get(Page))
	}
	bufs[0].Release()
	p.mu.Unlock()
	if len(p.shards) != 8 || p.shards[7].Stats().Gets != 2 || p.shards[7].maxIdle != 256<<20 {
		t.Fatalf("%d shards, want 8 with equal parts of the buffers and the idle limit", len(p.shards))
	}
	if s := p.Stats(); s.Gets != 16 || s.Buffers != 15 || s.InUse != 15*Page || s.Idle != Page {
		t.Errorf("the sum of the shards is %+v", s)
	}
	p.Trim(0)
	if s := p.Stats(); s.Idle != 0 {
		t.Errorf("%d bytes are idle after Trim", s.Idle)
	}
	p.Close()
	for _, b := range bufs[1:] {
		b.Release()
	}
	if s := p.Stats(); s.Idle != 0 || s.InUse != 0 {
		t.Errorf("after Close: %+v", s)
	}
}
