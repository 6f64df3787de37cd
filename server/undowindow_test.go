package server

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/serverproof"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/recovery/backup"
)

// undoSite is a store for tests of the undo window of its bucket "vault".
type undoSite struct{ replicationSite }

func newUndoSite(t *testing.T) undoSite {
	s := opened(t, func(c *config.Server) {
		c.RootAccessKey = accessKeyOf("root")
		c.RootSecretKey = siteSecret
	}, t.TempDir())
	return undoSite{replicationSite{s, t}}
}

func undoState(window string) string {
	return "buckets: {vault: {versioning: enabled, object-lock: {ObjectLockEnabled: Enabled}, undo-window: " + window + "}}\n"
}

func (s undoSite) apply(window string) (changes int) {
	s.t.Helper()
	return applyState(s.t, s.stack, undoState(window), declare.Options{})
}

// wantWindow compares the listed window with a text such as "30", "30 strict, then 7" or "".
func (s undoSite) wantWindow(when, want string) {
	s.t.Helper()
	mustSucceed(s.t, object.NewUndoWindows(s.engine.Objects).Maintain(s.t.Context()))
	var list adminapi.UndoWindowList
	mustSucceed(s.t, json.Unmarshal([]byte(s.want(200, "root", "GET", adminapi.BasePath+"undo-windows", "")), &list))
	got := ""
	for _, w := range list.Windows {
		got += fmt.Sprint(w.Days)
		if w.Strict {
			got += " strict"
		}
		if w.Pending != nil {
			got += fmt.Sprint(", then ", w.Pending.Days)
		}
		if w.Pending != nil && w.Pending.Strict {
			got += " strict"
		}
		if w.Strict != (w.CompleteFrom != nil) {
			s.t.Errorf("%s: strict is %v, but the history is complete from %v", when, w.Strict, w.CompleteFrom)
		}
		if w.Starting {
			got += ", starting"
		}
	}
	if got != want {
		s.t.Errorf("%s: the window is %q, want %q", when, got, want)
	}
	findings := s.want(200, "root", "GET", adminapi.BasePath+"doctor", "")
	if strings.Contains(findings, doctor.UndoWindowChanging) != strings.Contains(want, "then") {
		s.t.Errorf("%s: the window is %q, but the doctor reports %s", when, want, findings)
	}
}

func (s undoSite) backUp() string {
	file, err := s.backups().BackUp(s.t.Context())
	mustSucceed(s.t, err)
	return file
}

func (s undoSite) restore(file string) {
	_, err := s.backups().Restore(s.t.Context(), &adminapi.RestoreRequest{Backup: file, Overwrite: true})
	mustSucceed(s.t, err)
}

func TestDeclaredStateOnlySchedulesAWeakerUndoWindow(t *testing.T) {
	t.Parallel()
	s := newUndoSite(t)
	planned := applyState(t, s.stack, undoState("30"), declare.Options{DryRun: true})
	s.wantWindow("after a dry run", "")
	if !s.locks.Covered().IsZero() {
		t.Error("the dry run has started the lock clock")
	}
	if applied := s.apply("30"); applied != planned {
		t.Errorf("%d changes were applied, but the dry run has %d", applied, planned)
	}
	for _, step := range []struct{ declared, want string }{
		{"7", "30 strict, then 7 strict"}, {"30", "30 strict"}, {"40", "40 strict"}, {"none", "40 strict, then 0"},
	} {
		if first, second := s.apply(step.declared), s.apply(step.declared); first != 1 || second != 0 {
			t.Errorf("declaring %s made %d and then %d changes, want 1 and 0", step.declared, first, second)
		}
		s.wantWindow("after declaring "+step.declared, step.want)
	}
	applyState(t, s.stack, "buckets: {vault: {}}\n", declare.Options{})
	s.wantWindow("without the field", "40 strict, then 0")
	if file, err := s.declare.Export(t.Context()); err != nil || !strings.Contains(string(file), "undo-window: 40\n") {
		t.Errorf("the export does not have the window in force: %v\n%s", err, file)
	}
	for _, bad := range []string{"0", "-1", "3651", "1.5", "true", "[]"} {
		if _, err := declare.Parse([]byte(undoState(bad))); err == nil {
			t.Errorf("the window %s was accepted", bad)
		}
	}
}

