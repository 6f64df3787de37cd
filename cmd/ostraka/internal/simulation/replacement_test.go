//go:build linux || darwin

package simulation

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
)

var flagReplacementStride = flag.Int64("replacement.stride", 13, "distance between the steps at which a joining replacement loses power; 1 tries all")

// swapMachine cuts a machine's power, and puts one with empty drives, no markers and the same
// configuration in its place. It returns a function that swaps the old machine back in.
func (s *doctorSite) swapMachine(m *simMachine) (swapBack func()) {
	s.cutPower(m)
	s.stop(m)
	dir := filepath.Dir(m.paths[0])
	old := filepath.Join(must(os.MkdirTemp(s.root, "old")), "files")
	check(os.Rename(dir, old))
	check(os.MkdirAll(m.paths[0], 0o700))
	return func() {
		s.cutPower(m)
		s.stop(m)
		check(os.RemoveAll(dir))
		check(os.Rename(old, dir))
	}
}

// storageNodes returns the nodes that the first machine lists.
func (s *doctorSite) storageNodes() []adminapi.NodeStatus {
	var list adminapi.NodeList
	s.admin(s.machines[0], &list, "node", "list")
	return list.Nodes
}

// runningID returns the ID of the node that runs on a machine.
func (s *doctorSite) runningID(m *simMachine) string {
	for _, n := range s.storageNodes() {
		if n.Name == m.name && n.State == "alive" {
			return n.ID
		}
	}
	s.failf("no node runs on %s", m.name)
	return ""
}

// expectObjects checks that each running machine can read the objects of fill, and write.
func (s *doctorSite) expectObjects(when string) {
	for _, m := range s.machines {
		if !m.running() {
			continue
		}
		for i := range 4 {
			_, data, err := s.request(m, http.MethodGet, fmt.Sprint("bkt/key-", i), nil)
			if err != nil || !bytes.Equal(data, make([]byte, 4*simChunkSize)) {
				s.failf("%s, %s returns %d bytes of key-%d and %v", when, m.name, len(data), i, err)
			}
		}
		if _, _, err := s.request(m, http.MethodPut, "bkt/written", []byte(when)); err != nil {
			s.failf("%s, a write through %s fails: %v", when, m.name, err)
		}
	}
}

// retireOfflineNodes runs the last resorts of the doctor's findings about nodes, until it has none.
func (s *doctorSite) retireOfflineNodes() {
	for range 20 {
		_, stdout, _ := s.command(s.machines[0], "doctor", "--json")
		var d doctor.Diagnosis
		check(json.Unmarshal([]byte(stdout), &d))
		if !d.NeedsAttention && len(s.storageNodes()) == len(s.machines) {
			return
		}
		isAboutNode := func(f doctor.Finding) bool { return f.Code == doctor.NodeOffline || f.Code == doctor.NodeNotRemoved }
		if i := slices.IndexFunc(d.Findings, isAboutNode); i >= 0 {
			branches := d.Findings[i].Branches
			for _, step := range branches[len(branches)-1].Steps {
				if step.Action == doctor.Run {
					code, _, stderr := s.command(s.machines[0], step.Command[1:]...)
					s.tracef("%q exits with %d: %s", step.Command, code, stderr)
				}
			}
		}
		time.Sleep(15 * time.Second)
	}
	s.failf("the doctor's advice does not retire the offline nodes: %s\n%s", s.consult(s.machines[0]), s.trace.String())
}

