//go:build linux

package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestMCSupportsOnlyReady(t *testing.T) {
	var checks atomic.Int32
	local := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		status := `{"status": "ready"}`
		if checks.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			status = `{"status": "not ready", "reason": "starting"}`
		}
		_, _ = io.WriteString(w, status) // A failed write fails the command.
	}))
	defer local.Close()
	address := local.Listener.Addr().String()
	environ := []string{"OSTRAKA_ADDRESS=" + address, "MC_HOST_store=http://admin:p@ss/w%rd@" + address, "MC_HOST_bad=admin:hidden@" + address}
	for _, c := range []struct {
		line   string
		code   int
		output string
	}{
		{"ready local", 0, "The cluster 'local' is ready\nwaiting: not ready: starting\n"},
		{"--insecure ready store/", 0, "The cluster 'store' is ready\n"},
		{"ready -q local", 0, ""},
		{"ready other", 2, "MC_HOST_other"},
		{"ready bad", 2, "must be a URL"},
		{"ready", 2, "--buckets"},
		{"ready local --maintenance", 2, "--buckets"},
		{"mb --ignore-existing local/photos", 2, "--buckets"},
		{"alias set local " + local.URL + " admin hidden", 2, "MinIO's own client"},
		{"server /data", 2, "--buckets"},
	} {
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), process{name: "mc", args: strings.Fields(c.line), environ: environ, stdout: &stdout, stderr: &stderr})
		output := stdout.String() + stderr.String()
		if code != c.code || !strings.Contains(output, c.output) || code == 0 && output != c.output || strings.Contains(output, "hidden") {
			t.Errorf("mc %s exits with %d and prints %q, want %d and %q", c.line, code, output, c.code, c.output)
		}
	}
}
