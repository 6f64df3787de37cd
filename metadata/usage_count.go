package metadata

import (
	"bytes"
	"context"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// countPage is the number of rows counted while writes are blocked, which takes a few milliseconds.
// A page can exceed this limit, because it includes all versions of its last register.
const countPage = 500

// maxPreloadedRows limits the rows of a count that a drive reads while it opens. A count has up to one row
// for each bucket in each slice.
const maxPreloadedRows = 2 * placement.Slices

// countSome counts about m.Count rows if a recount is needed. The caller holds a.usage.turn.
//
// A recount scans the head rows in order, one page at a time. Writes are blocked while a page is
// counted, and the scan position is stored in the page's batch. A write to a register that was
// already scanned updates the new count itself. Other registers are counted when the scan reaches
// them.
func (a *Acceptor) countSome(ctx context.Context, m *UsageRequest) error {
	u := &a.usage
	if u.next == nil && u.now != nil && u.ended >= m.Anew {
		if exact, err := a.allExact(); err != nil || exact {
			return err
		}
	}
	whole := false
	for left := m.Count; left > 0 && !whole; left -= countPage {
		if err := ctx.Err(); err != nil {
			return err
		}
		if u.next == nil {
			if err := a.beginCount(); err != nil {
				return err
			}
		}
		err := a.loadSlices(u.next)
		if err == nil {
			whole, err = a.countPage(min(left, countPage))
		}
		if err != nil {
			a.fence.Lock()
			u.next = nil // the in-memory state may not match the database
			a.fence.Unlock()
			return err
		}
	}
	return nil
}

// allExact reports whether the current count is exact in every slice. The caller holds a.usage.turn.
//
// After a restart, a slice can cost a database read. The locks are therefore released after each slice:
// a bucket fence that waits for a.fence blocks all writes to the drive.
func (a *Acceptor) allExact() (exact bool, err error) {
	u := &a.usage
	if u.is(&u.exact) {
		return true, nil
	}
	u.set(&u.exact, true)
	defer func() {
		if !exact {
			u.set(&u.exact, false)
		}
	}()
	for slice := range uint16(placement.Slices) {
		st := &a.keys[a.sliceStripe(slice)]
		a.fence.RLock()
		st.mu.Lock()
		exact, err := a.isExact(a.usage.now, slice)
		st.mu.Unlock()
		a.fence.RUnlock()
		if err != nil || !exact {
			return false, err
		}
	}
	return true, nil
}

// loadSlices reads the slices of a recount that resumes after a restart. Without this step,
// countPage would read them while it blocks all writes to the drive. The caller holds a.usage.turn.
func (a *Acceptor) loadSlices(c *usageCount) (err error) {
	if c.loaded {
		return nil
	}
	for slice := range uint16(placement.Slices) {
		st := &a.keys[a.sliceStripe(slice)]
		a.fence.RLock()
		st.mu.Lock()
		if !c.slices[slice].known {
			err = a.loadUsage(c, slice)
		}
		st.mu.Unlock()
		a.fence.RUnlock()
		if err != nil {
			return err
		}
	}
	c.loaded = true
	return nil
}

// beginCount starts a new count alongside the current one.
func (a *Acceptor) beginCount() error {
	c := &usageCount{loaded: true}
	if a.usage.now != nil {
		c.gen = a.usage.now.gen ^ 1
	}
	for i := range c.slices {
		c.slices[i].known = true
	}
	a.fence.Lock()
	defer a.fence.Unlock()
	var b Batch
	// Delete any rows left by an interrupted count.
	b.DeleteRange([]byte{nsUsage, c.gen}, []byte{nsUsage, c.gen + 1})
	a.putCountIndex(&b, a.usage.now, c, a.usage.ended)
	if err := a.kv.Apply(&b, false); err != nil {
		return err
	}
	a.usage.next = c
	return nil
}

// countPage counts the next page of about limit rows. After the last page, the new count
// replaces the serving count and the result whole is true. If a build without usage counting wrote
// in the meantime, the new count is discarded and must be restarted.
func (a *Acceptor) countPage(limit int) (whole bool, err error) {
	a.fence.Lock()
	defer a.fence.Unlock()
	u, c := &a.usage, a.usage.next
	var b Batch
	more, err := a.countRows(&b, c, limit)
	if err != nil {
		return false, err
	}
	if more {
		a.putCountIndex(&b, u.now, c, u.ended)
		return false, a.kv.Apply(&b, false)
	}
	c.whole, c.after = true, nil
	for slice := range uint16(placement.Slices) {
		if exact, err := a.isExact(c, slice); err != nil || !exact {
			u.next = nil
			return false, err
		}
	}
	ended := a.now().UnixNano()
	if u.now != nil {
		b.DeleteRange([]byte{nsUsage, u.now.gen}, []byte{nsUsage, u.now.gen + 1})
	}
	a.putCountIndex(&b, c, nil, ended)
	if err := a.kv.Apply(&b, false); err != nil {
		return false, err
	}
	u.now, u.next, u.ended = c, nil, ended
	u.in = [placement.Slices]bool{}
	u.mu.Lock()
	u.totals, u.settled, u.exact = map[uint64]Usage{}, false, false
	u.mu.Unlock()
	return true, nil
}

// countRows adds registers to the count c until it has read at least limit head and version rows,
// and puts the writes in b. It reports whether more registers remain.
func (a *Acceptor) countRows(b *Batch, c *usageCount, limit int) (more bool, err error) {
	lower := []byte{nsHead}
	if c.after != nil {
		lower = append(bytes.Clone(c.after), 0)
	}
	it, err := a.kv.NewIter(lower, []byte{nsHead + 1})
	if err != nil {
		return false, err
	}
	defer func() {
		if e := it.Close(); err == nil {
			err = e
		}
	}()
	written := map[string]Usage{}
	for ok := it.First(); ok; ok = it.Next() {
		if limit <= 0 {
			return true, it.Err()
		}
		head := bytes.Clone(it.Key())
		addr, rest, err := cutAddress(head[1:])
		if err != nil || len(rest) > 0 {
			return false, errs.E("metadata.countRows", errs.Corrupt, "malformed key in the metadata database")
		}
		row, err := decodeRow(head, it.Value())
		if err != nil {
			return false, err
		}
		limit -= 1 + int(row.State.Older)
		held, err := a.usageOf(&addr, row)
		if err != nil {
			return false, err
		}
		if _, _, err := a.tally(b, c, placement.Slice(addr.Bucket, addr.Key), addr.Bucket, share(head, row.State.ID), held, written); err != nil {
			return false, err
		}
		c.after = head
	}
	return false, it.Err()
}

// putCountIndex adds to b the row that lists the existing counts.
func (a *Acceptor) putCountIndex(b *Batch, now, next *usageCount, ended int64) {
	value := []byte{rowFormat}
	if now != nil {
		value = fields.AppendUint(value, 1, uint64(now.gen)+1)
	}
	if next != nil {
		value = fields.AppendUint(value, 2, uint64(next.gen)+1)
		value = fields.AppendBytes(value, 3, next.after)
	}
	value = fields.AppendUint(value, 4, uint64(ended))
	key := []byte{nsUsage}
	b.Set(key, withSum(key, value))
}

// loadCountIndex reads the row that lists the existing counts, and the first slices of the current count.
// The other slices are loaded on demand.
func (a *Acceptor) loadCountIndex() error {
	a.usage.totals = map[uint64]Usage{}
	key := []byte{nsUsage}
	value, err := a.kv.Get(key)
	if err != nil || value == nil {
		return err
	}
	b, err := openValue(key, value)
	if err != nil {
		return err
	}
	u := &a.usage
	f := record.Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			u.now = &usageCount{gen: f.Uint8() - 1, whole: true}
		case 2:
			u.next = &usageCount{gen: f.Uint8() - 1}
		case 3:
			if after := f.Bytes(1 << 12); u.next != nil {
				u.next.after = after
			}
		case 4:
			u.ended = int64(f.Uint64())
		default:
			f.Unknown()
		}
	}
	if err := f.Err(); err != nil {
		return err
	}
	if u.now != nil {
		a.preloadSlices(u.now)
	}
	return nil
}

// preloadSlices loads the first slices of a count in one scan, which is much cheaper than a read for each
// slice. It stops at an error, because a damaged count must not prevent the drive from opening. loadUsage
// reports the error when the slice is needed.
func (a *Acceptor) preloadSlices(c *usageCount) {
	it, err := a.kv.NewIter([]byte{nsUsage, c.gen}, []byte{nsUsage, c.gen + 1})
	if err != nil {
		return
	}
	defer it.Close()

	ok := it.First()
	rows := 0
	for slice := range uint16(placement.Slices) {
		key := usageKey(c.gen, slice, 0)
		for ok && bytes.Compare(it.Key(), key) < 0 && rows < maxPreloadedRows {
			ok = it.Next()
			rows++
		}
		if rows == maxPreloadedRows {
			return
		}

		s := sliceUsage{known: true}
		if ok && bytes.Equal(it.Key(), key) {
			s, err = decodeSliceUsage(key, it.Value())
		}
		if err != nil || it.Err() != nil {
			return
		}
		c.slices[slice] = s
	}
}
