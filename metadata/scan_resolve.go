package metadata

import (
	"cmp"
	"context"

	"github.com/ostraka/ostraka/internal/parallel"
)

// resolveCandidates resolves undecided candidates, a few at a time. For each common prefix, it
// looks for a live key under the prefix, which proves that the prefix must be listed.
func (l *listing) resolveCandidates(ctx context.Context, list []candidate) error {
	var unresolved []*candidate
	for i := range list {
		c := &list[i]
		isResolved := c.row != nil && c.chosen && (c.prefix == nil || l.live(&c.row.State))
		if !isResolved {
			unresolved = append(unresolved, c)
		}
	}
	if len(unresolved) == 0 {
		return nil
	}

	failures := make([]error, len(unresolved))
	parallel.For(len(unresolved), maxResolve, func(i int) { failures[i] = l.resolveCandidate(ctx, unresolved[i]) })
	return cmp.Or(failures...)
}

// resolveCandidate determines the chosen state of one candidate. Afterward, the candidate's row is
// nil if the key is absent, or if the common prefix has no live key.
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
