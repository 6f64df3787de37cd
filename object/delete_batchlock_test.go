package object

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/metadata"
)

// undecidedReplicas lets reads find no chosen state, so that they need the key's lock. That begins
// when isUndecided is set, or with the first request for older versions, which fails.
type undecidedReplicas struct {
	metadata.Replicas
	isUndecided *atomic.Bool
}

func (all undecidedReplicas) Replica(num uint16) (metadata.Replica, bool) {
	r, ok := all.Replicas.Replica(num)
	return undecidedReplica{r, all.isUndecided}, ok
}

type undecidedReplica struct {
	metadata.Replica
	isUndecided *atomic.Bool
}

func (r undecidedReplica) Read(ctx context.Context, m *metadata.ReadRequest) (*metadata.ReadReply, error) {
	reply, err := r.Replica.Read(ctx, m)
	if err != nil || reply.Row == nil || !r.isUndecided.Load() {
		return reply, err
	}
	if m.Drive > 2 { // Three equal rows would show that the state is chosen.
		return nil, errCut
	}
	reply.Row.Decided = false
	return reply, nil
}

func (r undecidedReplica) Versions(context.Context, *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	r.isUndecided.Store(true)
	return nil, errCut
}

// The deletion of an imported version reads its key before it joins the batch. If that read waits for
// a lock that another batch holds, the other keys must proceed, or two batches could deadlock.
func TestDeleteManyProceedsWhileTheSearchForAnImportedVersionWaits(t *testing.T) {
	for name, startsUndecided := range map[string]bool{"first read": true, "read of older versions": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { deleteWhileKeyIsLocked(t, startsUndecided) })
		})
	}
}

func deleteWhileKeyIsLocked(t *testing.T, startsUndecided bool) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	history := sourceHistory()[:2]
	s.importInOrder("bkt", history)
	if _, err := s.put("bkt", "other", body(1, 10), PutOptions{}); err != nil {
		t.Fatal(err)
	}
	drives := undecidedReplicas{s.meta.Replicas, new(atomic.Bool)}
	drives.isUndecided.Store(startsUndecided)
	gateway := s.gatewayThrough(t, drives)

	// An incomplete batch holds the lock of the imported key.
	bkt, _ := s.control.Bucket("bkt")
	loc := newKeyLocation(s.control.Layout(), bkt, []byte("k"))
	turns := gateway.meta.Together(2)
	var requests sync.WaitGroup
	requests.Go(func() {
		reject := func(*metadata.State, []metadata.Version) (*metadata.Change, error) { return nil, errCut }
		op := metadata.Operation{ID: 1, BucketEpoch: bkt.Epoch, Apply: reject}
		if _, err := turns[0].Update(t.Context(), loc.group, loc.objectAddress(), op); !errors.Is(err, errCut) {
			t.Errorf("the rejected update returned %v", err)
		}
	})
	synctest.Wait()

	requests.Go(func() {
		keys := []DeleteRequest{{Key: "other"}, {Key: "k", DeleteOptions: DeleteOptions{VersionID: &history[0].id}}}
		out, err := gateway.DeleteMany(t.Context(), "bkt", keys)
		if err != nil || out[0].Err != nil || out[1].Err != nil {
			t.Errorf("DeleteMany returned %+v, %v", out, err)
		}
	})
	synctest.Wait()
	if _, _, err := s.get("bkt", "other", GetOptions{}); err == nil {
		t.Error("the other key of the request still waits")
	}
	turns[1].Leave()
	requests.Wait()
}
