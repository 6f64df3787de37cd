//go:build linux || darwin

package simulation

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/devtools/replay"
	"github.com/ostraka/ostraka/internal/shardtest"
)

// The disaster simulation runs whole servers and the real commands in virtual time. It fills a
// standalone server or a cluster, damages it (this file), and lets an operator do only what `ostraka
// doctor` says (disasteroperator_test.go). The checks (disasterchecks_test.go) compare the result
// with an inventory of the disks.

var (
	flagRuns      = flag.Int("runs", 0, "the number of disasters to simulate; 0 means three, or one with -short")
	flagFrom      = flag.Uint64("from", 1, "the seed of the first disaster")
	flagSeed      = flag.Uint64("seed", 0, "simulate only the disaster with this seed")
	flagTrace     = flag.Bool("trace", false, "print the steps of each disaster")
	flagServerLog = flag.Bool("server-log", false, "print the steps and the servers' logs as they occur")

	flagNearlyFull = flag.Bool("nearly-full", false, "every disaster strikes nearly full drives, instead of every fourth")
)

// expectedSituations must all occur in 200 disasters.
var expectedSituations = []string{"standalone", "cluster", "within tolerance", "beyond tolerance",
	"drive destroyed", "drive failed", "drive rolled back", "node dead", "drive offline", "node offline",
	"writes missed", "bit rot", "power cut", "power cut during a sync", "shutdown", "safe", "unsafe",
	"admin recover", "admin drive replace", "admin node drain", "admin lost accept", "admin drive attach",
	"admin lost write-off", "admin lost release", "salvage", "version salvaged", "version reported", "locked version lost",
	"packs", "nearly full", "requests verified"}

func TestSimDisaster(t *testing.T) { simulateSeeds(t, expectedSituations, (*disaster).run) }

// skipIfShort leaves a simulation to `make test-sim`, which selects it by its name.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("make test-sim runs it")
	}
}

// simulateSeeds calls run for each seed that the flags select. In 200 seeds, every expected situation
// must occur.
func simulateSeeds(t *testing.T, expected []string, run func(*disaster)) {
	runs, from := *flagRuns, *flagFrom
	if runs == 0 {
		runs = 3
		if testing.Short() {
			runs = 1
		}
	}
	if *flagSeed != 0 {
		runs, from = 1, *flagSeed
	}
	counts := map[string]int{}
	for seed := from; seed < from+uint64(runs); seed++ {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			x := &disaster{seed: seed, rotted: map[[sha256.Size]byte]bool{}, salvaged: map[string]bool{}}
			x.root, x.rng = simRoot(t, seed), rand.New(rand.NewPCG(seed, 11))
			if *flagServerLog {
				x.serverLog = os.Stdout
			}
			defer replay.Watch(t, seed)()
			defer func() {
				if t.Failed() {
					replay.LogCommand(t, seed)
				}
			}()
			simulate(t, func() { run(x) })
			if *flagTrace {
				fmt.Print(x.trace.String())
			}
			for _, problem := range x.problems {
				t.Error(problem)
			}
			for event, n := range x.counts {
				counts[event] += n
			}
		})
	}
	t.Logf("%d runs, %d objects verified, situations: %v", runs, counts["version verified"], counts)
	for _, event := range expected {
		if runs >= 200 && counts[event] == 0 {
			t.Errorf("%q never occurred in these runs", event)
		}
	}
}

// simulate runs f in virtual time, and checks that all its goroutines exit.
func simulate(t *testing.T, f func()) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		// The server abandons a metadata database that cannot be closed after a failed write.
		left := slices.DeleteFunc(strings.Split(replay.Stacks(), "\n\n"), func(goroutine string) bool {
			return !strings.Contains(goroutine, "synctest bubble") || strings.Contains(goroutine, "cockroachdb/pebble")
		})
		if len(left) > 0 || !strings.Contains(fmt.Sprint(p), "main bubble goroutine has exited") {
			t.Errorf("%v\n%s", p, strings.Join(left, "\n\n"))
		}
	}()
	replay.Test(t, func(*testing.T) { f() })
}

