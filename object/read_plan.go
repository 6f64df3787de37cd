package object

import (
	"cmp"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file selects the bytes that a read returns, by range or by part number, and divides them
// into pieces.

// selectRange restricts the response to the requested byte range.
func (o *Object) selectRange(op string, v *metadata.Version, options *GetOptions) error {
	offset, length, ok := options.Range.resolve(v.Size)
	if !ok {
		f := o.failure(ErrInvalidRange)
		f.Size = v.Size
		return fail(op, f)
	}
	o.Offset = offset
	o.Length = length
	o.Partial = true

	if options.MatchPart && v.Manifest != nil {
		return o.matchPart(op, v)
	}
	return nil
}

// matchPart sets Info.Part if the requested range is exactly one uploaded part.
func (o *Object) matchPart(op string, v *metadata.Version) error {
	parts, err := o.s.manifestOf(o.ctx, op, o.loc, v.Upload, v.Manifest, o.inlineShards)
	if err != nil {
		return err
	}
	i, ok := slices.BinarySearchFunc(parts, o.Offset, func(p manifestPart, off int64) int {
		return cmp.Compare(p.info.Offset, off)
	})
	if ok && parts[i].info.Size == o.Length {
		info := parts[i].info
		o.Info.Part = &info
	}
	return nil
}

// rangeApplies reports whether a read of v is restricted to o.Range. A suffix of an empty object is
// the whole object (RFC 9110, section 14.1.1), which no Content-Range can express.
func (o *GetOptions) rangeApplies(v *metadata.Version) bool {
	if o.Range == nil || o.Range.Suffix > 0 && v.Size == 0 {
		return false
	}
	return o.ifRangeMatches(v)
}

// ifRangeMatches evaluates If-Range, which keeps a client from combining ranges of different
// versions.
func (o *GetOptions) ifRangeMatches(v *metadata.Version) bool {
	return (o.IfRange == "" || o.IfRange == v.ETag) &&
		(o.IfRangeTime.IsZero() || seconds(o.IfRangeTime) == seconds(time.Unix(0, v.ModTime)))
}

// resolve returns the offset and length of the range in an object of size bytes. ok is false if the
// range selects no byte.
func (r *Range) resolve(size int64) (off, n int64, ok bool) {
	if r.Suffix > 0 {
		n = min(r.Suffix, size)
		return size - n, n, n > 0
	}
	if r.First < 0 || r.First >= size || r.Last >= 0 && r.Last < r.First {
		return 0, 0, false
	}
	last := size - 1
	if r.Last >= 0 {
		last = min(last, r.Last)
	}
	return r.First, last - r.First + 1, true
}

// selectPart restricts the response to the nth part, whatever number that part was uploaded with.
// An object that is not multipart consists of part 1.
func (o *Object) selectPart(op string, v *metadata.Version, n int) error {
	invalidPart := func(count int) error {
		f := o.failure(ErrInvalidPartNumber)
		f.PartNumber = count
		return fail(op, f)
	}

	o.Partial = true
	if o.selectAppendedPart(v, n) {
		return nil
	}
	if v.Manifest == nil {
		if n != 1 {
			return invalidPart(max(partCount(v), 1))
		}
		o.Length -= v.TailSize()
		return nil
	}

	parts, err := o.s.manifestOf(o.ctx, op, o.loc, v.Upload, v.Manifest, o.inlineShards)
	if err != nil {
		return err
	}
	if n < 1 || n > len(parts) {
		return invalidPart(len(parts) + len(v.Tail))
	}
	part := parts[n-1].info
	o.Info.Part = &part
	o.Offset = part.Offset
	o.Length = part.Size
	return nil
}

// plan computes the pieces of the response.
func (o *Object) plan(op string, v *metadata.Version) error {
	if len(v.Tail) > 0 {
		return o.planAppended(op, v)
	}
	return o.planOriginal(op, v, o.Offset, o.Length, v.Size)
}

// planOriginal adds the pieces needed to read n bytes, starting at offset, from the version's
// original data (its data without any appends). size is the length of that original data.
func (o *Object) planOriginal(op string, v *metadata.Version, offset, n, size int64) error {
	if v.Manifest != nil {
		return o.planParts(op, v, offset, n)
	}
	if v.Data == nil {
		return errs.E("object."+op, errs.Unsupported, "the object is stored in a format that this version does not support")
	}
	p, err := o.pieceOf(op, v.Data, o.loc.objectAddress(), offset, n, size)
	o.pieces = []piece{p}
	return err
}

// planParts implements planOriginal for a multipart object. It adds one piece for each part that
// the range overlaps.
func (o *Object) planParts(op string, v *metadata.Version, offset, n int64) error {
	const damaged = "the object's part list is damaged: its parts do not add up to the object's size"
	parts, err := o.s.manifestOf(o.ctx, op, o.loc, v.Upload, v.Manifest, o.inlineShards)
	if err != nil {
		return err
	}
	first, ok := findPartAt(parts, offset)
	if !ok {
		return errs.E("object."+op, errs.Corrupt, damaged)
	}

	offsetInPart := offset - parts[first].info.Offset
	remaining := n
	for i := first; remaining > 0; i++ {
		if i == len(parts) {
			return errs.E("object."+op, errs.Corrupt, damaged)
		}
		part := &parts[i]
		length := min(remaining, part.info.Size-offsetInPart)
		if length > 0 {
			addr := o.loc.partAddress(v.Upload, part.info.Number)
			p, err := o.pieceOf(op, &part.data, addr, offsetInPart, length, part.info.Size)
			if err != nil {
				return err
			}
			o.pieces = append(o.pieces, p)
		}
		offsetInPart = 0
		remaining -= length
	}
	return nil
}

// findPartAt returns the index of the part that contains the byte at the given offset.
func findPartAt(parts []manifestPart, offset int64) (int, bool) {
	return slices.BinarySearchFunc(parts, offset, func(p manifestPart, off int64) int {
		switch {
		case p.info.Offset+p.info.Size <= off:
			return -1
		case p.info.Offset > off:
			return 1
		}
		return 0
	})
}
