package node

import (
	"encoding/binary"
	"runtime"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
)

// If the lookup that precedes every drive call takes a lock that drives share, this test hangs.
func TestDriveLookupTakesNoProcessWideLock(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(32))
	fs, paths := vfs.NewMem(), []string{"/d1", "/d2"}
	for _, path := range paths {
		if err := fs.MkdirAll(path, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s, err := OpenSet(t.Context(), paths, Options{FS: fs, WatchEvery: -1, Disk: disk.Options{MemTableSize: 256 << 10, SweepEvery: -1}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(t.Context())
	s.mu.Lock()
	defer s.mu.Unlock()
	fleet := NewFleet(FleetConfig{Local: s})
	for num, want := range map[uint16]bool{1: true, 3: false} {
		if _, ok := fleet.Replica(num); ok != want || s.IsFull(num) {
			t.Errorf("drive %d: found %v, want %v", num, ok, want)
		}
	}
}

// If two handles share a lock although their IDs select different tables, this test hangs.
func TestHandleTablesAreIndependentAndBounded(t *testing.T) {
	s, now := newServer(nil, ServeOptions{}), time.Unix(1, 0)
	write := func(n int) {
		var h handle
		binary.LittleEndian.PutUint32(h.id[:], uint32(n))
		table, w := s.table(h), &openWriter{}
		if err := table.addWriter(h, w); err != nil || !table.finishWriter(h, w, true, now) {
			t.Fatalf("shard %d is incomplete: %v", n, err)
		}
	}
	s.tables[0].mu.Lock()
	write(1)
	s.tables[0].mu.Unlock()
	for n := range 2 * maxWritten {
		write(2 + n)
	}
	kept := 0
	for i := range s.tables {
		kept += len(s.tables[i].writers)
	}
	if kept != maxWritten {
		t.Errorf("%d writers are kept, want %d", kept, maxWritten)
	}
}
