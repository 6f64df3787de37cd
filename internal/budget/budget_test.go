package budget

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

var alice, bob, operator = Owner{Account: "alice"}, Owner{Account: "bob"}, Owner{Account: "root", Operator: true}

func withLimit(l Limit) *Budget {
	var c Config
	for k := range c.Limits {
		c.Limits[k] = l
	}
	return New(c)
}

// fill admits streams of o until one is rejected.
func fill(b *Budget, k Kind, o Owner, c Cost) (leases []*Lease) {
	for range 10000 {
		l, err := b.TryAdmit(k, o, c)
		if err != nil {
			break
		}
		leases = append(leases, l)
	}
	return leases
}

func checkUnused(t *testing.T, b *Budget) {
	t.Helper()
	for k := range Kinds {
		for i := range b.shares[k] {
			if s := &b.shares[k][i]; s.used != (Limit{}) || s.waiting != 0 || len(s.tenants) != 0 {
				t.Errorf("%s: %+v is in use by %d owners, and %d streams wait", k, s.used, len(s.tenants), s.waiting)
			}
		}
	}
}

func TestOneAccountLeavesRoomForOthers(t *testing.T) {
	for _, c := range []struct {
		name          string
		limit         Limit
		cost          Cost
		first, second int
	}{
		{"bytes", Limit{Cost: Cost{Bytes: 1600}}, Cost{Bytes: 10}, 150, 5},
		{"files", Limit{Cost: Cost{Files: 640}}, Cost{Bytes: 10, Files: 4}, 150, 5},
		{"connections", Limit{Streams: 160}, Cost{Bytes: 10}, 150, 5},
		{"few large streams", Limit{Cost: Cost{Bytes: 40}}, Cost{Bytes: 10}, 3, 1},
		{"a stream above the limit", Limit{Cost: Cost{Bytes: 5}}, Cost{Bytes: 10}, 1, 0},
	} {
		b := withLimit(c.limit)
		first, second := len(fill(b, Downloads, alice, c.cost)), len(fill(b, Downloads, bob, c.cost))
		if first != c.first || second != c.second {
			t.Errorf("%s: the accounts got %d and %d streams, want %d and %d", c.name, first, second, c.first, c.second)
		}
		if n := len(fill(b, Downloads, operator, c.cost)); n < operatorStreams {
			t.Errorf("%s: the operator got %d streams, want %d", c.name, n, operatorStreams)
		}
		if n := len(fill(b, Uploads, alice, c.cost)); n != c.first {
			t.Errorf("%s: %d uploads beside the downloads, want %d", c.name, n, c.first)
		}
	}
}

func TestDownloadsAndUploadsShareTheConnections(t *testing.T) {
	b := New(Config{Limits: [Kinds]Limit{Downloads: {Streams: 96}, Uploads: {Streams: 96}}, Streams: 128})
	down, up, other := len(fill(b, Downloads, alice, Cost{})), len(fill(b, Uploads, alice, Cost{})), len(fill(b, Uploads, bob, Cost{}))
	if down != 90 || up != 30 || other != 4 {
		t.Errorf("%d downloads, %d uploads and %d uploads of another account, want 90, 30 and 4", down, up, other)
	}
}

func TestWaitingEndsWithAdmissionOrRetryableError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, cost := withLimit(Limit{Cost: Cost{Bytes: 40}}), Cost{Bytes: 10}
		var relieved []bool
		held := append(fill(b, Downloads, alice, cost), fill(b, Downloads, bob, cost)...)
		b.relieve = func(own bool) bool { relieved = append(relieved, own); return false }
		wait := func(o Owner) chan error {
			result := make(chan error, 1)
			go func() {
				l, err := b.Admit(t.Context(), Downloads, o, cost)
				result <- err
				if err == nil {
					<-t.Context().Done()
					l.Release()
				}
			}()
			synctest.Wait()
			return result
		}
		began := time.Now()
		large, small := wait(alice), wait(Owner{Account: "carol"})
		held[0].Release()
		held[0].Release()
		if err := <-small; err != nil || time.Since(began) != 0 {
			t.Errorf("the account without streams got %v after %v", err, time.Since(began))
		}
		if err := <-large; !errors.Is(err, ErrExhausted) || !errs.Is(err, errs.Busy) || time.Since(began) != MaxWait {
			t.Errorf("the account with most streams got %v after %v", err, time.Since(began))
		}
		if len(relieved) != 2 || !relieved[0] || relieved[1] {
			t.Errorf("Relieve was called with %v, want true and false", relieved)
		}
		if s := b.Stats(Downloads); s.Admitted != 4 || s.Waiting != 0 || s.Used.Bytes != 40 || !s.Rejected.Within(0) {
			t.Errorf("stats: %+v", s)
		}
	})
}

func TestBackgroundWorkWaitsUntilCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, transfer := withLimit(Limit{Cost: Cost{Bytes: 10}}), Transfer{Cost: Cost{Bytes: 10}, Write: true, Bucket: "b"}
		first, err := b.AdmitTransfer(t.Context(), transfer)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		charged, err := b.AdmitTransfer(NoWait(ctx), transfer)
		if used := b.Stats(BackgroundWrites).Used.Bytes; err != nil || used != 20 {
			t.Errorf("a transfer that must not wait: %v, with %d bytes in use", err, used)
		}
		if _, err := b.AdmitTransfer(ctx, transfer); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the error of the context", err)
		}
		first.Release()
		charged.Release()
		checkUnused(t, b)
	})
}

type fakeConn struct{ streams, wide int }

func (c *fakeConn) BeginStream() { c.streams++ }

func (c *fakeConn) WidenSendQueue(wide bool) {
	if c.wide--; wide {
		c.wide += 2
	}
}

func TestSocketIsCharged(t *testing.T) {
	b, conn := withLimit(Limit{}), &fakeConn{}
	l, err := b.AdmitTransfer(&Client{Context: t.Context(), Owner: alice, Conn: conn}, Transfer{})
	if err != nil {
		t.Fatal(err)
	}
	l.WidenSocket()
	l.WidenSocket()
	if used := b.Stats(Downloads).Used.Bytes; used != SocketBytes+wideSocketBytes || *conn != (fakeConn{1, 1}) {
		t.Errorf("%d bytes in use, connection %+v", used, *conn)
	}
	if l.Release(); conn.wide != 0 {
		t.Error("the send queue stays wide")
	}
	checkUnused(t, b)
}

func TestDownloadThatDoesNotWaitIsChargedForItsSocket(t *testing.T) {
	b, conn := withLimit(Limit{}), &fakeConn{}
	l, err := b.AdmitTransfer(NoWait(&Client{Context: t.Context(), Owner: alice, Conn: conn}), Transfer{})
	if err != nil {
		t.Fatal(err)
	}
	l.WidenSocket()
	if used := b.Stats(Downloads).Used.Bytes; used != SocketBytes+wideSocketBytes || *conn != (fakeConn{0, 1}) {
		t.Errorf("%d bytes in use, connection %+v", used, *conn)
	}
	l.Release()
	checkUnused(t, b)
}

func TestBorrowingLeavesRoomForAdmissions(t *testing.T) {
	b := withLimit(Limit{Cost: Cost{Bytes: 1000}})
	l, _ := b.TryAdmit(Uploads, alice, Cost{Bytes: 10})
	m, taken := l.Meter(10), int64(0)
	for taken < 2000 && m.Take(10) {
		taken += 10
	}
	if taken < 700 || taken > 750 {
		t.Errorf("took %d of 1000 bytes, want almost three quarters", taken)
	}
	others := fill(b, Uploads, bob, Cost{Bytes: 10})
	if m.Give(taken); !m.Take(10) {
		t.Error("prepaid bytes were refused")
	}
	m.Force(10)
	for _, l := range append(others, l) {
		l.Release()
	}
	if used := b.Stats(Uploads).Used.Bytes; used != 10 {
		t.Errorf("%d bytes are charged for a buffer that outlives its lease, want 10", used)
	}
	m.Give(20)
	checkUnused(t, b)
}

func TestConcurrentCopiesFinishWithinTheLimits(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	synctest.Test(t, func(t *testing.T) {
		b := withLimit(Limit{Cost: Cost{Bytes: 1000, Files: 50}})
		var wg sync.WaitGroup
		for i := range 200 {
			wg.Go(func() {
				r := rand.New(rand.NewPCG(seed, uint64(i)))
				for _, write := range []bool{false, true} {
					cost := Cost{Bytes: 1 + r.Int64N(300), Files: r.Int64N(12)}
					l, err := b.AdmitTransfer(t.Context(), Transfer{Cost: cost, Write: write, Bucket: string(rune('a' + i%5))})
					if err != nil {
						t.Error(err)
						return
					}
					defer l.Release()
					l.BorrowFiles(r.Int64N(4))
					if m, n := l.Meter(cost.Bytes), r.Int64N(400); m.Take(n) {
						defer m.Give(n)
					}
					time.Sleep(time.Duration(r.IntN(1000)))
					for k := range Kinds {
						if s := b.Stats(k); s.Used.Bytes > 1000 || s.Used.Files > 50 {
							t.Errorf("%s: %+v in use", k, s.Used)
						}
					}
				}
			})
		}
		wg.Wait()
		checkUnused(t, b)
	})
}
