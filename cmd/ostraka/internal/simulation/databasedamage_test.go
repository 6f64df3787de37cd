//go:build linux || darwin

package simulation

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/doctor"
)

// These are the parts of a metadata database that the tests of this file destroy.
const (
	damagedRecords = "damaged records"
	damagedVoter   = "damaged voter"
	damagedLog     = "damaged log"
)

// TestSimDatabaseDamage damages the database of a random drive, which must be rebuilt in place without an
// operator. The power fails after each step of the rebuild. Every third seed is a cluster. In another
// third, a second drive has failed earlier, and the profile is 3+3, which can write without both.
func TestSimDatabaseDamage(t *testing.T) {
	skipIfShort(t)
	expected := []string{"standalone", "cluster", damagedRecords, damagedVoter, damagedLog, "second failed drive", "power cut in a rebuild"}
	simulateSeeds(t, expected, func(x *disaster) {
		x.tolerable = true
		x.steady = true
		crashes := new(stepCrashes)
		create := x.create
		hasSecondFailure := x.seed%6 >= 4
		if hasSecondFailure {
			create = func() { x.createShape(simShape{1, 6, 3, 3}) }
		}
		strike := func() {
			order := x.rng.Perm(len(x.disks))
			d := x.disks[order[0]]
			if hasSecondFailure {
				x.count("second failed drive")
				x.killDisk(x.disks[order[1]])
				time.Sleep(5 * time.Minute) // If the drive was a voter, another one takes its vote.
			}
			// Seeds 1 to 3 damage each part once, and the part of the cluster's seed changes in each round.
			parts := []string{damagedRecords, damagedVoter, damagedLog}
			x.damageAndAwaitRebuild(d, parts[(x.seed+(x.seed-1)/3)%3], crashes)
		}
		x.runSteps(func() { crashes.install(x) }, create, x.fillTables, strike, x.followDoctor, x.checkAllVersions)
	})
}

// Each node has a single drive with a Raft voter. The first node has no --join addresses.
func TestSimOnlyDriveOfANodeIsRebuiltInPlace(t *testing.T) {
	skipIfShort(t)
	simulateDamagedCluster(t, func(x *disaster) {
		crashes := new(stepCrashes)
		steps := []func(){func() { crashes.install(x) }, x.createThreeNodes, x.fillTables}
		for i, part := range []string{damagedLog, damagedVoter, damagedRecords} {
			steps = append(steps, func() { x.damageAndAwaitRebuild(x.disks[i], part, crashes) }, x.followDoctor)
		}
		// The control plane and all objects must survive the loss of a node again.
		loseNode := func() {
			x.powerOff(x.machines[x.rng.IntN(len(x.machines))])
			time.Sleep(20 * time.Second)
			x.put("another-bucket", nil)
		}
		x.runSteps(append(steps, loseNode, x.checkAllVersions)...)
	})
}

// All drives have lost some rows, but each row has survived on one of them.
func TestSimRepairOfACluster(t *testing.T) {
	skipIfShort(t)
	simulateDamagedCluster(t, func(x *disaster) {
		strike := func() {
			x.stop(x.machines...)
			x.damageDatabase(x.disks[0], damagedRecords)
			x.damageDatabase(x.disks[1], damagedRecords)
			x.damageDatabase(x.disks[1], damagedVoter)
			x.damageDatabase(x.disks[2], damagedLog)
			x.start(x.machines[0])
			x.wantRepairRefused(x.readableDrives(), "nothing was repaired")
			x.stop(x.machines...)
			x.wantRepairRefused(x.readableDrives()[:2], "of node n3")

			// A network file system can hide the lock of a running node.
			listener := must(x.network.newHost(x.machines[1].ip).Listen("tcp", x.machines[1].ip.String()+":7000"))
			x.wantRepairRefused(x.readableDrives(), "accepts connections at 127.0.0.2:7000")
			check(listener.Close())
		}
		repair := func() {
			_, advice, _ := x.command(x.machines[0], append([]string{"doctor"}, x.readableDrives()...)...)
			if !strings.Contains(advice, "ostraka repair "+x.root) {
				x.failf("the doctor does not advise a repair: %s", advice)
			}
			code, stdout, stderr := x.command(x.machines[0], append([]string{"repair", "--yes"}, x.readableDrives()...)...)
			if code != 0 || !strings.Contains(stdout, "recorded the loss 1") {
				x.failf("the repair exits with %d: %s%s", code, stdout, stderr)
			}
			x.restart()
		}
		x.runSteps(x.createThreeNodes, x.fillTables, strike, repair, x.checkAllVersions, x.followDoctor, x.rewrite, x.checkAllVersions)
	})
}

