package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/placement"
)

// ReplacePhase is the progress of a replacement.
type ReplacePhase uint8

// A replacement starts in the Membership phase, continues in the Shards phase, and then finishes.
const (
	Membership ReplacePhase = iota // Some partitions still contain the old drive.
	Shards                         // The new drive is a member everywhere and is receiving its shards.
)

// Replacement describes a new drive that takes over all partition slots of an old drive.
type Replacement struct {
	ID uint64 // starts at 1; never reused
	// Term is incremented each time a mover (the worker that carries out the replacement) takes
	// over. It is initially 0.
	Term  uint64
	Old   uint16 // number of the old drive, which is already retired
	New   uint16
	NewID [16]byte // ID of the new drive
	Path  string   // path of the new drive on its node
	Phase ReplacePhase
	Begun int64 // Unix nanoseconds
}

// Settings are the operator's settings for background work.
type Settings struct {
	HealPaused  bool
	ScrubPaused bool
	HealRate    uint64        // bytes per second; 0 means unlimited
	ScrubPeriod time.Duration // time to read every shard once; 0 means 30 days
	Window      string        // the daily maintenance window; empty if there is none
	// HealPausedAt is the start of the pause in Unix seconds, or 0. It requires upgrade.PauseTimes.
	HealPausedAt int64
}

// Replacements returns the replacements in progress, sorted by ID. The caller must not modify them.
func (s *State) Replacements() []Replacement { return s.replacements }

// Retired reports whether a drive is permanently out of use in all epochs. A retired number is
// never assigned to another drive.
func (s *State) Retired(num uint16) bool {
	_, ok := slices.BinarySearch(s.retired, num)
	return ok
}

// CreatorOf returns the replacement that created drive num, which is the newest one with that
// destination. Older replacements with the same destination have inherited the drive (see
// beginReplace). If the creator has finished, the result is the newest of those.
func CreatorOf(replacements []Replacement, num uint16) (Replacement, bool) {
	for _, r := range slices.Backward(replacements) {
		if r.New == num {
			return r, true
		}
	}
	return Replacement{}, false
}

// MayHaveServed reports whether the new drive num of a replacement may have been in service.
//
// It checks the term of only the replacement that created the drive. The terms of replacements that
// inherited the drive were raised before the drive existed. It also checks the layout, because
// those replacements or a plan can make the drive a member while its creator's term is still 0.
func MayHaveServed(layout *placement.Layout, replacements []Replacement, num uint16) bool {
	r, ok := CreatorOf(replacements, num)
	return !ok || r.Term > 0 || len(layout.PartitionsOf(num)) > 0 || len(layout.MovesFrom(num)) > 0
}

// Settings returns the operator's settings.
func (s *State) Settings() Settings { return s.settings }

// replacingError is an error of kind Exists that carries the conflicting replacement.
type replacingError struct{ replacement Replacement }

func (e *replacingError) Error() string { return e.Unwrap().Error() }
func (e *replacingError) Unwrap() error {
	return errs.E("cluster.BeginReplace", errs.Exists,
		fmt.Sprintf("drive %d is being replaced by drive %d already", e.replacement.Old, e.replacement.New))
}

