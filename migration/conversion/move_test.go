package conversion

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/migration/miniovolume"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

func TestEarlierReleasesCannotParseTheRecordOfAMove(t *testing.T) {
	c := &Conversion{dirs: []string{t.TempDir()}}
	write(t, pathOf(c.dirs[0], "drive/ostraka.json"), "")
	c.record.Move = &move{Until: map[string][]byte{"bucket": []byte("k\xff")}}
	must(t, c.advance(converting, c.dirs))
	raw, err := os.ReadFile(pathOf(c.dirs[0], recordFile))
	must(t, err)
	var old struct {
		State int `json:"state"`
	}
	if json.Unmarshal(raw, &old) == nil {
		t.Errorf("release 0.5.0 can parse %s", raw)
	}

	write(t, pathOf(c.dirs[0], recordFile), "damaged")
	if r := recordOn(c.dirs[0]); r.State != converting || !r.wasMoved("bucket", "k\xff") || r.wasMoved("bucket", "l") {
		t.Errorf("the copy of the record is %+v", r)
	}
	must(t, os.Remove(pathOf(c.dirs[0], "drive/ostraka.json")))
	_, err = Find(t.Context(), settings(c.dirs...), slog.New(slog.DiscardHandler))
	wantError(t, err, "drives that have their copies are missing")
	write(t, pathOf(c.dirs[0], "drive/ostraka.json"), "")
	write(t, pathOf(c.dirs[0], backupFile), "damaged")
	write(t, c.dirs[0]+"/.minio.sys/format.json", "")
	_, err = Find(t.Context(), settings(c.dirs...), slog.New(slog.DiscardHandler))
	wantError(t, err, onlyCopy)
}

func TestSpacePlanFindsThePeak(t *testing.T) {
	const mib = 1 << 20
	type key struct{ need, freed int64 }
	for name, test := range map[string]struct {
		keys   []key
		drives int // on the file system
		want   int64
	}{
		"largest key":          {[]key{{1, 1}, {50, 50}, {2, 2}}, 1, 50},
		"decompression":        {[]key{{10, 1}, {10, 1}, {10, 1}}, 1, 28},
		"earlier gain":         {[]key{{1, 40}, {50, 50}}, 1, 11},
		"later gain":           {[]key{{50, 50}, {1, 40}}, 1, 50},
		"kept key":             {[]key{{20, 0}, {30, 30}}, 1, 50},
		"parity on one system": {[]key{{15, 10}, {15, 10}}, 4, 80},
	} {
		drives := []int{0, 1, 2, 3}[:test.drives]
		plan := newSpacePlan([]fileSystem{{drives: drives}}, erasure.Profile{Data: uint8(test.drives)}, test.drives)
		overhead := plan.peak[0].bytes
		for _, k := range test.keys {
			plan.add(footprint{space: space{bytes: k.need * mib}}, slices.Repeat([]miniovolume.Space{{Bytes: k.freed * mib}}, test.drives))
		}
		if got := (plan.peak[0].bytes - overhead) / mib; got != test.want {
			t.Errorf("%s: the peak is %d MiB, want %d", name, got, test.want)
		}
	}
}

func TestRecordOfARangeIsBounded(t *testing.T) {
	var r keyRange
	var files []miniovolume.Files
	for i := range maxRangeKeys {
		key := fmt.Sprintf("%01024d", i)
		item := &miniovolume.Item{Key: key, Path: "bucket/" + key, DataDirs: slices.Repeat([]string{uuid.NewString()}, 50)}
		if !r.add(item, erasure.Profile{Data: 1}, space{unlimited, unlimited}) {
			break
		}
		files = append(files, item.Files())
	}
	raw, err := json.Marshal(files)
	if err != nil || len(raw) > maxRangeRecord || len(files) == 0 {
		t.Errorf("%d keys take %d bytes (%v), want at most %d", len(files), len(raw), err, maxRangeRecord)
	}
}

func TestMoveNeedsItsOptionAgainAfterAReturnToMinIO(t *testing.T) {
	t.Parallel()
	cfg := settings(volumetest.Extract(t, "decommissioned")...)
	cfg.ConvertDeleteMinIOFiles = true
	wantMove := func(want bool) {
		t.Helper()
		c, err := prepare(t, cfg)
		must(t, err)
		c.Close()
		if got := recordOn(c.dirs[0]).Move != nil; got != want || exists(pathOf(c.dirs[0], backupFile)) != want {
			t.Fatalf("the record has a move: %t, want %t", got, want)
		}
	}
	wantMove(true)
	cfg.ConvertDeleteMinIOFiles = false
	wantMove(true)
	runMinIO(t, cfg.Drives[0])
	wantMove(false)
}

func TestVolumeOfRustFSIsRefused(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/.minio.sys/format.json", "")
	write(t, dir+"/.rustfs.sys/format.json", "")
	_, err := Find(t.Context(), settings(dir), slog.New(slog.DiscardHandler))
	wantError(t, err, "RustFS", "ostraka admin import")
}

func TestReportListsLossesFirst(t *testing.T) {
	c := &Conversion{inventory: &miniovolume.Inventory{}, leftovers: []string{"leftover"}}
	c.notes.Others = []string{"user skipped was renamed to skipped-2"}
	c.notes.Losses = []string{"a rule", "a user"}
	var kinds []string
	for line := range strings.Lines(string(c.report(&record{Skipped: []string{"key"}}, map[string]string{"key": "damaged"}))) {
		if kind, _, ok := strings.Cut(line, ": "); ok {
			kinds = append(kinds, kind)
		}
	}
	if want := []string{"skipped", "lost", "lost", "note", "kept"}; !slices.Equal(kinds, want) {
		t.Errorf("the report has %q, want %q", kinds, want)
	}
}
