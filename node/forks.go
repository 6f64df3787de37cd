package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/blocking"
	"github.com/ostraka/ostraka/internal/errs"
)

// errForked is part of the error of a drive that has forked.
var errForked = errors.New("keep its files, and run `ostraka doctor`")

// forkGuard keeps drives that have forked out of service, and writes the rows that reveal them (see
// history.go). It writes nothing to a drive that has forked. The methods of a nil guard do nothing.
type forkGuard struct {
	set *Set
	run disk.ID
	// rejections maps a drive number to its last *rejection. Reading it never waits for I/O.
	rejections sync.Map

	mu      blocking.Mutex // guards the fields below, and those of the members; it is held during I/O
	started bool           // The drives that were open at the start have been compared.
	stopped error          // why the process is stopping; no drive is accepted afterward
	members []*member      // the drives that this process has accepted, even if they are now offline
	forks   []*history     // the drives that it has rejected, without their sightings
}

// member is a drive that the guard has read.
type member struct {
	*history
	drive *disk.Drive
	// isOutdated is true for a rolled-back drive of a cluster, on which the control plane decides.
	isOutdated bool
	// isDurable is true if the drive has stored its lineage. Only then may other drives record it.
	isDurable bool
}

// rejection is why one opening of a drive must not be used.
type rejection struct {
	drive *disk.Drive
	err   error
}

// rejection returns an error if d must not be used.
func (g *forkGuard) rejection(d *disk.Drive) error {
	if g == nil {
		return nil
	}
	if r, ok := g.rejections.Load(d.Num()); ok && r.(*rejection).drive == d {
		return r.(*rejection).err
	}
	return nil
}

// admit compares a drive that was just opened with the others. If Set.checkRollback accepts the drive
// afterward, it has become a member. An error means that its history could not be read.
func (g *forkGuard) admit(ctx context.Context, d *disk.Drive) error {
	if g == nil {
		return nil
	}
	h, err := readHistory(ctx, d, d.Path(), new(d.Identity()), d.Ceiling())
	if err != nil {
		return &disk.StatusError{Path: d.Path(), Status: disk.Unreadable, Detail: "could not be compared with the other drives", Err: err}
	}
	m := &member{history: h, drive: d}

	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped != nil {
		g.reject(m, g.stopped)
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(g.members), func(other *member) bool { return other.id == m.id })
	if !g.started {
		g.members = append(others, m)
		return nil
	}

	forks := slices.DeleteFunc(slices.Clone(g.forks), func(fork *history) bool { return fork.id == m.id })
	verdicts, _ := compareHistories(slices.Concat(historiesOf(others), forks, []*history{h}))
	g.applyVerdict(m, verdicts[h])
	if g.set.checkRollback(m.path, d) != nil {
		return nil
	}
	if g.stopIfForked(m, others, verdicts) {
		return nil
	}

	// A snapshot of a running machine continues under its last token, so a new drive needs new tokens.
	renewed := []*member{m}
	if _, isKnown := g.mergeSightings()[m.id]; !isKnown {
		renewed = append(renewed, g.inService(others)...)
	}
	g.members = append(others, m)
	g.forks = forks
	g.appendTokens(ctx, renewed)
	g.storeSightings(ctx)
	return nil
}

// stopIfForked handles a late drive that reveals a fork among the accepted ones. The process has loaded
// the fork's control plane, so it must not use the late drive, and must start again.
func (g *forkGuard) stopIfForked(late *member, accepted []*member, verdicts map[*history]verdict) bool {
	for _, m := range accepted {
		if verdicts[m.history] != forked {
			continue
		}
		cause := fmt.Sprintf("shows that drive %s was restored from an older copy; start the server again, so that it excludes that drive", m.path)
		g.reject(m, forkError(m))
		g.reject(late, &disk.StatusError{Path: late.path, Status: disk.Unreadable, Detail: cause})
		g.stopped = errs.E("node.OpenSet", errs.Unavailable, "drive "+late.path+" "+cause)
	}
	if g.stopped != nil {
		g.set.o.StopOnFork(g.stopped)
	}
	return g.stopped != nil
}

