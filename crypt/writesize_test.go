package crypt

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

// growing is a WriteSizer that allows larger writes after its second.
type growing struct {
	bytes.Buffer
	writes []int
}

func (g *growing) Write(p []byte) (int, error) {
	g.writes = append(g.writes, len(p))
	return g.Buffer.Write(p)
}

func (g *growing) WriteSize() int {
	if len(g.writes) < 2 {
		return 2 * SegmentSize
	}
	return 8 * SegmentSize
}

func TestDestinationChoosesTheWriteSize(t *testing.T) {
	key := NewKey()
	x := encrypt(t, key, nil, SegmentSize, text(rand.New(rand.NewPCG(1, 1)), 19*SegmentSize))
	d, err := NewDecrypter(key, nil, SegmentSize, x.stored[:HeaderSize], int64(len(x.plain)))
	if err != nil {
		t.Fatal(err)
	}
	held := 0
	d.Buffers = func(size int) ([]byte, func()) {
		held += size
		return make([]byte, size), func() { held -= size }
	}
	var out growing
	w := d.Writer(&out, 0, int64(len(x.plain)))
	for p := range slices.Chunk(x.stored, 50_000) {
		if _, err := w.Write(p); err != nil || held > out.WriteSize() {
			t.Fatalf("%d bytes held after %d writes, %v", held, len(out.writes), err)
		}
	}
	if err := w.Close(); err != nil || held != 0 || !bytes.Equal(out.Bytes(), x.plain) || len(out.writes) != 4 {
		t.Errorf("writes of %v bytes, %d bytes held, %v", out.writes, held, err)
	}
}
