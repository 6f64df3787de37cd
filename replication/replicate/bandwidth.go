package replicate

import (
	"context"
	"math"
	"slices"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/bandwidth"
	"github.com/ostraka/ostraka/object"
)

// A rule's bandwidth limit applies to the cluster. Each process uses the fraction of it that equals
// its fraction of the partitions, so the processes need no coordination.

func limitsBandwidth(b object.Bucket) bool {
	return slices.ContainsFunc(b.Config.Replication().Rules, func(r bucket.ReplicationRule) bool { return r.Bandwidth > 0 })
}

// share returns the fraction of the partitions that this process is responsible for. It counts at
// least one partition, so that running transfers can finish.
func (s *Sender) share() float64 {
	layout := s.env.Layout()
	if layout == nil {
		return 1
	}
	online, local := map[uint16]bool{}, map[uint16]bool{}
	for _, d := range layout.Drives() {
		_, online[d.Num] = s.env.Drive(d.Num)
	}
	for _, d := range s.env.Open() {
		local[d.Num()] = true
	}
	all, own := 0, 0
	for p := range layout.Partitions() {
		members := layout.Group(p).Drives
		all++
		if i := slices.IndexFunc(members, func(num uint16) bool { return online[num] }); i >= 0 && local[members[i]] {
			own++
		}
	}
	return float64(max(own, 1)) / float64(all)
}

// setLimits applies the given fraction of the bandwidth limits, also to running transfers.
func (l *lane) setLimits(rules *bucket.Replication, share float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	limiters := map[string]*bandwidth.Limiter{}
	for i := range rules.Rules {
		if rule := &rules.Rules[i]; rule.Bandwidth > 0 && rule.Destination() == l.id.destination {
			limit := float64(rule.Bandwidth) * share
			if limiters[rule.ID] = l.limiters[rule.ID]; limiters[rule.ID] == nil {
				limiters[rule.ID] = bandwidth.New(limit)
			}
			limiters[rule.ID].SetRate(limit)
		}
	}
	for id, limiter := range l.limiters {
		if limiters[id] == nil {
			limiter.SetRate(math.MaxFloat64) // Running transfers still use it.
		}
	}
	l.limiters = limiters
}

// throttle waits until the bandwidth limit of a rule allows n more bytes.
func (l *lane) throttle(ctx context.Context, ruleID string, n int) error {
	l.mu.Lock()
	limiter := l.limiters[ruleID]
	l.mu.Unlock()
	return limiter.Wait(ctx, n)
}
