package server

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/crypt"
)

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func backUp(t *testing.T, s *stack) string {
	t.Helper()
	file, err := s.backups().BackUp(t.Context())
	mustSucceed(t, err)
	return file
}

func restoreInto(t *testing.T, s *stack, q adminapi.RestoreRequest) *adminapi.Restored {
	t.Helper()
	r, err := s.backups().Restore(t.Context(), &q)
	mustSucceed(t, err)
	return r
}

func namedRing(t *testing.T, s *stack, name string) *crypt.Keyring {
	t.Helper()
	ring, err := s.keys.Named.Ring(name)
	mustSucceed(t, err)
	return ring
}

func itemNames(items []adminapi.RestoreItem) (names []string) {
	for _, item := range items {
		names = append(names, item.Action+" "+item.Kind+" "+item.Name)
	}
	return names
}

func TestRestoreKeepsKeyMaterialAddedAfterTheBackup(t *testing.T) {
	t.Parallel()
	s := opened(t, nil, t.TempDir())
	mustSucceed(t, s.keys.Named.Create(t.Context(), "payroll"))
	file := backUp(t, s)
	mustSucceed(t, s.keys.Named.Rotate(t.Context(), "payroll"))
	before := namedRing(t, s, "payroll")
	restoreInto(t, s, adminapi.RestoreRequest{Backup: file, Overwrite: true})
	if after := namedRing(t, s, "payroll"); !slices.Equal(after.IDs(), before.IDs()) || after.InUse() != before.InUse() {
		t.Errorf("the key has versions %v and uses %v; want %v and %v", after.IDs(), after.InUse(), before.IDs(), before.InUse())
	}
}

func TestRestoreMergesUnrelatedKeysWithTheSameName(t *testing.T) {
	t.Parallel()
	from := opened(t, nil, t.TempDir())
	mustSucceed(t, from.keys.Named.Create(t.Context(), "payroll"))
	file, saved := backUp(t, from), namedRing(t, from, "payroll").InUse()
	for _, overwrite := range []bool{false, true} {
		to := opened(t, nil, t.TempDir())
		mustSucceed(t, to.keys.Named.Create(t.Context(), "payroll"))
		own := namedRing(t, to, "payroll").InUse()
		plan := restoreInto(t, to, adminapi.RestoreRequest{Backup: file, Overwrite: overwrite, DryRun: true})
		if names := itemNames(plan.Changes); !slices.Contains(names, "merge encryption key payroll") || len(namedRing(t, to, "payroll").IDs()) != 1 {
			t.Errorf("overwrite %v: the dry run lists %q and must change nothing", overwrite, names)
		}
		restoreInto(t, to, adminapi.RestoreRequest{Backup: file, Overwrite: overwrite})
		if ring := namedRing(t, to, "payroll"); !slices.Equal(ring.IDs(), []crypt.KeyID{own, saved}) || ring.InUse() != own {
			t.Errorf("overwrite %v: the key has versions %v and uses %v; want %v (active) and %v", overwrite, ring.IDs(), ring.InUse(), own, saved)
		}
	}
}

func TestRestoreSkipsWhatNowBelongsToAnotherAccount(t *testing.T) {
	t.Parallel()
	_, file := backedUp(t)
	to := opened(t, nil, t.TempDir())
	other, err := to.iam.CreateAccount(t.Context(), "other")
	mustSucceed(t, err)
	_, err = to.control.CreateBucket(t.Context(), bucket.Bucket{Name: "logs", Owner: other.Canonical})
	mustSucceed(t, err)
	mustSucceed(t, to.iam.KeepSecret(t.Context(), other.ID, "", "AKIAANN", "another secret"))
	for _, overwrite := range []bool{false, true} {
		r := restoreInto(t, to, adminapi.RestoreRequest{Backup: file, Overwrite: overwrite})
		if got, want := itemNames(r.Skipped), []string{"skip access key AKIAANN", "skip bucket logs"}; !slices.Equal(got, want) {
			t.Errorf("overwrite %v: skipped %q, want %q", overwrite, got, want)
		}
		if b, _ := to.control.State().Bucket("logs"); len(b.Config.Documents()) > 0 || b.Versioning != bucket.Unversioned {
			t.Errorf("overwrite %v: the other account's bucket has settings %q and versioning %v", overwrite, b.Config.Documents(), b.Versioning)
		}
		if owner := to.iam.KeyAccount("AKIAANN"); owner != other.ID {
			t.Errorf("overwrite %v: the access key belongs to account %s, want %s", overwrite, owner, other.ID)
		}
	}
}

