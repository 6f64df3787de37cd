package work

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestConstantSignalsCauseOnePassPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
		defer cancel()
		ask, begin := NewSignal(), time.Now()
		for _, at := range []time.Duration{100, 200, 1500, 1600, 5000} {
			time.AfterFunc(at*time.Millisecond, ask.Kick)
		}
		var passes []float64
		Every(ctx, slog.New(slog.DiscardHandler), ask, 15*time.Second, "", func(context.Context) error {
			passes = append(passes, time.Since(begin).Seconds())
			return nil
		})
		if want := []float64{0, 1, 2, 5, 20}; !slices.Equal(passes, want) {
			t.Errorf("passes after %v seconds, want %v", passes, want)
		}
	})
}
