package admin

import "sync"

// blockingMutex is a lock that may be held during I/O. A goroutine that waits for a sync.Mutex stops
// the virtual time of testing/synctest, so a simulation would hang if the holder waited for a timer.
// The zero value is unlocked.
type blockingMutex struct {
	once sync.Once
	held chan struct{} // capacity 1
}

func (m *blockingMutex) create() { m.held = make(chan struct{}, 1) }

func (m *blockingMutex) Lock() {
	m.once.Do(m.create)
	m.held <- struct{}{}
}

func (m *blockingMutex) TryLock() bool {
	m.once.Do(m.create)
	select {
	case m.held <- struct{}{}:
		return true
	default:
		return false
	}
}

func (m *blockingMutex) Unlock() { <-m.held }
