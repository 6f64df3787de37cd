package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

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
}

// Replacements returns the replacements in progress, sorted by ID. The caller must not modify them.
func (s *State) Replacements() []Replacement { return s.replacements }

// Retired reports whether a drive is permanently out of use in all epochs. A retired number is
// never assigned to another drive.
func (s *State) Retired(num uint16) bool {
	_, ok := slices.BinarySearch(s.retired, num)
	return ok
}

// CreatorOf returns the replacement that created drive num. Older replacements have inherited
// the drive. If that replacement has finished, the result is the newest of the others.
func CreatorOf(replacements []Replacement, num uint16) (Replacement, bool) {
	for _, r := range slices.Backward(replacements) {
		if r.New == num {
			return r, true
		}
	}
	return Replacement{}, false
}

// MayHaveServed reports whether the new drive num of a replacement may have been in service. The
// terms of the replacements that inherited the drive prove nothing, because they were raised before
// it existed. However, they and a plan can make it a member while its own replacement has no term.
func MayHaveServed(l *placement.Layout, replacements []Replacement, num uint16) bool {
	r, ok := CreatorOf(replacements, num)
	return !ok || r.Term > 0 || len(l.PartitionsOf(num)) > 0 || len(l.MovesFrom(num)) > 0
}

// Settings returns the operator's settings.
func (s *State) Settings() Settings { return s.settings }

// replacingError is an error of kind Exists that carries the conflicting replacement.
type replacingError struct{ r Replacement }

func (e *replacingError) Error() string { return e.Unwrap().Error() }
func (e *replacingError) Unwrap() error {
	return errs.E("cluster.BeginReplace", errs.Exists, fmt.Sprintf("drive %d is being replaced by drive %d already", e.r.Old, e.r.New))
}

