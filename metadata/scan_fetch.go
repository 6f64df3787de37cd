package metadata

import (
	"context"
	"math"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// driveScan describes a scan request to one drive, or to a group of drives.
type driveScan struct {
	drive uint16      // for a group, its first drive
	group *driveGroup // nil for a single drive
	after *ScanEntry  // nil starts at the beginning of the listing
	limit int
}

// drives returns the drives that q reads.
func (q *driveScan) drives() []uint16 {
	if q.group != nil {
		return q.group.inUse()
	}
	return []uint16{q.drive}
}

// planScans builds the requests for the drives, starting after the given entry. The argument need is
// the total number of keys and common prefixes wanted. Each drive or group is asked for its
// expected share of them.
func (l *listing) planScans(drives []uint16, after *ScanEntry, need int) []driveScan {
	if l.o.Kind == KindPart { // all parts are in one partition, so only its members have any
		g := l.group(l.o.Prefix)
		drives = slices.DeleteFunc(slices.Clone(drives), func(d uint16) bool { return g.Position(d) < 0 })
	}
	list := l.groupByNode(drives)
	for i := range list {
		q := &list[i]
		q.after = after
		q.limit = requestSize(l.share(q.drives()...)*float64(need), need)
	}
	return list
}

// fetchMore requests more entries from the drives that have run out of buffered entries, or are
// expected to run out soon. The argument need is the number of keys and common prefixes that are
// still to be merged. Each drive continues from its last entry. Its share is estimated from its
// contribution so far.
func (l *listing) fetchMore(ctx context.Context, m *merger, need int) error {
	var scans []driveScan
	for i := range m.sources {
		s := &m.sources[i]
		q := driveScan{drive: s.drive, group: s.group, after: s.end}
		mean := float64(s.used) / float64(max(m.merged, 1)) * float64(need)
		if l.omit { // Omitted rows were not counted.
			mean = l.share(q.drives()...) * float64(need)
		}
		buffered := len(s.entries)
		// If memory is short, the replies are smaller than mean, and must not pile up.
		runsLow := float64(buffered) < mean && buffered < s.longest
		if s.more && (buffered == 0 || runsLow) {
			q.limit = max(requestSize(mean, need)-buffered, 1)
			scans = append(scans, q)
		}
	}
	return l.gather(ctx, m, scans, need)
}

// gather sends the requests and adds the replies to m. If drives fail, it queries substitute
// drives. The argument need is the total number of keys and common prefixes wanted, and determines
// how much to request from a substitute. The error is Stale if the layout is out of date or a
// partition is between two epochs.
func (l *listing) gather(ctx context.Context, m *merger, scans []driveScan, need int) error {
	l.reserveMemory(scans)
	for len(scans) > 0 {
		sent, replies := l.sendAll(ctx, scans, m.last, need)
		if ctx.Err() != nil {
			return errs.Wrap("metadata.Scan", ctx.Err())
		}
		failed, err := l.addReplies(m, sent, replies)
		if err != nil || len(failed) == 0 {
			return err
		}

		next, substitutes, err := l.cover.Extend(l.c.Rand(), failed...)
		if err != nil && l.fallback != nil {
			// No substitutes are left. Query the earlier cover again, one drive per request.
			l.cover = *l.fallback
			l.fallback = nil
			l.byNode = false
			return l.restart(ctx, m, need)
		}
		if err != nil {
			return err
		}
		l.cover = next
		scans = l.planScans(substitutes, m.last, need)
	}
	return nil
}

// addReplies adds the reply to each scan to m, and returns the drives that have not responded.
func (l *listing) addReplies(m *merger, scans []driveScan, replies []*record.NodeScanReply) (failed []uint16, err error) {
	const op = "metadata.Scan"
	for i, r := range replies {
		q := &scans[i]
		switch {
		case r == nil:
			failed = append(failed, q.drives()...)
			m.drop(q.drive)
		case l.outdated(q, r):
			return nil, errs.E(op, errs.Stale,
				"cannot continue the listing: this node and the drives have different versions of the layout")
		case r.Page.Truncated && len(r.Page.Entries) == 0: // Continuing would loop forever.
			return nil, errs.E(op, errs.Unavailable,
				"cannot continue the listing: a drive returned an empty page but reported more entries")
		case q.group == nil:
			m.add(q.drive, &r.Page)
		default:
			m.addGroup(q.group, r)
			leftOut := q.group.update(r)
			failed = append(failed, leftOut...)
			if len(leftOut) > 0 {
				l.saveFallback()
			}
		}
	}
	return failed, nil
}

// outdated reports whether the reply to q shows that the listing's layout is out of date.
func (l *listing) outdated(q *driveScan, r *record.NodeScanReply) bool {
	layout := l.cover.Layout()
	group := func(partition uint32) (placement.Group, bool) {
		if partition >= layout.Partitions() {
			return placement.Group{}, false
		}
		return layout.Group(partition), true
	}
	if q.group == nil {
		return epochEnded(r.Page.Over, q.drive, group)
	}
	for i, drive := range q.group.drives {
		if epochEnded(r.Drives[i].Over, drive, group) {
			return true
		}
	}
	return false
}

// epochEnded reports whether the reader's layout is out of date for a drive. That is the case if
// the layout shows an epoch as current that the drive has already ended. The drive's reply may then
// be missing later writes. The callback looks up a partition in the layout, and returns false if
// the partition does not exist.
func epochEnded(over []EndedEpoch, drive uint16, group func(partition uint32) (placement.Group, bool)) bool {
	for _, o := range over {
		if g, ok := group(o.Partition); ok && g.Epoch <= o.Epoch && g.Position(drive) >= 0 {
			return true
		}
	}
	return false
}

// send sends one request. For a single drive, only the Page of the result is set.
func (l *listing) send(ctx context.Context, q *driveScan, need int) (*record.NodeScanReply, error) {
	call, cancel := stall.WithTimeout(ctx, l.c.CallTimeout)
	defer cancel()
	req := l.request(q.after)
	req.Drive = q.drive
	req.Limit = q.limit
	req.MaxBytes = l.memory.pageBytes(&req)
	if q.group != nil {
		return l.sendToGroup(call, q.group, &req, need)
	}

	rep, ok := l.c.Replicas.Replica(q.drive)
	if !ok {
		return nil, errOffline
	}
	r, err := rep.Scan(call, &req)
	if err != nil {
		return nil, err
	}
	return &record.NodeScanReply{Page: *r}, nil
}

// request builds the request for the entries that follow the given entry. If that entry is nil, the
// request starts at the beginning of the listing.
func (l *listing) request(after *ScanEntry) ScanRequest {
	o := &l.o
	m := ScanRequest{
		Header:      Header{BucketEpoch: o.BucketEpoch},
		Kind:        o.Kind,
		Bucket:      o.Bucket,
		Prefix:      o.Prefix,
		After:       o.After,
		AfterPrefix: o.AfterPrefix,
		AfterSub:    o.AfterSub,
		Delimiter:   o.Delimiter,
		Upload:      o.Upload,
		From:        o.From,
		Fenced:      o.Fenced,
		OmitDeleted: l.omit,
		Brief:       o.Brief,

		OmitDeletedWitnesses: l.omitWitnesses,
	}
	if after == nil {
		return m
	}

	m.After = after.Address.Key
	m.AfterPrefix = false
	m.AfterSub = nil
	m.From = after.Address.Part + 1
	if after.Prefix != nil {
		m.After = after.Prefix
		m.AfterPrefix = true
	} else if o.Kind == KindUpload {
		m.AfterSub = slices.Clone(after.Address.Upload[:])
	}
	return m
}

// shares holds the number of partitions that each drive is a member of in a layout.
type shares struct {
	layout  *placement.Layout
	members map[uint16]int
}

// sharesOf counts the partitions of each drive in the layout l. It caches the result for the most
// recent layout.
func (c *Client) sharesOf(l *placement.Layout) *shares {
	if s := c.shares.Load(); s != nil && s.layout == l {
		return s
	}
	s := &shares{layout: l, members: make(map[uint16]int, len(l.Drives()))}
	for p := range l.Partitions() {
		for _, d := range l.Group(p).Drives {
			s.members[d]++
		}
	}
	c.shares.Store(s)
	return s
}

// requestSize returns how many entries to request from a drive. The argument most is the total
// number of keys and common prefixes that are needed. The argument mean is how many of them the
// drive is expected to have. If keys are randomly distributed, the result is too small for only
// about one drive in a thousand.
func requestSize(mean float64, most int) int {
	return min(int(mean+3*math.Sqrt(mean))+3, most)
}

// share returns the fraction of the listed keys that the drives are expected to have together.
func (l *listing) share(drives ...uint16) float64 {
	if l.o.Kind == KindPart {
		return 1
	}
	n := 0
	for _, d := range drives {
		n += l.shares.members[d]
	}
	return min(float64(n)/float64(l.cover.Layout().Partitions()), 1)
}
