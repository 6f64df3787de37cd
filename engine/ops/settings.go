package ops

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/upkeep/health"
)

// Settings implements admin.SettingsStore. It stores the settings in the control plane and applies
// them immediately.
type Settings struct {
	Control *cluster.Control
	Apply   func(health.Settings)
}

// Settings implements admin.SettingsStore.
func (t Settings) Settings() health.Settings { return HealSettings(t.Control.State()) }

// HealSettings returns the healing and scrubbing settings that are stored in s.
func HealSettings(s *cluster.State) health.Settings {
	x := s.Settings()
	return health.Settings{Paused: x.HealPaused, Rate: int64(x.HealRate), ScrubPaused: x.ScrubPaused, ScrubPeriod: x.ScrubPeriod, Window: x.Window}
}

// SetSettings implements admin.SettingsStore.
func (t Settings) SetSettings(ctx context.Context, s health.Settings) error {
	if s.Rate < 0 {
		return errs.E("server", errs.Invalid, "the rate must not be negative")
	}
	err := controlplane.Persist(ctx, func() error {
		return t.Control.SetSettings(ctx, cluster.Settings{
			HealPaused:   s.Paused,
			HealPausedAt: pauseStart(t.Control.State(), s.Paused),
			ScrubPaused:  s.ScrubPaused,
			HealRate:     uint64(s.Rate),
			ScrubPeriod:  s.ScrubPeriod,
			Window:       s.Window,
		})
	})
	if err == nil {
		t.Apply(s)
	}
	return err
}

// pauseStart returns the value of cluster.Settings.HealPausedAt for a change of the settings in s. A
// pause that continues keeps its start.
func pauseStart(s *cluster.State, paused bool) int64 {
	switch {
	case !paused || !s.Supports(upgrade.PauseTimes):
		return 0
	case s.Settings().HealPaused:
		return s.Settings().HealPausedAt
	}
	return time.Now().Unix()
}

// Follow applies the changes that other processes make to the settings, until ctx is done.
func (t Settings) Follow(ctx context.Context) {
	applied := t.Settings()
	t.Apply(applied) // They may have changed since the engine was created.
	for {
		changed := t.Control.Changed()
		if s := t.Settings(); s != applied {
			t.Apply(s)
			applied = s
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
