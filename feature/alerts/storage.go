package alerts

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// These job rows are stored on each node's drives.
const (
	stateRow = "findings" // the byte stateFormat, followed by a state as gzipped JSON
	runsRow  = "runs"     // the number of consecutive runs without a shutdown, in decimal
)

const (
	stateFormat   = 1
	maxStateBytes = 8 << 20 // after decompression
	storedCopies  = 2
	driveTimeout  = 5 * time.Second

	// A process is in a crash loop if its last crashLimit runs have each ended without a shutdown,
	// and none but the first has lasted for stableAfter.
	crashLimit  = 3
	stableAfter = time.Hour
)

// Drive is the part of disk.Drive that stores the state.
type Drive interface {
	Job(ctx context.Context, name string) ([]byte, error)
	SetJob(ctx context.Context, name string, value []byte) error
}

// encode returns the stored form of a state. It omits as much of the older history as is needed to
// fit a job row.
func (s *state) encode() []byte {
	stored := *s
	for {
		out := bytes.NewBuffer([]byte{stateFormat})
		w := gzip.NewWriter(out)
		_ = json.NewEncoder(w).Encode(stored) // Neither the values nor the buffer can fail.
		_ = w.Close()
		if out.Len() <= disk.MaxJob || len(stored.History) == 0 {
			return out.Bytes()
		}
		stored.History = stored.History[(len(stored.History)+1)/2:]
	}
}

// decodeState parses the result of encode. The raised problems count as last seen before any
// process started, and those that had ended remain so. The timers of the others continue, because a
// process that is killed again and again would otherwise never raise one.
func decodeState(raw []byte) (*state, error) {
	const op = "alerts.decodeState"
	if len(raw) == 0 || raw[0] != stateFormat {
		return nil, errs.E(op, errs.Unsupported, "the stored history of findings has an unsupported version")
	}
	r, err := gzip.NewReader(bytes.NewReader(raw[1:]))
	if err != nil {
		return nil, errs.As(op, errs.Corrupt, err)
	}
	s := &state{}
	if err := json.NewDecoder(io.LimitReader(r, maxStateBytes)).Decode(s); err != nil {
		return nil, errs.As(op, errs.Corrupt, err)
	}
	for i := range s.Problems {
		p := &s.Problems[i]
		p.Absent = 0
		p.Unseen = checkEvery
		if p.Raised {
			p.Unseen = 365 * 24 * time.Hour
		}
		if !p.Ended.IsZero() {
			p.Absent = clearAfter
		}
	}
	return s, nil
}

// readRow returns the copies of a row on the drives that respond in time.
func (s *Service) readRow(ctx context.Context, name string) [][]byte {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // The disks may have to spin up.
	defer cancel()
	drives := s.Drives()
	copies := make([][]byte, len(drives))
	var reads sync.WaitGroup
	for i, d := range drives {
		reads.Go(func() { copies[i], _ = d.Job(ctx, name) }) // Another drive or node has a copy.
	}
	reads.Wait()
	return slices.DeleteFunc(copies, func(raw []byte) bool { return raw == nil })
}

// writeRow stores a row on the first drives that accept it, and reports whether any has.
func (s *Service) writeRow(ctx context.Context, name string, value []byte, copies int) bool {
	written := 0
	for _, d := range s.Drives() {
		if written == copies {
			break
		}
		attempt, cancel := context.WithTimeout(ctx, driveTimeout)
		if err := d.SetJob(attempt, name, value); err != nil {
			s.Logger.Debug("failed to store the state of the alerts on a drive", "err", err)
		} else {
			written++
		}
		cancel()
	}
	return written > 0
}

// load merges the stored states into the current one.
func (s *Service) load(ctx context.Context) {
	copies := s.readRow(ctx, stateRow)
	s.mu.Lock()
	defer s.mu.Unlock()
	stored := &state{}
	for _, raw := range slices.Backward(copies) { // The first drives have the newest timers.
		one, err := decodeState(raw)
		if err != nil {
			s.Logger.Info("ignoring a stored history of findings", "err", err)
			continue
		}
		stored.merge(one, true)
	}
	s.saved = stored.version(!s.targets.Load().isEmpty())
	s.adopt(stored, true)
}

// save stores the state if it has changed.
func (s *Service) save(ctx context.Context) {
	s.mu.Lock()
	withTimers := !s.targets.Load().isEmpty()
	version := s.state.version(withTimers)
	var raw []byte
	if version != s.saved {
		stored := s.state
		stored.Problems = slices.DeleteFunc(slices.Clone(stored.Problems), func(p problem) bool { return !p.isStored(withTimers) })
		raw = stored.encode()
	}
	s.mu.Unlock()
	if raw != nil && s.writeRow(ctx, stateRow, raw, storedCopies) {
		s.saved = version
	}
}

// keepSaved stores each change of the state until ctx is done. It has its own goroutine, so that a
// hung drive delays no message. Each check or call of the coordinator wakes it, which retries a
// failed write.
func (s *Service) keepSaved(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-s.changed:
		case <-ctx.Done():
		}
		s.save(ctx)
	}
	final, cancel := context.WithTimeout(context.WithoutCancel(ctx), driveTimeout)
	defer cancel()
	s.save(final)
}

// countRuns detects a crash loop, in which a process could otherwise keep sending heartbeats. It
// writes to the drives at the start and the shutdown, and once after a crash.
func (s *Service) countRuns(ctx context.Context) {
	crashes := 0
	for _, raw := range s.readRow(ctx, runsRow) {
		n, _ := strconv.Atoi(string(raw)) // A damaged count starts over.
		crashes = max(crashes, n)
	}
	store := func(ctx context.Context, runs int) {
		s.writeRow(ctx, runsRow, []byte(strconv.Itoa(runs)), len(s.Drives()))
	}
	s.crashes.Store(int64(crashes))
	store(ctx, crashes+1)
	if crashes > 0 && retry.Sleep(ctx, stableAfter) {
		s.crashes.Store(0)
		store(ctx, 1)
	}
	<-ctx.Done()
	final, cancel := context.WithTimeout(context.WithoutCancel(ctx), driveTimeout)
	defer cancel()
	store(final, 0)
}
