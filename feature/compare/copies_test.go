package compare

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

func TestListingsShowTheProblemOfACopy(t *testing.T) {
	// A version is written ID=CONTENT, newest first. The content "-" is a delete marker, and "t" has a tag
	// at the remote. The destination has acknowledged the current version with the ETag "kms".
	for _, c := range []struct{ name, mode, local, remote, want string }{
		{"equal", "ids", "2=b 1=a", "2=b 1=a", ""},
		{"noncurrent versions have expired", "ids", "2=b 1=a", "2=b", ""},
		{"the other site has written", "ids", "1=a", "x=b 1=a", ""},
		{"lost", "ids", "2=b 1=a", "1=a", CopyNotFound},
		{"a delayed request has removed the marker", "ids", "2=- 1=a", "1=a", copyOutdated},
		{"a delayed request has restored tags", "ids", "1=t", "1=t", tagsOutdated},
		{"a deleted key has expired", "ids", "2=- 1=a", "", ""},
		{"the null version is below the mirror's copy", "ids", "null=b", "x=a null=b", ""},
		{"a write was missed while versioning was enabled", "ids", "null=b", "x=a", copyDiffers},
		{"a newer version was deleted here", "plain", "1=a", "y=b x=a", ""},
		{"an old upload arrived last", "plain", "2=b 1=a", "z=a y=b x=a", copyOutdated},
		{"a deletion was overtaken", "plain", "2=- 1=a", "y=a x=-", copyOutdated},
		{"the destination has its own ETags", "mirror", "null=a", "x=kms", ""},
		{"an old upload arrived last", "mirror", "null=b", "y=a x=b", copyDiffers},
		{"an old deletion arrived last", "mirror", "null=b", "y=- x=b", CopyNotFound},
		{"a deleted object has returned", "mirror", "null=-", "z=a y=- x=a", copyReturned},
		{"a deletion has arrived", "mirror", "null=-", "y=- x=a", ""},
		{"lost", "mirror", "null=b", "", CopyNotFound},
	} {
		rules := bucket.Replication{Rules: []bucket.ReplicationRule{{Remote: "dr", Bucket: "copy", DeleteMarkers: true}}}
		b := &Buckets{Source: &remote.Bucket{Versioning: bucket.Enabled}}
		b.Local.Config = bucket.Parse(map[string][]byte{bucket.ReplicationDocument: rules.Encode()})
		if c.mode != "mirror" {
			b.Local.Versioning = bucket.Enabled
		}
		k := &Key{Name: "key"}
		for v := range strings.FieldsSeq(c.local) {
			id, content, _ := strings.Cut(v, "=")
			k.Local = append(k.Local, object.Info{Key: k.Name, VersionID: id, ETag: content, DeleteMarker: content == "-"})
		}
		for v := range strings.FieldsSeq(c.remote) {
			id, content, _ := strings.Cut(v, "=")
			version := remote.Version{Key: k.Name, ID: id, ETag: content, DeleteMarker: content == "-"}
			if content == "t" {
				version.Listed = &remote.Attributes{Tags: []metadata.Field{{Name: "old", Value: "tag"}}}
			}
			k.Source = append(k.Source, version)
		}
		if got, _ := NewCopies(b, "dr/copy", c.mode == "ids").compareListings(k, "kms"); got != c.want {
			t.Errorf("%s, %s: got %q, want %q", c.mode, c.name, got, c.want)
		}
	}
}
