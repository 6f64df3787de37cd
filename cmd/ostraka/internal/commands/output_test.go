package commands

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func TestCommandsEscapeControlCharacters(t *testing.T) {
	const name = "a\x1b[2J\r\u009b\u202e\x7f\nforged\\né"
	h := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "notify/targets") {
			json.NewEncoder(w).Encode(map[string]any{"targets": []any{map[string]any{"name": name, "arns": []string{"arn"}}}})
			return
		}
		var f adminapi.Failure
		f.Error.Kind, f.Error.Message = "invalid", name
		w.WriteHeader(http.StatusBadRequest)
		json.NewEncoder(w).Encode(f)
	}))
	defer h.Close()
	const escaped = `a\u001b[2J\u000d\u009b\u202e\u007f`
	if _, out, _ := adminAt(t, h.URL, cli.Process{}, "notify", "status"); !strings.Contains(out, escaped+`\nforged\né`) {
		t.Errorf("the table is %q, want the escaped name on one line", out)
	}
	if _, _, stderr := adminAt(t, h.URL, cli.Process{}, "info"); !strings.Contains(stderr, escaped) {
		t.Errorf("the error is %q, want the escaped name", stderr)
	}
	_, out, _ := adminAt(t, h.URL, cli.Process{}, "notify", "status", "--json")
	var got struct{ Targets []struct{ Name string } }
	err := json.Unmarshal([]byte(out), &got)
	if err != nil || len(got.Targets) != 1 || got.Targets[0].Name != name || strings.ContainsAny(out, "\u009b\u202e\x7f") {
		t.Errorf("the JSON is %q (%v), want the exact name without control characters", out, err)
	}
}
