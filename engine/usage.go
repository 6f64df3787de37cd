package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// Only the control plane leader, or a standalone server, collects bucket usage from the drives. The
// other processes query the leader.

// collectUsage collects bucket usage from the drives.
func (e *Engine) collectUsage(ctx context.Context) (*object.UsageReport, error) {
	t, err := e.Healer.Parts.Usage.Collect(ctx)
	if err != nil {
		return nil, err
	}
	return &object.UsageReport{Buckets: t.Buckets, Inexact: t.Inexact > 0}, nil
}

// Held implements Cluster.
func (a Alone) Held(ctx context.Context, own func(context.Context) (*object.UsageReport, error)) (*object.UsageReport, error) {
	return own(ctx)
}

// Held implements Cluster.
func (n *Nodes) Held(ctx context.Context, own func(context.Context) (*object.UsageReport, error)) (*object.UsageReport, error) {
	const op = "server.Held"
	if n.Control.Leads() {
		return own(ctx)
	}
	leader := n.Control.Leader()
	if leader == (disk.ID{}) || leader == n.Self || n.Usage == nil {
		return nil, errs.E(op, errs.Unavailable, "cannot get bucket usage: the leader is unknown")
	}
	b, err := n.Usage(ctx, leader)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	var r metadata.UsageReply
	if err := r.Unmarshal(b); err != nil {
		return nil, errs.As(op, errs.Unavailable, err)
	}
	h := &object.UsageReport{Buckets: make(map[uint64]metadata.Usage, len(r.Buckets)), Inexact: r.Counting}
	for _, x := range r.Buckets {
		h.Buckets[x.Bucket] = x.Usage
	}
	return h, nil
}

// AnswerUsage responds to another process's request for bucket usage.
func (e *Engine) AnswerUsage(ctx context.Context) ([]byte, error) {
	const op = "server.AnswerUsage"
	if c := e.Healer.Config.Checks; c != nil && !c.Mine() {
		return nil, errs.E(op, errs.Unavailable, "this process is not the control plane leader")
	}
	h, err := e.Objects.QueryUsageReport(ctx)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	r := metadata.UsageReply{Counting: h.Inexact}
	for id, u := range h.Buckets {
		r.Buckets = append(r.Buckets, metadata.BucketUsage{Bucket: id, Usage: u})
	}
	slices.SortFunc(r.Buckets, func(a, b metadata.BucketUsage) int { return cmp.Compare(a.Bucket, b.Bucket) })
	return r.AppendTo(nil), nil
}
