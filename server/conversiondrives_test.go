package server

import (
	"bytes"
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/shardtest"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

func TestMoveCopiesADamagedCopyAgain(t *testing.T) {
	t.Parallel()
	dirs := volumetest.Extract(t, "2025-01-1")
	saved := t.TempDir()
	mustSucceed(t, os.CopyFS(saved, os.DirFS(dirs[0]+"/plain")))
	interruptMove(t, dirs, moveOption, 2)
	mustSucceed(t, os.RemoveAll(dirs[0]+"/plain"))

	// Restore MinIO's files, and damage the copy of one of them.
	mustSucceed(t, os.CopyFS(dirs[0]+"/plain", os.DirFS(saved)))
	interruptMove(t, dirs, "", 1)
	mustSucceed(t, os.RemoveAll(dirs[0]+"/plain"))
	mustSucceed(t, os.CopyFS(dirs[0]+"/plain", os.DirFS(saved)))
	damaged := 0
	for _, shard := range shardtest.OnDisk(disk.ConvertedPath(dirs[0])) {
		if stored, err := shard.Read(); err == nil && bytes.Contains(stored, []byte("blocks")) { // The header has the key.
			mustSucceed(t, shard.Flip(shard.BlockOffset(0)+1))
			damaged++
		}
	}
	if damaged == 0 {
		t.Fatal("the key has no shard yet")
	}
	s, _, err := convertVolume(t, dirs, "")
	mustSucceed(t, err)
	wantServedAsRecorded(t, s, volumetest.Recorded(t, dirs).Buckets)
}

func TestReplaceAcceptsTheConfiguredPathOfAConvertedDrive(t *testing.T) {
	t.Parallel()
	dirs := volumetest.Extract(t, "2021-format")
	s, _, err := convertVolume(t, dirs, "")
	mustSucceed(t, err)
	if got := disk.ResolvePath(dirs[1]); got != disk.ConvertedPath(dirs[1]) {
		t.Errorf("offline commands use %s, want the converted drive", got)
	}
	mustSucceed(t, errors.Join(os.Rename(dirs[1], dirs[1]+".old"), os.Mkdir(dirs[1], 0o700)))
	s.stack.drives.Check()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var a *adminapi.ReplaceAnswer
	for a == nil && retry.Sleep(ctx, 20*time.Millisecond) { // The failed drive may have been the leader's.
		a, err = s.stack.admin.Replace(ctx, &adminapi.ReplaceRequest{Path: dirs[1], Force: true})
	}
	mustSucceed(t, err)
	if a.Old != 2 || a.Replacement.Problem != "" || a.Replacement.Path != disk.ConvertedPath(dirs[1]) {
		t.Errorf("got %+v and %+v, want a replacement of drive 2 in the converted drive's directory", a, a.Replacement)
	}
}
