package rpc

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/rpc/rpctest"
	"github.com/ostraka/ostraka/internal/silence"
)

// newPausablePeer returns a client, and the pause of its server's connections.
func newPausablePeer(t *testing.T, w *world) (*Client, *rpctest.Pause) {
	pause := new(rpctest.Pause)
	cl := newClient(t, func(context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		w.serve(pause.Wrap(far))
		return near, nil
	}, nil)
	t.Cleanup(pause.Resume)
	return cl, pause
}

// timeUntilSilent polls cl as a waiting request does. It returns 0 if the peer is not silent within
// the limit.
func timeUntilSilent(cl *Client, limit time.Duration) time.Duration {
	began := time.Now()
	for time.Since(began) < limit {
		time.Sleep(silence.CheckInterval)
		if cl.IsSilent() {
			return time.Since(began)
		}
	}
	return 0
}

func TestPausedPeerIsSilentUntilItResumes(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *Client){
		"never connected": func(*testing.T, *Client) {},
		"just used": func(t *testing.T, cl *Client) {
			_, err := cl.Call(bg, mEcho, nil)
			must(t, err)
		},
		"after an idle period": func(t *testing.T, cl *Client) {
			_, err := cl.CallBulk(bg, mEcho, nil)
			must(t, err)
			timeUntilSilent(cl, time.Second)
			time.Sleep(10 * bulkIdle)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl, pause := newPausablePeer(t, newWorld(t, nil))
				prepare(t, cl)

				pause.Start()
				want := silence.CheckInterval + silence.Threshold
				if got := timeUntilSilent(cl, time.Minute); got != want {
					t.Errorf("the peer was silent after %v, want %v", got, want)
				}
				time.Sleep(time.Second)
				if !cl.IsSilent() {
					t.Error("a later request would have to wait again")
				}

				pause.Resume()
				synctest.Wait()
				if got := timeUntilSilent(cl, 3*time.Second); got != 0 {
					t.Errorf("the peer was silent %v after it had resumed", got)
				}
			})
		})
	}
}

func TestPeerAtItsRequestLimitIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 600
		w := newWorld(t, func(c *ServerConfig) { c.MaxCalls = limit })
		cl := newClient(t, w.pipe, nil)
		for range limit {
			go func() { _, _ = cl.Call(bg, mHang, nil) }()
			<-w.hanging
		}
		if got := timeUntilSilent(cl, 10*time.Second); got != 0 {
			t.Errorf("the peer was silent after %v", got)
		}
		close(w.let)
		synctest.Wait()
	})
}

func TestPingDoesNotQueueBehindBulkData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		bulk := new(rpctest.Pause)
		defer bulk.Resume()
		dials := 0
		cl := newClient(t, func(context.Context) (net.Conn, error) {
			near, far := net.Pipe()
			dials++
			if dials == 1 {
				far = bulk.Wrap(far)
			}
			w.serve(far)
			return near, nil
		}, func(c *ClientConfig) { c.MaxBulk = 1 })
		_, err := cl.CallBulk(bg, mEcho, nil)
		must(t, err)

		bulk.Start()
		go func() { _, _ = cl.CallBulk(bg, mEcho, make([]byte, 1<<20)) }()
		if got := timeUntilSilent(cl, 5*time.Second); got != 0 {
			t.Errorf("the peer was silent after %v", got)
		}
	})
}

func TestPauseOfTheCallerDoesNotMakeThePeerSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, pause := newPausablePeer(t, newWorld(t, nil))
		_, err := cl.Call(bg, mEcho, nil)
		must(t, err)
		time.Sleep(time.Second)

		// The caller sends a ping, and then neither runs nor reads the response.
		pause.Start()
		cl.IsSilent()
		time.Sleep(4 * time.Second)
		if cl.IsSilent() {
			t.Error("the peer is silent, although the caller has not been waiting")
		}
	})
}
