package rpc

import (
	"cmp"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/stall"
)

// This file measures the progress of connections. A receiver sends receipts, which are pong frames
// whose ID is a number of bytes. They keep the sender from closing a connection on which its own ping
// waits behind data, and they tell it how fast the link is.

const (
	// A receipt is sent receiptDelay after receiptBytes have arrived, so small calls cause few. A
	// stream message of MaxData or more gets one immediately, which lets a sender measure fast links.
	receiptBytes = 16 << 10
	receiptDelay = 100 * time.Millisecond
	// rateWindow is the sending time over which a link's rate is measured, or up to twice that.
	rateWindow = 4 * time.Second
	// roundTripWindow is how long the shortest response time stays valid, or up to twice that.
	roundTripWindow = 5 * time.Second
)

// progress is the part of a conn that counts bytes and pings.
type progress struct {
	traffic *traffic
	// unreceipted counts the bytes that have arrived since the last receipt.
	unreceipted atomic.Int64
	pongs       atomic.Uint64 // answered pings

	// conn.mu guards the fields below.
	pings        uint64
	receiptTimer *time.Timer
	measured     bool  // The connection counts toward the link's rate.
	inFlight     int64 // bytes that were written and have no receipt yet
	sending      bool  // inFlight is large enough that a receipt will come.
}

// progressReader reads from a connection, and records that the peer is alive.
type progressReader struct{ c *conn }

func (r progressReader) Read(p []byte) (int, error) {
	c := r.c
	n, err := c.nc.Read(p)
	if n == 0 {
		return 0, err
	}
	now := time.Since(c.began)
	c.lastRead.Store(int64(now))
	if c.isProbeLate(now) {
		c.traffic.lateReads.Add(1)
	}
	c.traffic.received.Add(int64(n))
	if after := c.unreceipted.Add(int64(n)); after >= receiptBytes && after-int64(n) < receiptBytes {
		c.scheduleReceipt()
	}
	return n, err
}

func (c *conn) scheduleReceipt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil:
	case c.receiptTimer == nil:
		c.receiptTimer = time.AfterFunc(receiptDelay, c.sendReceipt)
	default:
		c.receiptTimer.Reset(receiptDelay)
	}
}

// sendReceipt tells the peer how many bytes have arrived.
func (c *conn) sendReceipt() {
	if n := c.unreceipted.Swap(0); n > 0 {
		c.post(framePong, uint32(min(n, math.MaxUint32)), nil)
	}
}

// readPong handles the answer to a ping, or a receipt.
func (c *conn) readPong(f frame) {
	if f.id == 0 {
		c.pongs.Add(1)
		return
	}
	c.traffic.delivered.Add(int64(f.id))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addInFlight(-int64(f.id))
}

// addInFlight records written or delivered bytes. The caller must hold mu.
func (c *conn) addInFlight(n int64) {
	if !c.measured {
		return
	}
	c.inFlight += n
	sending := c.err == nil && c.inFlight >= 2*receiptBytes
	if sending || c.sending {
		c.traffic.update(c.sending, sending)
	}
	c.sending = sending
}

// stopProgress ends the measurements of a failed connection. The caller must hold mu.
func (c *conn) stopProgress() {
	c.addInFlight(0)
	if c.receiptTimer != nil {
		c.receiptTimer.Stop()
	}
}

// Ping implements stall.Link.
func (c *conn) Ping() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pings++
	if c.err == nil {
		c.queue = appendFrame(c.queue, framePing, 0, 0, 0)
		c.poke()
	}
	return c.pings
}

// Answered implements stall.Link.
func (c *conn) Answered(ping uint64) bool { return c.pongs.Load() >= ping }

// Moved implements stall.Link. It includes the other connections, so it also excuses a wait for a dead
// connection, but only until conn.watch closes that.
func (c *conn) Moved() int64 { return c.traffic.Moved() }

// RoundTrip implements stall.Link.
func (c *conn) RoundTrip() time.Duration { return time.Duration(c.traffic.roundTrip.Load()) }

