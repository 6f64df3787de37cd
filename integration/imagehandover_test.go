package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// handoverImage contains a store that was widened from 2+1 to 2+2, with the record that its
// re-encoding has finished. Drive 6 was force-removed, and drive 1 filled up and handed its rebuilds
// over. Healing is paused. The test creates the image if -make-image is set and the file does not
// exist.
const handoverImage = imageDir + "/handover/v16.tar.gz"

const (
	handoverObjects = 36
	recodedMessage  = "all data has been re-encoded"
)

func handoverObject(i int) (key, body string) {
	key = fmt.Sprintf("key-%02d", i)
	return key, strings.Repeat(key, 50_000)
}

func handoverServer(t *testing.T, dir string, drives int) *member {
	node := imageNode{Role: "server", Zone: "a"}
	for i := range drives {
		node.Drives = append(node.Drives, fmt.Sprint("d", i+1))
	}
	im := &image{Nodes: []imageNode{node}}
	return im.processes(t, dir, "--unsafe-test-grace=1s")[0]
}

type planCounts struct{ Moves, Done, Moving int }

// planCounts returns the progress of the open plan, or nil.
func (s *server) planCounts() *planCounts {
	s.t.Helper()
	var layout struct{ Plan *planCounts }
	if err := json.Unmarshal([]byte(s.adminExit(0, "layout", "show", "--json")), &layout); err != nil {
		s.t.Fatal(err)
	}
	return layout.Plan
}

func awaitCondition(t *testing.T, what string, holds func() bool) {
	t.Helper()
	poll(t, 3*time.Minute, 200*time.Millisecond, what, func() error {
		if !holds() {
			return errors.New("not yet")
		}
		return nil
	})
}

func TestImageWithHandedOverRebuildsOpens(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(handoverImage); err != nil && *makeImage != "" {
		makeHandoverImage(t)
	}
	dir := t.TempDir()
	if err := unpack(handoverImage, dir); err != nil {
		t.Fatal(err)
	}
	m := handoverServer(t, dir, 5)
	startAll(t, []*member{m})
	readAll := func() {
		site := ostrakaSite(t, m.server)
		for i := range handoverObjects {
			key, body := handoverObject(i)
			site.wantData("data", key, "", body)
		}
	}

	readAll()
	if plan := m.planCounts(); plan == nil || plan.Moving == 0 {
		t.Fatalf("the open plan is %+v, want one with started moves", plan)
	}
	m.adminExit(0, "heal", "limit", "off")
	m.adminExit(0, "heal", "resume")
	awaitCondition(t, "the plan to finish", func() bool { return m.planCounts() == nil })
	awaitCondition(t, "full redundancy", func() bool { return strings.Contains(m.adminExit(0, "info"), "2 more drives can fail") })
	readAll()
	if strings.Contains(m.log.String(), recodedMessage) {
		t.Error("the server has not read the stored record of the re-encoding, but made a new one")
	}
}

func makeHandoverImage(t *testing.T) {
	needMounts(t)
	dir := t.TempDir()
	m := handoverServer(t, dir, 6)
	for i, path := range m.dirs {
		if err := os.Mkdir(path, 0o755); err != nil {
			t.Fatal(err)
		}
		m.onTmpfs(t, i, 256<<20)
	}
	startAll(t, []*member{m})
	site := ostrakaSite(t, m.server)
	site.bucket("data", false, false)
	for i := range handoverObjects {
		key, body := handoverObject(i)
		site.put("data", key, body)
	}
	var layout struct{ Number uint64 }
	if err := json.Unmarshal([]byte(m.adminExit(0, "layout", "show", "--json")), &layout); err != nil {
		t.Fatal(err)
	}
	m.adminExit(0, "layout", "apply", fmt.Sprint(layout.Number), "--profile", "2+2", "--wait")
	awaitCondition(t, "the re-encoding", func() bool { return strings.Contains(m.log.String(), recodedMessage) })
	m.adminExit(0, "heal", "limit", "64KiB")
	m.stop(time.Minute)

	m = handoverServer(t, dir, 5)
	m.start()
	awaitCondition(t, "the forced removal", func() bool {
		_, _, err := m.ostraka("admin", "drive", "drain", "6", "--dead", "--yes")
		return err == nil
	})
	rebuilds := m.planCounts().Moves
	awaitCondition(t, "the rebuilds to start", func() bool { return m.planCounts().Moving > 0 })
	m.adminExit(0, "heal", "pause")
	filler := filepath.Join(m.dirs[0], "filler")
	if err := os.WriteFile(filler, make([]byte, m.free(0)-24<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	awaitCondition(t, "the drive to be full", func() bool {
		n, err := m.inState("full")
		return err == nil && n == 1
	})
	m.adminExit(0, "heal", "limit", "1MiB")
	m.adminExit(0, "heal", "resume")

	// A handover is an additional move until it is published.
	awaitCondition(t, "the handovers", func() bool {
		return strings.Contains(m.log.String(), "passed rebuilds to other drives") && m.planCounts().Moves == rebuilds
	})
	m.adminExit(0, "heal", "pause")
	m.kill() // The Raft log keeps the command that redirected the rebuilds.
	if err := errors.Join(os.Remove(filler), os.MkdirAll(filepath.Dir(handoverImage), 0o755), pack(handoverImage, dir)); err != nil {
		t.Fatal(err)
	}
}
