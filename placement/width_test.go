package placement

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// joins returns the moves that widen a partition to the layout's profile with the given drives.
func joins(l *Layout, partition uint32, joining ...uint16) (list []Move) {
	for i, num := range joining {
		list = append(list, Move{partition, l.Width(partition) + i, 0, num})
	}
	return list
}

func ones(n int) []int { return slices.Repeat([]int{1}, n) }

// widened returns a layout that started with profile 1+0 and in which the given partitions have
// been widened to 2+2.
func widened(t *testing.T, partitions ...uint32) *Layout {
	t.Helper()
	l := mustLayout(t, cluster(1, equal(1)...), 1, 0, 3)
	for i := range 4 {
		var err error
		if l, err = l.WithDrive(host(50+i, 2+i, "a", 1<<40)); err != nil {
			t.Fatal(err)
		}
	}
	l, err := l.WithProfile(profile(2, 2), profile(2, 1))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range partitions {
		if l, err = l.Move(joins(l, p, 50, 52, 53), ones(3)); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

func TestAPartitionBecomesWiderInOneStep(t *testing.T) {
	l := widened(t)
	if l.N() != 4 || l.FirstWidth() != 1 || l.Narrow() != 8 || !l.Widening() || l.Profile() != profile(2, 2) {
		t.Fatalf("n %d, first %d, %d narrow, profile %s, want 4, 1, 8 and 2+2", l.N(), l.FirstWidth(), l.Narrow(), l.Profile())
	}
	number := l.Number()
	next := widened(t, 5)
	for p := range next.Partitions() {
		g, was := next.Group(p), l.Group(p)
		if p != 5 {
			if !slices.Equal(g.Drives, []uint16{1}) || g.Quorum != (Quorum{1, 1, 1, 1}) || g.Profile != profile(1, 0) || next.ProfileOf("", p) != profile(1, 0) {
				t.Errorf("partition %d: %+v, want the narrow profile", p, g)
			}
			continue
		}
		if !slices.Equal(g.Drives, []uint16{1, 50, 52, 53}) || g.Epoch != was.Epoch+1 || g.Quorum != (Quorum{4, 3, 2, 3}) || g.Former != nil ||
			g.Profile != profile(2, 2) || next.ProfileOf(ClassReduced, p) != profile(2, 1) || next.Width(p) != 4 {
			t.Errorf("partition %d: %+v, want the wide profile", p, g)
		}
	}
	if next.Number() != number+1 || next.Narrow() != 7 {
		t.Errorf("layout %d after %d, %d narrow, want the next number and 7", next.Number(), number, next.Narrow())
	}
	all := widened(t, 0, 1, 2, 3, 4, 5, 6, 7)
	if all.Widening() || all.Narrow() != 0 || all.FirstWidth() != 1 {
		t.Errorf("widening %v, %d narrow, first %d, want false, 0 and 1", all.Widening(), all.Narrow(), all.FirstWidth())
	}
	if l.WithoutProfile().Profile() != profile(1, 0) || l.WithoutProfile().Widening() || l.WithoutProfile().N() != 1 {
		t.Errorf("WithoutProfile returned the profile %s, want 1+0", l.WithoutProfile().Profile())
	}
	if _, err := Decode(l.WithoutProfile().Append(nil)); err != nil {
		t.Errorf("without it: %v", err)
	}
	if next.WithoutProfile() != next || all.WithoutProfile() != all {
		t.Error("WithoutProfile removed a profile that partitions use")
	}
}

func TestALayoutMayBecomeWiderTwice(t *testing.T) {
	l := widened(t, 2, 3)
	for i := range 3 {
		var err error
		if l, err = l.WithDrive(host(60+i, 12+i, "a", 1<<40)); err != nil {
			t.Fatal(err)
		}
	}
	l, err := l.WithProfile(profile(4, 2), profile(4, 1))
	if err != nil {
		t.Fatal(err)
	}
	if l, err = l.Move(append(joins(l, 2, 60, 61), joins(l, 7, 50, 60, 61, 62, 53)...), ones(7)); err != nil {
		t.Fatal(err)
	}
	want := map[uint32]int{0: 1, 2: 6, 3: 4, 7: 6}
	for p, n := range want {
		if g := l.Group(p); len(g.Drives) != n || g.Quorum.N != n || g.First != 1 {
			t.Errorf("partition %d: %+v, want %d members", p, g, n)
		}
	}
	if !slices.Equal(l.Group(2).Drives, []uint16{1, 50, 52, 53, 60, 61}) {
		t.Errorf("members %v, want [1 50 52 53 60 61]", l.Group(2).Drives)
	}
	got, err := Decode(l.Append(nil))
	if err != nil || !bytes.Equal(got.Append(nil), l.Append(nil)) {
		t.Fatal(err)
	}
	// Data with several chunks must use a profile that fits the narrowest partition that stores one
	// of its chunks.
	seen := map[int]bool{}
	for i := range 200 {
		id := erasure.DataID{byte(i), 7}
		least := 6
		for c := range uint32(3) {
			least = min(least, len(l.Group(l.ChunkPartition(id, c, 2)).Drives))
		}
		prof := l.BodyProfiles(id, 3, 2)
		if prof.Width() != least {
			t.Errorf("%x: profiles of width %d, its partitions have %d members at least", id, prof.Width(), least)
		}
		seen[least] = true
	}
	if len(seen) != 3 {
		t.Errorf("the test reached only the widths %v, want 3 different ones", seen)
	}
}

func TestAProfileThatIsNotWiderIsRejected(t *testing.T) {
	l := mustLayout(t, cluster(1, equal(6)...), 2, 2, 3)
	for _, p := range []erasure.Profile{profile(1, 1), profile(2, 2), profile(3, 1), profile(4, 1), profile(5, 2), profile(20, 20), {}} {
		if _, err := l.WithProfile(p, p); !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v, want Invalid", p, err)
		}
	}
	if _, err := l.WithProfile(profile(4, 2), profile(5, 2)); !errs.Is(err, errs.Invalid) {
		t.Errorf("a reduced profile that is wider: %v, want Invalid", err)
	}
}

func TestInvalidWideningsAreRejected(t *testing.T) {
	l := widened(t, 5)
	for name, moves := range map[string][]Move{
		"too few joining drives":      joins(l, 3, 50, 51),
		"a joining drive twice":       joins(l, 3, 50, 51, 50),
		"a member":                    joins(l, 3, 50, 51, 1),
		"an unknown drive":            joins(l, 3, 50, 51, 99),
		"drive number 0":              joins(l, 3, 50, 51, 0),
		"a position twice":            {{3, 1, 0, 50}, {3, 1, 0, 51}, {3, 2, 0, 52}},
		"an occupied position":        {{3, 0, 0, 50}, {3, 1, 0, 51}, {3, 2, 0, 52}},
		"a partition that is wide":    {{5, 3, 0, 51}},
		"a move of a new position":    {{3, 1, 50, 51}},
		"a move and a widening":       append([]Move{{3, 0, 1, 50}}, joins(l, 3, 51, 52, 53)...),
		"a widening and a move of it": append(joins(l, 3, 51, 52, 53), Move{3, 0, 1, 50}),
	} {
		if _, err := l.Move(moves, ones(len(moves))); !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v, want Invalid", name, err)
		}
	}
	if _, err := l.Move(joins(l, 3, 51, 52, 53), []int{1, 1, 2}); !errs.Is(err, errs.Invalid) {
		t.Errorf("two spreads: %v, want Invalid", err)
	}
}

