package stall

import "slices"

// A write continues without a node whose link is slower than the others by more than these factors.
const (
	// unequalFactor applies if the data keeps its redundancy without the node.
	unequalFactor = 4
	// hopelessFactor applies even if it does not.
	hopelessFactor = 10
)

// rivalFactor is by how much a busy link must be faster than another to count as taking its share.
const rivalFactor = 2

// Rate is the recent speed of the link to a node, in bytes per second, while it had data to send. The
// zero value means that the speed is unknown.
type Rate struct {
	Sent float64 // the bytes that the node has received from this process, on all connections
	// Total also includes the bytes from the node. Its acknowledgments queue behind these, which can
	// make Sent too low.
	Total float64
	// IsBusy is true if the link has had data to send for most of the last seconds.
	IsBusy bool
}

// Rater is implemented by clients of another node, and of its drives and shards.
type Rater interface {
	LinkRate() Rate
}

// IsOutpaced reports whether a write should continue without a late target, although the target's link
// makes progress. finished holds the targets that wait for it, of which the write needs quorum.
// Targets that are no Rater are local. If redundant is true, at least k+1 shards remain without the
// late target. alsoLate holds the other targets of the write.
//
// Links that share an uplink can get very unequal parts of it. A low rate therefore counts only after the
// faster links have become idle, which they do when the writes wait for the late target.
func IsOutpaced[T any](late T, finished []T, quorum int, redundant bool, alsoLate ...T) bool {
	target, remote := any(late).(Rater)
	if !remote || len(finished) < quorum {
		return false
	}

	var rates []float64 // of the remote targets, fastest first
	for _, other := range finished {
		if r, ok := any(other).(Rater); ok {
			rates = append(rates, r.LinkRate().Sent)
		}
	}
	slices.Sort(rates)
	slices.Reverse(rates)
	own := target.LinkRate().Total
	if len(rates) == 0 || own == 0 {
		return false
	}
	for _, other := range slices.Concat(finished, alsoLate) {
		if r, ok := any(other).(Rater); ok {
			if rate := r.LinkRate(); rate.IsBusy && rate.Sent > rivalFactor*own {
				return false
			}
		}
	}

	local := len(finished) - len(rates)
	slowestNeeded := rates[max(quorum-local-1, 0)]
	return own*hopelessFactor < rates[0] || redundant && own*unequalFactor < slowestNeeded
}
