package integration

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"
)

// undoWindowImage contains an undo window with a pending change, and a version that became
// noncurrent under it. The test creates it if -make-image is set and the file does not exist.
const undoWindowImage = imageDir + "/undo/v15.tar.gz"

var protectionDate = regexp.MustCompile(`until \d{4}-[-0-9T:]+Z`)

func TestImageWithUndoWindowOpens(t *testing.T) {
	t.Parallel()
	im := &image{Nodes: []imageNode{{Role: "server", Drives: []string{"d1", "d2", "d3", "d4"}}}}
	if _, err := os.Stat(undoWindowImage); err != nil && *makeImage != "" {
		makeUndoWindowImage(t, im)
	}
	dir := t.TempDir()
	if err := unpack(undoWindowImage, dir); err != nil {
		t.Fatal(err)
	}
	all := im.processes(t, dir)
	startAll(t, all)
	s := all[0].server

	// Lock time stands still in the image, so neither date ever passes.
	_, id := s.sendAs(rootCredentials, "s3", "GET", "/vault/replaced-version", "")
	_, rejection := s.sendAs(rootCredentials, "s3", "GET", "/vault/rejection", "")
	ostrakaSite(t, s).wantData("vault", "key", id, "replaced")
	wantText(t, deletionError(s, id), rejection, "undo window")
	wantText(t, s.adminExit(0, "undo-window", "list"), "vault", "30 days", "7 days from")
	wantText(t, s.adminExit(0, "undo-window", "cancel", "vault"), "30 days", "none")
}

// strictWindowImage contains a strict window that is about to leave strict mode, and a delete marker that
// it keeps. The Object Lock clock was behind when the window was requested, and when the marker was added.
const strictWindowImage = imageDir + "/undo/v16.tar.gz"

func TestImageWithStrictUndoWindowOpens(t *testing.T) {
	t.Parallel()
	im := &image{Nodes: []imageNode{{Role: "server", Drives: []string{"d1", "d2", "d3", "d4"}}}}
	if _, err := os.Stat(strictWindowImage); err != nil && *makeImage != "" {
		makeStrictWindowImage(t, im)
	}
	dir := t.TempDir()
	if err := unpack(strictWindowImage, dir); err != nil {
		t.Fatal(err)
	}
	all := im.processes(t, dir)
	startAll(t, all)
	s := all[0].server
	saved := func(key string) string {
		_, body := s.sendAs(rootCredentials, "s3", "GET", "/strict/"+key, "")
		return body
	}

	wantText(t, strictDeletionError(s, saved("marker")), "keeps a delete marker")
	wantText(t, strictDeletionError(s, saved("version")), saved("lock-date"))
	wantText(t, s.adminExit(0, "undo-window", "list"), "3650 days and not strict from")
	wantText(t, s.adminExit(0, "undo-window", "list", "--json"), saved("complete-from"))
}

func strictDeletionError(s *server, id string) string {
	_, body := s.sendAs(rootCredentials, "s3", "DELETE", "/strict/key?versionId="+id, "")
	return body
}

// makeStrictWindowImage starts from the older image, whose Object Lock clock has stood still.
func makeStrictWindowImage(t *testing.T, im *image) {
	dir := t.TempDir()
	if err := unpack(undoWindowImage, dir); err != nil {
		t.Fatal(err)
	}
	all := im.processes(t, dir)
	startAll(t, all)
	s := all[0].server
	s.adminExit(0, "cluster", "finalize")
	site := ostrakaSite(t, s)
	site.bucket("strict", true, true)
	s.adminExit(0, "undo-window", "set", "strict", "30", "--strict", "--yes")
	s.adminExit(0, "undo-window", "set", "strict", "3650", "--yes")
	id := site.put("strict", "key", "deleted")
	s.sendAs(rootCredentials, "s3", "DELETE", "/strict/key", "")
	_, listing := s.sendAs(rootCredentials, "s3", "GET", "/strict?versions", "")
	find := func(pattern, text string) string {
		match := regexp.MustCompile(pattern).FindStringSubmatch(text)
		if match == nil {
			t.Fatalf("%s does not match %s", pattern, text)
		}
		return match[1]
	}
	site.put("strict", "marker", find(`<DeleteMarker>.*?<VersionId>(\w+)<`, listing))
	site.put("strict", "version", id)

	s.adminExit(0, "undo-window", "set", "strict", "3650", "--strict=false", "--yes")
	site.put("strict", "lock-date", find(`(lasts until \S+ on the Object Lock clock)`, strictDeletionError(s, id)))
	site.put("strict", "complete-from", find(`"complete_from": ?("[^"]+")`, s.adminExit(0, "undo-window", "list", "--json")))
	all[0].stop(time.Minute)
	if err := pack(strictWindowImage, dir); err != nil {
		t.Fatal(err)
	}
}

// deletionError returns the response to a deletion of a version of vault/key.
func deletionError(s *server, id string) string {
	_, body := s.sendAs(rootCredentials, "s3", "DELETE", "/vault/key?versionId="+id, "")
	return body
}

func makeUndoWindowImage(t *testing.T, im *image) {
	dir := t.TempDir()
	for _, d := range im.Nodes[0].Drives {
		if err := os.Mkdir(filepath.Join(dir, d), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	all := im.processes(t, dir)
	startAll(t, all)
	s := all[0].server
	site := ostrakaSite(t, s)
	site.bucket("vault", true, true)
	id := site.put("vault", "key", "replaced")
	s.adminExit(0, "undo-window", "set", "vault", "30", "--strict=false", "--yes")
	s.createUser("ann", `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Resource": "*",
		"Action": ["admin:GetUndoWindows", "admin:SetUndoWindow"]}]}`)

	// The version's own time must differ from the start of the window, or the test could not tell that
	// it was read.
	enabled := time.Now()
	poll(t, time.Minute, 100*time.Millisecond, "two seconds", func() error {
		if time.Since(enabled) < 2*time.Second {
			return errors.New("they have not passed")
		}
		return nil
	})
	site.put("vault", "key", "current")
	site.put("vault", "replaced-version", id)
	site.put("vault", "rejection", protectionDate.FindString(deletionError(s, id)))
	s.adminExit(0, "undo-window", "set", "vault", "7", "--yes")
	all[0].stop(time.Minute)
	if err := errors.Join(os.MkdirAll(filepath.Dir(undoWindowImage), 0o755), pack(undoWindowImage, dir)); err != nil {
		t.Fatal(err)
	}
}
