package metadata

import (
	"bytes"
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// maxExamined limits the rows that one page of Rows examines, whether they match or not.
const maxExamined = 20000

// Rows pages through the head rows. Like Scan, it takes no locks, so an undecided row in the reply
// may not be durable yet. This does not apply to a partition that is stopped (wedged) for a
// membership change.
func (a *Acceptor) Rows(ctx context.Context, m *RowsRequest) (reply *RowsReply, err error) {
	const op = "metadata.Rows"
	if m.NewSince != 0 {
		return a.newKeys.since(m.NewSince, a.now()), nil
	}
	ns := byte(nsHead)
	if m.Marked {
		ns = nsUnsettled
	}
	rows, err := a.walk(ns, m.After)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	marks, err := a.walk(nsUnsettled, m.After)
	if err != nil {
		_ = rows.Close()
		return nil, errs.Wrap(op, err)
	}
	defer func() {
		if e := marks.Close(); err == nil {
			err = e
		}
		if e := rows.Close(); err == nil {
			err = e
		}
		if err != nil {
			reply, err = nil, errs.Wrap(op, err)
		}
	}()
	limit := maxPage
	if m.Limit > 0 {
		limit = min(m.Limit, maxPage)
	}
	reply = new(RowsReply)
	size, examined := 0, 0
	marked := !m.Marked && marks.First() // First can step over many deleted marks, so do that only once.
	for ok := rows.First(); ok; ok = rows.Next() {
		if len(reply.Rows) >= limit || examined >= maxExamined || size > maxPageBytes {
			reply.More = true
			break
		}
		if examined++; examined%1024 == 0 && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		addr, rest, err := cutAddress(rows.Key()[1:])
		if err != nil || len(rest) > 0 {
			return nil, errs.E(op, errs.Corrupt, "malformed key in the metadata database")
		}
		reply.Next = &addr
		if m.Slices != nil {
			if _, ok := slices.BinarySearch(m.Slices, placement.Slice(addr.Bucket, addr.Key)); !ok {
				continue
			}
		}
		r := RegisterRow{Address: addr, Unsettled: m.Marked}
		head := rows.Key()
		value := rows.Value()
		if m.Marked {
			head = headKey(&addr)
			if value, err = a.kv.Get(head); err != nil {
				return nil, err
			}
		} else {
			for marked && bytes.Compare(marks.Key()[1:], head[1:]) < 0 {
				marked = marks.Next()
			}
			r.Unsettled = marked && bytes.Equal(marks.Key()[1:], head[1:])
		}
		if value != nil {
			row, err := decodeRow(head, value)
			if err != nil {
				return nil, err
			}
			r.Row = record.Bare(row)
		}
		size += len(value)
		reply.Rows = append(reply.Rows, r)
	}
	if err := marks.Err(); err != nil {
		return nil, err
	}
	return reply, rows.Err()
}

// walk returns an iterator over a namespace that is keyed by address. If an address is given, the
// iterator starts after that address.
func (a *Acceptor) walk(ns byte, after *Address) (Iter, error) {
	lower, upper := []byte{ns}, []byte{ns + 1}
	if after != nil {
		lower = append(addressKey(ns, after), 0)
	}
	return a.kv.NewIter(lower, upper)
}

// Lookup returns the rows of some registers.
func (a *Acceptor) Lookup(ctx context.Context, m *LookupRequest) (*RowsReply, error) {
	const op = "metadata.Lookup"
	if len(m.Addresses) > MaxRows {
		return nil, errs.E(op, errs.Invalid, "the request lists too many metadata records")
	}
	reply := &RowsReply{Rows: make([]RegisterRow, len(m.Addresses))}
	for i := range m.Addresses {
		if err := m.Addresses[i].Check(); err != nil {
			return nil, err
		}
		reply.Rows[i].Address = m.Addresses[i]
	}
	for rest := reply.Rows; len(rest) > 0; {
		if err := ctx.Err(); err != nil {
			return nil, errs.Wrap(op, err)
		}
		count, err := a.lookUpRun(rest)
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
		rest = rest[count:]
	}
	return reply, nil
}

// lookUpRun completes the first run of a list that has only addresses, and returns its length.
func (a *Acceptor) lookUpRun(list []RegisterRow) (count int, err error) {
	st, heads := a.nextRun(len(list), func(i int) *Address { return &list[i].Address })
	markKeys := make([][]byte, len(heads))
	for i := range heads {
		markKeys[i] = addressKey(nsUnsettled, &list[i].Address)
	}

	st.mu.RLock()
	defer st.mu.RUnlock()
	rows, err := a.rowsOf(st, heads)
	if err != nil {
		return 0, err
	}
	marks, err := a.getEach(markKeys)
	if err != nil {
		return 0, err
	}
	for i, row := range rows {
		list[i].Row = record.Bare(row)
		list[i].Unsettled = marks[i] != nil
	}
	return len(rows), nil
}

// Copy pages through the version rows of one register, regardless of its partition's epoch.
func (a *Acceptor) Copy(ctx context.Context, m *VersionsRequest) (*VersionsReply, error) {
	if err := m.Address.Check(); err != nil {
		return nil, err
	}
	st := a.stripeOf(&m.Address)
	st.mu.RLock()
	defer st.mu.RUnlock()
	reply, err := a.rowAndVersions(ctx, st, m)
	return reply, errs.Wrap("metadata.Copy", err)
}

// rowAndVersions builds the reply to m. The caller holds st's lock.
func (a *Acceptor) rowAndVersions(ctx context.Context, st *stripe, m *VersionsRequest) (*VersionsReply, error) {
	row, err := a.rowOf(st, headKey(&m.Address))
	if err != nil {
		return nil, err
	}
	reply := &VersionsReply{Row: record.Bare(row)}
	if row != nil && row.State.Older > 0 {
		reply.Versions, reply.More, err = a.readVersionRows(&m.Address, m.Below, pageLimit(m.Limit))
	}
	if err == nil && m.Body {
		reply.Body, err = a.bodyOf(ctx, row)
	}
	if m.Listed && row != nil {
		short := listedRow(row)
		reply.Row = &short
		for i := range reply.Versions {
			reply.Versions[i].Listed()
		}
		if m.Brief {
			shortenReply(reply)
		}
	}
	return reply, err
}

// shortenReply removes the fields that object listings do not show.
func shortenReply(reply *VersionsReply) {
	if state := &reply.Row.State; state.Current != nil {
		state.Current = new(*state.Current) // The drive's cache shares the original.
		state.Current.Brief()
	}
	for i := range reply.Versions {
		reply.Versions[i].Brief()
	}
}
