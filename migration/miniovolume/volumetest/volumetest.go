// Package volumetest provides volumes that real MinIO servers have written, together with the
// responses of those servers. testdata/populate.py defines their contents, and TestRecord records them.
package volumetest

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/ostraka/ostraka/feature/remote"
)

// The root credentials of all volumes.
const (
	RootUser     = "minioroot"
	RootPassword = "minioroot-password"
)

//go:embed testdata
var archives embed.FS

// Complete returns the names of the volumes with all supported kinds of data, as RELEASE-DRIVES.
func Complete() []string {
	return []string{"2023-08-1", "2023-08-4", "2025-01-1", "2025-01-4", "2026-02-4"}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Extract unpacks a volume into a temporary directory, and returns the paths of its drives.
func Extract(t testing.TB, name string) (drives []string) {
	t.Helper()
	return extract(t, name, true)
}

// ExtractMetadata is like Extract, but faster, because it leaves the part files empty.
func ExtractMetadata(t testing.TB, name string) (drives []string) {
	t.Helper()
	return extract(t, name, false)
}

func extract(t testing.TB, name string, withParts bool) (drives []string) {
	t.Helper()
	archive, err := archives.ReadFile("testdata/" + name + ".tar.zst")
	must(t, err)
	z, err := zstd.NewReader(bytes.NewReader(archive))
	must(t, err)
	defer z.Close()
	root, err := os.OpenRoot(t.TempDir())
	must(t, err)
	defer root.Close()
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		must(t, err)
		var data []byte
		if withParts || !strings.HasPrefix(filepath.Base(h.Name), "part.") {
			data = make([]byte, h.Size)
			_, err := io.ReadFull(r, data)
			must(t, err)
		}
		if h.Typeflag == tar.TypeDir {
			must(t, root.MkdirAll(h.Name, 0o750))
		} else {
			must(t, root.WriteFile(h.Name, data, 0o600))
		}
	}
	drives, err = filepath.Glob(filepath.Join(root.Name(), "d[0-9]"))
	must(t, err)
	Backdate(t, drives...)
	return drives
}

// Backdate makes drives look as if MinIO had stopped an hour ago, so that a conversion does not wait.
func Backdate(t testing.TB, drives ...string) {
	t.Helper()
	stopped := time.Now().Add(-time.Hour)
	for _, dir := range drives {
		tmp := filepath.Join(dir, ".minio.sys", "tmp")
		entries, err := os.ReadDir(tmp)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		must(t, err)
		for _, e := range entries {
			must(t, os.Chtimes(filepath.Join(tmp, e.Name()), stopped, stopped))
		}
		must(t, os.Chtimes(tmp, stopped, stopped))
	}
}

// Recording holds the responses of the MinIO server that wrote a volume.
type Recording struct {
	Buckets   map[string]*Bucket
	Quotas    map[string]int64
	IAMExport []byte // a ZIP file
}

// Recorded returns the recording that belongs to the result of Extract.
func Recorded(t testing.TB, drives []string) (r Recording) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(drives[0], "..", "recording.json"))
	must(t, err)
	must(t, json.Unmarshal(data, &r))
	// The release of 2023 serves this object without decompressing it. Expect what populate.py has uploaded.
	if list := r.Buckets["plain"].Keys["compressed/copied.log"]; list != nil {
		list[0].Size, list[0].SHA256 = 2<<20, "2a45eeda1f902316375370a5ac1b0f1368136a396bca5a081c6c89dd6eb570b4"
	}
	return r
}

// Bucket holds everything that an import reads from a bucket.
type Bucket struct {
	Versioning int
	Documents  map[string]string    // by subresource
	Keys       map[string][]Version // newest first
}

// Version describes a version or delete marker.
type Version struct {
	ID, ETag     string
	Millis, Size int64
	DeleteMarker bool
	Attributes   *remote.Attributes
	Parts        []remote.Part
	SHA256       string
}

// Source is a running server or a volume.
type Source interface {
	Buckets(ctx context.Context) ([]string, error)
	OpenBucket(ctx context.Context, name string) (*remote.Bucket, error)
}

