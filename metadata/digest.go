package metadata

import (
	"context"
	"encoding/binary"

	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// A drive has one digest for each slice of the key hash space. The digest is updated in the same
// batch as any state change in the slice. All registers of a slice share one lock stripe, and that
// lock guards the slice's digest.

// digestFlush is the number of digests that completeDigests writes per database batch.
const digestFlush = 1024

// share returns one row's contribution to the digest of its slice.
func share(head []byte, id Ballot) (d Digest) {
	b := append(make([]byte, 0, 256), head...) // mostly on the stack
	b = binary.BigEndian.AppendUint64(b, id.Counter)
	b = binary.BigEndian.AppendUint64(b, id.Proposer)
	return xxh3.Hash128(b).Bytes()
}

func mix(d *Digest, o Digest) {
	for i := range d {
		d[i] ^= o[i]
	}
}

// sliceDigest caches the stored digest of one slice. The lock of the slice's stripe guards it.
type sliceDigest struct {
	unknown bool // an update failed, so d must be reloaded
	d       Digest
}

// digest adds to b the update of the slice's digest for a change of one head row. The arguments row
// and next are the old and the new row; either may be nil. The result delta is the XOR of the old
// and new digests. The caller holds the stripe's write lock. It must apply b and then pass the
// outcome to the returned function.
func (a *Acceptor) digest(b *Batch, slice uint16, head []byte, row, next *Row) (delta Digest, done func(error), err error) {
	var was, is Ballot
	if row != nil {
		was = row.State.ID
	}
	if next != nil {
		is = next.State.ID
	}
	if was == is {
		return delta, func(error) {}, nil
	}
	at := &a.digests[slice]
	d := at.d
	if at.unknown {
		if d, err = a.storedDigest(slice); err != nil {
			return delta, nil, err
		}
	}
	if row != nil {
		mix(&delta, share(head, was))
	}
	if next != nil {
		mix(&delta, share(head, is))
	}
	mix(&d, delta)
	key := digestKey(slice)
	b.Set(key, withSum(key, append([]byte{rowFormat}, d[:]...)))
	return delta, func(err error) {
		if at.unknown = err != nil; !at.unknown {
			at.d = d
		}
	}, nil
}

func (a *Acceptor) storedDigest(slice uint16) (d Digest, err error) {
	key := digestKey(slice)
	value, err := a.kv.Get(key)
	if err != nil || value == nil {
		return d, err
	}
	return decodeDigest(key, value)
}

func decodeDigest(key, value []byte) (d Digest, err error) {
	b, err := openValue(key, value)
	if err == nil && len(b) != len(d) {
		err = errs.E("metadata.decodeDigest", errs.Corrupt, "malformed digest")
	}
	copy(d[:], b)
	return d, err
}

// Digests returns the digest of each slice. The digests cover only durable rows.
func (a *Acceptor) Digests(ctx context.Context) ([]Digest, error) {
	const op = "metadata.Digests"
	list := make([]Digest, placement.Slices)
	for i := range list {
		if i%256 == 0 && ctx.Err() != nil {
			return nil, errs.Wrap(op, ctx.Err())
		}
		st := &a.keys[a.sliceStripe(uint16(i))]
		st.mu.RLock()
		list[i] = a.digests[i].d
		var err error
		if a.digests[i].unknown {
			list[i], err = a.storedDigest(uint16(i))
		}
		st.mu.RUnlock()
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	return list, nil
}

// loadDigests reads the digests. A slice without a digest row has the zero digest.
func (a *Acceptor) loadDigests() error {
	if err := a.completeDigests(); err != nil {
		return err
	}
	return a.forEachRow([]byte{nsDigest}, func(key, b []byte) error {
		if len(key) == 1 {
			return nil // this row only marks the digests as complete
		}
		if len(key) != 3 || len(b) != len(Digest{}) || binary.BigEndian.Uint16(key[1:]) >= placement.Slices {
			return errs.E("metadata.Digests", errs.Corrupt, "malformed digest")
		}
		a.digests[binary.BigEndian.Uint16(key[1:])].d = Digest(b)
		return nil
	})
}

// completeDigests computes the digests for a database that was created before digests existed.
// After the last digest, it writes and syncs a marker row. That row is the commit point.
func (a *Acceptor) completeDigests() error {
	marker := digestMarker()
	value, err := a.kv.Get(marker)
	if err != nil {
		return err
	}
	if value != nil {
		_, err := openValue(marker, value)
		return err
	}
	digests := make([]Digest, placement.Slices)
	err = a.forEachRow([]byte{nsHead}, func(key, b []byte) error {
		addr, rest, err := cutAddress(key[1:])
		if err != nil || len(rest) > 0 {
			return errs.E("metadata.Digests", errs.Corrupt, "malformed key in the metadata database")
		}
		id, err := record.StateID(b)
		if err != nil {
			return err
		}
		mix(&digests[placement.Slice(addr.Bucket, addr.Key)], share(key, id))
		return nil
	})
	if err != nil {
		return err
	}
	var b Batch
	// An interrupted scan may have left digests.
	b.DeleteRange([]byte{nsDigest}, []byte{nsDigest + 1})
	for i, d := range digests {
		if d == (Digest{}) {
			continue
		}
		key := digestKey(uint16(i))
		b.Set(key, withSum(key, append([]byte{rowFormat}, d[:]...)))
		if len(b.Ops) == digestFlush {
			if err := a.kv.Apply(&b, false); err != nil {
				return err
			}
			b = Batch{}
		}
	}
	b.Set(marker, withSum(marker, []byte{rowFormat}))
	return a.kv.Apply(&b, true)
}
