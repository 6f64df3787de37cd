package cluster

import (
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// This file encodes and decodes plans and the commands that change them.

// appendMoves appends moves as varints: partition, position, from, to.
func appendMoves(b []byte, list []placement.Move) []byte {
	for _, move := range list {
		b = protowire.AppendVarint(b, uint64(move.Partition))
		b = protowire.AppendVarint(b, uint64(move.Position))
		b = protowire.AppendVarint(b, uint64(move.From))
		b = protowire.AppendVarint(b, uint64(move.To))
	}
	return b
}

// maxMoves limits the moves in one plan to the number of slots in the largest layout with the
// widest profile.
const maxMoves = 1 << (placement.MaxBits + 5)

// decodeMoves decodes the output of appendMoves, which has four numbers per move.
func decodeMoves(b []byte) (list []placement.Move, err error) {
	numbers, err := decodeNumbers[uint64](b, 4*maxMoves, math.MaxUint64)
	if err != nil || len(numbers)%4 != 0 {
		return nil, errMalformed()
	}
	for ; len(numbers) > 0; numbers = numbers[4:] {
		move, err := moveOf(numbers)
		if err != nil {
			return nil, err
		}
		list = append(list, move)
	}
	return list, nil
}

// moveOf converts the first four numbers to a move, in the order of appendMoves.
func moveOf(numbers []uint64) (placement.Move, error) {
	partition := numbers[0]
	position := numbers[1]
	from := numbers[2]
	to := numbers[3]
	isValidSlot := partition < 1<<placement.MaxBits && position <= math.MaxUint8
	areValidDrives := from <= math.MaxUint16 && to <= math.MaxUint16
	if !isValidSlot || !areValidDrives {
		return placement.Move{}, errMalformed()
	}
	return placement.Move{
		Partition: uint32(partition),
		Position:  int(position),
		From:      uint16(from),
		To:        uint16(to),
	}, nil
}

// append appends the fields 40 to 45 of a command.
func (m *moveCommand) append(b []byte) []byte {
	b = fields.AppendUint(b, 40, m.layout)
	b = fields.AppendBytes(b, 41, appendMoves(nil, m.moves))
	b = fields.AppendBytes(b, 42, appendNumbers(nil, m.spreads))
	b = fields.AppendBytes(b, 43, appendNumbers(nil, m.leaving))
	var fences []byte
	for _, fence := range m.fences {
		fences = protowire.AppendVarint(fences, fence.Bucket)
		fences = protowire.AppendVarint(fences, fence.Epoch)
	}
	b = fields.AppendBytes(b, 44, fences)
	b = fields.AppendBytes(b, 45, appendProfiles(nil, m.profile))
	return fields.AppendBool(b, 46, m.recordsJoins)
}

// decodeField decodes one of the fields that append writes.
func (m *moveCommand) decodeField(f field) (known bool, err error) {
	switch f.num {
	case 40:
		m.layout = f.integer
	case 41:
		m.moves, err = decodeMoves(f.bytes)
	case 42:
		m.spreads, err = decodeNumbers[uint32](f.bytes, maxMoves, math.MaxUint8)
	case 43:
		m.leaving, err = decodeNumbers[uint16](f.bytes, placement.MaxDrives, math.MaxUint16)
	case 44:
		numbers, decodeErr := decodeNumbers[uint64](f.bytes, maxFenceNumbers, math.MaxUint64)
		if decodeErr != nil || len(numbers)%2 != 0 {
			return true, errMalformed()
		}
		for ; len(numbers) > 0; numbers = numbers[2:] {
			m.fences = append(m.fences, metadata.Fence{Bucket: numbers[0], Epoch: numbers[1]})
		}
	case 45:
		m.profile, err = decodeProfiles(f.bytes)
	case 46:
		m.recordsJoins = f.integer != 0
	default:
		return false, nil
	}
	return true, err
}

// append appends fields 40 to 42 of a state. It appends nothing if there has never been a plan.
func (m *planState) append(b []byte) []byte {
	if m.plan != nil {
		b = fields.AppendBytes(b, 40, appendPlan(nil, m.plan))
	}
	for _, r := range m.ended {
		b = fields.AppendBytes(b, 41, appendPlanRecord(nil, r))
	}
	for _, id := range m.abandoned {
		b = fields.AppendUint(b, 42, id)
	}
	return b
}

func appendPlan(b []byte, plan *MovePlan) []byte {
	b = fields.AppendUint(b, 1, plan.ID)
	b = fields.AppendUint(b, 2, plan.Term)
	b = fields.AppendUint(b, 3, plan.Layout)
	b = fields.AppendUint(b, 4, uint64(plan.Begun))
	b = fields.AppendUint(b, 5, uint64(plan.Total))
	b = fields.AppendUint(b, 6, uint64(plan.Done))
	b = fields.AppendBool(b, 7, plan.Reverted)
	var list []byte
	for _, move := range plan.Moves {
		list = appendMoves(list, []placement.Move{move.Move})
		list = protowire.AppendVarint(list, uint64(move.State))
		list = protowire.AppendVarint(list, move.At)
	}
	b = fields.AppendBytes(b, 8, list)
	return fields.AppendBytes(b, 9, appendNumbers(nil, plan.Leaving))
}

func appendPlanRecord(b []byte, r PlanRecord) []byte {
	b = fields.AppendUint(b, 1, r.ID)
	b = fields.AppendUint(b, 2, r.Layout)
	b = fields.AppendUint(b, 3, uint64(r.Begun))
	b = fields.AppendUint(b, 4, uint64(r.Done))
	return fields.AppendBool(b, 5, r.Reverted)
}

// decodeField decodes one of the fields that append writes.
func (m *planState) decodeField(f field) (known bool, err error) {
	switch f.num {
	case 40:
		m.plan, err = decodePlan(f.bytes)
	case 41:
		var r PlanRecord
		err = eachField(f.bytes, func(f field) (bool, error) {
			switch f.num {
			case 1:
				r.ID = f.integer
			case 2:
				r.Layout = f.integer
			case 3:
				r.Begun = int64(f.integer)
			case 4:
				r.Done = int(f.integer)
			case 5:
				r.Reverted = f.integer != 0
			default:
				return false, nil
			}
			return true, nil
		})
		if len(m.ended) == maxPlanRecords || r.ID == 0 {
			err = errMalformed()
		}
		m.ended = append(m.ended, r)
	case 42:
		m.abandoned = append(m.abandoned, f.integer)
	default:
		return false, nil
	}
	return true, err
}

func decodePlan(b []byte) (*MovePlan, error) {
	plan := new(MovePlan)
	err := eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			plan.ID = f.integer
		case 2:
			plan.Term = f.integer
		case 3:
			plan.Layout = f.integer
		case 4:
			plan.Begun = int64(f.integer)
		case 5:
			plan.Total = int(f.integer)
		case 6:
			plan.Done = int(f.integer)
		case 7:
			plan.Reverted = f.integer != 0
		case 8:
			plan.Moves, err = decodePlannedMoves(f.bytes)
		case 9:
			plan.Leaving, err = decodeNumbers[uint16](f.bytes, placement.MaxDrives, math.MaxUint16)
		default:
			return false, nil
		}
		return true, err
	})
	isEmpty := len(plan.Moves) == 0 && len(plan.Leaving) == 0
	if err == nil && (plan.ID == 0 || !slices.IsSorted(plan.Leaving) || isEmpty) {
		err = errMalformed()
	}
	return plan, err
}

