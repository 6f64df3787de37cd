package cluster

import (
	"crypto/sha256"
	"encoding/binary"
	"log/slog"
	"slices"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// These constants control the compaction of the control plane state on a drive. A drive stores a
// base state and the commands applied since. Compaction merges those commands into the base state.
//
// Compaction runs once there are at least compactAfter commands and their total size has reached
// the size of the state. This keeps the amortized cost of a change constant. With compactAtLast
// commands it runs regardless of size, because replaying more commands would delay startup.
const (
	compactAfter  = 256
	compactAtLast = 16 * compactAfter
)

// stateCopy maintains one drive's copy of the applied control plane state. The copy consists of a
// base state, one row per document, and the commands applied since the base state. Compaction
// rewrites only the documents that changed. At most one write is in flight. Changes that arrive
// during a write are written as the next batch.
type stateCopy struct {
	kv    metadata.KV
	log   *slog.Logger
	tasks *sync.WaitGroup

	// Only the goroutine that performs the current write may access these fields.
	at    uint64     // stored applied index; if 0, the next write stores the whole state
	count int        // commands stored after the base state
	size  int        // bytes of the state, without documents
	since int        // bytes of the commands
	docs  *documents // documents stored with the base state; nil if unknown

	mu   sync.Mutex // guards the fields below
	has  uint64     // stored applied index
	busy bool       // A write is in flight.
	// If slow is true, changes do not wait for this drive. It is reset when the drive has caught
	// up.
	slow    bool
	gen     generation // generation of the last submitted state
	pending []applied
	waiters []waiter
}

// applied describes one applied change. Applying the encoded command raw to the state at log index
// prev produced the state s. If raw is nil, only the resulting state is known.
type applied struct {
	prev uint64
	raw  []byte
	s    *State
	// with is an optional callback that adds operations to the batch that stores the state.
	with func(*metadata.Batch)
}

// waiter represents a caller that waits until the drive's copy of the state has reached a log
// index. The channel receives the outcome.
type waiter struct {
	index uint64
	done  chan<- bool
}

// submit queues s to be written in the background and returns immediately.
func (c *stateCopy) submit(prev uint64, raw []byte, s *State) {
	c.enqueue(applied{prev: prev, raw: raw, s: s})
}

// submitWith queues a write of the whole state s. The optional callback can add operations to the
// same batch.
func (c *stateCopy) submitWith(s *State, with func(*metadata.Batch)) {
	c.enqueue(applied{s: s, with: with})
}

func (c *stateCopy) enqueue(a applied) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.s.gen != c.gen {
		// The state belongs to another generation (Raft cluster). Reset the progress, because log
		// indexes from different generations are not comparable.
		c.gen, c.has = a.s.gen, 0
		for _, w := range c.waiters {
			w.done <- false
		}
		c.waiters = nil
	}
	if len(c.pending) > compactAfter { // Write a longer backlog as one whole state.
		c.pending = slices.DeleteFunc(c.pending, func(p applied) bool { return p.with == nil })
		a.prev, a.raw = 0, nil
	}
	c.pending = append(c.pending, a)
	if !c.busy {
		c.busy = true
		c.tasks.Go(c.run)
	}
}

// run writes until nothing is pending.
func (c *stateCopy) run() {
	for {
		c.mu.Lock()
		list := c.pending
		c.pending = nil
		if len(list) == 0 {
			c.busy, c.slow = false, false
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
		err := c.write(list)
		last := list[len(list)-1].s.Applied
		if err != nil {
			c.log.Warn("failed to write the control plane copy to a drive", "err", err)
		}
		c.mu.Lock()
		of := list[len(list)-1].s.gen == c.gen
		if err == nil && of {
			c.has = last
		}
		c.waiters = slices.DeleteFunc(c.waiters, func(w waiter) bool {
			if !of {
				return false
			}
			if w.index <= last {
				w.done <- err == nil
			}
			return w.index <= last
		})
		c.mu.Unlock()
	}
}

// reached returns a channel that receives true once the drive has stored the state up to the given
// log index. The state at that index must already have been submitted. The channel receives false
// if the write fails or the drive is stuck.
func (c *stateCopy) reached(index uint64) <-chan bool {
	done := make(chan bool, 1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.has >= index || !c.busy || c.slow {
		done <- c.has >= index
	} else {
		c.waiters = append(c.waiters, waiter{index, done})
	}
	return done
}

// markSlow marks the drive as slow, so that changes do not wait for it until it has caught up.
func (c *stateCopy) markSlow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.busy || c.slow {
		return
	}
	c.log.Warn("a drive is not responding, so its copy of the control plane is out of date")
	c.slow = true
	for _, w := range c.waiters {
		w.done <- false
	}
	c.waiters = nil
}

// isSlow reports whether the drive is marked as slow.
func (c *stateCopy) isSlow() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.slow
}

// readCopy returns the control plane state stored on a drive, or nil if there is none.
func readCopy(kv metadata.KV) (*State, error) {
	s, _, err := readCopyRows(kv)
	return s, err
}

