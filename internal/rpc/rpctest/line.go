package rpctest

import (
	"net"
	"sync"
	"time"
)

// Line simulates a link with a limited rate, which its connections share equally.
type Line struct {
	Rate int // bytes per second; 0 means unlimited

	mu   sync.Mutex // guards free
	free time.Time  // when all earlier writes are sent
}

// Wrap returns c as a connection whose writes use the line.
func (l *Line) Wrap(c net.Conn) net.Conn {
	if l.Rate == 0 {
		return c
	}
	return slowConn{Conn: c, line: l}
}

// send waits until n more bytes have passed.
func (l *Line) send(n int) {
	l.mu.Lock()
	if now := time.Now(); l.free.Before(now) {
		l.free = now
	}
	l.free = l.free.Add(time.Duration(n) * time.Second / time.Duration(l.Rate))
	sent := l.free
	l.mu.Unlock()
	time.Sleep(time.Until(sent))
}

type slowConn struct {
	net.Conn
	line *Line
}

// Write implements net.Conn.
func (c slowConn) Write(b []byte) (done int, err error) {
	segment := max(c.line.Rate/100, 1<<10)
	for done < len(b) && err == nil {
		n := min(len(b)-done, segment)
		c.line.send(n)
		n, err = c.Conn.Write(b[done : done+n])
		done += n
	}
	return done, err
}
