package metadata

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// catchUp sends the state with all its version rows to the drives that are behind. If too many of
// them cannot be caught up, it ends the round.
func (r *round) catchUp(ctx context.Context) step {
	p := r.p
	if r.tried == nil {
		r.tried = make([]bool, len(p.acks))
	}

	// A round that proposes an existing state again has no inline copy of its own to send.
	needsCopy := p.identity && p.state.WithBody
	var full []Version
	var body []byte
	loaded := false
	for pos, behind := range p.behind {
		if !behind || r.tried[pos] {
			continue
		}
		r.tried[pos] = true

		if !loaded {
			var err error
			full, body, err = r.c.fullState(ctx, r.g, r.a, p.state, p.acks, needsCopy)
			if err != nil {
				next := r.reportLoadError(pos, err)
				if p.phase != phaseAccept { // Too few members are left, so the round has ended.
					return next
				}
				continue
			}
			loaded = true
			r.manyVersions = len(full) > maxPage
		}

		m := p.acceptRequest(r.c.header(ctx, r.g, pos, r.bucketEpoch), r.a, pos)
		m.Whole = true
		m.Full = full
		if needsCopy {
			m.Body = copyFor(r.g, p.state, body, pos)
			if m.Body != nil && body == nil { // None of the drives that have the state stores a copy.
				next := p.catchUpFailed(pos)
				if p.phase != phaseAccept {
					return next
				}
				continue
			}
		}
		r.sendAccept(pos, m)
	}
	return stepWait
}

// reportLoadError reports to the proposer that the member at pos cannot be caught up, because
// fullState has failed.
func (r *round) reportLoadError(pos int, err error) step {
	r.c.Logger.Debug("failed to read the full metadata record, which is needed to update drives that missed writes", "err", err)
	if errs.Is(err, errs.Stale) {
		return r.p.catchUpPreempted(pos)
	}
	return r.p.catchUpFailed(pos)
}

// fullState reads all version rows of a state from one of the members that hasState selects. If
// withBody is true, it also reads the inline copy of the object data. The returned copy is nil if
// none of those members stores one.
func (c *Client) fullState(
	ctx context.Context, g *placement.Group, a *Address, s *State, hasState []bool, withBody bool,
) (full []Version, body []byte, err error) {
	if s.Older > record.MaxVersions {
		return nil, nil, record.TooManyVersions("metadata.fullState", a, s)
	}

	lastErr := errs.E("metadata.fullState", errs.Unavailable, "no drive returned the object's older versions")
	found := false
	for pos, ok := range hasState {
		if !ok {
			continue
		}
		versions, body, err := c.allVersions(ctx, g, a, s, pos, withBody)
		switch {
		case err != nil:
			lastErr = err
		case body != nil || !withBody:
			return versions, body, nil
		default: // Another member may still have the inline copy.
			full = versions
			found = true
		}
	}
	if !found {
		return nil, nil, lastErr
	}
	return full, nil, nil
}

// allVersions is like fullState, but reads from the member with index pos. The error is Stale if
// that member no longer has the state s.
func (c *Client) allVersions(
	ctx context.Context, g *placement.Group, a *Address, s *State, pos int, withBody bool,
) (full []Version, body []byte, err error) {
	rep, ok := c.Replicas.Replica(g.Drives[pos])
	if !ok {
		return nil, nil, errOffline
	}

	m := &VersionsRequest{
		Header:  c.header(ctx, g, pos, 0),
		Address: *a,
		Below:   ^uint64(0),
		Limit:   maxPage,
		Body:    withBody,
	}
	for {
		call, cancel := stall.WithTimeout(ctx, c.CallTimeout)
		r, err := rep.Versions(call, m)
		cancel()
		if err != nil {
			return nil, nil, err
		}
		if r.Row == nil || r.Row.State.ID != s.ID {
			return nil, nil, errs.E("metadata.allVersions", errs.Stale, "the record changed concurrently")
		}
		if m.Body {
			body = r.Body
			shouldHaveCopy := copyFor(g, s, nil, pos) != nil
			if body == nil && shouldHaveCopy {
				return nil, nil, errs.E("metadata.allVersions", errs.NotFound, "the object data is not on this drive")
			}
		}

		full = append(full, r.Versions...)
		if !r.More || len(r.Versions) == 0 {
			return full, body, nil
		}
		next := *m
		next.Below = r.Versions[len(r.Versions)-1].Seq
		next.Body = false
		m = &next
	}
}
