//go:build linux || darwin

package simulation

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/livenesstest"
)

// livenessStores are the kinds of stores that TestSimLiveness creates. See storeOf.
var livenessStores = []livenessStore{
	{"standalone", []simShape{{1, 1, 1, 0}, {1, 3, 2, 1}, {1, 4, 2, 1}, {1, 4, 2, 2}, {1, 5, 2, 2}, {1, 6, 4, 2}}, (*disaster).createShape},
	{"cluster", []simShape{{3, 1, 2, 1}, {4, 1, 2, 1}, {3, 2, 2, 1}, {4, 1, 2, 2}, {3, 2, 4, 2}}, (*disaster).createShape},
	{"zones", []simShape{{3, 2, 2, 1}, {4, 1, 2, 1}, {5, 1, 2, 1}, {5, 1, 2, 2}}, (*disaster).createInZones},
	{"no-parity", []simShape{{1, 1, 1, 0}, {2, 1, 1, 0}, {3, 1, 1, 0}}, (*disaster).createShape},
	{"widened", []simShape{{3, 1, 2, 1}, {4, 1, 2, 1}, {4, 1, 2, 2}}, (*disaster).createWidened},
}

func (x *disaster) createInZones(shape simShape) {
	x.zones = 3
	x.createShape(shape)
}

// livenessJobs are the jobs of the liveness phase. A run starts one of them.
var livenessJobs = []livenessJob{
	{"replacement", (*liveness).prepareReplacement},
	{"added-node", (*liveness).prepareAddedNode},
	{"drain", (*liveness).prepareDrain},
	{"widening", (*liveness).prepareWidening},
	{"re-encoding", (*liveness).prepareReencoding},
	{"check", (*liveness).prepareCheck},
}

// lastingFaults are the faults of the liveness phase. A run has one or two of them. A fault's method
// only selects its victims, before the job starts, and returns the fault's onset.
var lastingFaults = livenesstest.Faults[*onset](livenesstest.Exemptions{
	"passing-errors": "The simulator does not model the page cache after a failed sync.",
	"passing-hang":   "The simulator has no links to its drives, so it cannot delay a drive's requests.",
})

func (*liveness) PassWriteErrors() *onset { panic("exempt") }
func (*liveness) PassHang() *onset        { panic("exempt") }

// prepareReplacement destroys a disk, and mounts an empty one in its place.
func (l *liveness) prepareReplacement() []string {
	if l.parity == 0 {
		return nil
	}
	old := l.disks[l.rng.IntN(len(l.disks))]
	l.killDisk(old)
	l.takeOffline(old)
	time.Sleep(12 * time.Second)
	check(os.MkdirAll(old.path, 0o700))
	time.Sleep(2 * time.Second)

	l.newDisk = &simDisk{machine: old.machine, path: old.path, at: old.path}
	l.disks = append(l.disks, l.newDisk)
	return []string{"drive", "replace", old.path, "--old", fmt.Sprint(old.num), "--yes", "--no-wait"}
}

// planLayout previews a plan, and returns the command that applies it.
func (l *liveness) planLayout(flags ...string) []string {
	var plan adminapi.PlanReport
	l.admin(l.anyMachine(), &plan, append([]string{"layout", "plan"}, flags...)...)
	return append([]string{"layout", "apply", plan.Number}, flags...)
}

// prepareReencoding adds a parity shard to the profile, and pauses the re-encoding that follows.
func (l *liveness) prepareReencoding() []string {
	wider := erasure.Profile{Data: l.profile.Data, Parity: l.profile.Parity + 1}
	if len(l.disks) < wider.N() {
		return nil
	}
	l.throttle()
	command := l.planLayout("--profile", wider.String())
	if code, _, stderr := l.command(l.anyMachine(), slices.Concat([]string{"admin"}, command, []string{"--wait"})...); code != 0 {
		l.failf("widening to %v fails: %s", wider, stderr)
	}
	l.admin(l.anyMachine(), new(adminapi.HealStatus), "heal", "pause")
	time.Sleep(2 * time.Second)
	l.profile = wider
	l.layout = l.readLayout()
	return []string{"heal", "resume"}
}

func (l *liveness) prepareCheck() []string {
	prepared := time.Now()
	l.finished = func() bool {
		var status adminapi.HealStatus
		l.admin(l.anyMachine(), &status, "heal", "status")
		return status.VerifiedFrom != nil && !status.VerifiedFrom.Before(prepared)
	}
	return []string{"heal", "start"}
}

// chooseNode returns a machine whose loss the cluster tolerates, or nil. A run loses at most one.
func (l *liveness) chooseNode() *simMachine {
	candidates := l.runningMachines()
	if l.nodeFault || len(candidates) < 3 {
		return nil
	}
	for _, i := range l.rng.Perm(len(candidates)) {
		if m := candidates[i]; l.tolerates(l.disksOf(m)...) {
			l.nodeFault = true
			return m
		}
	}
	return nil
}

func (l *liveness) StopNode(silent bool) *onset {
	m := l.chooseNode()
	if m == nil {
		return nil
	}
	l.takeOffline(l.disksOf(m)...)
	return &onset{
		strike: func() {
			if silent {
				l.network.silence(m.ip)
			}
			l.cutPower(m)
		},
		complete: func() { l.killNode(m) },
	}
}

