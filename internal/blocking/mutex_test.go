package blocking

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestMutexHasOneHolder(t *testing.T) {
	var m Mutex
	if !m.TryLock() {
		t.Fatal("the zero value is locked")
	}
	if m.TryLock() {
		t.Fatal("TryLock acquired a lock that is held")
	}

	m.Unlock()
	if !m.TryLock() {
		t.Error("TryLock failed after Unlock")
	}
}

func TestVirtualTimeAdvancesWhileGoroutinesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		start := time.Now()
		m.Lock()
		time.AfterFunc(time.Hour, m.Unlock)

		select {
		case m.LockChan() <- struct{}{}:
			t.Fatal("a send on LockChan acquired a lock that is held")
		case <-time.After(time.Minute):
		}

		m.Lock()
		if waited := time.Since(start); waited != time.Hour {
			t.Errorf("Lock returned after %v, want %v", waited, time.Hour)
		}
	})
}
