package node

import (
	"runtime"
	"testing"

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
		if _, ok := fleet.Replica(num); ok != want || s.OutOfRoom(num) {
			t.Errorf("drive %d: found %v, want %v", num, ok, want)
		}
	}
}