func TestAnExportedOrdinaryWindowStaysOrdinary(t *testing.T) {
	t.Parallel()
	from := newUndoSite(t)
	from.apply("30, undo-window-strict: false")
	from.apply("40")
	file, err := from.declare.Export(t.Context())
	mustSucceed(t, err)

	to := newUndoSite(t)
	applyState(t, to.stack, string(file), declare.Options{})
	to.wantWindow("after applying the export", "40")
}

func TestUndoWindowHasItsOwnPermission(t *testing.T) {
	t.Parallel()
	s := newUndoSite(t)
	state := undoState("none") + "users:\n"
	for name, actions := range map[string]string{"ann": `"admin:SetUndoWindow"`, "bob": `"s3:*", "admin:SetQuota", "admin:GetUndoWindows"`} {
		const user = "  %s: {keys: {%s: 'env:S'}, inline: {p: {Version: 2012-10-17, " +
			"Statement: [{Effect: Allow, Resource: '*', Action: [%s]}]}}}\n"
		state += fmt.Sprintf(user, name, accessKeyOf(name), actions)
	}
	applyState(t, s.stack, state, declare.Options{Secrets: func(declare.Reference) (string, error) { return siteSecret, nil }})
	s.want(200, "root", "PUT", "/plain", "")

	const set, cancel = "undo-windows/set", "undo-windows/cancel"
	s.admin(403, "bob", set, adminapi.UndoWindowRequest{Bucket: "vault", Days: new(30)})
	s.admin(400, "ann", set, adminapi.UndoWindowRequest{Bucket: "vault"})
	s.admin(404, "ann", set, adminapi.UndoWindowRequest{Bucket: "missing", Days: new(30)})
	s.admin(412, "ann", set, adminapi.UndoWindowRequest{Bucket: "plain", Days: new(30)})
	if body := s.admin(200, "ann", set, adminapi.UndoWindowRequest{Bucket: "vault", Days: new(30)}); strings.Contains(body, "starting") {
		t.Errorf("the window has not started: %s", body)
	}
	s.admin(412, "ann", cancel, adminapi.CancelUndoWindowChangeRequest{Bucket: "vault"})
	s.admin(200, "ann", set, adminapi.UndoWindowRequest{Bucket: "vault", Days: new(0)})
	s.admin(403, "bob", cancel, adminapi.CancelUndoWindowChangeRequest{Bucket: "vault"})
	s.wantWindow("before the cancellation", "30 strict, then 0")
	s.admin(200, "ann", cancel, adminapi.CancelUndoWindowChangeRequest{Bucket: "vault"})
	s.wantWindow("after the cancellation", "30 strict")
}

func TestRestoresNeverWeakenAnUndoWindow(t *testing.T) {
	t.Parallel()
	s := newUndoSite(t)
	s.apply("none")
	applyState(t, s.stack, "buckets: {vault: {quota: 1GiB}}\n", declare.Options{})
	without := s.backUp()
	s.apply("7")
	shorter := s.backUp()
	s.apply("30")
	s.apply("none")
	disabling := s.backUp()
	lost := s.control.State()
	s.apply("30")
	for name, file := range map[string]string{"no window": without, "a shorter window": shorter, "a canceled change": disabling} {
		applyState(t, s.stack, "buckets: {vault: {quota: 2GiB}}\n", declare.Options{})
		s.restore(file)
		s.wantWindow("after restoring "+name, "30 strict")
	}

	for _, existing := range []string{"", "none", "7"} {
		other := newUndoSite(t)
		if existing != "" {
			other.apply(existing)
		}
		other.restore(disabling)
		other.wantWindow("in another store with the window "+existing, "30 strict")
	}

	keys, err := s.keys.MasterKeys()
	mustSucceed(t, err)
	composed, err := backup.Compose(backup.Inputs{Keys: keys, Files: []*backup.Recovery{backup.Extract(lost)}})
	mustSucceed(t, err)
	b, _ := composed.State.Bucket("vault")
	if got, want := b.Config.UndoWindow(), (bucket.UndoWindow{Days: 30, Strict: true}); got != want {
		t.Errorf("a recovered control plane has the window %+v, want %+v", got, want)
	}
}