// Two of three drives have damaged records, so neither can be rebuilt. The running nodes must say so.
func TestDoctorOfAClusterAdvisesTheRepair(t *testing.T) {
	simulateDamagedCluster(t, func(x *disaster) {
		strike := func() {
			x.admin(x.anyMachine(), new(adminapi.HealStatus), "heal", "pause")
			x.stop(x.machines...)
			x.damageDatabase(x.disks[0], damagedRecords)
			x.damageDatabase(x.disks[1], damagedRecords)
			x.restart()
			x.admin(x.anyMachine(), new(adminapi.ScrubReport), "scrub", "start")
			x.checkReads()
			time.Sleep(30 * time.Second)
			x.admin(x.anyMachine(), new(adminapi.HealStatus), "heal", "resume")
			time.Sleep(90 * time.Second)

			diagnosis, text := x.consultAt(x.machines[2])
			advisesRepair := func(f doctor.Finding) bool {
				steps := f.Branches[len(f.Branches)-1].Steps
				return f.Code == doctor.DatabaseDamaged && len(steps) == 3 && steps[1].Shell() == "ostraka repair "+doctor.AllDrives
			}
			if !slices.ContainsFunc(diagnosis.Findings, advisesRepair) {
				x.failf("the doctor does not advise a repair: %s", text)
			}
		}
		x.runSteps(x.createThreeNodes, x.fillTables, strike)
	})
}

// simulateDamagedCluster calls run in virtual time, with a random seed unless -seed is set.
func simulateDamagedCluster(t *testing.T, run func(*disaster)) {
	seed := *flagSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("seed %d", seed)
	x := &disaster{seed: seed, steady: true, tolerable: true, salvaged: map[string]bool{}}
	x.root = simRoot(t, seed)
	x.rng = rand.New(rand.NewPCG(seed, 11))
	x.clustered = true
	if *flagServerLog {
		x.serverLog = os.Stdout
	}
	simulate(t, func() { run(x) })
	if len(x.problems) > 0 || *flagTrace {
		t.Log(x.trace.String())
	}
	for _, problem := range x.problems {
		t.Error(problem)
	}
}

func (x *disaster) createThreeNodes() {
	x.createShape(simShape{nodes: 3, drives: 1, data: 2, parity: 1})
}

// fillTables writes all keys, and moves their records from the logs to tables.
func (x *disaster) fillTables() {
	x.write(disasterKeys)
	time.Sleep(12 * time.Second)
	x.restart()
}

// damageDatabase destroys a part of the database on a stopped machine's disk.
func (x *disaster) damageDatabase(d *simDisk, part string) {
	x.tracef("drive %d gets %s", d.num, part)
	x.count(part)
	// These texts appear in the keys of objects, and in the IDs of voters and the names of buckets.
	texts := map[string][]string{damagedRecords: {"key-"}, damagedVoter: {"drive-", lockedBucket}}[part]
	damaged := false
	for _, path := range must(filepath.Glob(filepath.Join(d.at, "meta", "*"))) {
		var offsets []int
		switch ext := filepath.Ext(path); {
		case ext == ".log" && part == damagedLog:
			offsets = append(offsets, 20)
		case ext == ".sst" || ext == ".blob" && part == damagedVoter:
			for _, text := range texts {
				offsets = append(offsets, bytes.Index(must(os.ReadFile(path)), []byte(text)))
			}
		}
		for _, at := range offsets {
			if b := must(os.ReadFile(path)); at >= 0 && at < len(b) {
				copy(b[at:], "destroyed")
				check(os.WriteFile(path, b, 0o600))
				damaged = true
			}
		}
	}
	if !damaged {
		x.failf("drive %d has no file for %s", d.num, part)
	}
}

