package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// generationImage contains a node whose control plane was recovered after the loss of two drives. It has
// the stored voters, the record of the recovery, the join epochs of the replacement drives, the tokens
// of all drives, the lifecycle time, the saved usage of a bucket, and the start of a pause of healing.
// The test creates the image if -make-image is set and the file does not exist.
const generationImage = imageDir + "/recovered/v19.tar.gz"

const generationImageState = `
buckets:
  data:
    quota: 1MiB
    lifecycle: [{ID: old, Status: Enabled, Filter: {Prefix: old/}, Expiration: {Days: 30}}]
`

func generationImageNode(t *testing.T, dir string) *member {
	im := &image{Nodes: []imageNode{{Role: "server", Zone: "a", Drives: []string{"d1", "d2", "d3", "d4"}}}}
	m := im.processes(t, dir, "--unsafe-test-grace=1s")[0]
	m.args = append(m.args, "--profile", "2+2")
	return m
}

func TestImageOfARecoveredNodeOpens(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(generationImage); err != nil && *makeImage != "" {
		makeGenerationImage(t)
	}
	dir := t.TempDir()
	if err := unpack(generationImage, dir); err != nil {
		t.Fatal(err)
	}
	m := generationImageNode(t, dir)
	startAll(t, []*member{m})

	site := ostrakaSite(t, m.server)
	key, body := handoverObject(0)
	site.wantData("data", key, "", body)
	wantText(t, m.adminExit(0, "heal", "status"), "paused")

	m.adminExit(0, "heal", "resume")
	awaitCondition(t, "full redundancy", func() bool { return strings.Contains(m.adminExit(0, "info"), "2 more drives can fail") })
	site.put("data", "new", "written after the upgrade")
	site.wantData("data", "new", "", "written after the upgrade")
}

func makeGenerationImage(t *testing.T) {
	dir := t.TempDir()
	m := generationImageNode(t, dir)
	for _, path := range m.dirs {
		if err := os.Mkdir(path, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	startAll(t, []*member{m})
	m.adminExit(0, "apply", writeState(t, generationImageState))
	key, body := handoverObject(0)
	ostrakaSite(t, m.server).put("data", key, body)
	awaitCondition(t, "the saved usage", func() bool { return filesContain(t, m.dirs[3], "quota-usage") })
	m.stop(time.Minute)

	for _, path := range m.dirs[:2] {
		if err := errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	m = generationImageNode(t, dir)
	m.launch()
	succeeds := func(args ...string) {
		awaitCondition(t, strings.Join(args, " "), func() bool {
			_, _, err := m.ostraka(append([]string{"admin"}, args...)...)
			return err == nil
		})
	}
	succeeds("recover", "--yes")
	succeeds("drive", "replace", m.dirs[0], "--old", "1", "--yes", "--no-wait")
	succeeds("drive", "replace", m.dirs[1], "--old", "2", "--yes", "--no-wait")
	awaitCondition(t, "full redundancy", func() bool { return strings.Contains(m.adminExit(0, "info"), "2 more drives can fail") })

	m.adminExit(0, "heal", "pause")
	m.stop(time.Minute)
	if err := errors.Join(os.MkdirAll(filepath.Dir(generationImage), 0o755), pack(generationImage, dir)); err != nil {
		t.Fatal(err)
	}
}

// filesContain reports whether a file of a drive's database contains a text.
func filesContain(t *testing.T, drive, text string) bool {
	names, err := filepath.Glob(filepath.Join(drive, "meta", "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		content, _ := os.ReadFile(name) // The server may have removed the file.
		if strings.Contains(string(content), text) {
			return true
		}
	}
	return false
}
