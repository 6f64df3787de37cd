package integration

import (
	"strings"
	"testing"
)

// The test makes the calls that Terraform's AWS provider makes to create, update and destroy
// aws_iam_policy, aws_iam_role and aws_iam_role_policy_attachment. At each step, a session of the
// role has the permissions of the policy's default version.
func TestRolesAndPoliciesAsTerraformManagesThem(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	root := newAWS(t, s)
	value := func(query string, args ...string) string {
		t.Helper()
		return strings.TrimSpace(root.run(append(args, "--query", query, "--output", "text")...))
	}
	expect := func(what, got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
	allows := func(action string) string {
		return `{"Statement":[{"Action":"` + action + `","Effect":"Allow","Resource":"*"}],"Version":"2012-10-17"}`
	}
	s.bucket(t, "site")
	put(t, s.s3(), "site", "index.html", nil)
	key := s.createUser("ci", allows("sts:AssumeRole"))
	ci := root.as(pair{key.AccessKeyID, key.SecretAccessKey})
	user := value("User.Arn", "iam", "get-user", "--user-name", "ci")
	trust := `{"Statement":[{"Action":"sts:AssumeRole","Effect":"Allow","Principal":{"AWS":"` + user + `"}}],"Version":"2012-10-17"}`

	// Create.
	policy := value("Policy.Arn", "iam", "create-policy", "--policy-name", "deploy", "--path", "/", "--description", "", "--policy-document", allows("s3:GetObject"))
	expect("the version in force", value("Policy.DefaultVersionId", "iam", "get-policy", "--policy-arn", policy), "v1")
	expect("its text", value("PolicyVersion.Document.Statement[0].Action", "iam", "get-policy-version", "--policy-arn", policy, "--version-id", "v1"), "s3:GetObject")
	role := value("Role.Arn", "iam", "create-role", "--role-name", "deploy", "--path", "/", "--max-session-duration", "3600", "--assume-role-policy-document", trust, "--tags", "Key=team,Value=web")
	expect("the role", value("Role.[RoleName,MaxSessionDuration,AssumeRolePolicyDocument.Statement[0].Principal.AWS,Tags[0].Value]", "iam", "get-role", "--role-name", "deploy"),
		"deploy\t3600\t"+user+"\tweb")
	root.run("iam", "attach-role-policy", "--role-name", "deploy", "--policy-arn", policy)
	expect("attached", value("AttachedPolicies[].PolicyArn", "iam", "list-attached-role-policies", "--role-name", "deploy"), policy)
	expect("inline", value("PolicyNames", "iam", "list-role-policies", "--role-name", "deploy"), "")

	session := strings.Fields(strings.TrimSpace(ci.run("sts", "assume-role", "--role-arn", role, "--role-session-name", "site",
		"--query", "Credentials.[AccessKeyId,SecretAccessKey,SessionToken]", "--output", "text")))
	if len(session) != 3 {
		t.Fatalf("assume-role printed %q", session)
	}
	deploys := root.as(pair{session[0], session[1]})
	deploys.token = session[2]
	deploys.run("s3", "cp", "s3://site/index.html", "-")
	s.wantS3(deploys.credentials(), "PUT /site/new", "AccessDenied")

	// Update.
	version := value("PolicyVersion.VersionId", "iam", "create-policy-version", "--policy-arn", policy, "--policy-document", allows("s3:PutObject"), "--no-set-as-default")
	s.wantS3(deploys.credentials(), "PUT /site/new", "AccessDenied")
	root.run("iam", "set-default-policy-version", "--policy-arn", policy, "--version-id", version)
	s.wantS3(deploys.credentials(), "PUT /site/new", "")
	root.run("iam", "update-assume-role-policy", "--role-name", "deploy", "--policy-document", trust)
	root.run("iam", "update-role-description", "--role-name", "deploy", "--description", "puts the site online")
	root.run("iam", "update-role", "--role-name", "deploy", "--max-session-duration", "7200")
	expect("the changed role", value("Role.[Description,MaxSessionDuration]", "iam", "get-role", "--role-name", "deploy"), "puts the site online\t7200")

	// Destroy.
	root.refuses("DeleteConflict", "iam", "delete-role", "--role-name", "deploy")
	root.refuses("DeleteConflict", "iam", "delete-policy", "--policy-arn", policy)
	root.run("iam", "detach-role-policy", "--role-name", "deploy", "--policy-arn", policy)
	expect("instance profiles", value("InstanceProfiles", "iam", "list-instance-profiles-for-role", "--role-name", "deploy"), "")
	root.run("iam", "delete-role", "--role-name", "deploy")
	expect("versions", value("Versions[].VersionId", "iam", "list-policy-versions", "--policy-arn", policy), version+"\tv1")
	root.run("iam", "delete-policy-version", "--policy-arn", policy, "--version-id", "v1")
	root.run("iam", "delete-policy", "--policy-arn", policy)
	root.refuses("NoSuchEntity", "iam", "get-policy", "--policy-arn", policy)
	root.refuses("NoSuchEntity", "iam", "get-role", "--role-name", "deploy")
	s.wantS3(deploys.credentials(), "PUT /site/new", "InvalidToken")
}
