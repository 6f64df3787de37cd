package metadata

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// merger incrementally merges the sorted pages that drives return for a listing. A drive that runs
// out of entries is queried again from its last entry, and the other drives' entries stay buffered.
//
// A name (a key or a common prefix) is merged only after every drive has reported its entries up to
// that name. If a drive has more entries to send, merging therefore pauses at the last entry
// received from that drive. All drives replied after the listing started, so merging a key is
// equivalent to reading the key from all of them, except that the replies have no floors.
//
// A merger does no I/O and is not safe for concurrent use.
type merger struct {
	// member reports whether a drive is a member of the key's partition. Rows from other drives are
	// ignored. Calls for one key are consecutive.
	member func(key []byte, drive uint16) bool
	brief  bool // skip the fields that object listings do not show when decoding rows
	reuse  bool // each call of the next method may overwrite the result of the previous call
	// quorum returns the quorums of the key's partition.
	quorum func(key []byte) placement.Quorum
	// omitting is true once drives are allowed to omit deleted keys. From then on, a drive that
	// returns no row for a key may have omitted a newer deletion. A key is therefore known to exist
	// only if a read quorum of drives returned rows for it.
	omitting bool
	// omittingWitnesses is like omitting, for the keys that drives report under common prefixes.
	omittingWitnesses bool
	// number of candidates that need a read only because a drive may have omitted a deletion
	extraReads int
	doubts     int // number of candidates that need a read only because their row is doubtful
	sources    []scanSource
	at         map[uint16]int // drive → index in sources
	last       *ScanEntry     // last merged entry; nil if there is none
	merged     int            // number of keys and prefixes merged, including those for which no member had a row

	stale  bool // the sources changed, so the loser tree must be rebuilt
	match  loserTree
	voters []*ScanEntry
	list   []candidate // the most recent result of the next method
	rows   []Row       // storage for the decoded rows of the candidates in m.list
}

// scanSource holds the entries received from one drive, or from a group of drives.
type scanSource struct {
	drive   uint16      // identifies the source; for a group, its first drive
	group   *driveGroup // nil for a single drive
	holders []uint64    // for a group, the drives that have each of the entries
	entries []ScanEntry // not merged yet
	more    bool        // the drive has more entries than it has sent
	end     *ScanEntry  // last entry received; nil if there is none
	used    int         // number of entries that were merged
	longest int         // number of entries in the longest reply
}

// dry reports whether merging must wait for more entries from this drive.
func (s *scanSource) dry() bool { return s.more && len(s.entries) == 0 }

// advance removes the next entry.
func (s *scanSource) advance() {
	s.entries = s.entries[1:]
	s.used++
	if s.group != nil {
		s.holders = s.holders[1:]
	}
}

// candidate is one name of a merged listing: either a register, or a common prefix together with
// the smallest key that a drive has under it (its witness).
type candidate struct {
	addr   Address
	prefix []byte
	row    *Row // the newest row seen for addr
	// chosen is true if the row is known to be chosen and no queried member has had a newer row.
	chosen bool
	// unknown is set for a common prefix if the search for a live key under it was abandoned.
	unknown bool
}

// add adds a drive's reply. The drive's first reply must start at or before m.last, and each later
// reply must continue after the previous one.
func (m *merger) add(drive uint16, r *ScanReply) {
	m.stale = true
	i, ok := m.at[drive]
	if !ok {
		if m.at == nil {
			m.at = map[uint16]int{}
		}
		i = len(m.sources)
		m.at[drive] = i
		m.sources = append(m.sources, scanSource{drive: drive})
	}
	s := &m.sources[i]
	s.more = r.Truncated
	if len(r.Entries) == 0 {
		return
	}
	s.end = &r.Entries[len(r.Entries)-1]
	s.longest = max(s.longest, len(r.Entries))
	if len(s.entries) == 0 {
		s.entries = r.Entries
	} else {
		s.entries = slices.Concat(s.entries, r.Entries)
	}
}

// addGroup is like add, for the merged page of a group.
func (m *merger) addGroup(g *driveGroup, r *record.NodeScanReply) {
	m.add(g.drives[0], &r.Page)
	s := &m.sources[m.at[g.drives[0]]]
	s.group, s.holders = g, append(s.holders, r.Holders...)
}

// copies returns the number of members of the key's partition that have the next entry of s.
func (m *merger) copies(s *scanSource) (n int) {
	drives, holders := []uint16{s.drive}, uint64(1)
	if s.group != nil {
		drives, holders = s.group.drives, s.holders[0]
	}
	for ; holders != 0; holders &= holders - 1 {
		if m.member(s.entries[0].Address.Key, drives[bits.TrailingZeros64(holders)]) {
			n++
		}
	}
	return n
}

