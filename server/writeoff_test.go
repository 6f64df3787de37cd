package server

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/internal/shardtest"
	"github.com/ostraka/ostraka/metadata"
)

// awaitDecision waits until the only drive has learned that the last write of a key is committed. The
// drive is notified after the response, and until then a listing of lost objects does not report the
// key to the status.
func awaitDecision(t *testing.T, s *stack, bucket, key string) {
	t.Helper()
	b, err := s.engine.Objects.HeadBucket(t.Context(), bucket)
	mustSucceed(t, err)
	address := metadata.Address{Kind: metadata.KindObject, Bucket: b.ID, Key: []byte(key)}
	drive := s.engine.Healer.Config.Local()[0]
	for end := time.Now().Add(time.Minute); time.Now().Before(end); runtime.Gosched() {
		reply, err := drive.Lookup(t.Context(), &metadata.LookupRequest{Addresses: []metadata.Address{address}})
		mustSucceed(t, err)
		if len(reply.Rows) == 1 && reply.Rows[0].Row.Decided {
			return
		}
	}
	t.Fatalf("the drive was not notified of the write of %s/%s", bucket, key)
}

func TestWriteOffIsAuthorizedAuditedAndCounted(t *testing.T) {
	drive, auditLog := t.TempDir(), filepath.Join(t.TempDir(), "audit.log")
	cfg, discard := testConfig(drive), slog.New(slog.DiscardHandler)
	cfg.RootAccessKey, cfg.RootSecretKey, cfg.AuditLog = accessKeyOf("root"), siteSecret, auditLog
	logs, err := openLogs(cfg, nil, discard)
	mustSucceed(t, err)
	opened, err := open(t.Context(), nil, cfg, nil, processInfo{logs: logs}, resources.Limits{}, func(string) {}, discard)
	mustSucceed(t, err)
	defer mustClose(t, opened)
	s := replicationSite{opened, t}
	state := "buckets: {data: {}}\nusers:\n"
	for name, actions := range map[string]string{"reader": `"admin:ListLost", "admin:AcceptLoss", "s3:*"`, "operator": `"admin:WriteOffLoss"`} {
		state += "  " + name + ": {keys: {" + accessKeyOf(name) + ": 'env:SECRET'}, inline: {p: {Version: 2012-10-17, " +
			"Statement: [{Effect: Allow, Action: [" + actions + `], Resource: "*"}]}}}` + "\n"
	}
	applyState(t, s.stack, state, declare.Options{Secrets: func(declare.Reference) (string, error) { return siteSecret, nil }})
	s.want(200, "root", "PUT", "/data/k", strings.Repeat("x", 300<<10))
	awaitDecision(t, opened, "data", "k")
	shards := shardtest.OnDisk(drive)
	if len(shards) != 1 {
		t.Fatalf("the shards are %v, want one", shards)
	}
	mustSucceed(t, os.Truncate(shards[0].Path, 8192))

	var page adminapi.LostPage
	mustSucceed(t, json.Unmarshal([]byte(s.want(200, "reader", "GET", adminapi.BasePath+"lost", "")), &page))
	request := adminapi.WriteOffRequest{Entries: page.Entries}
	wantMetrics := func(lost, writtenOff string) {
		t.Helper()
		metrics := strings.Split(s.want(200, "root", "GET", "/-/metrics", ""), "\n")
		for _, line := range []string{"ostraka_heal_lost_registers " + lost, "ostraka_heal_written_off_registers " + writtenOff} {
			if !slices.Contains(metrics, line) {
				t.Errorf("the metrics lack %q", line)
			}
		}
	}
	s.admin(403, "reader", "lost/write-off", request)
	wantMetrics("1", "0")
	s.admin(200, "operator", "lost/write-off", request)
	wantMetrics("0", "1")

	mustClose(t, s.stack)
	mustSucceed(t, logs.close())
	log, err := os.ReadFile(auditLog)
	mustSucceed(t, err)
	audited := slices.ContainsFunc(strings.Split(string(log), "\n"), func(line string) bool {
		return strings.Contains(line, "lost/write-off") && strings.Contains(line, accessKeyOf("operator")) &&
			strings.Contains(line, page.Entries[0].DataID) && strings.Contains(line, `"response":{"written_off":1,"skipped":0}`)
	})
	if !audited {
		t.Errorf("no audit entry has the action, the caller, the data ID and the count:\n%s", log)
	}
}
