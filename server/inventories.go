package server

import (
	"context"
	"log/slog"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/s3api"
	"github.com/ostraka/ostraka/upkeep/inventory"
)

// startInventories starts the job that writes bucket inventories while this process is the leader.
// The job stops when the stack closes.
func (s *stack) startInventories(h *s3api.Handler, log *slog.Logger) {
	delivery := func(p *inventory.Parcel) *s3api.Delivery {
		return &s3api.Delivery{Service: auth.Storage, Source: p.Source, Target: p.Target, Owner: p.Account, Key: p.Key, Type: p.Type, Body: p.Body}
	}
	maker := inventory.New(inventory.Config{
		Mine:    func() bool { return s.control.Leads() && s.engine.Healer.InWindow() },
		Buckets: func() []bucket.Bucket { return s.control.State().Buckets() }, Objects: s.engine.Objects, Logger: log,
		Deliver: func(ctx context.Context, p *inventory.Parcel) error { return h.Deliver(ctx, delivery(p)) },
		MayDeliver: func(ctx context.Context, p *inventory.Parcel) error {
			_, err := h.MayDeliver(ctx, delivery(p))
			return err
		},
	})
	s.background(maker.Run)
}
