package object

import (
	"bytes"
	"context"
	"errors"
	"io"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// reduce sets the erasure profile of the REDUCED_REDUNDANCY class to k+m and returns that profile.
func (s *stack) reduce(k, m uint8) erasure.Profile {
	s.t.Helper()
	p := profileFor(k, m)
	l, err := s.control.Layout().WithReduced(p)
	if err != nil {
		s.t.Fatal(err)
	}
	s.control.SetLayout(l)
	return p
}

// later returns a gateway whose clock is two hours ahead, so that it considers every multipart
// object old enough to re-encode.
func (s *stack) later() Named {
	s.t.Helper()
	g := s.gateway(s.meta, stackOptions{tune: func(c *Config) { c.Now = func() time.Time { return time.Now().Add(2 * time.Hour) } }})
	s.t.Cleanup(func() {
		if err := g.Close(context.Background()); err != nil {
			s.t.Error(err)
		}
	})
	return g
}

func atOnce(context.Context, int) error { return nil }

// bodyOf describes one piece of stored data that a version references, either directly or through a
// manifest.
type bodyOf struct {
	seq  uint64
	part int // part number; 0 for single-part data, -1 for a manifest
	data metadata.Data
}

// bodies returns the stored data that the versions of a key reference, all read from the same state
// of the record.
func bodies(t testing.TB, g Named, bucket, key string) (list []bodyOf) {
	t.Helper()
	ctx := context.Background()
	b, _ := g.control.Bucket(bucket)
	loc, err := g.locate(ctx, "test", b, key, false)
	if err != nil {
		t.Fatal(err)
	}
	add := func(v *metadata.Version) {
		if v.Data != nil {
			list = append(list, bodyOf{v.Seq, 0, *v.Data})
		}
		if v.Manifest == nil {
			return
		}
		list = append(list, bodyOf{v.Seq, -1, *v.Manifest})
		parts, err := g.manifestOf(ctx, "test", loc, v.Upload, v.Manifest, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range parts {
			list = append(list, bodyOf{v.Seq, x.info.Number, x.data})
		}
	}
	for below := ^uint64(0); ; {
		view, err := g.read(ctx, "test", loc, loc.objectAddress(), metadata.ReadOptions{Query: metadata.Query{Below: below}})
		if err != nil {
			t.Fatal(err)
		}
		if view.State == nil || view.State.Current == nil {
			return list
		}
		if below == ^uint64(0) {
			add(view.State.Current)
			below = view.State.Current.Seq
			continue
		}
		next := versionRows(view.Versions).below(below)
		if next == nil {
			return list
		}
		add(next)
		below = next.Seq
	}
}

// recodeKey re-encodes the given versions of a key.
func recodeKey(g Named, bucket uint64, key string, seqs []uint64, pace func(context.Context, int) error) (n int, err error) {
	for _, seq := range seqs {
		bodies, _, e := g.Recode(context.Background(), metadata.Address{Kind: metadata.KindObject, Bucket: bucket, Key: []byte(key)}, seq, pace)
		n += bodies
		err = errors.Join(err, e)
	}
	return n, err
}

func seqsOf(list []bodyOf) (seqs []uint64) {
	for _, b := range list {
		if !slices.Contains(seqs, b.seq) {
			seqs = append(seqs, b.seq)
		}
	}
	return seqs
}

// upload creates a multipart object with parts of the given sizes.
func (s *stack) upload(g Named, bucket, key string, o UploadOptions, sizes ...int) []byte {
	s.t.Helper()
	ctx := context.Background()
	up, err := g.CreateUpload(ctx, bucket, key, o)
	if err != nil {
		s.t.Fatal(err)
	}
	var list []CompletedPart
	var all []byte
	for i, n := range sizes {
		b := body(uint64(n)+77, n)
		p, err := g.PutPart(ctx, bucket, key, up.UploadID, 2*i+1, bytes.NewReader(b), PartOptions{Size: int64(n)})
		if err != nil {
			s.t.Fatal(err)
		}
		list, all = append(list, CompletedPart{Number: 2*i + 1, ETag: p.ETag, Checksums: p.Checksums}), append(all, b...)
	}
	if _, err := g.CompleteUpload(ctx, bucket, key, up.UploadID, list, CompleteOptions{}); err != nil {
		s.t.Fatal(err)
	}
	return all
}

// seen is everything that a client can observe in a bucket.
type seen struct {
	Versions []Info
	Current  []Info
	Infos    []Info // one entry per version
	Bodies   [][]byte
	Ranges   [][]byte
	Parts    [][]PartInfo
	Uploads  []Upload
}

func (s *stack) see(bucket string) (x seen) {
	s.t.Helper()
	ctx := context.Background()
	vs, err := s.ListVersions(ctx, bucket, ListVersionsOptions{Limit: 1000})
	if err != nil {
		s.t.Fatal(err)
	}
	ls, err := s.List(ctx, bucket, ListOptions{Limit: 1000})
	if err != nil {
		s.t.Fatal(err)
	}
	up, err := s.ListUploads(ctx, bucket, ListUploadsOptions{Limit: 1000})
	if err != nil {
		s.t.Fatal(err)
	}
	x.Versions, x.Current, x.Uploads = vs.Versions, ls.Objects, up.Uploads
	for _, v := range vs.Versions {
		if v.DeleteMarker {
			continue
		}
		info, b, err := s.get(bucket, v.Key, GetOptions{VersionID: &v.VersionID})
		if err != nil {
			s.t.Fatalf("%s, %s: %v", v.Key, v.VersionID, err)
		}
		x.Infos, x.Bodies = append(x.Infos, info), append(x.Bodies, b)
		if v.Size > 0 {
			_, b, err := s.get(bucket, v.Key, GetOptions{VersionID: &v.VersionID, Range: &Range{First: v.Size / 3, Last: v.Size - v.Size/4 - 1}})
			if err != nil {
				s.t.Fatalf("%s, %s: a range: %v", v.Key, v.VersionID, err)
			}
			x.Ranges = append(x.Ranges, b)
		}
		_, parts, _, err := s.Parts(ctx, bucket, v.Key, &v.VersionID, 0, 1000)
		if err != nil {
			s.t.Fatal(err)
		}
		x.Parts = append(x.Parts, parts)
	}
	return x
}

func TestReencodingIsInvisibleToClients(t *testing.T) {
	s := newStack(t, stackOptions{tune: coded})
	ctx := context.Background()
	s.bucketFor("bkt", Unversioned)
	rrs := PutOptions{Class: ClassReduced, Tags: tagged("one"), Meta: []metadata.Field{{Name: "m", Value: "x"}}, Checksums: []checksum.Algorithm{checksum.CRC32C}}
	put := func(key string, n int, o PutOptions) {
		t.Helper()
		if _, err := s.put("bkt", key, body(uint64(n), n), o); err != nil {
			t.Fatal(err)
		}
	}
	put("stacked", 3000, rrs) // This becomes the null version.
	put("without md5", 300<<10, PutOptions{Class: ClassReduced, NoMD5: true})
	if err := s.SetVersioning(ctx, "bkt", Enabled); err != nil {
		t.Fatal(err)
	}
	for i, n := range []int{0, 1, 4096, 4097, 256 << 10, 700 << 10} {
		put("size "+strconv.Itoa(n), n, rrs)
		put("stacked", n+1, PutOptions{Class: ClassReduced})
		put("standard", n+2, PutOptions{})
		if i == 2 {
			if _, err := s.Delete(ctx, "bkt", "stacked", DeleteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	s.upload(s.Named, "bkt", "parts", UploadOptions{Class: ClassReduced}, 300<<10, 5, 600<<10)
	s.upload(s.Named, "bkt", "parts", UploadOptions{Class: ClassReduced, ChecksumAlgorithm: checksum.SHA256, ChecksumType: checksum.Composite}, 100, 6000)
	s.upload(s.Named, "bkt", "stacked", UploadOptions{Class: ClassReduced}, 5000, 10)
	put("stacked", 12, PutOptions{Class: ClassReduced})
	if _, err := s.CreateUpload(ctx, "bkt", "open", UploadOptions{Class: ClassReduced}); err != nil {
		t.Fatal(err)
	}
	before := s.see("bkt")
	old := make(map[erasure.DataID]bool)
	want := s.reduce(1, 3)
	g := s.later()
	keys := []string{"stacked", "without md5", "standard", "parts"}
	for _, n := range []int{0, 1, 4096, 4097, 256 << 10, 700 << 10} {
		keys = append(keys, "size "+strconv.Itoa(n))
	}
	for _, key := range keys {
		list := bodies(t, g, "bkt", key)
		todo := 0
		for _, b := range list {
			if key == "standard" {
				continue
			}
			if old[b.data.ID] = true; b.part >= 0 {
				todo++
			}
		}
		if n, err := recodeKey(g, 1, key, seqsOf(list), atOnce); err != nil || n != todo {
			t.Fatalf("%s: re-encoded %d data IDs, want %d; error %v", key, n, todo, err)
		}
		if n, err := recodeKey(g, 1, key, seqsOf(list), atOnce); err != nil || n != 0 {
			t.Fatalf("%s: a second pass re-encoded %d data IDs, want 0; error %v", key, n, err)
		}
		for _, b := range bodies(t, g, "bkt", key) {
			p := want
			if key == "standard" || b.part < 0 {
				p = s.control.Layout().Profile()
			}
			if b.data.Profile != p || old[b.data.ID] {
				t.Errorf("%s: %+v, want %s", key, b, p)
			}
		}
	}
	if after := s.see("bkt"); !reflect.DeepEqual(before, after) {
		t.Errorf("re-encoding changed the versions:\nwant %+v\ngot %+v", before.Infos, after.Infos)
	}
	s.vanish(old)
	s.Named.manifests = manifestCache{} // Clear the cache, because the old manifests were deleted too.
	if after := s.see("bkt"); !reflect.DeepEqual(before, after) {
		t.Errorf("collecting the old data changed the versions:\nwant %+v\ngot %+v", before.Infos, after.Infos)
	}
}

// vanish deletes data from all drives without changing the records, as garbage collection would.
func (s *stack) vanish(data map[erasure.DataID]bool) {
	s.t.Helper()
	ctx := context.Background()
	stranger := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("stranger")}
	removed := 0
	for num := range s.down {
		d, ok := s.set.Shards(uint16(num))
		if !ok {
			continue
		}
		rows, err := d.ShardRows(ctx, erasure.DataID{}, 0, 10000)
		if err != nil {
			s.t.Fatal(err)
		}
		for _, r := range rows {
			if !data[r.ID.Data] {
				continue
			}
			if err := d.DeleteShard(ctx, stranger, r.ID.Data, r.ID.Chunk, metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)}); err != nil {
				s.t.Fatal(err)
			}
			removed++
		}
	}
	if removed == 0 {
		s.t.Fatal("no drive has any of the data")
	}
}

func TestReencodingWaitsForOfflineDrives(t *testing.T) {
	s := newStack(t, stackOptions{tune: coded})
	s.bucketFor("bkt", Unversioned)
	put := map[string][]byte{"small": body(1, 900), "large": body(2, 700<<10)}
	for key, b := range put {
		if _, err := s.put("bkt", key, b, PutOptions{Class: ClassReduced}); err != nil {
			t.Fatal(err)
		}
	}
	put["parts"] = s.upload(s.Named, "bkt", "parts", UploadOptions{Class: ClassReduced}, 300<<10, 100)
	want := s.reduce(2, 2)
	g := s.later()
	for num := range s.down {
		if _, ok := s.set.Shards(uint16(num)); !ok {
			continue
		}
		for key, b := range put {
			s.down[num].Store(true)
			before := bodies(t, g, "bkt", key)
			if n, err := recodeKey(g, 1, key, seqsOf(before), atOnce); !errs.Is(err, errs.Unavailable) && n == 0 {
				t.Fatalf("%s, drive %d offline: got %v, want an Unavailable error", key, num, err)
			}
			if after := bodies(t, g, "bkt", key); !reflect.DeepEqual(before, after) {
				t.Fatalf("%s, drive %d offline: the object was re-encoded, want it unchanged", key, num)
			}
			// A write with one parity shard is acknowledged without it, so the read may need this drive.
			s.down[num].Store(false)
			if _, got, err := s.get("bkt", key, GetOptions{}); err != nil || !bytes.Equal(got, b) {
				t.Fatalf("%s: %d bytes, %v", key, len(got), err)
			}
		}
	}
	for key, b := range put {
		if _, err := recodeKey(g, 1, key, seqsOf(bodies(t, g, "bkt", key)), atOnce); err != nil {
			t.Fatalf("%s: %v", key, err)
		}
		for _, x := range bodies(t, g, "bkt", key) {
			if x.data.Profile != want {
				t.Errorf("%s: %+v", key, x)
			}
		}
		if _, got, err := s.get("bkt", key, GetOptions{}); err != nil || !bytes.Equal(got, b) {
			t.Fatalf("%s: %d bytes, %v", key, len(got), err)
		}
	}
}

// meddler is a writer that calls f once, after the first Write.
type meddler struct {
	w    io.Writer
	once sync.Once
	f    func()
}

func (m *meddler) Write(p []byte) (int, error) {
	n, err := m.w.Write(p)
	m.once.Do(m.f)
	return n, err
}
