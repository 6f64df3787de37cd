package rpc

import (
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/silence"
)

// pingState tracks the ping of Client.IsSilent. Client.mu guards it.
type pingState struct {
	heard   time.Time     // when the peer was last known to send anything
	sent    time.Time     // when the last ping was sent; zero if none was
	checked time.Time     // when IsSilent last found that ping unanswered
	waited  time.Duration // for how long callers have seen it unanswered
}

// noteHeard takes into account the last frame that c has received, or else its handshake.
func (p *pingState) noteHeard(c *clientConn) {
	if c == nil {
		return
	}
	if at := c.began.Add(time.Duration(c.lastRead.Load())); at.After(p.heard) {
		p.heard = at
	}
}

// IsSilent implements silence.Reporter. The peer is silent if it has sent nothing on any connection
// for silence.Threshold, despite a ping.
//
// The peer's reader answers a ping, on the connection for small calls. Busy drives, full request
// limits and bulk data therefore do not make a peer silent, but a paused process or a cut link does.
// Silence has no effect on calls or connections, and ends with the first frame from the peer.
func (cl *Client) IsSilent() bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.closed {
		return false
	}

	p := &cl.ping
	p.noteHeard(cl.small)
	for _, c := range slices.Concat(cl.bulk, cl.extra) {
		p.noteHeard(c)
	}

	now := time.Now()
	if p.heard.Before(p.sent) {
		// A long gap may be a pause of this process, during which it could not read the response.
		p.waited += min(now.Sub(p.checked), 2*silence.CheckInterval)
		p.checked = now
		return p.waited >= silence.Threshold
	}
	if now.Sub(p.sent) < silence.CheckInterval/2 {
		return false // Concurrent callers share a ping.
	}

	p.sent = now
	p.checked = now
	p.waited = 0
	if cl.small != nil && cl.small.usable() {
		cl.small.Ping()
	} else {
		cl.dial(forSmall) // The handshake serves as the ping.
	}
	return false
}
