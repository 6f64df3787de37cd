package metadata

import (
	"bytes"
	"cmp"
	"context"
	"math"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/silence"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/placement"
)

// ScanVersions lists the versions of objects, delete markers included: keys in order, and the
// versions of a key newest first. Each item has Version, and Latest for the current one.
func (c *Client) ScanVersions(ctx context.Context, cover placement.Cover, o ScanOptions) (ScanPage, error) {
	if err := c.enter("metadata.ScanVersions"); err != nil {
		return ScanPage{}, err
	}
	defer c.work.Done()
	o.Kind, o.Each = KindObject, nil
	limit := pageLimit(o.Limit)
	l := c.newListing(cover, o, func(s *State) bool { return s.Current != nil })
	var page ScanPage
	if o.AfterSeq != 0 && len(o.After) > 0 && !o.AfterPrefix && bytes.HasPrefix(o.After, o.Prefix) {
		// Continue within the key at which the last page ended. The client chooses that key, and
		// may be authorized to list only the prefix.
		a := Address{Kind: KindObject, Bucket: o.Bucket, Key: o.After}
		v, err := c.Read(ctx, l.group(a.Key), a, ReadOptions{BucketEpoch: o.BucketEpoch})
		if err != nil {
			return ScanPage{}, err
		}
		if v.State != nil && v.State.Current != nil {
			full, err := l.history(ctx, &a, v.State, o.AfterSeq, limit, &page)
			if err != nil || full {
				return page, err
			}
		}
	}
	for {
		l.o.Limit = limit - len(page.Items)
		if l.o.Limit == 0 {
			// Fetch one more item to find out whether the page is truncated.
			l.o.Limit = 1
			rest, err := l.page(ctx)
			page.Truncated = len(rest.Items) > 0
			return page, err
		}
		heads, err := l.page(ctx)
		if err != nil {
			return ScanPage{}, err
		}
		for i := range heads.Items {
			it := &heads.Items[i]
			if len(page.Items) == limit {
				page.Truncated = true
				return page, nil
			}
			if it.Prefix != nil {
				page.Items = append(page.Items, *it)
				page.After, page.AfterPrefix, page.AfterSeq = it.Prefix, true, 0
				continue
			}
			full, err := l.history(ctx, &it.Address, it.State, 0, limit, &page)
			if err != nil || full {
				return page, err
			}
		}
		if !heads.Truncated {
			return page, nil
		}
		l.o.After, l.o.AfterPrefix = heads.After, heads.AfterPrefix
	}
}

// history adds the versions of one key to the page, from the chosen state s or a later one. If the
// argument below is not 0, it adds only versions with a lower Seq. The result full is true if the
// page filled up before all versions were added.
func (l *listing) history(
	ctx context.Context, a *Address, s *State, below uint64, limit int, page *ScanPage,
) (full bool, err error) {
	below = cmp.Or(below, math.MaxUint64)
	first := len(page.Items)
	add := func(v *Version) bool {
		if len(page.Items) == limit {
			page.Truncated = true
			return false
		}
		// If the key needs several requests, a later one can find another current version.
		latest := v == s.Current && len(page.Items) == first
		page.Items = append(page.Items, ScanItem{Address: *a, State: s, Version: v, Latest: latest})
		page.After, page.AfterPrefix, page.AfterSeq = a.Key, false, v.Seq
		below = v.Seq
		return true
	}
	for more := true; more; {
		p := versionPage{state: s}
		if s.Older > 0 {
			need := limit - len(page.Items) + 1
			o := ReadOptions{BucketEpoch: l.o.BucketEpoch}
			p, err = l.c.readVersions(ctx, l.group(a.Key), o, a, s, below, need, l.o.Brief)
			if err != nil {
				return false, err
			}
		}
		s, more = p.state, p.more
		if s.Current != nil && s.Current.Seq < below && !add(s.Current) {
			return true, nil
		}
		for i := range p.rows {
			if !add(&p.rows[i]) {
				return true, nil
			}
		}
	}
	page.AfterSeq = 0 // the key is done
	return false, nil
}

