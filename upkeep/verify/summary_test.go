package verify_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/object"
)

func TestCheckOfEmptyStoreDoesNotLogVerifiedData(t *testing.T) {
	t.Parallel()
	for objects, want := range []string{"it found no data to verify", "all data was verified"} {
		w, log := newWorld(t, object.Unversioned), new(strings.Builder)
		w.Healer.Config.Logger = slog.New(slog.NewTextHandler(log, nil))
		w.Reborn()
		w.Fill(objects)
		w.Heal()
		w.Healer.StartCheck()
		if w.Check(); !strings.Contains(log.String(), want) {
			t.Errorf("%d objects: got the log %q, want %q", objects, log, want)
		}
	}
}
