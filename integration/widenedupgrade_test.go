package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// addEmptyDrives restarts the node with more drives, and adds them to the layout.
func (m *member) addEmptyDrives(count int) {
	m.kill()
	m.onlyDrives()
	first := len(m.dirs)
	for i := range count {
		dir := filepath.Join(filepath.Dir(m.dirs[0]), fmt.Sprint("added", first+i))
		if err := os.Mkdir(dir, 0o755); err != nil {
			m.t.Fatal(err)
		}
		m.dirs = append(m.dirs, dir)
	}
	m.start()
	for _, dir := range m.dirs[first:] {
		m.runAdmin("drive", "add", dir)
	}
}

// A server grows from one drive to 2+2, and loses a drive while it adds a fifth. Release 0.6.0 then
// reports that data is unavailable, and replaces the drive only with --force.
func TestWidenedStoreThatGotStuckOnAnEarlierReleaseRecovers(t *testing.T) {
	t.Parallel()
	m := newMember(t, "server", 1, nil, "z1")
	m.runs(releaseAt(6).binary(t))
	m.start()
	m.makeBucket("bucket")
	objects := map[string][]byte{}
	for i := range 18 {
		key := fmt.Sprint("key-", i)
		objects[key] = randomBody(uint64(i), []int{500, 200_000, 3_000_000}[i%3])
		m.put("bucket", key, objects[key])
	}
	awaitInfo := func(text string) {
		t.Helper()
		poll(t, 3*time.Minute, 500*time.Millisecond, "the status "+text, func() error {
			out, stderr, _ := m.ostraka("admin", "info") // The exit code depends on the status.
			if !strings.Contains(out, text) {
				return fmt.Errorf("%s%s", out, stderr)
			}
			return nil
		})
	}

	m.addEmptyDrives(3)
	m.applyPlan(4, "--profile", "2+2")
	m.awaitLayout("the widening to end", func(l layoutState) bool { return l.Plan == nil })
	awaitInfo("2 more drives can fail")
	m.waitHealthy(3 * time.Minute)

	m.addEmptyDrives(1)
	m.runAdmin("heal", "limit", "64KiB") // The plan must not finish.
	m.applyPlan(5)
	m.awaitLayout("a published move", func(l layoutState) bool { return l.Plan != nil && l.Drives[4].Places > 0 })
	m.kill()
	m.newDisk(0)
	m.start()
	m.runAdmin("heal", "limit", "off")
	awaitInfo("DATA IS UNAVAILABLE")

	m.kill()
	m.runs("")
	m.start()
	poll(t, 3*time.Minute, time.Second, "an unforced replacement", func() error {
		if _, stderr, err := m.ostraka("admin", "drive", "replace", m.dirs[0], "--yes", "--no-wait"); err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		return nil
	})
	m.awaitLayout("the plan to end", func(l layoutState) bool { return l.Plan == nil && len(l.Drives) == 5 })
	awaitInfo("2 more drives can fail")
	for key, body := range objects {
		m.get("bucket", key, body)
	}
}
