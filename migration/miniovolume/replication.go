package miniovolume

import (
	"cmp"
	"context"
	"encoding/json"
)

const (
	// targetsDocument is the name under which bucketSettings returns the replication targets.
	targetsDocument = "replication-targets"
	// overallStatus is the key in version.internal for the header X-Amz-Replication-Status.
	overallStatus = "x-amz-replication-status"
)

// ReplicationTargets returns the replication targets of a bucket as a JSON array, with their secret
// keys. It returns nil if the bucket has none.
func (v *Volume) ReplicationTargets(ctx context.Context, name string) ([]byte, error) {
	documents, err := v.bucketSettings(ctx, name)
	if documents[targetsDocument] == nil {
		return nil, err
	}
	var stored struct{ Targets json.RawMessage }
	if json.Unmarshal(documents[targetsDocument], &stored) != nil {
		return nil, unsupported("its replication targets are encrypted or malformed")
	}
	return stored.Targets, nil
}

// replicationStatus returns the value of remote.Version.ReplicationStatus.
func (x *version) replicationStatus() string {
	return cmp.Or(x.internal["replication-status"], x.internal["replica-status"], x.internal[overallStatus])
}
