// Package silence lets a request stop waiting for a node that does not respond at all, such as a
// paused process or a machine whose cable was pulled. A node whose drives are merely slow is never
// silent.
//
// Silence is not a verdict on the node. The node still receives every request, and only gossip and
// node.Reach declare it offline. Package rpc sends the pings.
package silence

import (
	"context"
	"sync"
	"time"
)

const (
	// CheckInterval is how often a waiting request calls Reporter.IsSilent.
	CheckInterval = 100 * time.Millisecond
	// Threshold is how long a node must leave a ping unanswered to count as silent.
	Threshold = time.Second
)

// Reporter is implemented by clients of another node, and of its drives and shards.
type Reporter interface {
	// IsSilent reports whether the node is silent. It may send a ping, but does not block. Call it
	// every CheckInterval while a request is late.
	IsSilent() bool
}

// Is reports whether target is a Reporter whose node is silent. Local drives never are.
func Is(target any) bool {
	r, ok := target.(Reporter)
	return ok && r.IsSilent()
}

// Watch cancels calls that wait only for silent nodes.
type Watch struct {
	cancel  context.CancelFunc
	abandon func() bool

	mu        sync.Mutex // guards the fields below
	timer     *time.Timer
	stopped   bool
	abandoned bool
}

// StartWatch returns a context that is canceled once abandon returns true. It calls abandon every
// CheckInterval, so calls that finish sooner cause no ping. The caller must stop the watch.
func StartWatch(ctx context.Context, abandon func() bool) (context.Context, *Watch) {
	ctx, cancel := context.WithCancel(ctx)
	w := &Watch{cancel: cancel, abandon: abandon}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(CheckInterval, w.check)
	return ctx, w
}

func (w *Watch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.stopped:
	case w.abandon():
		w.abandoned = true
		w.cancel()
	default:
		w.timer.Reset(CheckInterval)
	}
}

// Stop ends the watch and cancels its context. It reports whether the calls were abandoned.
func (w *Watch) Stop() (abandoned bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	w.timer.Stop()
	w.cancel()
	return w.abandoned
}