// traffic sums up the connections to one peer.
//
// It is the stall.Link of a request that waits for a new connection, or for the writer of one. Only
// the link can delay that, so its pings are never answered.
type traffic struct {
	delivered atomic.Int64 // bytes that the peer has confirmed
	received  atomic.Int64
	lateReads atomic.Int64 // reads that have shown a full link; see delayProbe
	inbound   *traffic     // the connections that the peer has opened; may be nil
	// roundTrip is the shortest time of a call in the current window and the one before it, and
	// windowShortest that in the current window. windowEnd is a time since Client.began. Concurrent
	// updates can lose a sample.
	roundTrip, windowShortest, windowEnd atomic.Int64

	mu      sync.Mutex // guards the fields below
	sending int        // connections with data in flight
	sampled time.Time
	last    rateSample // the counters at that time
	// These hold the differences between samples while sending was not 0.
	previous, current rateSample
	// busyShare is the share of the time in which sending was not 0, as a moving average over rateWindow.
	busyShare float64
}

type rateSample struct {
	time                time.Duration
	delivered, received int64
}

func (*traffic) Ping() uint64             { return 1 }
func (*traffic) Answered(uint64) bool     { return false }
func (*traffic) RoundTrip() time.Duration { return 0 }

func (t *traffic) Moved() int64 {
	n := t.delivered.Load() + t.received.Load()
	if t.inbound != nil {
		n += t.inbound.Moved()
	}
	return n
}

// allLateReads returns lateReads, including those of the connections that the peer has opened.
func (t *traffic) allLateReads() int64 {
	n := t.lateReads.Load()
	if t.inbound != nil {
		n += t.inbound.allLateReads()
	}
	return n
}

// update records whether a connection had data in flight until now, and has from now on.
func (t *traffic) update(wasSending, isSending bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sample()
	switch {
	case isSending && !wasSending:
		t.sending++
	case wasSending && !isSending:
		t.sending--
	}
}

// sample adds the time and the bytes since the last sample to the window. The caller must hold mu.
func (t *traffic) sample() {
	now := time.Now()
	counters := rateSample{delivered: t.delivered.Load(), received: t.received.Load()}
	kept := math.Exp(-now.Sub(t.sampled).Seconds() / rateWindow.Seconds())
	t.busyShare *= kept
	if t.sending > 0 {
		t.busyShare += 1 - kept
		t.current.time += now.Sub(t.sampled)
		t.current.delivered += counters.delivered - t.last.delivered
		t.current.received += counters.received - t.last.received
	}
	t.sampled = now
	t.last = counters
	if t.current.time >= rateWindow {
		t.previous = t.current
		t.current = rateSample{}
	}
}

// LinkRate implements stall.Rater.
func (cl *Client) LinkRate() stall.Rate {
	t := &cl.traffic
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sample()
	delivered := float64(t.previous.delivered + t.current.delivered)
	received := float64(t.previous.received + t.current.received)
	seconds := max(t.previous.time+t.current.time, time.Microsecond).Seconds()
	return stall.Rate{Sent: delivered / seconds, Total: (delivered + received) / seconds, IsBusy: t.busyShare > 0.5}
}

// RoundTrip returns the shortest time of a recent call, or 0 if there has been none.
func (cl *Client) RoundTrip() time.Duration { return time.Duration(cl.traffic.roundTrip.Load()) }

// recordRoundTrip records a successful call that was sent at the given time.
func (cl *Client) recordRoundTrip(sent time.Time) {
	t := &cl.traffic
	now := time.Now()
	took := int64(now.Sub(sent))
	age := now.Sub(cl.began)
	switch shortest := t.windowShortest.Load(); {
	case int64(age) >= t.windowEnd.Load():
		t.windowEnd.Store(int64(age + roundTripWindow))
		t.windowShortest.Store(took)
		t.roundTrip.Store(min(cmp.Or(shortest, took), took))
	case took < shortest:
		t.windowShortest.Store(took)
		t.roundTrip.Store(min(t.roundTrip.Load(), took))
	}
}
