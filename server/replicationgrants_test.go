package server

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/recovery/backup"
	"github.com/ostraka/ostraka/recovery/stateexport"
)

var accountGrant = adminapi.RemoteGrantRequest{Remote: "dr"}

// wantSendable checks which of the keys a/1, b/1, b/2 and c/1 the bucket data may send.
func (s replicationSite) wantSendable(when string, want ...string) {
	s.t.Helper()
	b, _ := s.control.State().Bucket("data")
	got := slices.DeleteFunc([]string{"a/1", "b/1", "b/2", "c/1"}, func(key string) bool {
		return remote.Grants{Env: s.env}.Check(&b, "dr", "shared", key) != nil
	})
	if !slices.Equal(got, want) {
		s.t.Errorf("%s, the bucket may send %q, want %q", when, got, want)
	}
}

// revokeAccountGrant applies a state file that revokes the account's grant, but no automatic grant.
func (s replicationSite) revokeAccountGrant() {
	s.t.Helper()
	dr := s.declare.Remotes.List()[0]
	applyState(s.t, s.stack, "remotes: {dr: {url: '"+dr.URL+"', access-key: "+dr.AccessKey+", grants: {}}}", declare.Options{})
}

// grantOfEarlierRelease returns the stored grant in the format of release 0.8.0.
func (s replicationSite) grantOfEarlierRelease() cluster.Document {
	d, _ := s.control.State().Document("remote-grants", s.env.Operator.ID+"/dr")
	d.Value = regexp.MustCompile(`,"prefixes":\[[^]]*\]`).ReplaceAll(d.Value, nil)
	return d
}

// storeGrantOfEarlierRelease removes the prefixes from the stored grant, and waits until the leader has
// stored the given ones.
func (s replicationSite) storeGrantOfEarlierRelease(wantPrefixes string) {
	s.t.Helper()
	earlier, err := s.control.PutDocument(s.t.Context(), s.grantOfEarlierRelease())
	mustSucceed(s.t, err)
	awaitCondition(s.t, "the upgrade of the grant", func() bool {
		d, _ := s.control.State().Document(earlier.Collection, earlier.Key)
		return strings.Contains(string(d.Value), `"prefixes":`+wantPrefixes)
	})
}

func TestAutomaticGrantDoesNotCoverAWidenedRule(t *testing.T) {
	t.Parallel()
	s, _ := newReplicationSites(t)
	s.add(200, "root", "b/")
	s.admin(200, "root", "remotes/grant", accountGrant)
	s.put(200, "ann", "b/", "a/")
	s.revokeAccountGrant()
	s.wantSendable("after the revocation", "b/1", "b/2")

	var list adminapi.ReplicationList
	mustSucceed(t, json.Unmarshal([]byte(s.want(200, "root", "GET", adminapi.BasePath+"replication?bucket=data", "")), &list))
	if got := list.Buckets[0].Destinations[0].Error; !strings.Contains(got, "outside the granted prefixes") {
		t.Errorf("the status has the error %q, want the missing grant of the second rule", got)
	}

	s.add(200, "root", "a/")
	s.wantSendable("after an operator has added the rule", "a/1", "b/1", "b/2")
	s.put(200, "ann", "b/1")
	s.wantSendable("after the rules were narrowed", "b/1")

	// A prefix whose rule was removed does not return with the rule.
	s.admin(200, "root", "remotes/grant", accountGrant)
	s.put(200, "ann", "a/", "b/1")
	s.revokeAccountGrant()
	s.wantSendable("after a removed rule has returned", "b/1")
}

func TestRestoredAutomaticGrantDoesNotCoverAWidenedRule(t *testing.T) {
	t.Parallel()
	s, _ := newReplicationSites(t)
	s.add(200, "root", "b/")
	current, err := s.backups().BackUp(t.Context())
	mustSucceed(t, err)
	earlier, err := backup.Parse([]byte(current))
	mustSucceed(t, err)
	documents := append(slices.Collect(earlier.State.AllDocuments()), s.grantOfEarlierRelease())
	earlier.State = earlier.State.Rewrite(earlier.State.Buckets(), documents)

	for release, file := range map[string]string{"this release": current, "0.8.0": string(earlier.Encode())} {
		s.admin(200, "root", "remotes/grant", accountGrant)
		s.put(200, "ann", "")
		s.admin(200, "root", "remotes/revoke", accountGrant)
		s.wantSendable("after the revocation")

		_, err := s.backups().Restore(t.Context(), &adminapi.RestoreRequest{Backup: file})
		mustSucceed(t, err)
		s.wantSendable("after restoring a backup of "+release, "b/1", "b/2")
	}

	// A restore stores the settings of a new bucket in another form.
	s.want(204, "root", "DELETE", "/data", "")
	_, err = s.backups().Restore(t.Context(), &adminapi.RestoreRequest{Backup: current})
	mustSucceed(t, err)
	s.wantSendable("after restoring the bucket", "b/1", "b/2")
	s.add(200, "root", "c/")
	s.wantSendable("after adding a rule to the restored bucket", "b/1", "b/2", "c/1")
	s.admin(200, "root", "replication/remove", adminapi.ReplicationRemoveRequest{Bucket: "data", Force: true})
	s.wantSendable("after removing the rules")
}

func TestExistingAutomaticGrantTakesThePrefixesOfItsRules(t *testing.T) {
	t.Parallel()
	s, _ := newReplicationSites(t)
	s.add(200, "root", "b/")
	s.add(200, "root", "c/")
	s.admin(200, "root", "remotes/grant", accountGrant)
	s.storeGrantOfEarlierRelease(`["b/","c/"]`)

	s.put(200, "ann", "")
	s.revokeAccountGrant()
	s.wantSendable("after the revocation", "b/1", "b/2", "c/1")
}

func TestGrantedRuleFencesTheDrives(t *testing.T) {
	t.Parallel()
	s, _ := newReplicationSites(t)
	drive := s.drives.Open()[0]
	before := drive.FenceCount()
	s.add(200, "root", "b/")
	if got := drive.FenceCount(); got != before+1 {
		t.Errorf("the drive has %d fences, want %d", got, before+1)
	}
}

func TestExportedBackupDeclaresRemotesAndRules(t *testing.T) {
	t.Parallel()
	s, _ := newReplicationSites(t)
	s.add(200, "root", "b/")
	s.admin(200, "root", "remotes/grant", adminapi.RemoteGrantRequest{Remote: "dr", Buckets: []string{"team-*"}})
	const spacedSecret = " a secret with spaces "
	spaced := func(declare.Reference) (string, error) { return spacedSecret, nil }
	applyState(t, s.stack, "users: {bob: {keys: {BOBSKEY: 'env:SECRET'}}}", declare.Options{Secrets: spaced})
	file, err := s.backups().BackUp(t.Context())
	mustSucceed(t, err)
	saved, err := backup.Parse([]byte(file))
	mustSucceed(t, err)

	archive, err := stateexport.Export(t.Context(), saved)
	mustSucceed(t, err)
	for _, want := range []string{"arn:aws:s3:::dr/shared", "team-*", "env:SECRET_BOBSKEY"} {
		if !strings.Contains(string(archive.State), want) {
			t.Errorf("the state file does not contain %q:\n%s", want, archive.State)
		}
	}
	if len(archive.Problems) != 1 || archive.Secrets["BOBSKEY"] != spacedSecret {
		t.Errorf("got the problems %q and the secret %q, want the exact secret with a report", archive.Problems, archive.Secrets["BOBSKEY"])
	}
}