func TestRestoreDryRunListsEveryChangeByName(t *testing.T) {
	t.Parallel()
	from, file := backedUp(t)
	master, err := from.keys.MasterKeys()
	mustSucceed(t, err)
	to := opened(t, nil, t.TempDir())
	logs, err := to.control.CreateBucket(t.Context(), bucket.Bucket{Name: "logs", Owner: to.account()})
	mustSucceed(t, err)
	mustSucceed(t, to.control.SetBucketConfig(t.Context(), logs.ID, bucket.PolicyDocument, []byte("newer")))
	got := itemNames(restoreInto(t, to, adminapi.RestoreRequest{Backup: file, Overwrite: true, DryRun: true}).Changes)
	want := []string{
		"create master key " + master.InUse().String(), "create account quota " + to.account(), "create user ann", "create user name ann",
		"create access key AKIAANN", "create bucket photos",
		"create bucket setting logs/ownership", "remove bucket setting logs/policy", "overwrite bucket setting logs/versioning",
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("the dry run lists\n%q, want\n%q", got, want)
	}
}

func TestRestoreOfAnUnchangedLockedBucketChangesNothing(t *testing.T) {
	t.Parallel()
	s := opened(t, nil, t.TempDir())
	_, err := s.control.CreateBucket(t.Context(), bucket.Bucket{Name: "locked", Versioning: bucket.Enabled, ObjectLock: true})
	mustSucceed(t, err)
	r := restoreInto(t, s, adminapi.RestoreRequest{Backup: backUp(t, s), Overwrite: true, DryRun: true})
	if len(r.Changes) != 0 {
		t.Errorf("the dry run lists %q, want no changes", itemNames(r.Changes))
	}
}

// A restore stores the settings of a new bucket in its record, where changes take a different path.
func TestChangingRestoredReplicationRulesStartsANewEpoch(t *testing.T) {
	t.Parallel()
	s, ctx := opened(t, nil, t.TempDir()), t.Context()
	rules := bucket.Replication{Rules: []bucket.ReplicationRule{{ID: "a", Remote: "dr", Bucket: "copy", Disabled: true}}}
	before, err := s.control.CreateBucket(ctx, bucket.Bucket{Name: "restored", Versioning: bucket.Enabled,
		Config: bucket.Parse(map[string][]byte{bucket.ReplicationDocument: rules.Encode()})})
	mustSucceed(t, err)
	if err := s.control.SetVersioning(ctx, before.ID, bucket.Suspended); err == nil {
		t.Error("versioning was suspended although the bucket has rules")
	}
	mustSucceed(t, s.control.SetBucketConfig(ctx, before.ID, bucket.ReplicationDocument, before.Config.WithReplication(nil)))
	if after, _ := s.control.Bucket("restored"); after.Epoch <= before.Epoch {
		t.Errorf("the epoch is %d, want more than %d", after.Epoch, before.Epoch)
	}
	mustSucceed(t, s.control.SetVersioning(ctx, before.ID, bucket.Suspended))
	if err := s.control.SetBucketConfig(ctx, before.ID, bucket.ReplicationDocument, rules.Encode()); err == nil {
		t.Error("rules were set although versioning is suspended")
	}
}
