//go:build linux || darwin

package simulation

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/placement"
)

// This file has directed scenarios in which a drive fails or fills up during a plan. Like the other
// simulations of whole servers, those named TestSim… do not run under the race detector.

// simulateCluster runs the steps that build returns, on a cluster that the steps create.
func simulateCluster(t *testing.T, build func(*liveness) []func()) {
	const seed = 1
	x := &disaster{seed: seed, steady: true, tolerable: true, salvaged: map[string]bool{}}
	x.root = simRoot(t, seed)
	x.rng = rand.New(rand.NewPCG(seed, 11))
	x.clustered = true
	simulate(t, func() { x.runSteps(build(&liveness{disaster: x})...) })
	if len(x.problems) > 0 {
		t.Errorf("seed %d: %s\n%s", seed, strings.Join(x.problems, "\n"), x.trace.String())
	}
}

// mustRun runs an admin command that must succeed.
func (x *disaster) mustRun(args ...string) {
	if code, _, stderr := x.command(x.anyMachine(), append([]string{"admin"}, args...)...); code != 0 {
		x.failf("ostraka admin %s exits with %d: %s", strings.Join(args, " "), code, stderr)
	}
}

// createWidened creates a cluster with one node and the profile 1+0, and writes objects. It then
// grows the cluster to the given shape, and waits until the objects are re-encoded.
func (x *disaster) createWidened(shape simShape) {
	l := &liveness{disaster: x}
	x.steady = true
	x.createShape(simShape{nodes: 1, drives: shape.drives, data: 1})
	x.write(disasterKeys / 2)
	for len(x.machines) < shape.nodes && !x.failed() {
		l.joinNode()
	}
	wider := erasure.Profile{Data: uint8(shape.data), Parity: uint8(shape.parity)}
	x.mustRun(append(l.planLayout("--profile", wider.String()), "--wait")...)
	x.profile = wider
	l.followDoctorToTheEnd()
}

// openPlan returns the open plan, or nil.
func (x *disaster) openPlan() *adminapi.OpenPlan {
	var layout adminapi.LayoutReport
	x.admin(x.anyMachine(), &layout, "layout", "show")
	return layout.Plan
}

// pauseWhileShardsMove runs a command that starts a plan, and pauses healing as soon as the plan has
// published moves.
func (x *disaster) pauseWhileShardsMove(command ...string) {
	x.mustRun("heal", "limit", "64KiB")
	x.mustRun(command...)
	for range 30 {
		time.Sleep(time.Second)
		if len(x.readLayout().Moving()) > 0 {
			break
		}
	}
	x.mustRun("heal", "pause")
}

// awaitPause removes the heal limit, and waits for the copies that were running at the pause.
func (x *disaster) awaitPause() {
	x.mustRun("heal", "limit", "off")
	time.Sleep(12 * time.Second)
	if len(x.readLayout().Moving()) == 0 {
		x.failf("test setup: no shards are moving")
	}
}

// checkAllReadable checks that every version can be read.
func (x *disaster) checkAllReadable() {
	for i, r := range x.readAll() {
		if v := x.versions[i]; r.err != nil || r.etag != v.etag {
			x.failf("%v has ETag %q (%v)", v, r.etag, r.err)
		}
	}
}

// The only drive of the original store fails while a fifth drive is being filled.
func TestSimWidenedStoreReplacesADriveDuringALaterPlan(t *testing.T) {
	skipIfShort(t)
	simulateCluster(t, func(l *liveness) []func() {
		create := func() { l.createWidened(simShape{nodes: 4, drives: 1, data: 2, parity: 2}) }
		rebalance := func() {
			l.joinNode()
			l.pauseWhileShardsMove(l.planLayout()...)
			l.awaitPause()
		}
		replace := func() {
			old := l.disks[0]
			l.killDisk(old)
			time.Sleep(30 * time.Second)
			l.checkAllReadable()
			if _, info, _ := l.command(l.machines[1], "admin", "info"); strings.Contains(info, "UNAVAILABLE") {
				l.failf("all objects are readable, but the status is: %s", info)
			}
			check(os.MkdirAll(old.path, 0o700))
			time.Sleep(2 * time.Second)
			l.mustRun("heal", "resume")
			l.mustRun("drive", "replace", old.path, "--old", fmt.Sprint(old.num), "--yes", "--no-wait")
		}
		return []func(){create, rebalance, replace, l.followDoctorToTheEnd, l.checkAllReadable}
	})
}