// drop removes a failed source. Its substitutes must start after m.last.
func (m *merger) drop(drive uint16) {
	m.stale = true
	m.sources = slices.DeleteFunc(m.sources, func(s scanSource) bool { return s.drive == drive })
	clear(m.at)
	for i := range m.sources {
		m.at[m.sources[i].drive] = i
	}
}

// needsEntries reports whether merging must wait for more entries from some drive.
func (m *merger) needsEntries() bool {
	return slices.ContainsFunc(m.sources, func(s scanSource) bool { return s.dry() })
}

// done reports whether all entries of all drives have been merged.
func (m *merger) done() bool {
	return !slices.ContainsFunc(m.sources, func(s scanSource) bool { return s.more || len(s.entries) > 0 })
}

// next returns the next candidates, at most the given number. It returns fewer only if it needs
// more entries from a drive (see merger.needsEntries), has merged all entries (see merger.done), or
// has just reached maxDoubts.
func (m *merger) next(most int) []candidate {
	if m.stale {
		m.stale = false
		m.match.begin(m.sources)
		m.voters = make([]*ScanEntry, 0, len(m.sources))
	}
	dry, left := m.needsEntries(), 0
	for i := range m.sources {
		left = max(left, len(m.sources[i].entries))
	}
	left = min(left, most) // an estimate
	if !m.reuse || cap(m.list) < left {
		m.list, m.rows = make([]candidate, 0, left), make([]Row, 0, left)
	}
	list, rows := m.list[:0], m.rows[:0]
	doubtsBefore := m.doubts
	for !dry && len(list) < most && (m.doubts < maxDoubts || doubtsBefore >= maxDoubts) {
		i, least := m.match.winner()
		if least == nil {
			break
		}
		m.last = least
		m.merged++
		c := candidate{addr: least.Address, prefix: least.Prefix}
		m.voters = m.voters[:0]
		var best *ScanEntry
		var highest, id Ballot
		votes := 0 // members that returned a row
		for e := least; e != nil && (e == least || place(e, least) == 0); i, e = m.match.winner() {
			s := &m.sources[i]
			// For a common prefix, each drive reports its first key under the prefix. Only the rows
			// of the smallest of these keys count. A drive that reported a larger key has no row
			// for the smallest one, or has omitted its deletion.
			copies := 0
			if e == least || sameAddress(&e.Address, &least.Address) {
				copies = m.copies(s)
			}
			s.advance()
			m.match.next(i, s.entries)
			dry = dry || s.dry()
			if copies == 0 {
				continue
			}
			votes += copies
			m.voters = append(m.voters, e)
			if ballot, state, _ := e.Heading(); best == nil || highest.Less(ballot) {
				best, highest, id = e, ballot, state
			}
		}
		if best != nil {
			for _, e := range m.voters {
				_, state, decided := e.Heading()
				c.chosen = c.chosen || decided && state == id
			}
			if len(rows) == cap(rows) {
				rows = make([]Row, 0, max(left, 16)) // rows in use stay in the old slice
			}
			rows = rows[:len(rows)+1]
			if row, err := best.Decoded(&rows[len(rows)-1], m.brief); err == nil {
				c.row = row
			} else {
				// Leave the candidate unresolved, so that a quorum read handles the bad row.
				rows[len(rows)-1] = Row{}
				c.row, c.chosen = &rows[len(rows)-1], false
			}
			if c.chosen && m.mayBeDeleted(&c, votes) {
				c.chosen = false
			}
		}
		if c.row != nil || c.prefix != nil {
			list = append(list, c)
		}
	}
	return list
}

// mayBeDeleted reports whether members that have returned no row for c may have had a newer
// deletion. The argument votes is the number of members that have returned a row.
func (m *merger) mayBeDeleted(c *candidate, votes int) bool {
	current := c.row.State.Current
	if current == nil || m.omitting && !current.IsActive() {
		return false // The key is not listed in either case.
	}
	q := m.quorum(c.addr.Key)
	if m.omitting && c.prefix == nil && votes < q.R {
		m.extraReads++
		return true
	}
	if !rulesOutDeletion(q, votes) { // They may have dropped a tombstone; see doubt.go.
		m.doubts++
		return true
	}
	return m.omittingWitnesses && c.prefix != nil && current.IsActive() && votes < q.R
}

// loserTree finds the source with the smallest entry. It is a tournament tree of losers, so each
// step takes log2(sources) comparisons (Knuth, The Art of Computer Programming 3, 5.4.1).
type loserTree struct {
	heads  []head  // by source
	losers []int32 // loser at each tree node (the root is 1); index 0 is the winner
	skip   int     // length of the prefix that all names share
}

