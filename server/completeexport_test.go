package server

import (
	"encoding/json"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/declare"
)

func (s replicationSite) exportComplete() string {
	s.t.Helper()
	var state adminapi.StateFile
	mustSucceed(s.t, json.Unmarshal([]byte(s.want(200, "root", "GET", adminapi.BasePath+"state?complete=true", "")), &state))
	return state.File
}

// applyAndPrune applies a file like `ostraka admin apply --prune`, and checks that the dry run predicts
// the result.
func (s replicationSite) applyAndPrune(file string) *declare.Report {
	s.t.Helper()
	state, err := declare.Parse([]byte(file))
	mustSucceed(s.t, err)
	apply := func(o declare.Options) *declare.Report {
		o.Secrets = declare.SecretsIn(nil)
		report, err := s.declare.Apply(s.t.Context(), state, o)
		mustSucceed(s.t, err)
		return report
	}
	var remove []string
	for _, x := range apply(declare.Options{DryRun: true, Prune: true}).Removals {
		if x.Stays == "" {
			remove = append(remove, x.Thing)
		}
	}
	planned := apply(declare.Options{DryRun: true, Remove: remove})
	applied := apply(declare.Options{Remove: remove})
	if !slices.Equal(planned.Changes, applied.Changes) {
		s.t.Errorf("the dry run reported %v, and the real run %v", planned.Changes, applied.Changes)
	}
	return applied
}

// addRemote registers another address of a store as a remote, and returns that address.
func (s replicationSite) addRemote(name string, store replicationSite) string {
	server := httptest.NewServer(store.handler)
	s.t.Cleanup(server.Close)
	s.admin(200, "root", "remotes/set", adminapi.RemoteRequest{Name: name, URL: server.URL, AccessKey: accessKeyOf("root"), SecretKey: siteSecret})
	return server.URL
}

func replicationRule(id, destination string) string {
	return "{ID: " + id + ", Status: Enabled, Filter: {}, DeleteMarkerReplication: {Status: Disabled}, " +
		"Destination: {Bucket: 'arn:aws:s3:::" + destination + "'}}"
}

func TestCompleteExportRemovesRemotesGrantsAndLimits(t *testing.T) {
	t.Parallel()
	s, other := newReplicationSites(t)
	own := replicationRule("own", "dr/shared")
	applyState(t, s.stack, "accounts: {tenant: {account-limits: {buckets: 5}}}\n"+
		"buckets: {data: {versioning: enabled, replication: {Rules: ["+own+"]}}}", declare.Options{})
	s.admin(200, "root", "remotes/grant", adminapi.RemoteGrantRequest{Remote: "dr", Account: "tenant", Buckets: []string{"team-*"}})
	saved := s.exportComplete()

	s.addRemote("added", other)
	s.admin(200, "root", "remotes/grant", adminapi.RemoteGrantRequest{Remote: "dr"})
	s.admin(200, "root", "remotes/grant", adminapi.RemoteGrantRequest{Remote: "dr", Account: "tenant"})
	added := replicationRule("added", "added/shared")
	applyState(t, s.stack, `
rate-limit: {requests: 100000}
account-limits: {buckets: 1}
users: {ann: {rate-limit: {requests: 1}}}
notification-targets: {added: {url: 'http://127.0.0.1:9/'}}
accounts: {tenant: {account-limits: none, quota: 1KiB}}
buckets:
  data: {rate-limit: {requests: 1}, replication: {Rules: [`+added+`]}}
  full: {versioning: enabled, replication: {Rules: [`+added+`]}}
`, declare.Options{})
	s.want(200, "root", "PUT", "/full/key", "data")
	s.admin(200, "root", "imports/start", adminapi.ImportRequest{Remote: "added", Buckets: []string{"shared"}, SkipIdentities: new(true)})

	if report := s.applyAndPrune(saved); report.Failed > 0 {
		t.Fatalf("some changes failed: %v", report.Changes)
	}
	if b, _ := s.control.State().Bucket("full"); b.Config.Replication() != nil {
		t.Error("the undeclared bucket still replicates to the removed remote")
	}
	// The time differs, and the undeclared buckets may stay.
	variable := regexp.MustCompile(`(?m)^complete-as-of: .*\n|^  (full|shared):\n(    .*\n)*`)
	if got, want := variable.ReplaceAllString(s.exportComplete(), ""), variable.ReplaceAllString(saved, ""); got != want {
		t.Errorf("the state is\n%s\nwant\n%s", got, want)
	}
}

func TestCompleteExportNeverReplicatesToAChangedRemote(t *testing.T) {
	t.Parallel()
	s, other := newReplicationSites(t)
	applyState(t, s.stack, "buckets: {data: {versioning: enabled, replication: {Rules: ["+replicationRule("own", "dr/shared")+"]}}}", declare.Options{})
	saved := s.exportComplete()
	s.want(204, "root", "DELETE", "/data?replication", "")
	url := s.addRemote("dr", other)

	report := s.applyAndPrune(saved)
	if report.Failed != 2 || !strings.Contains(report.Changes[0].Error, "its URL has been changed to "+url) {
		t.Errorf("the changes are %v, want failures for the remote and the rule", report.Changes)
	}
	if file := s.exportComplete(); !strings.Contains(file, "replication: none") || !strings.Contains(file, "remotes: {}") {
		t.Errorf("the rule or the remote exists:\n%s", file)
	}
	s.want(400, "root", "GET", adminapi.BasePath+"state?complete=yes", "")
}
