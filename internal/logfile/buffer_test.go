package logfile

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheFirstWriteWaitsForABlockedDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &slow{may: make(chan struct{})}
		var reported atomic.Uint64
		b := NewWaitingBuffer(to, BlockedAfter, func(_ error, n uint64) { reported.Add(n) })
		line := strings.Repeat("x", 1000) + "\n"
		const lines = 5000
		start := time.Now()
		for range lines {
			if _, err := b.Write([]byte(line)); err == nil {
				t.Fatal("a write succeeded although the destination is blocked")
			}
		}
		if took := time.Since(start); took != BlockedAfter || !errors.Is(b.Problem(), ErrBlocked) || b.Lost() == 0 {
			t.Errorf("the writes took %v, the problem is %v, and %d lines were lost", took, b.Problem(), b.Lost())
		}

		close(to.may)
		synctest.Wait()
		if _, err := b.Write([]byte(line)); err != nil || b.Problem() != nil {
			t.Errorf("after the recovery: got %v and the problem %v", err, b.Problem())
		}
		if to.got.String() != strings.Repeat(line, lines+1-int(b.Lost())) || reported.Load() != b.Lost() {
			t.Errorf("%d bytes were written; %d lines were lost, and %d reported", to.got.Len(), b.Lost(), reported.Load())
		}
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
}

// smallDisk is a file that accepts a limited number of bytes.
type smallDisk struct {
	bytes.Buffer
	capacity atomic.Int64
}

func (d *smallDisk) Write(p []byte) (int, error) {
	n, _ := d.Buffer.Write(p[:min(len(p), int(d.capacity.Load())-d.Len())])
	if n < len(p) {
		return n, errors.New("disk full")
	}
	return n, nil
}

func (d *smallDisk) Close() error { return nil }

func TestLinesSurviveAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := new(smallDisk)
		to.capacity.Store(10)
		b := NewWaitingBuffer(to, BlockedAfter, func(err error, _ uint64) { t.Error(err) })
		for i := range 3 {
			if _, err := fmt.Fprintln(b, "line", i); (err != nil) != (i > 0) || (b.Problem() != nil) != (i > 0) {
				t.Errorf("line %d: got %v and the problem %v", i, err, b.Problem())
			}
		}
		time.Sleep(time.Minute)
		to.capacity.Store(100)
		time.Sleep(2 * retryEvery)
		if b.Problem() != nil || to.String() != "line 0\nline 1\nline 2\n" {
			t.Errorf("got %q and the problem %v", to.String(), b.Problem())
		}
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestCloseDoesNotWaitForABlockedDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &slow{may: make(chan struct{})}
		defer close(to.may)
		var reported uint64
		b := NewBuffer(to, func(_ error, n uint64) { reported += n })
		for range 2 {
			b.Line(func(p []byte) []byte { return append(p, "x\n"...) })
			synctest.Wait()
		}
		start := time.Now()
		if err := b.Close(); err != nil || time.Since(start) != closeWait || reported != 2 {
			t.Errorf("Close returned %v after %v, and reported %d lost lines", err, time.Since(start), reported)
		}
	})
}
