package metadata

import (
	"bytes"
	"context"
	"math"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

const (
	maxResolve = 8  // registers that one listing resolves concurrently
	maxGather  = 32 // drives or nodes that one listing queries concurrently
	maxDecoded = 64 // rows per batch with ScanOptions.Each, which reuses their memory
)

// Thresholds of ScanOptions.SkipDeleted, in keys.
const (
	minDeleted    = 32   // number of deleted keys after which drives are asked to omit deleted keys
	maxExtraReads = 128  // number of extra reads after which drives are asked for all rows again
	minSkipBudget = 1000 // keys that a page examines before it may end early
	// skipBudgetPerItem is the number of keys that a page examines for each requested item before
	// it may end early. It applies only if the resulting total exceeds minSkipBudget.
	skipBudgetPerItem = 16
)

// listing holds the state of one Scan. It reads from a cover, a set of drives that includes a read
// quorum of every partition.
type listing struct {
	c     *Client
	cover placement.Cover
	o     ScanOptions
	live  func(*State) bool // reports whether a register in this state is listed

	omit        bool // Drives are asked to omit deleted keys.
	stopAtFirst bool // The listing looks for one live key under a common prefix.
	full        bool // The page is full, so the scan only decides whether it is truncated.

	shares *shares
	byNode bool // Other nodes merge the pages of their drives.
	// fallback is the cover from before a node first left out a drive, or nil. That drive may only
	// be slow, so the listing returns to this cover if it runs out of substitutes.
	fallback *placement.Cover
}

func (c *Client) newListing(cover placement.Cover, o ScanOptions, live func(*State) bool) *listing {
	return &listing{
		c:      c,
		cover:  cover,
		o:      o,
		live:   live,
		shares: c.sharesOf(cover.Layout()),
		byNode: c.NodeScans != nil && c.NodeScans(),
	}
}

// group returns the drives of a key's partition.
func (l *listing) group(key []byte) placement.Group {
	layout := l.cover.Layout()
	return layout.Group(layout.PartitionOf(l.o.Bucket, key))
}

// members returns a function that reports whether a drive is a member of a key's partition. Calls
// for one key are consecutive, so the function caches the last lookup.
func (l *listing) members() func(key []byte, drive uint16) bool {
	var last []byte
	var drives []uint16
	return func(key []byte, drive uint16) bool {
		if drives == nil || !bytes.Equal(key, last) {
			last = key
			drives = l.group(key).Drives
		}
		return slices.Contains(drives, drive)
	}
}

// Scan lists registers in key order, with their chosen states. It omits objects whose current
// version is missing or a delete marker, and deleted uploads and parts. Every returned common
// prefix has a live key under it. Errors are those of Read. The error is Stale if any partition of
// the layout is in a newer epoch or between two epochs.
func (c *Client) Scan(ctx context.Context, cover placement.Cover, o ScanOptions) (ScanPage, error) {
	if err := c.enter("metadata.Scan"); err != nil {
		return ScanPage{}, err
	}
	defer c.work.Done()
	l := c.newListing(cover, o, func(s *State) bool {
		return s.Current != nil && (o.WithMarkers || s.Current.Kind != VersionDeleteMarker)
	})
	return l.page(ctx)
}

// page fills one page. From each drive, it requests the number of entries that the drive is
// expected to contribute. If that is not enough, it requests more, starting after the drive's last
// entry. Undecided rows are resolved before they are listed.
func (l *listing) page(ctx context.Context) (ScanPage, error) {
	limit := pageLimit(l.o.Limit)
	b := pageBuilder{
		l:      l,
		merger: merger{member: l.members(), brief: l.o.Brief, reuse: l.o.Each != nil},
		limit:  limit,
		need:   limit + 1, // One extra item shows whether the page is truncated.
	}
	if err := b.fill(ctx); err != nil {
		return ScanPage{}, err
	}
	return b.page, nil
}

// pageBuilder holds the state of one page of a listing. A name is a key or a common prefix. Every
// name that the drives report is merged, and the live ones become the items of the page.
type pageBuilder struct {
	l      *listing
	merger merger
	page   ScanPage
	item   ScanItem // reused for each call of ScanOptions.Each
	limit  int      // maximum number of items
	found  int      // number of items so far

	// These fields describe the last request to the drives.
	need         int // number of names that were requested
	mergedBefore int // value of merger.merged at the time
	foundBefore  int // value of found at the time

	sparse          bool // Most keys have turned out to be deleted.
	sparseRequested int  // number of names that were requested since then
}

// fill merges the entries of the drives and requests more, until the page is complete.
func (b *pageBuilder) fill(ctx context.Context) error {
	l := b.l
	m := &b.merger
	if err := l.gather(ctx, m, l.planScans(l.cover.Drives(), nil, b.need), b.need); err != nil {
		return err
	}

	batchSize := b.need
	if l.o.Each != nil {
		batchSize = maxDecoded
	}
	for {
		wanted := b.limit - b.found + 1
		if l.o.SkipDeleted {
			wanted = max(b.limit-b.found, 1)
			l.full = l.full || b.found == b.limit
		}
		candidates := m.next(min(wanted, batchSize))
		if err := l.resolveCandidates(ctx, candidates); err != nil {
			return err
		}
		complete := b.addLive(candidates)

		switch {
		case complete || m.done():
			return nil
		case l.omit && m.extraReads > maxExtraReads:
			if err := l.stopOmitting(ctx, m, b.need); err != nil {
				return err
			}
		case m.needsEntries():
			b.planRequest()
			if b.mayEndEarly() {
				b.page.Truncated = true
				return nil
			}
			if err := l.fetchMore(ctx, m, b.need); err != nil {
				return err
			}
		}
	}
}

// addLive adds the live candidates to the page, and reports whether the page is complete.
func (b *pageBuilder) addLive(candidates []candidate) (complete bool) {
	l := b.l
	if l.o.Each == nil {
		b.page.Items = slices.Grow(b.page.Items, min(len(candidates), b.limit-b.found))
	}
	for i := range candidates {
		cand := &candidates[i]
		// A common prefix is listed if the search for a live key under it has ended early.
		if !cand.unknown && (cand.row == nil || !l.live(&cand.row.State)) {
			continue
		}
		if b.found == b.limit {
			b.page.Truncated = true
			return true
		}
		b.add(cand)
		if l.stopAtFirst {
			return true
		}
	}
	return false
}

// add delivers one item, and records it as the position after which the next page starts.
func (b *pageBuilder) add(cand *candidate) {
	b.item = ScanItem{
		Address: cand.addr,
		Prefix:  cand.prefix,
		State:   &cand.row.State,
		Version: cand.row.State.Current,
		Latest:  true,
	}
	if each := b.l.o.Each; each != nil {
		each(&b.item)
	} else {
		b.page.Items = append(b.page.Items, b.item)
	}
	b.found++

	b.page.After = cand.addr.Key
	b.page.AfterPrefix = cand.prefix != nil
	b.page.AfterSub = nil
	if cand.prefix != nil {
		b.page.After = cand.prefix
	} else if b.l.o.Kind == KindUpload {
		b.page.AfterSub = slices.Clone(cand.addr.Upload[:])
	}
}

// planRequest sets the number of names to request next. Once most keys have turned out to be
// deleted, it also makes the drives omit those.
func (b *pageBuilder) planRequest() {
	l := b.l
	merged := b.merger.merged
	estimate := estimateNames(b.limit+1-b.found, b.need, merged-b.mergedBefore, b.found-b.foundBefore)
	b.mergedBefore = merged
	b.foundBefore = b.found

	mostlyDeleted := merged-b.found >= max(minDeleted, b.found)
	if l.o.SkipDeleted && !b.sparse && mostlyDeleted {
		b.sparse = true
		l.omit = true
		b.merger.quorum = func(key []byte) int { return l.group(key).Quorum.R }
	}
	if b.sparse {
		estimate = max(estimate, b.need) // The estimate does not include omitted keys.
		b.sparseRequested += estimate
	}
	b.need = estimate
}

// mayEndEarly reports whether the page has skipped so many deleted keys that it may be returned
// before it is full. The client must have received an item to continue from.
func (b *pageBuilder) mayEndEarly() bool {
	hasItems := b.found > 0 || b.l.full
	return hasItems && b.sparseRequested > max(minSkipBudget, skipBudgetPerItem*b.limit)
}

// stopOmitting makes the drives send deleted keys again for the rest of the listing. If a drive has
// missed many deletions, merging all rows is cheaper than one read for each of its stale rows.
func (l *listing) stopOmitting(ctx context.Context, m *merger, need int) error {
	l.omit = false
	m.quorum = nil
	return l.restart(ctx, m, need)
}

// restart discards the buffered entries, and queries the cover again from the last merged entry.
func (l *listing) restart(ctx context.Context, m *merger, need int) error {
	*m = merger{member: m.member, brief: m.brief, reuse: m.reuse, quorum: m.quorum, last: m.last}
	return l.gather(ctx, m, l.planScans(l.cover.Drives(), m.last, need), need)
}

// estimateNames estimates how many more names (keys or common prefixes) must be merged to fill the page.
// It assumes that the proportion of deleted names stays the same. The parameters are:
//
//   - itemsNeeded: the number of items that the page still needs
//   - requested: the number of names in the last request
//   - merged: the number of names merged since that request
//   - items: the number of live items that those names produced
func estimateNames(itemsNeeded, requested, merged, items int) int {
	if items == 0 {
		return min(max(itemsNeeded, 4*requested), maxPage)
	}
	return min(max(itemsNeeded*merged/items, itemsNeeded), maxPage)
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

// requestSize returns how many entries to request from a drive. The argument most is the total number of
// keys and common prefixes that are needed. The argument mean is how many of them the drive is
// expected to have. If keys are randomly distributed, the result is too small for only about one
// drive in a thousand.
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
		if s.more && (buffered == 0 || float64(buffered) < mean) {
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
	for len(scans) > 0 {
		replies := l.sendAll(ctx, scans, need)
		if ctx.Err() != nil {
			return errs.Wrap("metadata.Scan", ctx.Err())
		}
		failed, err := l.addReplies(m, scans, replies)
		if err != nil || len(failed) == 0 {
			return err
		}

		next, substitutes, err := l.cover.Extend(l.c.Rand(), failed...)
		if err != nil && l.fallback != nil {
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
			return nil, errs.E(op, errs.Stale, "cannot continue the listing: this node and the drives have different versions of the layout")
		case r.Page.Truncated && len(r.Page.Entries) == 0: // Continuing would loop forever.
			return nil, errs.E(op, errs.Unavailable, "cannot continue the listing: a drive returned an empty page but reported more entries")
		case q.group == nil:
			m.add(q.drive, &r.Page)
		default:
			m.addGroup(q.group, r)
			leftOut := q.group.update(r)
			failed = append(failed, leftOut...)
			if len(leftOut) > 0 && l.fallback == nil {
				cover := l.cover
				l.fallback = &cover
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

// sendAll sends the requests concurrently and returns the replies, with nil for requests that failed.
func (l *listing) sendAll(ctx context.Context, scans []driveScan, need int) []*record.NodeScanReply {
	replies := make([]*record.NodeScanReply, len(scans))
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxGather)
	for i := range scans {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			r, err := l.send(ctx, &scans[i], need)
			if err != nil {
				l.c.Logger.Debug("listing failed on drives", "drives", scans[i].drives(), "err", err)
				return
			}
			replies[i] = r
		})
	}
	wg.Wait()
	return replies
}

// send sends one request. For a single drive, only the Page of the result is set.
func (l *listing) send(ctx context.Context, q *driveScan, need int) (*record.NodeScanReply, error) {
	call, cancel := context.WithTimeout(ctx, l.c.CallTimeout)
	defer cancel()
	req := l.request(q.after)
	req.Drive = q.drive
	req.Limit = q.limit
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

// resolveCandidates resolves undecided candidates, a few at a time. For each common prefix, it looks for a
// live key under the prefix, which proves that the prefix must be listed.
func (l *listing) resolveCandidates(ctx context.Context, list []candidate) error {
	isResolved := func(c *candidate) bool {
		return c.row != nil && c.chosen && (c.prefix == nil || l.live(&c.row.State))
	}
	for len(list) > 0 && isResolved(&list[0]) {
		list = list[1:]
	}
	if len(list) == 0 {
		return nil
	}

	var wg sync.WaitGroup
	slots := make(chan struct{}, maxResolve)
	failures := make([]error, len(list))
	for i := range list {
		cand := &list[i]
		if isResolved(cand) {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			failures[i] = l.resolveCandidate(ctx, cand)
		})
	}
	wg.Wait()
	for _, err := range failures {
		if err != nil {
			return err
		}
	}
	return nil
}

// resolveCandidate determines the chosen state of one candidate. Afterward, the candidate's row is nil if the
// key is absent, or if the common prefix has no live key.
func (l *listing) resolveCandidate(ctx context.Context, cand *candidate) error {
	if cand.row == nil || !cand.chosen {
		if err := l.read(ctx, cand); err != nil {
			return err
		}
	}
	isLive := cand.row != nil && l.live(&cand.row.State)
	if cand.prefix == nil || isLive {
		return nil
	}

	// The key that the drives reported under this prefix is deleted, so search the rest of the
	// prefix for a live key.
	rest := *l
	rest.o.Prefix = cand.prefix
	rest.o.Delimiter = nil
	rest.o.After = cand.addr.Key
	rest.o.AfterPrefix = false
	rest.o.AfterSub = nil
	if l.o.Kind == KindUpload {
		rest.o.AfterSub = cand.addr.Upload[:]
	}
	rest.o.Limit = 1
	rest.o.Each = nil
	rest.omit = false
	rest.stopAtFirst = true

	page, err := rest.page(ctx)
	if err != nil {
		return err
	}

	cand.row = nil
	cand.unknown = page.Truncated
	if len(page.Items) > 0 {
		cand.addr = page.Items[0].Address
		cand.row = &Row{State: *page.Items[0].State}
	}
	return nil
}

// read replaces cand's row with the register's chosen state, obtained by a quorum read.
func (l *listing) read(ctx context.Context, cand *candidate) error {
	v, err := l.c.Read(ctx, l.group(cand.addr.Key), cand.addr, ReadOptions{BucketEpoch: l.o.BucketEpoch})
	if err != nil {
		return err
	}
	cand.row = nil
	cand.chosen = true
	if v.State != nil {
		row := listedRow(&Row{Ballot: v.Ballot, State: *v.State})
		cand.row = &row
	}
	return nil
}
