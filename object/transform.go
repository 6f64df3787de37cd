package object

import (
	"context"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file converts between client bytes and stored bytes, which differ for encrypted or
// compressed data. Sizes, ranges, ETags and checksums that clients see refer to client bytes.
// Chunks, shards, repairs and re-encoding use only stored bytes. Data without transforms bypasses
// this code and has a nil transformChain and inverseChain.
//
//	client ─▶ hasher ─▶ Transform … ─▶ sum ─▶ chunks, shards ─▶ Inverse … ─▶ client
//
// Each data ID has its own transforms, so the parts of an object may differ. The record lists the
// transforms in the order in which they were applied (metadata.Data.Transforms). A reader rejects
// data with a transform that it does not support.

// Transform converts the body of one request into stored bytes. It streams with bounded memory.
type Transform interface {
	// StoredSize returns the exact number of bytes that Reader produces for size bytes of input.
	// The shard files are created for that size. It is called after Reader.
	StoredSize(size int64) int64
	// Reader returns a reader for the stored bytes. The returned reader reads body to the end,
	// without starting a goroutine for that, and passes on body's errors. If body ends before size
	// bytes, the returned reader ends early too. A copy that starts over calls Reader again with a
	// different body; nothing of the earlier call, such as a nonce, may then be reused.
	Reader(body io.Reader, size int64) io.Reader
	// Record returns the parameters that an Inverter needs, or kind 0 if the data was not changed.
	// It is called after the reader is exhausted.
	Record() metadata.Transform
}

// Inverse converts stored bytes back, for any range of the original data.
type Inverse interface {
	// StoredSize returns the same value as the transform's StoredSize.
	StoredSize() int64
	// Span returns the range of stored bytes needed for n original bytes at off. n is positive.
	Span(off, n int64) (from, length int64)
	// Writer returns a writer that takes the bytes of Span(off, n) in order and writes the n
	// original bytes to w, each only after verifying it. Close is always called. It frees resources
	// and fails if the input was incomplete.
	Writer(w io.Writer, off, n int64) io.WriteCloser
}

// Inverter creates the Inverse of a recorded transform. The size argument of Invert is the length
// of the transform's input. An error from Invert fails the request, and must have the kind
// Unsupported if the transform is unknown.
type Inverter interface {
	Invert(ctx context.Context, of *Info, t metadata.Transform, size int64) (Inverse, error)
}

// InverterFunc adapts a function to the Inverter interface.
type InverterFunc func(ctx context.Context, of *Info, t metadata.Transform, size int64) (Inverse, error)

// Invert implements Inverter.
func (f InverterFunc) Invert(ctx context.Context, of *Info, t metadata.Transform, size int64) (Inverse, error) {
	return f(ctx, of, t, size)
}

// TransformSum is the kind of the last entry in every list of transforms. It does not change the
// data. Its Params are the CRC64NVME of the stored bytes, which lets re-encoding verify the data
// without the encryption key.
const TransformSum = 1

// TransformEncryption is the kind of the encryption transform. See package sse.
const TransformEncryption = 3

// TransformCompression is the kind of the compression transform. See package compress.
const TransformCompression = 4

const (
	maxTransforms = 8
	// maxParams limits the total bytes of Params per data ID, because a manifest holds the Params
	// of up to 10,000 parts.
	maxParams = 4 << 10
)

// transformChain describes how data being written is transformed. A nil chain stores it unchanged.
type transformChain struct {
	steps      []Transform
	stored     io.Reader       // the output of steps
	sum        hash.Hash       // the checksum of that output
	correction *sizeCorrection // set if the size of the input is an estimate
	// existing holds the recorded transforms if the input is already in stored form, as in
	// re-encoding.
	existing []metadata.Transform
}

// newTransformChain returns the chain for new data. estimated means that its size is an estimate.
func newTransformChain(op string, steps []Transform, estimated bool) (*transformChain, error) {
	if len(steps) == 0 && !estimated {
		return nil, nil
	}
	if len(steps) > maxTransforms {
		return nil, errs.E("object."+op, errs.Invalid, "internal error: the object has too many compression and encryption steps")
	}

	c := &transformChain{steps: steps, sum: checksum.CRC64NVME.New()}
	if estimated {
		c.correction = &sizeCorrection{}
	}
	return c, nil
}

// chainForStored returns the chain for copying d's stored bytes as they are, keeping its recorded
// transforms.
func chainForStored(d *metadata.Data) *transformChain {
	if len(d.Transforms) == 0 {
		return nil
	}
	return &transformChain{existing: d.Transforms}
}

// apply returns a reader for the stored bytes of a body of size bytes, and the stored size.
func (c *transformChain) apply(body io.Reader, size int64) (io.Reader, int64) {
	if c == nil || c.existing != nil {
		return body, size
	}

	if c.correction != nil {
		size -= MaxLonger // The caller has added this tolerance to the estimate.
		c.correction.body = body
		c.correction.size = size
		body = c.correction
	}
	for _, t := range c.steps {
		body = t.Reader(body, size)
		size = t.StoredSize(size)
	}
	c.stored = io.TeeReader(body, c.sum)
	return c.stored, size
}

// record returns the transforms to store in the record. Call it after reading all stored bytes.
func (c *transformChain) record() (list []metadata.Transform, err error) {
	const op = "object.transform"
	if c == nil {
		return nil, nil
	}
	if c.existing != nil {
		return c.existing, nil
	}

	// The output must end after the number of bytes that StoredSize has announced.
	_, err = io.ReadFull(c.stored, make([]byte, 1))
	if err == nil {
		return nil, errs.E(op, errs.Internal, "internal error: compression or encryption produced more bytes than expected")
	}
	if !errors.Is(err, io.EOF) {
		return nil, sourceError(err)
	}

	if c.correction != nil {
		list, err = c.correction.record()
		if err != nil {
			return nil, err
		}
	}
	paramBytes := 0
	for _, t := range c.steps {
		if r := t.Record(); r.Kind != 0 {
			list = append(list, r)
			paramBytes += len(r.Params)
		}
	}
	if len(list) == 0 {
		return nil, nil // No step has changed the data.
	}
	if paramBytes > maxParams {
		return nil, errs.E(op, errs.Internal,
			fmt.Sprintf("internal error: %d bytes of compression and encryption metadata exceed the limit", paramBytes))
	}
	return append(list, metadata.Transform{Kind: TransformSum, Params: c.sum.Sum(nil)}), nil
}

// storedSum returns the checksum of the stored bytes, or false if d has no transforms.
func storedSum(d *metadata.Data) (metadata.Checksum, bool) {
	if n := len(d.Transforms); n > 0 && d.Transforms[n-1].Kind == TransformSum {
		return metadata.Checksum{Algorithm: uint8(checksum.CRC64NVME), Value: d.Transforms[n-1].Params}, true
	}
	return metadata.Checksum{}, false
}
