package rebalance_test

import (
	"context"
	"testing"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/work"
)

// memoryRecord is a recode.Record.
type memoryRecord struct{ fingerprint string }

func (r *memoryRecord) RecodedProfiles() string { return r.fingerprint }

func (r *memoryRecord) SetRecodedProfiles(_ context.Context, fingerprint string) error {
	r.fingerprint = fingerprint
	return nil
}

// newWidenedWorld returns a world that was widened from 1+0 to 2+2, and has not been re-encoded.
func newWidenedWorld(t *testing.T) (*world, *fakeMoveControl) {
	w := newSingleDriveWorld(t, object.Unversioned, 5)
	w.Fill(8)
	w.Heal()
	control := w.installFakeMoveControl()
	w.widen(control, 2, 2)
	w.runPlanToCompletion(control)
	return w, control
}

// walkUntilRecoded runs the re-encoding job until the store counts as re-encoded.
func (w *world) walkUntilRecoded() {
	w.T.Helper()
	for range 4 {
		w.Clock.Pass(time.Hour)
		if err := w.Recode(); err != nil {
			w.T.Fatal(err)
		}
		w.Heal()
	}
	if !w.Healer.Recoded() || w.Old() > 0 {
		w.T.Fatalf("re-encoded: %v, with %d old data IDs", w.Healer.Recoded(), w.Old())
	}
}

// Release 0.6.0 kept the results of the walks only on the drives.
func TestStoreWithoutARecordGetsOneDuringAPlan(t *testing.T) {
	t.Parallel()
	w, control := newWidenedWorld(t)
	w.walkUntilRecoded()
	newDrive, _ := w.Shards(5)
	if err := newDrive.SetJob(t.Context(), work.JobRecode, nil); err != nil {
		t.Fatal(err)
	}
	control.startPlan(w.movesBetween(2, 5))
	if err := w.Healer.Parts.Moves.ChangeMembers(t.Context(), control.takeOver(), false); err != nil {
		t.Fatal(err)
	}
	w.Down[1].Store(true)

	record := new(memoryRecord)
	w.Healer.Config.Recoded = record
	w.Reborn()
	if w.Healer.Recoded() {
		t.Fatal("the store counts as re-encoded before its drives were examined")
	}
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	w.Reborn()
	if record.fingerprint == "" || w.Healer.Outstanding(t.Context()).OldProfiles || w.Healer.Status().AwaitsRecoding {
		t.Errorf("with the record %q, the store still counts as having old profiles", record.fingerprint)
	}
}

func TestRecordIsWithdrawnIfAWalkFindsAnOldProfile(t *testing.T) {
	t.Parallel()
	w, _ := newWidenedWorld(t)
	const fingerprint = "2+2 2+1 0"
	record := &memoryRecord{fingerprint}
	w.Healer.Config.Recoded = record
	w.Reborn()
	if !w.Healer.Recoded() {
		t.Fatalf("test setup: the profiles are %v", w.Control.Layout().Profiles())
	}

	w.Down[4].Store(true) // The data cannot be re-encoded.
	for range 3 {
		w.Clock.Pass(time.Hour)
		if err := w.Recode(); err != nil {
			t.Log(err)
		}
		w.Reborn()
		if record.fingerprint != "" || w.Healer.Recoded() || !w.Healer.Status().AwaitsRecoding {
			t.Fatalf("with %d old data IDs, the record is %q", w.Old(), record.fingerprint)
		}
	}

	w.Down[4].Store(false)
	w.walkUntilRecoded()
	if record.fingerprint != fingerprint {
		t.Errorf("after re-encoding, the record is %q, want %q", record.fingerprint, fingerprint)
	}
}

// The store is widened from 1+0 to 2+2, and then to 2+3.
func TestRecordRulesOutEarlierProfilesAfterAFurtherWidening(t *testing.T) {
	t.Parallel()
	for name, wasRecoded := range map[string]bool{"true record": true, "false record": false} {
		t.Run(name, func(t *testing.T) {
			w, control := newWidenedWorld(t)
			if wasRecoded {
				w.walkUntilRecoded()
			}
			w.widen(control, 2, 3)
			w.runPlanToCompletion(control)
			w.Healer.Config.Recoded = &memoryRecord{"2+2 2+1 0"}
			w.Reborn()
			if o := w.Healer.Outstanding(t.Context()); !o.OldProfiles || o.RecodedWidth != 4 {
				t.Fatalf("old profiles: %t, from the width %d; want them from the width 4", o.OldProfiles, o.RecodedWidth)
			}

			w.Down[5].Store(true) // The data cannot be re-encoded.
			for range 3 {
				w.Clock.Pass(time.Hour)
				if err := w.Recode(); err != nil {
					t.Log(err)
				}
			}
			if width := w.Healer.RecodedWidth(); (width == 4) != wasRecoded {
				t.Errorf("after the walks, the store counts as re-encoded to the width %d", width)
			}
		})
	}
}

