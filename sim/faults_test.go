package sim

import (
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/shardtest"
)

// faultNames lists the faults that the schedule picks from by index. A fault of a faultfs.Drive has the
// name under which the drive reports it.
var faultNames = []string{"hang", "slow", "pull", "write-eio", "short-write", "sync-eio", "read-eio", "low", "full", "flip", "power", "restart", "clock", "majority", "replace", "replace",
	"passing-eio", "hung-disk"}

// fault injects a random fault. It returns a function that undoes the fault, or nil if there is
// nothing to undo. A fault is counted only if it has an effect: an I/O error, for example, when an
// operation returns it.
func (w *world) fault(o options) func() {
	kind := faultNames[w.rng.IntN(len(faultNames))]
	if len(o.faults) > 0 {
		kind = o.faults[w.rng.IntN(len(o.faults))]
	}
	live := w.live()
	d := live[w.rng.IntN(len(live))]
	num := d.num
	happened := func() { w.count(kind) }
	d.armed.arm(kind, happened) // Only the faults of the file system fire it.
	w.tracef("fault: %s of drive %d", kind, num)
	switch kind {
	case "none":
	case "hang":
		w.links.hang(num, 60*time.Second, happened)
	case "slow":
		return w.links.slowDown(num, time.Duration(1+w.rng.IntN(5000))*time.Millisecond, happened)
	case "pull":
		w.countIf(!d.Gone.Swap(true), kind)
		return func() {
			w.loseSpareless(d)
			w.replug(d)
		}
	case "write-eio":
		d.WriteError.Store(true)
		return func() { w.replug(d) }
	case "short-write":
		d.ShortWrite.Store(true)
		return func() { w.replug(d) }
	case "sync-eio":
		d.SyncError.Store(true)
		if w.seed%2 == 0 { // A new process reads the unwritten pages before they are lost.
			sleep(time.Second)
			w.shutDown()
			w.boot()
		}
		return func() { w.replug(d) }
	case "passing-eio":
		drives := w.failOnce(live, happened)
		return func() {
			endErrors(drives)
			sleep(time.Minute) // The drives are reopened with their page caches.
		}
	case "hung-disk":
		end := w.hangDisk(d, happened)
		return func() { sleep(time.Until(end) + 30*time.Second) }
	case "read-eio":
		d.mu.Lock()
		d.readEIO = 0.3
		d.mu.Unlock()
		return func() {
			d.mu.Lock()
			d.readEIO = 0
			d.mu.Unlock()
		}
	case "low":
		d.Low.Store(true)
		return func() {
			w.loseSpareless(d)
			d.Low.Store(false)
		}
	case "full":
		d.Full.Store(true)
		return func() { d.Full.Store(false) }
	case "flip":
		w.countIf(w.flip(w.weak, 3), kind)
	case "power":
		w.countIf(w.cur != nil, kind)
		w.powerCut()
		sleep(time.Duration(w.rng.IntN(120)) * time.Second)
		w.boot()
	case "restart":
		w.countIf(w.cur != nil, kind)
		w.shutDown()
		w.boot()
	case "clock":
		skew := int64(w.rng.IntN(3)-1) * int64(24*time.Hour)
		w.countIf(w.skew.Swap(skew) != skew, kind)
		w.ahead.Store(max(w.ahead.Load(), w.skew.Load()))
		return func() { w.skew.Store(0) }
	case "majority":
		var away []*simDrive
		pulled := false
		for _, j := range w.rng.Perm(len(live))[:len(live)/2+1] {
			pulled = !live[j].Gone.Swap(true) || pulled
			away = append(away, live[j])
		}
		w.countIf(pulled, kind)
		return func() {
			for _, d := range away {
				w.replug(d)
			}
		}
	case "database":
		return w.damageDatabase()
	case "replace":
		if len(o.faults) == 0 && w.prefersDatabaseDamage() {
			return w.damageDatabase()
		}
		if w.mayLoseShards() {
			return w.replace(w.weak)
		}
	}
	return nil
}

// count records one occurrence of a fault or situation.
func (w *world) count(kind string) { w.addCount(kind, 1) }

func (w *world) countIf(happened bool, kind string) {
	if happened {
		w.count(kind)
	}
}

// triggers holds callbacks for faults that are set up now, and affect an operation later or never.
type triggers struct{ byName sync.Map }

func (t *triggers) arm(name string, happened func()) { t.byName.Store(name, happened) }

// fire calls the callback for a fault, unless it has already been called.
func (t *triggers) fire(name string) {
	if happened, ok := t.byName.LoadAndDelete(name); ok {
		happened.(func())()
	}
}

// addCount records n occurrences and returns the total. It is safe for concurrent use.
func (w *world) addCount(kind string, n int) int {
	w.faultsMu.Lock()
	defer w.faultsMu.Unlock()
	if n > 0 {
		w.faults[kind] += n
	}
	return w.faults[kind]
}

// replug reconnects a drive that was pulled or has gone offline. The drive loses unsynced data, as
// in a power cut.
func (w *world) replug(d *simDrive) {
	d.Gone.Store(true)
	sleep(20 * time.Second) // Wait until the server notices that the drive is missing.
	d.replug(d.clone())
	d.Gone.Store(false)
	sleep(20 * time.Second)
}

// mayLoseShards reports whether the weak drive may lose shards permanently at any time. With m = 1,
// that can lose objects (see shardloss_test.go), which the models of features and replication do not
// allow for.
func (w *world) mayLoseShards() bool {
	return w.profile.Parity >= 2 || w.profile.Parity == 1 && w.features == nil && w.site == nil
}

// flip corrupts up to count shard files on a drive, and reports whether it has corrupted any.
func (w *world) flip(d *simDrive, count int) bool {
	if !w.mayLoseShards() {
		return false
	}
	files := damage(d, count, w.rng.IntN)
	w.flipped += len(files)
	w.recordLoss(files, nil)
	return len(files) > 0
}

// shardFiles lists the shards in the files and packs of a medium.
func shardFiles(d *simDrive) []shardtest.Shard {
	d.mu.Lock()
	m := d.cur.fs
	d.mu.Unlock()
	return shardtest.Shards(m, d.dir)
}

// damage flips one bit in each of up to count shards, and returns those shards.
func damage(d *simDrive, count int, intn func(int) int) (done []shardtest.Shard) {
	files := shardFiles(d)
	for ; len(files) > 0 && count > 0; count-- {
		i := intn(len(files))
		if files[i].Length > 0 && files[i].Change(func(b []byte) { b[intn(len(b))] ^= 1 << intn(8) }) == nil {
			done = append(done, files[i])
		}
		files = slices.Delete(files, i, i+1)
	}
	return done
}
