// Package recode finds data whose erasure profile no longer matches its storage class. Package
// object then rewrites it under a new data ID and commits it in an ordinary round. Each drive's
// rows are walked after a layout change, until two walks a day apart have found nothing.
package recode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Recoder re-encodes data with the profile of its storage class. object.Store implements it.
type Recoder interface {
	// ProfileOf returns the erasure profile for new writes of a storage class to a partition.
	ProfileOf(l *placement.Layout, class string, partition uint32) erasure.Profile
	// Recode re-encodes the data of a version if that data does not have the profile of its storage
	// class. It returns the number of data IDs rewritten and their size without parity. It calls
	// the rate-limiting callback before processing bytes.
	//
	// A Busy error means that the caller should retry much later. An Unavailable error means that
	// drives are offline. After any error the version is unchanged. Several goroutines or processes
	// may call Recode concurrently for the same version.
	Recode(ctx context.Context, a metadata.Address, seq uint64, pace func(context.Context, int) error) (dataIDs int, size int64, err error)
	// EndRecode removes the upload that an interrupted re-encoding left behind, if no version can
	// ever reference that upload.
	EndRecode(ctx context.Context, a metadata.Address) error
}

// Data keeps the profile that it was written with until it is re-encoded. Re-encoding is needed
// when the layout specifies a different profile for the data's storage class. After every layout
// change, once nothing is moving, each drive's rows are walked. The process that has a partition's
// first online member passes that partition's outdated data to the Recoder. Each drive stores its
// own progress.
//
// A drive is done with a layout when a walk finds nothing to re-encode. That walk must have started
// so late that no write based on the previous layout could still be in flight. Each layout
// therefore takes at least two walks, a day apart.
//
// If the first member is missing a row, the walks of the other members find that row. Once the
// first member has finished its walk, any process that still finds outdated data re-encodes it.
// Concurrent attempts are safe, because the register lets only one of them commit.

// recodeState is the re-encoding progress that is stored on each drive.
type recodeState struct {
	Mark  string    // fingerprint of the layout that the state applies to
	Since time.Time // when the drive first saw that layout
	Done  bool      // all of the drive's rows are known to have the layout's profiles
	sweep.Walk
	// These fields count the outdated versions that the walk found and did not re-encode:
	//
	//   - Left: versions that failed to re-encode.
	//   - Others: versions that another process is responsible for.
	//   - Late: versions that must wait for a long time, such as the data of incomplete uploads.
	Left, Others, Late int64
	// Shortages holds the free space that the versions counted in Left are missing.
	Shortages []health.Shortage `json:",omitempty"`
	// Bodies is the number of data IDs that this drive's walks have re-encoded for this layout.
	// Bytes is their size.
	Bodies, Bytes int64
	// Clean is a fingerprint of erasure profiles (see profilesOf). A walk found nothing to
	// re-encode under these profiles. Data with other profiles can come only from writes that were
	// in flight at that time.
	Clean string
}

// Recoding schedules the re-encoding of the data on the local drives.
type Recoding struct {
	*work.Env
	Recoder       Recoder
	ClassProfiles func() string // optional
	Ask           work.Signal   // requests a check for data to re-encode

	// The fields below are used only by the re-encoding goroutine.
	sweep *sweep.Sweep[recodeState, metadata.RegisterRow]
	mark  string // fingerprint of the current layout
	hurry bool   // retry failed versions in this run
	// others records whether each remote drive has finished its walk. It is cached for the duration
	// of the current walk.
	others map[uint16]bool
	meter  work.Meter
	asked  map[uint16]time.Time // per local drive, when the other drives' progress was last queried
	// lastRecoded is when this process last re-encoded data, whose old shards free space later.
	lastRecoded time.Time

	mu    sync.Mutex // guards the fields below
	job   health.Job
	clean map[uint16]string // by local drive: recodeState.Clean
	// postponed holds, by local drive, the profiles under which its last walk left only data that a
	// later daily walk re-encodes.
	postponed map[uint16]string
	shortages []health.Shortage
	active    bool // there is known to be data to re-encode
	soon      bool // retry failed versions in the next run
}

// NewRecoding returns a Recoding. The function classProfiles may be nil. Otherwise it returns
// a fingerprint of the profiles that an operator assigned to storage classes.
func NewRecoding(e *work.Env, r Recoder, classProfiles func() string) *Recoding {
	h := &Recoding{Env: e, Recoder: r, ClassProfiles: classProfiles, Ask: work.NewSignal()}
	h.sweep = sweep.NewSweep(e, work.JobRecode, func(s *recodeState) *sweep.Walk { return &s.Walk }, sweep.Registers, h)
	return h
}

