package commands

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// sendTextFile saves text in an encoding, and runs an admin command with that file as its last argument.
// It returns the text that the server has received, and the command's error output.
func sendTextFile(t *testing.T, text string, e encoding.Encoding, args []string) (received, stderr string) {
	t.Helper()
	saved, err := e.NewEncoder().Bytes([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, saved, 0o600); err != nil {
		t.Fatal(err)
	}

	var request struct{ File, Rules string }
	h := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			t.Error(err)
		}
		_, _ = w.Write([]byte(`{}`))
	}))
	_, _, stderr = adminAt(t, h.URL, cli.Process{}, append(args, path)...)
	h.Close()
	return request.File + request.Rules, stderr
}

func TestTextFilesReachTheServerAsUTF8(t *testing.T) {
	for text, args := range map[string][]string{
		"buckets:\r\n  logs:\r\n    tags: {team: Zürich}\r\n": {"apply", "--json", "--dry-run"},
		`{"Rules": [{"Prefix": "Zürich/"}]}`:                  {"lifecycle", "try", "logs", "--json", "--file"},
	} {
		for _, e := range []encoding.Encoding{
			unicode.UTF8,
			unicode.UTF8BOM,
			unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
			unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
		} {
			if received, stderr := sendTextFile(t, text, e, args); received != text {
				t.Errorf("%s with %v: the server received %q, want %q; error output: %s", args[0], e, received, text, stderr)
			}
		}

		for _, e := range []encoding.Encoding{unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), charmap.Windows1252} {
			if received, stderr := sendTextFile(t, text, e, args); received != "" || !strings.Contains(stderr, "UTF-8") {
				t.Errorf("%s with %v: the server received %q, and the error is %q; want only an error that names UTF-8", args[0], e, received, stderr)
			}
		}
	}
}
