package backup

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/keys/namedkeys"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/recovery/backup"
)

func TestUnreadableRecoveryFileIsKeptAfterARestore(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	set, err := node.OpenSet(t.Context(), []string{t.TempDir()}, node.Options{WatchEvery: -1})
	check(err)
	defer func() { check(set.Close(context.Background())) }()
	d := set.Open()[0]
	control, err := cluster.Open(t.Context(), cluster.Config{Drives: []cluster.DriveStore{{Num: 1, KV: d.Control()}}})
	check(err)
	defer control.Close()
	check(os.Symlink(backup.RecoveryName, filepath.Join(d.Path(), backup.RecoveryName))) // Even root cannot read it.

	restore := cluster.Document{Collection: backup.Restores.Name, Key: "1", Revision: 1, Value: []byte(`{"id":1}`)}
	for _, restores := range [][]cluster.Document{{restore}, nil} {
		file := &recoveryFile{Recovery: &backup.Recovery{State: control.State().Rewrite(nil, restores)}}
		written, err := file.store(d, nil, slog.New(slog.DiscardHandler))
		if want := restores == nil; written != want || (err == nil) != want {
			t.Errorf("after %d restores, store returned %v, %v; want %v", len(restores), written, err, want)
		}
	}
}

// A rollback loses a key or its rotation. The revision of the control plane then overtakes the file's.
func TestRecoveryFileWithTheOnlyCopyOfAKeyIsKept(t *testing.T) {
	t.Run("after a restart", func(t *testing.T) { checkOnlyCopyOfAKeyIsKept(t, true) })
	t.Run("in a running process", func(t *testing.T) { checkOnlyCopyOfAKeyIsKept(t, false) })
}

func checkOnlyCopyOfAKeyIsKept(t *testing.T, restarts bool) {
	const created = `{"created":"2027-01-01T00:00:00Z",`
	const rotated = created + `"keys":2,"rotated":"2027-01-02T00:00:00Z"}`
	for live, wantFiles := range map[string]int{
		"":                    2,
		created + `"keys":1}`: 2,
		created + `"keys":2,"rotated":"2027-01-03T00:00:00Z"}`: 2,
		`{"created":"2027-01-03T00:00:00Z","keys":3}`:          2,
		rotated: 1,
		created + `"keys":3,"rotated":"2027-01-03T00:00:00Z"}`: 1,
	} {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		set, err := node.OpenSet(t.Context(), []string{t.TempDir()}, node.Options{WatchEvery: -1})
		check(err)
		defer func() { check(set.Close(context.Background())) }()
		d := set.Open()[0]
		control, err := cluster.Open(t.Context(), cluster.Config{Drives: []cluster.DriveStore{{Num: 1, KV: d.Control()}}})
		check(err)
		defer control.Close()
		layout, err := placement.NewLayout([]placement.Drive{{Num: 1, ID: d.Identity().Drive}}, erasure.Profile{Data: 1}, 3)
		check(err)
		check(control.Init(t.Context(), set.Cluster(), layout, cluster.Account{ID: "a"}, cluster.AccessKey{}))

		var previous *recoveryFile
		for _, value := range []string{rotated, live, live} {
			var keys []cluster.Document
			if value != "" {
				keys = append(keys, cluster.Document{Collection: namedkeys.Collection.Name, Key: "payroll", Revision: 1, Value: []byte(value)})
			}
			file := newRecoveryFile(control.State().Rewrite(nil, keys))
			_, err := file.store(d, previous, slog.New(slog.DiscardHandler))
			check(err)
			if !restarts {
				previous = file
			}
		}
		files, err := backup.ReadAllRecoveries(d.Path())
		check(err)
		if len(files) != wantFiles {
			t.Fatalf("with the key %q, the drive has %d recovery files, want %d", live, len(files), wantFiles)
		}
		if key, _ := files[wantFiles-1].State.Document(namedkeys.Collection.Name, "payroll"); wantFiles == 2 && string(key.Value) != rotated {
			t.Errorf("with the key %q, the kept file has the key %q, want %q", live, key.Value, rotated)
		}
	}
}