// Read reads all buckets of a source.
func Read(t testing.TB, source Source) map[string]*Bucket {
	t.Helper()
	names, err := source.Buckets(t.Context())
	must(t, err)
	all := map[string]*Bucket{}
	for _, name := range names {
		b, err := source.OpenBucket(t.Context(), name)
		must(t, err)
		result := &Bucket{Versioning: int(b.Versioning), Documents: map[string]string{}, Keys: map[string][]Version{}}
		for subresource, element := range map[string]string{
			"policy": "", "object-lock": "ObjectLockConfiguration", "tagging": "Tagging", "lifecycle": "LifecycleConfiguration",
			"encryption": "ServerSideEncryptionConfiguration", "replication": "ReplicationConfiguration",
		} {
			document, err := b.Document(t.Context(), subresource, element)
			if must(t, err); document != nil {
				result.Documents[subresource] = string(document)
			}
		}
		for versions, err := range b.Keys(t.Context(), "") {
			must(t, err)
			for i := range versions {
				v, err := ReadVersion(t.Context(), b, &versions[i])
				if err != nil {
					t.Fatalf("%s/%s: %v", name, versions[i].Key, err)
				}
				result.Keys[versions[i].Key] = append(result.Keys[versions[i].Key], v)
			}
		}
		all[name] = result
	}
	return all
}

// ReadVersion reads the attributes and data of a listed version.
func ReadVersion(ctx context.Context, b *remote.Bucket, v *remote.Version) (result Version, err error) {
	result = Version{ID: v.ID, ETag: v.ETag, Millis: v.ModTime.UnixMilli(), Size: v.Size, DeleteMarker: v.DeleteMarker}
	if v.DeleteMarker || v.Err != nil {
		return result, v.Err
	}
	if result.Parts, err = b.Parts(ctx, v); err != nil {
		return result, err
	}
	o, err := b.Open(ctx, v)
	if err != nil {
		return result, err
	}
	defer o.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, o)
	result.Attributes, result.SHA256 = o.Attributes, hex.EncodeToString(sum.Sum(nil))
	return result, err
}

// Compare reports the differences between the buckets, versioning states and keys of got and a recording.
// got must also have the key that MinIO serves, but does not list.
func Compare(t testing.TB, got, recorded map[string]*Bucket) {
	t.Helper()
	if g, w := slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(recorded)); !slices.Equal(g, w) {
		t.Fatalf("the buckets are %q, want %q", g, w)
	}
	for name, want := range recorded {
		if got[name].Versioning != want.Versioning {
			t.Errorf("the versioning state of %s is %d, want %d", name, got[name].Versioning, want.Versioning)
		}
		keys := maps.Clone(got[name].Keys)
		for key, versions := range want.Keys {
			g, _ := json.Marshal(asRecorded(keys[key], versions))
			if w, _ := json.Marshal(versions); !bytes.Equal(g, w) {
				t.Errorf("%s/%s:\ngot  %s\nwant %s", name, key, g, w)
			}
			delete(keys, key)
		}
		var unlisted []string
		if want.Keys["a"] != nil && want.Keys["a/hidden"] == nil {
			unlisted = []string{"a/hidden"}
		}
		if extra := slices.Sorted(maps.Keys(keys)); !slices.Equal(extra, unlisted) {
			t.Errorf("the keys of %s that MinIO did not list are %q, want %q", name, extra, unlisted)
		}
	}
}

// asRecorded removes the facts that MinIO's release of 2023 stores, but does not reveal: the gaps between
// part numbers, and the checksums of multipart objects.
func asRecorded(got, recorded []Version) []Version {
	if len(got) != 1 || len(recorded) != 1 || got[0].Parts == nil || recorded[0].Parts == nil {
		return got
	}
	v, want := got[0], recorded[0]
	if n := len(want.Parts); want.Parts[n-1].Number == n {
		v.Parts = slices.Clone(v.Parts)
		for i := range v.Parts {
			v.Parts[i].Number = i + 1
		}
	}
	if sum := v.Attributes.Checksum; sum != nil && sum.Composite && want.Attributes.Checksum == nil {
		v.Attributes = new(*v.Attributes)
		v.Attributes.Checksum = nil
	}
	return []Version{v}
}
