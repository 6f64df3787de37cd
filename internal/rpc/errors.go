package rpc

import (
	"context"
	"errors"
	"io"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/internal/freshness"
)

// unsent marks an error of a request that was certainly not executed.
type unsent struct{ error }

func (e unsent) Unwrap() error { return e.error }

// NotSent reports whether the request that failed with err was definitely not executed, because it
// was never sent or because the peer declined to process it.
func NotSent(err error) bool {
	var u unsent
	return errors.As(err, &u)
}

var errPeerClosed = errors.New("the other side closed the connection")

// unavailable returns a connection error. It never matches io.EOF or io.ErrUnexpectedEOF, which
// callers take to mean that a stream has ended cleanly, or that a file is too short.
func unavailable(op, msg string, cause error) error {
	if errors.Is(cause, io.EOF) || errors.Is(cause, io.ErrUnexpectedEOF) {
		cause = errPeerClosed
	}
	return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: msg, Err: cause}
}

// ended returns the error for a caller whose ctx is done.
func ended(op string, ctx context.Context) error { return errs.Wrap(op, ctx.Err()) }

// maxLoad caps the load that a peer can report.
const maxLoad = 1 << 20

// maxErrorText limits the operation and the text of an error on the wire, in bytes.
const maxErrorText = 1024

// Fields of an error.
const (
	errKind = 1
	errOp   = 2
	errMsg  = 3
)

// AppendError appends the wire encoding of err: its kind, operation and public text. It appends
// nothing if err is nil.
func AppendError(b []byte, err error) []byte {
	if err == nil {
		return b
	}
	op := "rpc"
	var e *errs.Error
	if errors.As(err, &e) {
		op = e.Op
	}
	b = fields.AppendAnyUint(b, errKind, uint64(errs.KindOf(err))+1)
	b = fields.AppendAnyString(b, errOp, clip(op))
	return fields.AppendAnyString(b, errMsg, clip(errs.Public(err)))
}

func clip(s string) string { return s[:min(len(s), maxErrorText)] }

// ParseError is the inverse of AppendError. The first result is the decoded error, or nil if none
// was encoded. An unknown kind becomes errs.Internal. The second result is set if b is malformed.
func ParseError(b []byte) (remote, bad error) {
	remote, _, bad = parseReply(b)
	return remote, bad
}

// These reply fields describe the responding node. They are optional, because older versions do not
// have them.
const (
	replyLoad = fields.Optional + iota
	replyIndex
	replyGeneration
	replyStarted
	replyTag
)

// nodeReport is the information about the responding node in a reply or end frame.
type nodeReport struct {
	load     int // active requests
	revision freshness.Revision
}

// appendReply appends the head of a reply or end frame. Zero values are omitted.
func appendReply(b []byte, err error, n nodeReport) []byte {
	b = fields.AppendUint(AppendError(b, err), replyLoad, uint64(max(n.load, 0)))
	b = fields.AppendUint(b, replyIndex, n.revision.Index)
	b = fields.AppendUint(b, replyGeneration, n.revision.Generation)
	b = fields.AppendUint(b, replyStarted, uint64(n.revision.Started))
	return fields.AppendUint(b, replyTag, n.revision.Tag)
}

// parseReply is the inverse of appendReply.
func parseReply(b []byte) (remote error, n nodeReport, bad error) {
	var e errs.Error
	failed := false
	f := fields.Read(&format, b)
	for f.Next() {
		switch f.Num {
		case replyLoad:
			n.load = int(min(f.Uint64(), maxLoad))
		case replyIndex:
			n.revision.Index = f.Uint64()
		case replyGeneration:
			n.revision.Generation = f.Uint64()
		case replyStarted:
			n.revision.Started = int64(f.Uint64())
		case replyTag:
			n.revision.Tag = f.Uint64()
		case errKind:
			e.Kind, failed = kindOf(f.Uint64())
		case errOp:
			e.Op = clip(f.String(len(b)))
		case errMsg:
			e.Msg = clip(f.String(len(b)))
		default:
			f.Unknown()
		}
	}
	if err := f.Err(); err != nil || !failed {
		return nil, n, err
	}
	return &e, n, nil
}

// kindOf decodes an error kind, where 0 means no error. A kind from a newer version becomes
// errs.Internal.
func kindOf(v uint64) (k errs.Kind, failed bool) {
	if v > 0 && v-1 <= uint64(lastKind) {
		k = errs.Kind(v - 1)
	}
	return k, v > 0
}

// lastKind is the highest kind of this version.
const lastKind = errs.Incomplete