// simRoot returns an empty directory, if possible in memory, where the server cannot tell that all
// drives are on one disk. Paths are sent, stored and hashed, so an exact replay needs the same name. It
// is random only if another run of the seed is using that name, or has left it behind.
func simRoot(t *testing.T, seed uint64) (root string) {
	for _, parent := range []string{"/dev/shm", os.TempDir()} {
		for _, name := range []uint64{seed, rand.Uint64()} {
			root = filepath.Join(parent, fmt.Sprintf("ostraka-%016x", name))
			if os.Mkdir(root, 0o700) == nil {
				t.Cleanup(func() { check(os.RemoveAll(root)) })
				return root
			}
			t.Logf("cannot create %s, so this run does not replay exactly; if an earlier run left it, remove it", root)
		}
	}
	t.Fatalf("cannot create %s", root)
	return ""
}

// disaster is one run of the simulation.
type disaster struct {
	simSite
	seed     uint64
	disks    []*simDisk // the disks that the store had before the disaster
	versions []*simVersion
	written  map[string]bool            // the ETags of all acknowledged writes
	rotted   map[[sha256.Size]byte]bool // the hashes of the corrupt shard files
	rotKnown bool                       // A scrub has found the corrupt shards.
	// tolerable is true if every fault is temporary, or the erasure profile tolerates them all.
	tolerable bool
	stock     inventory // all readable disks, right after the disaster

	steady         bool            // The operator's steps cause no restarts or power cuts.
	serversStopped bool            // The operator has stopped the servers.
	plan           string          // the number of the write-off that awaits confirmation
	rejections     int             // advised commands that have failed
	salvages       int             // runs of salvage
	salvaged       map[string]bool // the ETags of the files that the operator has salvaged
	lossAccepted   bool            // The operator has tried to accept a loss.
	reports        []string        // the lines in which the doctor or its commands have named losses
}

// simDisk is a physical disk.
type simDisk struct {
	machine *simMachine
	num     uint16
	path    string // its mount point
	at      string // the location of its files; empty if it is destroyed

	dead     bool // It cannot return to service, although it may be readable.
	damaged  bool // It has corrupt shards, or has missed writes.
	attached bool // The operator has copied its shards back.
}

func (d *simDisk) online() bool { return d.at == d.path && d.machine.running() }

// simVersion is an acknowledged version, or the deletion of a key, that has not been superseded.
type simVersion struct {
	bucket, key string
	id          string // empty in the unversioned bucket
	etag        string // empty for a deletion
}

func (v *simVersion) String() string { return fmt.Sprintf("%s/%s (%s)", v.bucket, v.key, v.etag) }

// The first keys are in a bucket in which every version has COMPLIANCE retention, and the others in
// an unversioned bucket.
const (
	disasterKeys, lockedKeys  = 21, 5
	lockedBucket, plainBucket = "locked", "plain"
)

func (x *disaster) run() {
	x.runSteps(x.create, x.strike, x.followDoctor, x.checkRecovery, x.rewrite, func() {
		if x.tolerable && x.seed%2 == 1 {
			x.checkLiveness()
		}
	})
}

// runSteps runs the steps of a simulation until one fails.
func (x *disaster) runSteps(steps ...func()) {
	defer x.open()()
	for _, step := range steps {
		if step(); x.failed() {
			return
		}
	}
}

// simShape describes a store: its nodes, the drives of each node, and its erasure profile.
type simShape struct{ nodes, drives, data, parity int }

// create starts a standalone server or, for every third seed, a cluster, and creates the buckets.
func (x *disaster) create() {
	shapes := []simShape{{1, 3, 2, 1}, {1, 4, 2, 1}, {1, 4, 2, 2}, {1, 4, 2, 2}, {1, 5, 2, 2}, {1, 6, 2, 2}, {1, 6, 4, 2}, {1, 8, 4, 2}}
	if x.clustered = x.seed%3 == 0; x.clustered {
		shapes = []simShape{{3, 1, 2, 1}, {4, 1, 2, 1}, {4, 1, 2, 2}, {5, 1, 2, 2}, {3, 2, 2, 1}, {3, 2, 2, 2}, {3, 2, 4, 2}}
	}
	x.createShape(shapes[x.rng.IntN(len(shapes))])
}

