package api

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/ostraka/ostraka/auth/awsquery"
)

// Limits of a Forwarder. They apply separately to signed and to unsigned requests.
const (
	maxForwarded    = 16       // requests in flight to nodes
	maxQueuedBytes  = 32 << 20 // memory of the requests that are queued or in flight
	requestOverhead = 8 << 10  // bytes counted for each request in addition to its body
)

// maxForwardedSignIns replaces maxForwarded for unsigned requests. It exceeds the number of sign-in slots
// (see takeSignInSlot), so that the sign-ins that wait in a node cannot take all slots.
const maxForwardedSignIns = 96

var errNoNode = awsquery.Kind{Code: "ServiceUnavailable", Status: http.StatusServiceUnavailable}.
	Errorf("No storage node can handle this request right now. Please try again.")

// SendFunc sends a request with its complete body to a node. It returns a function that writes the
// node's response.
type SendFunc func(r *http.Request, body []byte) (respond func(http.ResponseWriter), err error)

// Forwarder serves IAM and STS on a gateway by sending each request to a node, which verifies the
// signature. A slow client cannot block others, because a request holds a forwarding slot neither
// while its body is read nor while its response is written. Unsigned requests have their own slots,
// because they can wait a long time for an identity provider.
type Forwarder struct {
	send             SendFunc
	signed, unsigned forwardQueue
}

type forwardQueue struct {
	bodies forms
	slots  chan struct{}
	bytes  atomic.Int64
}

// NewForwarder returns a Forwarder that reaches nodes through send.
func NewForwarder(send SendFunc) *Forwarder {
	return &Forwarder{
		send:     send,
		signed:   forwardQueue{bodies: forms{most: maxRequests}, slots: make(chan struct{}, maxForwarded)},
		unsigned: forwardQueue{bodies: forms{most: maxRequests / 4}, slots: make(chan struct{}, maxForwardedSignIns)},
	}
}

// ServeHTTP implements http.Handler.
func (f *Forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	respond, err := f.forward(w, r)
	if err == nil {
		respond(w)
		return
	}
	s := serviceOf(r, "")
	status, body := s.Fault(err, requestID())
	markCrossOrigin(w, r, s) // The error reveals nothing about the operation.
	w.Header().Set("Content-Type", awsquery.ContentType)
	w.WriteHeader(status)
	_, _ = w.Write(body) // The client may have disconnected.
}

func (f *Forwarder) forward(w http.ResponseWriter, r *http.Request) (func(http.ResponseWriter), error) {
	q := &f.unsigned
	if r.Header.Get("Authorization") != "" || strings.Contains(r.URL.RawQuery, "X-Amz-Credential") {
		q = &f.signed
	}
	body, err := q.bodies.read(w, r.Body, awsquery.MaxForm+1)
	switch {
	case errors.Is(err, throttled):
		return nil, err
	case err != nil:
		return nil, awsquery.MalformedInput.Errorf("The request body is incomplete.")
	case len(body) > awsquery.MaxForm:
		return nil, awsquery.RequestEntityTooLarge.Errorf("The request is longer than %d bytes.", awsquery.MaxForm)
	}
	size := int64(len(body) + requestOverhead)
	defer q.bytes.Add(-size)
	if q.bytes.Add(size) > maxQueuedBytes {
		return nil, throttled
	}
	select {
	case q.slots <- struct{}{}:
		defer func() { <-q.slots }()
	case <-r.Context().Done():
		return nil, errNoNode
	}
	respond, err := f.send(r, body)
	if err != nil {
		return nil, errNoNode
	}
	return respond, nil
}
