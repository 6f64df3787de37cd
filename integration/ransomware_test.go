package integration

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7"
)

// TestRansomwareGuideAsWritten backs up with restic, damages the bucket with an application's key and
// then with the root keys, and recovers each time with the commands of the guide.
func TestRansomwareGuideAsWritten(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("restic"); err != nil {
		lacking(t, "restic is not installed")
	}
	if !inOwnNetwork(t) {
		return
	}
	newNet(t)
	s := start(t, 4)
	site := ostrakaSite(t, s)
	dir := t.TempDir()
	root := pair{access: accessKey, secret: secretKey}
	run := func(commands string) string {
		t.Helper()
		const setup = `export PATH=$PWD/bin:$PATH ENDPOINT=%s OSTRAKA_ENDPOINT=%[1]s
			export AWS_ACCESS_KEY_ID='%s' AWS_SECRET_ACCESS_KEY='%s' AWS_DEFAULT_REGION=%s
			export RESTIC_REPOSITORY="s3:$ENDPOINT/backups" RESTIC_PASSWORD=choose-one
			cd '%s'
			`
		return follow(t, fmt.Sprintf(setup, s.url(), root.access, root.secret, region, dir)+commands)
	}
	guide := func(from, to string) string {
		commands := commandsOf(t, "docs/guides/ransomware-protection.md", from, to)
		return strings.NewReplacer("/mnt/d1", s.dirs[0], "--prune\n", "--prune --yes\n").Replace(commands)
	}
	const verify = "restic unlock --remove-all; restic check --read-data; rm -rf restored; restic restore latest --target restored\n" +
		"diff -r documents restored/documents\n"

	t.Log("the first backup is pruned, and the second one depends on some of its data")
	run("mkdir documents; head -c 3M /dev/urandom > documents/old; head -c 1M /dev/urandom > documents/draft\n" +
		guide("Enabling the undo window", "Recovering from an attack") +
		"rm documents/draft; echo new > documents/new; restic backup documents; restic forget --keep-last 1 --prune\n")
	const list = "aws --endpoint-url $ENDPOINT s3api list-objects-v2 --bucket backups --query 'Contents[].[Key,ETag]' --output text"
	run(list + " > objects")
	const compare = list + " | diff objects -\n"
	before := "BEFORE=" + timeNow() + "\n"

	t.Log("an application's key overwrites and deletes everything")
	for _, v := range listVersions(t, site) {
		site.put("backups", v.Key, "encrypted")
		site.remove("backups", v.Key, "")
	}
	removeAllVersions(t, site)
	wantText(t, run(before+guide("Recovering from an attack", "Recovering from stolen root keys")+verify+compare), "FIRST CHANGE", "no errors were found")

	t.Log("the root keys change everything that they can")
	attackBucket(t, site)
	wantText(t, s.adminExit(0, "undo-window", "disable", "backups"), "30 days", "disabled on")
	findings, _, _ := s.ostraka("doctor")
	wantText(t, findings, "UNDO_WINDOW_CHANGING", "undo-window cancel backups")
	removeAllVersions(t, site)
	intruder := s.createUser("intruder", `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}`)
	run("cat > changes.yaml <<'END'\n" + intrudersSettings + "END\nostraka admin apply changes.yaml\n")

	s.stop(time.Minute) // The guide's first step replaces keys that the server has generated.
	s.ownKeys()
	s.start()
	stolen := s.storedKeys()
	run(before + guide("Recovering from stolen root keys", "Replacing the secrets of a cluster") + verify + compare +
		"ostraka admin export --complete | grep -v complete-as-of | diff <(grep -v complete-as-of saved-state.yaml) -\n")
	root = s.storedKeys()
	s.wantS3(intruder, "GET /backups", "InvalidAccessKeyId")
	s.wantS3(aws.Credentials{AccessKeyID: stolen.access, SecretAccessKey: stolen.secret}, "GET /backups", "InvalidAccessKeyId")
	if findings := run("ostraka doctor || true\n"); strings.Contains(findings, "UNDO_WINDOW_CHANGING") {
		t.Errorf("the doctor still reports a pending change:\n%s", findings)
	}

	out := run(guide("Shortening or disabling the window", "Freeing space after an attack"))
	wantText(t, out, "7 days from", "not strict from", "disabled on")
	if !regexp.MustCompile(`backups +7 days +none +strict`).MatchString(out) {
		t.Errorf("the window was not shortened immediately:\n%s", out)
	}
}

