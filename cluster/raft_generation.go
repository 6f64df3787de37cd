package cluster

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
)

// generationID identifies a generation of the control plane. A generation is one Raft cluster: an
// initial set of voters, the voters that joined them later, and the log that they committed. The
// first generation is the zero value, and each Recover starts a new one.
type generationID struct {
	number uint64 // one more than the highest generation number known when this generation started
	at     int64  // start time in Unix nanoseconds
	tag    uint64 // random
}

// compare orders generations. Two generations have the same number if they were started on drives
// that were isolated from each other; the later one then wins.
func (g generationID) compare(o generationID) int {
	return cmp.Or(cmp.Compare(g.number, o.number), cmp.Compare(g.at, o.at), cmp.Compare(g.tag, o.tag))
}

// generation describes the generation that a state belongs to.
type generation struct {
	generationID
	began uint64       // applied index of its initial state
	from  generationID // from is the most recent earlier generation that committed a change.
	// fromApplied is the applied index that was inherited from that earlier generation.
	fromApplied uint64
}

// hasCommitted reports whether the state's generation (its Raft cluster) has committed a change. An
// unproven generation has never acknowledged a change. It may be left over from a crash that
// happened before enough of its voters were created.
func (s *State) hasCommitted() bool { return s.gen.number == 0 || s.Applied > s.gen.began }

// content returns the generation and index of the last command that the state includes.
func (s *State) content() (of generationID, applied uint64) {
	if s.hasCommitted() {
		return s.gen.generationID, s.Applied
	}
	return s.gen.from, s.gen.fromApplied
}

// newerThan reports whether s takes precedence over o. Normally the state of the later generation
// (Raft cluster) wins, because an operator started that generation in order to abandon the earlier
// one.
//
// The exception is a generation that has not committed a change yet (see proven). It is compared as
// if it were still the state that it started from. The previous generation therefore wins if it has
// committed changes beyond that state.
func (s *State) newerThan(o *State) bool {
	a, n := s.content()
	b, m := o.content()
	return cmp.Or(a.compare(b), cmp.Compare(n, m), s.gen.compare(o.gen.generationID)) > 0
}

// nextGeneration returns the initial state of a new generation. It increments the index, so that
// indexes keep increasing within a process.
func (s *State) nextGeneration(id generationID) *State {
	next := *s
	next.Applied++
	next.gen = generation{generationID: id, began: next.Applied}
	next.gen.from, next.gen.fromApplied = s.content()
	return &next
}

func appendGenerationID(b []byte, g generationID) []byte {
	b = fields.AppendUint(b, 1, g.number)
	b = fields.AppendUint(b, 2, uint64(g.at))
	return fields.AppendUint(b, 3, g.tag)
}

func decodeGenerationID(b []byte) (g generationID, err error) {
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			g.number = f.u
		case 2:
			g.at = int64(f.u)
		case 3:
			g.tag = f.u
		default:
			return false, nil
		}
		return true, nil
	})
	return g, err
}

func appendGeneration(b []byte, g *generation) []byte {
	b = fields.AppendBytes(b, 1, appendGenerationID(nil, g.generationID))
	b = fields.AppendUint(b, 2, g.began)
	b = fields.AppendBytes(b, 3, appendGenerationID(nil, g.from))
	return fields.AppendUint(b, 4, g.fromApplied)
}

func decodeGeneration(b []byte) (g generation, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			g.generationID, err = decodeGenerationID(f.bytes)
		case 2:
			g.began = f.u
		case 3:
			g.from, err = decodeGenerationID(f.bytes)
		case 4:
			g.fromApplied = f.u
		default:
			return false, nil
		}
		return true, err
	})
	if err == nil && g.from.number >= g.number {
		err = errMalformed()
	}
	return g, err
}

// voterRow writes the row that identifies a drive's voter. In the control plane's first generation
// (see generationID), the row holds only the voter ID, which is also the format of older builds. In
// later generations, the ID is followed by a zero byte and the generation.

func voterRow(b *metadata.Batch, id raft.ServerID, g generationID) {
	v := []byte(id)
	if g != (generationID{}) {
		v = appendGenerationID(append(v, 0), g)
	}
	key := rowKey(rowVoter)
	b.Set(key, withSum(key, v))
}

// readVoter returns the voter stored on a drive, or "" if there is none.
func readVoter(kv metadata.KV) (id raft.ServerID, g generationID, err error) {
	v, err := get(kv, rowKey(rowVoter))
	if err != nil || v == nil {
		return "", g, err
	}
	name, rest, _ := bytes.Cut(v, []byte{0})
	g, err = decodeGenerationID(rest)
	return raft.ServerID(name), g, err
}

// dropRows adds the deletion of a voter's rows to b.
func dropRows(b *metadata.Batch) {
	for _, kind := range []byte{rowLog, rowStable, rowSnapshot, rowVersion, rowVoter} {
		b.DeleteRange(rowKey(kind), rowKey(kind+1))
	}
}

// replaceVoter deletes the rows of a drive's voter and stores a new voter ID.
func replaceVoter(kv metadata.KV, id raft.ServerID, g generationID) error {
	var b metadata.Batch
	dropRows(&b)
	voterRow(&b, id, g)
	return kv.Apply(&b, true)
}

// dropVoter deletes the rows of a drive's voter.
func dropVoter(kv metadata.KV) error {
	var b metadata.Batch
	dropRows(&b)
	return kv.Apply(&b, true)
}

// writeInitialVoter writes the rows of a new voter that starts from state s with the Raft
// configuration conf. The voter has a snapshot instead of a log. It starts in the given Raft term
// and has not voted in that term.
func writeInitialVoter(b *metadata.Batch, id raft.ServerID, s *State, term uint64, conf raft.Configuration) {
	dropRows(b)
	voterRow(b, id, s.gen.generationID)
	body := s.encodeBase()
	writeAllDocuments(b, s.documents)
	m := raft.SnapshotMeta{Version: raft.SnapshotVersionMax, ID: snapshotID(s.Applied, term), Index: s.Applied, Term: term,
		Configuration: conf, ConfigurationIndex: s.Applied, Size: int64(len(body))}
	key := rowKey(rowSnapshot, []byte(m.ID)...)
	b.Set(key, withSum(key, encodeSnapshot(&m, body)))
	key = rowKey(rowStable, []byte(stableTerm)...)
	b.Set(key, withSum(key, binary.BigEndian.AppendUint64(nil, term)))
}

// belongsToGeneration reports whether a drive's voter belongs to generation g (one Raft cluster;
// see generationID). It also returns true if the drive has no voter or the voter's row is
// unreadable.
func belongsToGeneration(kv metadata.KV, g generationID) bool {
	id, of, err := readVoter(kv)
	return err != nil || id == "" || of == g
}

// ErrNoRecoveryDrive means that this process cannot recover the control plane, because it has no drive
// for a new voter.
var ErrNoRecoveryDrive = errs.E("cluster.Recover", errs.Unavailable,
	"no online drive of this node can store the control plane; in a cluster, send the request to a node that has an online drive")
