package server

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/declare/statefile"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/recovery/backup"
)

// revokedUsers are the users of a revokingStore. Each is named after the way in which its access is
// revoked, and has the key KEY-NAME.
var revokedUsers = []string{"deactivated", "deleted", "replaced", "disabled", "expired", "detached", "removed", "untouched"}

// revokingStore is a store whose users appear in a state file, a MinIO export and a backup.
type revokingStore struct {
	*stack
	t      *testing.T
	dir    string // of the only drive
	backup string

	mu  sync.Mutex
	log strings.Builder // of the file's applier
}

func (x *revokingStore) Write(p []byte) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.log.Write(p)
}

func (x *revokingStore) logged() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.log.String()
}

// importUsers imports the MinIO export, and returns the report.
func (x *revokingStore) importUsers() string {
	type entry = map[string]any
	statement := entry{"Effect": "Allow", "Action": []string{"s3:GetObject"}, "Resource": []string{"arn:aws:s3:::*"}}
	files := map[string]entry{
		"policies": {"read": entry{"Version": "2012-10-17", "Statement": []entry{statement}}},
		"users":    {}, "user_mappings": {}, "svcaccts": {},
	}
	for _, name := range revokedUsers {
		files["users"][name] = entry{"secretKey": "password-of-" + name, "status": "enabled"}
		files["user_mappings"][name] = entry{"policy": "read"}
		files["svcaccts"]["KEY-"+name] = entry{"parent": name, "secretKey": "secret-of-" + name}
	}
	var export bytes.Buffer
	z := zip.NewWriter(&export)
	for name, content := range files {
		w, err := z.Create("iam-assets/" + name + ".json")
		mustSucceed(x.t, err)
		mustSucceed(x.t, json.NewEncoder(w).Encode(content))
	}
	mustSucceed(x.t, z.Close())

	report, err := x.declare.SyncMinIO(x.t.Context(), declare.MinIOSource{Host: "old", Export: export.Bytes()}, false)
	mustSucceed(x.t, err)
	return fmt.Sprint(report.Changes, report.Notes)
}

// startApplier does what a start with --apply does, and returns a function that reloads the file.
func (x *revokingStore) startApplier() (reload func()) {
	text := "users:\n"
	for _, name := range revokedUsers {
		text += fmt.Sprintf("  %s: {disabled: false, policies: [read], keys: {KEY-%[1]s: "+
			"{secret: 'env:%[1]s', inactive: false, service-account: {}}}}\n", name)
	}
	cfg := *x.env.Settings
	cfg.Apply = filepath.Join(x.t.TempDir(), "state.yaml")
	mustSucceed(x.t, os.WriteFile(cfg.Apply, []byte(text), 0o600))
	getenv := func(name string) string { return "secret-of-" + name }
	file, err := statefile.Read(&cfg, getenv)
	mustSucceed(x.t, err)

	log := slog.New(slog.NewTextHandler(x, nil))
	settings := NewSettings(&cfg, new(slog.LevelVar), log)
	awaitRuns := func(n int) {
		awaitCondition(x.t, "the file is applied", func() bool { return strings.Count(x.logged(), `msg="applied the declared state"`) >= n })
	}
	x.startDeclared(x.t.Context(), file, settings, Process{Getenv: getenv}, log)
	awaitRuns(1)
	return func() {
		*settings.reloaded.Load() <- struct{}{}
		awaitRuns(2)
	}
}

func (x *revokingStore) user(name string) *iam.User {
	u, err := x.iam.Users.Get(x.iam.Operator().ID, name)
	mustSucceed(x.t, err)
	return u
}

func (x *revokingStore) callIAM(operation string, parameters ...string) {
	form := url.Values{}
	for pair := range slices.Chunk(parameters, 2) {
		form.Set(pair[0], pair[1])
	}
	_, err := x.declare.IAM.Inside(x.t.Context(), x.iam.Operator(), operation, form)
	mustSucceed(x.t, err)
}

