package adminapi

import (
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/wallclock"
)

// GrowthStep is the interval between usage samples, and MaxGrowthSamples is the number of samples
// retained.
const (
	GrowthStep       = 4 * time.Hour
	MaxGrowthSamples = int(30 * 24 * time.Hour / GrowthStep)
	// growthNeeds is the minimum period that the samples must cover before a trend is reported.
	growthNeeds = 12 * time.Hour
)

// Growth is the response of GET /-/admin/v1/usage/history. It contains the total size of all
// buckets, including incomplete uploads, over the last 30 days. The two lists are parallel, oldest
// first.
type Growth struct {
	At    []int64 `json:"at"` // Unix seconds
	Bytes []int64 `json:"bytes"`
}

// Due reports whether it is time for the next sample. It is also true if the last sample is dated
// in the future.
func (g Growth) Due(now time.Time) bool {
	if len(g.At) == 0 {
		return true
	}
	last := time.Unix(g.At[len(g.At)-1], 0)
	return now.Sub(last) >= GrowthStep || wallclock.IsFuture(last, now)
}

// With returns a copy of g with a new sample appended. It removes expired samples, and those that a
// fast clock has dated after now.
func (g Growth) With(now time.Time, bytes int64) Growth {
	if future := slices.IndexFunc(g.At, func(at int64) bool { return at > now.Unix() }); future >= 0 {
		g = Growth{At: g.At[:future], Bytes: g.Bytes[:future]}
	}
	from := max(len(g.At)+1-MaxGrowthSamples, 0)
	return Growth{At: append(append([]int64{}, g.At[from:]...), now.Unix()), Bytes: append(append([]int64{}, g.Bytes[from:]...), bytes)}
}

// PerDay returns the growth in bytes per day, by linear regression. It returns false if there are
// too few samples.
func (g Growth) PerDay() (float64, bool) {
	n := len(g.At)
	if n < 3 || n != len(g.Bytes) || time.Duration(g.At[n-1]-g.At[0])*time.Second < growthNeeds {
		return 0, false
	}
	var t, b float64 // means
	for i := range g.At {
		t += float64(g.At[i]-g.At[0]) / float64(n)
		b += float64(g.Bytes[i]) / float64(n)
	}
	var both, square float64
	for i := range g.At {
		at := float64(g.At[i]-g.At[0]) - t
		both += at * (float64(g.Bytes[i]) - b)
		square += at * at
	}
	if square == 0 {
		return 0, false
	}
	return both / square * (24 * time.Hour).Seconds(), true
}