// recodeProgress has some fields of the state that the re-encoding job saves on a drive.
type recodeProgress struct{ Mark, Clean string }

// A drive without a saved state can count as clean during a plan.
func TestDrivesSaveAStateWhileTheyAwaitTheirFirstWalk(t *testing.T) {
	t.Parallel()
	w, _ := newWidenedWorld(t)
	if err := w.Healer.Parts.Recoding.Work(t.Context()); err != nil {
		t.Fatal(err)
	}
	if w.Old() == 0 {
		t.Fatal("test setup: the walks have run")
	}
	for _, d := range w.Healer.Local() {
		var saved recodeProgress
		if err := w.Healer.Load(t.Context(), d, work.JobRecode, &saved); err != nil || saved.Mark == "" {
			t.Errorf("drive %d has saved %+v, with the error %v", d.Num(), saved, err)
		}
	}
}

// The drives had clean walks while they were empty, and a plan has since given them old data.
func TestEarlierCleanWalksDoNotOutweighAnOldProfile(t *testing.T) {
	t.Parallel()
	w, _ := newWidenedWorld(t)
	for _, d := range w.Healer.Local() {
		if err := work.Save(t.Context(), d, work.JobRecode, &recodeProgress{Mark: "earlier", Clean: "2+2 2+1 0"}); err != nil {
			t.Fatal(err)
		}
	}
	record := new(memoryRecord)
	w.Healer.Config.Recoded = record
	w.Reborn()

	w.Down[4].Store(true) // The data cannot be re-encoded.
	if err := w.Recode(); err != nil {
		t.Log(err)
	}
	if record.fingerprint != "" || w.Healer.Recoded() {
		t.Fatalf("with %d old data IDs, the record is %q", w.Old(), record.fingerprint)
	}

	w.Down[4].Store(false)
	w.walkUntilRecoded()
}

func TestMultipartDataGetsParityInTheFirstWalk(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 5)
	control := w.installFakeMoveControl()
	recent, completeRecent := w.Upload("recent", 75<<10, 500)
	open, completeOpen := w.Upload("open", 75<<10, 500)
	w.Heal()
	w.widen(control, 2, 2)
	w.runPlanToCompletion(control)
	completeRecent()
	if !w.Healer.Status().AwaitsRecoding || !w.Healer.Outstanding(t.Context()).OldProfiles {
		t.Error("before the walk, the status or the safety check ignores the old profile")
	}
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	if s := w.Healer.Status(); s.AwaitsRecoding || w.Healer.Outstanding(t.Context()).OldProfiles {
		t.Fatalf("after the walk, the status or the safety check still expects the old profile: %+v", s)
	}
	w.Collected()
	completeRecent() // A retry succeeds although the upload has been collected.

	// The open parts still list their old data, which is only on the first drive.
	w.Down[1].Store(true)
	online := make(map[uint16]node.Drive)
	for _, num := range []uint16{2, 3, 4, 5} {
		online[num], _ = w.Shards(num)
	}
	w.askForPartRepairs(online[2])
	if a := heal.Audit(t.Context(), w.Healer.Env, online, nil, []uint16{1}); !a.Complete || a.Dependent.Count+a.Unverified.Count > 0 {
		t.Errorf("got the audit %+v, want no data that depends on the first drive", a)
	}
	completeOpen()
	w.Reads("recent", recent)
	w.Reads("open", open)
}

// askForPartRepairs queues a repair of every part on a drive.
func (w *world) askForPartRepairs(d node.Drive) {
	w.T.Helper()
	page, err := d.Rows(w.T.Context(), &metadata.RowsRequest{Limit: 100})
	if err != nil {
		w.T.Fatal(err)
	}
	for _, row := range page.Rows {
		if row.Address.Kind != metadata.KindPart {
			continue
		}
		partition := w.Control.Layout().PartitionOf(row.Address.Bucket, row.Address.Key)
		if err := d.AddRepair(w.T.Context(), metadata.RepairRow{Address: row.Address, Partition: partition, Positions: []uint8{0}}); err != nil {
			w.T.Fatal(err)
		}
	}
}
