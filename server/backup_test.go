package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/feature/quota"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/recovery/backup"
)

// backedUp returns a store that has a user with an access key and two buckets, and a backup of that
// store.
func backedUp(t *testing.T) (s *stack, file string) {
	t.Helper()
	s = opened(t, func(c *config.Server) { c.MasterKeyFile = filepath.Join(t.TempDir(), "master-keys") }, t.TempDir())
	account := s.iam.Operator().ID
	ann, err := s.iam.Users.Create(t.Context(), account, &iam.User{Entity: iam.Entity{Name: "ann", Path: "/"}})
	if err == nil {
		_, err = s.iam.Users.Change(t.Context(), account, "ann", func(u *iam.User) error {
			u.Keys = []iam.AccessKey{{ID: "AKIAANN"}}
			u.Inline = []iam.Inline{{Name: "own", Text: `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:GetUser","Resource":"arn:aws:iam::` + account + `:user/ann"}}`}}
			return nil
		})
	}
	if err == nil {
		err = s.iam.KeepSecret(t.Context(), account, ann.ID, "AKIAANN", "the secret of ann")
	}
	for _, name := range []string{"photos", "logs"} {
		if err == nil {
			var b bucket.Bucket
			if b, err = s.control.CreateBucket(t.Context(), bucket.Bucket{Name: name, Owner: s.account(), Versioning: bucket.Enabled, Created: time.Unix(1, 0)}); err == nil {
				err = s.control.SetBucketConfig(t.Context(), b.ID, bucket.OwnershipDocument, bucket.ObjectWriter.Encode())
			}
		}
	}
	if err == nil {
		_, err = s.control.PutDocument(t.Context(), cluster.Document{Collection: quota.Collection.Name, Key: s.account(), Value: bucket.Quota{Bytes: 5}.Document()})
	}
	if err != nil {
		t.Fatal(err)
	}
	file, err = s.backups().BackUp(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(file, "the secret of ann") {
		t.Error("the backup contains an unencrypted secret")
	}
	return s, file
}

func TestBackupIsRestoredIntoANewStore(t *testing.T) {
	_, file := backedUp(t)
	dir := t.TempDir()
	to := opened(t, nil, dir)
	restore := to.backups().Restore
	if _, err := to.control.CreateBucket(t.Context(), bucket.Bucket{Name: "logs", Owner: to.account()}); err != nil {
		t.Fatal(err)
	}
	before := to.control.State().Applied
	plan, err := restore(t.Context(), &adminapi.RestoreRequest{Backup: file, DryRun: true})
	if err != nil || to.control.State().Applied != before {
		t.Fatalf("a dry run returned %v and made %d changes, want none", err, to.control.State().Applied-before)
	}
	for i := range 2 {
		r, err := restore(t.Context(), &adminapi.RestoreRequest{Backup: file})
		if err != nil {
			t.Fatal(err)
		}
		want := *plan
		if want.DryRun = false; i > 0 {
			want.BucketsMade, want.BucketsConfigured, want.BucketsKept, want.Documents, want.DocumentsKept = 0, 0, 2, 0, plan.Documents
			want.Changes = nil
		}
		if !reflect.DeepEqual(*r, want) || plan.BucketsMade != 1 || plan.BucketsConfigured != 1 {
			t.Errorf("restore %d: got %+v, want %+v", i+1, *r, want)
		}
	}
	for _, name := range []string{"photos", "logs"} {
		b, ok := to.control.State().Bucket(name)
		if !ok || b.Owner != to.account() || b.Versioning != bucket.Enabled || string(b.Config.Document(bucket.OwnershipDocument)) != string(bucket.ObjectWriter.Encode()) {
			t.Errorf("the restored bucket %s is %+v, %v; want its owner and settings", name, b, ok)
		}
	}
	if d, ok := to.control.State().Document(quota.Collection.Name, to.account()); !ok || string(d.Value) != string((bucket.Quota{Bytes: 5}).Document()) {
		t.Errorf("the account's quota is %q, %v; want 5 bytes", d.Value, ok)
	}
	account := to.iam.Operator().ID
	secret, id, ok := to.iam.Secret(t.Context(), auth.KeyClaim{AccessKeyID: "AKIAANN"})
	if !ok || secret != "the secret of ann" || id.Account != account || id.UserARN != "arn:aws:iam::"+account+":user/ann" {
		t.Errorf("ann's key is valid: %v, with the identity %+v; want ann's", ok, id)
	}
	if u, err := to.iam.Users.Get(account, "ann"); err != nil || !strings.Contains(u.Inline[0].Text, id.UserARN) {
		t.Errorf("ann is %+v, %v; want her new ARN in her policy", u, err)
	}
}

func TestRestoreKeepsExistingItemsWithoutOverwrite(t *testing.T) {
	s, file := backedUp(t)
	restore := s.backups().Restore
	change := func(name string) bucket.Bucket {
		b, _ := s.control.State().Bucket(name)
		return b
	}
	if err := s.control.SetBucketConfig(t.Context(), change("logs").ID, bucket.OwnershipDocument, bucket.BucketOwnerPreferred.Encode()); err != nil {
		t.Fatal(err)
	}
	if err := s.control.SetBucketConfig(t.Context(), change("logs").ID, bucket.PolicyDocument, []byte("since then")); err != nil {
		t.Fatal(err)
	}
	for _, overwrite := range []bool{false, true} {
		if _, err := restore(t.Context(), &adminapi.RestoreRequest{Backup: file, Overwrite: overwrite}); err != nil {
			t.Fatal(err)
		}
		c := change("logs").Config
		want, policy := bucket.BucketOwnerPreferred, "since then"
		if overwrite {
			want, policy = bucket.ObjectWriter, ""
		}
		if string(c.Document(bucket.OwnershipDocument)) != string(want.Encode()) || string(c.Document(bucket.PolicyDocument)) != policy {
			t.Errorf("overwrite = %v: the bucket has the unexpected settings %q", overwrite, c.Documents())
		}
	}
}

func TestABadBackupChangesNothing(t *testing.T) {
	s, file := backedUp(t)
	restore := s.backups().Restore
	before := s.control.State().Applied
	for what, text := range map[string]string{"empty": "", "truncated": file[:len(file)/2], "a file of master keys": "ostraka-master-keys 1\n"} {
		if _, err := restore(t.Context(), &adminapi.RestoreRequest{Backup: text}); !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if s.control.State().Applied != before {
		t.Error("the control plane was changed")
	}
}

// forget deletes all control plane rows from the drives, as if every copy were damaged.
func forget(t *testing.T, dirs ...string) {
	t.Helper()
	set, err := engine.OpenDrives(t.Context(), dirs, node.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range set.Copies() {
		var b metadata.Batch
		b.DeleteRange([]byte("c"), []byte("d"))
		if err := d.KV.Apply(&b, true); err != nil {
			t.Fatal(err)
		}
	}
	if err := set.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
}

func TestStagedBackupRestoresALostControlPlane(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	cfg := testConfig(dirs...)
	run := func(f func(s *stack)) error {
		s, err := tryOpen(t, cfg)
		if err != nil {
			return err
		}
		defer mustClose(t, s)
		f(s)
		return nil
	}
	var file, access string
	var keys []crypt.KeyID
	err := run(func(s *stack) {
		b, err := s.engine.Objects.CreateBucket(t.Context(), "kept", object.CreateBucketOptions{Owner: s.account()})
		if err == nil {
			_, err = s.engine.Objects.Put(t.Context(), b, "key", strings.NewReader("body"), object.PutOptions{Size: 4})
		}
		if err != nil {
			t.Fatal(err)
		}
		if file, err = s.backups().BackUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		// Replication rules that are newer than the backup leave a fence with a later epoch on the drives.
		rules := &bucket.Replication{Rules: []bucket.ReplicationRule{{ID: "rule", Remote: "dr", Bucket: "kept"}}}
		err = s.engine.Objects.ChangeBucketConfig(t.Context(), b, bucket.ReplicationDocument, func(c *bucket.Config) ([]byte, error) {
			return c.WithReplication(rules), nil
		})
		if err == nil {
			b, _ = s.control.Bucket("kept")
			err = object.NewReplicator(s.engine.Objects).Fence(t.Context(), b)
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.keys.Master.Rotate(t.Context()); err != nil {
			// This key is newer than the backup.
			t.Fatal(err)
		}
		ring, err := s.keys.MasterKeys()
		if err != nil {
			t.Fatal(err)
		}
		keys, access = ring.IDs(), s.keys.Root.AccessKey
	})
	if err != nil {
		t.Fatal(err)
	}
	forget(t, dirs...)
	if err := run(func(*stack) {}); !errs.Is(err, errs.Corrupt) {
		t.Fatalf("a start without a control plane returned %v, want Corrupt", err)
	}
	b, err := backup.Parse([]byte(file))
	if err == nil {
		err = backup.WriteStaged(dirs[1], b)
	}
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		err := run(func(s *stack) {
			b, _ := s.control.Bucket("kept")
			o, err := s.engine.Objects.Get(t.Context(), b, "key", object.GetOptions{})
			if err != nil {
				t.Fatalf("start %d: %v", i+1, err)
			}
			defer o.Close()
			var body strings.Builder
			if _, err := o.WriteTo(&body); err != nil || body.String() != "body" {
				t.Errorf("start %d: the object has %q, %v", i+1, body.String(), err)
			}
			if _, err := s.engine.Objects.Put(t.Context(), b, "new", strings.NewReader("body"), object.PutOptions{Size: 4}); err != nil {
				t.Errorf("start %d: cannot write to the bucket: %v", i+1, err)
			}
			if ring, err := s.keys.MasterKeys(); err != nil || !slices.Equal(ring.IDs(), keys) || s.keys.Root.AccessKey != access {
				t.Errorf("start %d: master keys %v, want %v; root key %s, want %s; %v", i+1, ring, keys, s.keys.Root.AccessKey, access, err)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, path, err := backup.ReadStaged(dirs); path != "" || err != nil {
		t.Errorf("%s still exists, %v", path, err)
	}
}

// A node has lost its copies of the control plane and has a backup staged for restore. If other
// nodes are still running, it must refuse to start instead of rolling the cluster back to the
// backup.
func TestStagedBackupIsRejectedWhileOtherNodesRun(t *testing.T) {
	dir := t.TempDir()
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	cfg := testConfig(dir)
	start := func() (*stack, error) { return tryOpen(t, cfg) }
	s, err := start()
	if err != nil {
		t.Fatal(err)
	}
	err = s.control.BecomeCluster(t.Context(), cluster.Node{ID: disk.ID{1}, Name: "other", Roles: cluster.RoleStorage, Address: other.Addr().String()})
	file, failed := s.backups().BackUp(t.Context())
	if err := errors.Join(err, failed, s.close(context.Background())); err != nil {
		t.Fatal(err)
	}
	forget(t, dir)
	b, err := backup.Parse([]byte(file))
	if err == nil {
		err = backup.WriteStaged(dir, b)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := start(); err == nil || !strings.Contains(err.Error(), "--join "+other.Addr().String()) {
		t.Fatalf("with a reachable node, the start returned %v, want advice to use --join", err)
	}
	if _, path, err := backup.ReadStaged([]string{dir}); path == "" || err != nil {
		t.Errorf("the backup is missing: %v", err)
	}
}

func TestRestoreKeepsObjectLockEnabledAfterTheBackup(t *testing.T) {
	s := opened(t, nil, t.TempDir())
	b, err := s.control.CreateBucket(t.Context(), bucket.Bucket{Name: "logs", Owner: s.account(), Versioning: bucket.Suspended})
	if err != nil {
		t.Fatal(err)
	}
	x := s.backups()
	file, err := x.BackUp(t.Context())
	if err == nil {
		err = s.control.SetVersioning(t.Context(), b.ID, bucket.Enabled)
	}
	if err == nil {
		err = s.control.SetBucketConfig(t.Context(), b.ID, bucket.LockDocument, bucket.Retention{}.Encode())
	}
	if err == nil {
		_, err = x.Restore(t.Context(), &adminapi.RestoreRequest{Backup: file, Overwrite: true})
	}
	if is, _ := s.control.State().Bucket("logs"); err != nil || !is.ObjectLock || is.Versioning != bucket.Enabled {
		t.Errorf("%v: %+v", err, is)
	}
}

func TestNotificationTargetsAreRestoredIntoAnotherStore(t *testing.T) {
	from, to := opened(t, nil, t.TempDir()), opened(t, nil, t.TempDir())
	if err := from.targets.Put(t.Context(), from.operatorAccount().ID, "hook", declare.TargetSettings{URL: "http://127.0.0.1:9/", Token: "token"}); err != nil {
		t.Fatal(err)
	}
	file, err := from.backups().BackUp(t.Context())
	if err == nil {
		_, err = to.backups().Restore(t.Context(), &adminapi.RestoreRequest{Backup: file})
	}
	if err != nil {
		t.Fatal(err)
	}
	arn := bucket.Target{Region: "us-east-1", Account: to.operatorAccount().ID, Name: "hook"}.ARN("sns")
	if _, _, err := to.targets.Target(arn, to.account()); err != nil {
		t.Errorf("the target was not restored: %v; the targets are %+v", err, to.targets.List())
	}
}
