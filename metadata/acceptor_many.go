package metadata

import (
	"bytes"
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
)

// MaxMany is the maximum number of registers in one PrepareMany or AcceptMany call.
const MaxMany = 128

// MaxManyOfKey is the recommended batch size for registers that have the same object key, such as
// the parts of an upload. These registers share a lock stripe, and a stripe remembers only a
// limited number of promises. Two batches of this size fit in one generation of the stripe's
// promise table. If an update's promise is evicted, the update may have to be retried individually.
const MaxManyOfKey = defaultPromises / stripes / 4

var errTooMany = errs.E("metadata.Acceptor", errs.Invalid, "too many records in one message")

// PrepareMany is Prepare for each of up to MaxMany registers.
func (a *Acceptor) PrepareMany(ctx context.Context, list Prepares) (PrepareReplies, error) {
	if len(list) > MaxMany {
		return nil, errTooMany
	}
	a.ReadAhead(len(list), func(i int) *Address { return &list[i].Address })
	return prepareEach(ctx, a, list), nil
}

// readTogether is the number of rows that ReadAhead reads at a time, with their stripes locked.
const readTogether = 16

// ReadAhead loads the rows of n registers into their stripes' caches, reading adjacent keys
// together. It ignores errors: an operation that misses the cache reads the row again and gets the
// error then.
func (a *Acceptor) ReadAhead(n int, address func(i int) *Address) {
	kv, ok := a.kv.(ManyKV)
	if !ok {
		return
	}
	addrs := make([]*Address, 0, n)
	for i := range n {
		if addr := address(i); addr.Check() == nil {
			addrs = append(addrs, addr)
		}
	}
	slices.SortFunc(addrs, func(x, y *Address) int { return bytes.Compare(x.Key, y.Key) })
	for some := range slices.Chunk(addrs, readTogether) {
		a.readSome(kv, some)
	}
}

func (a *Acceptor) readSome(kv ManyKV, addrs []*Address) {
	heads, locks := make([][]byte, len(addrs)), make([]int, len(addrs))
	for i, addr := range addrs {
		heads[i], locks[i] = headKey(addr), a.stripeNum(addr)
	}
	defer a.unlockStripes(a.lockStripes(slices.Clone(locks)))
	values, err := kv.GetMany(heads)
	if err != nil {
		return
	}
	for i, value := range values {
		var row *Row
		if value != nil {
			if row, err = decodeRow(heads[i], value); err != nil {
				continue
			}
		}
		a.keys[locks[i]].cacheRow(heads[i], row)
	}
}

// AcceptMany runs Accept for each of up to MaxMany registers, and syncs once for all of them. If it
// returns an error, any of the requests may still have been accepted.
func (a *Acceptor) AcceptMany(_ context.Context, list Accepts) (AcceptReplies, error) {
	if len(list) > MaxMany {
		return nil, errTooMany
	}
	answers := make(AcceptReplies, len(list))
	locks := make([]int, 0, len(list))
	for i := range list {
		if err := checkAccept(&list[i]); err != nil {
			return nil, err
		}
		locks = append(locks, a.stripeNum(&list[i].Address))
	}
	a.fence.RLock()
	defer a.fence.RUnlock()
	locks = a.lockStripes(locks)
	defer a.unlockStripes(locks)
	wrote := false
	for i := range list {
		r, err := a.accept(a.stripeOf(&list[i].Address), &list[i], false)
		if err != nil {
			answers[i].Kind = uint8(kindOf(err))
			continue
		}
		answers[i].AcceptReply = *r
		wrote = wrote || r.Accepted
	}
	if !wrote {
		return answers, nil
	}
	if err := a.kv.Apply(new(Batch), true); err != nil {
		for _, s := range locks {
			a.keys[s].clearCache()
		}
		return nil, errs.Wrap("metadata.AcceptMany", err)
	}
	return answers, nil
}

// lockStripes locks the listed stripes and returns the deduplicated list for unlockStripes.
func (a *Acceptor) lockStripes(list []int) []int {
	slices.Sort(list) // a fixed lock order prevents deadlock between batches
	list = slices.Compact(list)
	for _, s := range list {
		a.keys[s].mu.Lock()
	}
	return list
}

func (a *Acceptor) unlockStripes(list []int) {
	for _, s := range list {
		a.keys[s].mu.Unlock()
	}
}
