package server

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/config"
)

const siteSecret = "secretsecretsecretsecret"

// replicationSite is a store whose access keys are the names of its users, padded by accessKeyOf.
type replicationSite struct {
	*stack
	t *testing.T
}

func accessKeyOf(user string) string { return strings.ToUpper(user) + "KEYKEYKEYKEYKEY" }

// newReplicationSites returns a source with the bucket data, whose remote dr has the bucket shared.
// The user ann may do everything, and the others may not read some objects.
func newReplicationSites(t *testing.T) (source, destination replicationSite) {
	open := func() replicationSite {
		return replicationSite{opened(t, func(c *config.Server) {
			c.RootAccessKey, c.RootSecretKey = accessKeyOf("root"), siteSecret
		}, t.TempDir()), t}
	}
	source, destination = open(), open()
	server := httptest.NewServer(destination.handler)
	t.Cleanup(server.Close)
	destination.want(200, "root", "PUT", "/shared", "")
	source.admin(200, "root", "remotes/set", adminapi.RemoteRequest{Name: "dr", URL: server.URL, AccessKey: accessKeyOf("root"), SecretKey: siteSecret})
	const all, hr = `{Effect: Allow, Action: "s3:*", Resource: "*"}`, `"arn:aws:s3:::data/hr/*"`
	state := "buckets: {data: {}}\nusers:\n"
	for name, statements := range map[string]string{
		"ann":    all,
		"denied": all + `, {Effect: Deny, Action: "s3:GetObject", Resource: ` + hr + `}`,
		"except": `{Effect: Allow, Action: "s3:*", NotResource: ` + hr + `}`,
		"tagged": all + `, {Effect: Deny, Action: "s3:GetObject", Resource: ` + hr + `, Condition: {StringEquals: {"s3:ExistingObjectTag/class": secret}}}`,
		"remote": all + `, {Effect: Deny, Action: "s3:GetObject", Resource: ` + hr + `, Condition: {IpAddress: {"aws:SourceIp": 198.51.100.0/24}}}`,
	} {
		state += fmt.Sprintf("  %s: {keys: {%s: 'env:SECRET'}, inline: {p: {Version: 2012-10-17, Statement: [%s]}}}\n", name, accessKeyOf(name), statements)
	}
	applyState(t, source.stack, state, declare.Options{Secrets: func(declare.Reference) (string, error) { return siteSecret, nil }})
	return source, destination
}

// want sends a request as a user, checks its status, and returns its body.
func (s replicationSite) want(status int, user, method, target, body string) string {
	s.t.Helper()
	r := httptest.NewRequest(method, "http://localhost"+target, strings.NewReader(body))
	r.RequestURI = target
	keys := auth.Credentials{AccessKeyID: accessKeyOf(user), Secret: siteSecret}
	region := "us-east-1"
	if strings.Contains(target, "remotes/set") {
		region = "ostraka-secrets"
	}
	mustSucceed(s.t, auth.SignRequest(r, keys, region, "s3", auth.HashPayload([]byte(body)), time.Now()))
	w := httptest.NewRecorder()
	if s.handler.ServeHTTP(w, r); w.Code != status {
		s.t.Fatalf("%s: %s %s %s: got %d %s, want %d", user, method, target, body, w.Code, w.Body, status)
	}
	return w.Body.String()
}

func (s replicationSite) admin(status int, user, path string, request any) string {
	s.t.Helper()
	body, err := json.Marshal(request)
	mustSucceed(s.t, err)
	return s.want(status, user, "POST", adminapi.BasePath+path, string(body))
}

// add adds a rule through the admin API.
func (s replicationSite) add(status int, user, prefix string) {
	s.t.Helper()
	s.admin(status, user, "replication/add", adminapi.ReplicationAddRequest{Bucket: "data", Destination: "dr/shared", Prefix: prefix})
}

