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
	// A Busy error means that the caller should retry later. An Unavailable error means that
	// drives are offline. After any error the version is unchanged. Several goroutines or processes
	// may call Recode concurrently for the same version.
	Recode(ctx context.Context, a metadata.Address, seq uint64, pace func(context.Context, int) error) (dataIDs int, size int64, err error)
	// RecodePart is like Recode for a part of an open upload. If the upload has been completed, it
	// succeeds, although the resulting version may still need re-encoding.
	RecodePart(ctx context.Context, a metadata.Address, pace func(context.Context, int) error) (dataIDs int, size int64, err error)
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

// recodeState is the re-encoding progress that is stored on each drive. Its field names are part of
// the stored format.
type recodeState struct {
	Mark  string    // fingerprint of the layout that the state applies to
	Since time.Time // when the drive first saw that layout
	Done  bool      // all of the drive's rows are known to have the layout's profiles
	sweep.Walk
	// These fields count the outdated versions and parts that the walk found and did not re-encode:
	//
	//   - Left: versions that failed to re-encode, or that the Recoder has postponed.
	//   - Others: versions that another process is responsible for.
	//   - Late: incomplete uploads that a release up to 0.8.0 has skipped.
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
	// Refutes is true if a walk has found a profile from before a widening, although the store or the
	// drive counted as re-encoded. The drive's next clean walk resets it.
	Refutes bool `json:",omitempty"`
}

// Recoding schedules the re-encoding of the data on the local drives. Its methods Due, Begin, May,
// Visit and End implement sweep.Work, and the sweep calls them for each walk of a drive.
type Recoding struct {
	*work.Env
	Recoder       Recoder
	ClassProfiles func() string // optional
	Record        Record        // If nil, each process draws its own conclusion from the walks.
	Ask           work.Signal   // requests a check for data to re-encode
	// PublishedMoves, if set, returns how many moves the open plan has published or finished.
	PublishedMoves func() int

	conclusion conclusion

	// The fields below are used only by the re-encoding goroutine.
	sweep             *sweep.Sweep[recodeState, metadata.RegisterRow]
	layoutFingerprint string // fingerprint of the current layout
	retryNow          bool   // retry failed versions in this run
	walkEnded         bool   // a walk has finished in this run
	// remoteWalkDone records whether each remote drive has finished its walk. It is cached for the
	// duration of the current walk.
	remoteWalkDone map[uint16]bool
	meter          work.Meter
	lastQueried    map[uint16]time.Time // per local drive, when the other drives' progress was last queried
	// lastRecoded is when this process last re-encoded data, whose old shards free space later.
	lastRecoded time.Time

	mu             sync.Mutex // guards the fields below
	job            health.Job
	shortages      []health.Shortage
	active         bool // there is known to be data to re-encode
	retryRequested bool // retry failed versions in the next run
}

// NewRecoding returns a Recoding. The function classProfiles may be nil. Otherwise it returns
// a fingerprint of the profiles that an operator assigned to storage classes.
func NewRecoding(e *work.Env, r Recoder, classProfiles func() string) *Recoding {
	recoding := &Recoding{Env: e, Recoder: r, ClassProfiles: classProfiles, Ask: work.NewSignal()}
	recoding.sweep = sweep.NewSweep(e, work.JobRecode, func(s *recodeState) *sweep.Walk { return &s.Walk }, sweep.Registers, recoding)
	return recoding
}

const (
	// minRetryDelay is the minimum delay before failed versions are retried, for example when a
	// drive is offline. The delay is normally ten times the walk's duration, capped at
	// usualRetryLimit. It is never less than the walk's duration.
	minRetryDelay   = time.Minute
	usualRetryLimit = 10 * time.Minute
	// maxRetryDelay is the maximum delay.
	maxRetryDelay = 24 * time.Hour
)

// retryDelay returns the delay after a walk that left versions to re-encode.
func (s *recodeState) retryDelay() time.Duration {
	walk := s.Ended.Sub(s.Begun)
	preferred := max(10*walk, minRetryDelay)
	limit := max(walk, usualRetryLimit)
	return min(preferred, limit, maxRetryDelay)
}

// fingerprint returns a fingerprint of a layout and of the storage class profiles.
func (r *Recoding) fingerprint(layout *placement.Layout) string {
	mark := fmt.Sprintf("%d %s %s", layout.Number(), layout.Profile(), layout.Reduced())
	if r.ClassProfiles != nil {
		mark += r.ClassProfiles()
	}
	return mark
}

