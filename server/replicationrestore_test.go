package server

import (
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/recovery/backup"
)

// stagedState returns the state that the site would have after the first step of enabling versioning.
func (s replicationSite) stagedState() *cluster.State {
	state := s.control.State()
	b, _ := state.Bucket("data")
	staged := b.Config.WithStagedReplication(b.Config.Replication().ForVersionedBucket())
	b.Config = b.Config.With(bucket.ReplicationDocument, staged)
	return state.Rewrite([]bucket.Bucket{b}, slices.Collect(state.AllDocuments()))
}

func TestRestoreKeepsStagedReplicationRules(t *testing.T) {
	source, _ := newReplicationSites(t)
	source.add(200, "root", "")
	saved := backup.Backup{State: source.stagedState()}
	saved.State = saved.State.Rewrite(saved.State.Buckets(), nil)

	_, err := saved.Restore(t.Context(), source.control, saved.Operator, backup.Options{Overwrite: true})
	mustSucceed(t, err)
	b, _ := source.control.State().Bucket("data")
	if b.Versioning != bucket.Enabled || b.Config.Replication().EnabledRule("dr/shared") == nil {
		t.Errorf("got versioning %v and the rules %s", b.Versioning, b.Config.Document(bucket.ReplicationDocument))
	}
}

func TestRestorePausesStagedReplicationRulesIfRemotesAreOutdated(t *testing.T) {
	source, destination := newReplicationSites(t)
	source.add(200, "root", "")
	saved := source.stagedState()
	other := httptest.NewServer(destination.handler)
	t.Cleanup(other.Close)
	source.admin(200, "root", "remotes/set", adminapi.RemoteRequest{Name: "other", URL: other.URL, AccessKey: accessKeyOf("root"), SecretKey: siteSecret})

	keys, err := source.keys.MasterKeys()
	mustSucceed(t, err)
	composed, err := backup.Compose(backup.Inputs{Keys: keys, Backup: saved, Files: []*backup.Recovery{backup.Extract(source.stagedState())}})
	mustSucceed(t, err)
	b, _ := composed.State.Bucket("data")
	if got, want := b.Config.Paused(), "the restored remotes may be outdated"; got != want {
		t.Errorf("got the reason %q, want %q", got, want)
	}
}
