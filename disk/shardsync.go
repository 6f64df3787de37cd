package disk

import (
	"sync"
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
	var err, dirErr error
	if d.slowDirSyncs.Load() {
		var dirSync sync.WaitGroup
		dirSync.Go(func() { dirErr = d.syncShardDir(id) })
		err = file.SyncData()
		dirSync.Wait()
	} else if err = file.SyncData(); err == nil {
		dirErr = d.syncShardDir(id)
	}
	switch {
	case err != nil && !vfsx.NoRoom(err):
		return d.failedSync("sync", d.shardPath(id), err)
	case dirErr != nil:
		return d.failedSync("sync directory of", d.shardPath(id), dirErr)
	case err != nil:
		return d.failed("sync", d.shardPath(id), err) // Only this file lost pages, and it is discarded.
	}
	return nil
}

// syncShardDir syncs the directory of a shard, and records whether that was slow.
func (d *Drive) syncShardDir(id erasure.ShardID) error {
	began := time.Now()
	err := d.files.SyncDir(d.shardDir(id.Data))
	d.slowDirSyncs.Store(time.Since(began) >= slowDirSync)
	return err
}

// failedSync quarantines the drive after a failed sync. Regardless of the error, the data can no
// longer be trusted.
func (d *Drive) failedSync(op, path string, err error) error {
	d.onWriteFailed(op, path, err)
	return d.faultError()
}
