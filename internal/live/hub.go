package live

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/share"
)

// streamLimits limits the streams that the clients of one process can open.
var streamLimits = share.Limits{Tenants: 256, PerTenant: 64, Reserve: 64, Operator: 64}

// Operator is the owner of the admin API's streams. Like Config.OperatorAccount, it has slots of its own,
// so that other clients cannot lock the operator out.
const Operator = "operator"

const (
	connectTimeout = 5 * time.Second        // until another process must be ready
	retryInterval  = 250 * time.Millisecond // between connection attempts, and checks for new processes
	countTimeout   = time.Second            // for Cluster.CountStreams
	joinTimeout    = 3 * time.Second        // for the subscriptions that a starting process waits for
)

// ErrStopping ends the streams of a process that is shutting down.
var ErrStopping = errs.E("live", errs.Unavailable, "the server is shutting down")

// ID identifies a process of the cluster.
type ID = [16]byte

// Process is another process of the cluster.
type Process struct {
	ID      ID
	Name    string
	Online  bool
	Gateway bool // the process is not a storage node
}

// Cluster connects a Hub to the hubs of the other processes.
type Cluster interface {
	// Processes returns the other processes. It must not block.
	Processes() []Process
	// Dial passes a request to Hub.Serve in another process, and returns its output. Reads fail
	// once ctx is done.
	Dial(ctx context.Context, to ID, request []byte) (io.ReadCloser, error)
	// CountStreams returns the result of Hub.Streams in another process.
	CountStreams(ctx context.Context, of ID) (int, error)
}

// Config configures a Hub.
type Config struct {
	Name    string  // of this process
	Gateway bool    // other processes do not trust this one to authorize subscribers
	Cluster Cluster // nil in a standalone server
	// OperatorAccount, if set, is the owner of the streams that the operator's S3 clients open.
	OperatorAccount string
	// Stopping, if set, is done when the streams of this process's clients must end.
	Stopping context.Context
}

// Hub opens cluster-wide streams for the clients of a process, and serves the streams of other
// processes.
type Hub struct {
	Config
	sources    map[string]Source
	closed     context.Context
	close      context.CancelFunc
	subscribed atomic.Int64 // subscriptions of other processes since the start
	slots      *share.Slots
}

// NewHub returns a hub for the given sources, by name.
func NewHub(c Config, sources map[string]Source) *Hub {
	if c.Stopping == nil {
		c.Stopping = context.Background()
	}
	h := &Hub{Config: c, sources: sources, slots: share.New(streamLimits)}
	h.closed, h.close = context.WithCancel(context.Background())
	return h
}

// Close makes all calls of Serve send their queued entries and return. It does not wait for them.
func (h *Hub) Close() { h.close() }

// Closed returns a context that is done once Close has been called.
func (h *Hub) Closed() context.Context { return h.closed }

// Streams returns the number of streams that this process's clients have open.
func (h *Hub) Streams() int { return h.slots.InUse() }

// AwaitSubscribers waits briefly until the open streams of the other processes have subscribed to
// this one. A starting process calls it before it serves clients, so that those streams miss none
// of its entries.
func (h *Hub) AwaitSubscribers(ctx context.Context) {
	var want atomic.Int64
	var counting sync.WaitGroup
	for _, p := range h.processes() {
		counting.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, countTimeout)
			defer cancel()
			if n, err := h.Cluster.CountStreams(ctx, p.ID); err == nil {
				want.Add(int64(n))
			}
		})
	}
	counting.Wait()
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	for h.subscribed.Load() < want.Load() && retry.Sleep(ctx, 10*time.Millisecond) {
	}
}

func (h *Hub) processes() []Process {
	if h.Cluster == nil {
		return nil
	}
	return h.Cluster.Processes()
}

