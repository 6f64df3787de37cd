package inventory

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

// shelf is a fake bucket that also records the delivered files.
type shelf struct {
	bucket.Bucket
	objects   []object.Info
	listings  int
	delivered map[string][]byte
	refuse    error
}

func (s *shelf) ListVersions(_ context.Context, _ bucket.Bucket, o object.ListVersionsOptions) (r object.ListVersionsResult, _ error) {
	s.listings++
	for _, x := range s.objects {
		if !strings.HasPrefix(x.Key, o.Prefix) || x.Key+" "+x.VersionID <= o.KeyMarker+" "+o.VersionMarker && o.KeyMarker != "" {
			continue
		}
		if len(r.Versions) == 2 { // Use small pages so that a listing needs several.
			r.Truncated, r.NextKeyMarker, r.NextVersionMarker = true, r.Versions[1].Key, r.Versions[1].VersionID
			break
		}
		r.Versions = append(r.Versions, x)
	}
	return r, nil
}

func (s *shelf) SetBucketConfig(_ context.Context, _ bucket.Bucket, document string, value []byte) error {
	s.Config = s.Config.With(document, value)
	return nil
}

func (s *shelf) deliver(_ context.Context, p *Parcel) error {
	if s.refuse == nil {
		s.delivered[p.Key] = p.Body
	}
	return s.refuse
}

func newShelf(i ...bucket.Inventory) *shelf {
	s := &shelf{Bucket: bucket.Bucket{ID: 1, Name: "photos", Versioning: bucket.Enabled}, delivered: map[string][]byte{}}
	for _, x := range i {
		s.Config = s.Config.With(bucket.InventoryDocument, s.Config.WithInventory(x))
	}
	at := time.Date(2026, 11, 6, 21, 32, 5, 7, time.UTC)
	s.objects = []object.Info{
		{Key: `a "b",c/ü+`, VersionID: "v1", Versioning: bucket.Enabled, IsLatest: true, Size: 5, ETag: "e1", ModTime: at, Owner: "79a5"},
		{Key: "gone", VersionID: "v2", Versioning: bucket.Enabled, IsLatest: true, DeleteMarker: true, ModTime: at},
		{Key: "gone", VersionID: "v3", Versioning: bucket.Enabled, Size: 1 << 40, ETag: "e2-3", Upload: true, ModTime: at, Lock: object.Lock{RetainMode: 2, RetainUntil: at.AddDate(1, 0, 0)}},
		{Key: "k", VersionID: "null", Versioning: bucket.Enabled, IsLatest: true, ETag: "e3", ModTime: at},
		{Key: "l", VersionID: "v4", Versioning: bucket.Enabled, IsLatest: true, ETag: "e4", ModTime: at},
	}
	return s
}

func (s *shelf) maker(now *time.Time) *Maker {
	return New(Config{Mine: func() bool { return true }, Buckets: func() []bucket.Bucket { return []bucket.Bucket{s.Bucket} }, Objects: s, Deliver: s.deliver,
		MayDeliver: func(context.Context, *Parcel) error { return s.refuse }, Now: func() time.Time { return *now }})
}

// only returns the single delivered file whose key matches pattern.
func (s *shelf) only(t *testing.T, pattern string) []byte {
	t.Helper()
	fits := regexp.MustCompile(pattern)
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(s.delivered)), func(k string) bool { return !fits.MatchString(k) })
	if len(keys) != 1 {
		t.Fatalf("%q match %s, want exactly one key", keys, pattern)
	}
	return s.delivered[keys[0]]
}

var (
	versions = bucket.Inventory{
		ID:       "all",
		Enabled:  true,
		Versions: true,
		Fields:   []string{"Size", "LastModifiedDate", "ETag", "IsMultipartUploaded", "ObjectLockRetainUntilDate", "ObjectLockMode"},
		Target:   "lists",
		Folder:   "inv/",
	}
	current = bucket.Inventory{ID: "now", Enabled: true, Prefix: "", Fields: []string{"Size", "StorageClass", "EncryptionStatus"}, Target: "lists"}
)

