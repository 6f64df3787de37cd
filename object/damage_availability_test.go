package object

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
)

func TestRemovalOfALostVersionIsNotReplicated(t *testing.T) {
	for _, versioning := range []Versioning{Unversioned, Enabled} {
		s := newStack(t, stackOptions{})
		var retired atomic.Bool
		s.Store.c.MayHaveLostData = func() bool { return true }
		s.Store.c.Retired = func(uint16) bool { return retired.Load() }
		s.bucketFor("bkt", versioning)
		s.replicate("bkt", "to", bucket.ReplicationRule{Deletes: versioning == Unversioned, DeleteMarkers: versioning == Enabled})
		for _, lost := range []bool{true, false} {
			retired.Store(lost)
			_, err := s.put("bkt", "k", []byte("data"), PutOptions{})
			errOf(t, err)
			s.acknowledge("bkt", ackOf(s.backlog("bkt").Versions[0], Delivered))
			_, err = s.Delete(t.Context(), "bkt", "k", DeleteOptions{})
			errOf(t, err)
			if pending := len(s.backlog("bkt").Totals) > 0; pending == lost {
				t.Errorf("versioning %v, lost %v: pending is %v, want %v", versioning, lost, pending, !lost)
			}
		}
	}
}

// damagedDrives reports every shard file as present but corrupt.
type damagedDrives struct{ Drives }

func (all damagedDrives) Shards(num uint16) (node.Drive, bool) {
	d, ok := all.Drives.Shards(num)
	return damagedDrive{d}, ok
}

type damagedDrive struct{ node.Drive }

// StatShard does not depend on the last shard of a write, which can arrive after the response.
func (damagedDrive) StatShard(context.Context, erasure.ShardID) (disk.ShardStat, error) {
	return disk.ShardStat{}, nil
}

func (damagedDrive) VerifyShard(context.Context, erasure.Chunk, int, func(context.Context, int) error) error {
	return errs.E("test", errs.Corrupt, "checksum mismatch")
}

func (damagedDrive) OpenShard(context.Context, erasure.ShardID) (erasure.Source, error) {
	return nil, errs.E("test", errs.Corrupt, "checksum mismatch")
}

func TestRemovalOfADamagedVersionIsNotReplicated(t *testing.T) {
	s := newStack(t, stackOptions{tune: func(c *Config) {
		c.Drives, c.MayHaveLostData = damagedDrives{c.Drives}, func() bool { return true }
	}})
	s.bucketFor("bkt", Unversioned)
	s.replicate("bkt", "to", bucket.ReplicationRule{Deletes: true})
	_, err := s.put("bkt", "k", body(1, 300<<10), PutOptions{})
	errOf(t, err)
	s.acknowledge("bkt", ackOf(s.backlog("bkt").Versions[0], Delivered))
	_, err = s.Delete(t.Context(), "bkt", "k", DeleteOptions{})
	errOf(t, err)
	if len(s.backlog("bkt").Totals) > 0 {
		t.Error("the deletion is pending, and would remove the only intact copy")
	}
}

func TestDeleteMarkersOverALostVersionAreNeverMarked(t *testing.T) {
	for name, c := range map[string]struct{ intact, lateRule, removed bool }{
		"lost":                     {},
		"intact":                   {intact: true, lateRule: true},
		"marker precedes the rule": {lateRule: true},
		"version is removed":       {removed: true},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, s := t.Context(), newStack(t, stackOptions{tune: func(cfg *Config) {
				cfg.MayHaveLostData, cfg.Retired = func() bool { return true }, func(uint16) bool { return !c.intact }
			}})
			remove := func(id *string) {
				_, err := s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: id})
				errOf(t, err)
			}
			wantMarkers := func(after string, ifIntact int) {
				got, want := 0, 0
				if c.intact {
					want = ifIntact
				}
				for _, v := range s.backlog("bkt").Versions {
					if v.DeleteMarker {
						got++
					}
				}
				if got != want {
					t.Errorf("after %s: %d delete markers are pending, want %d", after, got, want)
				}
			}
			s.bucketFor("bkt", Enabled)
			v, err := s.put("bkt", "k", []byte("data"), PutOptions{})
			if errOf(t, err); c.lateRule {
				remove(nil)
			}
			if s.replicate("bkt", "to", bucket.ReplicationRule{DeleteMarkers: true}); !c.lateRule {
				remove(nil)
			}
			if c.removed {
				remove(&v.VersionID)
			}
			remove(nil)
			wantMarkers("a second deletion", 1)
			_, err = NewReplicator(s.Store).Mark(ctx, s.addressOf("bkt"), "site/to", MarkExisting)
			errOf(t, err)
			wantMarkers("a backfill", 2)
			_, err = NewReplicator(s.Store).Resync(ctx, s.addressOf("bkt"), "site/to", 7)
			errOf(t, err)
			wantMarkers("a resync", 2)
		})
	}
}

// All shards appear damaged when they are read, so the deletion is pending only if none was read.
func TestDeletionOfANewVersionReadsOnlyIncompleteChunks(t *testing.T) {
	for _, complete := range []bool{true, false} {
		s := newStack(t, stackOptions{tune: func(c *Config) {
			c.Drives, c.MayHaveLostData = damagedDrives{c.Drives}, func() bool { return true }
			c.AfterLosses = func(time.Time) bool { return true }
			c.Retired = func(num uint16) bool { return !complete && num == 1 }
		}})
		s.bucketFor("bkt", Unversioned)
		s.replicate("bkt", "to", bucket.ReplicationRule{Deletes: true})
		_, err := s.put("bkt", "k", body(1, 300<<10), PutOptions{})
		errOf(t, err)
		s.acknowledge("bkt", ackOf(s.backlog("bkt").Versions[0], Delivered))
		_, err = s.Delete(t.Context(), "bkt", "k", DeleteOptions{})
		errOf(t, err)
		if pending := len(s.backlog("bkt").Totals) > 0; pending != complete {
			t.Errorf("complete %v: pending is %v, want %v", complete, pending, complete)
		}
	}
}
