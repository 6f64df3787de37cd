package disk

import (
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// slowDirSync is the duration from which a directory sync counts as slow. It is half a rotation of a
// hard disk.
const slowDirSync = 4 * time.Millisecond

// syncShard makes a shard file and its directory entry durable.
//
// If the last directory sync was slow, the two syncs run concurrently, so that they share one commit
// of the file system's journal. Otherwise, ext4 would commit the changes of other uploads for the
// second sync. On a fast disk, the additional thread costs more than it saves.
func (d *Drive) syncShard(file vfsx.Writer, id erasure.ShardID) error {
	d.stats.syncs.Add(2)
	dirSynced := make(chan error, 1)
	syncDir := func() {
		began := time.Now()
		err := d.files.SyncDir(d.shardDir(id.Data))
		d.slowDirSyncs.Store(time.Since(began) >= slowDirSync)
		dirSynced <- err
	}
	concurrent := d.slowDirSyncs.Load()
	if concurrent {
		go syncDir()
	}
	err := file.SyncData()
	var dirErr error
	switch {
	case concurrent:
		dirErr = <-dirSynced
	case err == nil:
		syncDir()
		dirErr = <-dirSynced
	}
	switch name := d.shardPath(id); {
	case err != nil && !vfsx.NoRoom(err):
		return d.failedSync("sync", name, err)
	case dirErr != nil:
		return d.failedSync("sync directory of", name, dirErr)
	case err != nil:
		return d.failed("sync", name, err) // Only this file lost pages, and it is discarded.
	}
	return nil
}

// failedSync quarantines the drive after a failed sync. Regardless of the error, the data can no
// longer be trusted.
func (d *Drive) failedSync(op, path string, err error) error {
	d.onWriteFailed(op, path, err)
	return d.faultError()
}
