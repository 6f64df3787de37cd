package erasure

import (
	"testing"
	"testing/synctest"
)

// Every shard read runs on a goroutine of its own. If Coders takes its lock for one, this test
// hangs.
func TestShardGoroutinesShareNoLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, finish := NewCoders(nil), make(chan struct{})
		c.mu.Lock()
		c.spawn(func() {}) // It is the last goroutine when it exits.
		synctest.Wait()
		c.spawn(func() { <-finish })
		c.spawn(func() {})
		synctest.Wait()
		c.mu.Unlock()
		if n := c.Running(); n != 1 {
			t.Errorf("%d goroutines are running, want 1", n)
		}
		go close(finish)
		if err := c.Wait(t.Context()); err != nil || c.Running() != 0 {
			t.Errorf("%d goroutines are running after Wait returned %v", c.Running(), err)
		}
	})
}