// applyReplace applies the replacement and settings commands.
func (s *State) applyReplace(next *State, cmd *command) (any, error) {
	if cmd.op == opSetSettings {
		next.settings = cmd.settings
		return nil, nil
	}
	if cmd.op == opBeginReplace {
		return s.beginReplace(next, cmd)
	}

	i := slices.IndexFunc(s.replacements, func(r Replacement) bool { return r.ID == cmd.id })
	if i < 0 {
		wasAssigned := cmd.id > 0 && cmd.id <= s.lastReplacement
		if cmd.op == opFinishReplace && wasAssigned {
			return nil, nil // The replacement has finished; this is a retry after a lost response.
		}
		return nil, errs.E("cluster.apply", errs.NotFound, fmt.Sprintf("replacement %d does not exist", cmd.id))
	}

	r := s.replacements[i]
	if cmd.op != opTakeOver && cmd.term != r.Term {
		return nil, errs.E("cluster.apply", errs.Stale, fmt.Sprintf("another worker has taken over drive replacement %d; "+
			"the request is outdated (current term %d, request's term %d)", r.ID, r.Term, cmd.term))
	}

	switch cmd.op {
	case opTakeOver:
		r.Term++
	case opPublishSwap:
		layout, err := publishSwap(s.layout, &r, cmd.partitions)
		if err != nil {
			return nil, err
		}
		next.layout = layout // the commit point of a swap
		next.adjustPlanToSwap(s.layout, r.Old, r.New, cmd.partitions)
	case opFinishMembership:
		if _, ok := s.layout.Drive(r.Old); ok {
			layout, err := s.layout.WithoutLost(r.Old)
			if err != nil {
				return nil, err
			}
			next.layout = layout
		}
		r.Phase = Shards
	case opFinishReplace:
		if r.Phase != Shards {
			return nil, errs.E("cluster.apply", errs.Invalid,
				fmt.Sprintf("cannot finish the replacement: the old drive %d is still a member of some partitions", r.Old))
		}
		if !s.follows(noDrainedReplacements) && len(s.layout.MovesFrom(r.New)) > 0 {
			return nil, errs.E("cluster.apply", errs.Busy,
				fmt.Sprintf("cannot finish the replacement yet: other drives are rebuilding partitions that have left drive %d", r.New))
		}
		next.replacements = slices.Delete(slices.Clone(s.replacements), i, i+1)
		return r, nil
	}
	next.replacements = slices.Clone(s.replacements)
	next.replacements[i] = r
	return r, nil
}

// beginReplace retires a drive and assigns a number to its replacement. Repeating the command with
// the same new drive is safe.
//
// If the retired drive was itself the destination of an unfinished replacement, the new drive
// inherits that replacement, and takes the remaining slots directly.
func (s *State) beginReplace(next *State, cmd *command) (any, error) {
	reject := func(kind errs.Kind, format string, args ...any) (any, error) {
		return nil, errs.E("cluster.apply", kind, fmt.Sprintf(format, args...))
	}
	d := cmd.drive
	for _, r := range s.replacements {
		switch {
		case r.Old == cmd.oldDrive && r.NewID == d.ID:
			return r, nil
		case r.Old == cmd.oldDrive:
			return nil, &replacingError{r}
		}
	}

	if err := s.checkRetirementRevision(cmd); err != nil {
		return nil, err
	}

	old, ok := s.layout.Drive(cmd.oldDrive)
	switch {
	case !ok:
		return reject(errs.NotFound, "drive %d is not in the layout", cmd.oldDrive)
	case s.Retired(cmd.oldDrive):
		// The drive is not being replaced, or the loop above would have returned.
		return reject(errs.Invalid, "drive %d is retired", cmd.oldDrive)
	case d.Num != 0 || d.ID == [16]byte{}:
		return reject(errs.Invalid, "a new drive must have an ID, and must not have a drive number yet")
	case d.Node != [16]byte{} && d.Node != old.Node:
		return reject(errs.Invalid, "a replacement drive must be on the same node as the drive that it replaces")
	}
	if blocked := s.ChangesThatNeed(cmd.oldDrive); blocked > 0 {
		return reject(errs.Precondition,
			"cannot replace the drive yet: %d partitions are switching to new drives, and need drive %d to finish; "+
				"if the drive is dead, force-remove it instead with `ostraka admin drive drain %d --dead`", blocked, cmd.oldDrive, cmd.oldDrive)
	}

	d.Node = old.Node
	d.Zone = old.Zone
	d.Class = old.Class
	highest := s.highestDriveNum()
	if highest == math.MaxUint16 {
		return reject(errs.Invalid, "cannot add a drive: all drive numbers have been used")
	}
	d.Num = highest + 1
	layout, err := s.layout.WithDrive(d)
	if err != nil {
		return nil, err
	}
	next.layout = layout
	next.lastReplacement++
	next.retire(cmd.oldDrive)

	// The new drive inherits the replacements that were still giving slots to the old drive.
	next.replacements = slices.DeleteFunc(slices.Clone(s.replacements), func(r Replacement) bool {
		return r.New == cmd.oldDrive && r.Phase == Shards
	})
	for i := range next.replacements {
		if r := &next.replacements[i]; r.New == cmd.oldDrive {
			r.New = d.Num
			r.NewID = d.ID
			r.Path = cmd.path
			r.Term++ // A new term forces the worker that carries out the replacement to reload it.
		}
	}

	r := Replacement{
		ID:    next.lastReplacement,
		Old:   cmd.oldDrive,
		New:   d.Num,
		NewID: d.ID,
		Path:  cmd.path,
		Begun: cmd.time,
	}
	next.replacements = append(next.replacements, r)
	next.adjustPlanToReplacement(cmd.oldDrive, d.Num)
	return r, nil
}

