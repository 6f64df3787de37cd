package rpc

import "time"

// This file handles a peer that accepts no new connections while the one for small calls works. A
// changed firewall rule or a failed name server has that effect.

const (
	// New connections count as failing once dialFailures attempts in a row have failed. A single
	// attempt can time out on a full link.
	dialFailures = 3
	// dialCheckEvery is how long CheckDialing trusts the result of the last attempt.
	dialCheckEvery = time.Minute
)

// sharedConn returns the connection for small calls if it must also carry the others, and nil otherwise.
// The connection of a hung peer does not qualify, so that its requests fail as soon as a dial has. The
// caller must hold mu.
func (cl *Client) sharedConn() *clientConn {
	if c := cl.small; cl.failures > 0 && c != nil && c.usable() && c.silentFor() < cl.c.DialTimeout {
		return c
	}
	return nil
}

// retryFailedDial repeats a failed attempt, so that CheckDialing is current without any request.
func (cl *Client) retryFailedDial() {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if !cl.closed && cl.sharedConn() != nil {
		cl.dial(forCheck)
	}
}

// CheckDialing returns the error of the last connection attempt if new connections keep failing while
// an old one works. It does not block. If no attempt is recent, it starts one for later calls.
func (cl *Client) CheckDialing() error {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.closed || cl.small == nil {
		return nil
	}
	if time.Since(cl.lastDial) >= dialCheckEvery {
		cl.dial(forCheck)
	}
	if cl.failures >= dialFailures && cl.sharedConn() != nil {
		return cl.lastErr
	}
	return nil
}
