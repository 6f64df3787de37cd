package server

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

func TestConvertedBucketsIgnoreTheACLsOfUploads(t *testing.T) {
	t.Parallel()
	s, _, err := convertVolume(t, volumetest.Extract(t, "2025-01-1"), "")
	mustSucceed(t, err)
	for upload, anonymousStatus := range map[string]int{"alice public": 200, "alice plain": 403, "bob versions": 403} {
		user, name, _ := strings.Cut(upload, " ") // bob has only s3:PutObject and s3:GetObject.
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+s.Address().String()+"/"+name+"/new", nil)
		mustSucceed(t, err)
		r.Close = true
		r.Header.Set("X-Amz-Acl", "public-read")
		mustSucceed(t, auth.SignRequest(r, auth.Credentials{AccessKeyID: user, Secret: user + "-password"}, "us-east-1", "s3", "", time.Now()))
		response, err := http.DefaultClient.Do(r)
		mustSucceed(t, err)
		mustSucceed(t, response.Body.Close())
		got, _ := anonymously(t, s, "GET", "/"+name+"/new")
		b, _ := s.stack.control.Bucket(name)
		block, _ := b.Config.PublicAccessBlock()
		if response.StatusCode != 200 || got != anonymousStatus || block != (bucket.PublicAccessBlock{IgnorePublicACLs: true}) {
			t.Errorf("%s: PUT %d, anonymous GET %d, block %+v; want 200 and %d", upload, response.StatusCode, got, block, anonymousStatus)
		}
	}
}

func TestConversionKeepsCompressedObjectsWithWrongDigests(t *testing.T) {
	t.Parallel()
	dirs := volumetest.Extract(t, "decommissioned")
	s, log, err := convertVolume(t, dirs, "")
	mustSucceed(t, err)
	want := volumetest.Recorded(t, dirs).Buckets
	want["plain"].Keys["copy.log"][0].Attributes.Checksum.Value = []byte{0xec, 0x8b, 0xdd, 0xb2} // the CRC32 of the data
	wantServedAsRecorded(t, s, want)
	if !strings.Contains(log, "not their stored checksum") || !strings.Contains(log, "not a digest") {
		t.Errorf("the log does not mention the checksum and the ETags:\n%s", log)
	}
}
