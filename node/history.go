package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file decides whether the drives of one machine have the same history. A drive that was restored
// from a snapshot, and has then run without the others, has forked. It can have buckets and objects of
// its own, and its counters can overtake theirs, so only identity reveals it.
//
// Whenever a drive enters service, it appends a random token to its lineage. Once that is durable, the
// drives record each other's newest token, with the ceiling that was reached under it. A drive that is
// offline, or crashes between the two writes, therefore never lacks a token that another has recorded.
//
// Both are JSON in job rows. Release 0.8.0 leaves the rows as they are, and they stay true.
const (
	lineageJob   = "lineage"
	sightingsJob = "sightings"
)

// These limits keep the rows below disk.MaxJob.
const (
	maxTokens    = 700
	maxSightings = 200
)

// lineage lists the tokens that a drive has stored.
type lineage struct {
	// Origin is set if the drive has had to start a new lineage. Earlier tokens then prove nothing.
	Origin disk.ID `json:"origin,omitzero"`
	// Rebuilt is when the drive had last received a new database. A repair can expose an older row.
	Rebuilt time.Time `json:"rebuilt,omitzero"`
	// Run identifies the process that has appended the last token. Alone is true if it had only one path.
	Run   disk.ID `json:"run"`
	Alone bool    `json:"alone,omitempty"`
	// Dropped counts the oldest tokens, which no longer fit.
	Dropped int     `json:"dropped,omitempty"`
	Tokens  []token `json:"tokens"`
}

// token is an entry of a lineage.
type token struct {
	ID      disk.ID `json:"id"`
	Ceiling uint64  `json:"ceiling"` // the drive's ceiling when it stored the token
}

// sighting records that a drive has stored a token, and has reached a ceiling before its next one.
type sighting struct {
	Origin  disk.ID `json:"origin,omitzero"`
	Run     disk.ID `json:"run"`
	Index   int     `json:"index"` // of the token, counting the dropped ones
	Token   disk.ID `json:"token"`
	Ceiling uint64  `json:"ceiling"`
}

// history is what one drive has stored about itself and about other drives.
type history struct {
	path      string
	id        disk.ID
	ceiling   uint64
	lineage   lineage
	sightings map[disk.ID]sighting // by drive ID, including drives that are offline or retired
}

// readHistory reads the rows of a drive. Damaged rows count as unknown, and are not an error.
func readHistory(ctx context.Context, d JobReader, path string, id *disk.Identity, ceiling uint64) (*history, error) {
	h := &history{path: path, id: id.Drive, ceiling: ceiling}
	var rebuilt time.Time
	if len(id.Rebuilds) > 0 {
		rebuilt = id.Rebuilds[len(id.Rebuilds)-1]
	}

	isIntact, err := readJSONJob(ctx, d, lineageJob, &h.lineage)
	if err != nil {
		return nil, err
	}
	if !isIntact || !h.lineage.Rebuilt.Equal(rebuilt) {
		h.lineage = lineage{Origin: disk.NewID(), Rebuilt: rebuilt}
	}

	isIntact, err = readJSONJob(ctx, d, sightingsJob, &h.sightings)
	if !isIntact {
		h.sightings = nil
	}
	return h, err
}

// readJSONJob decodes a job row into v. If the row does not exist, it is intact, and v is unchanged.
func readJSONJob(ctx context.Context, d JobReader, name string, v any) (isIntact bool, err error) {
	value, err := d.Job(ctx, name)
	if errs.Is(err, errs.Corrupt) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return value == nil || json.Unmarshal(value, v) == nil, nil
}

// with returns a copy of l that ends with t.
func (l lineage) with(t token) lineage {
	excess := max(len(l.Tokens)+1-maxTokens, 0)
	l.Dropped += excess
	l.Tokens = append(slices.Clone(l.Tokens[excess:]), t)
	return l
}

// lacks reports whether the drive is certainly missing a state that the other drive has recorded.
func (h *history) lacks(other *history) bool {
	seen, ok := other.sightings[h.id]
	l := &h.lineage
	i := seen.Index - l.Dropped
	isForgotten := i < 0 || !l.Origin.IsZero() && l.Origin != seen.Origin
	switch {
	case !ok || isForgotten:
		return false
	case i >= len(l.Tokens) || l.Tokens[i].ID != seen.Token:
		return true
	case i+1 < len(l.Tokens): // The snapshot may have been taken while the token was the newest.
		return l.Tokens[i+1].Ceiling < seen.Ceiling
	}
	return h.ceiling < seen.Ceiling
}