func TestCSVReports(t *testing.T) {
	s := newShelf(versions, current)
	now := time.Date(2026, 12, 23, 9, 5, 0, 0, time.UTC)
	s.maker(&now).Work(t.Context())

	unpacked, err := gzip.NewReader(bytes.NewReader(s.only(t, `^inv/photos/all/data/[0-9a-f]{32}\.csv\.gz$`)))
	if err != nil {
		t.Fatal(err)
	}
	rows, err := csv.NewReader(unpacked).ReadAll()
	want := `[photos a+%22b%22%2Cc/%C3%BC%2B v1 true false 5 2026-11-06T21:32:05.000Z e1 false  ]
[photos gone v2 true true  2026-11-06T21:32:05.000Z    ]
[photos gone v3 false false 1099511627776 2026-11-06T21:32:05.000Z e2-3 true 2027-11-06T21:32:05.000Z COMPLIANCE]
[photos k null true false 0 2026-11-06T21:32:05.000Z e3 false  ]
[photos l v4 true false 0 2026-11-06T21:32:05.000Z e4 false  ]
`
	got := ""
	for _, r := range rows {
		got += fmt.Sprintln(r)
	}
	if err != nil || got != want {
		t.Errorf("%v\n%swant\n%s", err, got, want)
	}
	var manifest struct {
		SourceBucket, DestinationBucket, Version, CreationTimestamp, FileFormat, FileSchema string
		Files                                                                               []struct{ Key, MD5checksum string }
	}
	if err := json.Unmarshal(s.only(t, `^inv/photos/all/2026-12-23T09-05Z/manifest\.json$`), &manifest); err != nil {
		t.Fatal(err)
	}
	if manifest.SourceBucket != "photos" || manifest.DestinationBucket != "arn:aws:s3:::lists" || manifest.CreationTimestamp != "1798016700000" ||
		manifest.FileSchema != "Bucket, Key, VersionId, IsLatest, IsDeleteMarker, Size, LastModifiedDate, ETag, IsMultipartUploaded, ObjectLockRetainUntilDate, ObjectLockMode" ||
		len(manifest.Files) != 1 || s.delivered[manifest.Files[0].Key] == nil {
		t.Errorf("the manifest: %+v", manifest)
	}
	if links := s.only(t, `^inv/photos/all/hive/dt=2026-12-23-09-05/symlink\.txt$`); string(links) != "s3://lists/"+manifest.Files[0].Key+"\n" {
		t.Errorf("for Hive: %s", links)
	}
	s.only(t, `^inv/photos/all/2026-12-23T09-05Z/manifest\.checksum$`)

	unpacked, err = gzip.NewReader(bytes.NewReader(s.only(t, `^photos/now/data/`)))
	if err != nil {
		t.Fatal(err)
	}
	if all, err := io.ReadAll(
		unpacked,
	); err != nil ||
		string(all) != "\"photos\",\"a+%22b%22%2Cc/%C3%BC%2B\",\"5\",\"STANDARD\",\"NOT-SSE\"\n\"photos\",\"k\",\"0\",\"STANDARD\",\"NOT-SSE\"\n\"photos\",\"l\",\"0\",\"STANDARD\",\"NOT-SSE\"\n" {
		t.Errorf("current versions: %v\n%s", err, all)
	}
}

func TestParquetReports(t *testing.T) {
	i := versions
	i.Parquet = true
	s := newShelf(i)
	now := time.Date(2026, 12, 23, 9, 5, 0, 0, time.UTC)
	s.maker(&now).Work(t.Context())
	body := s.only(t, `^inv/photos/all/data/[0-9a-f]{32}\.parquet$`)
	type row struct {
		Bucket       string     `parquet:"bucket"`
		Key          string     `parquet:"key"`
		Version      *string    `parquet:"version_id"`
		Latest       *bool      `parquet:"is_latest"`
		DeleteMarker *bool      `parquet:"is_delete_marker"`
		Size         *int64     `parquet:"size"`
		Modified     *time.Time `parquet:"last_modified_date,timestamp(millisecond)"`
		ETag         *string    `parquet:"e_tag"`
		Mode         *string    `parquet:"object_lock_mode"`
	}
	rows, err := parquet.Read[row](bytes.NewReader(body), int64(len(body)))
	if err != nil || len(rows) != 5 {
		t.Fatalf("%d rows, %v", len(rows), err)
	}
	if r := rows[0]; r.Bucket != "photos" || r.Key != `a "b",c/ü+` || *r.Version != "v1" || !*r.Latest || *r.DeleteMarker || *r.Size != 5 ||
		r.Modified.UTC() != time.Date(2026, 11, 6, 21, 32, 5, 0, time.UTC) ||
		r.Mode != nil {
		t.Errorf("the first row: %+v", r)
	}
	if r := rows[1]; !*r.DeleteMarker || r.Size != nil || r.ETag != nil {
		t.Errorf("a delete marker: %+v", r)
	}
	if r := rows[2]; *r.Size != 1<<40 || *r.Mode != "COMPLIANCE" || *r.Latest {
		t.Errorf("an older version: %+v", r)
	}
}