const (
	// recodeLeast is the minimum delay before failed versions are retried, for example when a drive
	// is offline. The delay is normally ten times the walk's duration, capped at recodePause. It is
	// never less than the walk's duration.
	recodeLeast = time.Minute
	recodePause = 10 * time.Minute
	// recodeLongest is the maximum delay.
	recodeLongest = 24 * time.Hour
)

// pause returns the delay after a walk that left versions to re-encode.
func (s *recodeState) pause() time.Duration {
	walk := s.Ended.Sub(s.Begun)
	return min(max(10*walk, recodeLeast), max(walk, recodePause), recodeLongest)
}

// fingerprint returns a fingerprint of a layout and of the storage class profiles.
func (r *Recoding) fingerprint(l *placement.Layout) string {
	mark := fmt.Sprintf("%d %s %s", l.Number(), l.Profile(), l.Reduced())
	if r.ClassProfiles != nil {
		mark += r.ClassProfiles()
	}
	return mark
}

// next reports whether to start a walk now.
//
// The argument grace is how long the first walk waits after a new layout, because layouts follow
// each other quickly during a plan. The argument maxWriteTime is how long writes based on the
// previous layout can remain in flight. If retryNow is true, failed versions are retried without the
// usual delay.
func (s *recodeState) next(now time.Time, grace, maxWriteTime time.Duration, retryNow bool) bool {
	switch {
	case s.Done || s.Walking():
		return false
	case s.Round == 0:
		return work.Passed(now, s.Since, grace)
	case s.Left+s.Others > 0:
		return retryNow || work.Passed(now, s.Ended, s.pause())
	case s.Late > 0:
		return work.Passed(now, s.Ended, maxWriteTime)
	}
	return work.Passed(now, s.Since, maxWriteTime)
}

// end decides after a walk whether the drive is done with the layout.
func (s *recodeState) end(maxWriteTime time.Duration) {
	s.Done = s.leftNothing() && work.Passed(s.Begun, s.Since, maxWriteTime)
}

// leftNothing reports whether the walk has re-encoded all outdated versions that it found.
func (s *recodeState) leftNothing() bool { return s.Left+s.Others+s.Late == 0 }

// Hurry requests an immediate retry of the versions that could not be re-encoded.
func (r *Recoding) Hurry() {
	r.mu.Lock()
	r.soon = true
	r.mu.Unlock()
	r.Ask.Kick()
}

