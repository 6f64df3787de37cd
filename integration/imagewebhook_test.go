package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// webhookImage contains a webhook with an encrypted path, and a canceled import that holds back deletions. The
// test creates it if -make-image is set and the file does not exist.
const webhookImage = imageDir + "/webhook/v16.tar.gz"

// imageWebhook receives no request, because no bucket refers to it.
const imageWebhook = "https://hooks.invalid/services/path-s3cret"

func TestImageWithEncryptedWebhookPathOpens(t *testing.T) {
	t.Parallel()
	im := &image{Nodes: []imageNode{{Role: "server", Drives: []string{"d1"}}}}
	if _, err := os.Stat(webhookImage); err != nil && *makeImage != "" {
		makeWebhookImage(t, im)
	}
	dir := t.TempDir()
	if err := unpack(webhookImage, dir); err != nil {
		t.Fatal(err)
	}
	all := im.processes(t, dir)
	startAll(t, all)
	s := all[0].server

	wantText(t, s.adminExit(0, "notify", "list", "--json"), imageWebhook+"?REDACTED")
	if out := s.adminExit(0, "notify", "list"); strings.Contains(out, "s3cret") || !strings.Contains(out, "https://hooks.invalid/REDACTED?REDACTED") {
		t.Errorf("the text does not hide the path: %s", out)
	}
	wantText(t, s.adminExit(3, "import", "finish", "old"), "1 of the 1 copies")
	ostrakaSite(t, s).wantData("data", "key", "", "the only copy")
}

func makeWebhookImage(t *testing.T, im *image) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "d1"), 0o755); err != nil {
		t.Fatal(err)
	}
	all := im.processes(t, dir)
	startAll(t, all)
	s := all[0].server
	s.adminExit(0, "notify", "set", "chat", imageWebhook+"?code=s3cret")

	old := start(t, 1)
	source := ostrakaSite(t, old)
	source.bucket("data", false, false)
	source.put("data", "key", "the only copy")
	s.adminExit(0, "remote", "set", "old", old.url(), "--credentials-file", credentialsFile(t, accessKey, secretKey))
	s.adminExit(0, "import", "start", "old", "--wait")
	source.remove("data", "key", "")
	s.adminExit(3, "import", "start", "old", "--wait")
	s.adminExit(0, "import", "cancel")

	all[0].stop(time.Minute)
	if err := errors.Join(os.MkdirAll(filepath.Dir(webhookImage), 0o755), pack(webhookImage, dir)); err != nil {
		t.Fatal(err)
	}
}
