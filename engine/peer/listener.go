package peer

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
)

// maxCandidateConns is the number of connections that a candidate serves concurrently.
const maxCandidateConns = 256

// Listener is the listener for other nodes. Agree uses it first, and the Member afterward.
type Listener struct {
	net.Listener
	// pending receives the result of a call of Accept that serveUntil has left running.
	pending chan accepted
}

type accepted struct {
	conn net.Conn
	err  error
}

// Accept implements net.Listener. It must not be called concurrently.
func (l *Listener) Accept() (net.Conn, error) {
	if l.pending == nil {
		return l.Listener.Accept()
	}
	a := <-l.pending
	l.pending = nil
	return a.conn, a.err
}

// serveUntil passes connections to serve until ctx is done, and waits for those calls. The listener stays open.
func (l *Listener) serveUntil(ctx context.Context, serve func(context.Context, net.Conn)) {
	var serving sync.WaitGroup
	defer serving.Wait()
	slots := make(chan struct{}, maxCandidateConns)
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		pending := make(chan accepted, 1)
		go func() { // It returns at the latest when the listener is closed.
			conn, err := l.Listener.Accept()
			pending <- accepted{conn, err}
		}()

		select {
		case <-ctx.Done():
			l.pending = pending
			return
		case a := <-pending:
			if a.err == nil {
				serving.Go(func() {
					serve(ctx, a.conn)
					<-slots
				})
				continue
			}
			<-slots
			// Any other error is most likely a shortage of file descriptors.
			if errors.Is(a.err, net.ErrClosed) || !retry.Sleep(ctx, 50*time.Millisecond) {
				return
			}
		}
	}
}
