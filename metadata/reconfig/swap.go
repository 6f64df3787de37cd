package reconfig

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

const (
	carryRows   = 256     // registers evaluated together, and rows per transfer
	carryBytes  = 1 << 20 // approximate size of the version rows in one transfer
	maxPage     = 10000   // rows requested from a drive at a time
	maxWedges   = 8       // attempts to find a ballot above all promised ballots (see swapRun.wedge)
	maxRemember = 100_000 // copied registers that one Swap remembers
	// These constants limit how long partitions stay blocked waiting for a slow drive after the
	// other drives have responded. The constant straggle is the wait for a drive that is not
	// needed. The constant patience is the minimum wait for a required drive. If a required drive
	// times out, the next term tries it again (see Swap.Patience).
	straggle, patience = time.Second, 2 * time.Second
	// placeholder in swapPart.seats for a drive that is not contacted
	noDrive = ^uint16(0)
)

// Swap replaces a drive or widens partitions. Groups with too few drives are left unchanged and
// reported. If that applies to all groups, the error is Unavailable.
//
// Any other error, or a crash, may leave partitions blocked between two epochs (wedged). Such
// partitions reject messages as Stale until another Swap succeeds under a higher term of the same
// transition, or lists this attempt in Superseded. No data is lost in either case.
func (c *Mover) Swap(ctx context.Context, sw Swap) (SwapReport, error) {
	s, err := c.newSwapRun(&sw)
	if err != nil {
		return SwapReport{}, err
	}
	return s.run(ctx)
}

// swapRun is one run of Swap.
type swapRun struct {
	c       *Mover
	sw      *Swap
	parts   []*swapPart
	drives  []*swapDrive
	number  map[uint32]*swapPart // the partitions that are still in progress
	floor   record.Ballot
	fences  map[uint64]uint64
	carried map[string]bool
	report  SwapReport
	wedging bool          // this term may have stopped the old epoch on some members
	stands  atomic.Bool   // partitions are blocked
	wedged  bool          // the phase that stops the old epoch on the drives is complete
	slowest time.Duration // longest response time so far
}

// swapPart is the state of one partition in a Swap.
type swapPart struct {
	*Change
	g     placement.Group
	seats []uint16 // drive numbers; an index into this slice is called a seat
	// indexed like seats: the transition already wedged this joining drive, so it has no old rows
	clean []bool
}

// swapDrive is the state of one drive in a Swap, including its index (seat) in each partition.
type swapDrive struct {
	num   uint16
	m     Membership
	sits  []swapSeat
	slice []record.Digest
	err   error // error of the last step
}

type swapSeat struct {
	p    *swapPart
	seat int
}

func (c *Mover) newSwapRun(sw *Swap) (*swapRun, error) {
	const op = "metadata.Swap"
	if sw.Transition == 0 || sw.Term == 0 || sw.Layout == nil || sw.Publish == nil || len(sw.Groups) > record.MaxBatch ||
		(sw.Old == sw.New) != (sw.Join != nil) || sw.Next != nil && len(sw.Next) != len(sw.Groups) || sw.Join != nil && len(sw.Join) != len(sw.Next) {
		return nil, errs.E(op, errs.Invalid, "internal error: invalid request to change a partition's drives")
	}
	s := &swapRun{c: c, sw: sw, fences: map[uint64]uint64{}, carried: map[string]bool{}}
	for _, f := range sw.Fences {
		s.fences[f.Bucket] = max(s.fences[f.Bucket], f.Epoch)
	}
	at := map[uint16]*swapDrive{}
	for i := range sw.Groups {
		p, err := sw.part(i, c.Broken)
		if err != nil {
			return nil, err
		}
		p.clean, p.yields = make([]bool, len(p.seats)), sw.Yield != nil && sw.Yield(p.g)
		s.parts = append(s.parts, p)
		for seat, num := range p.seats {
			if !p.Asks(seat) {
				p.seats[seat] = noDrive
				continue
			}
			d := at[num]
			if d == nil {
				d = &swapDrive{num: num}
				d.m, d.err = c.Drive(num)
				at[num] = d
				s.drives = append(s.drives, d)
			}
			d.sits = append(d.sits, swapSeat{p, seat})
		}
	}
	return s, nil
}