// revoke revokes the access of each user in its own way.
func (x *revokingStore) revoke() {
	ctx := x.t.Context()
	account := x.iam.Operator().ID
	read, err := x.iam.Policies.Get(account, "read")
	mustSucceed(x.t, err)
	change := func(name string, f func(*iam.User)) {
		_, err := x.iam.Users.Change(ctx, account, name, func(u *iam.User) error {
			f(u)
			return nil
		})
		mustSucceed(x.t, err)
	}

	x.callIAM("UpdateAccessKey", "UserName", "deactivated", "AccessKeyId", "KEY-deactivated", "Status", "Inactive")
	x.callIAM("DeleteAccessKey", "UserName", "deleted", "AccessKeyId", "KEY-deleted")
	mustSucceed(x.t, x.iam.GiveKey(ctx, account, x.user("replaced").ID, "KEY-replaced", "a-new-secret", false))
	change("disabled", func(u *iam.User) { u.Disabled = true })
	change("expired", func(u *iam.User) { u.Key("KEY-expired").Service.Expires = time.Unix(1e9, 0).UTC() })
	for _, name := range []string{"detached", "removed"} {
		x.callIAM("DetachUserPolicy", "UserName", name, "PolicyArn", iam.ARN(account, "policy", &read.Entity))
	}
	x.callIAM("DeleteAccessKey", "UserName", "removed", "AccessKeyId", "KEY-removed")
	x.callIAM("DeleteAccessKey", "UserName", "removed", "AccessKeyId", "removed")
	x.callIAM("DeleteUser", "UserName", "removed")

	_, err = x.keys.Master.Rotate(ctx) // The records must outlast their master key's use.
	mustSucceed(x.t, err)
	x.wantWorking("untouched")
}

// wantWorking checks which users can read with their original secrets.
func (x *revokingStore) wantWorking(want ...string) {
	x.t.Helper()
	var got []string
	for _, name := range revokedUsers {
		secret, id, ok := x.iam.Secret(x.t.Context(), auth.KeyClaim{AccessKeyID: "KEY-" + name})
		request := &auth.AccessRequest{Identity: &id, Action: "s3:GetObject", Resource: auth.Resource{ARN: "arn:aws:s3:::b/k", Owner: id.AccountID}}
		if ok && secret == "secret-of-"+name && auth.Decide(x.t.Context(), x.iam, request) == nil {
			got = append(got, name)
		}
	}
	if !slices.Equal(got, want) {
		x.t.Errorf("these users have access: %q, want %q", got, want)
	}
}

func (x *revokingStore) restore(overwrite bool) string {
	r := restoreInto(x.t, x.stack, adminapi.RestoreRequest{Backup: x.backup, Overwrite: overwrite})
	return fmt.Sprint(r.Changes, r.Kept)
}

