package lifecycle_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
	"github.com/ostraka/ostraka/upkeep/work"
)

const year = 365 * day

// newExpiringWorld returns a store with one object, and a rule that expires it after the given days.
func newExpiringWorld(t *testing.T, days string) *upkeeptest.World {
	w := upkeeptest.New(t, object.Unversioned)
	w.Put("k", 10)
	rule(t, w, `{"ID":"r","Status":"Enabled","Filter":{},"Expiration":{"Days":`+days+`}}`)
	return w
}

// restartAfter starts a new process after the clock has moved by d.
func restartAfter(w *upkeeptest.World, d time.Duration) {
	w.Pass(d)
	w.Healer = upkeep.New(w.Healer.Config)
}

// survivesDays runs the process for some days, and reports whether the object remains.
func survivesDays(t *testing.T, w *upkeeptest.World, days int) bool {
	t.Helper()
	age(t, w)
	for range days {
		w.Pass(day)
		age(t, w)
	}
	list, err := w.Store.List(t.Context(), "bkt", object.ListOptions{Limit: 10})
	if err != nil {
		t.Fatal(err)
	}
	return len(list.Objects) == 1
}

// timeFaults passes each access to a drive's stored lifecycle time to a function, which can fail it.
type timeFaults struct {
	node.Drive
	fault func() error
}

func (d timeFaults) Job(ctx context.Context, name string) ([]byte, error) {
	if name == work.JobAgingTime {
		if err := d.fault(); err != nil {
			return nil, err
		}
	}
	return d.Drive.Job(ctx, name)
}

func (d timeFaults) SetJob(ctx context.Context, name string, b []byte) error {
	if name == work.JobAgingTime {
		if err := d.fault(); err != nil {
			return err
		}
	}
	return d.Drive.SetJob(ctx, name, b)
}

// survivesFastClock starts a store two years ahead, twice, and reports whether its object remains.
func survivesFastClock(t *testing.T, fault func() error) bool {
	w := newExpiringWorld(t, "365")
	defer w.Stop()
	local := w.Healer.Config.Local
	w.Healer.Config.Local = func() (list []node.Drive) {
		for _, d := range local() {
			list = append(list, timeFaults{d, fault})
		}
		return list
	}
	restartAfter(w, 0)
	age(t, w)
	restartAfter(w, 2*year)
	age(t, w)
	restartAfter(w, time.Hour)
	return survivesDays(t, w, 2)
}

func TestFastClockExpiresNothingWithAFaultAtEveryStep(t *testing.T) {
	t.Parallel()
	for step, calls := 1, 1; step <= calls; step++ {
		calls = 0
		fault := func() error {
			calls++
			if calls == step {
				return errs.E("test", errs.Drive, "injected fault")
			}
			return nil
		}
		if !survivesFastClock(t, fault) {
			t.Errorf("the object has expired after a fault at step %d", step)
		}
	}
}

// The planted bug never stores the lifecycle time.
func TestFastClockExpiresObjectsWithoutTheStoredTime(t *testing.T) {
	t.Parallel()
	if survivesFastClock(t, func() error { return errs.E("test", errs.Drive, "planted bug") }) {
		t.Error("the check did not find the planted bug")
	}
}

func TestLifecycleTimeAfterAJump(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T, *upkeeptest.World){
		"short downtime needs no operator": func(t *testing.T, w *upkeeptest.World) {
			restartAfter(w, 29*day)
			if survivesDays(t, w, 1) {
				t.Error("the object remains")
			}
		},
		"running time counts across restarts": func(t *testing.T, w *upkeeptest.World) {
			restartAfter(w, 31*day)
			if !survivesDays(t, w, 8) {
				t.Fatal("the object has expired early")
			}
			restartAfter(w, time.Hour)
			if survivesDays(t, w, 4) {
				t.Error("the object remains")
			}
		},
		"a confirmation survives a restart": func(t *testing.T, w *upkeeptest.World) {
			restartAfter(w, 2*year)
			age(t, w)
			if err := w.Healer.Parts.Aging.ConfirmJump(t.Context()); err != nil {
				t.Fatal(err)
			}
			restartAfter(w, 0)
			if survivesDays(t, w, 1) {
				t.Error("the object remains")
			}
		},
		"a confirmation reaches other nodes": func(t *testing.T, w *upkeeptest.World) {
			restartAfter(w, 2*year)
			age(t, w)
			if err := upkeep.New(w.Healer.Config).Parts.Aging.ConfirmJump(t.Context()); err != nil {
				t.Fatal(err)
			}
			if survivesDays(t, w, 1) {
				t.Error("the object remains")
			}
		},
		"a correction ends the delay": func(t *testing.T, w *upkeeptest.World) {
			restartAfter(w, 2*year)
			age(t, w)
			if got := w.Healer.Parts.Aging.Delay(); got != 2*year {
				t.Errorf("got a delay of %v, want two years", got)
			}
			restartAfter(w, -2*year+20*day)
			if survivesDays(t, w, 1) {
				t.Error("the object remains")
			}
		},
		"a restart does not end the delay": func(t *testing.T, w *upkeeptest.World) {
			held := map[string]any{"Time": w.Healer.Now(), "Delay": 20 * day} // A process has seen a step of 20 days.
			for _, d := range w.Healer.Config.Local() {
				if err := work.Save(t.Context(), d, work.JobAgingTime, held); err != nil {
					t.Fatal(err)
				}
			}
			w.Pass(20 * day)
			for range 2 {
				restartAfter(w, time.Minute)
				if !survivesDays(t, w, 0) {
					t.Fatal("the object has expired")
				}
			}
			if err := w.Healer.Parts.Aging.ConfirmJump(t.Context()); err != nil {
				t.Fatal(err)
			}
			if survivesDays(t, w, 1) {
				t.Error("the object remains after the confirmation")
			}
		},
		"a boot in the past is no jump": func(t *testing.T, w *upkeeptest.World) {
			restartAfter(w, -50*year)
			age(t, w)
			restartAfter(w, 50*year+20*day)
			if survivesDays(t, w, 1) {
				t.Error("the object remains")
			}
		},
		"a wrong confirmation does not hide the next jump": func(t *testing.T, w *upkeeptest.World) {
			restartAfter(w, 2*year)
			if err := w.Healer.Parts.Aging.ConfirmJump(t.Context()); err != nil {
				t.Fatal(err)
			}
			restartAfter(w, -2*year)
			survivesDays(t, w, 1)
			restartAfter(w, 2*year)
			if !survivesDays(t, w, 2) {
				t.Error("the object has expired early")
			}
		},
		"a node that was offline needs no operator": func(t *testing.T, w *upkeeptest.World) {
			w.Down[1].Store(true)
			w.Pass(year)
			age(t, w)
			w.Down[1].Store(false)
			local := w.Healer.Config.Local
			w.Healer.Config.Local = func() []node.Drive {
				return slices.DeleteFunc(local(), func(d node.Drive) bool { return d.Num() != 1 })
			}
			restartAfter(w, 0)
			age(t, w)
			if got := w.Healer.Parts.Aging.Delay(); got != 0 {
				t.Errorf("got a delay of %v, want none", got)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newExpiringWorld(t, "10")
			age(t, w)
			test(t, w)
		})
	}
}