// TestRansomwareGuideFreesFullDrives fills a drive with protected versions, and recovers with the
// commands of the guide. A lifecycle day lasts a second, so that all good versions are due.
func TestRansomwareGuideFreesFullDrives(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("aws"); err != nil {
		lacking(t, "aws is not installed")
	}
	needMounts(t)
	if !inOwnNetwork(t) {
		return
	}
	newNet(t)
	s := newServer(t, 1, "--unsafe-test-day=1s", "--unsafe-test-grace=1s")
	s.env = append(s.env, "OSTRAKA_UNSAFE_TESTING=yes")
	s.onTmpfs(t, 0, 128*mib)
	s.start()
	site := ostrakaSite(t, s)
	setup := fmt.Sprintf(`export PATH=$PWD/bin:$PATH ENDPOINT=%s OSTRAKA_ENDPOINT=%[1]s
		export AWS_ACCESS_KEY_ID='%s' AWS_SECRET_ACCESS_KEY='%s' AWS_DEFAULT_REGION=%s
		cd '%s'
		`, s.url(), accessKey, secretKey, region, t.TempDir())
	guide := func(from, to string) string {
		commands := commandsOf(t, "docs/guides/ransomware-protection.md", from, to)
		return strings.NewReplacer("/mnt/d1", s.dirs[0], "sleep 60", "sleep 1").Replace(commands)
	}
	follow(t, setup+guide("Enabling the undo window", "Backing up with restic"))
	site.put("backups", "overwritten", "good")
	site.put("backups", "deleted", "good")
	before := timeNow()

	site.put("backups", "overwritten", "encrypted")
	site.remove("backups", "deleted", "")
	poll(t, time.Minute, 100*time.Millisecond, "the good versions to be due", func() error {
		if at, _ := time.Parse(time.RFC3339, before); time.Since(at) < 3*time.Second {
			return errors.New("they are too new")
		}
		return nil
	})
	fill := func() error {
		_, err := site.tryPut("backups", rand.Text(), strings.Repeat("x", 4*mib), minio.PutObjectOptions{})
		return err
	}
	poll(t, time.Minute, time.Millisecond, "a full drive", func() error {
		if err := fill(); minio.ToErrorResponse(err).StatusCode != http.StatusInsufficientStorage {
			return fmt.Errorf("the upload returned %v", err)
		}
		return nil
	})
	findings, _, _ := s.ostraka("doctor")
	wantText(t, findings, "ransomware-protection.md")

	follow(t, setup+"BEFORE="+before+"\n"+guide("Freeing space after an attack", "What the window protects"))
	removeAllVersions(t, site)
	poll(t, 3*time.Minute, 200*time.Millisecond, "free space", fill)
	s.adminExit(0, "rewind", "backups", "--to", before, "--times", "arrival", "--delete-newer", "--yes")
	follow(t, setup+`aws --endpoint-url "$ENDPOINT" s3 sync s3://backups restored
		test "$(cat restored/*)" = goodgood
		`)
}

// intrudersSettings would each disturb a recovery, or give access afterward.
const intrudersSettings = `
rate-limit: {requests: 1}
quota: 1KiB
buckets:
  backups:
    rate-limit: {bytes: 1KiB}
    public-access-block: none
    policy: {Version: 2012-10-17, Statement: {Effect: Deny, Principal: "*", Action: "s3:PutObject", Resource: "arn:aws:s3:::backups/*"}}
    lifecycle: [{ID: expire, Status: Enabled, Filter: {}, Expiration: {Days: 1}}]
    object-lock: {ObjectLockEnabled: Enabled, Rule: {DefaultRetention: {Mode: COMPLIANCE, Years: 50}}}
`

