package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/recovery/repair"
)

// spoilFiles damages the files of a drive whose names contain part. It returns a function that
// restores them, also after a repair has moved them aside.
func (x *damagedStore) spoilFiles(drive int, part string) (restore func()) {
	originals := map[string][]byte{}
	for _, path := range x.files(drive) {
		if strings.Contains(filepath.Base(path), part) {
			x.change(path, func(b []byte) {
				originals[path] = append([]byte{}, b...)
				clear(b[len(b)/8 : len(b)/2])
			})
		}
	}
	return func() {
		for path, contents := range originals {
			if id := disk.Inspect(vfs.Default, x.cfg.Drives[drive]).Identity; id.Repair != nil {
				path = filepath.Join(x.cfg.Drives[drive], id.Repair.Kept, "meta", filepath.Base(path))
			}
			mustSucceed(x.T, os.WriteFile(path, contents, 0o600))
		}
	}
}

// flipTableBits damages the tables of a drive in a way that a repair corrects.
func (x *damagedStore) flipTableBits(drive int) {
	for _, path := range x.files(drive) {
		if strings.HasSuffix(path, ".sst") {
			x.change(path, func(b []byte) { b[20] ^= 4 })
		}
	}
}

func TestRepairFailsIfItReadsLessThanItHasPlanned(t *testing.T) {
	for _, c := range []struct {
		name       string
		part       string
		damagedLog bool // The plan then warns about every key.
	}{
		{"table", ".sst", false},
		{"small objects", ".blob", false},
		{"log", ".log", false},
		{"failed opening", "MANIFEST-", false},
		{"table beside a damaged log", ".sst", true},
	} {
		runInVirtualTime(t, c.name, func(t *testing.T) {
			x := newDamagedStore(t, 1, "", false)
			x.flipTableBits(0)
			if c.damagedLog {
				x.spoilFiles(0, ".log")
			}
			var restore func()
			result, err := repair.Databases(t.Context(), repair.Request{Drives: x.cfg.Drives, Confirm: func([]string) error {
				restore = x.spoilFiles(0, c.part)
				return nil
			}})
			if err == nil || restore == nil {
				t.Fatalf("got %+v and %v, want a failure after the plan", result, err)
			}
			if _, plan, err := x.repair(x.cfg.Drives, os.ErrClosed); !strings.Contains(plan, "WARNING") {
				t.Errorf("the next run returned %v and the plan\n%s\nwant a warning", err, plan)
			}

			restore()
			result, _, err = x.repair(x.cfg.Drives, nil)
			mustSucceed(t, err)
			if c.damagedLog {
				return
			}
			if bad := x.unreadable(x.open(), "reader"); len(bad) > 0 || result.Loss != 0 {
				t.Errorf("got %+v and %d unreadable objects, want no loss", result, len(bad))
			}
		})
	}
}
