package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// declareAnn applies a state in which the user ann has the access key "annkey" and a service account. It
// returns the access key.
func (s *server) declareAnn(secret string) aws.Credentials {
	s.t.Helper()
	dir := s.t.TempDir()
	state := strings.ReplaceAll(`
users:
  ann:
    policies: [everything]
    keys:
      annkey: {secret: "file:DIR/key"}
      annjob:
        secret: file:DIR/job
        service-account:
          policy: {Version: "2012-10-17", Statement: [{Effect: Allow, Action: "s3:*", Resource: ["arn:aws:s3:::data", "arn:aws:s3:::data/*"]}]}
policies:
  everything:
    document: {Version: "2012-10-17", Statement: [{Effect: Allow, Action: ["s3:*", "sts:*"], Resource: "*"}]}
`, "DIR", dir)
	for name, text := range map[string]string{"state.yaml": state, "key": secret, "job": annsJob.SecretAccessKey} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			s.t.Fatal(err)
		}
	}
	s.adminExit(0, "apply", filepath.Join(dir, "state.yaml"))
	return aws.Credentials{AccessKeyID: "annkey", SecretAccessKey: secret}
}

var annsJob = aws.Credentials{AccessKeyID: "annjob", SecretAccessKey: "the secret of the job"}

func (s *server) sessionOf(who aws.Credentials) aws.Credentials {
	s.t.Helper()
	return credentialsIn(s.queryAs(who, http.StatusOK, "sts:GetSessionToken"))
}

// expectCredentials checks that each server accepts or rejects the credentials. The servers may need a
// moment to receive a change.
func expectCredentials(t *testing.T, what string, valid bool, who aws.Credentials, servers ...*server) {
	t.Helper()
	for i, s := range servers {
		poll(t, 30*time.Second, 50*time.Millisecond, fmt.Sprintf("server %d to treat %s as valid=%v", i, what, valid), func() error {
			status, body := s.sendAs(who, "s3", http.MethodGet, "/", "")
			if valid && status == http.StatusOK || !valid && strings.Contains(body, "InvalidToken") {
				return nil
			}
			return fmt.Errorf("%d %s", status, body)
		})
	}
}

// finishRewind starts a rewind, and returns its status once it has succeeded.
func (s *server) finishRewind(who aws.Credentials, bucket, to string) (status string) {
	s.t.Helper()
	s.rewindAs(who, http.StatusOK, "/start", `{"bucket": "`+bucket+`", "to": "`+to+`"}`)
	var got struct{ Rewind rewindStatus }
	poll(s.t, 2*time.Minute, 20*time.Millisecond, "the end of the rewind", func() error {
		status = s.rewindAs(who, http.StatusOK, "?bucket="+bucket, "")
		if json.Unmarshal([]byte(status), &got) != nil || got.Rewind.State == "running" {
			return errors.New(status)
		}
		return nil
	})
	if got.Rewind.State != "done" {
		s.t.Fatalf("the rewind did not succeed: %s", status)
	}
	return status
}

func TestRootSessionsEndWithTheConfiguredSecret(t *testing.T) {
	t.Parallel()
	s := newServer(t, 1)
	s.runs(previousRelease.binary(t))
	s.start()
	restart := func(root aws.Credentials) {
		s.stop(time.Minute)
		s.runs("")
		s.env = append(s.env, "OSTRAKA_ROOT_ACCESS_KEY="+root.AccessKeyID, "OSTRAKA_ROOT_SECRET_KEY="+root.SecretAccessKey)
		s.start()
	}
	released, user := s.sessionOf(rootCredentials), s.sessionOf(s.declareAnn("the first secret"))
	restart(rootCredentials)
	current := s.sessionOf(rootCredentials)
	s.adminExit(0, "cluster", "finalize")
	s.adminExit(0, "keys", "rotate", "--master")
	restart(rootCredentials)
	expectCredentials(t, "the release's session", true, released, s)
	expectCredentials(t, "a session from before the master key rotation", true, current, s)

	second := aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: "another-secret-of-root"}
	for _, root := range []aws.Credentials{second, rootCredentials, {AccessKeyID: "anotherroot", SecretAccessKey: secretKey}} {
		restart(root)
		expectCredentials(t, "the release's session", false, released, s)
		expectCredentials(t, "a session of the previous keys", false, current, s)
		current = s.sessionOf(root)
		expectCredentials(t, "a session of the new keys", true, current, s)
		expectCredentials(t, "a user's session", true, user, s)
	}
}

