package gossip

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
)

// joiner retries join addresses until each has responded.
type joiner struct {
	g    *Group
	wake chan struct{} // capacity 1

	mu      sync.Mutex // guards the fields below
	known   []string   // in insertion order
	pending map[string]*attempt
}

// attempt is the retry state of an address that has not responded.
type attempt struct {
	delay time.Duration // current backoff
	next  time.Time
	last  string // last logged message
}

func newJoiner(g *Group) *joiner {
	return &joiner{g: g, wake: make(chan struct{}, 1), pending: map[string]*attempt{}}
}

// add schedules addresses for an immediate join attempt.
func (j *joiner) add(addresses []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, a := range addresses {
		if !j.keep(a) {
			j.g.log.Warn("ignoring a node's gossip address: this node already tracks the maximum number of addresses", "address", a)
			continue
		}
		if j.pending[a] == nil {
			j.pending[a] = &attempt{}
		}
	}
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// retryAll schedules all known addresses for an immediate join attempt.
func (j *joiner) retryAll() {
	j.mu.Lock()
	known := slices.Clone(j.known)
	j.mu.Unlock()
	j.add(known)
}

// keep adds an address to known, and returns false if the list is full. The caller holds mu.
func (j *joiner) keep(address string) bool {
	if slices.Contains(j.known, address) {
		return true
	}
	if len(j.known) >= maxJoin {
		return false
	}
	j.known = append(j.known, address)
	return true
}

// run makes the join attempts that are due, one at a time, until the Group is closed.
func (j *joiner) run() {
	ctx := j.g.ctx
	for {
		address, wait := j.due(time.Now())
		if address != "" {
			j.try(ctx, address)
			if ctx.Err() != nil {
				return
			}
			continue
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-j.wake:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// due returns an address whose next join attempt is due. If there is none, it returns how long to
// wait.
func (j *joiner) due(now time.Time) (address string, wait time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	wait = j.g.cfg.Timing.JoinLast
	if len(j.pending) == 0 && j.g.isOnlyMember() {
		// No other member is alive. Retry the known addresses in case they return.
		for _, a := range j.known {
			j.pending[a] = &attempt{delay: wait, next: now.Add(wait)}
		}
		return "", wait
	}
	for _, a := range j.known {
		p := j.pending[a]
		if p == nil {
			continue
		}
		left := p.next.Sub(now)
		if left <= 0 {
			return a, 0
		}
		wait = min(wait, left)
	}
	return "", wait
}

// isOnlyMember reports whether no other member is alive.
func (g *Group) isOnlyMember() bool {
	return !slices.ContainsFunc(g.View().Members, func(m Member) bool { return !m.Self && m.State == Alive })
}

// try makes one join attempt and updates the backoff. It logs a failure only if it differs from the
// previous one.
func (j *joiner) try(ctx context.Context, address string) {
	err := j.join(ctx, address)
	if ctx.Err() != nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if err == nil {
		delete(j.pending, address)
		j.g.log.Info("connected to another node for gossip", "address", address)
		return
	}
	p := j.pending[address]
	t := j.g.cfg.Timing
	p.delay = retry.Backoff{First: t.JoinFirst, Max: t.JoinLast}.Next(p.delay)
	p.next = time.Now().Add(p.delay)
	text := "no node responds to gossip at this address; will retry"
	if wrongKey(err.Error()) {
		text = "the node at this address uses a different gossip key: it belongs to another cluster, or one of the two nodes missed a key rotation"
	}
	if p.last != text {
		p.last = text
		j.g.log.Warn(text, "address", address, "err", err)
	}
}

// join contacts one address once.
func (j *joiner) join(ctx context.Context, address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	rctx, cancel := context.WithTimeout(ctx, j.g.cfg.Timing.TCP)
	defer cancel()
	// Resolve the name here, because memberlist's lookup cannot be canceled.
	all, err := lookupAll(rctx, host)
	if err != nil {
		return err
	}
	_, err = j.g.current().Join([]string{net.JoinHostPort(all[0].String(), port)}, true)
	return err
}
