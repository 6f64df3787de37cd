package vfsx

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// pagedFile tracks the page reads that the kernel would need for writes to a file.
type pagedFile struct {
	vfs.File
	size  int64
	begun int64 // number of leading pages that have been written
	reads int   // pages that had to be read first
}

func (f *pagedFile) WriteAt(p []byte, off int64) (int, error) {
	end := off + int64(len(p))
	if end/Align >= f.begun && end%Align != 0 && end < f.size {
		f.reads++
	}
	f.begun, f.size = max(f.begun, wholePages(end)/Align), max(f.size, end)
	return f.File.WriteAt(p, off)
}

func TestLogPaddingAvoidsPageReads(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	t.Log("seed", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	for _, before := range []int{0, 100_000, 3 << 20} {
		fs := vfs.NewMem()
		if err := WriteFile(fs, "1.log", bytes.Repeat([]byte{0xff}, before)); err != nil {
			t.Fatal(err)
		}
		f, err := fs.ReuseForWrite("1.log", "2.log", WriteCategory)
		if err != nil {
			t.Fatal(err)
		}
		paged := &pagedFile{File: f, size: int64(before)}
		l := newPaddedLog(paged)
		var want []byte
		grew := 0
		for len(want) < 2<<20 {
			p := bytes.Repeat([]byte{byte(1 + rng.IntN(250))}, rng.IntN(1<<rng.IntN(16)))
			want = append(want, p...)
			size := paged.size
			if n, err := l.Write(p); n != len(p) || err != nil {
				t.Fatalf("%d of %d bytes were written: %v", n, len(p), err)
			}
			if paged.size > size {
				grew++
			}
		}
		got, err := ReadFile(fs, "2.log", 4<<20)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.HasPrefix(got, want) {
			t.Fatalf("with %d existing bytes: the log does not start with the written data", before)
		}
		if rest := bytes.TrimRight(got[len(want):], "\xff"); bytes.Count(rest, []byte{0}) != len(rest) || len(rest) > logGrowth+Align {
			t.Errorf("with %d existing bytes: the padding of %d bytes is too long, or not zeros", before, len(rest))
		}
		if paged.reads > 0 || grew > 16 {
			t.Errorf("with %d existing bytes: %d pages were read and the file grew %d times, want 0 and at most 16",
				before, paged.reads, grew)
		}
	}
}
