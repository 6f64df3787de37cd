package metadata

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// A drive counts the usage of its registers for each bucket and each slice of the key hash space.
// It updates the count in the same batches that change the registers. The count is therefore as
// durable as the rows and needs no extra sync.
//
// Each slice's count is stored with the XOR of the hashes of the counted states. If the count is
// complete, that value equals the slice's digest. Builds without usage counting update only the
// digest, so a mismatch shows that a recount is needed. A recount, like the first count, scans all
// registers (usage_count.go). The previous count serves requests until the new one is complete.

// usageTracker holds a drive's usage counts.
type usageTracker struct {
	// The field named now is the count that serves requests. The field named next is the recount in
	// progress, which replaces the serving count when it is complete. Either may be nil. To change
	// these pointers, hold u.turn and the write lock of Acceptor.fence.
	now, next *usageCount
	ended     int64 // when the current count was completed, in Unix nanoseconds

	turn sync.Mutex // serializes Usage calls; guards u.asked and u.inexact
	// The asked field lists the slices that the last Usage call requested. The inexact field lists
	// those among them that have no exact count. Both are up to date only if u.settled is true.
	asked, inexact []uint16
	// in[i] reports whether slice i is included in totals. Each entry is guarded by the lock of its
	// slice's stripe.
	in [placement.Slices]bool

	mu     sync.Mutex // guards the fields below
	totals map[uint64]Usage
	// These flags let frequent Usage calls avoid examining all slices:
	//
	//   - settled: u.totals covers exactly the slices in u.asked, and u.inexact is up to date.
	//   - exact: the serving count, u.now, is complete in every slice.
	//
	// A successful write leaves both flags valid, because it updates a slice's count and digest
	// together. Only a failed write or a recount clears them.
	settled, exact bool
}

// is returns the value of a flag that mu guards.
func (u *usageTracker) is(mark *bool) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return *mark
}

// set changes a flag that mu guards. Callers set a flag to true before they examine the slices. If
// a concurrent write then fails, that write clears the flag again.
func (u *usageTracker) set(mark *bool, to bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	*mark = to
}

// usageCount is one count of all registers of a drive.
type usageCount struct {
	gen    byte // distinguishes its rows from those of the other count
	slices [placement.Slices]sliceUsage
	loaded bool // all slices have been loaded once; guarded by usageTracker.turn
	// The whole field is true once all registers have been counted. Until then, the count covers
	// the registers up to and including the database key in c.after. Both fields are guarded by
	// Acceptor.fence.
	whole bool
	after []byte
}

// sliceUsage is the in-memory state of a usage count for one slice. It is guarded by the lock of
// the slice's stripe.
//
// It holds only the usage of the bucket that changed last. In the database, the slice's own row
// stores the usage of that bucket. Every bucket also has a separate row, but for the bucket that
// changed last, the separate row is out of date.
type sliceUsage struct {
	known  bool   // the fields match the database
	of     Digest // digest of the counted states
	bucket uint64
	usage  Usage
}

// isCounting reports whether changes are counted. The caller holds a.fence.
func (a *Acceptor) isCounting() bool { return a.usage.now != nil || a.usage.next != nil }

// usageOfVersion adds to u the usage of version v, multiplied by the given factor.
func usageOfVersion(u Usage, kind RegisterKind, v *Version, current bool, by int64) Usage {
	switch {
	case v == nil:
	case kind == KindPart:
		return u.Add(UsageItem{Kind: UsageUploads, Bytes: by * v.Size})
	case kind == KindUpload:
		if v.Status != UploadCompleted && v.Status != UploadAborted {
			return u.Add(UsageItem{Kind: UsageUploads, Count: by})
		}
	case v.Kind == VersionDeleteMarker:
		return u.Add(UsageItem{Kind: UsageMarkers, Count: by})
	default:
		if v.PartCount > 0 && v.Upload != (UploadID{}) {
			// The parts of a completed upload are still counted in their own registers, so subtract
			// their size from the upload bytes.
			u = u.Add(UsageItem{Kind: UsageUploads, Bytes: -by * (v.Size - v.TailSize())})
		}
		item := UsageItem{Kind: UsageNoncurrent, Class: v.Class, Count: by, Bytes: by * (v.Size + v.Annotated)}
		if current {
			item.Kind = UsageCurrent
		}
		return u.Add(item)
	}
	return u
}

