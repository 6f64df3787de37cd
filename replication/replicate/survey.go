package replicate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// A survey reads all pending marks of a bucket from a read quorum of every partition. It remembers
// only the highest ballot of the records that had marks. Once a later survey finds no pending change
// at or below that ballot, everything that was acknowledged before the first survey began has been
// delivered. This holds whatever the clocks of the writers show.

const (
	maxConcurrentReads = 16
	maxFailures        = 100 // failed keys that a survey lists per destination
	failuresPerKey     = 16
	maxDoubtful        = 128 // keys whose copies Wait verifies per destination
	maxCheckpoints     = 256
	restFactor         = 10 // surveys take at most about a tenth of the time
)

// NoBucketProblem describes a destination bucket that does not exist.
const NoBucketProblem = "the destination bucket has been deleted; create it again, and run `ostraka admin replication resync`"

// Status describes the backlog of one destination of a bucket.
type Status struct {
	Paused string // the reason why the bucket is paused, or ""

	Bucket, Destination    string
	Pending, Bytes, Failed int64     // versions and deletions; Pending includes Failed
	Oldest                 time.Time // when the oldest pending change was made; zero if there is none
	Failures               []Failure // for the first keys that have one
	// Missing counts the replicas that the destination does not have, and that no rule forwards or skips.
	// It also counts the skipped replicas that the destination lacks although a client has changed them
	// here. Pending includes them.
	Missing int64
	// Stalled lists the first changes that keep failing temporarily, and the first missing replicas.
	Stalled []Failure
	// Rechecks counts the keys whose copies are being verified because a request may still arrive.
	Rechecks int64
	// Unanswered counts the keys with a request that has had no response, including requests in flight.
	// Such a request can change the copy after the watermark has passed it.
	Unanswered int64
	// Lost counts the written-off versions that could not be sent. LostVersions lists the first ones.
	// They are not pending, and do not hold back the watermark.
	Lost         int64
	LostVersions []Failure
	// Withheld counts the keys whose deletion was not sent, because their data was lost. WithheldKeys
	// lists the first ones. They are not pending, and do not hold back the watermark.
	Withheld     int64
	WithheldKeys []string
	State        bucket.DestinationState
	// Backfilling means that existing objects are still being marked, so Pending is incomplete.
	Backfilling bool
	// Disabled means that all rules of the destination are disabled, so changes are not being marked.
	Disabled bool
	// Watermark is a time before which every acknowledged change has been delivered, unless Lost or
	// Withheld counts it. It is zero if no such time is known.
	Watermark time.Time
	Surveyed  time.Time // when the survey began

	first, last metadata.Ballot // the lowest Mark.First, and the highest ballot of a record with a mark
	firstFailed metadata.Ballot // the lowest Mark.First in a record with a failure
	lastLost    metadata.Ballot // the highest ballot of a record with a lost version
	doubtful    []string        // the first keys that have had a request with an unknown outcome
	answered    []string        // the first keys that only a duplicate of a request can change
	skipped     int64           // the part of Missing whose rule skips replicas
	rules       rulesID
	number      uint64 // of the survey, in the order in which this process started them
}

// Failure is a change that could not be delivered.
type Failure struct {
	Key       string
	VersionID string // "" for a deletion
	Reason    string
}

// rulesID identifies what must be delivered. A watermark is valid only for one rulesID.
type rulesID struct {
	epoch  uint64
	resync string
}

// MissingReplica is the reason that Status.Stalled gives for a missing replica.
const MissingReplica = "it is a replica from another site, and the destination does not have it"

