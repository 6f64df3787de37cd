package integration

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// layoutState is the output of `ostraka admin layout show --json`.
type layoutState struct {
	Number int
	Narrow int
	Drives []struct{ Places int }
	Plan   *struct{}
}

// awaitLayout waits until the layout meets a condition.
func (s *server) awaitLayout(what string, holds func(layoutState) bool) (layout layoutState) {
	s.t.Helper()
	poll(s.t, 10*time.Minute, 200*time.Millisecond, what, func() error {
		out, stderr, err := s.ostraka("admin", "layout", "show", "--json")
		if err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		layout = layoutState{}
		if err := json.Unmarshal([]byte(out), &layout); err != nil {
			return err
		}
		if !holds(layout) {
			return fmt.Errorf("the layout is %s", out)
		}
		return nil
	})
	return layout
}

// applyPlan applies a plan for the current layout, once it has the given number of drives.
func (s *server) applyPlan(drives int, flags ...string) {
	s.t.Helper()
	layout := s.awaitLayout("the new drives", func(l layoutState) bool { return len(l.Drives) == drives })
	s.runAdmin(append([]string{"layout", "apply", fmt.Sprint(layout.Number)}, flags...)...)
}

// followFinding runs the commands of a finding's last branch, and returns them. Until the doctor
// advises a command, it must report that the store needs attention.
func (s *server) followFinding(code string) (commands string) {
	s.t.Helper()
	d := newDrill(s.t.(*testing.T), s)
	poll(s.t, 3*time.Minute, 500*time.Millisecond, "the commands of "+code, func() error {
		x, err := d.diagnose()
		if err != nil {
			return err
		}
		if !x.NeedsAttention {
			s.t.Fatalf("the doctor reports only %+v", x.Findings)
		}
		i := slices.IndexFunc(x.Findings, func(f advisedFinding) bool { return f.Code == code })
		if i < 0 {
			return fmt.Errorf("findings: %+v", x.Findings)
		}
		branches := x.Findings[i].Branches
		for _, step := range branches[len(branches)-1].Steps {
			if step.Action == "wait" {
				return fmt.Errorf("findings: %+v", x.Findings)
			}
			if err := d.perform(step); err != nil {
				return err
			}
		}
		return nil
	})
	return strings.Join(d.ran, "\n")
}

// A fourth node dies during its first plan. Exactly k+m drives remain, so only the source drives can
// take the slots back, which the previous release cannot do.
func TestClusterThatGotStuckOnThePreviousReleaseRecovers(t *testing.T) {
	t.Parallel()
	old := releaseWithoutReturns(t)
	objects := map[string][]byte{"k": randomBody(1, 100_000)}
	all := formerClusterOf(t, old, 2, objects["k"])
	first := all[0]
	for i := range 24 {
		key := fmt.Sprint("key-", i)
		objects[key] = randomBody(uint64(2+i), []int{100, 200_000, 3_000_000}[i%3])
		first.put("bucket", key, objects[key])
	}
	first.runAdmin("heal", "limit", "64KiB") // The plan must not finish.

	added := newMember(t, "server", 2, first, "z4")
	added.runs(old)
	added.start()
	first.applyPlan(8)
	first.awaitLayout("a published move", func(l layoutState) bool { return l.Drives[6].Places+l.Drives[7].Places > 0 })
	added.kill()
	first.runAdmin("heal", "limit", "off")
	poll(t, 3*time.Minute, time.Second, "the previous release to reject the removal", func() error {
		_, stderr, err := first.ostraka("admin", "node", "drain", "z4", "--dead", "--yes")
		if err == nil {
			t.Fatal("test setup: the previous release has removed the node")
		}
		if !strings.Contains(stderr, "no drive can take over") {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		return nil
	})

	for _, m := range all {
		m.kill()
		m.onlyDrives()
		m.runs("")
		m.launch()
	}
	if ran := first.followFinding("NODE_OFFLINE"); !strings.Contains(ran, "--dead") || strings.Contains(ran, "--accept-loss") {
		t.Errorf("the doctor advised these commands, want a removal that accepts no loss:\n%s", ran)
	}
	first.awaitLayout("the plan to end", func(l layoutState) bool { return l.Plan == nil && len(l.Drives) == 6 })
	first.waitHealthy(5 * time.Minute)

	all[2].kill() // Reads now need all shards of the remaining source drives.
	for key, body := range objects {
		first.get("bucket", key, body)
	}
}

// releaseWithoutReturns returns the binary of the last release that cannot take a move back.
func releaseWithoutReturns(t *testing.T) string {
	return releases[slices.IndexFunc(releases, func(r *release) bool { return r.clusterVersion == 5 })].binary(t)
}

// replaceDuringPlan lets a node of an old release add drives and apply a plan. It then replaces the
// last drive before any move has started, which drops the moves to that drive.
func replaceDuringPlan(t *testing.T, body []byte, profile string, drives, newDrives int, planFlags ...string) *member {
	m := newMember(t, "server", drives, nil, "z1", "--profile", profile)
	m.runs(releaseWithoutReturns(t))
	m.start()
	m.makeBucket("bucket")
	m.put("bucket", "k", body)
	m.runAdmin("heal", "pause")

	m.addEmptyDrives(newDrives)
	total := len(m.dirs)
	m.applyPlan(total, planFlags...)

	m.kill()
	m.newDisk(total - 1)
	m.start()
	m.runAdmin("drive", "replace", m.dirs[total-1], "--old", fmt.Sprint(total), "--yes", "--no-wait")
	m.runAdmin("heal", "resume")
	m.awaitLayout("the replaced drive to leave", func(l layoutState) bool { return len(l.Drives) == total })
	return m
}

func TestDoctorFindsThePlansThatAReplacementHasDamaged(t *testing.T) {
	t.Parallel()
	body := randomBody(1, 100_000)
	upgrade := func(m *member) {
		m.kill()
		m.runs("")
		m.start()
	}
	hasNoPlan := func(l layoutState) bool { return l.Plan == nil }

	t.Run("widening", func(t *testing.T) {
		m := replaceDuringPlan(t, body, "1+0", 1, 2, "--profile", "1+1")
		if m.awaitLayout("the plan to end", hasNoPlan).Narrow == 0 {
			t.Fatal("test setup: no partition is narrow")
		}
		upgrade(m)
		m.followFinding("LAYOUT_NARROW")
		m.awaitLayout("all partitions to be wide", func(l layoutState) bool { return l.Narrow == 0 })
		m.get("bucket", "k", body)
	})
	t.Run("drain", func(t *testing.T) {
		m := replaceDuringPlan(t, body, "1+1", 2, 1, "--drain-drive", "1")
		upgrade(m)
		m.followFinding("DRAIN_INCOMPLETE")
		m.awaitLayout("the plan to end", hasNoPlan)
		m.runAdmin("drive", "drain", "1", "--yes")
		m.awaitLayout("the drain to finish", func(l layoutState) bool { return l.Plan == nil && len(l.Drives) == 2 })
		m.get("bucket", "k", body)
	})
}
