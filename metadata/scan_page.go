package metadata

import (
	"context"
	"slices"
)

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

	requests int // number of requests after the first

	sparse          bool // Most keys have turned out to be deleted.
	sparseRequested int  // number of names that were requested since then
}

// fill merges the entries of the drives and requests more, until the page is complete.
func (b *pageBuilder) fill(ctx context.Context) error {
	l := b.l
	m := &b.merger
	if l.o.SkipDeleted && l.o.Kind == KindUpload { // Every multipart object has a finished upload.
		b.startOmitting()
	}
	l.omitWitnesses = l.o.SkipDeleted && len(l.o.Delimiter) > 0
	m.omittingWitnesses = l.omitWitnesses
	if err := l.gather(ctx, m, l.planScans(l.cover.Drives(), nil, b.need), b.need); err != nil {
		return err
	}

	batchSize := b.need
	if l.o.Each != nil {
		batchSize = maxDecoded
	}
	for {
		// Take the candidates for the missing items, and one more to see whether the page is
		// truncated. With SkipDeleted, the extra one waits until the page is full, because the
		// search for it may then end early; see mayEndEarly.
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
		case m.doubts >= maxDoubts && !l.widened:
			if err := l.widen(ctx, m, b.need); err != nil {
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
		// If the search for a live key under a common prefix has ended early, the prefix may be
		// live. That happens only if the page is full, so the prefix just marks the page as
		// truncated.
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
	if b.l.o.Each == nil { // Otherwise the item would keep a part of a drive's page in memory.
		cand.addr.Key = slices.Clone(cand.addr.Key)
		cand.prefix = slices.Clone(cand.prefix)
	}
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
	b.requests++
	l.omitWitnesses = l.omitWitnesses && b.requests <= maxWitnessRequests

	mostlyDeleted := merged-b.found >= max(minDeleted, b.found)
	if l.o.SkipDeleted && !b.sparse && mostlyDeleted {
		b.startOmitting()
	}
	if b.sparse {
		estimate = max(estimate, b.need) // The estimate does not include omitted keys.
		b.sparseRequested += estimate
	}
	b.need = estimate
}

// startOmitting makes the drives omit deleted keys.
func (b *pageBuilder) startOmitting() {
	l := b.l
	b.sparse = true
	l.omit = true
	b.merger.omitting = true
}

// mayEndEarly reports whether the page has skipped so many deleted keys that it may be returned as
// truncated. The client must have received an item to continue from. The search under a common
// prefix has no items of its own, and inherits l.full from the page that started it.
func (b *pageBuilder) mayEndEarly() bool {
	if b.sparseRequested <= max(minSkipBudget, skipBudgetPerItem*b.limit) {
		return false
	}
	if b.l.full || b.found == b.limit {
		return true
	}
	mayEndShort := b.l.o.MayEndShort
	return b.found > 0 && (mayEndShort == nil || mayEndShort())
}

// estimateNames estimates how many more names (keys or common prefixes) must be merged to fill the
// page. It assumes that the proportion of deleted names stays the same. The parameters are:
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
