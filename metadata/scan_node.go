package metadata

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
)

// stragglerWait is the minimum time for which a node waits for its remaining drives after one of
// them has returned a page.
const stragglerWait = 500 * time.Millisecond

// NodeScanner is a Replica on another node that can scan several of that node's drives in one call.
type NodeScanner interface {
	// Node returns a comparable value that is equal for the drives of one node.
	Node() any
	// ScanNode runs the function ScanNode on the node.
	ScanNode(ctx context.Context, m *record.NodeScanRequest) (*record.NodeScanReply, error)
}

// ScanNode scans several local drives and merges their pages. It leaves out drives that are offline,
// fail, or are much slower than the others.
//
// ScanNode does not choose between different rows of a key. Only the reader's layout determines
// which drives count toward a quorum, so the reply lists the drives that have each row.
func ScanNode(ctx context.Context, local Replicas, m *record.NodeScanRequest) (*record.NodeScanReply, error) {
	const op = "metadata.ScanNode"
	if len(m.Limits) != len(m.Drives) || len(m.Drives) > record.MaxScanDrives {
		return nil, errs.E(op, errs.Invalid, "the request has a malformed list of drives")
	}
	pages := scanDrives(ctx, local, m)
	if err := ctx.Err(); err != nil {
		return nil, errs.Wrap(op, err)
	}
	return mergePages(pages, pageLimit(m.Scan.Limit)), nil
}

// scanDrives returns the page of each drive in m, or nil for a drive that is left out.
func scanDrives(ctx context.Context, local Replicas, m *record.NodeScanRequest) []*ScanReply {
	calls, cancel := context.WithCancel(ctx)
	defer cancel()
	pages := make([]*ScanReply, len(m.Drives))
	done := make(chan int, len(m.Drives))
	start, running := time.Now(), 0
	for i, drive := range m.Drives {
		rep, ok := local.Replica(drive)
		if !ok || m.Limits[i] == 0 {
			continue
		}
		running++
		go func() {
			req := m.Scan
			req.Drive, req.Limit = drive, int(m.Limits[i])
			if r, err := rep.Scan(calls, &req); err == nil && (len(r.Entries) > 0 || !r.Truncated) {
				pages[i] = r
			}
			done <- i
		}()
	}
	var late <-chan time.Time
	for running > 0 {
		select {
		case i := <-done:
			if running--; pages[i] == nil || running == 0 {
				continue
			}
			// On a busy node, all drives are slow, so the wait grows with the time taken so far.
			wait := max(stragglerWait, time.Since(start))
			if deadline, ok := ctx.Deadline(); ok {
				wait = min(wait, time.Until(deadline)/2)
			}
			late = time.After(wait)
		case <-late:
			cancel() // A canceled call returns even if its drive hangs.
		}
	}
	return pages
}

// mergePages merges pages into at most limit names. It stops at the end of the first truncated
// page, because that drive's later rows are unknown.
func mergePages(pages []*ScanReply, limit int) *record.NodeScanReply {
	r := &record.NodeScanReply{Drives: make([]record.ScannedDrive, len(pages))}
	sources := make([]scanSource, len(pages))
	total := 0
	for i, p := range pages {
		if p != nil {
			r.Drives[i] = record.ScannedDrive{Responded: true, Over: p.Over}
			sources[i] = scanSource{entries: p.Entries, more: p.Truncated}
			total += len(p.Entries)
		}
	}
	entries, holders := make([]ScanEntry, 0, min(total, limit)), make([]uint64, 0, min(total, limit))
	var tree loserTree
	tree.begin(sources)
	dry, size := false, 0
	i, e := tree.winner()
	for names := 0; e != nil && !dry && names < limit && len(entries) < maxPage && size <= maxPageBytes; names++ {
		first := len(entries)
		for least := e; e != nil && place(e, least) == 0; i, e = tree.winner() {
			s := &sources[i]
			s.advance()
			tree.next(i, s.entries)
			dry = dry || s.dry()
			r.Drives[i].Names++
			if !sameAddress(&e.Address, &least.Address) {
				continue // The reader uses only the smallest key under a common prefix.
			}
			if at := slices.IndexFunc(entries[first:], func(x ScanEntry) bool { return sameRow(&x, e) }); at >= 0 {
				holders[first+at] |= 1 << i
				continue
			}
			entries, holders = append(entries, *e), append(holders, 1<<i)
			size += e.Size()
		}
	}
	r.Page, r.Holders = ScanReply{Entries: entries, Truncated: dry || e != nil}, holders
	return r
}

// sameRow reports whether two entries of one register are interchangeable in a listing.
func sameRow(a, b *ScanEntry) bool {
	ballotA, idA, decidedA := a.Heading()
	ballotB, idB, decidedB := b.Heading()
	return ballotA == ballotB && idA == idB && decidedA == decidedB
}