// usageChange returns the change in a register's usage when its head row is replaced. The arguments
// row and next are the old and the new row, and h is the method by which the new state is applied.
// The caller holds the stripe's lock.
func (a *Acceptor) usageChange(addr *Address, row, next *Row, h applyMethod, full []Version) (Usage, error) {
	if h == applyBallot || !a.isCounting() {
		return nil, nil
	}
	u := usageOfVersion(make(Usage, 0, 4), addr.Kind, next.State.Current, true, 1)
	u = sharedParts(u, &next.State, 1)
	below := func(list []Version, by int64) {
		for i := range list {
			u = usageOfVersion(u, addr.Kind, &list[i], false, by)
		}
	}
	switch h {
	case applyRevert, applyRedo:
		below(row.Undo.Put, 1)
		below(row.State.Delta.Put, -1)
	case applyReplace, applyWhole:
		below(full, 1)
		was, err := a.usageOf(addr, row)
		return u.Plus(was, -1), err
	}
	if h != applyRevert {
		below(next.State.Delta.Put, 1)
		below(next.Undo.Put, -1)
	}
	if row != nil {
		u = usageOfVersion(u, addr.Kind, row.State.Current, true, -1)
		u = sharedParts(u, &row.State, -1)
	}
	return u, nil
}

// usageOf returns the usage of a register with the given row, or nil if row is nil.
func (a *Acceptor) usageOf(addr *Address, row *Row) (u Usage, err error) {
	if row == nil {
		return nil, nil
	}
	u = sharedParts(usageOfVersion(u, addr.Kind, row.State.Current, true, 1), &row.State, 1)
	if row.State.Older == 0 {
		return u, nil
	}
	lower, upper := versionSpan(addr, ^uint64(0))
	it, err := a.kv.NewIter(lower, upper)
	if err != nil {
		return nil, err
	}
	defer func() {
		if e := it.Close(); err == nil {
			err = e
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		v, err := decodeVersion(it.Key(), it.Value())
		if err != nil {
			return nil, err
		}
		u = usageOfVersion(u, addr.Kind, &v, false, 1)
	}
	return u, it.Err()
}

// count adds the writes for a register's usage change to b. It returns the resulting change in the
// totals that Usage reports. The argument delta is the change in the slice's digest. The caller
// holds a.fence and the stripe's lock. It must apply b and then call Acceptor.counted.
func (a *Acceptor) count(b *Batch, slice uint16, addr *Address, head []byte, delta Digest, change Usage) (reported Usage, err error) {
	for _, c := range []*usageCount{a.usage.now, a.usage.next} {
		if c == nil || !c.whole && bytes.Compare(head, c.after) > 0 {
			continue // the recount has not reached this register yet
		}
		before, after, err := a.tally(b, c, slice, addr.Bucket, delta, change, nil)
		if err != nil {
			return nil, err
		}
		if c == a.usage.now && a.usage.in[slice] {
			for _, i := range change {
				if i.Kind != UsageUploads {
					reported = reported.Add(i)
				}
			}
			before.Count, before.Bytes = -before.Count, -before.Bytes
			reported = reported.Add(after).Add(before)
		}
	}
	return reported, nil
}

// counted finishes a call to Acceptor.count after its batch has been applied. The argument err is
// the result of that batch. On success, counted updates the in-memory totals. On failure, it
// invalidates the slice's cached counts.
func (a *Acceptor) counted(slice uint16, bucket uint64, reported Usage, err error) {
	u := &a.usage
	if err != nil { // reload the slice from the database
		for _, c := range []*usageCount{u.now, u.next} {
			if c != nil {
				c.slices[slice].known = false
			}
		}
		u.mu.Lock()
		u.settled, u.exact = false, false
		u.mu.Unlock()
		return
	}
	if len(reported) > 0 {
		u.mu.Lock()
		u.total(bucket, reported, 1)
		u.mu.Unlock()
	}
}

// total adds (by = 1) or subtracts (by = -1) a slice's usage of a bucket. The caller holds mu.
func (u *usageTracker) total(bucket uint64, part Usage, by int64) {
	if sum := u.totals[bucket].Plus(part, by); len(sum) > 0 {
		u.totals[bucket] = sum
	} else {
		delete(u.totals, bucket)
	}
}

// tally applies a usage change to a slice's count and adds the writes to b. The argument written
// holds the bucket rows that are already in b. It may be nil if none of those rows will be read
// again.
//
// The results are the bucket's upload usage before and after the change, as openUploads reports it.
// Their difference need not equal the upload usage in the argument change.
func (a *Acceptor) tally(b *Batch, c *usageCount, slice uint16, bucket uint64, delta Digest, change Usage, written map[string]Usage) (before, after UsageItem, err error) {
	s := &c.slices[slice]
	if !s.known {
		if err := a.loadUsage(c, slice); err != nil {
			return before, after, err
		}
	}
	mix(&s.of, delta)
	if s.bucket != bucket && len(change) > 0 {
		if err := a.switchBucket(b, c, slice, bucket, written); err != nil {
			s.known = false
			return before, after, err
		}
	}
	before = openUploads(s.usage)
	s.usage = s.usage.Plus(change, 1)
	key := usageKey(c.gen, slice, 0)
	value := append(make([]byte, 0, 96), rowFormat)
	value = fields.AppendBytes(value, 1, s.of[:])
	value = fields.AppendUint(value, 2, s.bucket)
	b.Set(key, withSum(key, s.usage.AppendTo(value, 3)))
	return before, openUploads(s.usage), nil
}

// switchBucket makes the slice's own row store the usage of the given bucket. That row stored the
// usage of another bucket before. switchBucket saves that usage in the other bucket's separate row.
func (a *Acceptor) switchBucket(b *Batch, c *usageCount, slice uint16, bucket uint64, written map[string]Usage) error {
	s := &c.slices[slice]
	if s.bucket == 0 { // the slice's first bucket
		s.bucket = bucket
		return nil
	}
	key := usageKey(c.gen, slice, s.bucket)
	if written != nil {
		written[string(key)] = s.usage
	}
	if len(s.usage) > 0 {
		b.Set(key, withSum(key, s.usage.AppendTo([]byte{rowFormat}, 1)))
	} else {
		b.Delete(key)
	}
	key = usageKey(c.gen, slice, bucket)
	own, ok := written[string(key)]
	if !ok {
		value, err := a.kv.Get(key)
		if err == nil && value != nil {
			own, err = decodeUsage(key, value)
		}
		if err != nil {
			return err
		}
	}
	s.bucket, s.usage = bucket, own
	return nil
}

// openUploads returns the upload usage to report for a bucket in a slice. If no upload is open, it
// returns zero, because any remaining parts belong to completed uploads. Such parts exist as long
// as their object does, and briefly after its deletion.
func openUploads(u Usage) UsageItem {
	for _, i := range u {
		if i.Kind == UsageUploads && i.Count > 0 {
			return UsageItem{Kind: UsageUploads, Count: i.Count, Bytes: max(i.Bytes, 0)}
		}
	}
	return UsageItem{Kind: UsageUploads}
}

// reportedUsage converts a bucket's stored usage in a slice to the form that Usage reports.
func reportedUsage(u Usage) Usage {
	out := make(Usage, 0, len(u))
	for _, i := range u {
		if i.Kind != UsageUploads {
			out = append(out, i)
		}
	}
	return out.Add(openUploads(u))
}

// loadUsage reads a count's row for a slice.
func (a *Acceptor) loadUsage(c *usageCount, slice uint16) error {
	key := usageKey(c.gen, slice, 0)
	value, err := a.kv.Get(key)
	if err != nil {
		return err
	}
	s := sliceUsage{known: true}
	if value != nil {
		if s, err = decodeSliceUsage(key, value); err != nil {
			return err
		}
	}
	c.slices[slice] = s
	return nil
}

// decodeSliceUsage decodes a slice's own row.
func decodeSliceUsage(key, value []byte) (sliceUsage, error) {
	b, err := openValue(key, value)
	if err != nil {
		return sliceUsage{}, err
	}
	s := sliceUsage{known: true}
	f := record.Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			s.of = Digest(f.ID())
		case 2:
			s.bucket = f.Uint64()
		case 3:
			s.usage = f.UsageItem(s.usage)
		default:
			f.Unknown()
		}
	}
	return s, f.Err()
}

