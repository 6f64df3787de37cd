package integration

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// refuses runs a command that must fail with the given AWS error code.
func (a awsCLI) refuses(code string, args ...string) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), time.Minute)
	defer cancel()
	out, err := a.command(ctx, args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "("+code+")") {
		a.t.Errorf("aws %s: %v, want %s\n%s", strings.Join(args, " "), err, code, out)
	}
}

// person creates a user with one policy and returns a CLI that uses the user's access key.
func (a awsCLI) person(name, policy string) awsCLI {
	a.t.Helper()
	a.run("iam", "create-user", "--user-name", name)
	a.run("iam", "put-user-policy", "--user-name", name, "--policy-name", name, "--policy-document", policy)
	keys := strings.Fields(a.run("iam", "create-access-key", "--user-name", name, "--query", "AccessKey.[AccessKeyId,SecretAccessKey]", "--output", "text"))
	if len(keys) != 2 {
		a.t.Fatalf("create-access-key printed %q", keys)
	}
	return a.as(pair{keys[0], keys[1]})
}

// createUser is like awsCLI.person, but does not start the CLI.
func (s *server) createUser(name, policy string) aws.Credentials {
	s.t.Helper()
	s.queryAs(rootCredentials, http.StatusOK, "iam:CreateUser", "UserName", name)
	s.queryAs(rootCredentials, http.StatusOK, "iam:PutUserPolicy", "UserName", name, "PolicyName", name, "PolicyDocument", policy)
	return credentialsIn(s.queryAs(rootCredentials, http.StatusOK, "iam:CreateAccessKey", "UserName", name))
}

// checkS3 sends an S3 request without a body, such as "PUT /bucket/key". It returns an error unless
// the request fails with the given code or, if that is empty, succeeds.
func (s *server) checkS3(caller aws.Credentials, request, code string) error {
	s.t.Helper()
	method, target, _ := strings.Cut(request, " ")
	status, body := s.sendAs(caller, "s3", method, target, "")
	if code == "" && status/100 == 2 || status >= 400 && strings.Contains(body, "<Code>"+code+"</Code>") {
		return nil
	}
	return fmt.Errorf("%s: got %d %s, want %s", request, status, body, cmp.Or(code, "success"))
}

// wantS3 fails the test if checkS3 returns an error.
func (s *server) wantS3(caller aws.Credentials, request, code string) {
	s.t.Helper()
	if err := s.checkS3(caller, request, code); err != nil {
		s.t.Error(err)
	}
}

// credentials returns the credentials that the CLI uses.
func (a awsCLI) credentials() aws.Credentials {
	keys := cmp.Or(a.keys, rootPair)
	return aws.Credentials{AccessKeyID: keys.access, SecretAccessKey: keys.secret, SessionToken: a.token}
}

// The test follows docs/guides/users-and-policies.md: a user who may read one prefix, and a CI key
// that may write but not delete.
func TestUserPoliciesAreEnforced(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	root := newAWS(t, s)
	s.bucket(t, "builds")
	put(t, s.s3(), "builds", "public/notes", nil)
	put(t, s.s3(), "builds", "private/notes", nil)

	const policy = `{"Version":"2012-10-17","Statement":[%s]}`
	key := s.createUser("reader", fmt.Sprintf(policy, `
		{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::builds/public/*"},
		{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::builds","Condition":{"StringLike":{"s3:prefix":"public/*"}}}`))
	reader := root.as(pair{key.AccessKeyID, key.SecretAccessKey})
	reader.run("s3", "cp", "s3://builds/public/notes", "-")
	if list := reader.run("s3", "ls", "s3://builds/public/"); !strings.Contains(list, "notes") {
		t.Errorf("the list of the prefix: %q", list)
	}
	s.wantS3(reader.credentials(), "GET /builds/private/notes", "AccessDenied")
	reader.refuses("AccessDenied", "s3", "ls", "s3://builds/")
	s.wantS3(reader.credentials(), "PUT /builds/public/mine", "AccessDenied")
	reader.refuses("AccessDenied", "iam", "create-access-key")

	ci := root.person("ci", fmt.Sprintf(policy, `{"Effect":"Allow","Action":["s3:PutObject","s3:AbortMultipartUpload"],"Resource":"arn:aws:s3:::builds/*"}`))
	s.wantS3(ci.credentials(), "PUT /builds/ci/1", "")
	s.wantS3(ci.credentials(), "DELETE /builds/ci/1", "AccessDenied")
	s.wantS3(ci.credentials(), "DELETE /builds", "AccessDenied")

	// Deactivating a leaked key takes effect immediately.
	root.run("iam", "update-access-key", "--user-name", "ci", "--access-key-id", ci.keys.access, "--status", "Inactive")
	s.wantS3(ci.credentials(), "PUT /builds/ci/2", "InvalidAccessKeyId")
	root.run("iam", "delete-access-key", "--user-name", "ci", "--access-key-id", ci.keys.access)
	root.run("iam", "delete-user-policy", "--user-name", "ci", "--policy-name", "ci")
	root.run("iam", "delete-user", "--user-name", "ci")
	ci.refuses("InvalidClientTokenId", "iam", "get-user")
}

// A gateway holds no secrets. Nodes create access keys on its behalf and give it derived keys to
// verify signatures.
func TestIAMUsersThroughGateway(t *testing.T) {
	t.Parallel()
	node := newMember(t, "server", 2, nil, "z1")
	node.start()
	gate := newMember(t, "gateway", 0, node, "z2")
	gate.start()
	s := gate.server
	s.bucket(t, "shared")
	ann := s.createUser("ann", `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:PutObject","Resource":"*"}}`)
	write := func(code string) func() error {
		return func() error { return s.checkS3(ann, "PUT /shared/a", code) }
	}
	poll(t, time.Minute, time.Second, "the gateway to accept ann's key", write(""))
	s.wantS3(ann, "DELETE /shared/a", "AccessDenied")
	s.queryAs(rootCredentials, http.StatusOK, "iam:DeleteUserPolicy", "UserName", "ann", "PolicyName", "ann")
	poll(t, time.Minute, time.Second, "the gateway to apply the deletion of the policy", write("AccessDenied"))

	// The gateway has cached each of these credentials when they are revoked.
	setStatus := func(status string) {
		s.queryAs(rootCredentials, http.StatusOK, "iam:UpdateAccessKey", "UserName", "ann", "AccessKeyId", ann.AccessKeyID, "Status", status)
	}
	session := s.sessionOf(ann)
	s.wantS3(session, "PUT /shared/a", "AccessDenied")
	setStatus("Inactive")
	s.wantS3(ann, "PUT /shared/a", "InvalidAccessKeyId")
	s.wantS3(session, "PUT /shared/a", "InvalidToken")
	setStatus("Active")
	s.wantS3(ann, "PUT /shared/a", "AccessDenied")
	s.queryAs(rootCredentials, http.StatusOK, "iam:DeleteAccessKey", "UserName", "ann", "AccessKeyId", ann.AccessKeyID)
	s.wantS3(ann, "PUT /shared/a", "InvalidAccessKeyId")
}