func TestReportSchedule(t *testing.T) {
	weekly := current
	weekly.ID, weekly.Weekly = "weekly", true
	off := current
	off.ID, off.Enabled = "off", false
	s := newShelf(current, weekly, off)
	now := time.Date(2026, 12, 23, 23, 59, 0, 0, time.UTC) // This date is a Wednesday.
	m := s.maker(&now)
	made := func() string {
		clear(s.delivered)
		m.Work(t.Context())
		var of []string
		for key := range s.delivered {
			if id, ok := strings.CutSuffix(key, "/manifest.json"); ok {
				of = append(of, strings.Split(id, "/")[1])
			}
		}
		slices.Sort(of)
		return strings.Join(of, " ")
	}
	for _, c := range []struct {
		after time.Duration
		want  string
	}{{0, "now weekly"}, {0, ""}, {time.Minute, "now"}, {time.Hour, ""}, {72 * time.Hour, "now weekly"}, {24 * time.Hour, "now"}} {
		now = now.Add(c.after)
		if got := made(); got != c.want {
			t.Errorf("at %v: %q, want %q", now, got, c.want)
		}
	}

	// If delivery is denied, the bucket must not be listed, and the report is retried an hour
	// later. A process that is not responsible for the reports must generate none.
	now, s.refuse, s.listings = now.Add(24*time.Hour), errors.New("no"), 0
	if made(); s.listings != 0 {
		t.Errorf("%d listings ran although no report is due, want 0", s.listings)
	}
	s.refuse = nil
	if got := made(); got != "" {
		t.Errorf("retried immediately: %s", got)
	}
	now = now.Add(time.Hour)
	m.Mine = func() bool { return false }
	if got := made(); got != "" {
		t.Errorf("a process that is not responsible generated the report %s, want none", got)
	}
	m.Mine = func() bool { return true }
	if got := made(); got != "now" {
		t.Errorf("an hour later: %q", got)
	}
}

func TestColumnOrderAndPartitionsFollowTheLayout(t *testing.T) {
	for _, c := range []struct {
		aws, parquet bool
		minute, want string
	}{
		{true, false, "00", "Bucket, Key, Size, ETag, StorageClass"},
		{true, true, "00", "bucket=photos key=k size=0 e_tag=e3 storage_class=STANDARD"},
		{false, false, "05", "Bucket, Key, Size, StorageClass, ETag"},
		{false, true, "05", "bucket=photos e_tag=e3 key=k size=0 storage_class=STANDARD"},
	} {
		s := newShelf(bucket.Inventory{ID: "id", Enabled: true, Prefix: "k", Target: "lists",
			Fields: []string{"Size", "StorageClass", "ETag"}, Parquet: c.parquet, AWSLayout: c.aws})
		now := time.Date(2026, 12, 23, 9, 5, 0, 0, time.UTC)
		s.maker(&now).Work(t.Context())
		s.only(t, `/hive/dt=2026-12-23-09-`+c.minute+`/symlink\.txt$`)
		var manifest struct{ FileSchema string }
		if err := json.Unmarshal(s.only(t, `/2026-12-23T09-`+c.minute+`Z/manifest\.json$`), &manifest); err != nil {
			t.Fatal(err)
		}
		got := manifest.FileSchema
		if c.parquet {
			r := parquet.NewReader(bytes.NewReader(s.only(t, `\.parquet$`)))
			rows := make([]parquet.Row, 1)
			if n, err := r.ReadRows(rows); n != 1 {
				t.Fatal(err)
			}
			var cells []string
			for i, f := range r.Schema().Fields() {
				cells = append(cells, f.Name()+"="+rows[0][i].String())
			}
			got = strings.Join(cells, " ")
		}
		if got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
