package object

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/bucket"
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
			if pending := s.stateOfKey(t, "bkt").Backlog.Any(); pending == lost {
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

func (damagedDrive) VerifyShard(context.Context, erasure.Chunk, int, func(context.Context, int) error) error {
	return errs.E("test", errs.Corrupt, "checksum mismatch")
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
	if s.stateOfKey(t, "bkt").Backlog.Any() {
		t.Error("the deletion is pending, and would remove the only intact copy")
	}
}
