//go:build linux || darwin

package simulation

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/livenesstest"
	"github.com/ostraka/ostraka/placement"
)

// The liveness phase starts a job on a healthy store, and injects faults that the erasure profile
// tolerates and that never end (livenesstables_test.go). No server is restarted to help the job along.
// The phase then checks that:
//
//   - Reads, writes and listings succeed through every node that has a quorum, without an operator.
//   - An operator who follows only the doctor reaches a healthy store in which every job has finished.

var flagStore = flag.String("store", "", "create only this kind of store in TestSimLiveness")

const (
	// requestPatience is how long after the faults requests may fail.
	requestPatience = 2 * time.Minute
	// slowHealRate is a heal limit at which a job takes tens of seconds.
	slowHealRate = "256KiB"
	// lastingBucket is a versioned bucket for the phase's own writes.
	lastingBucket = "lasting"
)

// livenessStore is a kind of store for TestSimLiveness.
type livenessStore struct {
	name   string
	shapes []simShape
	create func(*disaster, simShape)
}

// storeOf returns the kind of store for a seed. Of every nine seeds, three are standalone servers and
// three are plain clusters. The others get one of the remaining kinds each.
func storeOf(seed uint64) livenessStore {
	if i := slices.IndexFunc(livenessStores, func(s livenessStore) bool { return s.name == *flagStore }); i >= 0 {
		return livenessStores[i]
	}
	return livenessStores[[9]int{4, 1, 0, 1, 2, 0, 1, 3, 0}[seed%9]]
}

// TestSimLiveness runs the liveness phase on a new store, which is cheaper than after a disaster.
func TestSimLiveness(t *testing.T) {
	expected := []string{"struck during a sync", "struck during an epoch change", "requests verified"}
	for _, job := range livenessJobs {
		expected = append(expected, "job: "+job.name)
	}
	for _, fault := range lastingFaults {
		expected = append(expected, "lasting: "+fault.Name)
	}
	for _, store := range livenessStores {
		expected = append(expected, "store: "+store.name)
	}
	if *livenesstest.JobFlag != "" || *livenesstest.FaultFlag != "" || *flagStore != "" {
		expected = nil
	}
	simulateSeeds(t, expected, func(x *disaster) {
		store := storeOf(x.seed)
		x.clustered = store.name != "standalone"
		create := func() {
			x.count("store: " + store.name)
			store.create(x, store.shapes[x.rng.IntN(len(store.shapes))])
		}
		x.runSteps(create, func() { x.write(disasterKeys / 2) }, x.checkLiveness)
	})
}

// livenessJob is background work that must finish.
type livenessJob struct {
	name string
	// prepare sets the job up, and returns the arguments of the admin command that starts it. It
	// returns nil, and changes nothing, if the job does not fit the store.
	prepare func(*liveness) []string
}

// onset is the start of a lasting fault. Each function is optional.
type onset struct {
	// begin is called when all faults have been chosen, before the job starts.
	begin func()
	// strike is called at a random step of the job, usually inside a server's sync. It must not block,
	// and must not use the run's random numbers.
	strike func()
	// complete is called afterward by the main goroutine.
	complete func()
}

// liveness is the state of the liveness phase.
type liveness struct {
	*disaster
	layout *placement.Layout // the layout before the job
	parity int               // the fewest parity shards that any object has

	// The job sets these fields.
	newDisk  *simDisk          // the new disk of a replacement
	planned  *placement.Layout // the layout after the job, if it is a plan
	finished func() bool       // optional; a condition in addition to the doctor's verdict

	// The faults set these fields.
	lost      map[uint16]bool // the drives of layout that the operator will have to give up
	offline   map[uint16]bool // those of them that no node can reach
	full      *simDisk        // the disk that fills up, if any
	cut       [2]*simMachine  // the ends of the cut link, if any
	nodeFault bool            // A fault affects a whole machine.
	throttled bool            // The heal limit is set.

	ended      chan struct{} // closed at the end of the phase
	background sync.WaitGroup
}

