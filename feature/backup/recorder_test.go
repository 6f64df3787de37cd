package backup

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/node"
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
		written, err := file.store(d, nil)
		if want := restores == nil; written != want || (err == nil) != want {
			t.Errorf("after %d restores, store returned %v, %v; want %v", len(restores), written, err, want)
		}
	}
}
