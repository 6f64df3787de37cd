package rpc

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

func TestBusyClientsWithManyCPUsOpenExtraConnections(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		name              string
		cpus, calls, want int
		post              bool
	}{
		{"few CPUs", 4, 5 * busyCalls, 0, false},
		{"few calls", 32, busyCalls, 0, false},
		{"one connection is busy", 32, busyCalls + 2, 1, false},
		{"the limit", 64, 6 * busyCalls, maxExtra, false},
		{"a Post is outstanding", 32, 2 * busyCalls, 0, true},
	} {
		runtime.GOMAXPROCS(c.cpus)
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, nil)
			cl := newClient(t, w.pipe, nil)
			if c.post {
				cl.Post(mHang, nil)
			}
			var calls sync.WaitGroup
			for range c.calls {
				calls.Go(func() {
					if _, err := cl.Call(bg, mHang, nil); err != nil {
						t.Errorf("%s: %v", c.name, err)
					}
				})
				synctest.Wait()
			}
			cl.mu.Lock()
			if _, least := leastUsed(cl.extra); len(cl.extra) != c.want || c.want > 0 && least == 0 {
				t.Errorf("%s: %d extra connections with at least %d calls each, want %d in use", c.name, len(cl.extra), least, c.want)
			}
			first := cl.small
			cl.mu.Unlock()
			close(w.let)
			calls.Wait()
			synctest.Wait()
			if id := first.lastPost.Load(); id != 0 {
				t.Errorf("%s: Post %d still counts as outstanding", c.name, id)
			}
		})
	}
}