// A node dies while a widening is moving shards to it. Those slots need a second plan.
func TestSimForcedRemovalDuringAWideningFinishes(t *testing.T) {
	skipIfShort(t)
	simulateCluster(t, func(l *liveness) []func() {
		widen := func() {
			l.createShape(simShape{nodes: 3, drives: 1, data: 2, parity: 1})
			l.write(disasterKeys)
			time.Sleep(12 * time.Second)
			l.joinNode()
			l.joinNode()
			l.pauseWhileShardsMove(l.planLayout("--profile", "2+2")...)
			l.awaitPause()
		}
		remove := func() {
			dead := l.machines[4]
			l.killNode(dead)
			time.Sleep(30 * time.Second)
			l.mustRun("heal", "resume")
			code, stdout, stderr := l.command(l.anyMachine(), "admin", "node", "drain", dead.name, "--dead", "--yes", "--wait")
			if code != 0 || !strings.Contains(stdout, "for the remaining partitions") {
				l.failf("the drain exits with %d, want 0 after a second plan: %s%s", code, stdout, stderr)
			}
			if layout := l.readLayout(); layout.Widening() || len(layout.Drives()) != 4 {
				l.failf("%d partitions are not widened, and the layout has %d drives, want 0 and 4", layout.Narrow(), len(layout.Drives()))
			}
		}
		return []func(){widen, remove, l.checkAllReadable}
	})
}

func TestSimRebuildLeavesAFullDestination(t *testing.T) {
	skipIfShort(t)
	simulateFullDestination(t, 5, false)
}

// This scenario first reports a shortage and then redirects, so the race detector sees both.
func TestRebuildLeavesAFullDestinationForAnAddedNode(t *testing.T) {
	simulateFullDestination(t, 4, true)
}

// simulateFullDestination force-removes a node. A drive that receives its shards then fills up and
// stays full.
func simulateFullDestination(t *testing.T, nodes int, needsNode bool) {
	simulateCluster(t, func(l *liveness) []func() {
		var full *simDisk
		create := func() {
			l.createShape(simShape{nodes: nodes, drives: 1, data: 2, parity: 1})
			l.write(disasterKeys)
			l.fillPartitions()
			time.Sleep(12 * time.Second)
		}
		removeNode := func() {
			dead := l.machines[nodes-1]
			l.killNode(dead)
			time.Sleep(30 * time.Second)
			l.pauseWhileShardsMove("node", "drain", dead.name, "--dead", "--yes")
		}
		fill := func() {
			moves := l.readLayout().Moving()
			rebuild := slices.IndexFunc(moves, func(m placement.Move) bool { return l.disk(m.From).dead })
			if rebuild < 0 {
				l.failf("test setup: no rebuild is among the moves %v", moves)
				return
			}
			full = l.disk(moves[rebuild].To)
			l.fs.fullDir.Store(&full.path)
			l.awaitPause()
			time.Sleep(30 * time.Second)
			l.mustRun("heal", "resume")
		}
		verify := func() {
			if added := len(l.machines) > nodes; added != needsNode {
				l.failf("the operator has added a node: %v, want %v", added, needsNode)
			}
			layout := l.readLayout()
			for _, d := range l.disks {
				if d.dead && len(layout.PartitionsOf(d.num))+len(layout.MovesFrom(d.num)) > 0 {
					l.failf("the plan has ended without rebuilding drive %d", d.num)
				}
			}
			// Every object must have regained its spare shard.
			other := slices.IndexFunc(l.disks, func(d *simDisk) bool { return d != full })
			l.killNode(l.disks[other].machine)
			time.Sleep(30 * time.Second)
			l.checkAllReadable()
		}
		return []func(){create, removeNode, fill, l.endPlanWithoutFreeingSpace, verify}
	})
}

// fillPartitions writes more data than a destination receives under the heal limit before the pause.
// A full drive does not delay a move whose shards it already has.
func (x *disaster) fillPartitions() {
	for i := range 60 {
		body := bytes.Repeat([]byte{byte(i)}, 2*simChunkSize)
		v := &simVersion{bucket: plainBucket, key: fmt.Sprint("large-", i), etag: etagOf(body)}
		x.put(v.bucket+"/"+v.key, body)
		x.written[v.etag] = true
		x.versions = append(x.versions, v)
	}
}

