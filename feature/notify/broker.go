package notify

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/upkeep/notify"
)

// dialTimeout limits each connection attempt, so that a delivery has time to try another address.
const dialTimeout = 3 * time.Second

// session is an established connection to a broker. One goroutine uses it at a time.
type session interface {
	// publish sends a batch and returns one result per message. It must return once ctx is done
	// and the session's sockets are closed.
	publish(ctx context.Context, batch []notify.Message) []error
	close()
}

// connector opens a session, using only sockets from s.
type connector func(ctx context.Context, s *sockets) (session, error)

// broker is the sender for Kafka, NATS and AMQP. It connects on first use, and discards the session
// after any failure. The client libraries therefore never buffer or resend messages in the
// background: the notifier's queue is the only one.
type broker struct {
	connect connector
	dial    outbound.DialFunc
	minio   bool
	secret  string // removed from error messages

	turn    chan struct{} // holds a value during a delivery, and guards the two fields below
	session session       // nil if not connected
	sockets *sockets

	mu     sync.Mutex // guards closed; held while turn is released
	closed bool
}

func newBroker(s Settings, config *tls.Config, dial outbound.DialFunc,
	configure func(Settings, *brokerURL, *tls.Config) (connector, error),
) (sender, error) {
	u, err := parseBrokerURL(s.URL)
	if err != nil {
		return nil, err
	}
	if u.user != "" && s.Token == "" {
		return nil, invalid("the URL has a user name, but no password is given; pass the password or token separately from the URL")
	}
	connect, err := configure(s, u, config)
	if err == nil {
		err = u.checkOptions()
	}
	if err != nil {
		return nil, err
	}
	return &broker{connect: connect, dial: dial, minio: s.Format == formatMinIO, secret: string(s.Token), turn: make(chan struct{}, 1)}, nil
}

// String and GoString keep the password out of logs.
func (b *broker) String() string   { return "broker" }
func (b *broker) GoString() string { return "broker" }

// MinIOFormat implements sender.
func (b *broker) MinIOFormat() bool { return b.minio }

// Close implements sender.
func (b *broker) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	select {
	case b.turn <- struct{}{}:
		b.disconnect()
		<-b.turn
	default: // The running delivery disconnects when it finishes.
	}
}

// Send implements notify.Target.
func (b *broker) Send(ctx context.Context, message []byte) error {
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	return b.SendBatch(ctx, []notify.Message{{Event: "s3:TestEvent", Body: message}})[0]
}

// SendBatch implements notify.Broker.
func (b *broker) SendBatch(ctx context.Context, batch []notify.Message) []error {
	select {
	case b.turn <- struct{}{}:
	case <-ctx.Done():
		return repeat(b.explain(ctx, ctx.Err()), len(batch))
	}
	defer func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.closed {
			b.disconnect()
		}
		<-b.turn
	}()
	reused := b.session != nil
	results := b.attempt(ctx, batch)
	if reused && b.session == nil && ctx.Err() == nil && !slices.Contains(results, nil) {
		// The broker may have restarted while the session was idle.
		results = b.attempt(ctx, batch)
	}
	for i, err := range results {
		if err != nil {
			results[i] = b.explain(ctx, err)
		}
	}
	return results
}

// attempt connects if necessary and publishes a batch.
func (b *broker) attempt(ctx context.Context, batch []notify.Message) []error {
	if b.sockets == nil {
		b.sockets = &sockets{network: b.dial}
	}
	// The client libraries ignore the context while they write to a broker that has stopped reading.
	stop := context.AfterFunc(ctx, b.sockets.close)
	var err error
	if b.session == nil {
		b.session, err = b.connect(ctx, b.sockets)
	}
	var results []error
	if err != nil {
		results = repeat(err, len(batch))
	} else {
		results = b.session.publish(ctx, batch)
	}
	broken := func(err error) bool { return err != nil && !errors.Is(err, notify.ErrRefused) }
	if !stop() || slices.ContainsFunc(results, broken) {
		b.disconnect()
	}
	return results
}

func (b *broker) disconnect() {
	if b.sockets != nil {
		// A broker that hangs must not delay the orderly shutdown of the session for long.
		limit := time.AfterFunc(time.Second, b.sockets.close)
		defer limit.Stop()
		defer b.sockets.close()
	}
	if b.session != nil {
		b.session.close()
	}
	b.session, b.sockets = nil, nil
}

// explain converts an error of a client library into one that can be shown to an operator.
func (b *broker) explain(ctx context.Context, err error) error {
	text := err.Error()
	if b.secret != "" {
		text = strings.ReplaceAll(text, b.secret, "[secret]")
	}
	failed := &errs.Error{Op: "targets.Send", Kind: errs.Unavailable, Msg: "the broker did not acknowledge the message: " + text}
	switch {
	case errors.Is(err, notify.ErrRefused):
		failed.Err = notify.ErrRefused
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		failed.Msg = "the broker did not acknowledge the message in time: " + text
	}
	return failed
}

func repeat(err error, n int) []error { return slices.Repeat([]error{err}, n) }

// sockets opens the TCP connections of one session, and can close all of them at once.
type sockets struct {
	network outbound.DialFunc

	mu     sync.Mutex // guards the fields below
	open   map[*socket]bool
	closed bool
}

type socket struct {
	net.Conn
	owner *sockets
}

func (s *sockets) dial(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := s.network.Connect(ctx, address)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	if s.open == nil {
		s.open = map[*socket]bool{}
	}
	c := &socket{conn, s}
	s.open[c] = true
	return c, nil
}

func (s *sockets) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for c := range s.open {
		_ = c.Conn.Close() // The connection is being discarded.
	}
	s.open = nil
}

func (c *socket) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}

// connectAny returns a connector that tries the hosts in turn. Each call starts with the next host,
// so that a host that hangs cannot use up the time of every delivery.
func connectAny(hosts []string, connect func(ctx context.Context, s *sockets, host string) (session, error)) connector {
	first := -1
	return func(ctx context.Context, s *sockets) (session, error) {
		first = (first + 1) % len(hosts)
		var failures []string
		for i := range hosts {
			c, err := connect(ctx, s, hosts[(first+i)%len(hosts)])
			if err == nil {
				return c, nil
			}
			failures = append(failures, err.Error())
		}
		return nil, errors.New(strings.Join(failures, "; "))
	}
}

// tlsFor returns a copy of config that verifies the host of address.
func tlsFor(config *tls.Config, address string) *tls.Config {
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address)
	return config
}