// Widening a partition must not change the drives on which existing data is looked up.
func TestWideningDoesNotMoveExistingShards(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 5))
	for range 300 {
		m := rnd.IntN(3)
		k := 1 + rnd.IntN(4)
		l := mustLayout(t, cluster(1, equal(k+m+rnd.IntN(4))...), k, m, 2)
		type body struct {
			id    erasure.DataID
			p     erasure.Profile
			width uint8
			at    []uint16
		}
		var bodies []body
		put := func(g Group, l *Layout) {
			for _, class := range []string{"", ClassReduced} {
				b := body{p: l.ProfileOf(class, 1)}
				b.id[0], b.id[1], b.id[2] = byte(rnd.Uint32()), byte(rnd.Uint32()), byte(rnd.Uint32())
				if n := len(g.Drives); n != l.FirstWidth() {
					b.width = uint8(n)
				}
				for _, pos := range g.Places(b.p, b.width, b.id) {
					b.at = append(b.at, g.Drives[pos])
				}
				bodies = append(bodies, b)
			}
		}
		put(l.Group(1), l)
		for step := range 2 {
			p := profile(k+1+step, m+1+step)
			var joining []uint16
			var err error
			for i := range p.N() - l.N() {
				num := 100 + 10*step + i
				if l, err = l.WithDrive(host(num, num, "a", 1<<40)); err != nil {
					t.Fatal(err)
				}
				joining = append(joining, uint16(num))
			}
			if l, err = l.WithProfile(p, profile(k+1, m)); err != nil {
				t.Fatal(err)
			}
			if l, err = l.Move(joins(l, 1, joining...), ones(len(joining))); err != nil {
				t.Fatal(err)
			}
			put(l.Group(1), l)
		}
		g := l.Group(1)
		for _, b := range bodies {
			var at []uint16
			for _, pos := range g.Places(b.p, b.width, b.id) {
				at = append(at, g.Drives[pos])
			}
			if !slices.Equal(at, b.at) || len(at) != b.p.N() {
				t.Fatalf("seed %d: data with profile %s and width %d is on %v, want %v as before", seed, b.p, b.width, at, b.at)
			}
		}
		if g.Places(profile(1, 0), uint8(len(g.Drives)+1), erasure.DataID{}) != nil {
			t.Fatal("Places returned positions for data that is wider than its partition, want nil")
		}
	}
}