// isWalkDue reports whether to start a walk now.
//
// The argument grace is how long the first walk waits after a new layout, because layouts follow
// each other quickly during a plan. The argument maxWriteTime is how long writes based on the
// previous layout can remain in flight. If retryNow is true, failed versions are retried without
// the usual delay.
func (s *recodeState) isWalkDue(now time.Time, grace, maxWriteTime time.Duration, retryNow bool) bool {
	switch {
	case s.Done || s.Walking():
		return false
	case s.Round == 0:
		return work.Passed(now, s.Since, grace)
	case !s.leftNothing():
		return retryNow || work.Passed(now, s.Ended, s.retryDelay())
	}
	return work.Passed(now, s.Since, maxWriteTime)
}

// updateDone decides after a walk whether the drive is done with the layout.
func (s *recodeState) updateDone(maxWriteTime time.Duration) {
	s.Done = s.leftNothing() && work.Passed(s.Begun, s.Since, maxWriteTime)
}

// leftNothing reports whether the walk has re-encoded all outdated versions that it found.
func (s *recodeState) leftNothing() bool { return s.Left+s.Others+s.Late == 0 }

// Hurry requests an immediate retry of the versions that could not be re-encoded.
func (r *Recoding) Hurry() {
	r.mu.Lock()
	r.retryRequested = true
	r.mu.Unlock()
	r.Ask.Kick()
}