// ReadState returns the newest control plane state that is stored on the drives, without starting
// the control plane. It skips damaged copies, and fails if there is no readable one.
func ReadState(drives []DriveStore) (*State, error) {
	newest, loader := emptyState(), copyLoader{}
	for _, d := range drives {
		switch c := loader.load(d.KV); {
		case errs.Is(c.err, errs.Unsupported):
			return nil, c.err
		case c.err == nil && c.state != nil && c.state.newerThan(newest):
			newest = c.state
		}
	}
	if !newest.Initialized() {
		return nil, errs.E("cluster.ReadState", errs.Corrupt, "none of the drives has a readable copy of the control plane")
	}
	return newest, nil
}

// loadedCopy is the result of readCopyRows.
type loadedCopy struct {
	state *State
	docs  *documents
	err   error
}

// copyLoader loads the control plane state from several drives. Drives usually hold identical rows,
// so the loader decodes and replays each distinct set of rows only once. It still verifies every
// row of every drive.
type copyLoader map[[sha256.Size]byte]loadedCopy

func (l copyLoader) load(kv metadata.KV) loadedCopy {
	h := sha256.New()
	var head []byte
	for _, kind := range []byte{rowCopy, rowCommand, rowDocument} {
		err := each(kv, kind, func(key, value []byte) error {
			head = protowire.AppendVarint(protowire.AppendBytes(append(head[:0], kind), key), uint64(len(value)))
			h.Write(head)  //nolint:errcheck // A hash never fails.
			h.Write(value) //nolint:errcheck // A hash never fails.
			return nil
		})
		if err != nil { // Let readCopyRows decide what the damage means.
			s, docs, err := readCopyRows(kv)
			return loadedCopy{s, docs, err}
		}
	}
	sum := [sha256.Size]byte(h.Sum(nil))
	c, ok := l[sum]
	if !ok || c.err != nil {
		// Do not reuse a cached error. It may have been specific to the drive that was read
		// earlier.
		c.state, c.docs, c.err = readCopyRows(kv)
		l[sum] = c
	}
	return c
}

// readCopyRows is like readCopy, but also returns the documents as stored in their own rows, before
// the later commands are replayed.
func readCopyRows(kv metadata.KV) (s *State, docs *documents, err error) {
	body, err := get(kv, rowKey(rowCopy))
	if err != nil || body == nil {
		return nil, nil, err
	}
	var list []*Document
	err = each(kv, rowDocument, func(name, v []byte) error {
		d, err := decodeDocument(v, namedDocument(name))
		list = append(list, d)
		return err
	})
	stored := noDocuments().with(list...)
	if err == nil {
		s, err = decodeBase(body, stored)
	}
	if err != nil {
		return nil, nil, err
	}
	err = each(kv, rowCommand, func(rest, v []byte) error {
		if len(rest) != 8 {
			return errMalformed()
		}
		index := binary.BigEndian.Uint64(rest)
		prev, n := protowire.ConsumeVarint(v)
		if n < 0 {
			return errMalformed()
		}
		if index <= s.Applied {
			return nil
		}
		if prev != s.Applied {
			return errs.E("cluster.readCopy", errs.Corrupt, "a drive's copy of the control plane is missing a Raft log entry")
		}
		c, err := decodeCommand(v[n:])
		if err != nil {
			return err
		}
		s, _ = s.applyOnce(index, c)
		return nil
	})
	return s, &stored, err
}

// write stores list in one synced batch. It appends the commands if they continue the stored
// sequence and no compaction is due. Otherwise it writes the last state in full.
func (c *stateCopy) write(list []applied) error {
	var b metadata.Batch
	last := list[len(list)-1].s
	at := c.at
	whole := at == 0 || c.count+len(list) > compactAfter && c.since >= c.size || c.count+len(list) > compactAtLast
	for _, a := range list {
		whole = whole || a.raw == nil || a.prev != at
		at = a.s.Applied
		if a.with != nil {
			a.with(&b)
		}
	}
	if whole {
		k := rowKey(rowCopy)
		b.DeleteRange(indexKey(rowCommand, 0), indexKey(rowCommand, ^uint64(0)))
		base := last.encodeBase()
		b.Set(k, withSum(k, base))
		c.foldDocuments(&b, last.documents)
		c.count, c.since, c.size = 0, 0, len(base)
	} else {
		for _, a := range list {
			k := indexKey(rowCommand, a.s.Applied)
			b.Set(k, withSum(k, append(protowire.AppendVarint(nil, a.prev), a.raw...)))
			c.since += len(a.raw)
		}
		c.count += len(list)
	}
	docs := c.docs
	if whole {
		docs = &last.documents
	}
	c.at, c.docs = 0, nil
	if err := c.kv.Apply(&b, true); err != nil {
		return errs.Wrap("cluster.copy", err)
	}
	c.at, c.docs = last.Applied, docs
	return nil
}

// foldDocuments adds to b the operations that make the stored document rows match docs.
func (c *stateCopy) foldDocuments(b *metadata.Batch, docs documents) {
	stored := noDocuments()
	if c.docs != nil {
		stored = *c.docs
	} else {
		b.DeleteRange(rowKey(rowDocument), rowKey(rowDocument+1))
	}
	docs.changed(stored, func(name []byte, _, is *Document) {
		k := rowKey(rowDocument, name...)
		if is == nil {
			b.Delete(k)
		} else {
			b.Set(k, withSum(k, appendDocument(nil, is)))
		}
	})
}
