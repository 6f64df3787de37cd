package api_test

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/cluster/docstore"
)

// revokingShop is a shop with the user ann and the role r.
type revokingShop struct {
	*shop
	docs    *clustertest.Documents
	start   time.Time
	ann     auth.Credentials
	roleARN string
}

func newRevokingShop(t *testing.T) *revokingShop {
	s := &revokingShop{shop: newShop(t), docs: new(clustertest.Documents)}
	s.start = s.now
	clock := func() time.Time { return s.now }
	s.store = iamtest.New(s.docs, iam.Config{Now: clock})
	s.verifier = auth.NewVerifier(auth.Config{SessionKeys: s.store, AnyRegion: true, Now: clock})
	s.api = api.New(api.Config{Store: s.store, Verifier: s.verifier, Decider: s.store, Refresh: s.docs.Refresh, Now: clock})
	s.ann = s.user("ann", allow(`"*"`, "*"))
	s.roleARN = s.role("r", here, `"sts:AssumeRole"`, `{}`, allow(`"*"`, "*"))
	return s
}

// tokens maps the kinds of tokens to functions that report whether one of that kind is valid.
type tokens map[string]func() bool

// issue returns one token of each kind, issued with the clock ahead by the given duration.
func (s *revokingShop) issue(ahead time.Duration) tokens {
	s.now = s.start.Add(ahead)
	defer func() { s.now = s.start }()
	ctx := s.t.Context()
	session := func(k auth.Credentials) func() bool {
		return func() bool {
			_, _, ok := s.store.Secret(ctx, auth.KeyClaim{AccessKeyID: k.AccessKeyID, SessionToken: k.SessionToken})
			return ok
		}
	}
	narrowed := func(k auth.Credentials) func() bool {
		made, err := s.store.NewNarrowedSession(s.identityOf(k), nil, time.Hour)
		s.must(err)
		return session(made.Credentials)
	}
	own := s.session(s.ann, "GetSessionToken")
	bearer, _, err := s.store.NewBearerToken(s.identityOf(s.ann), "api", time.Hour)
	s.must(err)
	return tokens{
		"session":          session(own),
		"role session":     session(s.session(s.ann, "AssumeRole", "RoleArn", s.roleARN, "RoleSessionName", "job")),
		"narrowed key":     narrowed(s.ann),
		"narrowed session": narrowed(own),
		"bearer token": func() bool {
			_, err := s.store.BearerIdentity(ctx, s.store, "api", bearer)
			return err == nil
		},
	}
}

// revoke revokes the sessions of the user and of the role, with the clock ahead by the given
// duration.
func (s *revokingShop) revoke(ahead time.Duration) {
	s.now = s.start.Add(ahead)
	s.must(s.store.EndSessionsOf(s.t.Context(), iamtest.Operator, "ann", ""))
	s.must(s.store.EndSessionsOf(s.t.Context(), iamtest.Operator, "", "r"))
	s.now = s.start
}

func (s *revokingShop) expect(when string, all tokens, want bool) {
	s.t.Helper()
	for kind, isValid := range all {
		if isValid() != want {
			s.t.Errorf("%s: the %s is valid: %v, want %v", when, kind, !want, want)
		}
	}
}

// backUp returns the documents of the user and the role.
func (s *revokingShop) backUp() (backup []cluster.Document) {
	for _, kind := range []string{"user", "role"} {
		for d := range s.docs.Now().Documents("iam-" + kind + "-" + iamtest.Operator) {
			backup = append(backup, d)
		}
	}
	return backup
}

// restore restores documents as `admin restore --overwrite` does.
func (s *revokingShop) restore(backup []cluster.Document) {
	s.t.Helper()
	target := docstore.Store{Writer: s.docs, Snapshot: func() docstore.Reader { return s.docs.Now() }}
	for _, d := range backup {
		o := docstore.RestoreOptions{Overwrite: true, Rename: func(id string) string { return id }}
		step, err := iam.Collections().Restore(s.t.Context(), target, d, o)
		s.must(err)
		if step.Action != docstore.Overwrite {
			s.t.Fatalf("the restore has not overwritten %s: %+v", d.Collection, step)
		}
	}
}

