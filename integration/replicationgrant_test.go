package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// Changes that were queued under a revoked grant must not leave under a narrower, automatic one.
func TestAutomaticGrantDoesNotSendAnEarlierBacklog(t *testing.T) {
	t.Parallel()
	s, far := start(t, 1), start(t, 1)
	local, atFar := newImportClient(t, s.addr, accessKey, secretKey), newImportClient(t, far.addr, accessKey, secretKey)
	local.bucket("data", false, false)
	atFar.bucket("shared", false, false)
	atFar.put("shared", "a/ledger", "of team a")
	s.adminExit(0, "remote", "set", "dr", far.url(), "--credentials-file", credentialsFile(t, accessKey, secretKey))
	s.adminExit(0, "remote", "grant", "dr")
	s.adminExit(0, "replication", "add", "data", "dr/shared")
	s.adminExit(0, "remote", "revoke", "dr")
	local.put("data", "a/ledger", "of team b")

	state := filepath.Join(t.TempDir(), "state.yaml")
	local.ok(os.WriteFile(state, fmt.Appendln(nil, `buckets: {data: {replication: {Rules: [{ID: b, Status: Enabled, Filter: {Prefix: b/},`,
		`DeleteMarkerReplication: {Status: Disabled}, Destination: {Bucket: "arn:aws:s3:::dr/shared"}}]}}}`), 0o600))
	s.adminExit(0, "apply", state)
	wantText(t, s.adminExit(0, "remote", "list"), `only bucket data, prefixes ["b/"]`)
	s.adminExit(3, "replication", "wait", "data")
	wantText(t, s.adminExit(0, "replication", "status", "data"), "a/ledger", "outside the granted prefixes")
	atFar.wantData("shared", "a/ledger", "", "of team a")
}