// attackBucket does all the damage to the bucket "backups" that the root keys allow.
func attackBucket(t *testing.T, site *replicationSite) {
	s := site.server
	keys := map[string]bool{"snapshots/" + strings.Repeat("0", 64): true}
	for _, v := range listVersions(t, site) {
		keys[v.Key] = true
	}
	removeAllVersions(t, site)

	now := time.Now()
	for key := range keys {
		forgeReplica(t, s, key, now.AddDate(-1, 0, 0), now.Add(time.Hour))
		forgeReplica(t, s, key, now.Add(50*time.Minute), now.Add(2*time.Hour))
		site.put("backups", key, "encrypted")
		site.remove("backups", key, "")
		if strings.HasPrefix(key, "data/") {
			forgeReplica(t, s, key, now.AddDate(-1, 0, 0), now.Add(47*time.Hour))
		}
	}
	removeAllVersions(t, site)

	for request, body := range map[string]string{
		"PUT /backups?versioning": "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>",
		"DELETE /backups":         "",
	} {
		method, target, _ := strings.Cut(request, " ")
		if status, response := s.sendAs(rootCredentials, "s3", method, target, body); status != http.StatusConflict {
			t.Errorf("%s: got %d %s, want 409", request, status, response)
		}
	}

	s.adminExit(0, "quota", "set", "backups", "8MiB")
	for i := range 100 {
		_, err := site.tryPut("backups", fmt.Sprint("data/00/filler-", i), strings.Repeat("x", 1<<20), minio.PutObjectOptions{})
		if minio.ToErrorResponse(err).Code == "QuotaExceeded" {
			return
		}
		site.ok(err)
	}
	t.Error("the quota was never reached")
}

func listVersions(t *testing.T, site *replicationSite) (list []minio.ObjectInfo) {
	for v := range site.ListObjects(t.Context(), "backups", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		site.ok(v.Err)
		list = append(list, v)
	}
	return list
}

// removeAllVersions tries to remove every version, and checks that each attempt fails. Every key must
// have started with an object version.
func removeAllVersions(t *testing.T, site *replicationSite) {
	for _, v := range listVersions(t, site) {
		err := site.RemoveObject(t.Context(), "backups", v.Key, minio.RemoveObjectOptions{VersionID: v.VersionID, GovernanceBypass: true})
		want := "undo window protects this version until 2"
		if v.IsDeleteMarker {
			want = "keeps a delete marker"
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("deleting version %s of %s returned %v, want a rejection with %q", v.VersionID, v.Key, err, want)
		}
	}
}

// forgeReplica stores a replica with the given modification time, at the position of another time.
func forgeReplica(t *testing.T, s *server, key string, modified, position time.Time) {
	const body = "forged"
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.url()+"/backups/"+key, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256([]byte(body))
	r.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sum))
	r.Header.Set("X-Amz-Checksum-Sha256", base64.StdEncoding.EncodeToString(sum[:]))
	r.Header.Set("X-Amz-Replication-Protocol", "1")
	r.Header.Set("X-Amz-Replication-Version",
		fmt.Sprintf("etag=forged&hold=0&id=forged%d&retention=0&seq=%[1]d&tags=0&time=%d", position.UnixNano(), modified.UnixNano()))
	if err := v4.NewSigner().SignHTTP(t.Context(), rootCredentials, r, fmt.Sprintf("%x", sum), "s3", region, time.Now()); err != nil {
		t.Fatal(err)
	}
	response, err := s.client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		t.Fatalf("a replica of %s got %d %s", key, response.StatusCode, text)
	}
}