func TestReplacementMachineTakesTheNameAndAddressOfADeadNode(t *testing.T) {
	onDoctorSite(t, 3, func(s *doctorSite) {
		first := s.machines[0]
		m := s.machines[2]
		old := s.runningID(m)
		swapBack := s.swapMachine(m)
		s.start(m)
		if !m.running() {
			s.failf("the replacement has not joined: %s", s.trace.String())
			return
		}
		s.await("Check the mounts")
		s.await("node drain " + old + " --dead")
		s.expectObjects("with a replacement")

		// The disks were only unmounted. The old node returns, and the new one is retired.
		swapBack()
		s.start(m)
		s.await("has returned to the address")
		s.retireOfflineNodes()
		if got := s.runningID(m); got != old {
			s.failf("with its disks, the node has the ID %s, want %s", got, old)
		}

		// This time the disks are lost.
		s.swapMachine(m)
		s.start(m)
		s.await("Check the mounts")
		short := adminapi.ShortID(old)
		if code, _, stderr := s.command(first, "admin", "node", "drain", m.name, "--dead", "--yes"); code == 0 || !strings.Contains(stderr, short) {
			s.failf("a drain by the shared name exits with %d: %s; want a rejection that lists the IDs", code, stderr)
		}
		if _, stdout, stderr := s.command(first, "admin", "node", "can-stop", m.name); strings.Contains(stdout+stderr, "nodes have the name") {
			s.failf("can-stop does not choose the running node: %s%s", stdout, stderr)
		}
		if code, _, stderr := s.command(first, "admin", "node", "drain", short, "--dead", "--yes", "--wait"); code != 0 {
			s.failf("a drain by the short ID exits with %d: %s", code, stderr)
		}
		s.retireOfflineNodes()
		s.stop(s.machines[1])
		time.Sleep(20 * time.Second)
		s.expectObjects("after the rebuild, without another node")
	})
}

// A node gets its markers when it joins, not only at its next start.
func TestNodeWithAMarkerGetsNoNewIdentity(t *testing.T) {
	onDoctorSite(t, 3, func(s *doctorSite) {
		m := s.machines[2]
		s.cutPower(m)
		s.stop(m)
		check(os.Rename(m.paths[0], m.paths[0]+".unmounted"))
		check(os.Mkdir(m.paths[0], 0o700))
		s.start(m)
		if nodes := s.storageNodes(); m.running() || len(nodes) != 3 || !strings.Contains(s.trace.String(), "Are the disks mounted?") {
			s.failf("without its disk, the node is running: %t, and the cluster has %d nodes\n%s", m.running(), len(nodes), s.trace.String())
		}
	})
}

func TestAddressOfARunningNodeIsRejected(t *testing.T) {
	onDoctorSite(t, 3, func(s *doctorSite) {
		taken := s.machines[2].ip.String() + ":7000"
		m := s.addMachine(1)
		s.launch(m, "--advertise", taken)
		s.start(m)
		time.Sleep(time.Second)
		if nodes := s.storageNodes(); m.running() || len(nodes) != 3 || !strings.Contains(s.trace.String(), "which is running") {
			s.failf("the new node is running: %t, and the cluster has %d nodes\n%s", m.running(), len(nodes), s.trace.String())
		}
	})
}

// While a replacement joins, it loses power before each sync in the cluster in turn.
func TestSimReplacementWithAPowerCutAtEveryStep(t *testing.T) {
	skipIfShort(t)
	onDoctorSite(t, 3, func(s *doctorSite) {
		m := s.machines[2]
		for step, interrupted := int64(1), true; interrupted && !s.failed(); step += *flagReplacementStride {
			s.swapMachine(m)
			cut := make(chan struct{})
			s.fs.atSync(step, nil, func() {
				s.cutPower(m)
				close(cut)
			})
			s.launch(m)
			select {
			case <-cut:
			case <-m.process.started:
				interrupted = false
			}
			s.fs.atSync(0, nil, nil)
			s.stop(m)
			s.start(m)
			time.Sleep(15 * time.Second)
			if !m.running() {
				s.failf("after a power cut at step %d, the replacement has not joined: %s", step, s.trace.String())
				return
			}
			s.retireOfflineNodes()
			s.expectObjects(fmt.Sprint("after a power cut at step ", step))
			t.Logf("tried step %d", step)
		}
	})
}

func TestSimReplacementMutations(t *testing.T) {
	checkMutations(t, "TestReplacementMachineTakesTheNameAndAddressOfADeadNode", 1, []mutation{
		{"the replacement counts as the old node", "engine/peer/register.go",
			"return m.ping(ctx, id) == nil", "return m.ping(ctx, id) != nil", "the replacement has not joined"},
	})
}
