package object

import (
	"bytes"
	"context"
	"runtime"
	"sync"
	"testing"
	"weak"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// copiesOf returns the drives that store an intact copy of the current version of bkt/key, and the
// version's erasure profile.
func (s *stack) copiesOf(key string) (drives []uint16, p erasure.Profile) {
	s.t.Helper()
	ctx := context.Background()
	d := bodies(s.t, s.Named, "bkt", key)[0].data
	for num := range s.down {
		if drive, ok := s.set.Shards(uint16(num)); ok {
			if b, err := drive.InlineShard(ctx, d.ID); err == nil && erasure.VerifyInline(d.Profile, d.ID, d.Size, int(b[3]), b) == nil {
				drives = append(drives, uint16(num))
			}
		}
	}
	return drives, d.Profile
}

func TestSmallObjectsAreCopiedToEveryMember(t *testing.T) {
	s := newStack(t, stackOptions{tune: func(c *Config) { c.CopyLimit = 2000 }})
	s.bucketFor("bkt", Enabled)
	copied, coded := erasure.Profile{Data: 1, Parity: 3}, erasure.Profile{Data: 2, Parity: 2}
	for _, c := range []struct {
		size int
		want erasure.Profile
	}{{0, copied}, {1, copied}, {2000, copied}, {2001, coded}} {
		want := body(uint64(c.size), c.size)
		if _, err := s.put("bkt", "k", want, PutOptions{}); err != nil {
			t.Fatal(err)
		}
		if drives, p := s.copiesOf("k"); p != c.want || len(drives) < 3 {
			t.Errorf("%d bytes: drives %v have copies with the profile %v, want at least 3 with %v", c.size, drives, p, c.want)
		}
		for num := range s.down {
			s.down[num].Store(true)
			if _, got, err := s.get("bkt", "k", GetOptions{}); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%d bytes, without drive %d: read %d, %v", c.size, num, len(got), err)
			}
			s.down[num].Store(false)
		}
	}
}

// Only two drives accept a write, one fewer than the write quorum. The next operation that finds
// the partial write must complete it and copy the object data to a write quorum of drives.
func TestRecoveringPartialWriteReplicatesItsData(t *testing.T) {
	for _, c := range []struct {
		name string
		meet func(t *testing.T, s *stack) error
	}{
		{"a reader", func(_ *testing.T, s *stack) error { _, _, err := s.get("bkt", "k", GetOptions{}); return err }},
		{"a concurrent tagging", func(t *testing.T, s *stack) error {
			_, err := s.Modify(context.Background(), "bkt", "k", nil, func(v *metadata.Version) error {
				v.Tags = []metadata.Field{{Name: "a", Value: "b"}}
				return nil
			})
			return err
		}},
		{"a concurrent write of a newer version", func(t *testing.T, s *stack) error {
			if _, err := s.put("bkt", "k", body(3, 10), PutOptions{}); err != nil {
				return err
			}
			_, err := s.Delete(context.Background(), "bkt", "k", DeleteOptions{VersionID: &newestVersions(t, s.Named, "k")[0].VersionID})
			return err
		}},
		{"whose condition fails", func(t *testing.T, s *stack) error {
			_, err := s.put("bkt", "k", body(3, 10), PutOptions{If: Conditions{IfNoneMatch: []string{"*"}}})
			if errs.Is(err, errs.Precondition) {
				return nil
			}
			return err
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newStack(t, stackOptions{})
			s.bucketFor("bkt", Enabled)
			want := body(2, 1000)
			// Delay the failures until two drives have accepted, because the writer cancels its
			// remaining calls once it sees the failures.
			var two sync.WaitGroup
			two.Add(2)
			var first [4]sync.Once
			took := func(drive uint16) { first[drive].Do(two.Done) }
			alone := func(drive uint16, op string) error {
				if op == "accept" && drive != 2 && drive != 3 {
					two.Wait()
					return errs.E("test", errs.Drive, "no accept comes here")
				}
				return nil
			}
			s.fault.Store(&alone)
			s.took.Store(&took)
			if _, err := s.put("bkt", "k", want, PutOptions{}); !errs.Is(err, errs.Unknown) {
				t.Fatalf("a write that two drives accepted: got %v", err)
			}
			s.took.Store(nil)
			s.fault.Store(nil)
			// Any two of the remaining drives include one that accepted the write.
			s.down[1].Store(true)
			if err := c.meet(t, s); err != nil {
				t.Fatal(err)
			}
			drives, _ := s.copiesOf("k")
			if _, got, err := s.get("bkt", "k", GetOptions{}); len(drives) < 3 || err != nil || !bytes.Equal(got, want) {
				t.Errorf("drives %v have copies; read %d bytes, %v; want at least 3 copies and the original data", drives, len(got), err)
			}
		})
	}
}

// Drives cache recently written records to speed up the next operation. A cached record must not
// keep the object data in memory.
func TestCachedRecordDoesNotRetainObjectData(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	loc, err := s.locateIn("Put", bucketOf(s), []byte("k"))
	if err != nil {
		t.Fatal(err)
	}
	f, err := newTransformChain("Put", nil, false)
	if err != nil {
		t.Fatal(err)
	}
	h := s.hashing.newHasher(bytes.NewReader(body(1, 2000)), 2000, nil, false)
	defer h.close()
	w, err := s.write(context.Background(), "Put", loc, loc.objectAddress(), "", h, f, true)
	if err != nil {
		t.Fatal(err)
	}
	data, row := w.data, weak.Make(&w.persist[0].Inline[0])
	if row.Value() == nil {
		t.Fatal("the record has no data")
	}
	runtime.KeepAlive(w)
	w = nil
	runtime.GC()
	if row.Value() != nil {
		t.Errorf("the data of %s is still in memory", data.ID)
	}
	runtime.KeepAlive(data)
}

func TestTimeOrderedIDsRequireInlineData(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	for _, size := range []int{0, s.c.InlineLimit, s.c.InlineLimit + 1} {
		if _, err := s.put("bkt", "k", body(1, size), PutOptions{}); err != nil {
			t.Fatal(err)
		}
		if d := bodies(t, s.Named, "bkt", "k")[0].data; (d.ID.Prefix() >= erasure.SampledFrom) != d.Inline() {
			t.Errorf("%d bytes: the ID is %v", size, d.ID)
		}
	}
}