// applyReplace applies the replacement and settings commands.
func (s *State) applyReplace(next *State, c *command) (any, error) {
	if c.op == opSetSettings {
		next.settings = c.settings
		return nil, nil
	}
	if c.op == opBeginReplace {
		return s.beginReplace(next, c)
	}
	i := slices.IndexFunc(s.replacements, func(r Replacement) bool { return r.ID == c.id })
	if i < 0 {
		if c.op == opFinishReplace && c.id > 0 && c.id <= s.lastReplacement {
			return nil, nil // The replacement has finished; this is a retry after a lost response.
		}
		return nil, errs.E("cluster.apply", errs.NotFound, fmt.Sprintf("replacement %d does not exist", c.id))
	}
	r := s.replacements[i]
	if c.op != opTakeOver && c.term != r.Term {
		return nil, errs.E("cluster.apply", errs.Stale, fmt.Sprintf("another worker has taken over drive replacement %d; the request is outdated (current term %d, request's term %d)", r.ID, r.Term, c.term))
	}
	switch c.op {
	case opTakeOver:
		r.Term++
	case opPublishSwap:
		l, err := publishSwap(s.layout, &r, c.partitions)
		if err != nil {
			return nil, err
		}
		next.layout = l // the commit point of a swap
		next.planSwapped(s.layout, r.Old, r.New, c.partitions)
	case opFinishMembership:
		if _, ok := s.layout.Drive(r.Old); ok {
			l, err := s.layout.WithoutLost(r.Old)
			if err != nil {
				return nil, err
			}
			next.layout = l
		}
		r.Phase = Shards
	case opFinishReplace:
		if r.Phase != Shards {
			return nil, errs.E("cluster.apply", errs.Invalid, fmt.Sprintf("cannot finish the replacement: the old drive %d is still a member of some partitions", r.Old))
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
func (s *State) beginReplace(next *State, c *command) (any, error) {
	reject := func(k errs.Kind, format string, args ...any) (any, error) {
		return nil, errs.E("cluster.apply", k, fmt.Sprintf(format, args...))
	}
	d := c.drive
	for _, r := range s.replacements {
		switch {
		case r.Old == c.old && r.NewID == d.ID:
			return r, nil
		case r.Old == c.old:
			return nil, &replacingError{r}
		}
	}
	old, ok := s.layout.Drive(c.old)
	switch {
	case !ok:
		return reject(errs.NotFound, "drive %d is not in the layout", c.old)
	case s.Retired(c.old):
		// The drive is not being replaced, or the loop above would have returned.
		return reject(errs.Invalid, "drive %d is retired", c.old)
	case d.Num != 0 || d.ID == [16]byte{}:
		return reject(errs.Invalid, "a new drive must have an ID, and must not have a drive number yet")
	case d.Node != [16]byte{} && d.Node != old.Node:
		return reject(errs.Invalid, "a replacement drive must be on the same node as the drive that it replaces")
	}
	if blocked := s.ChangesThatNeed(c.old); blocked > 0 {
		return reject(errs.Precondition, "cannot replace the drive yet: %d partitions are switching to new drives, and need drive %d to finish; "+
			"if the drive is dead, force-remove it instead with `ostraka admin drive drain %d --dead`", blocked, c.old, c.old)
	}
	d.Node, d.Zone, d.Class = old.Node, old.Zone, old.Class
	top := s.topDrive()
	if top == ^uint16(0) {
		return reject(errs.Invalid, "cannot add a drive: all drive numbers have been used")
	}
	d.Num = top + 1
	l, err := s.layout.WithDrive(d)
	if err != nil {
		return nil, err
	}
	next.layout = l
	next.lastReplacement++
	at, _ := slices.BinarySearch(s.retired, c.old)
	next.retired = slices.Insert(slices.Clone(s.retired), at, c.old)
	next.replacements = slices.DeleteFunc(slices.Clone(s.replacements), func(r Replacement) bool {
		return r.New == c.old && r.Phase == Shards
	})
	for i := range next.replacements {
		if r := &next.replacements[i]; r.New == c.old {
			r.New, r.NewID, r.Path = d.Num, d.ID, c.path
			r.Term++ // A new term forces the worker that carries out the replacement to reload it.
		}
	}
	r := Replacement{ID: next.lastReplacement, Old: c.old, New: d.Num, NewID: d.ID, Path: c.path, Begun: c.time}
	next.replacements = append(next.replacements, r)
	next.planReplaced(c.old, d.Num)
	return r, nil
}

// ChangesThatNeed counts the started membership changes that cannot finish without a drive. They
// prevent its replacement, because only a forced removal can redirect a change to another slot (see
// State.redirectChange).
func (s *State) ChangesThatNeed(drive uint16) (n int) {
	lost := func(num uint16) bool { return num == drive || s.Retired(num) }
	for partition, list := range s.startedMoves() {
		if s.layout.Group(partition).Position(drive) < 0 {
			continue
		}
		if to, ends := s.redirectChange(list, lost); to != nil || !ends {
			n++
		}
	}
	return n
}

// publishSwap returns the layout in which the new drive of r replaces the old one in partitions. It
// skips partitions that are already swapped, so that retries are safe.
func publishSwap(l *placement.Layout, r *Replacement, partitions []uint32) (*placement.Layout, error) {
	var todo []uint32
	for _, p := range partitions {
		if p >= l.Partitions() || l.Group(p).Position(r.New) < 0 {
			todo = append(todo, p) // Swap rejects partitions that do not exist.
		}
	}
	if len(todo) == 0 {
		return l, nil
	}
	return l.Swap(r.Old, r.New, todo)
}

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
// suitable.
func (k *Control) BeginReplace(ctx context.Context, old uint16, d placement.Drive, path string) (Replacement, error) {
	const op = "cluster.BeginReplace"
	if len(path) > maxPath {
		return Replacement{}, errs.E(op, errs.Invalid, "the path is too long")
	}
	if err := k.evacuate(ctx, old); err != nil {
		return Replacement{}, errs.Wrap(op, err)
	}
	c := &command{op: opBeginReplace, old: old, drive: d, path: path, time: time.Now().UnixNano()}
	r, err := replacementOf(k.change(ctx, c))
	if e, ok := errors.AsType[*replacingError](err); ok {
		return e.r, err
	}
	return r, err
}

// TakeOver makes the caller the worker that carries out a replacement, by starting the
// replacement's next term. Commands from workers of earlier terms are then rejected.
func (k *Control) TakeOver(ctx context.Context, id uint64) (Replacement, error) {
	return replacementOf(k.change(ctx, &command{op: opTakeOver, id: id}))
}

// PublishSwap replaces the old drive with the new one in the next epoch of the given partitions.
// The error is of kind Stale if another worker has taken the replacement over since the given term.
// It is NotFound if the replacement has finished, and Invalid if a partition contains neither
// drive.
func (k *Control) PublishSwap(ctx context.Context, id, term uint64, partitions []uint32) error {
	_, err := k.change(ctx, &command{op: opPublishSwap, id: id, term: term, partitions: partitions})
	return err
}

// FinishMembership removes the old drive from the layout once no partition contains it.
func (k *Control) FinishMembership(ctx context.Context, id, term uint64) error {
	_, err := k.change(ctx, &command{op: opFinishMembership, id: id, term: term})
	return err
}

// FinishReplace completes a replacement. The caller must have verified that the new drive holds all
// of its data.
func (k *Control) FinishReplace(ctx context.Context, id, term uint64) error {
	_, err := k.change(ctx, &command{op: opFinishReplace, id: id, term: term})
	return err
}

// SetSettings stores the operator's settings.
func (k *Control) SetSettings(ctx context.Context, x Settings) error {
	if x.ScrubPeriod < 0 {
		return errs.E("cluster.SetSettings", errs.Invalid, "the scrub period must not be negative")
	}
	if x.Window != "" && !k.State().Supports(upgrade.MaintenanceWindow) {
		return upgrade.MaintenanceWindow.NotFinalized("cluster.SetSettings", errs.Precondition)
	}
	_, err := k.change(ctx, &command{op: opSetSettings, settings: x})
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
			r.ID = f.u
		case 2:
			r.Term = f.u
		case 3:
			r.Old, err = driveNum(f.u)
		case 4:
			r.New, err = driveNum(f.u)
		case 5:
			err = fixed(r.NewID[:], f.bytes)
		case 6:
			r.Path = string(f.bytes)
		case 7:
			if r.Phase = ReplacePhase(f.u); f.u > uint64(Shards) {
				err = errMalformed()
			}
		case 8:
			r.Begun = int64(f.u)
		default:
			return false, nil
		}
		return true, err
	})
	return r, err
}

