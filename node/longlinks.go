package node

import (
	"time"

	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/rpc"
)

const (
	// distantRoundTrip is the round trip from which a stream's window limits it to about 200 MiB/s.
	distantRoundTrip = 10 * time.Millisecond
	// A stream is fast if rpc.Window bytes arrive and are written within fastWindowTime. A slower stream
	// is limited by its link or its drive, so a wider window would only lengthen the queues.
	fastWindowTime = 250 * time.Millisecond
)

// IsDistant implements Pipeliner.
func (r *Remote) IsDistant() bool { return r.client.RoundTrip() >= distantRoundTrip }

// receiveWindow widens the window of a shard's stream if the stream is fast, and the budget has plenty
// of memory.
type receiveWindow struct {
	stream rpc.Stream
	budget *budget.Budget
	owner  budget.Owner

	since    time.Time // start of the current measurement
	received int       // bytes since then
	giveBack func()    // returns the borrowed memory; nil until the window is widened
}

// observe records that the drive has written n more bytes.
func (w *receiveWindow) observe(n int) {
	w.received += n
	if w.giveBack != nil || w.received < rpc.Window {
		return
	}
	if time.Since(w.since) <= fastWindowTime {
		w.widen()
	}
	w.since = time.Now()
	w.received = 0
}

func (w *receiveWindow) widen() {
	lease := w.budget.Charge(budget.Peers, w.owner, budget.Cost{})
	meter := lease.Meter(0)
	if !meter.Take(rpc.ExtraWindow) {
		lease.Release()
		return
	}
	w.giveBack = func() {
		meter.Give(rpc.ExtraWindow)
		lease.Release()
	}
	w.stream.Widen()
}

// release returns the borrowed memory to the budget.
func (w *receiveWindow) release() {
	if w.giveBack != nil {
		w.giveBack()
	}
}