// Work walks the local drives that are not done with the current layout, one at a time.
func (r *Recoding) Work(ctx context.Context) error {
	layout := r.Layout()
	if r.Recoder == nil || layout == nil {
		return nil
	}
	r.layoutFingerprint = r.fingerprint(layout)
	r.mu.Lock()
	r.retryNow = r.retryRequested
	r.retryRequested = false
	r.mu.Unlock()

	r.updateRecord(ctx) // The walks may take a long time.
	r.walkEnded = false
	var failures []error
	for _, d := range r.Local() {
		r.remoteWalkDone = make(map[uint16]bool)
		if err := r.sweep.Drive(ctx, d); err != nil && !errors.Is(err, errAwaitsCollection) {
			failures = append(failures, err)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}

	if r.walkEnded {
		r.updateRecord(ctx)
	}

	err := errors.Join(failures...)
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
	layout := r.Layout()
	switch {
	case r.Paused():
		return health.JobPaused, false
	case layout.Widening() || r.PlanOpen() || r.Replacing() || r.fingerprint(layout) != r.layoutFingerprint:
		return health.JobWaiting, false
	}
	return health.JobRunning, true
}

// Due resets the state if the layout is new, and reports whether to start a walk.
func (r *Recoding) Due(ctx context.Context, d node.Drive, s *recodeState) (bool, error) {
	_, allowed := r.mayContinue()
	doneWithLayout := s.Mark == r.layoutFingerprint && s.Done
	if !allowed || doneWithLayout {
		return false, nil
	}

	now := r.Now()
	if s.Mark != r.layoutFingerprint {
		next := recodeState{Mark: r.layoutFingerprint, Since: now, Clean: s.Clean, Refutes: s.Refutes}
		// Without a saved state, a drive that awaits its first walk would pass for one that a later
		// plan is filling; see walks.proveRecoded.
		if s.Mark == "" && !r.Recoded() && len(r.Layout().PartitionsOf(d.Num())) > 0 {
			if err := r.sweep.Save(ctx, d, &next); err != nil {
				return false, err
			}
		}
		*s = next
	}
	if !s.isWalkDue(now, r.Grace, r.OrphanAge, r.retryNow) {
		return false, nil
	}
	return r.retryNow || r.mayFindWork(ctx, d.Num(), s, now), nil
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
	return ok && s.Mark == r.layoutFingerprint
}

// End records that a drive's walk has finished.
func (r *Recoding) End(_ node.Drive, s *recodeState) {
	layout := r.Layout()
	r.walkEnded = true
	s.updateDone(r.OrphanAge)
	// If the layout changed during the last page, the walk proves nothing about the new one.
	if s.leftNothing() && r.fingerprint(layout) == s.Mark {
		s.Clean = profilesOf(layout)
		s.Refutes = false
	}
}

// profilesOf returns a fingerprint of the profiles that all data has after re-encoding.
func profilesOf(layout *placement.Layout) string {
	return profileFingerprint(layout.Profile(), layout.Reduced(), layout.Narrow())
}

// profileFingerprint identifies profiles, and the number of partitions that do not have them yet.
func profileFingerprint(standard, reduced erasure.Profile, narrow int) string {
	return fmt.Sprintf("%s %s %d", standard, reduced, narrow)
}

// mayFindWork reports whether another walk could find work for this process. It returns false if
// other processes are responsible for all remaining versions and have not finished their own walks.
func (r *Recoding) mayFindWork(ctx context.Context, num uint16, s *recodeState, now time.Time) bool {
	if s.Others == 0 || s.Left > 0 {
		return true
	}
	if at, ok := r.lastQueried[num]; ok && !work.Passed(now, at, minRetryDelay) {
		return false
	}
	if r.lastQueried == nil {
		r.lastQueried = make(map[uint16]time.Time)
	}
	r.lastQueried[num] = now
	online, _ := r.Members(r.Layout())
	return !slices.ContainsFunc(online, func(d node.Drive) bool { return !r.hasWalked(ctx, d, s.Mark) })
}

// hasWalked reports whether a local or remote drive has finished a walk for a layout.
func (r *Recoding) hasWalked(ctx context.Context, d node.Drive, mark string) bool {
	var s recodeState
	if err := r.Load(ctx, d, work.JobRecode, &s); err != nil {
		return false
	}
	return s.Mark == mark && (s.Round > 1 || !s.Ended.IsZero())
}

// Visit re-encodes the versions and parts in one page of registers that this process is responsible
// for.
func (r *Recoding) Visit(ctx context.Context, d node.Drive, s *recodeState, rows []metadata.RegisterRow) error {
	layout := r.Layout()
	var toRecode []staleVersion
	// schedule decides what happens to outdated data, given the result of the search for it.
	schedule := func(group placement.Group, stale []staleVersion, err error) {
		switch {
		case err != nil:
			s.Left++ // The key is changing or has no quorum.
		case len(stale) == 0:
			// All data has the right profile.
		case !r.isResponsible(ctx, group, s):
			s.Others += int64(len(stale))
		case !r.allOnline(group):
			s.Left += int64(len(stale))
		default:
			toRecode = append(toRecode, stale...)
		}
	}

	uploads := pageUploads{r: r, layout: layout}
	for i := range rows {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		row := &rows[i]
		group := layout.Group(layout.PartitionOf(row.Address.Bucket, row.Address.Key))
		if row.Row == nil || row.Row.State.Current == nil || group.Position(d.Num()) < 0 {
			continue
		}
		refutes := func(v staleVersion) bool { return v.narrowest < r.claimedWidth(layout, group, s) }
		switch row.Address.Kind {
		case metadata.KindObject:
			stale, err := r.staleVersions(ctx, layout, group, d, row)
			if err == nil && slices.ContainsFunc(stale, refutes) {
				// This drive may merely have missed the re-encoding.
				stale, err = r.staleVersionsOnQuorum(ctx, layout, group, row.Address)
				if slices.ContainsFunc(stale, refutes) {
					r.refute(ctx, d, s)
				}
			}
			schedule(group, stale, err)
		case metadata.KindUpload:
			// The walk visits objects before uploads. If a re-encoding's upload is still unfinished
			// at this point, the re-encoding was interrupted.
			//
			// A re-encoding's upload stores the version that it replaces, which belongs to another
			// upload. A client's upload stores its own result there.
			completed := row.Row.State.Current.Completed
			fromReencoding := completed != nil && completed.Upload != row.Address.Upload
			if fromReencoding && r.isResponsible(ctx, group, s) {
				// If the object's record is lost, the parts can be its only remains. Orphan
				// collection ends the re-encoding later.
				isRetained, err := r.RetainsShards(ctx, d, group)
				if err == nil && !isRetained {
					err = r.Recoder.EndRecode(ctx, row.Address)
				}
				if err != nil {
					s.Left++
				}
			}
		case metadata.KindPart:
			stale, err := uploads.staleParts(ctx, group, row)
			if slices.ContainsFunc(stale, refutes) {
				r.refute(ctx, d, s)
			}
			schedule(group, stale, err)
		}
	}
	needsSpace := r.recodeList(ctx, s, toRecode)

	// An upload may have been completed after the walk had visited its key. If the walk has left any
	// data, the next one finds that object.
	if s.leftNothing() {
		toRecode = nil
		uploads.eachStaleKey(ctx, schedule)
		needsSpace = r.recodeList(ctx, s, toRecode)
	}

	err := ctx.Err()
	if err == nil && needsSpace && r.expectsFreeSpace() {
		err = errAwaitsCollection
	}
	if err == nil && r.Paused() {
		err = sweep.ErrAgain
	}

	// After an error, the sweep discards s and repeats the page. Count the finished work anyway.
	if saved, _ := r.sweep.State(ctx, d); err != nil && saved != nil {
		saved.Bodies = s.Bodies
		saved.Bytes = s.Bytes
	}
	return err
}

// claimedWidth returns the width below which an outdated profile in g would disprove the record, or an
// earlier walk of the drive. That walk may have covered other partitions, or none.
func (r *Recoding) claimedWidth(layout *placement.Layout, g placement.Group, s *recodeState) int {
	if r.Recoded() || s.Clean == profilesOf(layout) {
		return len(g.Drives)
	}
	return r.RecodedWidth()
}

// refute records that a drive's walk has found a profile from before a widening, although the store
// or the drive counted as re-encoded.
func (r *Recoding) refute(ctx context.Context, d node.Drive, s *recodeState) {
	s.Clean = ""
	s.Refutes = true
	// Save this before the page is finished. Otherwise another process would restore the record.
	saved, err := r.sweep.State(ctx, d)
	if err == nil {
		saved.Clean = ""
		saved.Refutes = true
		err = r.sweep.Save(ctx, d, saved)
	}
	if err != nil {
		r.Logger.Debug("failed to save the progress of re-encoding; will retry", "drive", d.Num(), "err", err)
	}
	r.withdrawRecord(ctx)
}

// isResponsible reports whether this process should re-encode a partition's data. That is the case
// if the partition's first online member is a local drive, or if that member has finished its own
// walk.
func (r *Recoding) isResponsible(ctx context.Context, g placement.Group, s *recodeState) bool {
	first, isLocal := sweep.Owner(r.Env, g)
	isFirstWalk := s.Round < 2 // The first walk never takes over from another process.
	if isLocal || first == nil || isFirstWalk {
		return isLocal
	}
	finished, known := r.remoteWalkDone[first.Num()]
	if !known {
		finished = r.hasWalked(ctx, first, s.Mark)
		r.remoteWalkDone[first.Num()] = finished
	}
	return finished
}

// updateStatus updates the job's status, and finishes the job if no work remains.
func (r *Recoding) updateStatus(state string, err error) {
	job := health.Job{Kind: health.KindRecode, State: state}
	walking := false // A local drive is being walked.
	found := false   // This process has re-encoded data, or has failed to.
	var shortages []health.Shortage
	for _, s := range r.sweep.States() {
		if s.Mark != r.layoutFingerprint {
			continue
		}
		walking = walking || s.Walking()
		found = found || s.Bodies > 0 || s.Left > 0
		job.Bad += s.Left
		job.Shards += s.Bodies
		job.Bytes += s.Bytes
		job.Done += max(s.Rows-s.Left, 0)
		shortages = withShortages(shortages, s.Shortages)
		job.Total += s.Rows
		if s.Walking() {
			job.Total += max(s.Total-s.Rows, 0)
		}
		if job.Begun.IsZero() || s.Since.Before(job.Begun) {
			job.Begun = s.Since
		}
	}

	r.meter.Mark(r.Now(), job.Done, job.Bytes)
	if state == health.JobRunning {
		r.meter.Fill(&job, 0)
	} else {
		r.meter = work.Meter{}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.shortages = shortages
	wasActive := r.active
	r.active = found && (walking || job.Bad > 0)
	if job.Bad > 0 {
		job.LastErr = r.job.LastErr
	}
	if err != nil {
		job.LastErr = err.Error()
	}
	r.job = job

	if wasActive && !r.active && found {
		job.State = health.JobDone
		job.Ended = r.Now()
		job.LastErr = ""
		r.EndJob(job)
		r.Logger.Info("re-encoded objects to their storage class's erasure profile", "objects_or_parts", job.Shards, "bytes", job.Bytes)
	}
}

// Running returns the job's status, and whether there is known to be data to re-encode.
func (r *Recoding) Running() (health.Job, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.job, r.active
}