func (x *disaster) createShape(s simShape) {
	x.profile, x.written = erasure.Profile{Data: uint8(s.data), Parity: uint8(s.parity)}, map[string]bool{}
	x.tracef("%d nodes with %d drives each, profile %v", s.nodes, s.drives, x.profile)
	for range s.nodes {
		x.addMachine(s.drives)
	}
	first := x.machines[0]
	if x.clustered {
		x.count("cluster")
		x.launch(first, "--expect", fmt.Sprint(s.nodes))
		<-first.process.started
	} else {
		x.count("standalone")
	}
	x.start(x.machines...)
	time.Sleep(5 * time.Second)
	for _, m := range x.machines {
		x.awaitWrites(m)
	}
	x.put(plainBucket, nil)
	x.put(lockedBucket, nil, "X-Amz-Bucket-Object-Lock-Enabled", "true")
	var list adminapi.DriveList
	x.admin(first, &list, "drive", "list")
	for _, m := range x.machines {
		for _, path := range m.paths {
			i := slices.IndexFunc(list.Drives, func(d adminapi.DriveStatus) bool { return d.Path == path && d.Number != nil })
			if i < 0 {
				x.failf("%s is not listed as a drive", path)
				return
			}
			x.disks = append(x.disks, &simDisk{machine: m, num: uint16(*list.Drives[i].Number), path: path, at: path})
		}
	}
}

// awaitWrites waits for up to 30 seconds until a machine accepts writes. A new cluster has no layout
// until gossip has reported all of its nodes.
func (x *disaster) awaitWrites(m *simMachine) {
	for range 30 {
		if _, _, err := x.request(m, http.MethodGet, "-/ready?writes", nil); err == nil {
			return
		}
		time.Sleep(time.Second)
	}
	x.failf("%s does not accept writes after the start", m.name)
}

// put sends a PUT that must succeed, and returns the ID of the new version.
func (x *disaster) put(path string, body []byte, header ...string) string {
	response, _, err := x.request(x.anyMachine(), http.MethodPut, path, body, header...)
	if err != nil {
		x.failf("PUT %s: %v", path, err)
		return ""
	}
	return response.Header.Get("X-Amz-Version-Id")
}

func etagOf(data []byte) string {
	sum := md5.Sum(data)
	return hex.EncodeToString(sum[:])
}

// write overwrites, creates or deletes n different keys.
func (x *disaster) write(n int) {
	for _, i := range x.rng.Perm(disasterKeys)[:n] {
		if x.failed() {
			return
		}
		// The sizes select full copies, inline shards, packed shards and several chunks.
		body := make([]byte, []int{100, 20 << 10, 70 << 10, simChunkSize * 9 / 4}[x.rng.IntN(4)])
		_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, x.seed, len(x.written)))).Read(body) // It never fails.
		v := &simVersion{bucket: plainBucket, key: fmt.Sprintf("key-%02d", i), etag: etagOf(body)}
		old := slices.IndexFunc(x.versions, func(other *simVersion) bool { return other.key == v.key })
		switch {
		case i < lockedKeys:
			v.bucket, old = lockedBucket, -1
			v.id = x.put(v.bucket+"/"+v.key, body, "Content-MD5", base64.StdEncoding.EncodeToString(must(hex.DecodeString(v.etag))),
				"X-Amz-Object-Lock-Mode", "COMPLIANCE",
				"X-Amz-Object-Lock-Retain-Until-Date", time.Now().AddDate(7, 0, 0).UTC().Format(time.RFC3339))
		case old >= 0 && x.rng.IntN(5) == 0:
			v.etag = ""
			if _, _, err := x.request(x.anyMachine(), http.MethodDelete, v.bucket+"/"+v.key, nil); err != nil {
				x.failf("deleting %s: %v", v.key, err)
			}
		default:
			x.put(v.bucket+"/"+v.key, body)
		}
		if x.written[v.etag] = true; old >= 0 {
			x.versions[old] = v
		} else {
			x.versions = append(x.versions, v)
		}
	}
}

