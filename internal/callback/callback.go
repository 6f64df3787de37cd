// Package callback is the entry point for the callbacks of optimistic updates, such as those of
// metadata records and of control plane documents.
//
// Such an update calls its callback again whenever another writer has interfered, and may commit the
// result of any of the calls. A callback must therefore keep no state: it must not modify its
// arguments, and no call may depend on an earlier one. Interference is rare in tests, so a callback
// that breaks this rule would usually pass them. In a test binary, this package therefore repeats
// every call.
package callback

import "testing"

// Run returns the result of f. In a test binary, it calls f twice and discards the first result, as an
// update does whose first attempt is preempted.
func Run[T any](f func() (T, error)) (T, error) {
	if testing.Testing() {
		_, _ = f()
	}
	return f()
}
