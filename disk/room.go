package disk

import (
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/errs"
)

// usageSample caches what the file system says of its free space.
type usageSample struct {
	sampling sync.Mutex // held by who asks the file system: an older answer never replaces a newer one

	// mu guards the fields below.
	mu           sync.Mutex
	at           time.Time
	valid        bool
	total, avail uint64
	known        bool   // false: the file system does not tell
	reserve      uint64 // what shards leave of avail
	compacting   uint64 // of that, for the compactions of this drive
	given        uint64 // what shards were given of avail, since
	lately       uint64 // of that, what this sample did not begin with
	unmade       uint64 // of shard files that have no room of their own yet: the next sample does not know of them
}

// usageEvery is how long a sample of free space is good for, unless shards have taken what it left.
const usageEvery = time.Second

func (u *usageSample) forget() {
	u.mu.Lock()
	u.valid = false
	u.mu.Unlock()
}

// current reports whether there is a sample that is good at now.
func (u *usageSample) current(now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.valid && now.Sub(u.at) < usageEvery && now.Sub(u.at) >= 0
}

// kept is what shards leave free.
func (u *usageSample) kept() uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.reserve
}

// othersHere is how many drives of one file system may fill it at the same time and keep the reserve.
const othersHere = 16

// give takes size bytes off the sample. It refuses unless the reserve, less spare of it, is free before, and half of that after: on a small disk one shard
// can be as large as the reserve. The bytes of a file count on in later samples, until made is called. Once the drive has taken its share of a sample, a
// first try is refused so that there is a new one: other drives and programs may have taken theirs.
func (u *usageSample) give(size uint64, file bool, spare func(reserve uint64) uint64, retry bool) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	keep := u.reserve - spare(u.reserve)
	switch {
	case !u.known:
	case u.avail < max(keep, keep/2+size)+u.given:
		if u.avail >= keep { // some of it may have been given back
			u.valid = false
		}
		return false
	case !retry && u.lately > (u.avail-keep)/othersHere:
		u.valid = false
		return false
	}
	u.given += size
	u.lately += size
	if file {
		u.unmade += size
	}
	return true
}

// made says that a file has size bytes of its own, or is gone.
func (u *usageSample) made(size uint64) {
	u.mu.Lock()
	u.unmade -= size
	u.mu.Unlock()
}

func (d *Drive) sampleUsage() (total, avail uint64, known bool) {
	u := &d.usage
	if !u.current(d.o.Now()) {
		u.sampling.Lock()
		defer u.sampling.Unlock()
		if now := d.o.Now(); !u.current(now) {
			d.newSample(now)
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.total, u.avail, u.known
}

func (d *Drive) newSample(now time.Time) {
	u := &d.usage
	u.mu.Lock()
	u.given, u.lately = u.unmade, 0 // what is given from here on may be in the sample or not, and counts
	u.mu.Unlock()
	du, err := d.fs.GetDiskUsage(d.path)
	reserve, compacting := d.o.Reserve(du.TotalBytes), uint64(0)
	if err == nil && d.o.ReserveBytes >= 0 && du.AvailBytes < du.TotalBytes/2 { // nobody asks with more
		compacting = d.store.compacting()
		if reserve += compacting; d.o.Beside != nil {
			reserve += d.o.Beside()
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.at, u.valid, u.known = now, true, err == nil
	u.total, u.avail, u.reserve, u.compacting = du.TotalBytes, du.AvailBytes, reserve, compacting
}

// Compacting is how much room the drive needed for compactions when it last looked. It does no I/O.
func (d *Drive) Compacting() uint64 {
	d.usage.mu.Lock()
	defer d.usage.mu.Unlock()
	return d.usage.compacting
}

// Place returns the file system and the disk that the drive is on.
func (d *Drive) Place() devices.Place { return d.place() }

// Reserve is what shards leave free of a file system of total bytes, besides what the record store needs to compact what it has.
func (o *Options) Reserve(total uint64) uint64 {
	table := uint64(o.MemTableSize)
	if table == 0 {
		table = defaultMemTable
	}
	switch {
	case o.ReserveBytes < 0:
		return 0
	case o.ReserveBytes > 0:
		return uint64(o.ReserveBytes)
	}
	// A record store keeps up to seven logs, each as large as a write buffer: on a small file system 5 % would not
	// hold them.
	return max(min(total/20, 1<<30), min(8*table, total/4))
}

// compacting is about how much room the record store may need for compactions that it has before it: small bodies are written anew
// before their old rows go, so that those of a whole level can be there twice.
func (s *store) compacting() uint64 {
	m := s.metrics()
	if m == nil {
		return 0
	}
	return roomToCompact(m.Compact.EstimatedDebt, uint64(m.Levels[0].AggregateSize()))
}

// mostCompacting is the most debt that needs room. More is worked off piece by piece, and each piece gives its old files back: when the sizes
// of its levels change, a large store owes a good part of itself.
const mostCompacting = 1 << 30

// roomToCompact is compacting by the debt and the size of level 0, which has no debt as long as nothing is below it.
func roomToCompact(debt, level0 uint64) uint64 { return max(min(debt, mostCompacting), level0) }

// What may be taken of the reserve. Shards take nothing of it, but one that comes with a record: its drive was asked for room before, and who
// asked could not tell what became of the write if that were not kept. Records that free nothing, such as delete markers, may take half of it. The rest
// is for what frees room, for repairs, and for the control plane.
func untouched(uint64) uint64        { return 0 }
func promised(reserve uint64) uint64 { return reserve / 8 }
func half(reserve uint64) uint64     { return reserve / 2 }

// room refuses new shards below the watermark, and gives others size bytes. A fast drive can take more than the whole
// reserve between two samples: so what was given counts, and when it has used up a sample there is a new one.
func (d *Drive) room(size int64, file bool, spare func(reserve uint64) uint64) error {
	const tries = 3
	for try := range tries {
		d.sampleUsage()
		if d.usage.give(uint64(size), file, spare, try > 0) {
			return nil
		}
	}
	return errs.E("disk", errs.Full, "drive is full")
}