// Stream is a subscription to a source on all processes.
type Stream struct {
	// Initial holds the first Ready or Unreachable message of each process that was known when the
	// stream was opened. Messages repeats them.
	Initial []Message

	hub       *Hub
	request   Request
	ctx       context.Context
	end       context.CancelCauseFunc
	messages  chan Message // unbuffered, so that entries wait in the queues of their publishers
	followers sync.WaitGroup
	followed  sync.Map // set of the IDs of the processes that have a follower
	release   func()
}

// Open subscribes to a source on every process, including those that start later. It returns when
// each process is ready or has been found unreachable. The filter and the grant are encoded as
// JSON. Streams with the same owner share a limit. The caller must close the stream.
func (h *Hub) Open(ctx context.Context, owner, source string, filter, grant any) (*Stream, error) {
	s := &Stream{hub: h, request: Request{Source: source}, messages: make(chan Message)}
	var filterErr, grantErr error
	s.request.Filter, filterErr = json.Marshal(filter)
	s.request.Grant, grantErr = json.Marshal(grant)
	if err := errors.Join(filterErr, grantErr); err != nil {
		return nil, errs.As("live.Open", errs.Internal, err)
	}
	if h.Stopping.Err() != nil {
		return nil, ErrStopping
	}
	release, ok := h.slots.Take(share.Owner{Account: owner, Operator: owner == Operator || owner != "" && owner == h.OperatorAccount})
	if !ok {
		return nil, errs.E("live.Open", errs.Busy, "too many streams are open on this server: close one, or use another server")
	}
	s.ctx, s.end = context.WithCancelCause(ctx)
	unwatch := context.AfterFunc(h.Stopping, func() { s.end(ErrStopping) })
	s.release = sync.OnceFunc(func() {
		unwatch()
		release()
	})
	known := h.processes()
	first := make(chan Message, len(known)+1)
	s.followers.Go(func() { s.followLocal(first) })
	for _, p := range known {
		s.followed.Store(p.ID, true)
		s.followers.Go(func() { s.follow(p, first, nil) })
	}
	if h.Cluster != nil {
		s.followers.Go(s.discover)
	}
	for range cap(first) {
		select {
		case m := <-first:
			s.Initial = append(s.Initial, m)
		case <-s.ctx.Done():
			s.Close()
			return nil, s.Err()
		}
	}
	return s, nil
}

// Messages returns the channel of messages. It is never closed; see Done.
func (s *Stream) Messages() <-chan Message { return s.messages }

// Done returns a channel that is closed when the stream has ended.
func (s *Stream) Done() <-chan struct{} { return s.ctx.Done() }

// Err returns the reason why the stream has ended.
func (s *Stream) Err() error { return context.Cause(s.ctx) }

// Close ends the stream and waits for its goroutines.
func (s *Stream) Close() {
	s.end(nil)
	s.followers.Wait()
	s.release()
}

// reporter returns a function that delivers the messages of one process. It also sends the first
// message to first, unless that is nil, and omits repeated Unreachable messages.
func (s *Stream) reporter(process string, first chan<- Message) func(Message) error {
	unreachable := false
	return func(m Message) error {
		if m.Rejected != nil {
			s.end(errs.E("live", m.Rejected.Kind, m.Rejected.Text))
			return s.Err()
		}
		if unreachable && m.Unreachable != "" {
			return nil
		}
		unreachable, m.Process = m.Unreachable != "", process
		if first != nil {
			first <- m
			first = nil
		}
		select {
		case s.messages <- m:
			return nil
		case <-s.ctx.Done():
			return s.Err()
		}
	}
}

// followLocal delivers the messages of this process.
func (s *Stream) followLocal(first chan<- Message) {
	r, w := io.Pipe()
	s.followers.Go(func() { w.CloseWithError(s.hub.serve(s.ctx, &s.request, false, w, false)) })
	err := decode(r, s.reporter(s.hub.Name, first))
	r.CloseWithError(err)
	if errors.Is(err, io.EOF) {
		err = ErrStopping
	}
	s.end(err)
}

