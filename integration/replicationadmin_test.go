package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// TestReplicationGuideAsWritten sets up two sites, fails over, loses the first site, and fails back.
func TestReplicationGuideAsWritten(t *testing.T) {
	t.Parallel()
	a, b := start(t, 1), start(t, 1)
	atA, atB := newImportClient(t, a.addr, accessKey, secretKey), newImportClient(t, b.addr, accessKey, secretKey)
	run := func(page, from, to string) string {
		t.Helper()
		setup := fmt.Sprintf("export PATH=$PWD/bin:$PATH OSTRAKA_ACCESS_KEY=%s OSTRAKA_SECRET_KEY=%s; A=%s; B=%s\n",
			accessKey, secretKey, a.url(), b.url())
		setup += fmt.Sprintf("cp '%s' a-credentials; cp a-credentials b-credentials\n", credentialsFile(t, accessKey, secretKey))
		return follow(t, setup+commandsOf(t, "docs/guides/"+page+".md", from, to))
	}
	atA.bucket("photos", true, false)
	atB.bucket("photos", true, false)
	first := atA.put("photos", "old", "stored before the rule")
	run("replication", "Two-way replication", "Replicating to other S3 stores")
	atA.put("photos", "old", "overwritten")
	atA.put("photos", "deleted", "data")
	atA.remove("photos", "deleted", "")
	run("failover", "Failover", "Reversing one-way replication")
	wantSameVersions(t, atA.versions("photos"), atB.versions("photos"))

	a.kill()
	second := atB.put("photos", "new", "written during the outage")
	address := a.addr
	a = newServer(t, 1)
	a.addr = address
	a.start()
	atA = newImportClient(t, a.addr, accessKey, secretKey)
	atA.bucket("photos", true, false)
	run("failover", "Rebuilding a lost site", "Failback")
	wantText(t, run("failover", "Failback", "Failover to a mirror"), "no differences in 5 versions")
	atA.wantData("photos", "old", first, "stored before the rule")
	atA.wantData("photos", "new", second, "written during the outage")

	// The deletion of a version is reported separately. A missing current version is a difference.
	atA.remove("photos", "old", first)
	wantText(t, a.adminExit(0, "compare", "b/photos", "photos"), "excluded", "only at the remote")
	wantText(t, b.adminExit(0, "compare", "a/photos", "photos"), "excluded", "noncurrent")
	a.adminExit(3, "compare", "b/photos", "photos", "--exact")
	a.adminExit(0, "compare", "b/photos", "photos", "--current")

	// After its newest version is deleted at one site, the sites serve different data for a key.
	third := atA.put("photos", "new", "WRITTEN DURING THE OUTAGE")
	a.adminExit(0, "replication", "wait", "photos")
	atA.remove("photos", "new", third)
	wantText(t, a.adminExit(0, "compare", "b/photos", "photos"), "use --current")
	wantText(t, a.adminExit(3, "compare", "b/photos", "photos", "--current"), "photos/new")
	atB.remove("photos", "new", second)
	wantText(t, a.adminExit(3, "compare", "b/photos", "photos"), "photos/new")
}

