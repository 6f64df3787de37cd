package iceberg

import (
	"errors"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/iceberg/tablemeta"
	"github.com/ostraka/ostraka/internal/errs"
)

// change is the result of applying a commit to the current metadata.
type change struct {
	tablemeta.Result
	metadata tablemeta.Metadata
	location string // of the new metadata
	entry    *entry // points to raw; until the new metadata is written, the current entry
	raw      []byte
}

// commit changes a table or view. It responds with 409 only if the commit certainly has no effect.
func (c tableCall) commit() (any, error) {
	first, err := c.read(c.ctx, c.id().key())
	if err != nil {
		return nil, err
	}
	// A commit to a free name may create a table. Its location is in the body, so it is authorized later.
	_, denied := c.find(first.get, c.id(), putObject, getObject)
	if denied != nil && (c.kind != kindTable || first.Value != nil && first.Value.Kind == kindTable) {
		return nil, denied
	}
	result, err := c.commitBody(first)
	if err != nil && errs.Is(denied, errs.Denied) { // The caller may not learn that the name is free.
		if status := explain(err, true).Code; status == http.StatusBadRequest || status == http.StatusConflict {
			return nil, denied
		}
	}
	return result, err
}

// commitBody decodes and runs a commit. first is the table's record.
func (c tableCall) commitBody(first *record) (*loadResult, error) {
	q, err := tablemeta.ParseCommit(c.body)
	if err != nil {
		return nil, err
	}
	attempts := committer{tableCall: c, first: first}
	defer attempts.release()
	var done *change
	err = retryRaces(c.ctx, func() (err error) {
		if done, err = attempts.tryCommit(q); errors.Is(err, errLostRace) {
			c.s.retries.Inc()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	c.deleteExpired(done.entry, done.metadata, done.Expired)
	if done.Changed {
		c.s.committed.add(done.entry, done.metadata, len(done.raw))
	}
	result := &loadResult{}
	c.describe(result, done.entry, done.raw)
	return result, nil
}

// committer runs the attempts of one commit.
type committer struct {
	tableCall
	first  *record // the table's record, for the first attempt
	unlock func()  // set once the commit holds the table's lock
}

func (c *committer) release() {
	if c.unlock != nil {
		c.unlock()
	}
}

// creates reports whether a commit completes a staged create, given the record of its name.
func (c *committer) creates(q *tablemeta.Commit, current *record) bool {
	return q.Creates() && c.kind == kindTable && (current.Value == nil || current.Value.Kind != kindTable)
}

// readCurrent returns the table's record. Unless the commit creates the table, the record may be
// overwritten. Only an authorized caller takes the table's lock, or aborts a transaction that is in its way.
func (c *committer) readCurrent(q *tablemeta.Commit) (*record, error) {
	key := c.id().key()
	if c.unlock != nil {
		return c.readForWrite(c.ctx, key)
	}
	current := c.first
	var err error
	if c.first = nil; current == nil {
		current, err = c.read(c.ctx, key)
	}
	if err != nil || c.creates(q, current) {
		return current, err
	}
	if _, err := c.find(current.get, c.id(), putObject, getObject); err != nil {
		return nil, err
	}
	var contended bool
	if c.unlock, contended, err = c.lock(c.ctx, key); err == nil && (contended || current.undecided) {
		return c.readForWrite(c.ctx, key)
	}
	return current, err
}

func (c *committer) tryCommit(q *tablemeta.Commit) (*change, error) {
	current, err := c.readCurrent(q)
	if err != nil {
		return nil, err
	}
	if c.creates(q, current) {
		return c.commitNew(q, current.Value == nil)
	}
	x, err := c.apply(q, current.get)
	if err != nil || !x.Changed {
		return x, err
	}
	if x.location != x.entry.Location {
		return c.commitMove(q)
	}
	if x.entry, x.raw, err = c.writeMetadata(*x.entry, x.metadata, q.OnlyRemoves()); err != nil {
		return nil, err
	}
	// Commit point.
	switch _, err := c.write(c.ctx, current, record{Value: x.entry, Txn: current.Txn}); {
	case errors.Is(err, errLostRace):
		c.discard(x.entry)
		return nil, err
	case err != nil: // The pointer may refer to the file, now or later.
		return nil, unknownOutcome(err)
	}
	return x, nil
}

// apply authorizes a commit and computes its effect. It writes nothing.
func (c tableCall) apply(q *tablemeta.Commit, get getter) (*change, error) {
	e, err := c.find(get, c.id(), putObject)
	if err != nil {
		return nil, err
	}
	x := &change{entry: e}
	if x.raw, err = c.loadMetadata(e); isCorrupt(err) {
		if now, failed := c.get(c.id().key()); failed == nil && (now == nil || now.File != e.File) {
			err = errLostRace // A later commit or a purge has deleted the file.
		}
	}
	if err != nil {
		return nil, err
	}
	if x.metadata, err = c.s.committed.take(e, x.raw); err != nil {
		return nil, err
	}
	// A proxy or client may repeat a commit whose response was lost. A 409 would make the client delete
	// files that the table uses.
	if t, ok := x.metadata.(*tablemeta.Table); ok {
		if repeated, err := t.CheckRepeated(q); repeated || err != nil {
			return x, err
		}
	}
	if x.Result, err = x.metadata.Apply(q, c.uri(e.File), time.Now().UnixMilli()); err != nil {
		return nil, err
	}
	x.location, err = c.parseLocation(x.metadata.Head().Location)
	return x, err
}

// commitNew completes a staged create. free tells whether the name was free when the commit read it.
func (c tableCall) commitNew(q *tablemeta.Commit, free bool) (*change, error) {
	t := tablemeta.EmptyTable()
	if _, err := t.Apply(q, "", time.Now().UnixMilli()); err != nil {
		return nil, err
	}
	created, result, err := c.createFrom(c.id(), t)
	if f := (*failure)(nil); free && errors.As(err, &f) && f.Code == http.StatusConflict {
		return nil, errLostRace // The new table may come from an earlier copy of this request.
	} else if err != nil {
		return nil, err
	}
	return &change{metadata: t, entry: created, raw: result.metadata}, nil
}

// commitMove runs a commit that changes the location, and therefore the reservations.
func (c tableCall) commitMove(q *tablemeta.Commit) (x *change, err error) {
	err = c.transact(c.ctx, func(t *txn) error {
		if x, err = c.apply(q, t.get); err != nil || !x.Changed {
			return err
		}
		moved := *x.entry
		if moved.Location = x.location; x.location != x.entry.Location {
			if err := c.allowLocation(x.location, putObject, getObject); err != nil {
				return err
			}
			if err := c.allowEntry(x.entry, deleteObject); err != nil {
				return err
			}
			parent, err := c.findNamespace(t.get, c.namespace, putObject)
			if err == nil {
				err = c.checkApartFrom(parent, x.location)
			}
			if err != nil {
				return err
			}
			if err := t.reserve(x.location, x.entry.Location); err != nil {
				return err
			}
			if moved.Shared, err = c.hasFiles(c.ctx, x.location); err != nil {
				return err
			}
		}
		if t.trial {
			return nil
		}
		if x.entry, x.raw, err = c.writeMetadata(moved, x.metadata, false); err != nil {
			return err
		}
		t.onAbort = append(t.onAbort, func() { c.discard(x.entry) })
		t.set(c.id().key(), x.entry)
		return nil
	})
	return x, err
}
