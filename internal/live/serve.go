package live

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// recheckInterval is how often the permissions of a subscriber are checked again.
const recheckInterval = time.Second

// Request asks a process for the entries of a source.
type Request struct {
	Source string          `json:"source"`
	Filter json.RawMessage `json:"filter"`
	// Grant identifies the subscriber to Source.Guard. It may contain a session token, and is sent
	// only from a gateway to a storage node.
	Grant json.RawMessage `json:"grant,omitempty"`
	// Target, if set, is a gateway whose entries the receiving node must relay.
	Target ID `json:"target,omitzero"`
}

// Message is one element of a stream: an entry, or a change in the state of a process. Between
// processes, it is one line of JSON.
type Message struct {
	Process string          `json:"-"` // name of the process that the message is from or about
	Entry   json.RawMessage `json:"entry,omitempty"`
	Dropped uint64          `json:"dropped,omitempty"` // number of entries that did not fit in the queue
	Ready   bool            `json:"ready,omitempty"`   // the process sends its entries from now on
	// Unreachable, if set, is the reason why the entries of the process are missing from now on.
	Unreachable string `json:"-"`
	// Handover is sent by a relay that is stopping. It never appears in Stream.Messages.
	Handover bool `json:"handover,omitempty"`
	// Rejected, if set, ends the whole stream. It never appears in Stream.Messages.
	Rejected *Rejection `json:"rejected,omitempty"`
}

// Rejection is the error of a Source.Guard.
type Rejection struct {
	Kind errs.Kind `json:"kind"`
	Text string    `json:"text"`
}

// Source produces one kind of entry in one process.
type Source struct {
	// Guard returns a function that checks whether the subscriber of r may receive the entries. The
	// function is called before Run and then every second, and its first error ends the stream.
	Guard func(r *Request) func(context.Context) error
	// Run subscribes, calls out.Ready, and then sends entries until ctx is done.
	Run func(ctx context.Context, filter json.RawMessage, out *Writer) error
}

// Writer sends the messages of a Source. It is not safe for concurrent use.
type Writer struct {
	buffer  *bufio.Writer
	encoder *json.Encoder
	onReady func() // optional
}

func newWriter(w io.Writer) *Writer {
	buffer := bufio.NewWriterSize(w, 32<<10)
	return &Writer{buffer: buffer, encoder: json.NewEncoder(buffer)}
}

// Ready reports that the source has subscribed, so that it misses no later entry.
func (w *Writer) Ready() error {
	if w.onReady != nil {
		w.onReady()
	}
	return w.send(Message{Ready: true}, true)
}

// Send sends an entry immediately.
func (w *Writer) Send(entry any) error { return w.sendEntry(entry, 0, true) }

func (w *Writer) sendEntry(entry any, dropped uint64, flush bool) error {
	raw, err := json.Marshal(entry)
	if err != nil {
		return errs.As("live.Send", errs.Internal, err)
	}
	return w.send(Message{Entry: raw, Dropped: dropped}, flush)
}

func (w *Writer) send(m Message, flush bool) error {
	if err := w.encoder.Encode(m); err != nil || !flush {
		return err
	}
	return w.buffer.Flush()
}

// Forward implements Source.Run for a source that sends its queue unchanged. It closes the queue.
func Forward[T any](ctx context.Context, q *Queue[T], out *Writer) error {
	defer q.Close()
	err := out.Ready()
	forward := func(entry *T) { err = out.sendEntry(entry, q.TakeDropped(), len(q.entries) == 0) }
	for err == nil && ctx.Err() == nil {
		select {
		case entry := <-q.entries:
			forward(entry)
		case <-ctx.Done():
		}
	}
	// A process that is stopping still owes the subscriber the entries of its last requests.
	for n := len(q.entries); err == nil && n > 0; n-- {
		forward(<-q.entries)
	}
	if err != nil {
		return err
	}
	return out.buffer.Flush()
}

// Serve handles the request of another process, and writes messages to w until ctx is done or the
// hub is closed. If trusted is true, the other process has authorized the subscriber itself.
func (h *Hub) Serve(ctx context.Context, request []byte, trusted bool, w io.Writer) error {
	var r Request
	if err := json.Unmarshal(request, &r); err != nil {
		return errs.As("live.Serve", errs.Invalid, err)
	}
	return h.serve(ctx, &r, trusted, w, true)
}

func (h *Hub) serve(ctx context.Context, r *Request, trusted bool, w io.Writer, remote bool) error {
	source, ok := h.sources[r.Source]
	if !ok {
		return errs.E("live.Serve", errs.Unsupported, "unknown stream "+r.Source)
	}
	if h.closed.Err() != nil {
		return ErrStopping
	}
	out := newWriter(w)
	reject := func(err error) error {
		return out.send(Message{Rejected: &Rejection{errs.KindOf(err), errs.Public(err)}}, true)
	}
	var guarding sync.WaitGroup
	defer guarding.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var rejection error // valid once guarding is done
	if !trusted {
		check := source.Guard(r)
		if err := check(ctx); err != nil {
			return reject(err)
		}
		guarding.Go(func() {
			for retry.Sleep(ctx, recheckInterval) {
				if err := check(ctx); err != nil && ctx.Err() == nil {
					rejection = err
					cancel()
				}
			}
		})
	}
	var err error
	if r.Target != (ID{}) {
		err = h.relay(ctx, r, out)
	} else {
		defer context.AfterFunc(h.closed, cancel)()
		if remote {
			out.onReady = func() { h.subscribed.Add(1) }
		}
		err = source.Run(ctx, r.Filter, out)
	}
	cancel()
	if guarding.Wait(); rejection != nil {
		return reject(rejection)
	}
	return err
}
