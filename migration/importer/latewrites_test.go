package importer

import (
	"testing"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
)

func TestOwnReplicasAreNotLateWrites(t *testing.T) {
	for _, c := range []struct {
		name        string
		atSource    remote.Version
		replication string
		want        bool
	}{
		{"the same version", remote.Version{ID: "local", ETag: "other", Size: 1}, "", true},
		{"the same content", remote.Version{ID: "new", ETag: "etag", Size: 1}, "", true},
		{"other content", remote.Version{ID: "new", ETag: "other", Size: 1}, "", false},
		{"a delete marker", remote.Version{ID: "new", DeleteMarker: true}, object.ReplicationCompleted, false},
		{"a replica with its own ETag", remote.Version{ID: "new", ETag: "other", Size: 1}, object.ReplicationCompleted, true},
		{"a write beside a replica", remote.Version{ID: "new", ETag: "other", Size: 2}, object.ReplicationCompleted, false},
		{"an outdated replica", remote.Version{ID: "new", ETag: "other", Size: 2}, object.ReplicationPending, true},
	} {
		var local object.Info
		local.VersionID = "local"
		local.ETag = "etag"
		local.Size = 1
		local.Replication = c.replication
		if got := isAccountedFor(&c.atSource, []object.Info{local}, c.replication != ""); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