// head is a source's next entry, or nil if there is none. It also caches eight bytes of the entry's
// name, taken after the prefix that all names share. These bytes decide most comparisons, which
// avoids reading entries that are scattered in memory.
type head struct {
	e     *ScanEntry
	bytes uint64
}

func (t *loserTree) head(entries []ScanEntry) head {
	if len(entries) == 0 {
		return head{}
	}
	h := head{e: &entries[0]}
	name := entryName(h.e)
	if name = name[min(t.skip, len(name)):]; len(name) >= 8 {
		h.bytes = binary.BigEndian.Uint64(name)
	} else {
		var b [8]byte
		copy(b[:], name)
		h.bytes = binary.BigEndian.Uint64(b[:])
	}
	return h
}

// common returns the length of the prefix that all names share. Each source is sorted, so its first
// and last entries suffice.
func common(sources []scanSource) int {
	var first []byte
	n := -1
	for i := range sources {
		es := sources[i].entries
		if len(es) == 0 {
			continue
		}
		if n < 0 {
			first = entryName(&es[0])
			n = len(first)
		}
		for _, name := range [...][]byte{entryName(&es[0]), entryName(&es[len(es)-1])} {
			n = min(n, len(name))
			for n > 0 && !bytes.Equal(name[:n], first[:n]) {
				n--
			}
		}
	}
	return max(n, 0)
}

func (t *loserTree) begin(sources []scanSource) {
	n := len(sources)
	t.heads, t.losers, t.skip = make([]head, n), make([]int32, n), common(sources)
	winners := make([]int32, 2*n) // the leaves follow the inner nodes
	for i := range sources {
		t.heads[i] = t.head(sources[i].entries)
		winners[n+i] = int32(i)
	}
	for node := n - 1; node > 0; node-- {
		a, b := winners[2*node], winners[2*node+1]
		if t.beats(b, a) {
			a, b = b, a
		}
		winners[node], t.losers[node] = a, b
	}
	if n > 0 {
		t.losers[0] = winners[1]
	}
}

// winner returns the source with the least entry, and the entry; nil when there is none.
func (t *loserTree) winner() (source int, e *ScanEntry) {
	if len(t.losers) == 0 {
		return 0, nil
	}
	w := t.losers[0]
	return int(w), t.heads[w].e
}

// next advances the winning source and finds the new winner. The argument left holds that source's
// remaining entries.
func (t *loserTree) next(source int, left []ScanEntry) {
	t.heads[source] = t.head(left)
	w := int32(source)
	for node := (source + len(t.losers)) / 2; node > 0; node /= 2 {
		if l := t.losers[node]; t.beats(l, w) {
			t.losers[node], w = w, l
		}
	}
	t.losers[0] = w
}

func (t *loserTree) beats(a, b int32) bool {
	x, y := &t.heads[a], &t.heads[b]
	if x.e == nil || y.e == nil {
		return x.e != nil
	}
	if x.bytes != y.bytes {
		return x.bytes < y.bytes
	}
	return before(x.e, y.e)
}

// entryName returns an entry's sort key: its common prefix if it has one, and otherwise its key.
func entryName(e *ScanEntry) []byte {
	if e.Prefix != nil {
		return e.Prefix
	}
	return e.Address.Key
}

func compareEntries(a, b *ScanEntry) int {
	if c := bytes.Compare(entryName(a), entryName(b)); c != 0 {
		return c
	}
	if c := bytes.Compare(a.Address.Upload[:], b.Address.Upload[:]); c != 0 {
		return c
	}
	return cmp.Compare(a.Address.Part, b.Address.Part)
}

// place compares entries by name only, so two entries of one common prefix are equal.
func place(a, b *ScanEntry) int {
	if a.Prefix != nil && b.Prefix != nil {
		return bytes.Compare(a.Prefix, b.Prefix)
	}
	return compareEntries(a, b)
}

// before reports whether a sorts before b. It first compares the entries by name. Entries of the
// same common prefix are ordered by the key that each reports under the prefix.
func before(a, b *ScanEntry) bool {
	if c := place(a, b); c != 0 || a.Prefix == nil && b.Prefix == nil {
		return c < 0 // equal keys need no tie-break
	}
	return cmp.Or(bytes.Compare(a.Address.Key, b.Address.Key), compareEntries(a, b)) < 0
}

func sameAddress(a, b *Address) bool {
	return a.Kind == b.Kind && a.Bucket == b.Bucket && a.Upload == b.Upload && a.Part == b.Part && bytes.Equal(a.Key, b.Key)
}
