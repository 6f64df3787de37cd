package server

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/policy"
	"github.com/ostraka/ostraka/recovery/backup"
)

// fixedDocuments is an iam.Documents that reads from one state.
type fixedDocuments struct {
	*clustertest.Documents
	state *cluster.State
}

func (d fixedDocuments) Snapshot() iam.Snapshot { return d.state }

func TestRestoredControlPlaneRevivesNoSession(t *testing.T) {
	ctx := t.Context()
	s := opened(t, func(*config.Server) {}, t.TempDir())
	operator := s.iam.Operator()
	tenant, err := s.iam.CreateAccount(ctx, "tenant")
	mustSucceed(t, err)
	keys, err := s.keys.MasterKeys()
	mustSucceed(t, err)

	signIn := func(store *iam.Store, account string) iam.Credentials {
		c, err := store.NewSession(account, "", auth.Session{Type: policy.Root}, time.Hour)
		mustSucceed(t, err)
		return c
	}
	isValid := func(store *iam.Store, c iam.Credentials) bool {
		_, _, ok := store.Secret(ctx, auth.KeyClaim{AccessKeyID: c.AccessKeyID, SessionToken: c.SessionToken})
		return ok
	}
	storeOf := func(state *cluster.State) *iam.Store {
		return s.iam.WithDocuments(fixedDocuments{state: state})
	}

	saved := s.control.State()
	sessions := map[string]iam.Credentials{}
	for _, account := range []string{operator.ID, tenant.ID} {
		sessions[account] = signIn(s.iam, account)
		mustSucceed(t, s.iam.EndSessions(ctx, account))
		if !isValid(storeOf(saved), sessions[account]) {
			t.Fatalf("account %s: the backup rejects the session, so the test shows nothing", account)
		}
	}

	restores := map[string]*cluster.State{}
	for name, in := range map[string]backup.Inputs{
		"from a backup":        {Keys: keys, Backup: saved},
		"from a recovery file": {Keys: keys, Files: []*backup.Recovery{backup.Extract(saved)}},
	} {
		composed, err := backup.Compose(in)
		mustSucceed(t, err)
		restores[name] = composed.State
	}
	restores["by a repair"], err = backup.AsRestored(saved)
	mustSucceed(t, err)

	for name, state := range restores {
		restored := storeOf(state)
		for account, revoked := range sessions {
			if isValid(restored, revoked) {
				t.Errorf("restored %s: the revoked session of account %s is valid again", name, account)
			}
			if !isValid(restored, signIn(restored, account)) {
				t.Errorf("restored %s: a new session of account %s is rejected", name, account)
			}
		}
	}
}