// part builds the swapPart for group i. It gives each participating drive an index (seat).
func (sw *Swap) part(i int, broken Broken) (*swapPart, error) {
	const op = "metadata.Swap"
	g := sw.Groups[i]
	p := &swapPart{g: g, seats: slices.Clone(g.Drives)}
	if sw.Join != nil {
		p.seats = append(p.seats, sw.Join[i]...)
		if len(g.Drives) != g.Quorum.N || len(sw.Join[i]) == 0 || len(p.seats) != sw.Next[i].N || len(slices.Compact(slices.Sorted(slices.Values(p.seats)))) != len(p.seats) {
			return nil, errs.E(op, errs.Invalid, "cannot add drives to the partition: it already uses one of them, or the drive count does not match the erasure profile")
		}
		p.Change = NewWidening(g.Quorum, sw.Next[i], broken)
		return p, nil
	}
	old := g.Position(sw.Old)
	if old < 0 || g.Position(sw.New) >= 0 || len(g.Drives) != g.Quorum.N {
		return nil, errs.E(op, errs.Invalid, "a partition does not contain the drive to be replaced, or already contains its replacement")
	}
	p.seats = append(p.seats, sw.New)
	p.Change = NewChange(g.Quorum, old, sw.OldGone, broken)
	next := g.Quorum
	if sw.Next != nil {
		next = sw.Next[i]
	}
	p.w = max(p.w, next.W)
	if sw.Lost == nil || !sw.OldGone {
		return p, nil
	}
	var lost []int
	for _, num := range sw.Lost(g) {
		lost = append(lost, g.Position(num))
	}
	if slices.Contains(lost, old) && !Ends(g.Quorum, next, g.Quorum.N-len(lost), true) {
		p.force(lost)
	}
	return p, nil
}

func (s *swapRun) run(ctx context.Context) (SwapReport, error) {
	const op = "metadata.Swap"
	if err := s.ask(ctx); err != nil {
		return s.report, errs.Wrap(op, err)
	}
	if len(s.parts) == 0 && len(s.report.Skipped) == 0 {
		return s.report, nil // no groups were given
	}
	if len(s.parts) == 0 {
		return s.report, errs.E(op, errs.Unavailable, "too few drives responded to change the partition's members")
	}
	if err := s.clean(ctx); err != nil {
		return s.report, errs.Wrap(op, err)
	}
	if len(s.parts) == 0 {
		return s.report, errs.E(op, errs.Unavailable, "failed to clear old metadata from a drive that is joining a partition")
	}
	begun := s.c.Now()
	s.wedging = true
	s.stands.Store(true)
	err := s.move(ctx)
	s.report.Pause = s.c.Now().Sub(begun)
	if err == nil && len(s.report.Swapped) == 0 {
		err = errs.E(op, errs.Unavailable, "too few drives responded to change the partition's members")
	}
	return s.report, errs.Wrap(op, err)
}

// move stops the old epochs on the drives, copies the rows, and then installs and publishes the
// next epochs.
func (s *swapRun) move(ctx context.Context) error {
	if err := s.wedge(ctx); err != nil {
		return err
	}
	if err := s.carryMarked(ctx); err != nil {
		return err
	}
	if err := s.carryDifferent(ctx); err != nil {
		return err
	}
	if err := s.install(ctx); err != nil {
		return err
	}
	ready := s.keep((*Change).Ready)
	if len(ready) == 0 {
		return nil
	}
	// Commit point: from here on, the installed drives serve the next epoch.
	if err := s.sw.Publish(ctx, ready); err != nil {
		return err
	}
	s.report.Swapped = ready
	return nil
}

// keep retains the partitions for which f returns true and reports the others as skipped.
func (s *swapRun) keep(f func(*Change) bool) (list []uint32) {
	var parts []*swapPart
	s.number = map[uint32]*swapPart{}
	for _, p := range s.parts {
		if !f(p.Change) {
			s.report.Skipped = append(s.report.Skipped, p.g.Partition)
			if s.wedging || p.begun {
				s.report.Wedged = append(s.report.Wedged, p.g.Partition)
			}
			continue
		}
		parts = append(parts, p)
		list = append(list, p.g.Partition)
		s.number[p.g.Partition] = p
	}
	s.parts = parts
	for _, d := range s.drives {
		d.sits = slices.DeleteFunc(d.sits, func(t swapSeat) bool { return s.number[t.p.g.Partition] != t.p })
	}
	return list
}

