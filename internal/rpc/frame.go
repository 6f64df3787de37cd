package rpc

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// Protocol limits.
const (
	MaxMessage = 80 << 20  // bytes of head and payload of one call, reply or open
	MaxData    = 256 << 10 // bytes of one message of a stream, unless both sides allow more
	Window     = 1 << 20   // unconsumed bytes in flight per stream, unless messages are larger
	MaxPayload = MaxMessage - maxHead

	// ExtraWindow is the number of bytes that Stream.Widen adds to a window. Linux sends at most 4 MiB
	// per connection and round trip by default, so more would not help.
	ExtraWindow = 3 * largeData

	// largeData is the size of the stream messages that this build accepts. The encoder writes up to
	// 1 MiB of a shard at a time, plus its header and footer. If that arrives as one message, the
	// drive writes it with one I/O operation.
	largeData = 1<<20 + 64<<10

	maxHead   = 4096
	frameHead = 12
)

type frameType uint8

const (
	frameCall frameType = 1 + iota
	frameReply
	frameCancel
	frameOpen
	frameData
	frameWindow
	frameEOS
	frameEnd
	framePing
	framePong
	frameGoAway
)

// frame is the fixed part of a frame.
type frame struct {
	typ  frameType
	id   uint32
	head int // size of the head in bytes
	size int // bytes of head and payload
}

func appendFrame(b []byte, t frameType, id uint32, head, payload int) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(head+payload))
	b = append(b, byte(t), 0)
	b = binary.LittleEndian.AppendUint16(b, uint16(head))
	return binary.LittleEndian.AppendUint32(b, id)
}

// parseFrame parses and validates the fixed part of a frame.
func parseFrame(b []byte) (frame, error) {
	f := frame{typ: frameType(b[4]), id: binary.LittleEndian.Uint32(b[8:]),
		head: int(binary.LittleEndian.Uint16(b[6:])), size: int(binary.LittleEndian.Uint32(b))}
	most := 0
	switch f.typ {
	case frameCall, frameReply, frameOpen:
		most = MaxMessage
	case frameData:
		most = largeData // conn.readData checks the limit of the connection.
	case frameEnd:
		most = maxHead
	case frameWindow, frameGoAway:
		most = 4
	case frameCancel, frameEOS, framePing, framePong:
	default:
		return f, errs.E("rpc.frame", errs.Invalid, "unknown frame type")
	}
	switch {
	case f.size > most:
		return f, errs.E("rpc.frame", errs.Invalid, "frame is too long")
	case f.head > f.size || f.head > maxHead || b[5] != 0:
		return f, errs.E("rpc.frame", errs.Invalid, "malformed frame")
	}
	return f, nil
}

// format is the field format of frame heads and handshakes.
var format = fields.Format{Op: "rpc.decode", Malformed: errs.Invalid}

// Background is the Priority of work that no client request is waiting for.
const Background uint8 = 1

// Meta is the metadata that is sent with a call. It is propagated through the context.
type Meta struct {
	Trace    [16]byte // zero if there is no trace
	Priority uint8    // 0 for foreground work, or Background
	Account  string   // the account that the call is made for; at most 256 bytes
}

type metaKey struct{}

// WithMeta returns a ctx whose calls carry m.
func WithMeta(ctx context.Context, m Meta) context.Context {
	return context.WithValue(ctx, metaKey{}, m)
}

// MetaOf returns the Meta that ctx carries.
func MetaOf(ctx context.Context) Meta {
	m, _ := ctx.Value(metaKey{}).(Meta)
	return m
}

// Method identifies a remote procedure. Methods 1–999 belong to drives (package node), 1000–1999 to
// the control plane (package cluster), and higher ones to the server.
type Method uint16

// request is the head of a call frame or an open frame.
type request struct {
	method  Method
	timeout time.Duration // 0 means no timeout
	meta    Meta
}

// Fields of a request.
const (
	reqMethod   = 1
	reqTimeout  = 2
	reqTrace    = 3
	reqPriority = 4
	reqAccount  = 5
)

const maxAccount = 256

func (r *request) appendTo(b []byte) []byte {
	b = fields.AppendUint(b, reqMethod, uint64(r.method))
	if r.timeout > 0 {
		b = fields.AppendUint(b, reqTimeout, uint64(max(r.timeout/time.Microsecond, 1)))
	}
	b = fields.AppendID(b, reqTrace, r.meta.Trace)
	b = fields.AppendUint(b, reqPriority, uint64(r.meta.Priority))
	return fields.AppendString(b, reqAccount, r.meta.Account[:min(len(r.meta.Account), maxAccount)])
}

func parseRequest(b []byte) (r request, err error) {
	f := fields.Read(&format, b)
	for f.Next() {
		switch f.Num {
		case reqMethod:
			r.method = Method(f.Uint16())
		case reqTimeout:
			r.timeout = time.Duration(min(f.Uint64(), uint64(24*time.Hour/time.Microsecond))) * time.Microsecond
		case reqTrace:
			r.meta.Trace = f.ID()
		case reqPriority:
			r.meta.Priority = f.Uint8()
		case reqAccount:
			r.meta.Account = f.String(maxAccount)
		default:
			f.Unknown()
		}
	}
	return r, f.Err()
}
