package node

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
)

func TestNodeIsReachableWhileItResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := disk.ID{1}, disk.ID{2}
		refused := errors.New("refused")
		var bad atomic.Bool // node b rejects probes
		r := NewReach(func(ctx context.Context, id disk.ID) error {
			if id == b && bad.Load() {
				return refused
			}
			return nil
		})
		defer r.Wait()
		pass := func(d time.Duration, seen ...disk.ID) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
				r.Probe(t.Context(), seen)
			}
			synctest.Wait()
		}
		want := func(what string, ok bool, why error) {
			t.Helper()
			if is, err := r.IsReachable(b); is != ok || !errors.Is(err, why) {
				t.Errorf("%s: got %v, %v; want %v, %v", what, is, err, ok, why)
			}
			if is, _ := r.IsReachable(a); !is {
				t.Errorf("%s: the other node is reported as unreachable", what)
			}
		}
		want("before the first probe", true, nil)
		pass(5*time.Second, a, b)
		want("when it responds", true, nil)
		bad.Store(true)
		pass(5*time.Second, a, b)
		want("when it missed some probes", true, nil)
		pass(10*time.Second, a, b)
		want("when it has not responded for a long time", false, refused)
		bad.Store(false)
		pass(2*time.Second, a, b)
		want("when it responds again", true, nil)

		// The node leaves, then rejoins gossip with its RPC port closed.
		pass(2*time.Second, a)
		bad.Store(true)
		pass(2*time.Second, a, b)
		want("when gossip sees it again", false, refused)
		if r.Isolated() {
			t.Error("Isolated is true, want false")
		}
	})
}

func TestNodeDetectsThatItIsIsolated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewReach(func(ctx context.Context, _ disk.ID) error { <-ctx.Done(); return ctx.Err() })
		r.Probe(t.Context(), []disk.ID{{1}, {2}})
		if r.Isolated() {
			t.Error("Isolated is true before the first probe, want false")
		}
		r.Wait()
		if _, why := r.IsReachable(disk.ID{2}); !r.Isolated() || !errors.Is(why, context.DeadlineExceeded) {
			t.Errorf("with two unresponsive nodes: Isolated is %v and the cause %v, want true and a timeout", r.Isolated(), why)
		}
	})
}