// isEarlierStateOf reports whether a drive that lacks a state has no history of its own: it last ran
// together with the other drive, which has not lost that time.
func (h *history) isEarlierStateOf(other *history) bool {
	seen, ok := h.sightings[other.id]
	return ok && seen.Run == h.lineage.Run && !other.lacks(h) && h.ceiling < other.sightings[h.id].Ceiling
}

// follows reports whether the drive shares the history of a fork, and not that of the drive that has
// revealed the fork.
func (h *history) follows(fork, revealer *history) bool {
	seen, ok := h.sightings[fork.id]
	_, isKnown := revealer.sightings[h.id]
	return ok && !fork.lacks(h) && (seen.Run == fork.lineage.Run || !isKnown)
}

// verdict is the result of comparing a drive's history with those of the others.
type verdict uint8

const (
	consistent verdict = iota
	rolledBack         // The drive has an earlier state of the others' history.
	forked             // The drive may have a history of its own.
)

// compareHistories returns the verdict on each drive. isDecided is false if the drives that would remain
// are not clearly the original ones. That is so if they contradict each other, or if a fork includes a
// drive that has lost nothing.
func compareHistories(all []*history) (verdicts map[*history]verdict, isDecided bool) {
	verdicts = map[*history]verdict{}
	revealers := map[*history][]*history{}
	for _, h := range all {
		for _, other := range all {
			if other != h && h.lacks(other) {
				revealers[h] = append(revealers[h], other)
			}
		}
		if slices.ContainsFunc(revealers[h], h.isEarlierStateOf) {
			verdicts[h] = rolledBack
		} else if len(revealers[h]) > 0 {
			verdicts[h] = forked
		}
	}

	isDecided = true
	var followers []*history
	for _, fork := range all {
		if verdicts[fork] != forked {
			continue
		}
		isConsistent := func(h *history) bool { return verdicts[h] == consistent }
		isDecided = isDecided && slices.ContainsFunc(revealers[fork], isConsistent)
		for _, h := range all {
			isFollower := !slices.ContainsFunc(revealers[fork], func(revealer *history) bool { return !h.follows(fork, revealer) })
			if isConsistent(h) && isFollower {
				followers = append(followers, h)
			}
		}
	}
	for _, h := range followers {
		verdicts[h] = forked
	}
	return verdicts, isDecided && len(followers) == 0
}

// undecidedError asks the operator to choose among the histories.
func undecidedError(op string, all []*history) error {
	var runs []disk.ID
	paths := map[disk.ID][]string{}
	for _, h := range all {
		if paths[h.lineage.Run] == nil {
			runs = append(runs, h.lineage.Run)
		}
		paths[h.lineage.Run] = append(paths[h.lineage.Run], h.path)
	}
	var groups []string
	for _, run := range runs {
		groups = append(groups, "["+strings.Join(paths[run], " ")+"]")
	}
	return errs.E(op, errs.Invalid, fmt.Sprintf("the drives come from copies that have run separately, and cannot be merged. "+
		"These groups last ran together: %s. Use only the drives whose data you want to keep, "+
		"and copy objects out of the others with `ostraka salvage`", strings.Join(groups, " and ")))
}

// FindForks returns the drives of a stopped server that have forked from the others. Their records and
// their control plane must not be combined with those of the others. The error is of kind Invalid if
// only the operator can choose a history. mayLackRows reports whether damage can have exposed older job
// rows of a drive.
func FindForks(ctx context.Context, drives []*disk.ReadOnly, mayLackRows func(*disk.ReadOnly) bool) (forks []*disk.ReadOnly, _ error) {
	var all []*history
	driveOf := map[*history]*disk.ReadOnly{}
	for _, d := range drives {
		if d.Identity == nil || d.Database() == nil {
			continue
		}
		ceiling, ceilingErr := metadata.StoredCeiling(d.Database())
		h, err := readHistory(ctx, d, d.Path, d.Identity, ceiling)
		if err != nil {
			continue // The caller finds the damage when it reads the records.
		}
		// A retired drive can be the old database of a repair, which is older than its drive by design.
		if ceilingErr != nil || d.Identity.Retired != "" || mayLackRows(d) {
			h.lineage.Origin = disk.NewID()
		}
		all = append(all, h)
		driveOf[h] = d
	}

	verdicts, isDecided := compareHistories(all)
	if !isDecided {
		return nil, undecidedError("node.FindForks", all)
	}
	for _, h := range all {
		if verdicts[h] == forked {
			forks = append(forks, driveOf[h])
		}
	}
	return forks, ctx.Err()
}
