package iceberg

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	mathrand "math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
)

// This file implements transactions over several records. The package comment describes the protocol.

const (
	maxAttempts = 40 // of a transaction or commit that keeps losing races
	// fenceAfter is the number of attempts, about a second in total, for which a writer waits for an
	// undecided transaction before it aborts that transaction.
	fenceAfter = 12
)

// pause waits for a random time before a retry.
func pause(ctx context.Context, attempt int) error {
	limit := retry.Backoff{First: 2 * time.Millisecond, Max: 300 * time.Millisecond}.Delay(attempt)
	if !retry.Sleep(ctx, mathrand.N(limit+1)) {
		return errs.Wrap(op, ctx.Err())
	}
	return nil
}

// retryRaces calls try until it returns something other than errLostRace, or maxAttempts times.
func retryRaces(ctx context.Context, try func() error) error {
	for attempt := 1; ; attempt++ {
		if err := try(); !errors.Is(err, errLostRace) || attempt == maxAttempts {
			return err
		}
		if err := pause(ctx, attempt); err != nil {
			return err
		}
	}
}

// read returns a record with its current value. It is linearizable and writes nothing.
func (w *warehouse) read(ctx context.Context, key string) (*record, error) {
	r, err := w.readRaw(ctx, key)
	for err == nil && r.Intent != nil {
		var journal *record
		if journal, err = w.readRaw(ctx, journalKey); err != nil {
			break
		}
		switch journal.Txn {
		case r.Intent.Txn:
			r.Value, r.Txn = r.Intent.Value, r.Intent.Txn
			return r, nil
		case r.Intent.Base:
			r.undecided = true
			return r, nil
		}
		// The journal moves on only after all intents of its transaction have been applied. If this intent
		// is still stored, its transaction has therefore failed.
		etag := r.etag
		if r, err = w.readRaw(ctx, key); err == nil && r.etag == etag {
			break
		}
	}
	return r, err
}

