package wire

import (
	"bytes"
	"io"
	"net"
	"testing"
)

// writes records each write, and fails from write number failAt on.
type writes struct {
	net.Conn
	all    [][]byte
	failAt int // 0 means never
}

func (w *writes) Write(p []byte) (int, error) {
	if w.all = append(w.all, bytes.Clone(p)); w.failAt > 0 && len(w.all) >= w.failAt {
		return 0, io.ErrClosedPipe
	}
	return len(p), nil
}

func TestConnBatchesRecordsUntilFlush(t *testing.T) {
	record := bytes.Repeat([]byte("r"), 16<<10+22)
	below := &writes{}
	w := Of(Wrap(below))
	write := func(p []byte) {
		t.Helper()
		if n, err := w.Write(p); n != len(p) || err != nil {
			t.Fatalf("%d of %d bytes, %v", n, len(p), err)
		}
	}
	write(record) // written immediately
	w.Hold()
	var want []byte
	for range 2*heldRecords + 2 {
		write(record)
		want = append(want, record...)
	}
	huge := bytes.Repeat([]byte("h"), heldBytes+1)
	write(huge)
	write(record)
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	write(record) // written immediately
	want = append(append(append(append(append([]byte{}, record...), want...), huge...), record...), record...)
	if got := bytes.Join(below.all, nil); !bytes.Equal(got, want) {
		t.Errorf("wrote %d bytes, want the %d input bytes in order", len(got), len(want))
	}
	if n := len(below.all); n != 1+3+1+1+1 {
		t.Errorf("%d writes; want 7: one before the batch, three for its records, the large one, the flush, and one after it", n)
	}
}

func TestConnReportsBufferedWriteErrorsLater(t *testing.T) {
	below := &writes{failAt: 1}
	w := Of(Wrap(below))
	w.Hold()
	if _, err := w.Write([]byte("abc")); err != nil {
		t.Fatalf("a buffered write failed: %v", err)
	}
	if err := w.Flush(); err != io.ErrClosedPipe {
		t.Fatalf("got %v", err)
	}
	if _, err := w.Write([]byte("abc")); err != io.ErrClosedPipe || len(below.all) != 1 {
		t.Errorf("an unbuffered write returned %v after %d writes, want io.ErrClosedPipe and no write after the failed one", err, len(below.all))
	}
	w.Hold()
	if _, err := w.Write(make([]byte, heldBytes+1)); err != io.ErrClosedPipe {
		t.Errorf("a write after the failure returned %v, want io.ErrClosedPipe", err)
	}
	if err := w.Flush(); err != io.ErrClosedPipe || len(below.all) != 1 {
		t.Errorf("flush returned %v after %d writes, want io.ErrClosedPipe and no write after the failed one", err, len(below.all))
	}
}

func TestTheLastWriteEndsABatchOfKnownSize(t *testing.T) {
	below := &writes{}
	w := Of(Wrap(below))
	w.HoldBytes(5)
	for step, want := range []int{0, 0, 1, 2} {
		if _, err := w.Write([]byte("ab")); err != nil || len(below.all) != want {
			t.Errorf("write %d returned %v and left %d writes below, want %d", step, err, len(below.all), want)
		}
	}
	if got := string(bytes.Join(below.all, []byte(" "))); got != "ababab ab" {
		t.Errorf("got the writes %q, want a batch of three and a single one", got)
	}
}
