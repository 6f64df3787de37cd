package transport

import (
	"bytes"
	"context"
	"crypto/md5" // Content-MD5 is the only checksum that every store verifies.
	"encoding/base64"
	"errors"
	"io"
	"sync"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/bandwidth"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/transforms"
	"github.com/ostraka/ostraka/replication/replicate"
)

// smallSize is the size up to which data is buffered, and is sent without first asking whether the
// destination has it.
const smallSize = 256 << 10

// getOptions selects the version of the transfer. The condition detects an overwrite or an append in
// an unversioned bucket.
func (t *transfer) getOptions() object.GetOptions {
	codec := transforms.Codec{Compression: t.Storage.Compression, Encryption: t.Storage.Encryption}
	o := object.GetOptions{If: object.Conditions{IfMatch: []string{t.Version.ETag}}, Invert: codec.Inverter(&t.Source)}
	if t.Source.Versioning != object.Unversioned {
		o.VersionID = &t.Version.VersionID
	}
	return o
}

// openPart opens a part of the source's data, which must not be empty. It waits for the budget.
// The caller must call the result exactly once.
func (t *transfer) openPart(ctx context.Context, part *object.PartInfo) (writeAndClose func(io.Writer) error, _ error) {
	if t.direct != nil {
		return func(w io.Writer) error { return sourceError(t.direct.read(ctx, w, part.Offset, part.Size)) }, nil
	}
	options := t.getOptions()
	if part.Size < t.Version.Size {
		options.Range = &object.Range{First: part.Offset, Last: part.Offset + part.Size - 1}
	}
	o, err := t.Storage.Objects.Get(ctx, t.Source, t.Key, options)
	return func(w io.Writer) error {
		_, err := o.WriteTo(w)
		o.Close()
		return sourceError(err)
	}, sourceError(err)
}

// read writes a part of the source's data to w.
func (t *transfer) read(ctx context.Context, part *object.PartInfo, w io.Writer) error {
	if part.Size == 0 {
		return nil
	}
	writeAndClose, err := t.openPart(ctx, part)
	if err != nil {
		return err
	}
	return writeAndClose(w)
}

// isReplaced reports whether err means that the source no longer has the data of the transfer.
func isReplaced(err error) bool {
	return errors.Is(err, object.ErrNoSuchKey) || errors.Is(err, object.ErrNoSuchVersion) ||
		errors.Is(err, object.ErrNoSuchBucket) || errors.Is(err, object.ErrPrecondition) || errors.Is(err, object.ErrReplaced)
}

func sourceError(err error) error {
	switch {
	case err == nil:
		return nil
	case isReplaced(err):
		return replicate.ErrChanged
	case errs.Is(err, errs.Corrupt):
		return replicate.Permanent("the object is damaged in the source bucket: " + errs.Public(err))
	}
	return replicate.Unreadable(errors.New("cannot read the object in the source bucket: " + errs.Public(err)))
}

// sourceParts returns the parts that the version was uploaded in, or nil if it was not a multipart
// upload, or if data has been appended since.
func (t *transfer) sourceParts(ctx context.Context) ([]object.PartInfo, error) {
	if t.Version.PartCount == 0 || t.direct != nil {
		return nil, nil
	}
	info, parts, _, err := t.Storage.Objects.Parts(ctx, t.Source, t.Key, t.getOptions().VersionID, 0, object.MaxParts)
	if err == nil && info.ETag != t.Version.ETag {
		err = object.ErrPrecondition
	}
	if n := len(parts); err != nil || n == 0 || parts[n-1].Offset+parts[n-1].Size != t.Version.Size {
		return nil, sourceError(err)
	}
	return parts, nil
}

// sendData sends r with a part of the source's data as its body. The destination verifies the part's
// first checksum or, if it has none, an MD5. Computing the MD5 of a large part reads it twice.
func (t *transfer) sendData(ctx context.Context, r remote.Request, part *object.PartInfo) (*remote.Response, error) {
	digest := md5.New()
	r.Size = part.Size
	var buffered []byte
	if part.Size <= smallSize {
		buffer := bytes.NewBuffer(make([]byte, 0, part.Size))
		if err := t.read(ctx, part, buffer); err != nil {
			return nil, err
		}
		if err := t.Throttle(ctx, buffer.Len()); err != nil {
			return nil, err
		}
		if buffered = buffer.Bytes(); len(part.Checksums) == 0 {
			digest.Write(buffered)
		}
	} else if len(part.Checksums) == 0 {
		if err := t.read(ctx, part, digest); err != nil {
			return nil, err
		}
	}
	if len(part.Checksums) == 0 {
		r.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(digest.Sum(nil)))
	} else {
		a := checksum.Algorithm(part.Checksums[0].Algorithm)
		r.Header.Set(a.Header(), a.Encode(part.Checksums[0].Value))
	}
	return t.paced(ctx, func() (*remote.Response, error) {
		if part.Size > smallSize {
			return t.stream(ctx, r, part)
		}
		r.Data = bytes.NewReader(buffered)
		return t.doOnce(ctx, r)
	})
}

// stream sends r while it reads the body from the source.
func (t *transfer) stream(ctx context.Context, r remote.Request, part *object.PartInfo) (*remote.Response, error) {
	readCtx, stopReading := context.WithCancel(ctx)
	defer stopReading()
	// Open the source first. A request that waited for the budget would time out at the destination,
	// and hold a part of the destination's budget until then.
	writeAndClose, err := t.openPart(readCtx, part)
	if err != nil {
		return nil, err
	}
	from, to := io.Pipe()
	var reading sync.WaitGroup
	var readErr error
	reading.Go(func() {
		err := writeAndClose(to)
		if readCtx.Err() == nil { // Otherwise the request has ended first, and has the real cause.
			readErr = err
		}
		to.CloseWithError(err)
	})
	r.Data = bandwidth.Reader(readCtx, from, t.Throttle)
	resp, err := t.doOnce(ctx, r)
	stopReading()
	from.Close()
	reading.Wait()
	if err != nil && readErr != nil {
		return nil, readErr
	}
	return resp, err
}
