package server

import (
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/recovery/salvage"
)

// contents returns the files of a drive by path.
func (x *damagedStore) contents(drive int) map[string]string {
	files := map[string]string{}
	for _, path := range x.files(drive) {
		b, err := os.ReadFile(path)
		mustSucceed(x.T, err)
		files[path] = string(b)
	}
	return files
}

func TestRepairTakesNoRecordsFromARolledBackDrive(t *testing.T) {
	for _, name := range []string{"intact", "damaged"} {
		runInVirtualTime(t, name, func(t *testing.T) {
			x := newDamagedStore(t, 3, "2+1", false)
			older := t.TempDir()
			mustSucceed(t, os.CopyFS(older, os.DirFS(x.cfg.Drives[2])))
			s := x.open()
			s.want(204, "root", "DELETE", "/data/0000", "")
			mustClose(t, s.stack)
			x.cfg.Drives[2] = older
			x.damageTable(0, 100)
			x.damageTable(1, 100)
			if name == "damaged" {
				x.flipTableBits(2)
			}

			before := x.contents(2)
			result, plan, err := x.repair(x.cfg.Drives, nil)
			mustSucceed(t, err)
			if result.Loss == 0 || len(result.Drives) != 2 || !strings.Contains(plan, older+" was rolled back") {
				t.Errorf("got %+v and the plan\n%s\nwant two repaired drives, a loss, and the rolled-back drive", result, plan)
			}
			if !maps.Equal(before, x.contents(2)) {
				t.Error("the repair has changed the rolled-back drive")
			}

			s = x.open()
			s.want(404, "root", "GET", "/data/0000", "")
			s.want(404, "root", "GET", "/data/0001", "") // Only the rolled-back drive has its record.
			s.want(200, "root", "GET", "/data/0100", "")
			if _, open := s.drives.Local(3); open {
				t.Error("the rolled-back drive is in service")
			}
			mustClose(t, s.stack)
			if got := x.salvage("0001"); got != "_uncertain/data/0001" {
				t.Errorf("salvage wrote %q, want the object as an uncertain result", got)
			}
		})
	}
}

// salvage returns the paths to which salvage writes the versions of a key.
func (x *damagedStore) salvage(key string) string {
	paths, err := x.trySalvage(key)
	mustSucceed(x.T, err)
	return paths
}

func (x *damagedStore) trySalvage(key string) (string, error) {
	target, err := salvage.OpenDirectory(x.TempDir(), x.cfg.Drives)
	mustSucceed(x.T, err)
	defer target.Close()
	var paths []string
	_, err = salvage.Run(x.Context(), salvage.Options{
		Drives: x.cfg.Drives,
		Bucket: "data",
		Prefix: key,
		Target: target,
		Warn:   func(string) {},
		Report: func(line *salvage.Line) error {
			paths = append(paths, line.Path)
			return nil
		},
	})
	return strings.Join(paths, " "), err
}

func TestCeilingThatDamageHasLoweredIsNoRollback(t *testing.T) {
	runInVirtualTime(t, "lost log", func(t *testing.T) {
		x := newDamagedStore(t, 3, "2+1", false)
		for _, path := range x.files(0) {
			if strings.HasSuffix(path, ".log") {
				x.change(path, func(b []byte) { clear(b) })
			}
		}
		result, plan, err := x.repair(x.cfg.Drives, nil)
		mustSucceed(t, err)
		if len(result.Drives) != 1 || len(x.open().drives.Open()) != 3 {
			t.Errorf("got %+v and the plan\n%s\nwant drive 1 to be repaired and in service", result, plan)
		}
	})
}