// put replaces the rules through the S3 API. A rule is a prefix, optionally followed by a space and
// "disabled", "existing" or "public", which is a tag filter.
func (s replicationSite) put(status int, user string, rules ...string) {
	s.t.Helper()
	doc := ""
	for i, rule := range rules {
		prefix, option, _ := strings.Cut(rule, " ")
		of := func(name, text string) string { return map[string]string{name: text}[option] }
		doc += fmt.Sprintf("<Rule><Priority>%d</Priority><Status>%s</Status><Filter><And><Prefix>%s</Prefix>%s</And></Filter>%s"+
			"<DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>"+
			"<Destination><Bucket>arn:aws:s3:::dr/shared</Bucket></Destination></Rule>",
			i, map[bool]string{false: "Enabled", true: "Disabled"}[option == "disabled"], prefix,
			of("public", "<Tag><Key>class</Key><Value>public</Value></Tag>"),
			of("existing", "<ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication>"))
	}
	s.want(status, user, "PUT", "/data?replication", "<ReplicationConfiguration>"+doc+"</ReplicationConfiguration>")
}

func TestAutomaticGrantFollowsItsRule(t *testing.T) {
	s, _ := newReplicationSites(t)
	grants := func() string { return s.want(200, "root", "GET", adminapi.BasePath+"remotes", "") }
	s.add(200, "root", "b/")
	s.add(403, "ann", "")
	s.add(403, "ann", "a/")
	s.put(403, "ann", "b")
	s.put(403, "ann", "b/", "a/", "b/1")
	s.put(403, "ann", "b/", "a/ disabled")
	s.put(200, "ann", "b/ disabled")
	s.put(200, "ann", "b/ existing", "b/1")
	s.add(200, "root", "c/")
	s.add(200, "ann", "c/1")
	if got := grants(); !strings.Contains(got, `"prefixes"`) || !strings.Contains(got, `"c/"`) {
		t.Errorf("the grant does not list its prefixes: %s", got)
	}
	s.put(200, "ann", "c/")
	s.add(403, "ann", "b/")

	s.want(204, "ann", "DELETE", "/data?replication", "")
	s.add(403, "ann", "c/")
	s.put(403, "ann", "c/")
	if got := grants(); strings.Contains(got, "grants") {
		t.Errorf("the grant outlives its rule: %s", got)
	}

	// An automatic grant does not restart a wider rule whose grant was revoked.
	grant := adminapi.RemoteGrantRequest{Remote: "dr"}
	s.admin(200, "root", "remotes/grant", grant)
	s.add(200, "ann", "")
	s.admin(200, "root", "remotes/revoke", grant)
	s.add(412, "root", "b/")
	s.put(200, "ann", "b/") // Narrowing needs no grant.
	s.add(200, "root", "b/")
}

func TestRuleRequiresReadingItsWholeScope(t *testing.T) {
	s, _ := newReplicationSites(t)
	s.admin(200, "root", "remotes/grant", adminapi.RemoteGrantRequest{Remote: "dr"})
	resync := adminapi.ReplicationRequest{Bucket: "data"}
	for _, user := range []string{"denied", "except", "tagged"} {
		s.want(204, user, "DELETE", "/data?replication", "")
		for _, prefix := range []string{"", "h", "hr/2026"} {
			s.add(403, user, prefix)
			s.put(403, user, prefix)
		}
		s.add(200, user, "public/")
		s.admin(200, user, "replication/resync", resync)

		s.add(200, "remote", "") // The Deny applies only to another network.
		s.admin(403, user, "replication/resync", resync)
		s.add(200, user, "")
		s.put(200, user, "")
		s.put(403, user, " existing")
		s.put(200, user, "hr/")
		s.put(403, user, "h")
		s.put(200, user, "hr/ disabled")
		s.put(403, user, "hr/")
	}
	s.put(200, "tagged", " public")
	s.put(403, "tagged", "")
}