// start compares the drives that are open, closes those that have forked, and gives the others a token.
func (g *forkGuard) start(ctx context.Context) error {
	if g == nil {
		return nil
	}
	if err := g.compareMembers(ctx); err != nil {
		return err
	}
	g.set.closeAllRolledBack()
	return nil
}

func (g *forkGuard) compareMembers(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	slices.SortFunc(g.members, func(a, b *member) int { return cmp.Compare(a.path, b.path) })
	all := historiesOf(g.members)
	verdicts, isDecided := compareHistories(all)
	if !isDecided {
		return undecidedError("node.OpenSet", all)
	}

	for _, m := range g.members {
		g.applyVerdict(m, verdicts[m.history])
	}
	g.members = slices.DeleteFunc(g.members, func(m *member) bool { return g.rejection(m.drive) != nil })
	g.started = true
	g.appendTokens(ctx, g.members)
	return nil
}

func historiesOf(members []*member) (list []*history) {
	for _, m := range members {
		list = append(list, m.history)
	}
	return list
}

// applyVerdict rejects a drive that has forked, or that a standalone server finds to be rolled back.
func (g *forkGuard) applyVerdict(m *member, v verdict) {
	switch {
	case v == forked:
		g.reject(m, forkError(m))
		g.forks = slices.DeleteFunc(g.forks, func(fork *history) bool { return fork.id == m.id })
		g.forks = append(g.forks, &history{path: m.path, id: m.id, ceiling: m.ceiling, lineage: m.lineage})
	case v == rolledBack && g.set.Node().IsZero():
		g.rejections.Store(m.drive.Num(), &rejection{m.drive, rollbackError(m.path, m.drive.Num())})
	case v == rolledBack:
		m.isOutdated = true
	}
}

// reject fences a drive off, so that nothing is written to it.
func (g *forkGuard) reject(m *member, why error) {
	g.rejections.Store(m.drive.Num(), &rejection{m.drive, why})
	m.drive.Quarantine("its history differs from that of another drive", nil)
}

func forkError(m *member) error {
	return &disk.StatusError{
		Path:   m.path,
		Status: disk.Held,
		Detail: fmt.Sprintf("is drive %d, which was rolled back to an earlier state and may have run without the other drives, "+
			"so its data cannot be merged with theirs", m.drive.Num()),
		Err: errForked,
	}
}

// inService returns the members that work, and that are not known to be rolled back.
func (g *forkGuard) inService(members []*member) []*member {
	return slices.DeleteFunc(slices.Clone(members), func(m *member) bool {
		return m.isOutdated || m.drive.Fault() != nil || g.set.checkRollback(m.path, m.drive) != nil
	})
}

// appendTokens gives each of the drives a new token.
func (g *forkGuard) appendTokens(ctx context.Context, members []*member) {
	// No other drive can record the token of a process that has one path. Such a token only ends the
	// previous one, and more of them would displace the tokens that other drives have recorded.
	isAlone := len(g.set.slots) == 1
	var changed []*member
	for _, m := range members {
		if m.isOutdated || isAlone && (m.lineage.Alone || len(m.lineage.Tokens) == 0) {
			continue
		}
		m.lineage = m.lineage.with(token{ID: disk.NewID(), Ceiling: m.drive.Ceiling()})
		m.lineage.Run = g.run
		m.lineage.Alone = isAlone
		m.isDurable = false
		changed = append(changed, m)
	}
	g.storeLineages(ctx, changed)
}

// storeLineages writes the lineages that are not durable. The next call of record retries a failure.
func (g *forkGuard) storeLineages(ctx context.Context, members []*member) {
	var all sync.WaitGroup
	for _, m := range members {
		if !m.isDurable && m.lineage.Run == g.run {
			all.Go(func() { m.isDurable = g.storeRow(ctx, m, lineageJob, m.lineage) })
		}
	}
	all.Wait()
}

