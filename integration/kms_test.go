package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// kmsImage contains an object of the Vault key "ledger", and the ciphertext with which that key is
// tested. The test creates it if -make-image is set and the file does not exist.
const kmsImage = imageDir + "/kms/v16.tar.gz"

var ledgerKey = []string{"X-Amz-Server-Side-Encryption", "aws:kms", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", "ledger"}

// fakeVault is a Transit engine with the key "ledger".
type fakeVault struct {
	file     string       // for --kms-file
	material atomic.Int64 // A different value is a different key.
	delay    atomic.Int64 // of each response, as a time.Duration
}

func newFakeVault(t *testing.T) *fakeVault {
	v := &fakeVault{file: filepath.Join(t.TempDir(), "kms.yaml")}
	server := httptest.NewServer(v)
	t.Cleanup(server.Close)
	token := v.file + ".token"
	settings := fmt.Appendf(nil, "vault: {url: %q, token-file: %q}\nkeys: [ledger]\n", server.URL, token)
	if err := errors.Join(os.WriteFile(token, []byte("token"), 0o600), os.WriteFile(v.file, settings, 0o600)); err != nil {
		t.Fatal(err)
	}
	return v
}

func (v *fakeVault) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q struct {
		Plaintext, Ciphertext string
		Associated            string `json:"associated_data"`
	}
	_ = json.NewDecoder(r.Body).Decode(&q) // A token lookup has no body.
	time.Sleep(time.Duration(v.delay.Load()))
	prefix := fmt.Sprintf("vault:v1:%d:%s:", v.material.Load(), q.Associated)
	plaintext, decrypts := strings.CutPrefix(q.Ciphertext, prefix)
	switch {
	case q.Ciphertext == "":
		fmt.Fprintf(w, `{"data":{"ciphertext":%q}}`, prefix+q.Plaintext)
	case decrypts:
		fmt.Fprintf(w, `{"data":{"plaintext":%q}}`, plaintext)
	default:
		http.Error(w, `{"errors":["cipher: message authentication failed"]}`, http.StatusBadRequest)
	}
}

// awaitDoctorText waits until the doctor's output contains a text, or no longer contains it.
func (s *server) awaitDoctorText(text string, present bool) {
	s.t.Helper()
	poll(s.t, time.Minute, 200*time.Millisecond, fmt.Sprintf("the presence of %q to be %v", text, present), func() error {
		out, _, _ := s.ostraka("doctor", "--json")
		if !strings.Contains(out, "needs_attention") || strings.Contains(out, text) != present {
			return errors.New(out)
		}
		return nil
	})
}

func wantResponse(t *testing.T, s *server, status int, method, path string, headers ...string) {
	t.Helper()
	if response, body := s.signed(t, method, path, headers...); response.StatusCode != status {
		t.Errorf("%s %s: got %s, want %d: %s", method, path, response.Status, status, body)
	}
}

func TestImageWithKMSProbeDetectsAChangedKey(t *testing.T) {
	t.Parallel()
	vault := newFakeVault(t)
	im := &image{Nodes: []imageNode{{Role: "server", Drives: []string{"d1"}}}}
	if _, err := os.Stat(kmsImage); err != nil && *makeImage != "" {
		makeKMSImage(t, im, vault)
	}
	dir := t.TempDir()
	if err := unpack(kmsImage, dir); err != nil {
		t.Fatal(err)
	}
	vault.material.Store(1)
	all := im.processes(t, dir, "--kms-file", vault.file)
	startAll(t, all)
	s := all[0].server
	s.awaitDoctorText("KMS_KEY_CHANGED", true)

	s.adminExit(0, "keys", "accept", "ledger", "--yes")
	s.awaitDoctorText("KMS_KEY_CHANGED", false)

	vault.material.Store(0)
	wantResponse(t, s, http.StatusOK, http.MethodGet, "/books/old")
}

func makeKMSImage(t *testing.T, im *image, vault *fakeVault) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "d1"), 0o755); err != nil {
		t.Fatal(err)
	}
	all := im.processes(t, dir, "--kms-file", vault.file)
	startAll(t, all)
	s := all[0].server
	wantResponse(t, s, http.StatusOK, http.MethodPut, "/books")
	wantResponse(t, s, http.StatusOK, http.MethodPut, "/books/old", ledgerKey...)
	// The command tests the key, which stores the ciphertext.
	_, message, _ := s.ostraka("admin", "keys", "accept", "ledger", "--yes")
	wantText(t, message, "has not changed")
	s.stop(time.Minute)
	if err := errors.Join(os.MkdirAll(filepath.Dir(kmsImage), 0o755), pack(kmsImage, dir)); err != nil {
		t.Fatal(err)
	}
}

func TestASlowKMSWorksThroughAGateway(t *testing.T) {
	t.Parallel()
	vault := newFakeVault(t)
	node := newMember(t, "server", 1, nil, "z1", "--kms-file", vault.file)
	node.start()
	gateway := newMember(t, "gateway", 0, node, "z2")
	gateway.start()
	gateway.makeBucket("books")

	vault.delay.Store(int64(3 * time.Second))
	wantResponse(t, gateway.server, http.StatusOK, http.MethodPut, "/books/a", ledgerKey...)
	vault.delay.Store(0)
}