// each calls f concurrently for all drives that are not lost. It marks drives as lost if they fail
// or exceed CallTimeout. It returns only ctx's error.
func (s *swapRun) each(ctx context.Context, f func(context.Context, *swapDrive) error) error {
	return s.eachWithin(ctx, s.c.CallTimeout, f)
}

func (s *swapRun) eachWithin(ctx context.Context, limit time.Duration, f func(context.Context, *swapDrive) error) error {
	waiting := map[*swapDrive]context.CancelFunc{}
	ended := make(chan *swapDrive, len(s.drives))
	begun := time.Now()
	for _, d := range s.drives {
		if d.err != nil || len(d.sits) == 0 {
			continue
		}
		call, cancel := context.WithTimeout(ctx, limit)
		waiting[d] = cancel
		go func() { // the loop below waits for this goroutine
			d.err = f(call, d)
			ended <- d
		}()
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for len(waiting) > 0 {
		select {
		case d := <-ended:
			waiting[d]()
			delete(waiting, d)
			if d.err == nil {
				s.slowest = max(s.slowest, time.Since(begun))
			}
			switch {
			case !s.stands.Load():
			case s.spares(waiting):
				timer.Reset(min(limit, s.atLeast(straggle)))
			case 2*len(waiting) <= len(s.drives):
				timer.Reset(min(limit, s.patience()))
			}
		case <-timer.C:
			for _, cancel := range waiting {
				cancel()
			}
		}
	}
	for _, d := range s.drives {
		if d.err != nil {
			s.lose(d)
		}
	}
	return ctx.Err()
}

// atLeast returns the given limit or three times the slowest response time so far, whichever is
// longer. This extends timeouts on slow machines.
func (s *swapRun) atLeast(limit time.Duration) time.Duration { return max(limit, 3*s.slowest) }

// patience returns how long to wait for a required drive while partitions are blocked.
func (s *swapRun) patience() time.Duration {
	return s.atLeast(min(max(patience, s.sw.Patience), s.c.CallTimeout))
}

// spares reports whether every partition can continue without the drives that have failed or have
// not responded yet. The argument holds the drives that have not responded yet.
func (s *swapRun) spares(waiting map[*swapDrive]context.CancelFunc) bool {
	away := map[uint16]bool{}
	for _, d := range s.drives {
		_, waits := waiting[d]
		away[d.num] = waits || d.err != nil
	}
	return !slices.ContainsFunc(s.parts, func(p *swapPart) bool {
		return !p.Spares(s.wedged, func(seat int) bool { return away[p.seats[seat]] })
	})
}

func (s *swapRun) lose(d *swapDrive) {
	if len(d.sits) > 0 {
		s.c.Logger.Debug("a request to a drive failed during a layout change", "drive", d.num, "err", d.err)
	}
	for _, t := range d.sits {
		t.p.Lose(t.seat)
	}
	d.sits = nil
}

func (s *swapRun) request(d *swapDrive, floor record.Ballot) *record.WedgeRequest {
	m := &record.WedgeRequest{Drive: d.num, Transition: s.sw.Transition, Term: s.sw.Term, Floor: floor, Superseded: s.sw.Superseded}
	for _, t := range d.sits {
		m.Partitions, m.Epochs = append(m.Partitions, t.p.g.Partition), append(m.Epochs, t.p.g.Epoch)
	}
	return m
}

// ask probes which drives are reachable. It changes nothing on the drives.
func (s *swapRun) ask(ctx context.Context) error {
	var mu sync.Mutex // guards s.floor and the Changes
	err := s.each(ctx, func(ctx context.Context, d *swapDrive) error {
		r, err := d.m.Wedge(ctx, s.request(d, record.Ballot{}))
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		s.floor = record.MaxBallot(s.floor, r.Hint)
		for _, t := range d.sits {
			if !slices.Contains(r.Refused, t.p.g.Partition) {
				t.p.Here(t.seat)
			}
			if slices.Contains(r.Begun, t.p.g.Partition) {
				s.stands.Store(true)
				t.p.Began()
				t.p.clean[t.seat] = true
			}
		}
		return nil
	})
	s.keep((*Change).Enough)
	return err
}

// wedge stops the drives from serving the old epochs. It also gives them a lower bound for future
// ballots (the floor), which must be above every ballot that they have promised.
func (s *swapRun) wedge(ctx context.Context) error {
	for range maxWedges {
		s.floor = s.c.Ballot(s.floor)
		replies := map[*swapDrive]*record.WedgeReply{}
		var mu sync.Mutex // guards replies
		err := s.each(ctx, func(ctx context.Context, d *swapDrive) error {
			r, err := d.m.Wedge(ctx, s.request(d, s.floor))
			if err == nil {
				mu.Lock()
				replies[d] = r
				mu.Unlock()
			}
			return err
		})
		if err != nil {
			return err
		}
		again := false
		for d, r := range replies {
			again = again || !r.Done
			s.floor = record.MaxBallot(s.floor, r.Hint)
			for _, f := range r.Fences {
				s.fences[f.Bucket] = max(s.fences[f.Bucket], f.Epoch)
			}
			for _, t := range d.sits {
				if r.Done && !slices.Contains(r.Refused, t.p.g.Partition) {
					t.p.Wedge(t.seat)
				} else {
					t.p.Lose(t.seat)
				}
			}
		}
		if !again {
			s.keep((*Change).Wedged)
			s.wedged = true
			return nil
		}
	}
	return errs.E("metadata.wedge", errs.Busy, "failed to pause partitions for a layout change: newer writes interrupted every attempt")
}

// carryMarked copies the registers that have an unsettled mark, which flags a write that may be
// missing on other members. Every undecided register has such a mark.
func (s *swapRun) carryMarked(ctx context.Context) error {
	slices := make([][]uint16, len(s.drives))
	for i, d := range s.drives {
		slices[i] = s.slicesOf(d, func(*swapPart) bool { return true })
	}
	asks, first := map[*swapDrive]*record.RowsRequest{}, map[*swapDrive]*record.RowsReply{}
	for i, d := range s.drives {
		asks[d] = &record.RowsRequest{Slices: slices[i], Limit: carryRows, Marked: true}
	}
	var mu sync.Mutex // guards first
	// Request the first page from all drives concurrently. It is usually the only page.
	err := s.each(ctx, func(ctx context.Context, d *swapDrive) error {
		if len(asks[d].Slices) == 0 {
			return nil
		}
		r, err := d.m.Rows(ctx, asks[d])
		if err == nil {
			mu.Lock()
			first[d] = r
			mu.Unlock()
		}
		return err
	})
	for _, d := range s.drives {
		r := first[d]
		if err != nil || r == nil {
			continue
		}
		if err = s.carry(ctx, r.Rows); err == nil && r.More && r.Next != nil {
			next := *asks[d]
			next.After = r.Next
			err = s.pass(ctx, d, &next)
		}
	}
	return err
}

// pass pages through the registers that drive d returns for the request m, and copies each of them
// to the drives that need it.
func (s *swapRun) pass(ctx context.Context, d *swapDrive, m *record.RowsRequest) error {
	for d.err == nil && len(d.sits) > 0 && len(m.Slices) > 0 {
		call, cancel := context.WithTimeout(ctx, min(s.c.CallTimeout, s.patience()))
		r, err := d.m.Rows(call, m)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			d.err = err
			s.lose(d)
			return nil
		}
		if err := s.carry(ctx, r.Rows); err != nil {
			return err
		}
		if !r.More || r.Next == nil {
			return nil
		}
		next := *m
		next.After = r.Next
		m = &next
	}
	return nil
}