// OlderVersions reads a page of the versions that are older than s.Current and whose Seq is less
// than the argument below, newest first. They are those of the chosen state s or of a later one,
// and include a version that has become current since s. Successive calls therefore return every
// version that exists throughout. The versions have only the fields that listings need. The second
// result reports whether more versions may follow. Set only o.BucketEpoch and o.Turn.
func (c *Client) OlderVersions(
	ctx context.Context, g placement.Group, o ReadOptions, a *Address, s *State, below uint64, limit int,
) ([]Version, bool, error) {
	if s.Current != nil {
		below = min(below, s.Current.Seq)
	}
	limit = pageLimit(limit)
	p, err := c.readVersions(ctx, g, o, a, s, below, limit, false)
	if err != nil {
		return nil, false, err
	}
	if current := p.state.Current; current != nil && current.Seq < below {
		list := append([]Version{*current}, p.rows...)
		return list[:min(len(list), limit)], p.more || len(list) > limit, nil
	}
	return p.rows, p.more, nil
}

// versionPage is a page of version rows, together with the state that they belong to. The deletion
// of the current version moves the newest row into the state, so rows must never be combined with
// the current version of another state.
type versionPage struct {
	state *State // never nil
	rows  []Version
	more  bool // more rows may follow; false if rows is empty
}

// readVersions reads up to limit version rows whose Seq is less than the argument below, newest
// first. They belong to the chosen state s or to a later chosen state. See ScanOptions for brief.
func (c *Client) readVersions(
	ctx context.Context, g placement.Group, o ReadOptions, a *Address, s *State, below uint64, limit int, brief bool,
) (versionPage, error) {
	limit = min(limit, maxPage)
	order := make([]int, len(g.Drives))
	for pos := range order {
		order[pos] = pos
	}
	c.late.moveLast(order, g.Drives, c.Now)
	for _, pos := range order {
		request := &VersionsRequest{Address: *a, Below: below, Limit: limit, Listed: true, Brief: brief}
		r, err := c.requestVersions(ctx, &g, pos, o.BucketEpoch, request)
		if err == nil && r.Row != nil && (r.Row.State.ID == s.ID || r.Row.Decided && s.ID.Less(r.Row.State.ID)) {
			return versionPage{&r.Row.State, r.Versions, r.More && len(r.Versions) > 0}, nil
		}
		if ctx.Err() != nil {
			return versionPage{}, errs.Wrap("metadata.ScanVersions", ctx.Err())
		}
	}
	// No drive knows that its state is chosen, which is normal while the key is being written. A
	// quorum read returns the rows together with the state, so further writes cannot outrun it.
	o.Query = Query{Below: below, Page: limit}
	v, err := c.Read(ctx, g, *a, o)
	if err != nil || v.State == nil {
		return versionPage{state: new(State)}, err
	}
	row := listedRow(&Row{State: *v.State})
	// A short page does not show that the rows have ended; see Query.Page.
	n := uint64(len(v.Versions))
	return versionPage{&row.State, v.Versions, n > 0 && n < v.State.Older}, nil
}

// requestVersions sets the header of m, and sends m to the member at pos. It stops waiting if the
// member's node is silent.
func (c *Client) requestVersions(
	ctx context.Context, g *placement.Group, pos int, bucketEpoch uint64, m *VersionsRequest,
) (*VersionsReply, error) {
	rep, ok := c.Replicas.Replica(g.Drives[pos])
	if !ok {
		return nil, errOffline
	}
	ctx, cancel := stall.WithTimeout(ctx, c.CallTimeout)
	defer cancel()
	m.Header = c.header(ctx, g, pos, bucketEpoch)

	node, remote := rep.(silence.Reporter)
	if !remote {
		return rep.Versions(ctx, m)
	}
	ctx, watch := silence.StartWatch(ctx, node.IsSilent)
	reply, err := rep.Versions(ctx, m)
	if watch.Stop() {
		c.late.record(m.Drive, c.Now)
	}
	return reply, err
}
