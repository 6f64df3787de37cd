package metadata

import (
	"bytes"
	"context"
	"slices"

	"github.com/ostraka/ostraka/placement"
)

const (
	maxResolve = 8  // registers that one listing resolves concurrently
	maxGather  = 32 // drives or nodes that one listing queries concurrently
	maxDecoded = 64 // rows per batch with ScanOptions.Each, which reuses their memory
	maxDoubts  = 16 // doubtful rows after which a listing queries all drives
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

// maxWitnessRequests is the number of further requests for which the drives of a listing pass over deleted
// keys under common prefixes. The listing then searches the prefixes itself, so that it can end early.
const maxWitnessRequests = 8

// listing holds the state of one Scan. It reads from a cover, a set of drives that includes a read
// quorum of every partition.
type listing struct {
	c     *Client
	cover placement.Cover
	o     ScanOptions
	live  func(*State) bool // reports whether a register in this state is listed

	omit          bool // Drives are asked to omit deleted keys.
	omitWitnesses bool // Drives are asked to pass over the deleted keys under common prefixes.
	stopAtFirst   bool // The listing looks for one live key under a common prefix.
	full          bool // The page is full, so the scan only decides whether it is truncated.

	shares  *shares // predicts the fraction of the keys that each drive has
	byNode  bool    // Other nodes merge the pages of their drives.
	hedged  bool    // The current page has queried substitutes for late drives.
	widened bool    // The cover has been extended to all drives.
	// fallback is the cover from before a late drive was first left out, or nil. That drive may only
	// be slow, so the listing returns to this cover if it runs out of substitutes.
	fallback *placement.Cover

	memory pageMemory // of the current page
}

func (c *Client) newListing(cover placement.Cover, o ScanOptions, live func(*State) bool) *listing {
	return &listing{
		c:      c,
		cover:  cover,
		o:      o,
		live:   live,
		shares: c.sharesOf(cover.Layout()),
		byNode: !c.ScansEachDrive,
	}
}

// group returns the drives of a key's partition.
func (l *listing) group(key []byte) placement.Group {
	layout := l.cover.Layout()
	return layout.Group(layout.PartitionOf(l.o.Bucket, key))
}

// newMerger returns the merger for one page. Its lookups for one key are consecutive, so it caches
// the last key's partition.
func (l *listing) newMerger() merger {
	var last []byte
	var group placement.Group
	groupOf := func(key []byte) *placement.Group {
		if group.Drives == nil || !bytes.Equal(key, last) {
			last = key
			group = l.group(key)
		}
		return &group
	}
	return merger{
		member: func(key []byte, drive uint16) bool { return slices.Contains(groupOf(key).Drives, drive) },
		quorum: func(key []byte) placement.Quorum { return groupOf(key).Quorum },
		brief:  l.o.Brief,
		reuse:  l.o.Each != nil,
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
		if o.SkipDeleted {
			return s.Current.IsActive()
		}
		return s.Current != nil && (o.WithMarkers || s.Current.Kind != VersionDeleteMarker)
	})
	return l.page(ctx)
}

// page fills one page. From each drive, it requests the number of entries that the drive is
// expected to contribute. If that is not enough, it requests more, starting after the drive's last
// entry. Undecided rows are resolved before they are listed.
func (l *listing) page(ctx context.Context) (ScanPage, error) {
	l.hedged = false
	l.memory = pageMemory{meter: l.o.Memory, free: freeListingBytes}
	defer l.memory.release()

	limit := pageLimit(l.o.Limit)
	b := pageBuilder{
		l:      l,
		merger: l.newMerger(),
		limit:  limit,
		need:   limit + 1, // One extra item shows whether the page is truncated.
	}
	if err := b.fill(ctx); err != nil {
		return ScanPage{}, err
	}
	return b.page, nil
}

// stopOmitting makes the drives send deleted keys again for the rest of the listing. If a drive has
// missed many deletions, merging all rows is cheaper than one read for each of its stale rows.
func (l *listing) stopOmitting(ctx context.Context, m *merger, need int) error {
	l.omit = false
	m.omitting = false
	return l.restart(ctx, m, need)
}

// widen queries all drives for the rest of the listing. If a member lacks many rows, for example
// because it is being filled, the pages of the others are cheaper than one read for each key.
func (l *listing) widen(ctx context.Context, m *merger, need int) error {
	l.widened = true
	l.hedged = false // One of the added drives may be late.
	l.cover = l.cover.WithAllDrives()
	return l.restart(ctx, m, need)
}

// restart discards the buffered entries, and queries the cover again from the last merged entry.
func (l *listing) restart(ctx context.Context, m *merger, need int) error {
	*m = merger{
		member: m.member, brief: m.brief, reuse: m.reuse, quorum: m.quorum,
		omitting: m.omitting, omittingWitnesses: m.omittingWitnesses, last: m.last,
	}
	return l.gather(ctx, m, l.planScans(l.cover.Drives(), m.last, need), need)
}
