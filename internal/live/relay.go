package live

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// A gateway receives the entries of another gateway through a storage node. The other gateway could
// not be given the subscriber's credentials, because it could use them to sign other requests.

// HandoverTime is how long a node keeps relaying after its hub was closed. In that time, the
// subscriber connects through another node.
const HandoverTime = time.Second

// relay copies the messages of the gateway r.Target to out.
func (h *Hub) relay(ctx context.Context, r *Request, out *Writer) error {
	if h.Cluster == nil || h.Gateway {
		return errs.E("live.Serve", errs.Invalid, "only a storage node can forward event and trace streams from a gateway")
	}
	var mu sync.Mutex // guards out
	send := func(m Message) error {
		mu.Lock()
		defer mu.Unlock()
		return out.send(m, true)
	}
	var closing sync.WaitGroup
	defer closing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	closing.Go(func() {
		defer cancel()
		select {
		case <-h.closed.Done():
			if send(Message{Handover: true}) == nil {
				retry.Sleep(ctx, HandoverTime)
			}
		case <-ctx.Done():
		}
	})
	err := h.receive(ctx, r.Target, &Request{Source: r.Source, Filter: r.Filter}, send)
	if errors.Is(err, io.EOF) || ctx.Err() != nil {
		return nil
	}
	return err
}

// connectThrough is like connect for a gateway. It tries the nodes among the online processes in
// random order, until one of them relays.
func (s *Stream) connectThrough(online []Process, gateway ID, report func(Message) error) error {
	request := s.request
	request.Target = gateway
	nodes := slices.DeleteFunc(online, func(p Process) bool { return p.Gateway })
	err, relayed := errs.E("live", errs.Unavailable, "no storage node is online"), false
	for _, i := range rand.Perm(len(nodes)) {
		err = s.hub.receive(s.ctx, nodes[i].ID, &request, func(m Message) error {
			relayed = true
			return report(m)
		})
		if relayed || errs.Is(err, errs.Timeout) {
			break
		}
	}
	return err
}

// handover is the period in which two connections deliver the entries of the same gateway.
type handover struct {
	ready atomic.Bool // the new connection has subscribed

	mu   sync.Mutex      // guards seen
	seen map[string]bool // entries that one connection has delivered; at most QueueSize
}

// duplicate reports whether the other connection has already delivered the entry of m. It returns
// false if h is nil.
func (h *handover) duplicate(m Message) bool {
	if h == nil || m.Entry == nil {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.seen[string(m.Entry)] {
		delete(h.seen, string(m.Entry))
		return true
	}
	if h.seen != nil && len(h.seen) < QueueSize {
		h.seen[string(m.Entry)] = true
	}
	return false
}

// finish releases the recorded entries after the old connection has ended, once the new one has had
// time to repeat them.
func (h *handover) finish(ctx context.Context) {
	retry.Sleep(ctx, connectTimeout)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seen = nil
}