func TestRevokedAccessDoesNotReturn(t *testing.T) {
	t.Parallel()
	fileReport := []string{
		"KEY-deactivated was deactivated", "KEY-deleted was deleted", "KEY-replaced was replaced", "user disabled: the user was disabled",
		"KEY-expired keeps its expiry", "KEY-removed was deleted", "attach policy read",
	}
	for name, c := range map[string]struct {
		isCluster bool
		// run revokes the access, tries to bring it back, and returns what the operator is told.
		run        func(x *revokingStore, others []*stack) string
		report     []string
		reattaches bool // A detached policy is not a stored revocation, so it returns with a report.
	}{
		"restart": {report: fileReport, reattaches: true, run: func(x *revokingStore, _ []*stack) string {
			x.revoke()
			mustClose(x.t, x.stack)
			x.stack = opened(x.t, nil, x.dir)
			x.startApplier()
			return x.logged()
		}},
		"reload": {report: fileReport, reattaches: true, run: func(x *revokingStore, _ []*stack) string {
			reload := x.startApplier()
			x.revoke()
			reload()
			return x.logged()
		}},
		"import": {report: fileReport, reattaches: true, run: func(x *revokingStore, _ []*stack) string {
			x.revoke()
			return x.importUsers() + x.importUsers()
		}},
		"recover": {isCluster: true, report: fileReport, reattaches: true, run: func(x *revokingStore, others []*stack) string {
			x.revoke()
			for _, s := range others {
				mustClose(x.t, s)
			}
			awaitCondition(x.t, "the recovery", func() bool {
				var lost []disk.ID
				for _, s := range others {
					lost = append(lost, s.peers.id())
				}
				_, err := x.control.Cluster().Recover(x.t.Context(), lost...)
				return err == nil
			})
			x.wantWorking("untouched")
			x.startApplier()
			return x.logged()
		}},
		"restore": {
			report: []string{"KEY-deactivated was revoked", "KEY-deleted  its owner exists", "secret was replaced", "stays disabled",
				"KEY-expired keeps its earlier expiry", "KEY-removed was revoked", "keep user detached"},
			run: func(x *revokingStore, _ []*stack) string {
				x.revoke()
				return strings.ReplaceAll(x.restore(false), x.iam.Operator().ID, "")
			}},
		"restore with overwrite": {
			report: []string{"KEY-deactivated was revoked", "KEY-deleted was revoked", "secret was replaced", "stays disabled",
				"KEY-expired keeps its earlier expiry", "KEY-removed was revoked", "overwrite user detached"},
			reattaches: true,
			run: func(x *revokingStore, _ []*stack) string {
				x.revoke()
				return x.restore(true) + x.restore(true)
			}},
		"restore of a lost control plane": {reattaches: true, run: func(x *revokingStore, _ []*stack) string {
			x.revoke()
			mustClose(x.t, x.stack)
			forget(x.t, x.dir)
			saved, err := backup.Parse([]byte(x.backup))
			mustSucceed(x.t, err)
			mustSucceed(x.t, backup.WriteStaged(x.dir, saved))
			x.stack = opened(x.t, nil, x.dir)
			return ""
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := &revokingStore{t: t, dir: t.TempDir()}
			nodes := &strictStore{t: t}
			if c.isCluster && testing.Short() {
				t.Skip("the loss of a quorum takes many seconds to detect")
			}
			if c.isCluster {
				nodes.openNodes(3, "2+1", func(*config.Server) {})
			} else {
				nodes.nodes = []*stack{opened(t, nil, x.dir)}
			}
			x.stack = nodes.nodes[0]
			x.importUsers()
			x.wantWorking(revokedUsers...)
			x.backup = backUp(t, x.stack)

			report := c.run(x, nodes.nodes[1:])
			for _, want := range c.report {
				if !strings.Contains(report, want) {
					t.Errorf("the report does not contain %q:\n%s", want, report)
				}
			}
			want := []string{"untouched"}
			if c.reattaches {
				want = []string{"detached", "untouched"}
			}
			x.wantWorking(want...)

			// An explicit request activates the recreated key.
			mustSucceed(t, x.iam.SwitchKey(t.Context(), x.iam.Operator().ID, x.user("removed").ID, "KEY-removed", false))
			x.wantWorking(slices.Insert(want, len(want)-1, "removed")...)
		})
	}
}