// markUnfinishedRebuilds returns layout, which has just applied the given moves, with a mark on the
// slots that leave the new drive of an unfinished replacement. That drive has only some of their
// shards. The moves rebuild the others, and the replacement stays open until they have finished.
func (s *State) markUnfinishedRebuilds(layout *placement.Layout, moves []placement.Move) *placement.Layout {
	unfinished := slices.DeleteFunc(slices.Clone(moves), func(move placement.Move) bool {
		_, rebuilding := CreatorOf(s.replacements, move.From)
		return !rebuilding
	})
	if len(unfinished) == 0 || s.follows(noDrainedReplacements) {
		return layout
	}
	return layout.WithPartialSources(unfinished)
}

// ChangesThatNeed counts the started membership changes that cannot finish without a drive. They
// prevent its replacement, because only a forced removal can redirect a change to another slot (see
// State.redirectChange).
func (s *State) ChangesThatNeed(drive uint16) (n int) {
	isLost := func(num uint16) bool { return num == drive || s.Retired(num) }
	for partition, list := range s.startedMoves() {
		if s.layout.Group(partition).Position(drive) < 0 {
			continue
		}
		if redirect, canFinish := s.redirectChange(list, isLost); redirect != nil || !canFinish {
			n++
		}
	}
	return n
}

// publishSwap returns the layout in which the new drive of r replaces the old one in partitions. It
// skips partitions that are already swapped, so that retries are safe.
func publishSwap(layout *placement.Layout, r *Replacement, partitions []uint32) (*placement.Layout, error) {
	var remaining []uint32
	for _, partition := range partitions {
		if partition >= layout.Partitions() || layout.Group(partition).Position(r.New) < 0 {
			remaining = append(remaining, partition) // Swap rejects partitions that do not exist.
		}
	}
	if len(remaining) == 0 {
		return layout, nil
	}
	return layout.Swap(r.Old, r.New, remaining)
}

// replacementOf converts the result of a command that returns a replacement.
func replacementOf(result any, err error) (Replacement, error) {
	if err != nil {
		return Replacement{}, err
	}
	r, _ := result.(Replacement)
	return r, nil
}

// BeginReplace retires the old drive, assigns a number to d, and adds d to the layout as the
// replacement drive. If the old drive hosts a voter, the voter is moved first, so that the drive
// can be closed.
//
// A repeated call with the same d.ID returns the same result. While the replacement is in progress,
// a call with a different ID returns the existing replacement and an error of kind Exists. The
// error is of kind NotFound if the old drive is not in the layout, and Invalid if d is not
// suitable. See also WithSafetyCheck.
func (c *Control) BeginReplace(ctx context.Context, old uint16, d placement.Drive, path string) (Replacement, error) {
	const op = "cluster.BeginReplace"
	if len(path) > maxPath {
		return Replacement{}, errs.E(op, errs.Invalid, "the path is too long")
	}
	if err := c.evacuate(ctx, old); err != nil {
		return Replacement{}, errs.Wrap(op, err)
	}
	cmd := &command{
		op:       opBeginReplace,
		epoch:    expectedRetirementRevision(ctx),
		oldDrive: old,
		drive:    d,
		path:     path,
		time:     time.Now().UnixNano(),
	}
	r, err := replacementOf(c.submit(ctx, cmd))
	if e, ok := errors.AsType[*replacingError](err); ok {
		return e.replacement, err
	}
	return r, err
}

// TakeOver makes the caller the worker that carries out a replacement, by starting the
// replacement's next term. Commands from workers of earlier terms are then rejected.
func (c *Control) TakeOver(ctx context.Context, id uint64) (Replacement, error) {
	return replacementOf(c.submit(ctx, &command{op: opTakeOver, id: id}))
}

// PublishSwap replaces the old drive with the new one in the next epoch of the given partitions.
// The error is of kind Stale if another worker has taken the replacement over since the given term.
// It is NotFound if the replacement has finished, and Invalid if a partition contains neither
// drive.
func (c *Control) PublishSwap(ctx context.Context, id, term uint64, partitions []uint32) error {
	cmd := &command{op: opPublishSwap, id: id, term: term, partitions: partitions}
	cmd.move.recordsJoins = c.Supports(upgrade.JoinEpochs)
	_, err := c.submit(ctx, cmd)
	return err
}