// TestReplicationIsManagedByTenantsThroughAnyProcess uses a gateway and both nodes of a cluster.
func TestReplicationIsManagedByTenantsThroughAnyProcess(t *testing.T) {
	t.Parallel()
	node := newMember(t, "server", 1, nil, "z1")
	node.start()
	other, gateway, far := newMember(t, "server", 1, node, "z2"), newMember(t, "gateway", 0, node, "z3"), start(t, 1)
	other.start()
	gateway.start()
	atFar := newImportClient(t, far.addr, accessKey, secretKey)
	atFar.bucket("team-copy", true, false)
	atFar.bucket("private", true, false)
	credentials := credentialsFile(t, accessKey, secretKey)
	node.adminExit(0, "remote", "set", "dr", far.url(), "--credentials-file", credentials)
	tenant := parsePair(t, node.adminExit(0, "account", "create", "team"))
	asTenant := func(via *member, exit int, args ...string) string {
		t.Helper()
		return via.adminExit(exit, append([]string{"--access-key", tenant.access, "--secret-key", tenant.secret, "replication"}, args...)...)
	}
	own := newImportClient(t, gateway.addr, tenant.access, tenant.secret)
	poll(t, time.Minute, 100*time.Millisecond, "the gateway to accept the tenant", func() error { return gateway.opens(tenant, false) })
	own.bucket("data", true, false)
	node.makeBucket("operator")

	sdk := sdkClient(gateway.url(), tenant.access, tenant.secret)
	putRule := func(destination string) error {
		_, err := sdk.PutBucketReplication(t.Context(), &s3.PutBucketReplicationInput{Bucket: aws.String("data"),
			ReplicationConfiguration: &types.ReplicationConfiguration{Role: aws.String("unused"), Rules: []types.ReplicationRule{{
				ID: aws.String("all"), Status: types.ReplicationRuleStatusEnabled, Filter: &types.ReplicationRuleFilter{},
				DeleteMarkerReplication: &types.DeleteMarkerReplication{Status: types.DeleteMarkerReplicationStatusEnabled},
				Destination:             &types.Destination{Bucket: aws.String("arn:aws:s3:::" + destination)},
			}}}})
		return err
	}
	gateway.adminExit(0, "remote", "grant", "dr", "team-*", "--account", "team")
	if err := putRule("dr/private"); code(err) != "AccessDenied" {
		t.Errorf("a rule without a grant: %v, want AccessDenied", err)
	}
	wantText(t, asTenant(gateway, 1, "add", "data", "dr/private"), "remote grant")
	wantText(t, asTenant(other, 3, "add", "data", "dr/team-missing"), "cannot replicate to dr/team-missing")
	for _, args := range [][]string{{"status"}, {"status", "operator"}, {"add", "operator", "dr/team-copy"}, {"resync", "operator"}} {
		wantText(t, asTenant(gateway, 1, args...), "you need the permission")
	}
	own.ok(putRule("dr/team-copy"))
	err := own.SuspendVersioning(t.Context(), "data")
	if err == nil || !strings.Contains(err.Error(), "replication configuration is present") {
		t.Errorf("suspending versioning: %v, want a rejection", err)
	}
	id := own.put("data", "key", "first")
	asTenant(gateway, 0, "wait", "data")
	atFar.wantData("team-copy", "key", id, "first")
	for _, via := range []*member{node, other, gateway} {
		wantText(t, asTenant(via, 0, "status", "data", "--json"), `"state": "current"`, `"watermark"`, "dr/team-*")
	}

	wantText(t, node.adminExit(3, "remote", "remove", "dr"), "data replicates to the remote")
	wantText(t, node.adminExit(3, "remote", "set", "dr", other.url(), "--credentials-file", credentials), "--existing")
	node.adminExit(0, "remote", "set", "self", other.url(), "--credentials-file", credentials)
	wantText(t, node.adminExit(3, "replication", "add", "operator", "self/operator"), "itself")

	// A revoked grant stops the transfers, and keeps the backlog.
	node.adminExit(0, "remote", "revoke", "dr", "--account", "team")
	id = own.put("data", "key", "second")
	wantText(t, asTenant(other, 0, "status", "data"), "failing", "not allowed to replicate")
	wantText(t, asTenant(other, 1, "wait", "data", "--timeout", "1s"), "still pending")
	wantText(t, asTenant(gateway, 3, "remove", "data"), "--force")
	node.adminExit(0, "remote", "grant", "dr", "--account", "team")
	asTenant(other, 0, "wait", "data")
	atFar.wantData("team-copy", "key", id, "second")
	wantText(t, asTenant(gateway, 0, "remove", "data"), "no replication rules")
	node.adminExit(0, "remote", "remove", "dr")
}

