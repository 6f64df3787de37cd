package miniovolume

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tinylib/msgp/msgp"

	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

func TestStrayEntriesAreIgnoredWithANote(t *testing.T) {
	dirs := volumetest.ExtractMetadata(t, "2025-01-1")
	drive := dirs[0]
	must(t, errors.Join(
		os.Mkdir(drive+"/old_backup", 0o700),
		os.WriteFile(drive+"/old_backup/dump.sql", nil, 0o600),
		os.Symlink("old_backup/dump.sql", drive+"/latest.sql"),
		os.Symlink("gone", drive+"/plain/dir/dangling"),
		os.Symlink("../../../recording.json", drive+"/plain/dir/outside"),
		os.WriteFile(drive+"/plain/dir/xl.json", []byte(`{"sheet":1}`), 0o600),
	))
	var ignored []string
	inventory, err := open(t, dirs).Inspect(t.Context(), func(f Finding) {
		if f.Kind != Note && f.Kind != Loss {
			t.Errorf("unexpected finding %+v", f)
		} else if strings.HasPrefix(f.Text, "ignored") {
			ignored = append(ignored, f.Bucket+"/"+f.Key)
		}
	})
	must(t, err)
	want := []string{"latest.sql/", "old_backup/", "plain/dir/dangling", "plain/dir/outside", "plain/dir/xl.json"}
	if !slices.Equal(ignored, want) || len(inventory.Buckets) != 6 {
		t.Errorf("the ignored entries are %q, want %q; the buckets are %q", ignored, want, inventory.Buckets)
	}

	must(t, os.Symlink("../../public", drive+"/plain/dir/directory"))
	wantFindings(t, open(t, dirs), "unsupported plain/dir/directory: it is a symbolic link")
}

func TestOnlyUnknownFieldsWithAValueAreReported(t *testing.T) {
	const user = `{"version":1,"mfa":true,"unset":null,"zero":0,"since":"0001-01-01T00:00:00Z","list":[],
		"credentials":{"accessKey":"a","secretKey":"b","allowedIPs":["10.0.0.1"],"note":"","limits":{}}}`
	if got, want := unknownJSONFields([]byte(user), identityKinds()[0].fields), []string{"allowedIPs", "mfa"}; !slices.Equal(got, want) {
		t.Errorf("the unknown fields of a user are %q, want %q", got, want)
	}
	settings, err := msgp.AppendMapStrIntf([]byte(bucketSettingsHeader), map[string]any{
		"Name": "b", "PolicyConfigJSON": []byte("{}"), "CorsConfigXML": []byte("<x/>"), "CorsConfigUpdatedAt": time.Unix(1e9, 0),
		"WebsiteConfigXML": []byte{}, "QoSConfigXML": []byte("<x/>"), "Frozen": false, "Checked": time.Time{},
	})
	must(t, err)
	if got, want := unknownBucketFields(settings), []string{"QoSConfigXML"}; !slices.Equal(got, want) {
		t.Errorf("the unknown fields of a bucket are %q, want %q", got, want)
	}
}

// The recording of this volume shows something about the old format only if MinIO has not rewritten
// its files.
func TestRecordedVolumeHasTheOldFormats(t *testing.T) {
	for _, drive := range volumetest.ExtractMetadata(t, "2021-format") {
		for key, version := range map[string]string{"v0": "1   ", "v1": "\x01\x00\x01\x00", "v2": "\x01\x00\x02\x00"} {
			data, err := os.ReadFile(drive + "/versions/" + key + "/history/xl.meta")
			if err != nil || !bytes.HasPrefix(data, []byte("XL2 "+version)) {
				t.Errorf("%s starts with %.8q (%v), want the version %q", key, data, err, version)
			}
		}
	}
}