// Problem explains why the status cannot become complete without an operator, or returns "". It does not
// cover failed changes.
func (s *Status) Problem() string {
	switch {
	case s.Disabled:
	case s.Paused != "":
		return PauseProblem(s.Paused)
	case s.State.Replaced:
		return ErrReplaced.Error()
	case s.State.Deleted:
		return NoBucketProblem
	case s.Missing > 0 && s.Missing == s.skipped && !s.Backfilling:
		return fmt.Sprintf("the destination is missing %d of the replicas whose tags or locks were changed in this bucket; "+
			"if they were deleted there, delete these versions here too; otherwise, check the replication from their origin", s.Missing)
	case s.Missing > 0 && !s.Backfilling:
		return fmt.Sprintf("the destination is missing %d of the replicas that this bucket has received from other sites; "+
			"add the rule again with `--replicas forward` to send them, or with `--replicas skip` to ignore them", s.Missing-s.skipped)
	}
	return ""
}

// provable reports whether an empty backlog proves that the destination has all changes.
func (s *Status) provable() bool {
	return s.Paused == "" && !s.Backfilling && !s.Disabled && !s.State.Replaced && !s.State.Deleted
}

// covers reports whether s proves that all changes up to the ballot last have been delivered.
func (s *Status) covers(last metadata.Ballot) bool { return s.Pending == 0 || last.Less(s.first) }

// revivesLost reports whether a version that the previous survey counted as lost may be pending in s, for
// example after a repair. Its mark keeps its ballot, so the backlog then starts earlier than before.
func (s *Status) revivesLost(previous *Status) bool {
	return previous.Lost > 0 && !s.covers(previous.lastLost) && (previous.Pending == 0 || s.first.Less(previous.first))
}

// progress holds the surveys that the watermark of a destination has not reached yet.
type progress struct {
	latest      Status
	checkpoints []checkpoint // oldest first
}

type checkpoint struct {
	began time.Time
	last  metadata.Ballot
}

// advance records the survey s, and sets its watermark.
func (p *progress) advance(s *Status) {
	if s.number < p.latest.number { // A survey proves nothing about one that began later.
		if s.rules == p.latest.rules && s.provable() {
			s.Watermark = p.latest.Watermark
		}
		return
	}
	complete := s.provable()
	// If the clock was set back, the earlier times may be in the future. If a lost version is pending again,
	// the watermark may have passed it.
	if !complete || s.rules != p.latest.rules || s.Surveyed.Before(p.latest.Surveyed) || s.revivesLost(&p.latest) {
		*p = progress{}
	}
	s.Watermark = p.latest.Watermark
	if complete {
		p.checkpoints = slices.DeleteFunc(append(p.checkpoints, checkpoint{s.Surveyed, s.last}), func(c checkpoint) bool {
			if s.covers(c.last) && c.began.After(s.Watermark) {
				s.Watermark = c.began
			}
			return !c.began.After(s.Watermark)
		})
	}
	if n := len(p.checkpoints); n > maxCheckpoints { // Keep every second one.
		for i := range n / 2 {
			p.checkpoints[i] = p.checkpoints[2*i]
		}
		p.checkpoints = p.checkpoints[:n/2]
	}
	p.latest = *s
}

// surveyAll surveys all buckets with rules on request, if this process is the leader.
func (s *Sender) surveyAll(ctx context.Context) {
	for {
		select {
		case <-s.survey:
		case <-ctx.Done():
			return
		}
		if !s.leads() {
			continue
		}
		began := time.Now()
		marked, err := s.surveyUnmarked(ctx)
		for _, name := range marked {
			_, failed := s.Survey(ctx, name)
			err = cmp.Or(err, failed)
		}
		if err != nil && ctx.Err() == nil {
			s.env.Logger.Debug("failed to scan the replication backlog; will retry", "err", err)
		}
		retry.Sleep(ctx, min(restFactor*time.Since(began), maxWalkRest))
	}
}

