package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

func (s *replicationSite) awaitConflicts(bucket string, n int) {
	s.t.Helper()
	found := s.awaitStatus(bucket, "the conflicts", func(s destinationStatus) bool { return s.Pending == n && s.Failed == n })
	for _, failure := range found.Failures {
		wantText(s.t, failure.Problem, "conflict")
	}
}

func TestReturningSourceKeepsNewerObjectsAtMinIO(t *testing.T) {
	t.Parallel()
	from := ostrakaSite(t, start(t, 1))
	to := minioSite(t, startMinIO(t))
	from.bucket("data", false, false)
	to.bucket("data", false, false)
	from.connect(to, to.url)
	from.addRule("data", "--deletes")
	for _, key := range []string{"deleted", "parts", "untouched"} {
		from.put("data", key, "first")
	}
	from.awaitReplication("data")

	to.kill()
	from.remove("data", "deleted", "")
	parts := from.putParts("data", "parts", 5<<20, 1)
	from.put("data", "untouched", "second")
	from.kill()
	to.start()
	to.put("data", "deleted", "after the failover")
	to.put("data", "parts", "after the failover")
	// The sender checks only changes that have waited for two seconds, or whose first attempt has failed.
	to.kill()
	from.start()
	from.awaitStatus("data", "an error", func(s destinationStatus) bool { return s.Error != "" })
	to.start()

	from.awaitConflicts("data", 2)
	from.server.adminExit(3, "replication", "wait", "data")
	to.wantData("data", "untouched", "", "second")
	from.server.adminExit(0, "replication", "retry", "data", "--keep", "source", "--key", "parts")
	from.server.adminExit(0, "replication", "retry", "data", "--keep", "destination", "--key", "deleted", "--wait")
	to.wantData("data", "parts", "", string(parts))
	to.wantData("data", "deleted", "", "after the failover")
}

func TestHiddenVersionIsRepairedAtMinIO(t *testing.T) {
	t.Parallel()
	from := ostrakaSite(t, start(t, 1))
	to := minioSite(t, startMinIO(t))
	from.bucket("data", true, false)
	to.bucket("data", true, false)
	from.put("data", "deleted", "first")
	from.remove("data", "deleted", "")
	for _, key := range []string{"future", "overwritten"} {
		from.put("data", key, "first")
	}
	to.put("data", "deleted", "newer")
	to.put("data", "overwritten", "newer")
	future := minio.AdvancedPutOptions{SourceMTime: time.Now().Add(time.Hour), ReplicationRequest: true}
	to.put("data", "future", "newer", minio.PutObjectOptions{Internal: future})

	from.connect(to, to.url)
	from.addRule("data", "--existing", "--delete-markers")
	from.awaitConflicts("data", 3)
	wantText(t, from.server.adminExit(3, "compare", "far/data", "data"), "serves other data", "still serves an object")

	from.server.adminExit(0, "replication", "retry", "data")
	from.awaitConflicts("data", 3)
	to.wantData("data", "deleted", "", "newer")
	to.wantData("data", "overwritten", "", "newer")

	from.server.adminExit(0, "replication", "retry", "data", "--keep", "source")
	from.awaitStatus("data", "only the future version to remain", func(s destinationStatus) bool {
		return s.Pending == 1 && s.Failed == 1 && strings.Contains(s.Failures[0].Problem, "future")
	})
	from.server.adminExit(0, "replication", "retry", "data", "--keep", "destination", "--wait")
	to.wantData("data", "overwritten", "", "first")
	if _, err := to.StatObject(t.Context(), "data", "deleted", minio.StatObjectOptions{}); err == nil {
		t.Error("the destination still serves the deleted object")
	}
}
