package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// protectMirror protects a mirrored bucket whose destination has no Object Lock. It checks that only
// locked versions wait, and leaves two of them pending.
func protectMirror(t *testing.T, from, to *replicationSite) {
	ctx := t.Context()
	from.bucket("data", false, false)
	for _, key := range []string{"kept", "changed", "deleted"} {
		from.put("data", key, "first")
	}
	from.connect(to, to.url)
	from.addRule("data", "--existing", "--deletes", "--create-destination")
	from.awaitReplication("data")
	from.server.adminExit(0, "replication", "enable-versioning", "data")
	from.ok(from.SetObjectLockConfig(ctx, "data", nil, nil, nil))
	from.server.adminExit(0, "undo-window", "set", "data", "30", "--strict", "--yes")

	from.put("data", "changed", "second")
	from.remove("data", "deleted", "")
	from.put("data", "released", "data", minio.PutObjectOptions{LegalHold: minio.LegalHoldEnabled})
	from.ok(from.PutObjectLegalHold(ctx, "data", "released", minio.PutObjectLegalHoldOptions{Status: new(minio.LegalHoldDisabled)}))
	from.awaitReplication("data")
	from.tag("data", "released", "", map[string]string{"added": "later"})
	from.wantNoDifference("data")
	wantSameVersions(t, from.contents("data", false, true), to.contents("data", false, true))
	from.server.adminExit(0, "compare", "far/data", "data", "--current")

	from.put("data", "held", "locked", minio.PutObjectOptions{LegalHold: minio.LegalHoldEnabled})
	from.put("data", "retained", "locked", minio.PutObjectOptions{Mode: minio.Governance, RetainUntilDate: time.Now().Add(time.Hour)})
	from.put("data", "retained", "unlocked")
	from.awaitStatus("data", "only the locked versions to be pending", func(s destinationStatus) bool {
		return s.Pending == 2 && s.Failed == 0 && strings.Contains(s.Error, "Object Lock")
	})
	to.wantData("data", "retained", "", "unlocked")
	if _, err := to.StatObject(ctx, "data", "held", minio.StatObjectOptions{}); err == nil {
		t.Error("a version was copied without its legal hold")
	}
	out, _, _ := from.server.ostraka("doctor", "--json")
	wantText(t, out, "bucket data to far/data", "enable Object Lock on the destination bucket")
}

func TestProtectedBucketKeepsItsBackup(t *testing.T) {
	t.Parallel()
	from := ostrakaSite(t, start(t, 1))
	to := ostrakaSite(t, start(t, 1))
	protectMirror(t, from, to)

	to.ok(to.SetObjectLockConfig(t.Context(), "data", nil, nil, nil))
	from.wantNoDifference("data")
}

func TestProtectedBucketKeepsItsBackupAtMinIO(t *testing.T) {
	t.Parallel()
	protectMirror(t, ostrakaSite(t, start(t, 1)), minioSite(t, startMinIO(t)))
}