// Every drive stores the encoded layout, so the encoding must stay stable. Existing encodings must
// still decode, and a layout that was never widened must be encoded without the widening fields.
func TestEncodedWidthsAreGolden(t *testing.T) {
	narrow := mustLayout(t, cluster(1, equal(4)...), 2, 1, 4)
	var never Layout = *narrow
	never.earlier = nil
	if !bytes.Equal(never.Append(nil), narrow.Append(nil)) || bytes.Contains(narrow.Append(nil), []byte{11<<3 | 2, 4}) {
		t.Error("a layout that was never widened encodes earlier profiles")
	}
	l := widened(t, 5)
	b := l.Append(nil)
	const want = "4f4c415901080710031a02020222020201"
	if got := hex.EncodeToString(b[:17]); got != want {
		t.Errorf("the encoding starts with %s, want %s", got, want)
	}
	// The encoding ends with the earlier profiles (1+0 and 1+0) and the run-length encoded stages:
	// five partitions at stage 0, one at stage 1, and two at stage 0.
	if tail := b[len(b)-8-14 : len(b)-8]; hex.EncodeToString(tail) != "5a0401000100"+"6206"+"000501010002" {
		t.Errorf("the encoding ends with %x, which differs from the golden bytes", tail)
	}
	// A narrow partition is encoded as {1, none, none, none} and the widened one as {1, 50, 52,
	// 53}. Drives are stored as indexes, and with five drives, index 5 means none.
	if !bytes.Contains(b, []byte{6<<3 | 2, 8, 0, 5, 5, 5, 0, 1, 3, 4}) {
		t.Errorf("the rows differ from the documented encoding: %x", b)
	}
	got, err := Decode(b)
	if err != nil || got.Number() != l.Number() || !slices.Equal(got.Group(5).Drives, l.Group(5).Drives) || got.Width(0) != 1 || got.FirstWidth() != 1 {
		t.Fatalf("%v, %+v, want the encoded layout", err, got)
	}
	for name, spoil := range map[string]func(l *Layout){
		"a stage for each partition, none narrow": func(l *Layout) { l.stages = bytes.Repeat([]byte{1}, 8) },
		"an earlier profile that is as wide":      func(l *Layout) { l.earlier = []Profiles{{profile(2, 2), profile(1, 0)}} },
		"an earlier reduced profile that is wide": func(l *Layout) { l.earlier = []Profiles{{profile(1, 0), profile(2, 0)}} },
		"a source drive for a new position":       func(l *Layout) { l.sources = make([]uint16, 32); l.sources[1] = 51 },
	} {
		x := *l
		spoil(&x)
		if _, err := Decode(x.Append(nil)); !errs.Is(err, errs.Corrupt) {
			t.Errorf("%s: %v, want Corrupt", name, err)
		}
	}
	// Change the stage of a partition and fix the checksum, so that the partition's member count no
	// longer matches its width.
	i := bytes.LastIndex(b, []byte{0, 5, 1, 1, 0, 2})
	x := slices.Clone(b)
	copy(x[i:], []byte{0, 6, 1, 1, 0, 1})
	if _, err := Decode(withSum(x[:len(x)-8])); !errs.Is(err, errs.Corrupt) {
		t.Errorf("a narrow row of a wide partition: %v, want Corrupt", err)
	}
}
