package metadata

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
)

// Versions pages through the version rows of one register, newest first.
func (a *Acceptor) Versions(ctx context.Context, m *VersionsRequest) (*VersionsReply, error) {
	const op = "metadata.Versions"
	if err := m.Address.Check(); err != nil {
		return nil, err
	}

	st := a.stripeOf(&m.Address)
	st.mu.RLock()
	defer st.mu.RUnlock()
	if err := a.checkMembership(op, &m.Header); err != nil {
		return nil, err
	}

	reply, err := a.rowAndVersions(ctx, st, m)
	if err == nil {
		err = a.checkMembership(op, &m.Header)
	}
	return reply, errs.Wrap(op, err)
}

// queryVersions reads the version rows that q selects.
func (a *Acceptor) queryVersions(addr *Address, row *Row, q *Query) (list []Version, err error) {
	if row == nil || row.State.Older == 0 {
		return nil, nil
	}

	for _, seq := range q.Seqs {
		key := versionKey(addr, seq)
		value, err := a.kv.Get(key)
		if err != nil {
			return nil, err
		}
		if value == nil {
			continue
		}
		v, err := decodeVersion(key, value)
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}

	if q.Below != 0 {
		below, _, err := a.readVersionRows(addr, q.Below, min(max(q.Page, 1), maxPage))
		if err != nil {
			return nil, err
		}
		for _, v := range below {
			if q.Page > 0 {
				v.Listed() // Remove the fields that listings do not show.
			}
			if !slices.Contains(q.Seqs, v.Seq) {
				list = append(list, v)
			}
		}
	}
	return list, nil
}

// OnlyMarkersBelow reports whether rows, which are the result of q, prove that no object version has
// a sequence number under q.Below. If it returns false, such a version may or may not exist. All
// drives must support Query.Page.
func OnlyMarkersBelow(q Query, rows []Version) bool {
	var count, size int
	for i := range rows {
		if rows[i].Seq >= q.Below {
			continue
		}
		if rows[i].Kind != VersionDeleteMarker {
			return false
		}
		count++
		size += len(rows[i].AppendTo(nil))
	}
	// The page has reached the oldest row if neither limit of readVersionRows can have ended it. Half
	// of the size limit allows for the framing of the stored rows.
	return count < min(max(q.Page, 1), maxPage) && size <= maxPageBytes/2
}

// readVersionRows reads up to limit version rows with sequence numbers under below, newest first.
// The result more is true if further rows exist.
func (a *Acceptor) readVersionRows(addr *Address, below uint64, limit int) (list []Version, more bool, err error) {
	lower, upper := versionSpan(addr, below)
	it, err := a.kv.NewIter(lower, upper)
	if err != nil {
		return nil, false, err
	}
	defer func() {
		if e := it.Close(); err == nil {
			err = e
		}
	}()

	size := 0
	for ok := it.First(); ok; ok = it.Next() {
		if len(list) >= limit || size > maxPageBytes {
			return list, true, it.Err()
		}
		v, err := decodeVersion(it.Key(), it.Value())
		if err != nil {
			return nil, false, err
		}
		size += len(it.Value())
		list = append(list, v)
	}
	return list, false, it.Err()
}

// pageLimit returns the page size to use for a requested size, which is the default if not
// positive.
func pageLimit(n int) int {
	if n <= 0 {
		return 1000
	}
	return min(n, maxPage)
}
