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
	number    uint64 // one more than the highest generation number known when this generation started
	startedAt int64  // start time in Unix nanoseconds
	tag       uint64 // random
}

// compare orders generations. Two generations have the same number if they were started on drives
// that were isolated from each other; the later one then wins.
func (g generationID) compare(other generationID) int {
	return cmp.Or(cmp.Compare(g.number, other.number), cmp.Compare(g.startedAt, other.startedAt), cmp.Compare(g.tag, other.tag))
}

// generation describes the generation that a state belongs to.
type generation struct {
	generationID
	initialIndex uint64       // applied index of its initial state
	parent       generationID // the most recent earlier generation that committed a change
	// parentApplied is the applied index that was inherited from that earlier generation.
	parentApplied uint64
}

// hasCommitted reports whether the state's generation (its Raft cluster) has committed a change. If
// not, the generation has never acknowledged a change, and may be left over from a crash that
// happened before enough of its voters were created.
func (s *State) hasCommitted() bool { return s.gen.number == 0 || s.Applied > s.gen.initialIndex }

// lastCommand returns the generation and index of the last command that the state includes.
func (s *State) lastCommand() (gen generationID, applied uint64) {
	if s.hasCommitted() {
		return s.gen.generationID, s.Applied
	}
	return s.gen.parent, s.gen.parentApplied
}

// newerThan reports whether s takes precedence over other. Normally the state of the later
// generation (Raft cluster) wins, because an operator started that generation in order to abandon
// the earlier one.
//
// The exception is a generation that has not committed a change yet (see hasCommitted). It is
// compared as if it were still the state that it started from. The previous generation therefore
// wins if it has committed changes beyond that state.
func (s *State) newerThan(other *State) bool {
	gen, index := s.lastCommand()
	otherGen, otherIndex := other.lastCommand()
	order := cmp.Or(
		gen.compare(otherGen),
		cmp.Compare(index, otherIndex),
		s.gen.compare(other.gen.generationID),
	)
	return order > 0
}

// nextGeneration returns the initial state of a new generation. It increments the index, so that
// indexes keep increasing within a process.
func (s *State) nextGeneration(id generationID) *State {
	next := *s
	next.Applied++
	next.gen = generation{generationID: id, initialIndex: next.Applied}
	next.gen.parent, next.gen.parentApplied = s.lastCommand()
	return &next
}

func appendGenerationID(b []byte, gen generationID) []byte {
	b = fields.AppendUint(b, 1, gen.number)
	b = fields.AppendUint(b, 2, uint64(gen.startedAt))
	return fields.AppendUint(b, 3, gen.tag)
}

func decodeGenerationID(b []byte) (gen generationID, err error) {
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			gen.number = f.integer
		case 2:
			gen.startedAt = int64(f.integer)
		case 3:
			gen.tag = f.integer
		default:
			return false, nil
		}
		return true, nil
	})
	return gen, err
}

func appendGeneration(b []byte, gen *generation) []byte {
	b = fields.AppendBytes(b, 1, appendGenerationID(nil, gen.generationID))
	b = fields.AppendUint(b, 2, gen.initialIndex)
	b = fields.AppendBytes(b, 3, appendGenerationID(nil, gen.parent))
	return fields.AppendUint(b, 4, gen.parentApplied)
}

func decodeGeneration(b []byte) (gen generation, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			gen.generationID, err = decodeGenerationID(f.bytes)
		case 2:
			gen.initialIndex = f.integer
		case 3:
			gen.parent, err = decodeGenerationID(f.bytes)
		case 4:
			gen.parentApplied = f.integer
		default:
			return false, nil
		}
		return true, err
	})
	if err == nil && gen.parent.number >= gen.number {
		err = errMalformed()
	}
	return gen, err
}

// setVoterRow writes the row that identifies a drive's voter. In the control plane's first
// generation (see generationID), the row holds only the voter ID, which is also the format of older
// builds. In later generations, the ID is followed by a zero byte and the generation.
func setVoterRow(batch *metadata.Batch, id raft.ServerID, gen generationID) {
	value := []byte(id)
	if gen != (generationID{}) {
		value = appendGenerationID(append(value, 0), gen)
	}
	setRow(batch, rowKey(rowVoter), value)
}

// readVoter returns the voter stored on a drive, or "" if there is none.
func readVoter(kv metadata.KV) (id raft.ServerID, gen generationID, err error) {
	value, err := getRow(kv, rowKey(rowVoter))
	if err != nil || value == nil {
		return "", gen, err
	}
	name, rest, _ := bytes.Cut(value, []byte{0})
	gen, err = decodeGenerationID(rest)
	return raft.ServerID(name), gen, err
}

// dropVoterRows adds the deletion of a voter's rows to batch.
func dropVoterRows(batch *metadata.Batch) {
	for _, kind := range []byte{rowLog, rowStable, rowSnapshot, rowVersion, rowVoter} {
		batch.DeleteRange(rowKey(kind), rowKey(kind+1))
	}
}

// replaceVoter deletes the rows of a drive's voter and stores a new voter ID.
func replaceVoter(kv metadata.KV, id raft.ServerID, gen generationID) error {
	var batch metadata.Batch
	dropVoterRows(&batch)
	setVoterRow(&batch, id, gen)
	return kv.Apply(&batch, true)
}

// dropVoter deletes the rows of a drive's voter.
func dropVoter(kv metadata.KV) error {
	var batch metadata.Batch
	dropVoterRows(&batch)
	return kv.Apply(&batch, true)
}

// writeInitialVoter writes the rows of a new voter that starts from state s with the Raft
// configuration conf. The voter has a snapshot instead of a log. It starts in the given Raft term
// and has not voted in that term.
func writeInitialVoter(batch *metadata.Batch, id raft.ServerID, s *State, term uint64, conf raft.Configuration) {
	dropVoterRows(batch)
	setVoterRow(batch, id, s.gen.generationID)
	body := s.encodeBase()
	writeAllDocuments(batch, s.documents)
	meta := raft.SnapshotMeta{
		Version:            raft.SnapshotVersionMax,
		ID:                 snapshotID(s.Applied, term),
		Index:              s.Applied,
		Term:               term,
		Configuration:      conf,
		ConfigurationIndex: s.Applied,
		Size:               int64(len(body)),
	}
	setRow(batch, rowKey(rowSnapshot, []byte(meta.ID)...), encodeSnapshot(&meta, body))
	setRow(batch, rowKey(rowStable, []byte(stableTerm)...), binary.BigEndian.AppendUint64(nil, term))
}

// belongsToGeneration reports whether a drive's voter belongs to generation gen (one Raft cluster;
// see generationID). It also returns true if the drive has no voter or the voter's row is
// unreadable.
func belongsToGeneration(kv metadata.KV, gen generationID) bool {
	id, stored, err := readVoter(kv)
	return err != nil || id == "" || stored == gen
}

// ErrNoRecoveryDrive means that this process cannot recover the control plane, because it has no
// drive for a new voter.
var ErrNoRecoveryDrive = errs.E("cluster.Recover", errs.Unavailable,
	"no online drive of this node can store the control plane; in a cluster, send the request to a node that has an online drive")
