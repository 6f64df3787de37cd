package metadata

import "bytes"

// A full copy reads each row of a partition on the old member, and finds that it is absent on the new
// ones. Separate reads of absent rows would cost more as the database outgrows its cache. This file
// therefore reads the rows of a request in runs, which share a lock stripe and ascend.

// maxRunLength limits the rows that are read while their stripe is locked.
const maxRunLength = 32

// nextRun returns the stripe and the head keys of the run that starts a list of count addresses. A run
// has at least one address, and none twice.
func (a *Acceptor) nextRun(count int, address func(i int) *Address) (st *stripe, heads [][]byte) {
	st = a.stripeOf(address(0))
	heads = [][]byte{headKey(address(0))}
	for i := 1; i < min(count, maxRunLength) && a.stripeOf(address(i)) == st; i++ {
		head := headKey(address(i))
		if bytes.Compare(head, heads[i-1]) <= 0 {
			break
		}
		heads = append(heads, head)
	}
	return st, heads
}

// rowsOf is rowOf for each head key of a run. The caller holds st's lock.
func (a *Acceptor) rowsOf(st *stripe, heads [][]byte) ([]*Row, error) {
	if len(heads) == 1 {
		row, err := a.rowOf(st, heads[0])
		return []*Row{row}, err
	}
	values, err := a.getEach(heads)
	if err != nil {
		return nil, err
	}
	rows := make([]*Row, len(heads))
	for i, value := range values {
		if value == nil {
			continue
		}
		if rows[i], err = decodeRow(heads[i], value); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// getEach is KV.Get for each of the keys.
func (a *Acceptor) getEach(keys [][]byte) (values [][]byte, err error) {
	if kv, ok := a.kv.(ScatteredKV); ok && len(keys) > 1 {
		// This can meet damaged blocks that Get does not need, so only Get's error counts.
		if values, err := kv.GetScattered(keys); err == nil {
			return values, nil
		}
	}
	values = make([][]byte, len(keys))
	for i, key := range keys {
		if values[i], err = a.kv.Get(key); err != nil {
			return nil, err
		}
	}
	return values, nil
}
