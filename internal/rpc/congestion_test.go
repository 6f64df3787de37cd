package rpc

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc/rpctest"
)

func TestSilentConnectionSurvivesOnlyBesideBusyOnes(t *testing.T) {
	const never = time.Hour
	for _, tc := range []struct {
		name      string
		busyFor   time.Duration // how long other connections carry data
		nodeHangs bool          // The whole node stops after busyFor.
		silentFor time.Duration
		failsBy   time.Duration // 0 if the call succeeds
	}{
		{name: "starved", busyFor: never, silentFor: 100 * time.Second},
		{name: "retransmits after the link has become idle", busyFor: 20 * time.Second, silentFor: time.Minute},
		{name: "dead beside busy connections", busyFor: never, silentFor: never, failsBy: 125 * time.Second},
		{name: "dead on an idle link", silentFor: never, failsBy: 20 * time.Second},
		{name: "the node hangs", busyFor: 30 * time.Second, nodeHangs: true, silentFor: never, failsBy: 50 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, func(c *ServerConfig) { c.Timing.DeadAfter = 2 * never })
				var first, others rpctest.Pause
				var dialed atomic.Int32
				cl := newClient(t, func(context.Context) (net.Conn, error) {
					pause := &others
					if dialed.Add(1) == 1 {
						pause = &first
					}
					near, far := net.Pipe()
					w.serve(pause.Wrap(far))
					return near, nil
				}, nil)
				t.Cleanup(first.Resume)
				t.Cleanup(others.Resume)
				_, err := cl.Call(bg, mEcho, nil)
				must(t, err)
				_, err = cl.CallBulk(bg, mEcho, nil)
				must(t, err)

				began := time.Now()
				first.Start()
				defer time.AfterFunc(tc.silentFor, first.Resume).Stop()
				ctx, cancel := context.WithCancel(bg)
				var load sync.WaitGroup
				load.Go(func() {
					for ctx.Err() == nil && time.Since(began) < tc.busyFor {
						if _, err := cl.CallBulk(bg, mEcho, make([]byte, 32<<10)); err != nil {
							t.Errorf("a call on another connection failed: %v", err)
						}
						time.Sleep(time.Second)
					}
					if tc.nodeHangs {
						others.Start()
					}
				})
				defer load.Wait()
				defer cancel()

				_, err = cl.Call(bg, mEcho, nil)
				took := time.Since(began)
				if tc.failsBy == 0 {
					must(t, err)
				} else if !errs.Is(err, errs.Unavailable) || took > tc.failsBy {
					t.Errorf("got %v after %v, want a lost connection within %v", err, took, tc.failsBy)
				}
			})
		})
	}
}

// connTo is a connection with a given remote IP address.
type connTo struct {
	net.Conn
	ip net.IP
}

func (c connTo) RemoteAddr() net.Addr { return &net.TCPAddr{IP: c.ip} }

func TestNewRequestsLeaveABrokenConnectionBesideBusyOnes(t *testing.T) {
	for name, tc := range map[string]struct{ isBulk, moves bool }{
		"small":                   {},
		"bulk":                    {isBulk: true},
		"small, with new address": {moves: true},
		"bulk, with new address":  {isBulk: true, moves: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, func(c *ServerConfig) { c.Timing.DeadAfter = time.Hour })
				var broken rpctest.Pause
				var dialed atomic.Int32
				cl := newClient(t, func(context.Context) (net.Conn, error) {
					near, far := net.Pipe()
					if dialed.Add(1) == 1 {
						w.serve(broken.Wrap(far))
						return connTo{near, net.IPv4(127, 0, 0, 1)}, nil
					}
					w.serve(far)
					if tc.moves {
						return connTo{near, net.IPv4(127, 0, 0, 2)}, nil
					}
					return connTo{near, net.IPv4(127, 0, 0, 1)}, nil
				}, nil)
				t.Cleanup(broken.Resume)
				call := cl.Call
				otherCall := cl.CallBulk
				if tc.isBulk {
					call = cl.CallBulk
					otherCall = cl.Call
				}
				_, err := call(bg, mEcho, nil)
				must(t, err)

				broken.Start()
				pending := make(chan error, 1)
				go func() {
					_, err := call(bg, mEcho, nil)
					pending <- err
				}()
				for range 21 { // one check more than DeadAfter
					_, err := otherCall(bg, mEcho, make([]byte, 32<<10))
					must(t, err)
					time.Sleep(time.Second)
				}

				ctx, cancel := context.WithTimeout(bg, time.Second)
				defer cancel()
				_, err = call(ctx, mEcho, nil)
				must(t, err)

				if hasEnded := len(pending) > 0; hasEnded != tc.moves {
					t.Errorf("the call on the silent connection has ended: %v, want %v", hasEnded, tc.moves)
				}
				broken.Resume()
				if err := <-pending; (err != nil) != tc.moves {
					t.Errorf("the call on the silent connection returned %v", err)
				}
			})
		})
	}
}

func TestBulkConnectionsFollowTheRateOfTheLink(t *testing.T) {
	for name, tc := range map[string]struct{ rate, want int }{
		"slow": {rate: 256 << 10, want: minBulk},
		"fast": {rate: 8 << 20, want: 8},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := newSlowClient(t, newWorld(t, nil), 0, tc.rate)
				ctx, cancel := context.WithCancel(bg)
				var load sync.WaitGroup
				for range 16 {
					load.Go(func() {
						for ctx.Err() == nil {
							if _, err := cl.CallBulk(bg, mEcho, make([]byte, tc.rate/64)); err != nil {
								t.Error(err)
								return
							}
						}
					})
				}
				defer load.Wait()
				defer cancel()

				time.Sleep(3 * bulkWindow)
				synctest.Wait()
				cl.mu.Lock()
				defer cl.mu.Unlock()
				busy := 0
				for _, c := range cl.bulk {
					c.mu.Lock()
					if time.Since(c.lastUsed) < bulkWindow {
						busy++
					}
					c.mu.Unlock()
				}
				if busy != tc.want {
					t.Errorf("%d bulk connections are in use, want %d", busy, tc.want)
				}
			})
		})
	}
}
