package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/declare"
)

func TestReplacingAMirrorNeedsThePermissionToEnableVersioning(t *testing.T) {
	source, destination := newReplicationSites(t)
	destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	source.add(200, "root", "")
	const statement = `{Effect: Allow, Action: ["admin:SetReplication", "admin:GrantRemote"], Resource: "*"}`
	state := fmt.Sprintf("users: {ops: {keys: {%s: 'env:SECRET'}, inline: {p: {Version: 2012-10-17, Statement: [%s]}}}}", accessKeyOf("ops"), statement)
	applyState(t, source.stack, state, declare.Options{Secrets: func(declare.Reference) (string, error) { return siteSecret, nil }})

	for _, dryRun := range []bool{true, false} {
		q := adminapi.ReplicationVersioningRequest{Bucket: "data", DryRun: dryRun}
		if got := source.admin(403, "ops", "replication/enable-versioning", q); !strings.Contains(got, "s3:PutBucketVersioning") {
			t.Errorf("the error does not name the permission: %s", got)
		}
	}
	source.admin(200, "root", "replication/enable-versioning", adminapi.ReplicationVersioningRequest{Bucket: "data"})
}