func (l *liveness) StopZone() *onset {
	if l.zones == 0 || l.nodeFault {
		return nil
	}
	zone := l.anyMachine().zone
	machines := slices.DeleteFunc(l.runningMachines(), func(m *simMachine) bool { return m.zone != zone })
	disks := slices.DeleteFunc(slices.Clone(l.disks), func(d *simDisk) bool { return d.machine.zone != zone })
	if !l.tolerates(disks...) {
		return nil
	}
	l.nodeFault = true
	l.takeOffline(disks...)
	return &onset{
		strike: func() { l.cutPower(machines...) },
		complete: func() {
			for _, m := range machines {
				l.killNode(m)
			}
		},
	}
}

// CutLink cuts a link that the operator cannot repair. The operator is willing to give up the first
// node, but not the second.
func (l *liveness) CutLink() *onset {
	culprit := l.chooseNode()
	if culprit == nil {
		return nil
	}
	others := slices.DeleteFunc(l.runningMachines(), func(m *simMachine) bool { return m == culprit })
	peer := others[l.rng.IntN(len(others))]
	l.cut = [2]*simMachine{culprit, peer}
	for _, d := range l.disksOf(culprit) {
		l.lost[d.num] = true
	}
	return &onset{
		strike: func() { l.network.dropTraffic(culprit.ip, peer.ip) },
		complete: func() {
			l.tracef("the link from %s to %s is cut", culprit.name, peer.name)
			for _, d := range l.disksOf(culprit) {
				d.dead = true
			}
		},
	}
}

func (l *liveness) FailDrive() *onset {
	for _, i := range l.rng.Perm(len(l.disks)) {
		d := l.disks[i]
		if d != l.newDisk && !l.lost[d.num] && l.tolerates(d) && !l.nodeFault {
			l.takeOffline(d)
			l.nodeFault = l.clustered // The drive may be a voter, and the cluster may need the other two.
			return l.failDisk(d)
		}
	}
	return nil
}

func (l *liveness) failDisk(d *simDisk) *onset {
	return &onset{
		strike: func() { l.fs.fail(d.path) },
		complete: func() {
			l.tracef("the disk at %s fails", d.path)
			d.dead = true
		},
	}
}

// takeNewDisk returns the new disk of a replacement, unless another fault has taken it.
func (l *liveness) takeNewDisk() *simDisk {
	if l.newDisk == nil || l.newDisk.damaged {
		return nil
	}
	l.newDisk.damaged = true
	return l.newDisk
}

func (l *liveness) FailNewDisk() *onset {
	d := l.takeNewDisk()
	if d == nil {
		return nil
	}
	return l.failDisk(d)
}

func (l *liveness) UnmountNewDisk() *onset {
	// A restart would end the failure of another disk.
	if l.nodeFault || len(l.lost) > 1 {
		return nil
	}
	d := l.takeNewDisk()
	if d == nil {
		return nil
	}
	l.nodeFault = true
	l.throttle() // Otherwise the rebuild ends within a few syncs of the first vote.
	return &onset{
		strike: func() { l.cutPower(d.machine) },
		complete: func() {
			l.stop(d.machine)
			l.unplug(d)
			d.dead = true
			check(os.MkdirAll(d.path, 0o700))
			l.tracef("%s starts without its disk at %s", d.machine.name, d.path)
			wasMember := d.num != 0 && len(l.readLayout().PartitionsOf(d.num)) > 0
			l.start(d.machine)
			time.Sleep(20 * time.Second)
			if wasMember {
				l.checkFormattedOnce(d)
			}
		},
	}
}

// checkFormattedOnce checks that the mount point of an unmounted disk has not become the same drive.
func (l *liveness) checkFormattedOnce(d *simDisk) {
	first := disk.Inspect(l.fs.real, d.at).Identity
	second := disk.Inspect(l.fs.real, d.path).Identity
	if first != nil && second != nil && first.Drive == second.Drive {
		l.failf("drive %d was formatted twice", first.Num)
	}
}

func (l *liveness) WriteBusyKey() *onset {
	const key = lastingBucket + "/busy"
	l.throttle()
	for range 2 {
		l.put(key, make([]byte, 2*simChunkSize))
	}
	time.Sleep(2 * time.Second)
	machines := l.runningMachines()
	tags := l.rng.IntN(2) == 0
	write := func(m *simMachine, n int, previous string) (version string) {
		if tags {
			tagging := fmt.Appendf(nil, "<Tagging><TagSet><Tag><Key>n</Key><Value>%d</Value></Tag></TagSet></Tagging>", n)
			_, _, _ = l.request(m, http.MethodPut, key+"?tagging", tagging) // tryRequests checks that writes succeed.
			return ""
		}
		response, _, err := l.request(m, http.MethodPut, key, fmt.Append(nil, n))
		if err != nil {
			return previous
		}
		if previous != "" {
			_, _, _ = l.request(m, http.MethodDelete, key+"?versionId="+previous, nil)
		}
		return response.Header.Get("X-Amz-Version-Id")
	}
	writeForever := func() {
		// Prefer a machine that the other faults spare.
		m := machines[slices.IndexFunc(machines, func(m *simMachine) bool {
			return m == machines[len(machines)-1] || !slices.ContainsFunc(l.disksOf(m), func(d *simDisk) bool { return l.lost[d.num] })
		})]
		l.background.Go(func() {
			version := ""
			for n := 0; ; n++ {
				version = write(m, n, version)
				select {
				case <-l.ended:
					return
				case <-time.After(time.Second):
				}
			}
		})
	}
	return &onset{begin: writeForever}
}
