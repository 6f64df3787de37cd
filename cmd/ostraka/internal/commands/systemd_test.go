package commands

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// writeServiceFiles writes the settings of a packaged service, and returns its configuration file.
func writeServiceFiles(t *testing.T, settings, environment string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"ostraka.yaml": settings, "environment": environment} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "ostraka.yaml")
}

func TestSystemdUnitWaitsForTheDrivesAndNamesNoneInTheSandbox(t *testing.T) {
	file := writeServiceFiles(t, "\xef\xbb\xbfdrives: ['/disks/d{1...2}', '/disks/100% \"full\"']\r\nbackup-dir: /safe\r\n", "OSTRAKA_SPARE=/spare\n")
	code, out, stderr := command(t, nil, "systemd-unit", "--config", file)
	want := `[Unit]
Wants=disks-100\x25\x20\x22full\x22.mount
After=disks-100\x25\x20\x22full\x22.mount
Wants=disks-d1.mount
After=disks-d1.mount
Wants=disks-d2.mount
After=disks-d2.mount
Wants=disks.mount
After=disks.mount
Wants=safe.mount
After=safe.mount
Wants=spare.mount
After=spare.mount
[Service]
ProtectSystem=full
ProtectHome=no
`
	if code != 0 || out != want {
		t.Errorf("code %d, got\n%s%s, want\n%s", code, out, stderr, want)
	}
}

func TestPackageSkipsTheRestartOnlyIfWaitingHelps(t *testing.T) {
	nodes := func(ids ...string) (list adminapi.NodeList) {
		for _, id := range ids {
			list.Nodes = append(list.Nodes, adminapi.NodeStatus{ID: id, Roles: []string{"gateway", "storage"}, Self: id == "b"})
		}
		return list
	}
	three := nodes("a", "b", "c")
	safe := adminapi.StopCheck{ID: "b", Safe: true}
	later := adminapi.StopCheck{ID: "b", Reasons: []string{"node c is offline"}}
	never := adminapi.StopCheck{ID: "b", Permanent: true, Reasons: []string{"too few drives"}}
	const advice = "sudo ostraka admin node can-stop b --wait --reserve && sudo systemctl restart ostraka"
	for _, c := range []struct {
		name    string
		nodes   any
		checks  []any
		timeout string
		code    int
		message string
	}{
		{"standalone", nodes(), nil, "1h", 0, ""},
		{"one node", nodes("b"), nil, "1h", 0, ""},
		{"still starting", http.StatusServiceUnavailable, nil, "1h", 0, "without a check"},
		{"safe", three, []any{safe}, "1h", 0, ""},
		{"safe after a moment", three, []any{later, http.StatusServiceUnavailable, safe}, "1h", 0, ""},
		{"never safe", three, []any{never}, "1h", 0, "too few drives"},
		{"two nodes", nodes("a", "b"), []any{later}, "0s", 0, "node c is offline"},
		{"safe later", three, []any{later}, "0s", 3, advice},
		{"unknown", three, []any{http.StatusServiceUnavailable}, "0s", 3, advice},
	} {
		t.Run(c.name, func(t *testing.T) {
			script := &scripted{next: map[string][]any{"nodes": {c.nodes}, "nodes/reserve": c.checks}}
			api := httptest.NewServer(script)
			defer api.Close()
			var stderr bytes.Buffer
			code := Run(t.Context(), cli.Process{
				Args:         []string{"can-restart", "--timeout", c.timeout},
				Config:       writeServiceFiles(t, "drives: ["+t.TempDir()+"]\naddress: "+api.Listener.Addr().String(), strings.Join(rootEnv, "\n")),
				Environ:      []string{"OSTRAKA_ADDRESS=ignored"},
				Stdout:       &stderr,
				Stderr:       &stderr,
				Interrupted:  func() {},
				PollInterval: time.Millisecond,
			})
			if code != c.code || !strings.Contains(stderr.String(), c.message) || c.message == "" && stderr.Len() > 0 {
				t.Errorf("got code %d and %q, want %d and %q", code, &stderr, c.code, c.message)
			}
			if got := strings.Count(strings.Join(script.asked, "\n"), `nodes/reserve {"node":"b"}`); got != len(c.checks) {
				t.Errorf("got the requests %q, want %d reservations", script.asked, len(c.checks))
			}
		})
	}
}