// checkLiveness runs the liveness phase. All data of the store must be intact.
func (x *disaster) checkLiveness() {
	l := &liveness{disaster: x, parity: int(x.profile.Parity), ended: make(chan struct{}),
		lost: map[uint16]bool{}, offline: map[uint16]bool{}}
	defer l.background.Wait()
	defer close(l.ended)

	x.steady = true
	x.tolerable = true
	x.rejections = 0
	l.layout = x.readLayout()
	x.disks = nil
	x.learnDisks()
	x.put(lastingBucket, nil)
	x.put(lastingBucket+"?versioning", []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
	time.Sleep(consultWait)

	command := l.prepareJob()
	if command == nil || x.failed() {
		return
	}
	onsets := l.chooseFaults()
	if x.rng.IntN(2) == 0 {
		l.throttle()
	}
	for _, o := range onsets {
		if o.begin != nil {
			o.begin()
		}
	}
	l.startJob(command, onsets)
	for _, step := range []func(){l.awaitRequests, l.followDoctorToTheEnd, l.awaitRequests} {
		if !x.failed() {
			step()
		}
	}
}

func (l *liveness) prepareJob() (command []string) {
	order := l.rng.Perm(len(livenessJobs))
	// The first job is the replacement. It gets more runs, because few faults hit one of its batches.
	if l.clustered && l.rng.IntN(3) == 0 {
		order = slices.Insert(order, 0, 0)
	}
	for _, i := range order {
		job := livenessJobs[i]
		if !livenesstest.Selected(*livenesstest.JobFlag, job.name) {
			continue
		}
		if command = job.prepare(l); command != nil {
			l.tracef("job: %s", job.name)
			l.count("job: " + job.name)
			return command
		}
	}
	return nil
}

// chooseFaults chooses up to two faults.
func (l *liveness) chooseFaults() (onsets []*onset) {
	livenesstest.Draw(l.rng, lastingFaults, func(fault livenesstest.Fault[*onset]) bool {
		o := fault.Inject(l)
		if o == nil {
			return false
		}
		l.tracef("lasting: %s", fault.Name)
		l.count("lasting: " + fault.Name)
		onsets = append(onsets, o)
		return true
	})
	return onsets
}

// throttle sets a heal limit, so that time passes during jobs and repairs.
func (l *liveness) throttle() {
	if !l.throttled {
		l.throttled = true
		l.admin(l.anyMachine(), new(adminapi.HealStatus), "heal", "limit", slowHealRate)
	}
}

// startJob runs the job's command, and starts the faults at a random sync or after a random time.
// Computation takes no virtual time, so only a sync can interrupt a membership change.
func (l *liveness) startJob(command []string, onsets []*onset) {
	const mostSyncs = 200
	syncs := int64(math.Pow(mostSyncs, math.Sqrt(l.rng.Float64())))
	delay := time.Duration(l.rng.Int64N(int64(10 * time.Second)))
	m := l.anyMachine()

	// Partitions are blocked during only a few syncs, so half of the replacements and plans aim at those.
	situation := "struck during a sync"
	var counts func() bool
	if (l.newDisk != nil || l.planned != nil) && l.rng.IntN(2) == 0 {
		const mostSyncsOfAChange = 12
		situation = "struck during an epoch change"
		counts = isSwitchingEpochs
		syncs = 1 + l.rng.Int64N(mostSyncsOfAChange)
	}

	var faultsBegan atomic.Bool // The first fault can fail the command before struck is closed.
	struck := make(chan struct{})
	strike := sync.OnceFunc(func() {
		faultsBegan.Store(true)
		for _, o := range onsets {
			if o.strike != nil {
				o.strike()
			}
		}
		close(struck)
	})
	l.fs.atSync(syncs, counts, func() {
		l.count(situation)
		l.tracef("%s", situation)
		strike()
	})
	timer := time.AfterFunc(delay, strike)
	defer timer.Stop()

	var starting sync.WaitGroup
	defer starting.Wait()
	starting.Go(func() {
		code, _, stderr := l.command(m, append([]string{"admin"}, command...)...)
		l.tracef("ostraka admin %s: exit code %d: %s", strings.Join(command, " "), code, stderr)
		if code != 0 && !faultsBegan.Load() {
			l.failf("`ostraka admin %s` fails before any fault: %s", strings.Join(command, " "), stderr)
		}
		if code != 0 {
			l.finished = nil // The job may not have started.
		}
	})
	<-struck
	l.fs.atSync(0, nil, nil)
	l.tracef("the faults strike, at sync %d or after %v", syncs, delay)
	if d := l.newDisk; d != nil {
		if identity := disk.Inspect(l.fs.real, d.path).Identity; identity != nil {
			d.num = identity.Num
		}
	}
	for _, o := range onsets {
		if o.complete != nil {
			o.complete()
		}
	}
}

// isSwitchingEpochs reports whether any server is in the part of a membership change that blocks
// partitions. That part logs nothing and usually takes no virtual time, so only its stack shows it.
func isSwitchingEpochs() bool {
	const function = "reconfig.(*swapRun).switchEpochs"
	for size := 1 << 20; ; size *= 2 {
		stacks := make([]byte, size)
		if n := runtime.Stack(stacks, true); n < size {
			return bytes.Contains(stacks[:n], []byte(function))
		}
	}
}

// readLayout reads the layout from the disks.
func (x *disaster) readLayout() *placement.Layout { return x.readState().Layout() }

// readState is like readLayout for the control plane's whole state.
func (x *disaster) readState() *cluster.State {
	synctest.Wait()
	var copies []cluster.DriveStore
	for _, dir := range x.readableDrives() {
		d := must(disk.OpenReadOnly(x.fs.real, dir, disk.Options{}))
		defer func() { check(d.Close()) }()
		if d.Database() != nil {
			copies = append(copies, cluster.DriveStore{KV: d.Database()})
		}
	}
	return must(cluster.ReadState(copies))
}

// learnDisks adds the drives that have no disk in x.disks yet. A disk without a number gets that of
// the drive at its path.
func (x *disaster) learnDisks() {
	var list adminapi.DriveList
	_, stdout, _ := x.command(x.anyMachine(), "admin", "drive", "list", "--json")
	_ = json.Unmarshal([]byte(stdout), &list) // The next call may reach a node that can respond.
	learn := func(num uint16, path string) {
		m := slices.IndexFunc(x.machines, func(m *simMachine) bool { return slices.Contains(m.paths, path) })
		if m < 0 || x.disk(num) != nil {
			return
		}
		if i := slices.IndexFunc(x.disks, func(d *simDisk) bool { return d.num == 0 && d.path == path }); i >= 0 {
			x.disks[i].num = num
			return
		}
		x.disks = append(x.disks, &simDisk{machine: x.machines[m], num: num, path: path, at: path})
	}
	for _, r := range list.Replacements {
		learn(r.New, r.Path)
	}
	for _, d := range list.Drives {
		if d.Number != nil && d.State != "retired" {
			learn(uint16(*d.Number), d.Path)
		}
	}
}

// runningMachines returns the machines whose server is running.
func (x *disaster) runningMachines() []*simMachine {
	return slices.DeleteFunc(slices.Clone(x.machines), func(m *simMachine) bool { return !m.running() })
}

// disksOf returns the disks that a machine has, or has had during the phase.
func (x *disaster) disksOf(m *simMachine) []*simDisk {
	return slices.DeleteFunc(slices.Clone(x.disks), func(d *simDisk) bool { return d.machine != m })
}

// everyPartition reports whether ok is true for the number of each partition's members that are
// among the given drives or disks.
func everyPartition(
	layout *placement.Layout, drives map[uint16]bool, disks []*simDisk, ok func(g placement.Group, affected int) bool,
) bool {
	drives = maps.Clone(drives)
	for _, d := range disks {
		drives[d.num] = true
	}
	for partition := range layout.Partitions() {
		g := layout.Group(partition)
		affected := slices.DeleteFunc(slices.Clone(g.Drives), func(num uint16) bool { return !drives[num] })
		if !ok(g, len(affected)) {
			return false
		}
	}
	return true
}

// tolerates reports whether every object survives the loss of the disks, and of those in l.lost.
func (l *liveness) tolerates(disks ...*simDisk) bool {
	return l.toleratesDuringPlan(disks) &&
		everyPartition(l.layout, l.lost, disks, func(_ placement.Group, lost int) bool { return lost <= l.parity })
}

// takeOffline records that the disks will be offline permanently.
func (l *liveness) takeOffline(disks ...*simDisk) {
	for _, d := range disks {
		l.lost[d.num] = true
		l.offline[d.num] = true
	}
}

// hasQuorum reports whether a machine can reach a write quorum of every partition. A replacement's
// new drive does not count, and neither do the given disks. A plan can move a quorum to those disks,
// or to the other end of a cut link.
func (l *liveness) hasQuorum(m *simMachine, unreachable ...*simDisk) bool {
	if i := slices.Index(l.cut[:], m); i >= 0 {
		unreachable = append(unreachable, l.disksOf(l.cut[1-i])...)
	}
	enough := func(g placement.Group, offline int) bool { return len(g.Drives)-offline >= g.Quorum.W }
	if (l.planned != nil || l.full != nil) && unreachable != nil && !everyPartition(l.readLayout(), l.offline, unreachable, enough) {
		return false
	}
	return everyPartition(l.layout, l.offline, unreachable, enough)
}

// planLacksQuorum reports whether the plan gives a partition too few online members for a write quorum.
// A zone can gain a member, for example, and then fail. That partition is unavailable until the
// operator acts: its membership change is blocked, or has finished just before the failure.
func (l *liveness) planLacksQuorum() bool {
	return l.planned != nil && l.lacksQuorum(l.planned)
}

// lacksQuorum reports whether a partition of the layout has too few online members for a write quorum.
func (l *liveness) lacksQuorum(layout *placement.Layout) bool {
	enough := func(g placement.Group, offline int) bool { return len(g.Drives)-offline >= g.Quorum.W }
	return !everyPartition(layout, l.offline, nil, enough)
}

// reportsBlockedPartitions reports whether the doctor finds blocked partitions on a machine.
func (l *liveness) reportsBlockedPartitions(m *simMachine) bool {
	diagnosis, _ := l.consultAt(m)
	return slices.ContainsFunc(diagnosis.Findings, func(f doctor.Finding) bool { return f.Code == doctor.PartitionsBlocked })
}

// awaitRequests checks that requests succeed through every node that has a quorum.
func (l *liveness) awaitRequests() {
	deadline := time.Now().Add(requestPatience)
	time.Sleep(consultWait)
	for _, m := range l.runningMachines() {
		if !l.hasQuorum(m) {
			continue
		}
		err := l.tryRequests(m, quorumGaps{})
		for err != nil && time.Now().Before(deadline) {
			l.tracef("%s: %v", m.name, err)
			time.Sleep(2 * consultWait)
			err = l.tryRequests(m, quorumGaps{})
		}
		if err != nil && !l.hasQuorum(m) {
			continue // The plan has moved partitions since the first request.
		}
		if err != nil && l.planLacksQuorum() && l.reportsBlockedPartitions(m) {
			l.count("plan without a quorum")
			continue
		}
		if err != nil && l.planLacksQuorum() && l.lacksQuorum(l.readLayout()) {
			// A write quorum had installed the epoch before the drives failed, so it was published.
			l.count("quorum lost after a switch")
			err = l.tryRequests(m, quorumGaps{state: l.readState(), offline: l.offline})
		}
		if err != nil {
			l.failf("%s has a quorum, but requests still fail: %v", m.name, err)
			return
		}
		l.count("requests verified")
	}
}

// quorumGaps decides which requests may fail because their partitions have too few online members. The
// zero value excuses none.
type quorumGaps struct {
	state   *cluster.State
	offline map[uint16]bool
}

// excusesKey reports whether the key's partition is missing the quorum for a read or a write.
func (q quorumGaps) excusesKey(bucket, key string, isWrite bool) bool {
	if q.state == nil {
		return false
	}
	b, _ := q.state.Bucket(bucket)
	g := q.state.Layout().Group(q.state.Layout().PartitionOf(b.ID, []byte(key)))
	online := len(slices.DeleteFunc(slices.Clone(g.Drives), func(num uint16) bool { return q.offline[num] }))
	return online < g.Quorum.R || isWrite && online < g.Quorum.W
}

// excusesListing reports whether any partition is missing a read quorum.
func (q quorumGaps) excusesListing() bool {
	enough := func(g placement.Group, offline int) bool { return len(g.Drives)-offline >= g.Quorum.R }
	return q.state != nil && !everyPartition(q.state.Layout(), q.offline, nil, enough)
}

// tryRequests lists, reads and writes through one machine. It returns the failures that gaps does not
// excuse. A wrong result fails the run.
func (l *liveness) tryRequests(m *simMachine, gaps quorumGaps) (err error) {
	_, listing, listErr := l.request(m, http.MethodGet, plainBucket+"?list-type=2", nil)
	if listErr != nil && !gaps.excusesListing() {
		return fmt.Errorf("listing: %w", listErr)
	}
	for _, v := range l.versions {
		listed := strings.Contains(string(listing), "<Key>"+v.key+"</Key>")
		if listErr == nil && v.bucket == plainBucket && listed != (v.etag != "") {
			l.failf("%v is listed by %s: %v", v, m.name, listed)
		}
	}
	for i, r := range l.readAllThrough(func() *simMachine { return m }) {
		if v := l.versions[i]; r.err != nil {
			if !gaps.excusesKey(v.bucket, v.key, false) {
				err = errors.Join(err, fmt.Errorf("reading %v: %w", v, r.err))
			}
		} else if r.etag != v.etag {
			l.failf("%v has ETag %q on %s", v, r.etag, m.name)
		} else {
			l.count("version verified")
		}
	}
	if l.fs.fullDir.Load() != nil && !l.hasQuorum(m, l.full) {
		return err // A full drive accepts no new data.
	}
	// Full copies survive the removal of a node, even if they were written without a spare shard.
	for i := range 4 {
		key := fmt.Sprint("probe-", i)
		response, _, failure := l.request(m, http.MethodPut, lastingBucket+"/"+key, []byte(m.name))
		if response != nil && response.StatusCode == http.StatusInsufficientStorage && l.fullDriveEndsRedundancy(lastingBucket, key) {
			continue
		}
		if failure != nil && !gaps.excusesKey(lastingBucket, key, true) {
			return fmt.Errorf("writing: %w", failure)
		}
	}
	return err
}

// fullDriveEndsRedundancy reports whether a key's partition has the full drive, and too little parity to
// survive another failure without it.
func (l *liveness) fullDriveEndsRedundancy(bucket, key string) bool {
	if l.fs.fullDir.Load() == nil {
		return false
	}
	state := l.readState()
	b, _ := state.Bucket(bucket)
	group := state.Layout().Group(state.Layout().PartitionOf(b.ID, []byte(key)))
	return slices.Contains(group.Drives, l.full.num) && placement.FullLimit(group.Profile) == 1
}

// followDoctorToTheEnd follows the doctor's advice until no node has any left. It consults every node,
// because the ends of a cut link see other problems than the remaining nodes.
func (l *liveness) followDoctorToTheEnd() {
	previous := ""
	acted := time.Now()
	for actions := 0; !l.failed(); {
		l.learnDisks()
		pending, followed := l.consultAll()
		if pending == "" && l.finished != nil && !l.finished() {
			pending = "the doctor has no advice, but the job has not finished"
		}
		if pending != previous {
			l.tracef("doctor: %s", pending)
		}
		previous = pending
		switch {
		case pending == "":
			clear(l.offline)
			l.cut = [2]*simMachine{}
			return
		case actions == maxActions || time.Since(acted) > maxWaiting:
			_, status, _ := l.command(l.anyMachine(), "admin", "heal", "status")
			l.failf("no progress under lasting faults after %d actions: %s\n%s", actions, pending, status)
		case followed:
			actions++
			acted = time.Now()
		}
		time.Sleep(min(consultWait+time.Since(acted)/4, time.Minute))
	}
}

// consultAll consults the nodes until the operator can follow a finding. It returns the findings that
// show unfinished work.
func (l *liveness) consultAll() (pending string, followed bool) {
	for _, m := range l.runningMachines() {
		diagnosis, text := l.consultAt(m)
		unfinished := slices.ContainsFunc(diagnosis.Findings, func(f doctor.Finding) bool {
			return f.Severity != doctor.Info || f.Code == doctor.Repairing || f.Code == doctor.NotVerified
		})
		if !unfinished {
			continue
		}
		pending += "\n\t" + m.name + ":" + text
		if l.follow(diagnosis) {
			return pending, true
		}
	}
	return pending, false
}

// follow follows a diagnosis, and reports whether the operator has done anything. While a link is cut,
// its ends blame each other. The operator then waits for a finding that names the faulty node, cannot
// repair that node's network, and shuts it down.
func (l *liveness) follow(diagnosis doctor.Diagnosis) bool {
	culprit := l.cut[0]
	if culprit == nil || !culprit.running() {
		return l.followFirst(diagnosis)
	}
	namesCulprit := func(f doctor.Finding) bool {
		if f.Code == doctor.NodeUnreachable && l.isDrained(culprit) {
			return strings.Contains(strings.ToLower(f.Summary), "node "+culprit.name)
		}
		return slices.ContainsFunc(l.disksOf(culprit), func(d *simDisk) bool { return slices.Contains(f.Drives, d.num) })
	}
	if !slices.ContainsFunc(diagnosis.Findings, namesCulprit) {
		return false
	}
	l.tracef("operator: shuts down %s, whose link cannot be repaired", culprit.name)
	l.powerOff(culprit)
	time.Sleep(2 * consultWait)
	return true
}

// isDrained reports whether no partition uses a drive of the machine any longer. Findings can then
// name the node, but none of its drives.
func (l *liveness) isDrained(m *simMachine) bool {
	layout := l.readLayout()
	return !slices.ContainsFunc(l.disksOf(m), func(d *simDisk) bool { return len(layout.PartitionsOf(d.num)) > 0 })
}