// surveyUnmarked surveys all buckets that have no marks, with one scan of the indexes. It returns the names
// of the other buckets.
func (s *Sender) surveyUnmarked(ctx context.Context) (others []string, err error) {
	number, began := s.beginSurvey()
	if err := s.marks.Refresh(ctx); err != nil {
		return nil, err
	}
	var fenced []object.Bucket
	for _, b := range s.marks.Buckets() {
		if err := s.fence(ctx, b); err != nil {
			return nil, err // The drives would fail for the other buckets too.
		}
		fenced = append(fenced, b)
	}
	marked, err := s.markedBuckets(ctx)
	if err != nil {
		return nil, err
	}
	var list []Status
	for _, b := range fenced {
		if marked[b.ID] {
			others = append(others, b.Name)
			continue
		}
		list = append(list[:0], s.planOf(b).statuses...)
		s.record(b, list, number, began)
	}
	return others, nil
}

// beginSurvey returns the number and the start time of a new survey.
func (s *Sender) beginSurvey() (number uint64, began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.surveys++
	return s.surveys, s.env.Now().Round(0) // Round makes comparisons use the wall clock.
}

// record completes the results of a survey of b, and stores them.
func (s *Sender) record(b object.Bucket, list []Status, number uint64, began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range list {
		list[i].number, list[i].Surveyed = number, began
		id := laneID{b.ID, list[i].Destination}
		if s.progress[id] == nil {
			s.progress[id] = new(progress)
		}
		s.progress[id].advance(&list[i])
	}
}

// Statuses returns the results of the latest surveys, which the leader runs continuously. It returns
// nil in other processes.
func (s *Sender) Statuses() (list []Status) {
	for _, b := range s.marks.Buckets() {
		list = append(list, s.StatusesOf(b)...)
	}
	slices.SortFunc(list, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Bucket, b.Bucket), cmp.Compare(a.Destination, b.Destination))
	})
	return list
}

// StatusesOf is like Statuses for one bucket.
func (s *Sender) StatusesOf(b object.Bucket) (list []Status) {
	if !s.leads() || b.Config.Replication() == nil {
		return nil
	}
	plan := s.planOf(b)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range plan.statuses {
		current := &plan.statuses[i]
		p := s.progress[laneID{b.ID, current.Destination}]
		if p == nil {
			continue
		}
		status := p.latest
		if status.State, status.Paused = current.State, current.Paused; status.rules != current.rules ||
			status.Watermark.After(s.env.Now()) || !status.provable() {
			status.Watermark, status.Disabled = time.Time{}, current.Disabled
			status.Backfilling = current.Backfilling || status.Backfilling && status.rules == current.rules
		}
		list = append(list, status)
	}
	return list
}