// strike fills the store, damages it, and starts the remaining servers.
func (x *disaster) strike() {
	// On nearly full drives, the writes just fit. The failures, the power cut and the restart then
	// happen below the reserve. The operator adds space before consulting the doctor.
	const reserve = 1 << 30
	nearlyFull := *flagNearlyFull || x.seed%4 == 0
	if nearlyFull {
		x.count("nearly full")
		x.fs.free.Store(reserve + 64<<20)
		defer func() {
			x.fs.free.Store(0)
			time.Sleep(12 * time.Second)
		}()
	}
	x.write(disasterKeys * 2 / 3)
	if len(must(filepath.Glob(filepath.Join(x.root, "n*/d*/shards/*.pack")))) > 0 {
		x.count("packs")
	}
	time.Sleep(12 * time.Second) // The drives record each other's progress every ten seconds.
	disks := slices.Clone(x.disks)
	x.rng.Shuffle(len(disks), func(i, j int) { disks[i], disks[j] = disks[j], disks[i] })
	// The survivor stays online, so that a rollback has a witness.
	survivor, absent, victims := disks[0], disks[1], disks[2:]
	healed, snapshot := x.takeInventory(), filepath.Join(x.root, "snapshot")
	check(os.CopyFS(snapshot, os.DirFS(victims[0].path)))
	rolledBack := victims[0]
	x.restart()

	if x.rng.IntN(3) > 0 {
		x.admin(survivor.machine, new(adminapi.HealStatus), "heal", "pause")
	}
	if absent.damaged = x.rng.IntN(3) > 0; absent.damaged {
		x.disconnect(absent)
		time.Sleep(12 * time.Second)
		x.count("writes missed")
	}
	x.write(disasterKeys / 2)
	time.Sleep(12 * time.Second)
	if absent.damaged && x.rng.IntN(2) == 0 {
		x.reconnect(absent)
		time.Sleep(12 * time.Second)
	}
	x.rot(disks)
	x.checkSafety(healed, nil, absent)
	beforeFailures := x.takeInventory().only(x.disks, (*simDisk).online)

	if nearlyFull {
		x.fs.free.Store(reserve - 64<<20)
	}
	victims = append(victims, absent)
	failures := min(len(victims), x.rng.IntN(int(x.profile.Parity)+3))
	for i, d := range victims[:failures] {
		if d.dead {
			continue
		}
		switch fate := x.rng.IntN(6); {
		case fate < 2 && d.machine != survivor.machine:
			x.killNode(d.machine)
		case fate == 2:
			x.disconnect(d)
		default:
			x.killDisk(d)
		}
		if i == 0 {
			time.Sleep(12 * time.Second)
			x.checkSafety(healed, beforeFailures.only(x.disks, func(d *simDisk) bool { return !d.online() }), absent)
		}
	}
	time.Sleep(12 * time.Second)
	x.checkReads()
	x.halt()
	if d := rolledBack; d.dead && d.at == "" && x.rng.IntN(3) > 0 {
		x.tracef("drive %d is restored from a snapshot", d.num)
		x.count("drive rolled back")
		check(os.RemoveAll(d.path))
		check(os.Rename(snapshot, d.path))
		d.at = d.path
	}
	x.assess()
	x.checkSalvage()
	x.restart()
	x.checkRollback(rolledBack)
	x.checkReads()
}

// assess records which data exists after the disaster, and whether the store must lose none.
func (x *disaster) assess() {
	x.stock = x.takeInventory()
	faulty, permanent := 0, len(x.rotted) > 0
	for _, d := range x.disks {
		if permanent = permanent || d.dead; d.dead || d.damaged {
			faulty++
		}
	}
	x.tolerable = !permanent || faulty <= int(x.profile.Parity)
	outlook := map[bool]string{true: "within tolerance", false: "beyond tolerance"}[x.tolerable]
	x.tracef("the disaster is %s", outlook)
	x.count(outlook)
}

