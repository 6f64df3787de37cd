package transport

import (
	"testing"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

func TestArchiveThatMinIOWouldExtractIsSentAsMultipartUpload(t *testing.T) {
	for _, size := range []int64{0, 10240, evenPartSize + 1} {
		for value, multipart := range map[string]bool{"true": true, "false": false} {
			info := object.Info{Size: size, Meta: []metadata.Field{{Name: "snowball-auto-extract", Value: value}}}
			x := &transfer{destination: &destination{site: &site{}}, Transfer: &replicate.Transfer{Version: &object.MarkedVersion{Info: info}}}
			parts, err := x.standardParts(t.Context())
			if err != nil || (parts != nil) != multipart || multipart && (len(parts) != 1 || parts[0].Number != 1 || parts[0].Size != size) {
				t.Errorf("%d bytes with the value %q: got the parts %+v, %v; want one part = %v", size, value, parts, err, multipart)
			}
		}
	}
}
