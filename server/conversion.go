package server

import (
	"context"
	"log/slog"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/server/internal/feature/conversion"
)

// prepareConversion returns the settings with which the stack is opened. They differ from cfg if the
// drive directories hold or held a MinIO volume.
func prepareConversion(ctx context.Context, s *stack, cfg *config.Server, log *slog.Logger) (_ *config.Server, err error) {
	if s.conversion, err = conversion.Find(cfg, log); err != nil || s.conversion == nil {
		return cfg, err
	}
	if s.conversion.Pending() {
		if s.process.stopHolding != nil { // A conversion can take much longer than clients wait.
			s.process.stopHolding()
		}
		s.onClose(func(context.Context) error {
			s.conversion.Close()
			return nil
		})
		err = s.conversion.Prepare(ctx, s.reportWaiting)
	}
	return s.conversion.Settings, err
}

// finishConversion returns once the drives have no unconverted MinIO volume.
func finishConversion(ctx context.Context, s *stack) error {
	if s.conversion == nil {
		return nil
	}
	if err := s.conversion.Run(ctx, s.imports); err != nil {
		return err
	}
	s.background(s.conversion.WarnOfChanges)
	return nil
}