// decodePlannedMoves decodes six numbers per move: the four of appendMoves, then its State and At.
func decodePlannedMoves(b []byte) (list []placement.PlannedMove, err error) {
	numbers, err := decodeNumbers[uint64](b, 6*maxMoves, math.MaxUint64)
	if err != nil || len(numbers)%6 != 0 {
		return nil, errMalformed()
	}
	for ; len(numbers) > 0; numbers = numbers[6:] {
		move, err := moveOf(numbers)
		if err != nil || numbers[4] > uint64(placement.MovePublished) {
			return nil, errMalformed()
		}
		list = append(list, placement.PlannedMove{Move: move, State: placement.MoveState(numbers[4]), At: numbers[5]})
	}
	return list, nil
}

// appendProfiles appends the data and parity shard counts of both profiles, or nothing if p is
// zero.
func appendProfiles(b []byte, p placement.Profiles) []byte {
	if p == (placement.Profiles{}) {
		return b
	}
	return append(b, p.Standard.Data, p.Standard.Parity, p.Reduced.Data, p.Reduced.Parity)
}

func decodeProfiles(b []byte) (p placement.Profiles, err error) {
	if len(b) != 4 {
		return p, errMalformed()
	}
	p.Standard = erasure.Profile{Data: b[0], Parity: b[1]}
	p.Reduced = erasure.Profile{Data: b[2], Parity: b[3]}
	return p, nil
}
