package logfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestMovedFileIsRecreated(t *testing.T) {
	name := filepath.Join(t.TempDir(), "log")
	f, err := Open(name, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	write := func(s string) {
		t.Helper()
		if _, err := f.Write([]byte(s)); err != nil {
			t.Fatal(err)
		}
	}
	write("1\n")
	if err := os.Rename(name, name+".1"); err != nil {
		t.Fatal(err)
	}
	write("2\n")
	write("3\n")
	if a, b := read(t, name+".1"), read(t, name); a != "1\n" || b != "2\n3\n" {
		t.Errorf("the rotated file has %q and the current one %q, want line 1 and lines 2 and 3", a, b)
	}
	if err := os.Truncate(name, 0); err != nil { // as copytruncate does
		t.Fatal(err)
	}
	write("4\n")
	if got := read(t, name); got != "4\n" {
		t.Errorf("%q", got)
	}
}

// slow is a file whose writes block until they are released.
type slow struct {
	may chan struct{}
	mu  sync.Mutex // guards got
	got bytes.Buffer
	err error
}

func (s *slow) Write(p []byte) (int, error) {
	<-s.may
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return 0, s.err
	}
	return s.got.Write(p)
}

func (s *slow) Close() error { return nil }

func TestSlowFileDoesNotBlockWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &slow{may: make(chan struct{})}
		told := uint64(0)
		b := NewBuffer(to, func(err error, n uint64) {
			if !errors.Is(err, ErrOverrun) {
				t.Error(err)
			}
			told += n
		})
		line := []byte(strings.Repeat("x", 1<<10-1) + "\n")
		add := func(p []byte) []byte { return append(p, line...) }
		b.Line(add)
		synctest.Wait() // The first line is now being written.
		const n = 10_000
		for range n {
			b.Line(add)
		}
		lost := b.Lost()
		if lost == 0 || lost > n-maxBuffered>>10 {
			t.Errorf("%d lines of %d were dropped", lost, n)
		}
		close(to.may)
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		if kept := uint64(to.got.Len()) >> 10; kept+lost != n+1 || told != lost {
			t.Errorf("%d lines were written and %d dropped, of %d; %d were reported as dropped", kept, lost, n+1, told)
		}
		b.Line(add)
		if b.Lost() != lost+1 {
			t.Error("a line written after Close is not counted as lost")
		}
	})
}

func TestWriteFailureIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &slow{may: make(chan struct{}), err: errors.New("disk full")}
		close(to.may)
		var told uint64
		b := NewBuffer(to, func(_ error, n uint64) { told += n })
		b.Line(func(p []byte) []byte { return append(p, "x\n"...) })
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		if told != 1 || b.Lost() != 1 {
			t.Errorf("%d lines were reported and %d lost, want 1 and 1", told, b.Lost())
		}
	})
}
