package cluster

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// When every drive has lost its copy of the control plane, the control plane can be restored from a
// backup. This must also work if the process crashes at any write during the restore.
func TestALostControlPlaneIsRestored(t *testing.T) {
	for _, n := range []int{1, 4} {
		for dies, done := 0, false; !done; dies++ {
			t.Run(fmt.Sprintf("%d drives, dies after %d writes", n, dies), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { done = restoreOne(t, n, dies) })
			})
			if t.Failed() || dies > 100 {
				t.Fatal("the restore still crashes after 100 attempts, or an earlier check failed")
			}
		}
	}
}

// restoreOne restores a backup onto n drives, crashes the process after the given number of writes,
// and checks that a second restore completes the job. It reports whether the first restore finished
// before the crash.
func restoreOne(t *testing.T, n, dies int) (done bool) {
	ctx := context.Background()
	k, _ := founded(t, n)
	putDocument(t, k, "users", "ann", "1")
	putDocument(t, k, startsCollection, "of a node", "1")
	backup := k.State().Encode()
	last, _ := k.State().Bucket("bbb")
	settle(k)
	kept, err := DecodeState(backup)
	if err != nil {
		t.Fatal(err)
	}

	stores := map[uint16]*memKV{} // empty stores, without control plane data
	mortal := &life{left: dies}
	var list []DriveStore
	for i := range n {
		num := uint16(i + 1)
		stores[num] = newMemKV()
		list = append(list, DriveStore{num, mortalKV{stores[num], mortal}})
	}
	if k, err = Open(ctx, Config{Drives: list}); err != nil {
		t.Fatal(err)
	}
	err = k.Restore(ctx, kept)
	mortal.mu.Lock()
	done = mortal.left != 0
	mortal.mu.Unlock()
	if done && err != nil {
		t.Errorf("while the process is running: %v", err)
	}
	stores = crashed(stores)
	settle(k)

	k = openStores(t, stores)
	defer settle(k)
	if err := k.Restore(ctx, kept); err != nil && !errs.Is(err, errs.Precondition) {
		// Precondition is expected if the first restore had already taken effect.
		t.Fatalf("after the crash: %v", err)
	}
	createWithin(t, k, 10*time.Second, "ccc")
	if err := k.Restore(ctx, kept); !errs.Is(err, errs.Precondition) {
		t.Errorf("restoring over an existing control plane: %v", err)
	}
	if d, ok := k.State().Document("users", "ann"); !ok || string(d.Value) != "1" {
		t.Errorf("the document is %+v", d)
	}
	if _, ok := k.State().Document(startsCollection, "of a node"); ok {
		t.Error("the start records were restored")
	}
	if k.State().Version != Version {
		t.Error("older builds can open the drives, although the cluster may have been finalized after the backup")
	}
	if b, _ := k.State().Bucket("ccc"); b.ID < last.ID+restoredGap {
		t.Errorf("a new bucket has the ID %d, which a bucket created after the backup may have had", b.ID)
	}
	return done
}

func TestSecondRestoreOfABackupRaisesBucketEpochsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := founded(t, 1)
		defer settle(k)
		backup := k.State()
		first, _ := backup.forRestore(nil).Bucket("bbb")
		time.Sleep(time.Minute) // in virtual time
		// The drives may have been fenced at a higher epoch after the first restore.
		if second, _ := backup.forRestore(nil).Bucket("bbb"); second.Epoch < first.Epoch+1000 {
			t.Errorf("the epoch is %d after the first restore, and %d after the second", first.Epoch, second.Epoch)
		}
	})
}

func TestRestoreDropsTheRecordOfReencoding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := founded(t, 1)
		defer settle(k)
		for _, fingerprint := range []string{"", "first", "", "second", "third"} {
			if err := k.SetRecodedProfiles(t.Context(), fingerprint); err != nil || k.RecodedProfiles() != fingerprint {
				t.Fatalf("after storing %q, the record is %q (%v)", fingerprint, k.RecodedProfiles(), err)
			}
		}
		if d, restored := k.State().forRestore(nil).Document(RecodedCollection, recodedKey); restored {
			t.Errorf("a restore keeps the record %q", d.Value)
		}
	})
}

// A drive lets a plan undo a membership change that has the plan's own ID.
func TestSecondRestoreOfABackupReusesNoPlanID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := founded(t, 1)
		defer settle(k)
		backup := k.State()
		first := backup.forRestore(nil).lastReplacement
		time.Sleep(time.Minute) // in virtual time
		if second := backup.forRestore(nil).lastReplacement; second < first+1000 {
			t.Errorf("plan IDs start at %d after the first restore, and at %d after the second", first, second)
		}
	})
}

func TestRepeatedRestoresReuseNoBucketID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := founded(t, 1)
		backups := [][]byte{k.State().Encode()}
		last, _ := k.State().Bucket("bbb")
		settle(k)
		// Backup 1 is made after the first restore. Each backup is restored more than once.
		for i, n := range []int{0, 0, 1, 1, 0} {
			backup, err := DecodeState(backups[n])
			if err != nil {
				t.Fatal(err)
			}
			k = openStores(t, map[uint16]*memKV{1: newMemKV()})
			if err := k.Restore(t.Context(), backup); err != nil {
				t.Fatal(err)
			}
			name := fmt.Sprint("new", i)
			createWithin(t, k, time.Minute, name)
			b, _ := k.State().Bucket(name)
			if b.ID <= last.ID || b.ID >= 1<<53 {
				t.Errorf("restore %d: a new bucket has the ID %d, want one between %d and 2^53", i+1, b.ID, last.ID)
			}
			last, backups = b, append(backups, k.State().Encode())
			settle(k) // This takes five seconds of virtual time.
		}
	})
}

func TestReplaceIsRepeatedAfterACrashAtAnyWrite(t *testing.T) {
	for dies, done := 0, false; !done && !t.Failed(); dies++ {
		synctest.Test(t, func(t *testing.T) {
			k, stores := founded(t, 4)
			putDocument(t, k, startsCollection, k.self().String(), string(registeredStart{number: 3, token: 1, ceilings: map[uint16]uint64{1: 7}}.encode()))
			saved := k.State()
			putDocument(t, k, "users", "ann", "1")
			settle(k)
			mortal := &life{left: dies}
			var list []DriveStore
			for num, kv := range stores {
				list = append(list, DriveStore{num, mortalKV{kv, mortal}})
			}
			k, err := Open(t.Context(), Config{Drives: list})
			if err != nil || dies > 200 {
				t.Fatalf("after %d writes: %v", dies, err)
			}
			done = k.Replace(t.Context(), saved.Superseding(k.State())) == nil
			stores = crashed(stores)
			settle(k)

			k = openStores(t, stores)
			defer settle(k)
			if !done {
				if err := k.Replace(t.Context(), saved.Superseding(k.State())); err != nil {
					t.Fatalf("after a crash at write %d: %v", dies, err)
				}
			}
			createWithin(t, k, time.Minute, "ccc")
			if _, ok := k.State().Document("users", "ann"); ok || k.State().Ceiling(k.self(), 1) != 7 {
				t.Errorf("after a crash at write %d: a replaced document exists (%v), or a ceiling is lost", dies, ok)
			}
		})
	}
}