// slicesOf returns, in ascending order, the digest slices that cover d's partitions. It includes
// only the partitions for which f returns true.
func (s *swapRun) slicesOf(d *swapDrive, f func(*swapPart) bool) (list []uint16) {
	for _, t := range d.sits {
		if f(t.p) {
			first, n := s.span(t.p.g.Partition)
			for i := range n {
				list = append(list, first+uint16(i))
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// span returns the range of digest slices that covers a partition.
func (s *swapRun) span(partition uint32) (first uint16, n int) {
	return spanOf(s.sw.Layout, partition)
}

func spanOf(l *placement.Layout, partition uint32) (first uint16, n int) {
	bits := int(l.Bits())
	if bits > placement.SliceBits {
		return uint16(partition >> (bits - placement.SliceBits)), 1
	}
	n = 1 << (placement.SliceBits - bits)
	return uint16(int(partition) * n), n
}

// carry copies registers to the drives that need them. It first rereads their rows from all drives.
func (s *swapRun) carry(ctx context.Context, rows []record.RegisterRow) error {
	type register struct {
		addr record.Address
		p    *swapPart
		rows []*record.Row // indexed like swapPart.seats
	}
	var list []*register
	asked := map[*swapDrive]*record.LookupRequest{}
	whose := map[*swapDrive][]*register{}
	flush := func() error {
		defer func() { list, asked, whose = nil, map[*swapDrive]*record.LookupRequest{}, map[*swapDrive][]*register{} }()
		err := s.each(ctx, func(ctx context.Context, d *swapDrive) error {
			m := asked[d]
			if m == nil {
				return nil
			}
			r, err := d.m.Lookup(ctx, m)
			if err != nil {
				return err
			}
			if len(r.Rows) != len(m.Addresses) {
				return errs.E("metadata.carry", errs.Internal, "internal error: a drive returned the wrong number of metadata records")
			}
			for i, reg := range whose[d] {
				reg.rows[slices.Index(reg.p.seats, d.num)] = r.Rows[i].Row
			}
			return nil
		})
		if err != nil {
			return err
		}
		out := s.newCarrier()
		for _, reg := range list {
			top, decided, from, need := reg.p.Judge(reg.rows, s.floor)
			if len(need) == 0 {
				continue
			}
			s.report.Rows += len(need)
			t := record.TransferRow{Address: reg.addr, Partition: reg.p.g.Partition, Decided: decided, State: top.State}
			if err := out.add(ctx, reg.p, from, need, t); err != nil {
				return err
			}
		}
		return out.flush(ctx)
	}
	for i := range rows {
		addr := rows[i].Address
		p := s.number[s.sw.Layout.PartitionOf(addr.Bucket, addr.Key)]
		if p == nil {
			continue
		}
		if name := string(addr.AppendTo(nil)); s.carried[name] {
			continue
		} else if len(s.carried) < maxRemember {
			s.carried[name] = true
		}
		reg := &register{addr: addr, p: p, rows: make([]*record.Row, len(p.seats))}
		list = append(list, reg)
		for _, d := range s.drives {
			seat := slices.Index(p.seats, d.num)
			if d.err != nil || seat < 0 || !p.held[seat] {
				continue
			}
			if asked[d] == nil {
				asked[d] = new(record.LookupRequest)
			}
			asked[d].Addresses, whose[d] = append(asked[d].Addresses, addr), append(whose[d], reg)
		}
		if len(list) == carryRows {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	if len(list) == 0 {
		return nil
	}
	return flush()
}

// carrier queues the rows to be copied to each drive, so that they can be sent in batches.
type carrier struct {
	s     *swapRun
	queue map[*swapDrive]*transferQueue
}

type transferQueue struct {
	rows []record.TransferRow
	from []*swapDrive // by row: a drive that has the version rows
	to   []swapSeat   // by row
}

func (s *swapRun) newCarrier() *carrier { return &carrier{s, map[*swapDrive]*transferQueue{}} }

func (s *swapRun) drive(num uint16) *swapDrive {
	for _, d := range s.drives {
		if d.num == num {
			return d
		}
	}
	return nil
}

func (o *carrier) add(ctx context.Context, p *swapPart, from int, need []int, t record.TransferRow) error {
	for _, seat := range need {
		d := o.s.drive(p.seats[seat])
		q := o.queue[d]
		if q == nil {
			q = new(transferQueue)
			o.queue[d] = q
		}
		q.rows, q.from, q.to = append(q.rows, t), append(q.from, o.s.drive(p.seats[from])), append(q.to, swapSeat{p, seat})
		if len(q.rows) >= carryRows {
			if err := o.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush sends the queued rows. If a drive is too far behind to apply a row, flush sends that row
// again together with its version rows.
func (o *carrier) flush(ctx context.Context) error {
	queue := o.queue
	o.queue = map[*swapDrive]*transferQueue{}
	return o.s.eachWithin(ctx, o.s.c.PersistTimeout, func(ctx context.Context, d *swapDrive) error {
		q := queue[d]
		if q == nil {
			return nil
		}
		r, err := d.m.Transfer(ctx, o.s.transfer(d, q.rows))
		if err != nil {
			return err
		}
		var whole []record.TransferRow
		size := 0
		send := func() error {
			err := o.s.sendWhole(ctx, d, whole)
			whole, size = nil, 0
			return err
		}
		for _, i := range r.Behind {
			if int(i) >= len(q.rows) {
				return errs.E("metadata.carry", errs.Internal, "internal error: a drive's response refers to a metadata record that was not in the request")
			}
			t := q.rows[i]
			if err = o.s.full(ctx, q.from[i], &t, q.to[i]); err != nil {
				return err
			}
			if t.Body != nil {
				size += len(t.Body.Inline)
			}
			for j := range t.Full {
				size += 256 + len(t.Full[j].Headers)*32 + len(t.Full[j].Annotations)*512
			}
			whole = append(whole, t)
			if size > carryBytes {
				if err := send(); err != nil {
					return err
				}
			}
		}
		return send()
	})
}

// sendWhole sends rows that include their version rows. In a partition whose loss was accepted, a
// damaged copy of inline data is treated like a missing one, so that it cannot block the restart.
// Elsewhere, that could replace an intact version with an unacknowledged one that has no data.
func (s *swapRun) sendWhole(ctx context.Context, d *swapDrive, rows []record.TransferRow) error {
	if len(rows) == 0 {
		return nil
	}
	r, err := d.m.Transfer(ctx, s.transfer(d, rows))
	switch damaged := errs.Is(err, errs.Corrupt); {
	case damaged && len(rows) > 1:
		if err = s.sendWhole(ctx, d, rows[:len(rows)/2]); err == nil {
			err = s.sendWhole(ctx, d, rows[len(rows)/2:])
		}
	case damaged && rows[0].Body != nil && s.number[rows[0].Partition].lost != nil:
		bare := rows[0]
		bare.Body = nil
		err = s.sendWhole(ctx, d, []record.TransferRow{bare})
	case err == nil && len(r.Behind) > 0:
		err = errs.E("metadata.carry", errs.Behind, "a drive reported missing versions in a copied metadata record, although all versions were sent")
	}
	return err
}

func (s *swapRun) transfer(d *swapDrive, rows []record.TransferRow) *record.TransferRequest {
	return &record.TransferRequest{Drive: d.num, Transition: s.sw.Transition, Term: s.sw.Term, Floor: s.floor, Rows: rows}
}

// full completes the transfer row t with the version rows of its state, which it reads from drive
// d. If the state is not known to be chosen, it also adds the inline copy of the object data. The
// partition is stopped (wedged), so neither can change concurrently.
func (s *swapRun) full(ctx context.Context, d *swapDrive, t *record.TransferRow, to swapSeat) error {
	if t.State.Older > record.MaxVersions {
		return record.TooManyVersions("metadata.carry", &t.Address, &t.State)
	}
	m := &record.VersionsRequest{Header: record.Header{Drive: d.num, Partition: t.Partition}, Address: t.Address, Below: ^uint64(0), Limit: maxPage,
		Body: !t.Decided && t.State.WithBody}
	for t.Whole = true; ; {
		r, err := d.m.Copy(ctx, m)
		if err != nil {
			return err
		}
		if r.Row == nil || r.Row.State.ID != t.State.ID {
			return errs.E("metadata.carry", errs.Stale, "the record changed concurrently")
		}
		if r.Body != nil {
			t.Body = to.copyOf(t.State.Current.Data, r.Body)
		}
		t.Full = append(t.Full, r.Versions...)
		if !r.More || len(r.Versions) == 0 {
			return nil
		}
		next := *m
		next.Below, next.Body = r.Versions[len(r.Versions)-1].Seq, false
		m = &next
	}
}

// copyOf builds the Persist that stores inline data on the drive that t refers to. The argument
// copied is another member's copy of the data. copyOf returns nil if the drive is not supposed to
// store a copy.
func (t swapSeat) copyOf(d *record.Data, copied []byte) *record.Persist {
	i := slices.Index(t.p.g.Places(d.Profile, d.Width, d.ID), t.p.Position(t.seat))
	if i < 0 {
		return nil
	}
	return &record.Persist{Data: *d, Index: uint8(i), Inline: copied}
}

// carryDifferent copies the remaining rows that differ between drives. Afterward, all drives that
// must have the next epoch's rows have the same digests. If several partitions share one digest
// slice, it compares all rows instead of the digests.
func (s *swapRun) carryDifferent(ctx context.Context) error {
	exact := s.sw.Layout.Bits() <= placement.SliceBits
	s.carried = map[string]bool{}
	current := false // nothing was copied since the digests were read; there is no other writer
	for _, d := range s.drives {
		if exact && !current {
			if err := s.digests(ctx); err != nil {
				return err
			}
			current = true
		}
		list := s.slicesOf(d, func(p *swapPart) bool { return !exact || !s.agree(p, true) })
		if len(list) == 0 {
			continue
		}
		current = false
		if err := s.pass(ctx, d, &record.RowsRequest{Slices: list, Limit: maxPage}); err != nil {
			return err
		}
	}
	if !exact {
		s.keep((*Change).Carried)
		return nil
	}
	if !current {
		if err := s.digests(ctx); err != nil {
			return err
		}
	}
	agree := map[*Change]bool{}
	for _, p := range s.parts {
		agree[p.Change] = s.agree(p, false)
	}
	s.keep(func(p *Change) bool { return p.Carried() && agree[p] })
	return nil
}

func (s *swapRun) digests(ctx context.Context) error {
	return s.each(ctx, func(ctx context.Context, d *swapDrive) (err error) {
		if d.slice, err = d.m.Digests(ctx); err == nil && len(d.slice) != placement.Slices {
			err = errs.E("metadata.carry", errs.Internal, "internal error: a drive returned the wrong number of metadata checksums")
		}
		return err
	})
}

// agree reports whether the drives that must have the next epoch's rows all have the same states in
// a partition. If the argument all is true, the leaving drive is compared too.
func (s *swapRun) agree(p *swapPart, all bool) bool {
	first, n := s.span(p.g.Partition)
	var want []record.Digest
	for _, d := range s.drives {
		seat := slices.Index(p.seats, d.num)
		if d.err != nil || seat < 0 || !p.Counts(seat) && !(all && p.held[seat] && !p.Target(seat)) {
			continue
		}
		got := d.slice[first : int(first)+n]
		if want != nil && !slices.Equal(got, want) {
			return false
		}
		want = got
	}
	return true
}

// install installs the next epochs on the drives that have all rows of those epochs, and on
// reachable joining drives.
func (s *swapRun) install(ctx context.Context) error {
	fences := make([]record.Fence, 0, len(s.fences))
	for bucket, epoch := range s.fences {
		fences = append(fences, record.Fence{Bucket: bucket, Epoch: epoch})
	}
	var mu sync.Mutex // guards the Changes
	return s.each(ctx, func(ctx context.Context, d *swapDrive) error {
		m := &record.InstallEpochRequest{Drive: d.num, Transition: s.sw.Transition, Term: s.sw.Term, Fences: fences}
		var seats []swapSeat
		for _, t := range d.sits {
			if !t.p.Begins(t.seat) {
				continue
			}
			seats = append(seats, t)
			m.Partitions, m.Epochs = append(m.Partitions, t.p.g.Partition), append(m.Epochs, t.p.g.Epoch+1)
			m.Floors = append(m.Floors, s.floor)
		}
		if len(seats) == 0 {
			return nil
		}
		if err := d.m.InstallEpoch(ctx, m); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, t := range seats {
			t.p.Begin(t.seat)
		}
		return nil
	})
}
