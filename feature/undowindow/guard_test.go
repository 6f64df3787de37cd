package undowindow

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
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

func TestExposedDoesNotWaitForADrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, disk.IdentityFile), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		token := NewToken(func() []node.PathStatus { return []node.PathStatus{{Path: dir, Open: true}} }, slog.New(slog.DiscardHandler))
		token.Store(t.Context())
		file := filepath.Join(dir, serverproof.FileName)
		if err := os.Chmod(file, 0o644); err != nil {
			t.Fatal(err)
		}

		if got := token.Exposed(); len(got) > 0 {
			t.Errorf("the first call has waited for the drive, and returned %q", got)
		}
		synctest.Wait()
		if got := token.Exposed(); !slices.Equal(got, []string{file}) {
			t.Errorf("the second call has returned %q, want %s", got, file)
		}
	})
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

// The test image undo/v16 has these documents, but its events are too old to be shown.
func TestStoredEventsAndNoticesStayReadable(t *testing.T) {
	at := time.Date(2027, 1, 2, 17, 14, 35, 0, time.UTC)
	for fields, want := range map[string]event{
		`"bucket":"b","days":30,"next_days":3650`:                               {Time: at, Bucket: "b", Days: 30, NextDays: 3650},
		`"bucket":"b","days":7,"next_days":7,"ends_strict":true,"pending":true`: {Time: at, Bucket: "b", Days: 7, NextDays: 7, EndsStrict: true, Pending: true},
		`"node":"ab","address":"192.0.2.1:7000"`:                                {Time: at, Node: "ab", Address: "192.0.2.1:7000"},
		`"omitted":5`:                                                           {Time: at, Omitted: 5},
	} {
		got, err := events.Decode("key", []byte(`{"time":"2027-01-02T17:14:35Z",`+fields+`}`))
		if err != nil || *got != want {
			t.Errorf("%s: got %+v, %v, want %+v", fields, got, err, want)
		}
	}
	const drain = `{"time":"0001-01-01T00:00:00Z","retirement":{"time":"2027-01-02T17:14:35Z","drive":3,"method":"drain"}}`
	if e, err := events.Decode("key", []byte(drain)); err != nil || e.isExpired(at) || !e.isExpired(at.Add(eventLifetime)) {
		t.Errorf("got %+v, %v, want a retirement that expires after a day", e, err)
	}
	if n, err := notices.Decode(noticeKey, []byte(`{"confirmed":true}`)); err != nil || !n.Confirmed {
		t.Errorf("the notice is %+v, %v", n, err)
	}
}