func TestStatusWarnsAboutRulesOfEarlierReleases(t *testing.T) {
	s, _ := newReplicationSites(t)
	s.add(200, "root", "b/")
	b, _ := s.control.Bucket("data")
	mustSucceed(t, s.engine.Objects.ChangeBucketConfig(t.Context(), b, bucket.ReplicationDocument, func(c *bucket.Config) ([]byte, error) {
		return c.WithReplication(&bucket.Replication{Rules: []bucket.ReplicationRule{
			{ID: "narrow", Remote: "dr", Bucket: "shared", Prefix: "b/"}, {ID: "wide", Remote: "dr", Bucket: "shared", Priority: 1},
		}}), nil
	}))
	s.storeGrantOfEarlierRelease(`["","b/"]`)
	wantWarnings := func(user string, want int) {
		t.Helper()
		var list adminapi.ReplicationList
		mustSucceed(t, json.Unmarshal([]byte(s.want(200, user, "GET", adminapi.BasePath+"replication?bucket=data", "")), &list))
		got := list.Buckets[0]
		if len(got.Rules[0].Warnings) != 0 || len(got.Rules[1].Warnings) != want || got.Destinations[0].Error != "" {
			t.Errorf("%s: got %+v, want running rules and %d warnings about the wide one", user, got, want)
		}
	}
	wantWarnings("root", 2)
	s.add(200, "denied", "")
	wantWarnings("ann", 2)
	s.add(200, "root", "")
	wantWarnings("root", 0)
}

func TestPruningARemoteDoesNotGrantTheRemainingRules(t *testing.T) {
	t.Parallel()
	s, other := newReplicationSites(t)
	onlyDR := "remotes: {dr: {url: '" + s.addRemote("dr", other) + "', access-key: " + accessKeyOf("root") + "}}"
	s.addRemote("added", other)
	first := strings.Replace(replicationRule("own", "dr/shared"), "{", "{Priority: 1, ", 1)
	second := strings.Replace(replicationRule("added", "added/shared"), "{", "{Priority: 2, ", 1)
	rules := first + ", " + second
	applyState(t, s.stack, "buckets: {data: {versioning: enabled, replication: {Rules: ["+rules+"]}}}", declare.Options{})
	s.admin(200, "root", "remotes/revoke", adminapi.RemoteGrantRequest{Remote: "dr"})

	if report := s.applyAndPrune(onlyDR); report.Failed > 0 {
		t.Fatalf("some changes failed: %v", report.Changes)
	}
	b, _ := s.control.State().Bucket("data")
	if got := b.Config.Replication().Destinations(); len(got) != 1 || got[0] != "dr/shared" {
		t.Fatalf("the destinations are %q, want only dr/shared", got)
	}
	if got := s.want(200, "root", "GET", adminapi.BasePath+"remotes", ""); strings.Contains(got, "grants") {
		t.Errorf("the revoked rule has a grant again: %s", got)
	}
}

func TestRuleThatCannotBeStoredDoesNotRestartARevokedRule(t *testing.T) {
	t.Parallel()
	s, _ := newReplicationSites(t)
	s.add(200, "root", "b/")
	s.admin(200, "root", "remotes/revoke", adminapi.RemoteGrantRequest{Remote: "dr"})
	// The bucket has the maximum number of rules.
	rules := []bucket.ReplicationRule{}
	for i := range bucket.MaxReplicationRules {
		rules = append(rules, bucket.ReplicationRule{ID: fmt.Sprint(i), Priority: i, Remote: "dr", Bucket: "shared", Prefix: fmt.Sprint("b/", i)})
	}
	b, _ := s.control.Bucket("data")
	mustSucceed(t, s.engine.Objects.ChangeBucketConfig(t.Context(), b, bucket.ReplicationDocument, func(c *bucket.Config) ([]byte, error) {
		return c.WithReplication(&bucket.Replication{Rules: rules}), nil
	}))

	s.add(400, "root", "b/")
	if got := s.want(200, "root", "GET", adminapi.BasePath+"remotes", ""); strings.Contains(got, "grants") {
		t.Errorf("the revoked rules have a grant again: %.300s", got)
	}
}
