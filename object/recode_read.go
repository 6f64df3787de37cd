package object

import (
	"io"
	"slices"

	"github.com/ostraka/ostraka/metadata"
)

// Re-encoding does not change the content of a version, but its old data is deleted after a grace
// period. A reader that takes longer continues at the same offset in the new data. This never mixes
// versions, because it requires the same version, to which at most bytes were appended.

// resumeIfReencoded is called when a response fails because shards are missing. The argument done
// is the number of bytes already sent. If the version now has different data, resumeIfReencoded
// plans the rest of the response from that data and returns true.
func (o *Object) resumeIfReencoded(op string, done int64) bool {
	if o.seq == 0 || o.s.refresh(o.ctx, op, o.loc, false) != nil {
		return false
	}
	v, err := o.s.versionAt(o.ctx, op, o.loc, o.seq)
	if err != nil || !continues(v, o.version) {
		return false
	}
	rest := o.rest(op, v, done)
	// Compare only the first piece, because appended pieces are re-encoded one at a time.
	if rest == nil || slices.ContainsFunc(o.pieces, func(p piece) bool { return p.data.ID == rest[0].data.ID }) {
		return false // the data is unchanged, so it is damaged
	}
	o.version = v
	return o.resume(rest)
}

// continues reports whether v, which may be nil, is the version was with any number of appends. The
// caller has compared their sequence numbers, but a key that is deleted and created again can reuse one.
func continues(v, was *metadata.Version) bool {
	return sameWrite(v, was) || v != nil && firstModTime(v) == firstModTime(was) && len(v.Tail) > len(was.Tail)
}

// rest returns the pieces of v's data that make up the remainder of the response. The argument done
// is the number of bytes already sent. It returns nil if no bytes remain or planning fails.
func (o *Object) rest(op string, v *metadata.Version, done int64) []piece {
	if done >= o.Length {
		return nil
	}
	rest := *o
	rest.Offset, rest.Length, rest.pieces, rest.inlineShards = o.Offset+done, o.Length-done, nil, nil
	if rest.plan(op, v) != nil {
		return nil
	}
	return rest.pieces
}

// resume continues the response with the pieces in rest. It returns false if rest is nil.
func (o *Object) resume(rest []piece) bool {
	if rest == nil {
		return false
	}
	o.closeReaders()
	o.pieces, o.inlineShards, o.inlinePieces = rest, nil, inlinePrefetch{}
	o.s.stats.rereads.Add(1)
	return true
}

// counter is an io.Writer that counts the bytes written.
type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
