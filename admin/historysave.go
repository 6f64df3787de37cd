package admin

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// A saved history is the byte savedHistoryVersion, followed by signed varints:
//
//   - The time of saving, in Unix milliseconds.
//   - For each sample, oldest first: its age at that time in milliseconds, and the change of each
//     of the countAll counters since the previous sample. The first sample's changes are zero.
//
// A change of the counters or of the bounds in latencies needs a new version.
const savedHistoryVersion = 1

// Save returns the samples in a form that Restore accepts, or nil if they contain no requests. It
// thins out old samples to the resolution at which they are shown, so the result is under 64 KiB
// even at a million requests per second.
func (h *History) Save(now time.Time) []byte {
	h.Keep(now)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.seen[0].counts == h.seen[len(h.seen)-1].counts {
		return nil
	}

	saved := binary.AppendVarint([]byte{savedHistoryVersion}, now.UnixMilli())
	previous := h.seen[0]
	for i, sample := range h.seen {
		age := now.Sub(sample.at)
		isInner := i > 0 && i < len(h.seen)-1
		if isInner && sample.at.Sub(previous.at) < savedResolution(age)-HistoryStep/2 {
			continue
		}
		saved = binary.AppendVarint(saved, age.Milliseconds())
		for k, count := range sample.counts {
			saved = binary.AppendVarint(saved, int64(math.Round(count)-math.Round(previous.counts[k])))
		}
		previous = sample
	}
	return saved
}

// savedResolution returns the step of the console's shortest chart that reaches back to the given age.
func savedResolution(age time.Duration) time.Duration {
	chart := 24 * time.Hour
	switch {
	case age <= time.Hour:
		chart = time.Hour
	case age <= 6*time.Hour:
		chart = 6 * time.Hour
	}
	return time.Duration(stepsPerPoint(int(chart/HistoryStep))) * HistoryStep
}

// Restore continues the newest of the given results of Save. Call it before Run. The time since
// the save appears as a period without requests. If a result cannot be decoded, Restore uses the
// others, and returns an error.
func (h *History) Restore(now time.Time, saved ...[]byte) (err error) {
	var newest *Counts
	var newestAt time.Time
	for _, raw := range saved {
		c, at, failed := decodeHistory(raw)
		if failed != nil {
			err = failed
		} else if newest == nil || at.After(newestAt) {
			newest = c
			newestAt = at
		}
	}
	downtime := max(now.Sub(newestAt), 0) // The clock may have been set back.
	if newest == nil || downtime >= 24*time.Hour {
		return err
	}

	// Counts requires evenly spaced samples. This process's counters start at zero, so the restored
	// ones are shifted to end there.
	final := newest.Counts[len(newest.Counts)-1]
	steps := int(min(math.Ceil((newest.Ago[0]+downtime.Seconds())/HistoryStep.Seconds()), float64(maxHistorySteps)))
	var restored []totals
	for i := steps; i > 0; i-- {
		age := time.Duration(i) * HistoryStep
		sample := totals{at: now.Add(-age), counts: newest.at((age - downtime).Seconds())}
		for k := range sample.counts {
			sample.counts[k] -= final[k]
		}
		restored = append(restored, sample)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.seen = restored
	return err
}

// decodeHistory returns the samples of a saved history, and the time to which their ages refer.
func decodeHistory(saved []byte) (*Counts, time.Time, error) {
	const op = "admin.History.Restore"
	if len(saved) == 0 || saved[0] != savedHistoryVersion {
		return nil, time.Time{}, errs.E(op, errs.Unsupported, "the saved traffic history has an unsupported version")
	}
	damaged := errs.E(op, errs.Corrupt, "the saved traffic history is damaged")

	var numbers []int64
	for rest := saved[1:]; len(rest) > 0; {
		number, size := binary.Varint(rest)
		if size <= 0 {
			return nil, time.Time{}, damaged
		}
		numbers = append(numbers, number)
		rest = rest[size:]
	}
	const perSample = 1 + countAll
	if len(numbers)%perSample != 1 {
		return nil, time.Time{}, damaged
	}

	c := &Counts{}
	var counts [countAll]float64
	for sample := numbers[1:]; len(sample) > 0; sample = sample[perSample:] {
		for k := range counts {
			counts[k] += float64(sample[1+k])
		}
		c.Ago = append(c.Ago, float64(sample[0])/1000)
		c.Counts = append(c.Counts, counts)
	}
	if !c.valid() {
		return nil, time.Time{}, damaged
	}
	return c, time.UnixMilli(numbers[0]), nil
}