func TestRestoreNamesTheItemsThatDifferAndAreKept(t *testing.T) {
	t.Parallel()
	s, _ := backedUp(t)
	ctx := t.Context()
	logs, _ := s.control.State().Bucket("logs")
	mustSucceed(t, s.control.SetBucketConfig(ctx, logs.ID, bucket.PolicyDocument, []byte("saved")))
	file := backUp(t, s)
	_, err := s.keys.Master.Rotate(ctx)
	mustSucceed(t, err)
	reencrypt(t, s)
	if r := restoreInto(t, s, adminapi.RestoreRequest{Backup: file}); len(r.Kept) > 0 {
		t.Errorf("without any change, the restore kept %q", itemNames(r.Kept))
	}

	mustSucceed(t, s.control.SetBucketConfig(ctx, logs.ID, bucket.PolicyDocument, nil))
	_, err = s.iam.Users.Change(ctx, s.iam.Operator().ID, "ann", func(u *iam.User) error {
		u.Inline = nil
		return nil
	})
	mustSucceed(t, err)
	want := []string{"keep user ann", "keep bucket setting logs/policy"}
	for _, dryRun := range []bool{true, false} {
		if got := itemNames(restoreInto(t, s, adminapi.RestoreRequest{Backup: file, DryRun: dryRun}).Kept); !slices.Equal(got, want) {
			t.Errorf("dry run = %t: the restore kept %q, want %q", dryRun, got, want)
		}
	}
	if r := restoreInto(t, s, adminapi.RestoreRequest{Backup: file, Overwrite: true}); len(r.Kept) > 0 {
		t.Errorf("with overwrite, the restore kept %q", itemNames(r.Kept))
	}
}

func TestOverwritingRestoreNamesTheKeysThatItRemoves(t *testing.T) {
	t.Parallel()
	x := &revokingStore{t: t, dir: t.TempDir()}
	x.stack = opened(t, nil, x.dir)
	x.callIAM("CreateUser", "UserName", "ann")
	x.callIAM("CreateAccessKey", "UserName", "ann")
	file := backUp(t, x.stack)
	x.callIAM("CreateAccessKey", "UserName", "ann")
	ann, err := x.stack.iam.Users.Get(x.stack.iam.Operator().ID, "ann")
	mustSucceed(t, err)

	want := []string{"overwrite user ann", "remove access key " + ann.Keys[1].ID}
	for _, dryRun := range []bool{true, false} {
		r := restoreInto(t, x.stack, adminapi.RestoreRequest{Backup: file, Overwrite: true, DryRun: dryRun})
		if got := itemNames(r.Changes); !slices.Equal(got, want) {
			t.Errorf("dry run = %t: the changes are %q, want %q", dryRun, got, want)
		}
	}
}

func TestRestoreReinstatesNoRevokedPassword(t *testing.T) {
	t.Parallel()
	const password = "the-Saved-password-1"
	for name, restore := range map[string]func(x *revokingStore){
		"overwrite": func(x *revokingStore) {
			if report := x.restore(true); strings.Count(report, "password was changed or deleted") != 2 {
				x.t.Errorf("the report does not name both passwords:\n%s", report)
			}
		},
		"lost control plane": func(x *revokingStore) {
			mustClose(x.t, x.stack)
			forget(x.t, x.dir)
			saved, err := backup.Parse([]byte(x.backup))
			mustSucceed(x.t, err)
			mustSucceed(x.t, backup.WriteStaged(x.dir, saved))
			x.stack = opened(x.t, nil, x.dir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := &revokingStore{t: t, dir: t.TempDir()}
			x.stack = opened(t, nil, x.dir)
			users := []string{"changed", "removed", "untouched"}
			for _, user := range users {
				x.callIAM("CreateUser", "UserName", user)
				x.callIAM("CreateLoginProfile", "UserName", user, "Password", password)
			}
			x.backup = backUp(t, x.stack)
			x.callIAM("UpdateLoginProfile", "UserName", "changed", "Password", "the-Next-password-2")
			x.callIAM("DeleteLoginProfile", "UserName", "removed")
			x.callIAM("DeleteUser", "UserName", "removed")

			restore(x)
			for _, user := range users {
				if _, err := x.iam.CheckPassword(x.iam.Operator().ID, user, password); (err == nil) != (user == "untouched") {
					t.Errorf("the sign-in of the user %s with the saved password returns %v", user, err)
				}
			}
			x.callIAM("CreateLoginProfile", "UserName", "removed", "Password", password)
		})
	}
}