// The cluster has an upgraded leader, an upgraded gateway, and a node of the previous release.
func TestSessionsAndRewindsInAMixedCluster(t *testing.T) {
	t.Parallel()
	release := previousRelease.binary(t)
	first := newMember(t, "server", 1, nil, "z1")
	first.runs(release)
	first.start()
	ann := first.declareAnn("the first secret")
	released := first.sessionOf(ann)
	first.stop(time.Minute)
	first.runs("")
	first.start()
	second, third := newMember(t, "server", 1, first, "z2"), newMember(t, "gateway", 0, first, "z3")
	second.runs(release)
	second.start()
	third.start()
	upgraded, old, gateway := first.server, second.server, third.server

	t.Log("sessions")
	role := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"*"}}]}`
	_, arn, _ := strings.Cut(upgraded.queryAs(rootCredentials, http.StatusOK, "iam:CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", role), "<Arn>")
	arn, _, _ = strings.Cut(arn, "<")
	upgraded.queryAs(rootCredentials, http.StatusOK, "iam:PutRolePolicy", "RoleName", "r", "PolicyName", "p",
		"PolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}`)
	sessions := map[string]aws.Credentials{
		"the release's session": released, "a new session": gateway.sessionOf(ann),
		"a role session": credentialsIn(upgraded.queryAs(ann, http.StatusOK, "sts:AssumeRole", "RoleArn", arn, "RoleSessionName", "job")),
	}
	upgraded.declareAnn(ann.SecretAccessKey)
	for name, session := range sessions {
		expectCredentials(t, name, true, session, upgraded, old)
	}
	listening := upgraded.sessionOf(ann)
	expectCredentials(t, "a session", true, listening, gateway)
	listener, status := gateway.listen(t, listening, "")
	if listener == nil {
		t.Fatalf("listening: status %d", status)
	}
	ann = upgraded.declareAnn("the second secret")
	for name, session := range sessions {
		expectCredentials(t, name, false, session, upgraded, gateway)
	}
	listener.expect("AccessDenied")
	session := upgraded.sessionOf(ann)
	expectCredentials(t, "a session of the second secret", true, session, upgraded, old)
	old.declareAnn("a secret that the old node sets")
	expectCredentials(t, "a session of the second secret", false, session, upgraded, gateway)

	t.Log("a service account")
	c := newImportClient(t, gateway.addr, accessKey, secretKey)
	c.bucket("data", true, false)
	c.put("data", "key", "good")
	before := timeNow()
	c.put("data", "key", "bad")
	gateway.finishRewind(annsJob, "data", before)
	c.wantData("data", "key", "", "good")
	gateway.queryAs(annsJob, http.StatusForbidden, "sts:GetSessionToken")

	t.Log("a tenant at its limit")
	x := upgraded.tenant("research")
	owner := aws.Credentials{AccessKeyID: x.Access, SecretAccessKey: x.Secret}
	c = newImportClient(t, gateway.addr, x.Access, x.Secret)
	c.bucket("results", true, false)
	c.put("results", "key", "good")
	before = timeNow()
	c.put("results", "key", "bad")
	c.put("results", strings.Repeat("k", 1000), "new")
	used := func() int {
		var limits struct {
			Accounts []struct {
				Name string
				Used int `json:"used_bytes"`
			}
		}
		if err := json.Unmarshal([]byte(upgraded.adminExit(0, "account", "limits", "list", "--json")), &limits); err != nil {
			t.Fatal(err)
		}
		return limits.Accounts[1].Used
	}
	outsider := credentialsIn(gateway.queryAs(owner, http.StatusOK, "sts:GetFederationToken", "Name", "guest"))
	for _, s := range []*server{upgraded, gateway} {
		s.rewindAs(outsider, http.StatusForbidden, "?bucket=results", "")
		s.rewindAs(outsider, http.StatusForbidden, "/cancel", `{"bucket": "results"}`)
	}
	empty := used()
	upgraded.adminExit(0, "account", "limits", "set", "research", "--bytes", fmt.Sprint(empty))
	gateway.finishRewind(owner, "results", before)
	c.wantData("results", "key", "", "good")
	if growth := used() - empty; growth < 300 || growth > 1000 {
		t.Errorf("the tenant is charged %d bytes for its rewind, want a record without the long key", growth)
	}
	poll(t, time.Minute, 50*time.Millisecond, "the old node to read the record", func() error {
		if status := old.rewindAs(owner, http.StatusOK, "?bucket=results", ""); !strings.Contains(status, `"done"`) {
			return errors.New(status)
		}
		return nil
	})
}
