package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/bucket"
)

var completeWindow = bucket.UndoWindow{Days: 30, Since: 1000, Strict: true, CompleteFrom: 2000}

// wantHistoryReset checks that a bucket still has completeWindow, except for the start of its history.
func wantHistoryReset(t *testing.T, when string, s *State, name string) {
	t.Helper()
	b, _ := s.Bucket(name)
	want := completeWindow.ResetHistory()
	if got := b.Config.UndoWindow(); got != want {
		t.Errorf("%s: the window is %+v, want %+v", when, got, want)
	}
	if d, _ := s.Document(bucketCollection, configurationKey(b.ID, bucket.UndoWindowDocument)); string(d.Value) != string(want.Document()) {
		t.Errorf("%s: the stored window is %x, want %x", when, d.Value, want.Document())
	}
}

func TestLossesResetTheHistoryOfStrictBuckets(t *testing.T) {
	newModel := func(drives int) *moving {
		m := newMoving(t, "history", drives, 2, 2)
		m.must(&command{op: opFinalize, version: Version})
		m.must(&command{op: opCreateBucket, bucket: bucket.Bucket{Name: "vault"}})
		b, _ := m.s.Bucket("vault")
		m.s.putBucketDocument(b, bucket.UndoWindowDocument, completeWindow.Document())
		return m
	}

	m := newModel(4)
	repaired, _ := m.s.WithLostRecords(map[uint32]bool{0: true}, false, time.Unix(3000, 0))
	wantHistoryReset(t, "after a repair", repaired, "vault")

	for num := range uint16(3) {
		m.must(&command{op: opBeginReplace, oldDrive: num + 1, drive: newDrive(90 + uint64(num))})
	}
	if b, _ := m.s.Bucket("vault"); b.Config.UndoWindow() != completeWindow {
		t.Errorf("before the loss is accepted, the window is %+v", b.Config.UndoWindow())
	}
	loss, _ := m.s.PendingLoss()
	m.must(&command{op: opAcceptLoss, document: loss.Number})
	wantHistoryReset(t, "after accepting a loss", m.s, "vault")

	m = newModel(8)
	members := m.s.Layout().Group(0).Drives
	m.must(&command{op: opForceRemove, move: moveCommand{leaving: members[:1]}})
	if b, _ := m.s.Bucket("vault"); b.Config.UndoWindow() != completeWindow {
		t.Errorf("after a forced removal without a loss, the window is %+v", b.Config.UndoWindow())
	}
	m.must(&command{op: opForceRemove, move: moveCommand{leaving: members[1:3]}})
	wantHistoryReset(t, "after a forced removal with a loss", m.s, "vault")
}

func TestRecoveryResetsTheHistoryOfStrictBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := founded(t, 3)
		defer settle(k)
		b, _ := k.State().Bucket("aaa")
		if err := k.SetBucketConfig(t.Context(), b.ID, bucket.UndoWindowDocument, completeWindow.Document()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		k.DriveLost(1)
		k.DriveLost(2)
		time.Sleep(time.Minute)
		if _, err := k.Recover(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantHistoryReset(t, "after a recovery", k.State(), "aaa")
	})
}