// Work walks the local drives that are not done with the current layout, one at a time.
func (r *Recoding) Work(ctx context.Context) error {
	l := r.Layout()
	if r.Recoder == nil || l == nil {
		return nil
	}
	r.mark = r.fingerprint(l)
	r.mu.Lock()
	r.hurry = r.soon
	r.soon = false
	r.mu.Unlock()

	var fails []error
	for _, d := range r.Local() {
		r.others = make(map[uint16]bool)
		if err := r.sweep.Drive(ctx, d); err != nil && !errors.Is(err, errAwaitsCollection) {
			fails = append(fails, err)
		}
		if s, err := r.sweep.State(ctx, d); err == nil {
			r.recordClean(d.Num(), s)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}

	err := errors.Join(fails...)
	state, ok := r.mayContinue()
	if ok {
		state = health.JobWaiting // The next walk is not due yet.
	}
	r.updateStatus(state, err)
	return errs.Wrap("recode.recode", err)
}

// mayContinue reports whether re-encoding may continue: it is not paused, no data is moving, and
// the layout is unchanged.
func (r *Recoding) mayContinue() (state string, ok bool) {
	l := r.Layout()
	switch {
	case r.Paused():
		return health.JobPaused, false
	case l.Widening() || r.PlanOpen() || r.Replacing() || r.fingerprint(l) != r.mark:
		return health.JobWaiting, false
	}
	return health.JobRunning, true
}

// Due resets the state if the layout is new, and reports whether to start a walk.
func (r *Recoding) Due(ctx context.Context, d node.Drive, s *recodeState) (bool, error) {
	r.recordClean(d.Num(), s) // Publish this now, because a walk may take a long time.
	_, allowed := r.mayContinue()
	doneWithLayout := s.Mark == r.mark && s.Done
	if !allowed || doneWithLayout {
		return false, nil
	}

	now := r.Now()
	if s.Mark != r.mark {
		*s = recodeState{Mark: r.mark, Since: now, Clean: s.Clean}
	}
	if !s.next(now, r.Grace, r.OrphanAge, r.hurry) {
		return false, nil
	}
	return r.hurry || r.mayFindWork(ctx, d.Num(), s, now), nil
}

// Begin resets the counters for a new walk.
func (r *Recoding) Begin(s *recodeState) {
	s.Left = 0
	s.Others = 0
	s.Late = 0
	s.Shortages = nil
}

// May updates the job's status and reports whether the walk may continue. If the layout has changed
// since the walk started, the walk is abandoned and restarted.
func (r *Recoding) May(s *recodeState) bool {
	state, ok := r.mayContinue()
	r.updateStatus(state, nil)
	r.NewPass()
	return ok && s.Mark == r.mark
}

// End records that a drive's walk has finished.
func (r *Recoding) End(_ node.Drive, s *recodeState) {
	l := r.Layout()
	s.end(r.OrphanAge)
	// If the layout changed during the last page, the walk proves nothing about the new one.
	if s.leftNothing() && r.fingerprint(l) == s.Mark {
		s.Clean = profilesOf(l)
	}
}

// profilesOf returns a fingerprint of the profiles that all data has after re-encoding.
func profilesOf(l *placement.Layout) string {
	return fmt.Sprintf("%s %s %d", l.Profile(), l.Reduced(), l.Narrow())
}

// recordClean publishes the result of a local drive's walks for Pending and OldProfiles.
func (r *Recoding) recordClean(num uint16, s *recodeState) {
	l := r.Layout()
	onlyLate := s.Mark == r.fingerprint(l) && !s.Ended.IsZero() && s.Left+s.Others == 0
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clean == nil {
		r.clean = make(map[uint16]string)
		r.postponed = make(map[uint16]string)
	}
	r.clean[num] = s.Clean
	if onlyLate {
		r.postponed[num] = profilesOf(l)
	}
}

// Pending reports whether objects on the local drives may still have the profile from before a
// widening. Unlike OldProfiles, it ignores incomplete uploads, which a client can keep open forever.
func (r *Recoding) Pending(local []uint16) bool {
	l := r.Layout()
	if r.Recoder == nil || l == nil || len(l.Profiles()) == 1 {
		return false
	}
	profiles := profilesOf(l)
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(local, func(num uint16) bool { return r.clean[num] != profiles && r.postponed[num] != profiles })
}

// OldProfiles reports whether, according to the local drives, data in widened partitions may still
// have the previous profile.
func (r *Recoding) OldProfiles(l *placement.Layout, local []uint16) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(l.Profiles()) > 1 && slices.ContainsFunc(local, func(num uint16) bool { return r.clean[num] != profilesOf(l) })
}

// Recoded reports whether every drive of the layout has finished a walk that found nothing to
// re-encode. It skips drives for which the callback returns true. It returns false if any other
// drive does not respond.
func (r *Recoding) Recoded(ctx context.Context, gone func(num uint16) bool) bool {
	l := r.Layout()
	if len(l.Profiles()) == 1 {
		return true
	}
	for _, d := range l.Drives() {
		if gone(d.Num) || len(l.PartitionsOf(d.Num)) == 0 {
			continue
		}
		drive, online := r.Drive(d.Num)
		if !online {
			return false
		}
		var s recodeState
		if err := r.Load(ctx, drive, work.JobRecode, &s); err != nil || s.Clean != profilesOf(l) {
			return false
		}
	}
	return true
}

// mayFindWork reports whether another walk could find work for this process. It returns false if
// other processes are responsible for all remaining versions and have not finished their own walks.
func (r *Recoding) mayFindWork(ctx context.Context, num uint16, s *recodeState, now time.Time) bool {
	if s.Others == 0 || s.Left > 0 {
		return true
	}
	if at, ok := r.asked[num]; ok && !work.Passed(now, at, recodeLeast) {
		return false
	}
	if r.asked == nil {
		r.asked = make(map[uint16]time.Time)
	}
	r.asked[num] = now
	here, _ := r.Members(r.Layout())
	return !slices.ContainsFunc(here, func(d node.Drive) bool { return !r.hasWalked(ctx, d, s.Mark) })
}

// hasWalked reports whether a local or remote drive has finished a walk for a layout.
func (r *Recoding) hasWalked(ctx context.Context, d node.Drive, mark string) bool {
	var s recodeState
	if err := r.Load(ctx, d, work.JobRecode, &s); err != nil {
		return false
	}
	return s.Mark == mark && (s.Round > 1 || !s.Ended.IsZero())
}

