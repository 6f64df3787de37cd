package undowindow

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/serverproof"
	"github.com/ostraka/ostraka/node"
)

func TestTokenFollowsTheDrives(t *testing.T) {
	var paths []node.PathStatus
	for _, state := range []node.PathState{node.PathQuarantined, node.PathForeign, node.PathReplaced, node.PathEmpty} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, disk.IdentityFile), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, node.PathStatus{Path: dir, State: state})
	}
	token := NewToken(func() []node.PathStatus { return paths }, slog.New(slog.DiscardHandler))
	check := func(when string, preferred int, holders ...int) {
		t.Helper()
		token.Store(t.Context())
		for i, p := range paths {
			if got, _ := serverproof.Read(p.Path); (got == token.value) != slices.Contains(holders, i) {
				t.Errorf("%s: drive %d has the token %q, but it belongs on %v", when, i, got, holders)
			}
		}
		if got := token.Drive(); got != paths[preferred].Path {
			t.Errorf("%s: refusals name %q, want drive %d", when, got, preferred)
		}
	}
	check("without a drive in service", 0, 0)

	paths[3] = node.PathStatus{Path: paths[3].Path, Num: 5, Open: true, State: node.PathFull}
	check("after a full drive was added", 3, 0, 3)

	paths[3] = node.PathStatus{Path: t.TempDir(), Num: 5, Open: true}
	check("after the directory of an open drive was emptied", 0, 0)
}

func TestFloodOfEventsHidesNoneAndExpiresAfterADay(t *testing.T) {
	documents := new(clustertest.Documents)
	control := docstore.Store{Writer: documents, Snapshot: func() docstore.Reader { return documents.Now() }}
	for days := range uint32(maxEvents + 5) {
		if err := recordChange(t.Context(), control, "vault", bucket.UndoWindow{Days: days + 1}, bucket.UndoWindow{Days: days + 2}); err != nil {
			t.Fatal(err)
		}
	}
	after := func(d time.Duration) (detailed, counted int) {
		now := time.Now().Add(d)
		if err := removeExpired(t.Context(), control, now); err != nil {
			t.Fatal(err)
		}
		for _, e := range events.All(documents.Now()) {
			counted += e.Omitted
		}
		for _, f := range eventFindings(documents.Now(), now) {
			if strings.Contains(f.Summary, "lengthened") {
				detailed++
			}
		}
		return detailed, counted
	}
	if detailed, counted := after(23 * time.Hour); detailed != maxEvents || counted != 5 {
		t.Errorf("after 23 hours, %d events are shown and %d are counted, want %d and 5", detailed, counted, maxEvents)
	}
	if detailed, counted := after(24 * time.Hour); detailed+counted != 0 {
		t.Errorf("after a day, %d events are shown and %d are counted", detailed, counted)
	}
}
