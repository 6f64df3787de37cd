package metadata

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/silence"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// scanHedgeAfter is the minimum time for which a listing waits for a drive after the others have
// responded, before it also queries substitutes.
const scanHedgeAfter = 250 * time.Millisecond

// scanBatch is a set of concurrent requests of a listing.
type scanBatch struct {
	scans   []driveScan
	replies []*record.NodeScanReply // nil if the request has failed or is pending
	done    []bool
	pending int
	results chan scanResult // buffered for all requests
}

type scanResult struct {
	index int
	reply *record.NodeScanReply
}

func (b *scanBatch) add(r scanResult) {
	b.replies[r.index] = r.reply
	b.done[r.index] = true
	b.pending--
}

// startBatch starts the requests, of which maxGather run at a time.
func (l *listing) startBatch(ctx context.Context, running *sync.WaitGroup, scans []driveScan, need int) *scanBatch {
	b := &scanBatch{
		scans:   scans,
		replies: make([]*record.NodeScanReply, len(scans)),
		done:    make([]bool, len(scans)),
		pending: len(scans),
		results: make(chan scanResult, len(scans)),
	}
	slots := make(chan struct{}, maxGather)
	for i := range scans {
		running.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			r, err := l.send(ctx, &scans[i], need)
			if err != nil {
				l.c.Logger.Debug("listing failed on drives", "drives", scans[i].drives(), "err", err)
				r = nil
			}
			b.results <- scanResult{i, r}
		})
	}
	return b
}

// sendAll sends the requests concurrently and returns the replies, with nil for requests that failed.
//
// If some drives are late, it also queries substitutes, starting after the entry last. If those
// respond first, the late requests count as failed, the substitutes' requests and replies are
// appended to the results, and l.cover is updated.
func (l *listing) sendAll(ctx context.Context, scans []driveScan, last *ScanEntry, need int) ([]driveScan, []*record.NodeScanReply) {
	calls, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	stop := func() {
		cancel()
		running.Wait()
	}
	defer stop()

	batch := l.startBatch(calls, &running, scans, need)
	for l.waitUntilLate(batch) {
		cover, added, ok := l.coverWithoutLate(batch)
		if !ok { // After another reply, the substitutes may suffice.
			batch.add(<-batch.results)
			continue
		}

		l.hedged = true
		withoutLate := slices.Clone(batch.replies)
		hedge := l.startBatch(calls, &running, l.planScans(added, last, need), need)
		if !succeedsFirst(hedge, batch) {
			break
		}
		stop() // The requests read l.cover.
		l.saveFallback()
		l.cover = cover
		return slices.Concat(scans, hedge.scans), slices.Concat(withoutLate, hedge.replies)
	}
	for batch.pending > 0 {
		batch.add(<-batch.results)
	}
	return scans, batch.replies
}

// waitUntilLate collects the replies of b. It returns true as soon as the remaining ones are late,
// and false if all have arrived.
func (l *listing) waitUntilLate(b *scanBatch) bool {
	check := time.NewTicker(silence.CheckInterval)
	defer check.Stop()
	start := time.Now()
	var lastReply time.Time
	for b.pending > 0 {
		select {
		case r := <-b.results:
			b.add(r)
			if r.reply != nil {
				lastReply = time.Now()
			}
		case <-check.C:
			// If all drives are slow, more requests would only add to their load.
			outlier := !lastReply.IsZero() && time.Since(lastReply) >= max(b.hedgeAfter(), lastReply.Sub(start))
			if l.waitsForSilentNode(b) || outlier && !l.hedged {
				return true
			}
		}
	}
	return false
}

// hedgeAfter returns the minimum wait for the pending requests. A node that merges the pages of its
// drives gets the time to leave out a late drive itself.
func (b *scanBatch) hedgeAfter() time.Duration {
	for i := range b.scans {
		if !b.done[i] && b.scans[i].group != nil {
			return scanHedgeAfter + stragglerWait
		}
	}
	return scanHedgeAfter
}

func (l *listing) waitsForSilentNode(b *scanBatch) bool {
	for i := range b.scans {
		if b.done[i] {
			continue
		}
		if replica, online := l.c.Replicas.Replica(b.scans[i].drive); online && silence.Is(replica) {
			return true
		}
	}
	return false
}

// coverWithoutLate returns a cover without the drives that have not answered b or are offline, and
// the drives that it adds. The result ok is false if there is no such cover.
//
// A late drive's whole node may be paused, so drives on other nodes are preferred as substitutes.
func (l *listing) coverWithoutLate(b *scanBatch) (cover placement.Cover, added []uint16, ok bool) {
	var excluded []uint16
	for i := range b.scans {
		if b.replies[i] == nil {
			excluded = append(excluded, b.scans[i].drives()...)
		}
	}
	drives := l.cover.Layout().Drives()
	lateNodes := map[[16]byte]bool{}
	for _, d := range drives {
		if slices.Contains(excluded, d.Num) {
			lateNodes[d.Node] = true
		}
	}

	var onLateNodes []uint16
	for _, d := range drives {
		if slices.Contains(l.cover.Drives(), d.Num) {
			continue
		}
		if _, online := l.c.Replicas.Replica(d.Num); !online {
			excluded = append(excluded, d.Num)
		} else if lateNodes[d.Node] {
			onLateNodes = append(onLateNodes, d.Num)
		}
	}

	cover, added, err := l.cover.Extend(l.c.Rand(), slices.Concat(excluded, onLateNodes)...)
	if err != nil {
		cover, added, err = l.cover.Extend(l.c.Rand(), excluded...)
	}
	return cover, added, err == nil
}

// succeedsFirst reports whether all requests of hedge succeed before all those of original do.
func succeedsFirst(hedge, original *scanBatch) bool {
	for hedge.pending > 0 {
		select {
		case r := <-hedge.results:
			if r.reply == nil {
				return false
			}
			hedge.add(r)
		case r := <-original.results:
			original.add(r)
			if original.pending == 0 && !slices.Contains(original.replies, nil) {
				return false
			}
		}
	}
	return true
}

// saveFallback remembers the cover before drives are removed that may only be slow.
func (l *listing) saveFallback() {
	if l.fallback == nil {
		cover := l.cover
		l.fallback = &cover
	}
}
