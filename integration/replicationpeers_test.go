package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

func TestReplicationToMinIO(t *testing.T) {
	t.Parallel()
	m := startMinIO(t)
	ctx, from, to := t.Context(), ostrakaSite(t, start(t, 1)), minioSite(t, m)
	to.bucket("history", true, false)
	to.bucket("mirror", false, false)
	replicateWithKills(t, from, to, true, true)

	from.bucket("locked", true, true)
	to.bucket("locked", true, true)
	from.addRule("locked")
	until := time.Now().Add(48 * time.Hour).Truncate(time.Second)
	id := from.put("locked", "key", "data", minio.PutObjectOptions{
		Mode: minio.Governance, RetainUntilDate: until, LegalHold: minio.LegalHoldEnabled,
	})
	from.put("locked", "encrypted", "secret", minio.PutObjectOptions{ServerSideEncryption: encrypt.NewSSE()})
	from.wantNoDifference("locked")
	copied, err := to.StatObject(ctx, "locked", "key", minio.StatObjectOptions{})
	if to.ok(err); strings.ReplaceAll(copied.VersionID, "-", "") != id {
		t.Errorf("the version %s has the ID %s at MinIO", id, copied.VersionID)
	}

	// The changes that are made after MinIO's keys were rotated wait for the new keys.
	m.kill()
	to.secret = "rotated-root-password"
	m.env = append(m.env, "MINIO_ROOT_PASSWORD="+to.secret)
	m.start()
	to.Client = minioGoClient(t, m.addr, to.key, to.secret)
	from.ok(from.PutObjectLegalHold(ctx, "locked", "key", minio.PutObjectLegalHoldOptions{Status: new(minio.LegalHoldDisabled)}))
	from.ok(from.PutObjectRetention(ctx, "locked", "key", minio.PutObjectRetentionOptions{
		GovernanceBypass: true, Mode: new(minio.Governance), RetainUntilDate: new(until.Add(-time.Hour)),
	}))
	from.awaitStatus("locked", "the invalid keys to be reported", func(s destinationStatus) bool {
		return strings.Contains(s.Error, "SignatureDoesNotMatch") && s.Failed == 0
	})
	from.connect(to, to.url)
	from.wantNoDifference("locked")
	for _, key := range []string{"key", "encrypted"} {
		got, want := to.attributesOf("locked", key), from.attributesOf("locked", key)
		if got["X-Amz-Version-Id"] = strings.ReplaceAll(got["X-Amz-Version-Id"], "-", ""); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s has the attributes %v at MinIO, want %v", key, got, want)
		}
	}
}

func TestReplicationToGarage(t *testing.T) {
	t.Parallel()
	to, garage := startGarage(t, "history", "mirror")
	from := ostrakaSite(t, start(t, 1))
	replicateWithKills(t, from, to, false, false)

	// Garage reports both a full bucket and a revoked key as AccessDenied.
	for reason, commands := range map[string][2][]string{
		"quota":     {{"set-quotas", "--max-size", "1KiB"}, {"set-quotas", "--max-size", "none"}},
		"Forbidden": {{"deny", "--read", "--write", "--key", to.key}, {"allow", "--read", "--write", "--key", to.key}},
	} {
		garage(append(append([]string{"bucket"}, commands[0]...), "mirror")...)
		from.put("mirror", reason, importData(0, 0), minio.PutObjectOptions{ServerSideEncryption: encrypt.NewSSE()})
		from.awaitStatus("mirror", "the error "+reason, func(s destinationStatus) bool {
			return strings.Contains(s.Error, reason) && s.Failed == 0
		})
		garage(append(append([]string{"bucket"}, commands[1]...), "mirror")...)
		from.wantNoDifference("mirror")
	}
}

func TestReplicationToSeaweedFS(t *testing.T) {
	t.Parallel()
	to := startSeaweedFS(t)
	to.bucket("history", true, false)
	to.bucket("mirror", true, false)
	replicateWithLostResponses(t, to, false).wantNoDifference("history")
}
