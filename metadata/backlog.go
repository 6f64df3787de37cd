package metadata

import (
	"context"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
)

// A change that must be replicated to another store is marked as pending in its own state (see
// State.Backlog). This file maintains each drive's index of the registers that may have such marks.

// inBacklog reports whether the drive's index must list the register. An undecided row stays listed
// even without marks, because it may never be chosen, and the state before it may have marks. The
// indexes of any read quorum therefore include every register whose chosen state has marks.
func inBacklog(r *Row) bool {
	return r != nil && r.State.Backlog.Tracked && (!r.Decided || r.State.Backlog.Any())
}

// indexBacklog adds to b the index update for replacing row with next.
func indexBacklog(b *Batch, addr *Address, row, next *Row) {
	switch was, is := inBacklog(row), inBacklog(next); {
	case is && !was:
		key := addressKey(nsBacklog, addr)
		b.Set(key, withSum(key, []byte{rowFormat}))
	case was && !is:
		b.Delete(addressKey(nsBacklog, addr))
	}
}

// backlogDecided updates the index and the list of recent marks for a row that has become decided.
func (a *Acceptor) backlogDecided(b *Batch, addr *Address, row *Row) {
	switch {
	case row.State.Backlog.Any():
		a.recentMarks.add(addr)
	case row.State.Backlog.Tracked:
		b.Delete(addressKey(nsBacklog, addr))
	}
}

// maxRecentMarks limits a drive's in-memory list of recently decided registers with marks. The
// others are found through the index.
const maxRecentMarks = 4096

type recentMarks struct {
	mu   sync.Mutex // guards list
	list []Address
}

func (m *recentMarks) add(a *Address) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.list); n < maxRecentMarks && (n == 0 || !equalAddresses(&m.list[n-1], a)) {
		m.list = append(m.list, Address{Kind: a.Kind, Bucket: a.Bucket, Key: slices.Clone(a.Key)})
	}
}

// RecentBacklog returns the registers for which this drive has learned, since the last call, that a
// state with pending replication marks was chosen. The list may be incomplete or repeat a register.
func (a *Acceptor) RecentBacklog() []Address {
	a.recentMarks.mu.Lock()
	defer a.recentMarks.mu.Unlock()
	list := a.recentMarks.list
	a.recentMarks.list = nil
	return list
}

// Backlog lists the registers that may have pending replication marks, in address order, starting
// after the given address. If after is nil, it starts at the beginning.
func (a *Acceptor) Backlog(ctx context.Context, after *Address, limit int) (list []Address, err error) {
	err = a.pageAddresses(nsBacklog, after, limit, func(addr Address, _ []byte) error {
		list = append(list, addr)
		return ctx.Err()
	})
	return list, errs.Wrap("metadata.Backlog", err)
}

// inheritFlags sets the fields of s that summarize the versions of the register.
func inheritFlags(s, base *State, c *Change) {
	if base != nil {
		s.Backlog, s.HasForeignIDs = base.Backlog, base.HasForeignIDs
	}
	if c.Backlog != nil {
		s.Backlog = *c.Backlog
	}
	if c.Current == nil {
		s.Backlog.Pending = 0 // A count that is too high would keep the tombstone forever.
	}
	s.HasForeignIDs = s.HasForeignIDs || c.Current != nil && c.Current.ForeignID != ""
	for i := range c.Put {
		s.HasForeignIDs = s.HasForeignIDs || c.Put[i].ForeignID != ""
	}
}