// Visit re-encodes the versions in one page of registers that this process is responsible for.
func (r *Recoding) Visit(ctx context.Context, d node.Drive, s *recodeState, rows []metadata.RegisterRow) error {
	l := r.Layout()
	var list []staleVersion
	var part metadata.Address // the upload whose parts were last checked
	for i := range rows {
		w := &rows[i]
		g := l.Group(l.PartitionOf(w.Address.Bucket, w.Address.Key))
		if w.Row == nil || w.Row.State.Current == nil || g.Position(d.Num()) < 0 {
			continue
		}
		switch w.Address.Kind {
		case metadata.KindObject:
			old, err := r.staleVersions(ctx, l, g, d, w)
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case err != nil:
				s.Left++ // The key is changing or has no quorum.
			case len(old) == 0:
				// All versions have the right profile.
			case !r.isResponsible(ctx, g, s):
				s.Others += int64(len(old))
			case !r.allOnline(g):
				s.Left += int64(len(old))
			default:
				list = append(list, old...)
			}
		case metadata.KindUpload:
			// The walk visits objects before uploads. If a re-encoding's upload is still unfinished
			// at this point, the re-encoding was interrupted.
			completed := w.Row.State.Current.Completed
			fromReencoding := completed != nil && completed.Upload != w.Address.Upload
			if fromReencoding && r.isResponsible(ctx, g, s) {
				if err := r.Recoder.EndRecode(ctx, w.Address); err != nil {
					s.Left++
				}
			}
		case metadata.KindPart:
			up := metadata.Address{Kind: metadata.KindUpload, Bucket: w.Address.Bucket, Key: w.Address.Key, Upload: w.Address.Upload}
			if sweep.Compare(&up, &part) != 0 && r.isResponsible(ctx, g, s) {
				part = up
				if r.hasStalePart(ctx, l, g, &up, w.Row.State.Current) {
					s.Late++
				}
			}
		}
	}

	needsSpace := r.recodeList(ctx, s, list)
	err := ctx.Err()
	if err == nil && needsSpace && r.expectsFreeSpace() {
		err = errAwaitsCollection
	}
	if err == nil && r.Paused() {
		err = sweep.ErrAgain
	}

	// After an error, the sweep discards s and repeats the page. Count the finished work anyway.
	if before, _ := r.sweep.State(ctx, d); err != nil && before != nil {
		before.Bodies = s.Bodies
		before.Bytes = s.Bytes
	}
	return err
}

// isResponsible reports whether this process should re-encode a partition's data. That is the case
// if the partition's first online member is a local drive, or if that member has finished its own
// walk.
func (r *Recoding) isResponsible(ctx context.Context, g placement.Group, s *recodeState) bool {
	first, own := sweep.Owner(r.Env, g)
	if own || first == nil || s.Round < 2 {
		return own
	}
	over, known := r.others[first.Num()]
	if !known {
		over = r.hasWalked(ctx, first, s.Mark)
		r.others[first.Num()] = over
	}
	return over
}

// updateStatus updates the job's status, and finishes the job if no work remains.
func (r *Recoding) updateStatus(state string, err error) {
	j := health.Job{Kind: health.KindRecode, State: state}
	var walking, found bool
	var shortages []health.Shortage
	for _, s := range r.sweep.States() {
		if s.Mark != r.mark {
			continue
		}
		walking = walking || s.Walking()
		found = found || s.Bodies > 0 || s.Left > 0
		j.Bad += s.Left
		j.Shards += s.Bodies
		j.Bytes += s.Bytes
		j.Done += max(s.Rows-s.Left, 0)
		shortages = withShortages(shortages, s.Shortages)
		j.Total += s.Rows
		if s.Walking() {
			j.Total += max(s.Total-s.Rows, 0)
		}
		if j.Begun.IsZero() || s.Since.Before(j.Begun) {
			j.Begun = s.Since
		}
	}

	r.meter.Mark(r.Now(), j.Done, j.Bytes)
	if state == health.JobRunning {
		r.meter.Fill(&j, 0)
	} else {
		r.meter = work.Meter{}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.shortages = shortages
	was := r.active
	r.active = found && (walking || j.Bad > 0)
	if j.Bad > 0 {
		j.LastErr = r.job.LastErr
	}
	if err != nil {
		j.LastErr = err.Error()
	}
	r.job = j

	if was && !r.active && found {
		j.State = health.JobDone
		j.Ended = r.Now()
		j.LastErr = ""
		r.EndJob(j)
		r.Logger.Info("re-encoded objects to their storage class's erasure profile", "objects_or_parts", j.Shards, "bytes", j.Bytes)
	}
}

// Running returns the job's status, and whether there is known to be data to re-encode.
func (r *Recoding) Running() (health.Job, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.job, r.active
}
