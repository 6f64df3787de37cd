// Package blocking provides a lock that may be held during I/O.
//
// A goroutine that waits for a sync.Mutex stops the virtual time of testing/synctest, so a
// simulation would hang if the holder waited for a timer. A goroutine that waits for a Mutex of this
// package counts as durably blocked, and time advances.
package blocking

import "sync"

// Mutex is a lock that may be held while blocking. The zero value is unlocked. A Mutex must not be
// copied after its first use.
type Mutex struct {
	once sync.Once
	held chan struct{} // capacity 1; full while the lock is held
}

// Lock waits until m is unlocked, and locks it.
func (m *Mutex) Lock() { m.LockChan() <- struct{}{} }

// TryLock locks m if it is unlocked, and reports whether it did.
func (m *Mutex) TryLock() bool {
	select {
	case m.LockChan() <- struct{}{}:
		return true
	default:
		return false
	}
}

// LockChan returns a channel on which a send locks m. Use it in a select statement to limit the wait.
func (m *Mutex) LockChan() chan<- struct{} {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	return m.held
}

// Unlock unlocks m, which must be locked.
func (m *Mutex) Unlock() { <-m.held }
