package s3api

import (
	"context"
	"io"
	"net/http"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/httpfront"
)

const (
	// smallDocument is the largest buffered body that is not charged to the budget. The limits on
	// requests and connections bound the memory of such bodies.
	smallDocument = 64 << 10
	// documentCopies is the memory of a request document, as read and as parsed, relative to its size.
	documentCopies = 3
	// attributeBytes is the memory that a listing reserves for the headers, metadata and tags of one
	// object, and for their XML.
	attributeBytes = 6 << 10
)

// usage tracks what one request holds of the server's capacity: its concurrency slot, and the leases
// of its buffered bodies. Package object admits transfers of object data itself, and finds the
// request in the context. Only the request's goroutine uses a usage.
type usage struct {
	c                 *call
	client            budget.Client
	release           func() // releases the slot; nil once that is done
	request, response *budget.Lease
	attributes        *budget.Lease // see reserveAttributes
	buffer            *budget.Meter // see ReserveBuffer
	bufferBytes       int64
}

// BudgetOwner returns the owner that the bodies of an identity are charged to. Anonymous clients
// count as one tenant.
func BudgetOwner(id *auth.Identity, storeID string) budget.Owner {
	if id.Anonymous {
		return budget.Owner{}
	}
	return budget.Owner{Account: id.AccountID, Operator: id.AccountID == storeID}
}

// begin takes over the slot of the authenticated request c, and returns its new context.
func (u *usage) begin(c *call, release func()) context.Context {
	if u.c, u.release = c, release; c.h.Budget == nil {
		return c.ctx
	}
	u.client = budget.Client{Context: c.ctx, Owner: BudgetOwner(&c.auth.Identity, c.h.StoreID), Conn: u}
	if c.r.TLS == nil { // TLS returns one record for each read, however large the buffer is.
		c.auth.SetBufferBudget(u)
	}
	return &u.client
}

// ReserveBuffer implements auth.BufferBudget.
func (u *usage) ReserveBuffer(n int64) bool {
	meter := u.c.h.Budget.Meter(budget.Uploads, u.client.Owner)
	if !meter.Take(n) {
		return false
	}
	u.buffer = meter
	u.bufferBytes = n
	return true
}

// BeginStream implements budget.Conn.
func (u *usage) BeginStream() { u.releaseSlot() }

// WidenSendQueue implements budget.Conn.
func (u *usage) WidenSendQueue(wide bool) { httpfront.WidenSendQueue(u.c.r, wide) }

func (u *usage) releaseSlot() {
	if release := u.release; release != nil {
		u.release = nil
		release()
	}
}

// releaseBodies releases all leases. A request that starts over can then reserve memory again.
func (u *usage) releaseBodies() {
	u.request.Release()
	u.response.Release()
	u.attributes.Release()
	u.buffer.Give(u.bufferBytes)
	u.buffer = nil
	u.request = nil
	u.response = nil
	u.attributes = nil
}

// readAll reads up to limit+1 bytes of the request body, whose size is negative if it is unknown. If
// the body is large, readAll first waits for the budget.
func (u *usage) readAll(body io.Reader, size, limit int64) ([]byte, error) {
	head, err := io.ReadAll(io.LimitReader(body, min(limit, smallDocument)+1))
	if n := int64(len(head)); err != nil || n <= smallDocument || n > limit {
		return head, err
	}
	if size < 0 {
		size = limit
	}
	if u.request, err = u.c.h.Budget.Admit(u.c.ctx, budget.Other, u.client.Owner, budget.Cost{Bytes: documentCopies * size}); err != nil {
		return nil, err
	}
	rest, err := io.ReadAll(io.LimitReader(body, limit+1-int64(len(head))))
	return append(head, rest...), err
}

// reserveAttributes waits until the budget has room for a listing to hold the attributes of n
// objects. The reservation ends when the response is ready. A request may call it only once.
func (u *usage) reserveAttributes(n int) (err error) {
	if size := int64(n) * attributeBytes; size > smallDocument {
		u.attributes, err = u.c.h.Budget.Admit(u.c.ctx, budget.Other, u.client.Owner, budget.Cost{Bytes: size})
	}
	return err
}

// reserveResponse charges a large buffered response, which stays in memory for as long as the client
// takes to read it. Only the response to a GET can be refused, because other requests have had their
// effect. A listing that has already waited for the budget is not refused either.
func (u *usage) reserveResponse(p *response) (err error) {
	defer u.attributes.Release()
	if len(p.body) <= smallDocument {
		return nil
	}
	b, cost := u.c.h.Budget, budget.Cost{Bytes: int64(cap(p.body)) + budget.SocketBytes}
	if u.c.r.Method == http.MethodGet && u.attributes == nil {
		u.response, err = b.TryAdmit(budget.Other, u.client.Owner, cost)
	} else {
		u.response = b.Charge(budget.Other, u.client.Owner, cost)
	}
	return err
}
