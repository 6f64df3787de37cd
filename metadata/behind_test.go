package metadata

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// forgetful is a cluster in which every drive except the first rejects Accept because it is behind.
// These drives cannot be caught up, because every request for version rows reports that the record
// has changed.
type forgetful struct{ *cluster }

type forgetfulDrive struct {
	Replica
	first bool
}

func (f forgetful) Replica(drive uint16) (Replica, bool) {
	r, ok := f.cluster.Replica(drive)
	return forgetfulDrive{r, drive == 1}, ok
}

func (d forgetfulDrive) Accept(ctx context.Context, m *AcceptRequest) (*AcceptReply, error) {
	if !d.first {
		return &AcceptReply{Behind: true}, nil
	}
	return d.Replica.Accept(ctx, m)
}

func (forgetfulDrive) Versions(context.Context, *VersionsRequest) (*VersionsReply, error) {
	return nil, errs.E("test", errs.Stale, "the state changed concurrently")
}

// If a writer cannot catch up any of the drives that are behind, it must not wait for a timeout. No
// replies are outstanding, and other writers may be waiting for the same key.
func TestWriterDoesNotWaitForDrivesThatCannotCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 4)
		cl := NewClient(ClientConfig{Replicas: forgetful{c}, Attempts: 4})
		begun := time.Now()
		if _, err := c.put(t.Context(), cl, "k", "x"); err == nil {
			t.Error("the write succeeded with the state on only one drive, want an error")
		}
		if took := time.Since(begun); took > time.Second {
			t.Errorf("the write took %v, want at most 1s", took)
		}
		if err := cl.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
