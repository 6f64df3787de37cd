package integration

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// newDisk replaces drive i with an empty directory.
func (s *server) newDisk(i int) {
	s.t.Helper()
	if err := errors.Join(os.Rename(s.dirs[i], s.dirs[i]+".old"), os.Mkdir(s.dirs[i], 0o755)); err != nil {
		s.t.Fatal(err)
	}
}

// threeVoters waits until the new cluster whose first node is m has three voters. With only two,
// losing one stops the control plane. The leader logs each promotion, so pass the other nodes if
// one of them may have become the leader.
func (m *member) threeVoters(others ...*member) {
	m.t.Helper()
	poll(m.t, 2*time.Minute, 50*time.Millisecond, "three voters", func() error {
		n := 0
		for _, node := range append([]*member{m}, others...) {
			log := node.log.String()
			n += strings.Count(log, `change="voter added"`)
		}
		if n < 2 {
			return fmt.Errorf("%d voters were added", n)
		}
		return nil
	})
}

func TestOnlyDiskOfANodeIsReplaced(t *testing.T) {
	t.Parallel()
	first := newMember(t, "server", 1, nil, "z1", "--expect", "3", "--profile", "2+1")
	all := []*member{first, newMember(t, "server", 1, first, "z2"), newMember(t, "server", 1, first, "z3")}
	for _, m := range all {
		m.launch()
		poll(t, time.Minute, 10*time.Millisecond, "the secret file to exist", func() error {
			_, err := os.Stat(first.secret)
			return err
		})
	}
	for _, m := range all {
		m.waitReady()
	}
	body := randomBody(5, 100_000)
	first.makeBucket("photos")
	first.put("photos", "k", body)
	first.threeVoters()

	// Replace the disk while the node is running.
	last := all[2]
	last.newDisk(0)
	last.replaceDrive(last.dirs[0], "--wait")
	last.complete(3)
	last.get("photos", "k", body)

	// Replace the disk while the node is stopped, following the instructions that it prints.
	last.stop(time.Minute)
	if err := os.RemoveAll(last.dirs[0] + ".old"); err != nil {
		t.Fatal(err)
	}
	last.newDisk(0)
	last.refusedWith(t, nil, "mounted", "--new-store", "--join", "ostraka doctor")
	last.args = append(last.args, "--new-store")
	last.start()
	poll(t, time.Minute, 500*time.Millisecond, "the old node to be force-removed", func() error {
		advice, _, _ := last.ostraka("doctor") // It exits with 1, because the old node is offline.
		found := regexp.MustCompile("ostraka (admin node drain [0-9a-f]{32} --dead --yes)").FindStringSubmatch(advice)
		if found == nil {
			return fmt.Errorf("the doctor gives no command for the old node:\n%s", advice)
		}
		out, stderr, err := last.ostraka(strings.Fields(found[1])...)
		if err != nil {
			return fmt.Errorf("%w: %s%s", err, out, stderr)
		}
		return nil
	})
	last.get("photos", "k", body)
}