// unplug takes a disk out of its machine. Its mount point is left empty, or disappears.
func (x *disaster) unplug(d *simDisk) {
	if d.at != d.path {
		return
	}
	synctest.Wait()
	x.fs.remount(d.path, x.rng)
	d.at = filepath.Join(x.root, fmt.Sprint("old-disk-", d.num))
	check(os.Rename(d.path, d.at))
	if x.rng.IntN(2) == 0 {
		check(os.Mkdir(d.path, 0o700))
	}
}

func (x *disaster) powerOff(m *simMachine) {
	x.cutPower(m)
	x.stop(m)
	m.off = true
}

// disconnect takes a disk offline temporarily, along with its node if that has no other drive.
func (x *disaster) disconnect(d *simDisk) {
	switch {
	case d.machine.off || d.at != d.path:
	case len(d.machine.paths) == 1:
		x.tracef("%s with drive %d goes offline", d.machine.name, d.num)
		x.count("node offline")
		x.powerOff(d.machine)
	default:
		x.tracef("drive %d goes offline", d.num)
		x.count("drive offline")
		x.unplug(d)
	}
}

// reconnect undoes disconnect, and reports whether the disk was offline.
func (x *disaster) reconnect(d *simDisk) bool {
	if d.dead || d.at == d.path && !d.machine.off {
		return false
	}
	x.tracef("drive %d returns", d.num)
	if d.at != d.path {
		synctest.Wait()
		check(os.RemoveAll(d.path))
		check(os.Rename(d.at, d.path))
		d.at = d.path
	}
	d.machine.off = false
	x.start(d.machine)
	return true
}

// killDisk makes a disk fail permanently. Some failed disks stay readable.
func (x *disaster) killDisk(d *simDisk) {
	if d.dead {
		return
	}
	x.unplug(d)
	fate := "drive failed"
	if d.dead = true; x.rng.IntN(2) == 0 {
		check(os.RemoveAll(d.at))
		fate, d.at = "drive destroyed", ""
	}
	x.tracef("%s: %d", fate, d.num)
	x.count(fate)
}

func (x *disaster) killNode(m *simMachine) {
	x.tracef("%s dies", m.name)
	x.count("node dead")
	x.powerOff(m)
	for _, d := range x.disks {
		if d.machine == m {
			x.killDisk(d)
		}
	}
}

// rot corrupts most shard files of no drive, of one, or of more than the profile tolerates.
func (x *disaster) rot(disks []*simDisk) {
	const headerSize = 4096
	drives := []int{0, 0, 0, 1, 1, int(x.profile.Parity) + 1}[x.rng.IntN(6)]
	from := x.rng.IntN(2) * headerSize
	synctest.Wait()
	for _, i := range x.rng.Perm(len(disks))[:drives] {
		d, spared := disks[i], x.rng.IntN(4)
		for n, shard := range shardtest.OnDisk(d.at) {
			if n%4 == spared {
				continue
			}
			data := must(shard.Read())
			first, end := from, len(data)
			if shard.Packed { // The header is at the end of the entry.
				first, end = 0, max(len(data)-from, 1)
			}
			for offset := first; offset < end; offset += 512 {
				data[offset] ^= 0x10
			}
			check(shard.Write(data))
			x.rotted[sha256.Sum256(data)], d.damaged = true, true
		}
		x.tracef("drive %d rots from offset %d", d.num, from)
	}
	scrub := x.rng.IntN(2) == 0
	if len(x.rotted) == 0 {
		return
	}
	x.count("bit rot")
	if x.rotKnown = scrub; scrub {
		x.admin(x.anyMachine(), new(adminapi.ScrubReport), "scrub", "start")
		time.Sleep(12 * time.Second)
	}
}

// rewrite checks that every key is writable, and that the store then stays healthy.
func (x *disaster) rewrite() {
	before := maps.Clone(x.written)
	x.write(disasterKeys)
	for i, r := range x.readAll() {
		if v := x.versions[i]; !before[v.etag] && (r.err != nil || r.etag != v.etag) {
			x.failf("%v has ETag %q (%v) after it was rewritten", v, r.etag, r.err)
		}
	}
	x.restart()
	x.followDoctor()
	x.checkHealthy()
}
