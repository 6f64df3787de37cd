package node

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
)

// This file sends requests that exceed the message size limit. Such a request is sent in pieces
// over a stream, and is executed normally once all pieces have arrived. A request that fits is
// always sent as one message.
//
// Oversized requests occur because a drive that is missing a record receives all version rows of
// that record in one request. The limit is reached at about 300,000 versions, or at a hundred
// versions with a thousand annotations each.

// maxPieces is the maximum size in bytes of a request that is sent in pieces. The receiver holds
// one such request in memory at a time.
const maxPieces = 2 << 30

// inPieces maps each method whose requests can exceed one message to its stream method.
var inPieces = map[rpc.Method]rpc.Method{
	mAccept: mAcceptPieces, mInstall: mInstallPieces, mTransfer: mTransferPieces,
}

// sendPieces sends a request over the stream method m and returns the response.
func (r *Remote) sendPieces(ctx context.Context, m rpc.Method, request []byte) ([]byte, error) {
	s, err := r.client.Stream(ctx, m, binary.LittleEndian.AppendUint64(nil, uint64(len(request))))
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if err := s.Send(ctx, request); err != nil {
		return nil, earlyEOF(err)
	}
	p, err := s.Recv(ctx)
	if err != nil {
		return nil, earlyEOF(err)
	}
	return slices.Clone(p), nil // p is valid only until the stream is closed.
}

// pieces returns a stream handler that reassembles a request and executes it with f.
func (s *server) pieces(f execute) rpc.StreamHandler {
	const op = "node.pieces"
	return func(ctx context.Context, _ rpc.Peer, open []byte, st rpc.Stream) error {
		if len(open) != 8 || binary.LittleEndian.Uint64(open) > maxPieces {
			return errs.E(op, errs.Invalid, "cannot parse the message")
		}
		select {
		case s.whole <- struct{}{}:
			defer func() { <-s.whole }()
		case <-ctx.Done():
			return errs.Wrap(op, ctx.Err())
		}
		var b []byte
		for size := int(binary.LittleEndian.Uint64(open)); len(b) < size; {
			p, err := st.Recv(ctx)
			if errors.Is(err, io.EOF) || err == nil && len(b)+len(p) > size {
				return errs.E(op, errs.Invalid, "the message does not have its declared length")
			}
			if err != nil {
				return err
			}
			b = append(b, p...)
		}
		d, m, err := s.drive(b)
		if err != nil {
			return err
		}
		answer, err := f(ctx, d, m)
		if err != nil {
			return err
		}
		return st.Send(ctx, answer)
	}
}