// follow delivers the messages of another process, and reconnects to it until the stream ends.
// If a relay is stopping, a second call of follow takes over, with the handover as its last
// argument.
func (s *Stream) follow(p Process, first chan<- Message, incoming *handover) {
	report := s.reporter(p.Name, first)
	var outgoing *handover
	reported := false
	deliver := func(m Message) error {
		if m.Ready && incoming != nil {
			incoming.ready.Store(true)
		}
		switch {
		case m.Handover && outgoing == nil:
			next := &handover{seen: map[string]bool{}}
			outgoing = next
			s.followers.Go(func() { s.follow(p, nil, next) })
			return nil
		case m.Handover, m.Dropped == 0 && (incoming.duplicate(m) || outgoing.duplicate(m)):
			return nil
		}
		reported = true
		return report(m)
	}
	for {
		began, err := time.Now(), s.connect(p.ID, deliver)
		m := Message{Unreachable: errs.Public(err)}
		switch {
		case s.ctx.Err() != nil:
			return
		case errors.Is(err, io.EOF):
			m.Unreachable = "the process has stopped"
		}
		if outgoing != nil {
			if !outgoing.ready.Load() || !reported {
				_ = report(m) // An error means that the stream has ended.
			}
			outgoing.finish(s.ctx)
			return
		}
		if report(m) != nil || !retry.Sleep(s.ctx, retryInterval-time.Since(began)) {
			return
		}
		// A gateway has a new ID after each start, so followers of old IDs must not accumulate.
		if !slices.ContainsFunc(s.hub.processes(), func(other Process) bool { return other.ID == p.ID }) {
			s.followed.Delete(p.ID)
			return
		}
	}
}

// connect delivers the messages of one connection to another process. It always returns an error.
func (s *Stream) connect(to ID, report func(Message) error) error {
	h, request := s.hub, s.request
	online := slices.DeleteFunc(h.processes(), func(p Process) bool { return !p.Online })
	i := slices.IndexFunc(online, func(p Process) bool { return p.ID == to })
	switch {
	case i < 0:
		return errs.E("live", errs.Unavailable, "the process is offline")
	case !h.Gateway:
		request.Grant = nil
	case online[i].Gateway:
		return s.connectThrough(online, to, report)
	}
	return h.receive(s.ctx, to, &request, report)
}

// discover follows each process that joins the cluster while the stream is open.
func (s *Stream) discover() {
	for retry.Sleep(s.ctx, retryInterval) {
		for _, p := range s.hub.processes() {
			if !p.Online {
				continue
			}
			if _, known := s.followed.LoadOrStore(p.ID, true); !known {
				s.followers.Go(func() { s.follow(p, nil, nil) })
			}
		}
	}
}

var errNoResponse = errs.E("live", errs.Timeout, "the process did not respond")

// receive sends a request to another process, and passes each message to deliver. It always returns
// an error, which is io.EOF if the other process ended the stream.
func (h *Hub) receive(ctx context.Context, from ID, r *Request, deliver func(Message) error) error {
	request, err := json.Marshal(r)
	if err != nil {
		return errs.As("live", errs.Internal, err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := time.AfterFunc(connectTimeout, func() { cancel(errNoResponse) })
	defer timeout.Stop()
	body, err := h.Cluster.Dial(ctx, from, request)
	if err == nil {
		defer body.Close() // The stream has already failed.
		err = decode(body, func(m Message) error {
			timeout.Stop()
			return deliver(m)
		})
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// maxMessage is the size limit of an encoded message, in bytes.
const maxMessage = 4 << 20

// decode passes each message in r to deliver, until either fails.
func decode(r io.Reader, deliver func(Message) error) error {
	limited := &io.LimitedReader{R: r}
	for decoder := json.NewDecoder(limited); ; {
		var m Message
		limited.N = maxMessage
		if err := decoder.Decode(&m); err != nil {
			return err
		}
		if err := deliver(m); err != nil {
			return err
		}
	}
}
