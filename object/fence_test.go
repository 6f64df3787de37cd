package object

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// partlyFenceableStack returns a 4+2 stack with the bucket "bkt". For the given duration, only the drives
// 1 to accepting store a fence, and the others return rejection. With this profile, two fenced drives block
// writes, but a listing needs four.
func partlyFenceableStack(t *testing.T, accepting uint16, rejection error, duration time.Duration) *stack {
	s := newStack(t, stackOptions{drives: 6, prof: erasure.Profile{Data: 4, Parity: 2}})
	s.bucketFor("bkt", Unversioned)

	end := time.Now().Add(duration)
	fault := func(drive uint16, op string) error {
		if op == "fence" && drive > accepting && time.Now().Before(end) {
			return rejection
		}
		return nil
	}
	s.fault.Store(&fault)
	return s
}

func TestBucketDeletionWaitsForDrivesThatChangeEpochs(t *testing.T) {
	for accepting := range uint16(6) {
		synctest.Test(t, func(t *testing.T) {
			s := partlyFenceableStack(t, accepting, errWedged, time.Second)
			if err := s.DeleteBucket(t.Context(), "bkt"); err != nil {
				t.Fatalf("%d drives accepted the first fence: %v", accepting, err)
			}
			if _, err := s.HeadBucket(t.Context(), "bkt"); !errors.Is(err, ErrNoSuchBucket) {
				t.Errorf("%d drives accepted the first fence: got %v, want ErrNoSuchBucket", accepting, err)
			}
		})
	}
}

func TestBucketReopensIfTooFewDrivesStoreTheFence(t *testing.T) {
	for _, c := range []struct {
		name      string
		rejection error
		wantWait  time.Duration
	}{
		{"the membership change never ends", errWedged, maxRetryWait},
		{"the drives have failed", errs.E("test", errs.Drive, "I/O error"), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := partlyFenceableStack(t, 3, c.rejection, time.Hour)
				start := time.Now()
				if err := s.DeleteBucket(t.Context(), "bkt"); !errs.Is(err, errs.Unavailable) {
					t.Errorf("got %v, want Unavailable", err)
				}
				if waited := time.Since(start).Truncate(time.Second); waited != c.wantWait {
					t.Errorf("the deletion failed after %v, want %v", waited, c.wantWait)
				}
				if _, err := s.put("bkt", "k", []byte("x"), PutOptions{}); err != nil {
					t.Errorf("write after the failed deletion: %v", err)
				}
			})
		})
	}
}

func TestFencedListingUsesDrivesThatMissedTheFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := partlyFenceableStack(t, 4, errWedged, time.Second)
		if _, err := s.put("bkt", "k", []byte("x"), PutOptions{}); err != nil {
			t.Fatal(err)
		}
		b, _ := s.control.Bucket("bkt")
		replicator := NewReplicator(s.Store)
		if err := replicator.Fence(t.Context(), b); err != nil {
			t.Fatal(err)
		}

		s.down[1].Store(true)
		keys, _, err := replicator.Keys(t.Context(), b, "")
		if err != nil || !slices.Equal(keys, []string{"k"}) {
			t.Errorf("got %q and error %v, want the key k", keys, err)
		}
	})
}

// A client gives up on a slow deletion, which reopens the bucket, while a second request is still
// running the same deletion.
func TestCanceledBucketDeletionKeepsLaterUploads(t *testing.T) {
	for _, accepting := range []uint16{0, 3} {
		synctest.Test(t, func(t *testing.T) {
			s := partlyFenceableStack(t, accepting, errWedged, time.Second)
			startDeletion := func(ctx context.Context) <-chan error {
				result := make(chan error, 1)
				go func() { result <- s.DeleteBucket(ctx, "bkt") }()
				synctest.Wait()
				return result
			}
			ctx, disconnect := context.WithCancel(t.Context())
			first := startDeletion(ctx)
			second := startDeletion(t.Context())
			disconnect()
			if err := <-first; err == nil {
				t.Fatal("the canceled deletion succeeded")
			}

			id, parts := s.openUpload(t, "bkt")
			if err := <-second; !errs.Is(err, errs.Busy) {
				t.Errorf("%d drives accepted the first fence: the second deletion returned %v, want Busy", accepting, err)
			}
			if _, err := s.CompleteUpload(t.Context(), "bkt", "k", id, parts, CompleteOptions{}); err != nil {
				t.Errorf("%d drives accepted the first fence: completing the upload: %v", accepting, err)
			}
		})
	}
}

// While a deletion aborts the first of two uploads, the bucket reopens, and a client completes the second.
func TestCanceledBucketDeletionKeepsThePartsOfANewObject(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	oneID, _ := s.openUpload(t, "bkt")
	otherID, parts := s.openUpload(t, "bkt") // Both uploads have the same part.
	id := max(oneID, otherID)                // The uploads of a key are listed by ID.
	errOf(t, s.meta.WaitForSlowDrives(ctx))

	deleter := s.racedBy(t, "prepare", metadata.KindUpload, func() {
		b, _ := s.control.Bucket("bkt")
		noError(t, s.control.ReopenBucket(ctx, b.ID, b.Epoch))
		_, err := s.CompleteUpload(ctx, "bkt", "k", id, parts, CompleteOptions{})
		noError(t, err)
	})
	if err := deleter.DeleteBucket(ctx, "bkt"); !errors.Is(err, ErrBucketNotEmpty) {
		t.Errorf("the deletion returned %v, want ErrBucketNotEmpty", err)
	}

	b, _ := s.control.Bucket("bkt")
	uploadID, err := hex.DecodeString(id)
	errOf(t, err)
	if n := s.partsLeft(b, metadata.UploadID(uploadID)); n != len(parts) {
		t.Errorf("the object has %d part records, want %d", n, len(parts))
	}
}