// rollBack replaces documents as the restore of a lost control plane does.
func (s *revokingShop) rollBack(backup []cluster.Document) {
	for _, d := range backup {
		live, _ := s.docs.Now().Document(d.Collection, d.Key)
		d.Revision = live.Revision
		_, err := s.docs.PutDocument(s.t.Context(), d)
		s.must(err)
	}
}

func TestRevocationAfterALostControlPlaneRevivesNoSession(t *testing.T) {
	s := newRevokingShop(t)
	older := s.backUp()
	s.revoke(0)
	revoked := s.issue(0)
	for range 40 { // The counter is then higher than after any single revocation.
		s.revoke(0)
	}
	newer, latest := s.backUp(), s.issue(0)

	s.rollBack(older)
	s.revoke(0)
	s.expect("revoked before the rollback", revoked, false)
	s.restore(newer)
	s.expect("revoked between two restores", latest, false)
}

func TestRevocationDependsOnNoClock(t *testing.T) {
	s := newRevokingShop(t)
	ahead := s.issue(10 * time.Minute)
	s.expect("issued ten minutes ahead", ahead, true)
	s.expect("issued sixteen minutes ahead", s.issue(16*time.Minute), false)
	s.revoke(0)
	s.expect("after a revocation", ahead, false)
	s.revoke(-time.Hour)
	s.expect("after another one with a slow clock", ahead, false)
	s.revoke(365 * 24 * time.Hour)
	s.expect("issued after a revocation with a fast clock", s.issue(0), true)
}

func TestRevocationsSurviveChangesAndRestores(t *testing.T) {
	s := newRevokingShop(t)
	backup := s.backUp()
	revoked := s.issue(time.Minute)
	s.revoke(0)
	valid := s.issue(0)
	tagged := s.ask(s.ann, "iam", "TagUser", "UserName", "ann", "Tags.member.1.Key", "a", "Tags.member.1.Value", "b")
	s.want("tagging the user", tagged.code, "")
	s.want("updating the role", s.ask(s.ann, "iam", "UpdateRole", "RoleName", "r", "Description", "changed").code, "")
	_, err := s.store.Users.Change(t.Context(), iamtest.Operator, "ann", func(u *iam.User) error {
		*u = iam.User{Entity: u.Entity, Grants: u.Grants, Keys: u.Keys}
		return nil
	})
	s.must(err)
	s.expect("revoked before a change", revoked, false)

	s.restore(backup)
	s.expect("revoked before a restore", revoked, false)
	s.expect("valid before a restore", valid, true)

	s.must(s.store.Users.Delete(t.Context(), iamtest.Operator, "ann", func(*iam.User) error { return nil }))
	s.user("ann", allow(`"*"`, "*"))
	s.expect("after the user was created again", revoked, false)
}

func TestSessionHasTheGenerationThatAuthorizedIt(t *testing.T) {
	s := newRevokingShop(t)
	id := s.identityOf(s.session(s.ann, "AssumeRole", "RoleArn", s.roleARN, "RoleSessionName", "job"))
	s.revoke(0)
	made, err := s.store.NewSession(iamtest.Operator, id.UniqueID, *id.Session, time.Hour)
	s.must(err)
	if _, _, ok := s.store.Secret(t.Context(), auth.KeyClaim{AccessKeyID: made.AccessKeyID, SessionToken: made.SessionToken}); ok {
		t.Error("a session that was authorized before a revocation and issued after it is valid")
	}
}

func TestRevocationOfAJobDependsOnNoClock(t *testing.T) {
	s := newRevokingShop(t)
	endAll := func(ahead time.Duration) {
		s.now = s.start.Add(ahead)
		s.must(s.store.EndSessions(t.Context(), iamtest.Operator))
		s.now = s.start
	}
	endAll(365 * 24 * time.Hour)
	for name, end := range map[string]func(time.Duration){"account": endAll, "user": s.revoke} {
		id := s.identityOf(s.session(s.ann, "GetSessionToken"))
		s.store.BindToEpoch(id)
		if s.store.RevokedSince(id, s.start) {
			t.Errorf("%s: an earlier revocation with a fast clock ends a new job", name)
		}
		end(-time.Hour)
		if !s.store.RevokedSince(id, s.start) {
			t.Errorf("%s: a revocation with a slow clock does not end the job", name)
		}
	}
}