func decodeUsage(key, value []byte) (u Usage, err error) {
	b, err := openValue(key, value)
	if err != nil {
		return nil, err
	}
	f := record.Read(b)
	for f.Next() {
		if f.Num != 1 {
			f.Unknown()
			continue
		}
		u = f.UsageItem(u)
	}
	return u, f.Err()
}

// eachUsage calls f with each bucket's usage in a slice. The caller holds the stripe's lock.
func (a *Acceptor) eachUsage(c *usageCount, slice uint16, f func(bucket uint64, u Usage)) error {
	s := &c.slices[slice]
	if !s.known {
		if err := a.loadUsage(c, slice); err != nil {
			return err
		}
	}
	if s.bucket == 0 {
		return nil
	}
	f(s.bucket, s.usage)
	head := usageKey(c.gen, slice, 0)
	return a.forEachRow(head, func(key, b []byte) error {
		if len(key) == len(head) {
			return nil
		}
		bucket := binary.BigEndian.Uint64(key[len(head):])
		if bucket == s.bucket {
			return nil // the slice's own row has newer usage for this bucket
		}
		r := record.Read(b)
		var u Usage
		for r.Next() {
			u = r.UsageItem(u)
		}
		f(bucket, u)
		return r.Err()
	})
}

// Usage reports the usage of this drive's registers in some slices of the key hash space. The
// result covers only durable rows. If the request has the same slices as the previous one, no
// database reads are needed. Other slices are read from the database.
func (a *Acceptor) Usage(ctx context.Context, m *UsageRequest) (*UsageReply, error) {
	const op = "metadata.Usage"
	if !slices.IsSorted(m.Slices) || len(m.Slices) > 0 && m.Slices[len(m.Slices)-1] >= placement.Slices {
		return nil, errs.E(op, errs.Invalid, "internal error: a usage request lists invalid key ranges")
	}
	u := &a.usage
	u.turn.Lock()
	defer u.turn.Unlock()
	if m.Count > 0 {
		if err := a.countSome(ctx, m); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	if !slices.Equal(u.asked, m.Slices) || !u.is(&u.settled) {
		if err := a.includeOnly(ctx, m.Slices); err != nil {
			u.set(&u.settled, false)
			return nil, errs.Wrap(op, err)
		}
	}
	reply := &UsageReply{Counted: u.ended, Counting: u.next != nil, Inexact: slices.Clone(u.inexact)}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, bucket := range slices.Sorted(maps.Keys(u.totals)) {
		reply.Buckets = append(reply.Buckets, BucketUsage{Bucket: bucket, Usage: slices.Clone(u.totals[bucket])})
	}
	return reply, nil
}

// includeOnly makes the totals cover exactly the given slices. The caller holds a.usage.turn.
func (a *Acceptor) includeOnly(ctx context.Context, asked []uint16) error {
	u := &a.usage
	u.set(&u.settled, true)
	u.asked, u.inexact = slices.Clone(asked), nil
	for slice := range uint16(placement.Slices) {
		if slice%256 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		want := len(asked) > 0 && asked[0] == slice
		if want {
			asked = asked[1:]
		}
		exact, err := a.include(slice, want)
		if err != nil {
			return err
		}
		if want && !exact {
			u.inexact = append(u.inexact, slice)
		}
	}
	return nil
}

// include adds a slice to the totals or removes it, and reports whether its count is exact.
func (a *Acceptor) include(slice uint16, want bool) (exact bool, err error) {
	u := &a.usage
	a.fence.RLock()
	defer a.fence.RUnlock()
	st := &a.keys[a.sliceStripe(slice)]
	st.mu.Lock()
	defer st.mu.Unlock()
	if u.now == nil {
		return false, nil
	}
	if u.in[slice] != want {
		parts := map[uint64]Usage{}
		if err := a.eachUsage(u.now, slice, func(bucket uint64, part Usage) { parts[bucket] = reportedUsage(part) }); err != nil {
			return false, err
		}
		by := int64(-1)
		if want {
			by = 1
		}
		u.mu.Lock()
		for bucket, part := range parts {
			u.total(bucket, part, by)
		}
		u.mu.Unlock()
		u.in[slice] = want
	}
	return a.isExact(u.now, slice)
}

// isExact reports whether a count covers exactly the states of a slice. The caller holds the
// stripe's lock, or holds a.fence for writing.
func (a *Acceptor) isExact(c *usageCount, slice uint16) (bool, error) {
	s := &c.slices[slice]
	if !s.known {
		if err := a.loadUsage(c, slice); err != nil {
			return false, err
		}
	}
	d := a.digests[slice].d
	if a.digests[slice].unknown {
		var err error
		if d, err = a.storedDigest(slice); err != nil {
			return false, err
		}
	}
	return s.of == d, nil
}