func appendSettings(b []byte, x *Settings) []byte {
	b = fields.AppendBool(b, 1, x.HealPaused)
	b = fields.AppendBool(b, 2, x.ScrubPaused)
	b = fields.AppendUint(b, 3, x.HealRate)
	b = fields.AppendUint(b, 4, uint64(x.ScrubPeriod))
	return fields.AppendString(b, 5, x.Window)
}

func decodeSettings(b []byte) (x Settings, err error) {
	err = eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			x.HealPaused = f.u != 0
		case 2:
			x.ScrubPaused = f.u != 0
		case 3:
			x.HealRate = f.u
		case 4:
			if x.ScrubPeriod = time.Duration(f.u); x.ScrubPeriod < 0 {
				return true, errMalformed()
			}
		case 5:
			x.Window = string(f.bytes)
		default:
			return false, nil
		}
		return true, nil
	})
	return x, err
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
			d.Num, err = driveNum(f.u)
		case 2:
			err = fixed(d.ID[:], f.bytes)
		case 3:
			err = fixed(d.Node[:], f.bytes)
		case 4:
			d.Zone = string(f.bytes)
		case 5:
			d.Capacity = f.u
		case 6:
			d.Class = string(f.bytes)
		default:
			return false, nil
		}
		return true, err
	})
	return d, err
}

// appendNumbers appends list as consecutive varints.
func appendNumbers[T uint16 | uint32](b []byte, list []T) []byte {
	for _, v := range list {
		b = protowire.AppendVarint(b, uint64(v))
	}
	return b
}

// decodeNumbers decodes a list of varints. It fails if the list is longer than the given limit, or
// if a value is greater than the last argument.
func decodeNumbers[T uint16 | uint32 | uint64](b []byte, limit int, most uint64) (list []T, err error) {
	for len(b) > 0 {
		v, n := protowire.ConsumeVarint(b)
		if n < 0 || v > most || len(list) == limit {
			return nil, errMalformed()
		}
		list = append(list, T(v))
		b = b[n:]
	}
	return list, nil
}

func driveNum(v uint64) (uint16, error) {
	if v > uint64(^uint16(0)) {
		return 0, errMalformed()
	}
	return uint16(v), nil
}

// fixed copies b into the destination slice, and fails if their lengths differ.
func fixed(to, b []byte) error {
	if len(b) != len(to) {
		return errMalformed()
	}
	copy(to, b)
	return nil
}
