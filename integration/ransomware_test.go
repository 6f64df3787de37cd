package integration

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7"
)

// TestRansomwareGuideAsWritten backs up with restic, attacks the bucket with the root keys, and
// recovers with the commands of the guide.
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
	run := func(commands string) string {
		t.Helper()
		const setup = `export PATH=$PWD/bin:$PATH ENDPOINT=%s OSTRAKA_ENDPOINT=%[1]s OSTRAKA_ACCESS_KEY=%s OSTRAKA_SECRET_KEY=%s
			export AWS_ACCESS_KEY_ID=%[2]s AWS_SECRET_ACCESS_KEY=%[3]s AWS_DEFAULT_REGION=%s
			export RESTIC_REPOSITORY="s3:$ENDPOINT/backups" RESTIC_PASSWORD=choose-one
			cd '%s'
			`
		return follow(t, fmt.Sprintf(setup, s.url(), accessKey, secretKey, region, dir)+commands)
	}
	guide := func(from, to string) string { return commandsOf(t, "docs/guides/ransomware-protection.md", from, to) }

	t.Log("the first backup is pruned, and the second one depends on some of its data")
	run("mkdir documents; head -c 3M /dev/urandom > documents/old; head -c 1M /dev/urandom > documents/draft\n" +
		guide("Enabling the undo window", "Recovering from an attack") +
		"rm documents/draft; echo new > documents/new; restic backup documents; restic forget --keep-last 1 --prune\n")
	before := timeNow()

	attackBucket(t, site)
	wantText(t, s.adminExit(0, "undo-window", "disable", "backups"), "30 days", "disabled on")
	findings, _, _ := s.ostraka("doctor")
	wantText(t, findings, "UNDO_WINDOW_CHANGING", "undo-window cancel backups")
	removeAllVersions(t, site)

	out := run("BEFORE=" + before + "\n" + guide("Recovering from an attack", "Shortening or disabling the window") +
		"restic restore latest --target restored\n")
	wantText(t, out, "no errors were found")
	for _, name := range []string{"documents/old", "documents/new"} {
		want, _ := os.ReadFile(filepath.Join(dir, name))
		got, err := os.ReadFile(filepath.Join(dir, "restored", name))
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s was restored with %d bytes, want the original %d: %v", name, len(got), len(want), err)
		}
	}
	if findings, _, _ = s.ostraka("doctor"); strings.Contains(findings, "UNDO_WINDOW_CHANGING") {
		t.Errorf("the doctor still reports a pending change:\n%s", findings)
	}
	wantText(t, run(guide("Shortening or disabling the window", "What the window protects")), "7 days from", "disabled on")
}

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

// removeAllVersions checks that of all versions, only the delete markers can be removed.
func removeAllVersions(t *testing.T, site *replicationSite) {
	for _, v := range listVersions(t, site) {
		err := site.RemoveObject(t.Context(), "backups", v.Key, minio.RemoveObjectOptions{VersionID: v.VersionID, GovernanceBypass: true})
		if v.IsDeleteMarker {
			site.ok(err)
		} else if err == nil || !strings.Contains(err.Error(), "undo window protects this version until 2") {
			t.Fatalf("deleting version %s of %s returned %v, want a rejection with a date", v.VersionID, v.Key, err)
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