// Survey reads the backlog of a bucket, and returns the status of each destination. It works on any
// storage node, but under a continuous load only repeated surveys on one node advance the watermark.
func (s *Sender) Survey(ctx context.Context, name string) ([]Status, error) {
	number, began := s.beginSurvey()
	b, err := s.store.LatestBucket(ctx, name)
	if err != nil || b.Config.Replication() == nil {
		return nil, err
	}
	// Until the fence is in place, a process with the old rules can write without marks.
	if err := s.fence(ctx, b); err != nil {
		return nil, err
	}
	list := slices.Clone(s.planOf(b).statuses)
	hasFailure := func(v *object.MarkedVersion) bool {
		return slices.ContainsFunc(v.State.Marks, func(m object.Mark) bool { return m.Failure != "" || m.Problem != "" || m.Missing })
	}
	err = s.eachIndexed(ctx, b, func(keys []string) error {
		read := make([]object.KeyBacklog, len(keys))
		err := parallel.Try(len(keys), maxConcurrentReads, func(i int) (err error) {
			read[i], err = s.marks.Backlog(ctx, addressOf(b.ID, keys[i]), failuresPerKey, hasFailure)
			return err
		})
		for i := range read {
			for j := range list {
				list[j].add(keys[i], &read[i])
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	s.record(b, list, number, began)
	return list, nil
}

// add includes the backlog of one key.
func (s *Status) add(key string, k *object.KeyBacklog) {
	if slices.Contains(k.Withheld, s.Destination) {
		if s.Withheld++; len(s.WithheldKeys) < maxFailures {
			s.WithheldKeys = append(s.WithheldKeys, key)
		}
	}
	s.addLost(key, k)
	t, ok := k.Totals[s.Destination]
	c := k.Check(s.Destination)
	if c.NeedsVerification() && !c.Answered() {
		s.Unanswered++
	}
	rechecked := c.NeedsVerification() && t.Count == t.Missing
	if rechecked {
		s.Rechecks++
	}
	// A pending change may be a repair, which the watermark has already passed.
	list := &s.doubtful
	if c.Answered() {
		list = &s.answered
	}
	if (rechecked || !c.Doubted.IsZero()) && len(*list) < maxDoubtful {
		*list = append(*list, key)
	}
	if !ok {
		return
	}
	// If the rule's mode has changed since the lookups, the missing replicas are merely pending.
	var verifies, skips bool
	if t.Missing > 0 {
		rule := k.Bucket.Config.Replication().RuleFor(s.Destination, key, func(_, _ string) bool { return true })
		verifies = rule != nil && rule.Replicas == ""
		skips = rule != nil && rule.Replicas == bucket.SkipReplicas
	}
	if verifies {
		s.Missing += t.Missing - t.MissingChanged
	} else if skips {
		s.Missing += t.MissingChanged
		s.skipped += t.MissingChanged
	}
	if s.Pending == 0 || t.Oldest.First.Less(s.first) {
		s.first = t.Oldest.First
	}
	if s.Pending == 0 || t.Oldest.Since.Before(s.Oldest) {
		s.Oldest = t.Oldest.Since
	}
	if s.last.Less(k.State) {
		s.last = k.State
	}
	if t.Failed > 0 && (s.Failed == 0 || t.Oldest.First.Less(s.firstFailed)) {
		s.firstFailed = t.Oldest.First
	}
	s.Pending, s.Bytes, s.Failed = s.Pending+t.Count, s.Bytes+t.Bytes, s.Failed+t.Failed
	note := func(versionID string, marks []object.Mark) {
		for _, m := range marks {
			switch {
			case m.Destination != s.Destination:
			case m.Failure != "" && len(s.Failures) < maxFailures:
				s.Failures = append(s.Failures, Failure{key, versionID, m.Failure})
			case m.Problem != "" && len(s.Stalled) < maxFailures:
				s.Stalled = append(s.Stalled, Failure{key, versionID, m.Problem})
			case m.Missing && (verifies && m.Relayed || skips && !m.Relayed) && len(s.Stalled) < maxFailures:
				s.Stalled = append(s.Stalled, Failure{key, versionID, MissingReplica})
			}
		}
	}
	note("", k.Deletion)
	for i := range k.Versions {
		if v := &k.Versions[i]; !v.IsLost(s.Destination) {
			note(v.VersionID, v.State.Marks)
		}
	}
}

// addLost includes the versions of one key that were lost before their replication.
func (s *Status) addLost(key string, k *object.KeyBacklog) {
	if k.Lost[s.Destination] == 0 {
		return
	}
	s.Lost += k.Lost[s.Destination]
	if s.lastLost.Less(k.State) {
		s.lastLost = k.State
	}
	for i := range k.Versions {
		if v := &k.Versions[i]; v.IsLost(s.Destination) && len(s.LostVersions) < maxFailures {
			s.LostVersions = append(s.LostVersions, Failure{key, v.VersionID, "its data was lost, and has been written off"})
		}
	}
}

// fence makes the drives reject writes from processes that have older rules than b.
func (s *Sender) fence(ctx context.Context, b object.Bucket) error {
	s.mu.Lock()
	done := s.fenced[b.ID] >= b.Epoch
	s.mu.Unlock()
	if done {
		return nil
	}
	if err := s.marks.Fence(ctx, b); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fenced[b.ID] = max(s.fenced[b.ID], b.Epoch)
	return nil
}
