package placement

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

// naiveMoved models one position of a partition: its current drive, and the source drive that still
// has its shards, if any.
type naiveMoved struct{ member, source uint16 }

func TestRandomMovesAgreeWithANaiveTable(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 2))
	for range 20 {
		n := 1 + rnd.IntN(5)
		k := 1 + rnd.IntN(n)
		l := mustLayout(t, cluster(1+rnd.IntN(4), equal(n+1+rnd.IntN(4))...), k, n-k, uint8(rnd.IntN(6)))
		table := make([][]naiveMoved, l.Partitions())
		for p := range table {
			for _, num := range l.Group(uint32(p)).Drives {
				table[p] = append(table[p], naiveMoved{member: num})
			}
		}
		for range 200 {
			p, pos := uint32(rnd.IntN(len(table))), rnd.IntN(n)
			m := Move{p, pos, table[p][pos].member, l.Drives()[rnd.IntN(len(l.Drives()))].Num}
			at := &table[p][pos]
			if rnd.IntN(3) == 0 {
				// Report that the position's shards have finished moving.
				done := Move{p, pos, at.source, at.member}
				before := l.Number()
				l = l.Moved([]Move{done})
				if (l.Number() != before) != (at.source != 0) {
					t.Fatalf("seed %d: %+v: layout %d became %d", seed, done, before, l.Number())
				}
				at.source = 0
			} else {
				taken := slices.ContainsFunc(table[p], func(x naiveMoved) bool { return x.member == m.To || x.source == m.To })
				f := 1 + rnd.IntN(n)
				next, err := l.Move([]Move{m}, []int{f})
				if (err == nil) != (!taken && at.source == 0) {
					t.Fatalf("seed %d: move %+v in %v: %v", seed, m, table[p], err)
				}
				if err != nil {
					if !errs.Is(err, errs.Invalid) {
						t.Fatalf("seed %d: %v, want kind Invalid", seed, err)
					}
					continue
				}
				if g, h := l.Group(p), next.Group(p); h.Epoch != g.Epoch+1 || h.Spread != f || h.Quorum != RecordQuorum(l.Profile(), f) || next.Number() != l.Number()+1 {
					t.Fatalf("seed %d: %+v became %+v", seed, g, h)
				}
				l = next
				*at = naiveMoved{m.To, m.From}
			}
			b := l.Append(nil)
			back, err := Decode(b)
			if err != nil || !bytes.Equal(back.Append(nil), b) {
				t.Fatalf("seed %d: %v", seed, err)
			}
			for _, x := range []*Layout{l, back} {
				for p, row := range table {
					g := x.Group(uint32(p))
					for pos, want := range row {
						if source, _ := g.SourceAt(pos); g.Drives[pos] != want.member || source != want.source {
							t.Fatalf("seed %d: partition %d is %+v, want %v", seed, p, g, row)
						}
					}
				}
			}
		}
		// A drive that is still the source of a move can be removed from the layout only with
		// WithoutLost. A member cannot be removed at all.
		for _, d := range l.Drives() {
			source := slices.ContainsFunc(table, func(row []naiveMoved) bool {
				return slices.ContainsFunc(row, func(x naiveMoved) bool { return x.source == d.Num })
			})
			member := slices.ContainsFunc(table, func(row []naiveMoved) bool {
				return slices.ContainsFunc(row, func(x naiveMoved) bool { return x.member == d.Num })
			})
			if len(l.MovesFrom(d.Num)) > 0 != source {
				t.Fatalf("seed %d: drive %d is the source of the moves %v, which differs from the model", seed, d.Num, l.MovesFrom(d.Num))
			}
			_, err := l.Without(d.Num)
			_, lost := l.WithoutLost(d.Num)
			if (err == nil) != (!member && !source) || (lost == nil) != !member {
				t.Fatalf("seed %d: drive %d (member %v, source %v): Without returned %v, and WithoutLost %v",
					seed, d.Num, member, source, err, lost)
			}
		}
	}
}

func TestEncodingIsUnchangedWithoutSourceDrives(t *testing.T) {
	l := mustLayout(t, cluster(1, equal(5)...), 2, 2, 3)
	g := l.Group(0)
	to := uint16(0)
	for _, d := range l.Drives() {
		if g.Position(d.Num) < 0 {
			to = d.Num
		}
	}
	m := Move{0, 1, g.Drives[1], to}
	moved, err := l.Move([]Move{m}, []int{1})
	if err != nil {
		t.Fatal(err)
	}
	done := moved.Moved([]Move{m})
	for _, x := range []*Layout{l, done} {
		if b := x.Append(nil); bytes.Contains(b[len(b)-20:], []byte{10<<3 | 2}) && x.sources != nil {
			t.Errorf("layout %d has a table of source drives, want none", x.Number())
		}
	}
	if len(moved.Append(nil)) <= len(done.Append(nil)) {
		t.Error("the source drive is not encoded")
	}
}