// readForWrite is like read, but the result is never undecided, so it may be overwritten.
func (w *warehouse) readForWrite(ctx context.Context, key string) (*record, error) {
	for attempt := 1; attempt <= maxAttempts; attempt++ {
		r, err := w.read(ctx, key)
		if err != nil || !r.undecided {
			return r, err
		}
		if attempt%fenceAfter != 0 {
			err = pause(ctx, attempt)
		} else {
			err = w.fence(ctx, r.Intent.Base)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, errs.E(op, errs.Busy, "too many concurrent changes: try again")
}

// fence aborts the transactions that build on base, by committing an empty transaction.
func (w *warehouse) fence(ctx context.Context, base string) error {
	journal, err := w.readRaw(ctx, journalKey)
	if err == nil && journal.Txn == base {
		_, err = w.write(ctx, journal, record{Txn: rand.Text()})
	}
	if errors.Is(err, errLostRace) {
		return nil
	}
	return err
}

// resolve replaces a record that has an intent with one that has the given value. It succeeds if
// another writer was faster.
func (w *warehouse) resolve(ctx context.Context, r *record, value *entry, txn string) (err error) {
	// Replication rules need not copy deletions, so replicas receive an empty record instead. See sweep.
	replicated := w.bucket.Config.Replication() != nil
	if value != nil || replicated || w.bucket.Versioning != bucket.Unversioned {
		r, err = w.write(ctx, r, record{Value: value, Txn: txn})
	}
	if err == nil && value == nil && !replicated {
		err = w.files.delete(ctx, []object.Info{{Key: r.key, ETag: r.etag}})
	}
	if errors.Is(err, errLostRace) {
		return nil
	}
	return err
}

// txn is one attempt at a transaction.
type txn struct {
	*warehouse
	ctx     context.Context
	reads   map[string]*record
	writes  map[string]*entry
	onAbort []func() // called if the attempt certainly has no effect
	// trial means that the attempt only authorizes a request. Its changes are discarded, and the body
	// must not write files.
	trial bool
}

func (w *warehouse) newTxn(ctx context.Context) *txn {
	return &txn{warehouse: w, ctx: ctx, reads: map[string]*record{}, writes: map[string]*entry{}}
}

// get returns the value of a record, or nil.
func (t *txn) get(key string) (*entry, error) {
	if t.reads[key] == nil {
		r, err := t.read(t.ctx, key)
		if err != nil {
			return nil, err
		}
		t.reads[key] = r
	}
	return t.reads[key].Value, nil
}

// set changes a record when the transaction commits. A nil value deletes it.
func (t *txn) set(key string, value *entry) { t.writes[key] = value }

// transact runs body and atomically applies its changes. Transactions are serializable. body may run
// several times. An error of kind Unknown means that the transaction may have committed.
//
// The first run is a trial without locks, so that a request that body denies cannot delay others. The
// later runs also hold back this process's commits to the records in tableKeys.
func (w *warehouse) transact(ctx context.Context, body func(*txn) error, tableKeys ...string) error {
	trial := w.newTxn(ctx)
	trial.trial = true
	if err := body(trial); err != nil {
		return err
	}
	for _, key := range append(tableKeys, journalKey) {
		unlock, _, err := w.lock(ctx, key)
		if err != nil {
			return err
		}
		defer unlock()
	}
	return retryRaces(ctx, func() error {
		journal, err := w.recover(ctx)
		if err != nil {
			return err
		}
		t := w.newTxn(ctx)
		sent := false
		if err = body(t); err == nil && len(t.writes) > 0 {
			sent, err = t.commit(journal)
		}
		if err != nil && !sent {
			for _, undo := range t.onAbort {
				undo()
			}
		}
		return err
	})
}

// lock serializes the writers of a record within this process. Authorize the request first. contended
// reports whether another writer had the lock.
func (w *warehouse) lock(ctx context.Context, key string) (unlock func(), contended bool, err error) {
	return w.locks.acquire(ctx, strconv.FormatUint(w.bucket.ID, 10)+key)
}

// recover returns the journal, after applying any remaining intents of its transaction.
func (w *warehouse) recover(ctx context.Context) (*record, error) {
	journal, err := w.readRaw(ctx, journalKey)
	if err != nil {
		return nil, err
	}
	for _, key := range journal.Keys {
		r, err := w.readRaw(ctx, key)
		if err == nil && r.Intent != nil && r.Intent.Txn == journal.Txn {
			err = w.resolve(ctx, r, r.Intent.Value, journal.Txn)
		}
		if err != nil {
			return nil, err
		}
	}
	return journal, nil
}

// commit writes the intents and then the journal. If sent is false, the transaction has no effect.
func (t *txn) commit(journal *record) (sent bool, err error) {
	id, keys := rand.Text(), slices.Sorted(maps.Keys(t.writes))
	for _, key := range keys {
		if _, err := t.get(key); err != nil {
			return false, err
		}
		if t.reads[key].undecided {
			if _, err := t.readForWrite(t.ctx, key); err != nil {
				return false, err
			}
			return false, errLostRace
		}
	}
	// Finish even if the client disconnects. Leftover intents are harmless, but slow others down.
	ctx := context.WithoutCancel(t.ctx)
	var marked []*record
	for _, key := range keys {
		old := t.reads[key]
		r, err := t.write(ctx, old, record{Value: old.Value, Txn: old.Txn, Intent: &intent{Txn: id, Base: journal.Txn, Value: t.writes[key]}})
		if err != nil {
			return false, err
		}
		marked = append(marked, r)
		t.onAbort = append(t.onAbort, func() { _ = t.resolve(ctx, r, r.Value, r.Txn) })
	}
	// Commit point.
	switch _, err := t.write(ctx, journal, record{Txn: id, Keys: keys}); {
	case errors.Is(err, errLostRace):
		return false, err
	case err != nil:
		return true, unknownOutcome(err)
	}
	for _, r := range marked {
		if t.resolve(ctx, r, r.Intent.Value, id) != nil {
			break // Readers see the intent as committed, and the next transaction applies it.
		}
	}
	return true, nil
}

// unknownOutcome marks the failure of a write that may still take effect.
func unknownOutcome(err error) error {
	return &errs.Error{Op: op, Kind: errs.Unknown, Err: err, Msg: "the change may or may not have taken effect: check the catalog before you repeat it"}
}