// TestReplicationIsDeclaredAndRestored also checks that a destination is refilled after its remote has
// been pointed to another store.
func TestReplicationIsDeclaredAndRestored(t *testing.T) {
	t.Parallel()
	s, first, second := start(t, 1), start(t, 1), start(t, 1)
	credentials, dir := credentialsFile(t, accessKey, secretKey), t.TempDir()
	here, atSecond := newImportClient(t, s.addr, accessKey, secretKey), newImportClient(t, second.addr, accessKey, secretKey)
	newImportClient(t, first.addr, accessKey, secretKey).bucket("copy", false, false)
	atSecond.bucket("copy", false, false)
	s.adminExit(0, "remote", "set", "dr", first.url(), "--credentials-file", credentials)
	state, backup := filepath.Join(dir, "state.yaml"), filepath.Join(dir, "backup")
	here.ok(os.WriteFile(state, []byte(`
buckets:
  mirror:
    replication:
      Rules:
        - {ID: all, Status: Enabled, Filter: {}, DeleteMarkerReplication: {Status: Disabled}, Deletes: true, Bandwidth: 50MiB,
           ExistingObjectReplication: {Status: Enabled}, Destination: {Bucket: "arn:aws:s3:::dr/copy"}}
`), 0o600))
	wantText(t, s.adminExit(0, "apply", state, "--dry-run"), "set replication")
	if out := s.adminExit(0, "remote", "list", "--json"); strings.Contains(out, "grants") {
		t.Errorf("a dry run has granted the remote:\n%s", out)
	}
	s.adminExit(0, "apply", state)
	if out := s.adminExit(0, "apply", state); strings.Contains(out, "set replication") {
		t.Errorf("the second run changed the rules:\n%s", out)
	}
	wantText(t, s.adminExit(0, "export"), "Deletes: true", "arn:aws:s3:::dr/copy")
	here.put("mirror", "key", "data")
	s.adminExit(0, "replication", "wait", "mirror")
	poll(t, time.Minute, 100*time.Millisecond, "the watermark metric", func() error {
		if at, err := s.metric("ostraka_replication_watermark_timestamp_seconds"); err != nil || at < 1e9 {
			return fmt.Errorf("it is %v: %v", at, err)
		}
		return nil
	})
	s.adminExit(0, "backup", "--file", backup)

	s.adminExit(0, "replication", "remove", "mirror")
	s.adminExit(0, "remote", "set", "dr", second.url(), "--credentials-file", credentials)
	wantText(t, s.adminExit(3, "restore", backup, "--overwrite"), "different URL")
	// The backup's grant is for the old store, so the rule needs a new one.
	wantText(t, s.adminExit(0, "replication", "status", "mirror"), "not allowed to replicate")
	s.adminExit(0, "remote", "grant", "dr", "copy")
	s.adminExit(0, "replication", "wait", "mirror")
	atSecond.wantData("copy", "key", "", "data")

	// A new cluster gets the rules, the remote and the grant. Its empty bucket deletes nothing.
	first.kill()
	s.adminExit(0, "backup", "--file", backup+"2")
	s.kill()
	fresh := start(t, 1)
	wantText(t, fresh.adminExit(0, "restore", backup+"2"), "PAUSED")
	newImportClient(t, fresh.addr, accessKey, secretKey).put("mirror", "later", "more")

	// The restore may be a rehearsal, so the rules wait. A repeated restore does not pause them again.
	wantText(t, fresh.adminExit(0, "paused", "list"), "mirror", "another deployment")
	if out, _, _ := fresh.ostraka("doctor"); !strings.Contains(out, "rehearsal") || strings.Contains(out, "DELIVERY_FAILING") {
		t.Errorf("the doctor misreports the pause:\n%s", out)
	}
	fresh.adminExit(0, "paused", "resume", "--all")
	if out := fresh.adminExit(0, "restore", backup+"2", "--overwrite"); strings.Contains(out, "PAUSED") {
		t.Errorf("the second restore has paused the bucket:\n%s", out)
	}
	fresh.adminExit(0, "replication", "wait", "mirror")
	atSecond.wantData("copy", "later", "", "more")
	atSecond.wantData("copy", "key", "", "data")
}