func TestDeclaredStateKeepsStrictModeUnlessItIsDeclared(t *testing.T) {
	t.Parallel()
	s := newUndoSite(t)
	for _, step := range []struct{ declared, want string }{
		{"30, undo-window-strict: true", "30 strict"},
		{"40", "40 strict"},
		{"7", "40 strict, then 7 strict"},
		{"40, undo-window-strict: false", "40 strict, then 40"},
		{"40", "40 strict"},
		{"none, undo-window-strict: false", "40 strict, then 0"},
	} {
		if first, second := s.apply(step.declared), s.apply(step.declared); first == 0 || second != 0 {
			t.Errorf("declaring %s made %d and then %d changes, want some and then 0", step.declared, first, second)
		}
		s.wantWindow("after declaring "+step.declared, step.want)
	}
	if file, err := s.declare.Export(t.Context()); err != nil || !strings.Contains(string(file), "undo-window-strict: true\n") {
		t.Errorf("the export does not have the mode in force: %v\n%s", err, file)
	}
	for _, bad := range []string{undoState("none, undo-window-strict: true"), "buckets: {vault: {undo-window-strict: true}}"} {
		if _, err := declare.Parse([]byte(bad)); err == nil {
			t.Errorf("%s was accepted", bad)
		}
	}
}

func TestImmediateShorteningNeedsProofEvenForAnOrdinaryWindow(t *testing.T) {
	t.Parallel()
	s := newUndoSite(t)
	s.apply("3650, undo-window-strict: false")
	s.admin(403, "root", "undo-windows/set", adminapi.UndoWindowRequest{Bucket: "vault", Days: new(30), Immediately: true})
	s.admin(400, "root", "undo-windows/set", adminapi.UndoWindowRequest{Bucket: "vault", Days: new(0), Strict: new(true)})
	s.wantWindow("after the rejections", "3650")

	const path = adminapi.BasePath + "undo-windows/set"
	const body = `{"bucket": "vault", "days": 30, "immediately": true}`
	r := httptest.NewRequestWithContext(admin.WithProof(t.Context()), "POST", "http://localhost"+path, strings.NewReader(body))
	r.RequestURI = path
	keys := auth.Credentials{AccessKeyID: accessKeyOf("root"), Secret: siteSecret}
	mustSucceed(t, auth.SignRequest(r, keys, "us-east-1", "s3", auth.HashPayload([]byte(body)), time.Now()))
	s.handler.ServeHTTP(httptest.NewRecorder(), r)
	s.wantWindow("with the proof", "30")
}

func TestRestoresKeepStrictMode(t *testing.T) {
	t.Parallel()
	s := newUndoSite(t)
	s.apply("60")
	ordinary := s.backUp()
	s.apply("60, undo-window-strict: true")
	s.apply("60, undo-window-strict: false")
	leaving := s.backUp()
	lost := s.control.State()
	s.apply("60")
	applyState(t, s.stack, "buckets: {vault: {quota: 2GiB}}\n", declare.Options{})
	s.restore(ordinary)
	s.wantWindow("after restoring an ordinary window", "60 strict")

	for _, existing := range []string{"", "60"} {
		other := newUndoSite(t)
		if existing != "" {
			other.apply(existing)
		}
		other.restore(leaving)
		other.wantWindow("in another store with the window "+existing, "60 strict")
	}

	keys, err := s.keys.MasterKeys()
	mustSucceed(t, err)
	composed, err := backup.Compose(backup.Inputs{Keys: keys, Files: []*backup.Recovery{backup.Extract(lost)}})
	mustSucceed(t, err)
	b, _ := composed.State.Bucket("vault")
	if got, want := b.Config.UndoWindow(), (bucket.UndoWindow{Days: 60, Strict: true}); got != want {
		t.Errorf("a recovered control plane has the window %+v, want %+v", got, want)
	}
}

func TestDoctorReportsAReadableTokenOfAStrictUndoWindow(t *testing.T) {
	t.Parallel()
	s := newUndoSite(t)
	token := filepath.Join(s.drives.Status()[0].Path, serverproof.FileName)
	for _, step := range []struct {
		window string
		mode   os.FileMode
		want   bool
	}{
		{"30", 0o644, false},
		{"30, undo-window-strict: true", 0o644, true},
		{"30, undo-window-strict: true", 0o600, false},
		{"30, undo-window-strict: true", 0o640, true},
	} {
		s.apply(step.window)
		mustSucceed(t, os.Chmod(token, step.mode))
		awaitFinding(t, doctor.ServerTokenExposed, step.want, s.stack)
	}
}
