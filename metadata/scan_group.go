package metadata

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
)

// driveGroup is a set of drives on another node that a listing reads as one source.
type driveGroup struct {
	node   NodeScanner
	drives []uint16 // never reordered, because replies refer to drives by index
	// last is the node's previous reply, or nil. Drives that it left out are not queried again.
	last *record.NodeScanReply
}

// uses reports whether the listing still reads g.drives[i].
func (g *driveGroup) uses(i int) bool { return g.last == nil || g.last.Drives[i].Responded }

// inUse returns the drives that the listing still reads.
func (g *driveGroup) inUse() (drives []uint16) {
	for i, d := range g.drives {
		if g.uses(i) {
			drives = append(drives, d)
		}
	}
	return drives
}

// groupByNode returns one request for each source, without a position or limit. Local drives, and
// drives that are the only one of their node, are sources of their own.
func (l *listing) groupByNode(drives []uint16) []driveScan {
	var list []driveScan
	groups := map[any]*driveGroup{}
	for _, d := range drives {
		rep, online := l.c.Replicas.Replica(d)
		node, ok := rep.(NodeScanner)
		if !online || !ok || !l.byNode {
			list = append(list, driveScan{drive: d})
			continue
		}
		g := groups[node.Node()]
		if g == nil || len(g.drives) == record.MaxScanDrives {
			g = &driveGroup{node: node}
			groups[node.Node()] = g
			list = append(list, driveScan{drive: d, group: g})
		}
		g.drives = append(g.drives, d)
	}
	for i, q := range list {
		if q.group != nil && len(q.group.drives) == 1 {
			list[i].group = nil
		}
	}
	return list
}

// sendToGroup requests a merged page. The argument need is the total number of keys and common
// prefixes that the listing wants.
func (l *listing) sendToGroup(ctx context.Context, g *driveGroup, scan *ScanRequest, need int) (*record.NodeScanReply, error) {
	m := &record.NodeScanRequest{Scan: *scan, Drives: g.drives, Limits: make([]uint32, len(g.drives))}
	for i, d := range g.drives {
		if !g.uses(i) {
			continue
		}
		mean := l.share(d) * float64(need)
		if g.last != nil && (!l.omit || len(l.o.Delimiter) > 0) {
			// A drive can exceed its share by far. For example, it may have every common prefix.
			mean = max(mean, float64(g.last.Drives[i].Names*scan.Limit)/float64(max(len(g.last.Holders), 1)))
		}
		m.Limits[i] = uint32(requestSize(mean, scan.Limit))
	}
	r, err := g.node.ScanNode(ctx, m)
	if err == nil && !matchesRequest(r, m) {
		return nil, errs.E("metadata.Scan", errs.Unavailable, "the node's response does not match the requested drives")
	}
	return r, err
}

// matchesRequest reports whether r attributes every entry to requested drives that responded.
func matchesRequest(r *record.NodeScanReply, m *record.NodeScanRequest) bool {
	if len(r.Drives) != len(m.Drives) || len(r.Holders) != len(r.Page.Entries) {
		return false
	}
	var responded uint64
	for i := range r.Drives {
		if r.Drives[i].Responded {
			if m.Limits[i] == 0 {
				return false
			}
			responded |= 1 << i
		}
	}
	return !slices.ContainsFunc(r.Holders, func(h uint64) bool { return h == 0 || h&^responded != 0 })
}

// update records the node's reply, and returns the drives that it newly left out. Their buffered
// entries must stay in the merge, because they may stand for common prefixes of the other drives.
func (g *driveGroup) update(r *record.NodeScanReply) (missing []uint16) {
	for i, d := range g.drives {
		if g.uses(i) && !r.Drives[i].Responded {
			missing = append(missing, d)
		}
	}
	g.last = r
	return missing
}