func TestReplicationRulesRequireGrantsAndReadPermissions(t *testing.T) {
	t.Parallel()
	s, far := start(t, 1), start(t, 1)
	here, credentials := newImportClient(t, s.addr, accessKey, secretKey), credentialsFile(t, accessKey, secretKey)
	newImportClient(t, far.addr, accessKey, secretKey).bucket("copy", true, false)
	state := `
buckets:
  reports: {versioning: enabled}
  scratch: {versioning: enabled}
  secret: {versioning: enabled, tags: {class: secret}, abac: true}
users:
`
	const all = `{Effect: Allow, Action: "s3:*", Resource: "*"}`
	for name, statements := range map[string]string{
		"developer": all + `, {Effect: Deny, Action: "s3:*", Resource: "*", Condition: {StringEquals: {"aws:ResourceTag/class": secret}}}`,
		"current":   all + `, {Effect: Deny, Action: "s3:GetObjectVersion", Resource: "*"}`,
		"manager":   `{Effect: Allow, Action: "admin:SetReplication", Resource: "arn:ostraka:admin:::store"}`,
	} {
		state += fmt.Sprintf("  %s: {keys: {%sKEYKEYKEYKEY: 'file:key'}, inline: {p: {Version: 2012-10-17, Statement: [%s]}}}\n",
			name, strings.ToUpper(name), statements)
	}
	dir := t.TempDir()
	here.ok(os.WriteFile(filepath.Join(dir, "key"), []byte(secretKey), 0o600))
	here.ok(os.WriteFile(filepath.Join(dir, "state.yaml"), []byte(state), 0o600))
	s.adminExit(0, "apply", filepath.Join(dir, "state.yaml"))
	as := func(user string, exit int, args ...string) string {
		t.Helper()
		keys := []string{"--access-key", strings.ToUpper(user) + "KEYKEYKEYKEY", "--secret-key", secretKey, "replication"}
		return s.adminExit(exit, append(keys, args...)...)
	}
	s.adminExit(0, "remote", "set", "dr", far.url(), "--credentials-file", credentials)

	// Only admin:GrantRemote creates a grant. It covers one source bucket, until its rule is removed.
	wantText(t, as("manager", 1, "add", "reports", "dr/copy"), "not allowed to replicate")
	s.adminExit(0, "replication", "add", "reports", "dr/copy")
	wantText(t, as("developer", 1, "add", "scratch", "dr/copy"), "not allowed to replicate")
	wantText(t, as("developer", 0, "status", "scratch", "--json"), `"granted": []`)
	as("developer", 0, "add", "reports", "dr/copy", "--existing")
	wantText(t, as("current", 1, "resync", "reports"), "s3:GetObjectVersion")
	s.adminExit(0, "replication", "remove", "reports", "--force")
	wantText(t, as("developer", 1, "add", "reports", "dr/copy"), "not allowed to replicate")

	s.adminExit(0, "remote", "grant", "dr")
	wantText(t, as("developer", 1, "add", "secret", "dr/copy"), "you need the permission")
	wantText(t, as("current", 1, "add", "scratch", "dr/copy"), "s3:GetObjectVersion")
	as("manager", 0, "add", "scratch", "dr/copy")

	// A restore does not attach the grant to another store that has the same name.
	backup, other := filepath.Join(dir, "backup"), start(t, 1)
	s.adminExit(0, "backup", "--file", backup)
	other.adminExit(0, "remote", "set", "dr", s.url(), "--credentials-file", credentials)
	other.adminExit(3, "restore", backup)
	other.adminExit(0, "paused", "resume", "--all")
	wantText(t, other.adminExit(0, "replication", "status", "scratch"), "not allowed to replicate")

	// Only operators see the remote's address.
	far.kill()
	wantText(t, s.adminExit(3, "replication", "add", "reports", "dr/copy"), far.addr)
	if out := as("developer", 3, "add", "reports", "dr/copy"); strings.Contains(out, far.addr) {
		t.Errorf("the error reveals the address: %s", out)
	}
}
