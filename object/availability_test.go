package object

import (
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/bucket"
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
