package server

import (
	"fmt"
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/doctor"
)

func TestDoctorReportsABucketThatARecoveryHasForgotten(t *testing.T) {
	f := newRestoreFixture(t, nil)
	ctx := t.Context()
	control := f.control.Cluster()
	deleted := f.fill("deleted")
	existing := f.fill("existing")
	forgotten := f.fill("forgotten")
	f.stopUpkeep() // Healing would delete the records of the removed buckets.
	f.upkeepJobs.Wait()
	for _, id := range []uint64{deleted.ID, forgotten.ID} {
		epoch, err := control.BeginDeleteBucket(ctx, id)
		f.check(err)
		f.check(control.FinishDeleteBucket(ctx, id, epoch))
	}
	if got := findForgottenBuckets(ctx, control.State(), f.drives.Open()); len(got) > 0 {
		t.Fatalf("without a recovery, got %+v, want no finding", got)
	}

	skipped := cluster.Document{Collection: cluster.SkippedBucketsCollection, Key: fmt.Sprint(existing.ID), Value: []byte("1000")}
	_, err := control.PutDocument(ctx, skipped)
	f.check(err)
	got := findForgottenBuckets(ctx, control.State(), f.drives.Open())
	if want := doctor.ForgottenBucket(forgotten.ID); len(got) != 1 || got[0].Event != want.Event {
		t.Errorf("got %+v, want only %+v", got, want)
	}
}