// endPlanWithoutFreeingSpace waits for the open plan. Of the doctor's advice, it only adds nodes and
// reverts the plan. A revert is needed if the plan also balances the remaining drives.
func (l *liveness) endPlanWithoutFreeingSpace() {
	var text string
	for range 10 {
		time.Sleep(30 * time.Second)
		if l.openPlan() == nil {
			return
		}
		var diagnosis doctor.Diagnosis
		diagnosis, text = l.consult()
		for _, f := range diagnosis.Findings {
			if f.Code != doctor.PlanNeedsSpace {
				continue
			}
			for _, step := range f.Branches[len(f.Branches)-1].Steps {
				isRevert := step.Action == doctor.Run && commandName(step.Command) == "admin layout revert"
				if step.Action == doctor.AddNodes || isRevert {
					l.perform(step)
				}
			}
		}
	}
	l.failf("the plan does not finish: %s", text)
}

// The new drive fills up during its rebuild and stays full. The operator follows the doctor.
func TestSimFullReplacementDriveIsDrained(t *testing.T) {
	skipIfShort(t)
	simulateCluster(t, func(l *liveness) []func() {
		var path string
		create := func() {
			l.createShape(simShape{nodes: 4, drives: 1, data: 2, parity: 1})
			l.write(disasterKeys)
			l.fillPartitions()
			time.Sleep(12 * time.Second)
		}
		replace := func() {
			old := l.disks[3]
			path = old.path
			l.killDisk(old)
			time.Sleep(30 * time.Second)
			check(os.MkdirAll(path, 0o700))
			time.Sleep(2 * time.Second)
			l.mustRun("heal", "limit", "64KiB")
			l.mustRun("drive", "replace", path, "--old", fmt.Sprint(old.num), "--yes", "--no-wait")
			time.Sleep(10 * time.Second)
			l.write(disasterKeys / 2)
			l.fs.fullDir.Store(&path)
			time.Sleep(15 * time.Second)
			l.mustRun("heal", "limit", "off")
			time.Sleep(30 * time.Second)
		}
		drain := func() {
			diagnosis, text := l.consult()
			i := slices.IndexFunc(diagnosis.Findings, func(f doctor.Finding) bool { return f.Code == doctor.DrivesFull })
			if i < 0 || len(diagnosis.Findings[i].Branches) != 3 {
				l.failf("the doctor does not advise a drain: %s", text)
				return
			}
			l.perform(diagnosis.Findings[i].Branches[1].Steps[0])
		}
		verify := func() {
			if drives := l.readLayout().Drives(); len(drives) != 3 {
				l.failf("the layout has the drives %v, want three", drives)
			}
			// The drain has ended the rejection of uploads.
			l.write(disasterKeys / 2)
			time.Sleep(12 * time.Second)

			// Every object must have regained its spare shard.
			l.killNode(l.disks[0].machine)
			time.Sleep(30 * time.Second)
			l.checkAllReadable()
		}
		return []func(){create, replace, drain, l.endPlanWithoutFreeingSpace, verify}
	})
}

// A node is force-removed during a drain. One of the two drives that can take their slots is full.
func TestSimRebuildTakesTheDestinationOfADrain(t *testing.T) {
	skipIfShort(t)
	simulateCluster(t, func(l *liveness) []func() {
		create := func() {
			l.createShape(simShape{nodes: 6, drives: 1, data: 2, parity: 1})
			l.write(disasterKeys)
			time.Sleep(12 * time.Second)
		}
		remove := func() {
			dead := l.disks[5]
			l.fs.fullDir.Store(&l.disks[3].path)
			l.mustRun("heal", "pause")
			l.mustRun("drive", "drain", fmt.Sprint(l.disks[4].num), "--yes")
			l.killNode(dead.machine)
			time.Sleep(30 * time.Second)
			l.mustRun("node", "drain", dead.machine.name, "--dead", "--yes")
			l.mustRun("heal", "resume")
			time.Sleep(3 * time.Minute)
		}
		verify := func() {
			layout := l.readLayout()
			if left := layout.PartitionsOf(l.disks[5].num); len(left) > 0 {
				l.failf("the partitions %v have not been rebuilt", left)
			}
			l.fs.fullDir.Store(nil)
			time.Sleep(3 * time.Minute)
		}
		verifyDrain := func() {
			if drives := l.readLayout().Drives(); len(drives) != 4 {
				l.failf("the layout has the drives %v, want four", drives)
			}
		}
		return []func(){create, remove, verify, verifyDrain, l.checkAllReadable}
	})
}
