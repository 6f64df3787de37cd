package miniovolume

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

// A flipped bit must neither change a version, nor make a damaged file look unsupported.
func TestEveryFlippedBitInTheMetadataIsDetected(t *testing.T) {
	data, err := os.ReadFile(volumetest.ExtractMetadata(t, "2025-01-1")[0] + "/plain/headers/xl.meta")
	must(t, err)
	want, err := decodeMeta(bytes.NewReader(data), int64(len(data)))
	must(t, err)
	for bit := range 8 * len(data) {
		data[bit/8] ^= 1 << (bit % 8)
		got, err := decodeMeta(bytes.NewReader(data), int64(len(data)))
		if !errors.Is(err, errMalformed) && (len(got) != 1 || got[0].identity != want[0].identity) {
			t.Errorf("bit %d: %d versions, error %v", bit, len(got), err)
		}
		data[bit/8] ^= 1 << (bit % 8)
	}
	binary.BigEndian.PutUint32(data[9:], maxMetaSize+1)
	if _, err := decodeMeta(bytes.NewReader(append(data, make([]byte, 4<<10)...)), 2*maxMetaSize); !errors.Is(err, errTooManyVersions) {
		t.Errorf("oversized metadata: %v", err)
	}
}

// FuzzMetadata decodes xl.meta, and reads the versions that it describes from the files of a real key.
func FuzzMetadata(f *testing.F) {
	dirs := volumetest.Extract(f, "2025-01-1")
	for _, key := range []string{"plain/compressed/multipart.log", "plain/multipart-checksum", "plain/headers", "versions/history", "locked/later"} {
		data, err := os.ReadFile(dirs[0] + "/" + key + "/xl.meta")
		must(f, err)
		f.Add(data)
	}
	old := volumetest.ExtractMetadata(f, "2021-format")[0]
	for _, release := range []string{"v0", "v1", "v2"} {
		data, err := os.ReadFile(old + "/versions/" + release + "/history/xl.meta")
		must(f, err)
		f.Add(data)
	}
	v := open(f, dirs)
	f.Fuzz(func(t *testing.T, data []byte) {
		if data = slices.Clone(data); len(data) > metaHeaderSize { // A valid checksum exposes the decoder.
			if end := metaHeaderSize + int64(binary.BigEndian.Uint32(data[9:])); end+5 <= int64(len(data)) {
				binary.BigEndian.PutUint32(data[end+1:], uint32(xxhash.Sum64(data[metaHeaderSize:end])))
			}
		}
		versions, _ := decodeMeta(bytes.NewReader(data), int64(len(data)))
		chosen, _ := vote([][]*version{versions}, []error{nil}, []bool{false})
		item := &Item{}
		item.setVersions(chosen)
		for i := range item.Versions {
			x, err := locate(&item.Versions[i])
			if err != nil {
				continue
			}
			x.path = "plain/compressed/multipart.log"
			_, _ = x.attributes()
			decodeChecksum([]byte(x.internal["crc"]))
			r := v.newReader(t.Context(), x, true)
			if n, err := io.Copy(io.Discard, r); err == nil && n != item.Versions[i].Size {
				t.Errorf("read %d bytes without an error, want %d", n, item.Versions[i].Size)
			}
			r.Close()
		}
	})
}

func FuzzSystemFiles(f *testing.F) {
	v := open(f, volumetest.ExtractMetadata(f, "2025-01-1"))
	for _, dir := range []string{Identities, BucketSettings} {
		for item := range v.Walk(f.Context(), dir, "") {
			data, err := v.readCurrent(f.Context(), item.Versions)
			must(f, err)
			f.Add(data)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if documents, err := decodeBucketSettings(data); err != nil && documents != nil {
			t.Error("got both settings and an error")
		}
		decodeChecksum(data)
		for _, kind := range identityKinds() {
			_, _ = kind.convert(data)
		}
	})
}