// damageAndAwaitRebuild damages a disk, and waits until it has a new drive whose replacement has ended. If
// another drive has failed, that replacement only has to start. It restarts the disk's machine after each
// power cut.
func (x *disaster) damageAndAwaitRebuild(d *simDisk, part string, crashes *stepCrashes) {
	x.stop(d.machine)
	if part != damagedLog { // The start moves the log to a table.
		x.start(d.machine)
		x.stop(d.machine)
	}
	x.damageDatabase(d, part)
	x.start(d.machine)
	if !d.machine.running() {
		x.failf("%s does not start with %s", d.machine.name, part)
		return
	}
	x.command(d.machine, "admin", "scrub", "start") // It fails if the machine has no drive in service.

	crashes.watch(d)
	defer crashes.watch(nil)
	for end := time.Now().Add(20 * time.Minute); !x.failed(); time.Sleep(time.Second) {
		synctest.Wait()
		id := disk.Inspect(x.fs.real, d.at).Identity
		switch {
		case crashes.happened():
			x.count("power cut in a rebuild")
			x.stop(d.machine)
			x.start(d.machine)
		case !d.machine.running():
			x.failf("%s has exited", d.machine.name)
		case id.Num != d.num && !id.Forming && !slices.Contains(id.Features.Mandatory, "adopt-shards"):
			d.num = id.Num
			return
		case time.Now().After(end):
			_, text := x.consultAt(d.machine)
			x.failf("drive %d has not been rebuilt: %s", d.num, text)
		}
	}
}

// stepCrashes cuts the power of a machine whenever the rebuild of its disk has reached a new step.
type stepCrashes struct {
	mu      sync.Mutex // guards the fields below
	disk    *simDisk   // nil if no rebuild is being watched
	seen    map[string]bool
	crashed bool
}

// install must be called before the servers start.
func (c *stepCrashes) install(x *disaster) {
	others := x.fs.beforeSync
	x.fs.beforeSync = func() {
		others()
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.disk == nil || c.crashed {
			return
		}
		step := rebuildStep(x, c.disk.at)
		if !c.seen[step] && len(c.seen) > 0 {
			x.tracef("power cut at %s", step)
			x.cutPower(c.disk.machine)
			c.crashed = true
		}
		c.seen[step] = true
	}
}

func (c *stepCrashes) watch(d *simDisk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disk = d
	c.seen = map[string]bool{}
}

// happened reports whether the power has failed since the last call.
func (c *stepCrashes) happened() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	crashed := c.crashed
	c.crashed = false
	return crashed
}

// rebuildStep describes how far the rebuild of the drive at path has come.
func rebuildStep(x *disaster, path string) string {
	id := disk.Inspect(x.fs.real, path).Identity
	exists := func(pattern string) bool { return len(must(filepath.Glob(filepath.Join(path, pattern)))) > 0 }
	nodeFile, _ := os.ReadFile(filepath.Join(path, disk.NodeFile)) // A standalone server has none.
	return fmt.Sprintf("drive %d, successor %v, retired %v, node file changed %v, old database %v, database %v, forming %v, features %v",
		id.Num, !id.Successor.IsZero(), id.Retired != "", len(nodeFile) > 0 && !bytes.Contains(nodeFile, []byte(id.Drive.String())),
		exists("meta/retired-*"), exists("meta/marker.manifest.*"), id.Forming, id.Features.Mandatory)
}

// checkAllVersions checks that every acknowledged version is readable.
func (x *disaster) checkAllVersions() {
	for i, r := range x.readAll() {
		if v := x.versions[i]; r.err != nil || r.etag != v.etag {
			x.failf("%v has ETag %q (%v)", v, r.etag, r.err)
		} else if v.etag != "" {
			x.count("version verified")
		}
	}
}

func (x *disaster) wantRepairRefused(drives []string, reason string) {
	code, stdout, stderr := x.command(x.machines[0], append([]string{"repair", "--yes"}, drives...)...)
	if code == 0 || !strings.Contains(stderr, reason) {
		x.failf("the repair exits with %d, want a refusal with %q: %s%s", code, reason, stdout, stderr)
	}
}
