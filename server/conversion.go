package server

import (
	"context"
	"log/slog"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/migration/conversion"
)

// prepareConversion returns the settings with which the stack is opened. They differ from cfg if the
// drive directories hold or held a MinIO volume.
func prepareConversion(ctx context.Context, s *stack, cfg *config.Server, log *slog.Logger) (_ *config.Server, err error) {
	if s.conversion, err = conversion.Find(ctx, cfg, log); err != nil || s.conversion == nil {
		return cfg, err
	}
	stopHolding := func() { // A walk of the volume can take much longer than clients wait.
		if s.process.stopHolding != nil {
			s.process.stopHolding()
		}
	}
	if !s.conversion.Pending() {
		return s.conversion.Settings, s.conversion.CheckCurrent(ctx, func() {
			stopHolding()
			s.reportWaiting("checking whether MinIO has changed its volume")
		})
	}
	stopHolding()
	s.onClose(func(context.Context) error {
		s.conversion.Close()
		return nil
	})
	return s.conversion.Settings, s.conversion.Prepare(ctx, s.reportWaiting)
}

// finishConversion returns once the drives have no unconverted MinIO volume.
func finishConversion(ctx context.Context, s *stack) error {
	if s.conversion == nil {
		return nil
	}
	if err := s.conversion.Run(ctx, s.imports, conversionHost{s}); err != nil {
		return err
	}
	s.background(func(ctx context.Context) {
		s.conversion.RestrictKeys(ctx, s.iam)
		s.conversion.WatchChanges(ctx)
	})
	return nil
}