// FinishMembership removes the old drive from the layout once no partition contains it.
func (c *Control) FinishMembership(ctx context.Context, id, term uint64) error {
	_, err := c.submit(ctx, &command{op: opFinishMembership, id: id, term: term})
	return err
}

// FinishReplace completes a replacement. The caller must have verified that the new drive holds all
// of its data. The error is of kind Busy while slots that a plan has taken from that drive are
// moving.
func (c *Control) FinishReplace(ctx context.Context, id, term uint64) error {
	_, err := c.submit(ctx, &command{op: opFinishReplace, id: id, term: term})
	return err
}

// SetSettings stores the operator's settings.
func (c *Control) SetSettings(ctx context.Context, settings Settings) error {
	if settings.ScrubPeriod < 0 {
		return errs.E("cluster.SetSettings", errs.Invalid, "the scrub period must not be negative")
	}
	_, err := c.submit(ctx, &command{op: opSetSettings, settings: settings})
	return err
}

func appendReplacement(b []byte, r *Replacement) []byte {
	b = fields.AppendUint(b, 1, r.ID)
	b = fields.AppendUint(b, 2, r.Term)
	b = fields.AppendUint(b, 3, uint64(r.Old))
	b = fields.AppendUint(b, 4, uint64(r.New))
	b = fields.AppendBytes(b, 5, r.NewID[:])
	b = fields.AppendString(b, 6, r.Path)
	b = fields.AppendUint(b, 7, uint64(r.Phase))
	return fields.AppendUint(b, 8, uint64(r.Begun))
}

func decodeReplacement(b []byte) (r Replacement, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			r.ID = f.integer
		case 2:
			r.Term = f.integer
		case 3:
			r.Old, err = decodeDriveNum(f.integer)
		case 4:
			r.New, err = decodeDriveNum(f.integer)
		case 5:
			err = decodeFixed(r.NewID[:], f.bytes)
		case 6:
			r.Path = string(f.bytes)
		case 7:
			r.Phase = ReplacePhase(f.integer)
			if f.integer > uint64(Shards) {
				err = errMalformed()
			}
		case 8:
			r.Begun = int64(f.integer)
		default:
			return false, nil
		}
		return true, err
	})
	return r, err
}

func appendSettings(b []byte, settings *Settings) []byte {
	b = fields.AppendBool(b, 1, settings.HealPaused)
	b = fields.AppendBool(b, 2, settings.ScrubPaused)
	b = fields.AppendUint(b, 3, settings.HealRate)
	b = fields.AppendUint(b, 4, uint64(settings.ScrubPeriod))
	b = fields.AppendString(b, 5, settings.Window)
	return fields.AppendUint(b, 6, uint64(settings.HealPausedAt))
}

func decodeSettings(b []byte) (settings Settings, err error) {
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			settings.HealPaused = f.integer != 0
		case 2:
			settings.ScrubPaused = f.integer != 0
		case 3:
			settings.HealRate = f.integer
		case 4:
			settings.ScrubPeriod = time.Duration(f.integer)
			if settings.ScrubPeriod < 0 {
				return true, errMalformed()
			}
		case 5:
			settings.Window = string(f.bytes)
		case 6:
			settings.HealPausedAt = int64(f.integer)
		default:
			return false, nil
		}
		return true, nil
	})
	return settings, err
}

func appendDrive(b []byte, d *placement.Drive) []byte {
	b = fields.AppendUint(b, 1, uint64(d.Num))
	b = fields.AppendBytes(b, 2, d.ID[:])
	b = fields.AppendBytes(b, 3, d.Node[:])
	b = fields.AppendString(b, 4, d.Zone)
	b = fields.AppendUint(b, 5, d.Capacity)
	return fields.AppendString(b, 6, d.Class)
}

func decodeDrive(b []byte) (d placement.Drive, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			d.Num, err = decodeDriveNum(f.integer)
		case 2:
			err = decodeFixed(d.ID[:], f.bytes)
		case 3:
			err = decodeFixed(d.Node[:], f.bytes)
		case 4:
			d.Zone = string(f.bytes)
		case 5:
			d.Capacity = f.integer
		case 6:
			d.Class = string(f.bytes)
		default:
			return false, nil
		}
		return true, err
	})
	return d, err
}
