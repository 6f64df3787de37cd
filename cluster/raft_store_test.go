package cluster

import (
	"fmt"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// voterRows returns a store that contains the given Raft log entries and snapshots, each written as
// {index, term}. It can produce combinations that current builds never write.
func voterRows(t *testing.T, entries, snapshots [][2]uint64, conf raft.Configuration) *memKV {
	t.Helper()
	kv := newMemKV()
	var b metadata.Batch
	for _, e := range entries {
		k := indexKey(rowLog, e[0])
		b.Set(k, withChecksum(k, encodeLog(&raft.Log{Index: e[0], Term: e[1], Type: raft.LogNoop})))
	}
	for _, s := range snapshots {
		m := raft.SnapshotMeta{Version: 1, ID: snapshotID(s[0], s[1]), Index: s[0], Term: s[1], Configuration: conf, ConfigurationIndex: 1}
		k := rowKey(rowSnapshot, []byte(m.ID)...)
		b.Set(k, withChecksum(k, encodeSnapshot(&m, nil)))
	}
	if err := kv.Apply(&b, true); err != nil {
		t.Fatal(err)
	}
	return kv
}

// span returns the entries from low to high inclusive, all with the given term.
func span(low, high, term uint64) (list [][2]uint64) {
	for i := low; i <= high; i++ {
		list = append(list, [2]uint64{i, term})
	}
	return list
}

func noFailure(t *testing.T) func(error, <-chan error) {
	return func(err error, _ <-chan error) { t.Errorf("the storage failed: %v", err) }
}

// indexes returns the indexes of the log entries that s has in memory and of those stored in kv.
func indexes(t *testing.T, s *storage, kv metadata.KV) (log, rows []uint64) {
	t.Helper()
	for i := range s.logs {
		log = append(log, i)
	}
	slices.Sort(log)
	if err := eachRow(kv, rowLog, func(_, v []byte) error {
		l, err := decodeLog(v)
		rows = append(rows, l.Index)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return log, rows
}

func TestALogMayHaveAGapThatItsNewestSnapshotCovers(t *testing.T) {
	for _, c := range []struct {
		name      string
		entries   [][2]uint64
		snapshots [][2]uint64
		// expected entries after opening; nil if corrupt is set, because opening fails
		log         []uint64
		corrupt     bool
		first, last uint64
		// terms of the last entry and of the entry before the first; 0 if there is none
		lastTerm, prior uint64
	}{
		{name: "no entry, no snapshot"},
		{name: "a log from its beginning", entries: span(1, 4, 1), log: []uint64{1, 2, 3, 4}, first: 1, last: 4, lastTerm: 1},
		{name: "entries before the snapshot, none after: a crash came between both", entries: span(3, 6, 1), snapshots: [][2]uint64{{20, 2}},
			first: 20, last: 20, lastTerm: 2},
		{name: "entries before the snapshot, and after it", entries: slices.Concat(span(3, 6, 1), span(21, 23, 2)), snapshots: [][2]uint64{{20, 2}},
			log: []uint64{21, 22, 23}, first: 21, last: 23, lastTerm: 2, prior: 2},
		{name: "a newer snapshot was taken after the gap", entries: slices.Concat(span(3, 6, 1), span(21, 25, 2)), snapshots: [][2]uint64{{20, 2}, {23, 2}},
			log: []uint64{21, 22, 23, 24, 25}, first: 21, last: 25, lastTerm: 2},
		{name: "two snapshots were sent", entries: slices.Concat(span(3, 6, 1), span(21, 25, 2), span(41, 42, 3)), snapshots: [][2]uint64{{20, 2}, {40, 3}},
			log: []uint64{41, 42}, first: 41, last: 42, lastTerm: 3, prior: 3},
		{name: "the snapshot ends where the log does, with another entry", entries: span(3, 20, 1), snapshots: [][2]uint64{{20, 2}}, first: 20, last: 20, lastTerm: 2},
		{name: "the snapshot is in conflict with the log, which is longer", entries: span(3, 22, 1), snapshots: [][2]uint64{{20, 2}},
			log: []uint64{21, 22}, first: 21, last: 22, lastTerm: 1, prior: 2},
		{name: "a snapshot of a log that was kept", entries: span(3, 22, 2), snapshots: [][2]uint64{{20, 2}}, log: sequence(3, 22), first: 3, last: 22, lastTerm: 2},
		{name: "only a snapshot", snapshots: [][2]uint64{{20, 2}}, first: 20, last: 20, lastTerm: 2},
		{name: "a gap that no snapshot covers", entries: slices.Concat(span(3, 6, 1), span(21, 23, 2)), corrupt: true},
		{name: "a snapshot from before the gap", entries: slices.Concat(span(3, 6, 1), span(21, 23, 2)), snapshots: [][2]uint64{{5, 1}}, corrupt: true},
		{name: "a snapshot from within the gap", entries: slices.Concat(span(3, 6, 1), span(21, 23, 2)), snapshots: [][2]uint64{{19, 2}}, corrupt: true},
		{name: "the log begins behind its snapshot", entries: span(22, 23, 2), snapshots: [][2]uint64{{20, 2}}, corrupt: true},
		{name: "the start is missing, and there is no snapshot", entries: span(2, 5, 1), corrupt: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			kv := voterRows(t, c.entries, c.snapshots, raft.Configuration{})
			s, err := openStorage(kv, noFailure(t))
			if c.corrupt {
				if !errs.Is(err, errs.Corrupt) {
					t.Fatalf("openStorage: %v, want Corrupt", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			first, _ := s.FirstIndex()
			last, _ := s.LastIndex()
			if log, _ := indexes(t, s, kv); !slices.Equal(log, c.log) || first != c.first || last != c.last {
				t.Errorf("the log is %v, from %d to %d; want %v, from %d to %d", log, first, last, c.log, c.first, c.last)
			}
			var l raft.Log
			if last > 0 {
				if err := s.GetLog(last, &l); err != nil || l.Term != c.lastTerm {
					t.Errorf("the last entry is of term %d, %v; want %d", l.Term, err, c.lastTerm)
				}
			}
			if err := s.GetLog(first-1, &l); c.prior != 0 && (err != nil || l.Term != c.prior) || c.prior == 0 && err == nil {
				t.Errorf("the entry before the first is of term %d, %v; want %d", l.Term, err, c.prior)
			}
			// The first write deletes the obsolete entries, so the log on the drive no longer has a
			// gap.
			if err := s.SetUint64([]byte(stableTerm), 9); err != nil {
				t.Fatal(err)
			}
			if _, rows := indexes(t, s, kv); !slices.Equal(rows, c.log) {
				t.Errorf("the drive has the entries %v, want %v", rows, c.log)
			}
		})
	}
}

func sequence(low, high uint64) (list []uint64) {
	for _, e := range span(low, high, 0) {
		list = append(list, e[0])
	}
	return list
}

// Storing a snapshot and discarding the log entries that it invalidates must be one atomic write.
func TestSnapshotImmediatelyReplacesADivergedLog(t *testing.T) {
	install := func(s *storage, index, term uint64) error {
		k, err := s.Create(1, index, term, raft.Configuration{}, 1, nil)
		if err == nil {
			_, err = k.Write(nil)
		}
		if err != nil {
			return err
		}
		return k.Close()
	}
	for _, c := range []struct {
		name        string
		index, term uint64
		log         []uint64
		diverged    int
	}{
		{"of what was applied here", 18, 1, sequence(3, 20), 0},
		{"beyond the log", 30, 2, nil, 0},
		{"at its end, with another entry", 20, 2, nil, 1},
		{"within it, with another entry", 18, 2, []uint64{19, 20}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			kv := voterRows(t, span(3, 20, 1), [][2]uint64{{10, 1}}, raft.Configuration{})
			s, err := openStorage(kv, noFailure(t))
			if err != nil {
				t.Fatal(err)
			}
			diverged := 0
			s.onDivergence = func() { diverged++ }
			if err := install(s, c.index, c.term); err != nil {
				t.Fatal(err)
			}
			log, rows := indexes(t, s, kv.crash())
			if !slices.Equal(log, c.log) || !slices.Equal(rows, c.log) || diverged != c.diverged {
				t.Errorf("the log is %v, the rows %v, diverged %d times; want %v, %d times", log, rows, diverged, c.log, c.diverged)
			}
			if err := install(s, 12, 1); !errs.Is(err, errs.Stale) {
				t.Fatalf("an older snapshot got the error %v, want one of kind Stale", err)
			}
			list := s.storedSnapshots()
			if _, _, err := s.Open(snapshotID(12, 1)); err == nil || list[0].Index != c.index || len(list) != keptSnapshots {
				t.Errorf("after an older snapshot: %v, the newest of %d ends with %d", err, len(list), list[0].Index)
			}
			if log, _ := indexes(t, s, kv); !slices.Equal(log, c.log) {
				t.Errorf("after an older snapshot the log is %v, want %v", log, c.log)
			}
		})
	}
}

// countFSM is a Raft state machine that sends the index of each applied entry to a channel.
type countFSM struct{ applied chan uint64 }

func (f countFSM) Apply(l *raft.Log) any             { f.applied <- l.Index; return nil }
func (countFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, io.EOF }
func (countFSM) Restore(r io.ReadCloser) error       { return r.Close() }

// The Raft library must be able to start a follower from each of these logs. The leader must bring
// the follower up to date and then commit an entry with it.
func TestRaftContinuesFromALogWithAGap(t *testing.T) {
	for name, entries := range map[string][][2]uint64{
		"a gap":                   slices.Concat(span(3, 6, 1), span(21, 22, 2)),
		"nothing after it":        span(3, 6, 1),
		"a conflict at its end":   span(3, 20, 1),
		"a conflict, and further": span(3, 22, 1),
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			var conf raft.Configuration
			for i := range 2 {
				id := fmt.Sprint("v", i)
				conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
			}
			logs := [][][2]uint64{span(18, 23, 2), entries}
			var trans []*raft.InmemTransport
			var servers []*raft.Raft
			applied := make(chan uint64, 16)
			for i, s := range conf.Servers {
				store, err := openStorage(voterRows(t, logs[i], [][2]uint64{{20, 2}}, conf), noFailure(t))
				if err != nil {
					t.Fatal(err)
				}
				_, tr := raft.NewInmemTransport(s.Address)
				c := raft.DefaultConfig()
				c.LocalID, c.Logger = s.ID, raftLog(slog.New(slog.DiscardHandler))
				f := countFSM{applied}
				if i == 0 {
					f.applied = make(chan uint64, 16)
				}
				r, err := raft.NewRaft(c, f, store, store, store, tr)
				if err != nil {
					t.Fatal(err)
				}
				defer func() {
					if err := r.Shutdown().Error(); err != nil {
						t.Error(err)
					}
				}()
				trans, servers = append(trans, tr), append(servers, r)
			}
			trans[0].Connect(conf.Servers[1].Address, trans[1])
			trans[1].Connect(conf.Servers[0].Address, trans[0])
			time.Sleep(time.Minute)
			if servers[0].State() != raft.Leader {
				t.Fatalf("the one with the newest log is %v", servers[0].State())
			}
			f := servers[0].Apply([]byte("x"), time.Minute)
			if err := f.Error(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			if got := <-applied; got != f.Index() {
				t.Errorf("the other one has applied %d, want %d", got, f.Index())
			}
		}))
	}
}