// storeSightings records the token and the ceiling of each drive in service on all of these drives.
func (g *forkGuard) storeSightings(ctx context.Context) {
	if len(g.set.slots) == 1 {
		return
	}
	members := g.inService(g.members)
	sightings := g.mergeSightings()
	for _, m := range members {
		if !m.isDurable {
			continue
		}
		last := len(m.lineage.Tokens) - 1
		m.ceiling = m.drive.Ceiling()
		sightings[m.id] = sighting{
			Origin:  m.lineage.Origin,
			Run:     g.run,
			Index:   m.lineage.Dropped + last,
			Token:   m.lineage.Tokens[last].ID,
			Ceiling: m.ceiling,
		}
	}
	dropOldestSightings(sightings, g.run)

	var all sync.WaitGroup
	for _, m := range members {
		if maps.Equal(m.sightings, sightings) {
			continue
		}
		all.Go(func() {
			if g.storeRow(ctx, m, sightingsJob, sightings) {
				m.sightings = sightings
			}
		})
	}
	all.Wait()
}

// mergeSightings returns the latest sighting of each drive. A new drive inherits them, so that it can
// reveal the fork of a drive that it has never met.
func (g *forkGuard) mergeSightings() map[disk.ID]sighting {
	merged := map[disk.ID]sighting{}
	for _, m := range g.members {
		for id, seen := range m.sightings {
			best, ok := merged[id]
			if !ok || cmp.Or(cmp.Compare(seen.Ceiling, best.Ceiling), cmp.Compare(seen.Index, best.Index)) > 0 {
				merged[id] = seen
			}
		}
	}
	return merged
}

// dropOldestSightings enforces maxSightings. It prefers the drives that the given process has used.
func dropOldestSightings(sightings map[disk.ID]sighting, run disk.ID) {
	rank := func(id disk.ID) uint64 {
		if sightings[id].Run == run {
			return ^uint64(0)
		}
		return sightings[id].Ceiling
	}
	ids := slices.SortedFunc(maps.Keys(sightings), func(a, b disk.ID) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), slices.Compare(a[:], b[:]))
	})
	for _, id := range ids[:max(len(ids)-maxSightings, 0)] {
		delete(sightings, id)
	}
}

// storeRow reports whether the row is durable.
func (g *forkGuard) storeRow(ctx context.Context, m *member, name string, value any) bool {
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	encoded, err := json.Marshal(value)
	if err == nil {
		err = m.drive.SetJob(ctx, name, encoded)
	}
	if err != nil {
		g.set.log.Debug("failed to store the tokens that detect drives restored from old snapshots", "drive", m.drive.Num(), "err", err)
	}
	return err == nil
}

// lock acquires g.mu, unless g is nil or ctx is done first.
func (g *forkGuard) lock(ctx context.Context) bool {
	if g == nil {
		return false
	}
	select {
	case g.mu.LockChan() <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// record makes the drives record each other's progress.
func (g *forkGuard) record(ctx context.Context) {
	if !g.lock(ctx) {
		return
	}
	defer g.mu.Unlock()
	g.storeLineages(ctx, g.inService(g.members))
	g.storeSightings(ctx)
}

// acceptRollbacks starts a new lineage on rolled-back drives that the cluster uses nevertheless, so that
// they do not count as forks later. If isAssumed is true, it treats all given drives as rolled back.
func (g *forkGuard) acceptRollbacks(ctx context.Context, drives []*disk.Drive, isAssumed bool) {
	if !g.lock(ctx) {
		return
	}
	defer g.mu.Unlock()
	var accepted []*member
	for _, m := range g.members {
		if slices.Contains(drives, m.drive) && (m.isOutdated || isAssumed) {
			m.lineage.Origin = disk.NewID()
			m.lineage.Alone = false
			m.isOutdated = false
			accepted = append(accepted, m)
		}
	}
	g.appendTokens(ctx, accepted)
}
