package commands

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func TestDiscardSendsOnlyAConfirmedPlan(t *testing.T) {
	const route = "drives/discard-unreadable"
	for _, c := range []struct {
		flags    string
		answer   string
		shards   int
		discards bool
	}{
		{answer: "y\n", shards: 2, discards: true},
		{flags: "--yes --json", shards: 2, discards: true},
		{answer: "n\n", shards: 2},
		{flags: "--json", shards: 2},
		{flags: "--yes --dry-run", shards: 2},
		{flags: "--yes"},
	} {
		script := &scripted{next: map[string][]any{route: {adminapi.DiscardResult{Drive: 3, Shards: c.shards, Plan: "abc"}}}}
		h := httptest.NewServer(script)
		p := cli.Process{Terminal: func() (int, bool) { return 100, true }, Stdin: strings.NewReader(c.answer)}
		_, _, stderr := adminAt(t, h.URL, p, strings.Fields("drive discard-unreadable 3 "+c.flags)...)
		h.Close()

		want := []string{route + ` {"drive":3,"dry_run":true}`}
		if c.discards {
			want = append(want, route+` {"drive":3,"plan":"abc"}`)
		}
		if !slices.Equal(script.asked, want) {
			t.Errorf("%+v: got the requests %q and the errors %q, want %q", c, script.asked, stderr, want)
		}
	}
}
