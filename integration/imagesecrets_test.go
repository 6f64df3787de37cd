package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// secretsImage contains wrapped master keys, an erased drive with the record of its drain, a revoked
// access key, a webhook with the time of its URL, and a grant with prefixes, which a transaction has
// stored. The test creates it if -make-image is set and the file does not exist.
const secretsImage = imageDir + "/secrets/v18.tar.gz"

const revokedKeyState = `users: {ann: {policies: [AdministratorAccess], keys: {REVOKEDKEY: "env:SECRET"}}}`

var revokedPair = pair{"REVOKEDKEY", "the-revoked-secret"}

func TestImageWithWrappedKeysAndAnErasedDriveOpens(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(secretsImage); err != nil && *makeImage != "" {
		makeSecretsImage(t)
	}
	s := newSecretsServer(t)
	if err := unpack(secretsImage, filepath.Dir(s.dirs[0])); err != nil {
		t.Fatal(err)
	}
	wantText(t, refused(t, nil, append([]string{"salvage", "--to", t.TempDir()}, s.dirs...)...), "wrapped with MINIO_KMS_SECRET_KEY")
	s.start()

	ostrakaSite(t, s).wantData("data", "key", "", "encrypted")
	poll(t, time.Minute, 100*time.Millisecond, "the state of the drained drive", func() error {
		if out := s.adminExit(0, "drive", "list", "--json"); !strings.Contains(out, "its keys and databases are erased") {
			return fmt.Errorf("the drives are %s", out)
		}
		return nil
	})
	wantText(t, s.adminExit(0, "remote", "list"), `only bucket data, prefixes ["shared/"]`)
	wantText(t, s.adminExit(0, "notify", "list", "--json"), imageWebhook)

	out, messages, _ := s.ostraka("admin", "apply", writeState(t, revokedKeyState))
	wantText(t, out+messages, "access-key enable "+revokedPair.access)
	if s.opens(revokedPair, false) == nil {
		t.Error("the state file has revived a deleted key")
	}
}

func newSecretsServer(t *testing.T) *server {
	s := newServer(t, 4, "--profile", "2+1", "--encrypt-buckets", "--shutdown-delay", "0s")
	s.env = append(s.env, wrappingKey("MINIO_KMS_SECRET_KEY", "a"))
	s.adminEnv = []string{"SECRET=" + revokedPair.secret}
	return s
}

func writeState(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "state.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func makeSecretsImage(t *testing.T) {
	s := newSecretsServer(t)
	s.start()
	s.master("rotate", "--master")
	site := ostrakaSite(t, s)
	site.bucket("data", true, false)
	site.put("data", "key", "encrypted")

	s.adminExit(0, "apply", writeState(t, revokedKeyState))
	s.adminExit(0, "access-key", "delete", revokedPair.access)
	s.adminExit(0, "notify", "set", "chat", imageWebhook)

	// A server that opens the image can try to reach this site, so no other test may use its address.
	far := newServer(t, 1)
	far.addr = "127.99.0.1:19996"
	far.start()
	ostrakaSite(t, far).bucket("copy", true, false)
	s.adminExit(0, "remote", "set", "far", far.url(), "--credentials-file", credentialsFile(t, accessKey, secretKey))
	s.adminExit(0, "replication", "add", "data", "far/copy", "--prefix", "shared/")

	s.runAdmin("drive", "drain", "4", "--yes")
	awaitErasure(t, s.dirs[3])
	s.stop(time.Minute)
	packDrives(t, s, secretsImage)
}
