package heal_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/work"
)

func (w *world) onlineDrives() map[uint16]node.Drive {
	online := map[uint16]node.Drive{}
	for _, d := range w.Healer.Layout().Drives() {
		if drive, ok := w.Shards(d.Num); ok {
			online[d.Num] = drive
		}
	}
	return online
}

// Each case removes drive 4 from a 2+2 layout, while an object with two chunks awaits repair.
func TestAuditVerifiesTheShardsOfPendingRecords(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		offline, missing, damaged       []uint16
		dependent, weakened, unverified int
	}{
		"intact":                       {},
		"no write quorum":              {offline: []uint16{3, 4}},
		"no read quorum":               {offline: []uint16{2, 3, 4}, unverified: 1},
		"just enough shards":           {offline: []uint16{4}, missing: []uint16{1}},
		"an online drive could help":   {missing: []uint16{1}, weakened: 1},
		"one missing and one damaged":  {offline: []uint16{4}, missing: []uint16{1}, damaged: []uint16{2}, dependent: 1},
		"damaged without write quorum": {offline: []uint16{3, 4}, damaged: []uint16{2}, dependent: 1},
		"lost regardless":              {offline: []uint16{4}, missing: []uint16{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, object.Unversioned)
			w.Put("key", 75<<10)
			w.Settle()
			g, _, d := w.registerOf("key")
			for j, pos := range g.Places(d.Profile, d.Width, d.ID) {
				if slices.Contains(c.damaged, g.Drives[pos]) {
					w.Flip(g.Drives[pos], erasure.ShardID{Data: d.ID, Index: uint8(j)}, 5000)
				}
			}
			for _, num := range c.missing {
				w.Vanish(num, "key")
			}
			w.Ask(1, "key")
			w.Ask(2, "key")
			for _, num := range c.offline {
				w.Down[num].Store(true)
			}
			a := heal.Audit(t.Context(), w.Healer.Env, w.onlineDrives(), nil, []uint16{4})
			if !a.Complete || a.Dependent.Count != c.dependent || a.Weakened.Count != c.weakened || a.Unverified.Count != c.unverified {
				t.Errorf("got %+v, want %+v", a, c)
			}
		})
	}
}

// unlistable is a drive whose repair list cannot be read.
type unlistable struct{ node.Drive }

func (unlistable) Repairs(context.Context, *metadata.Address, int) ([]metadata.RepairRow, error) {
	return nil, errs.E("test", errs.Drive, "read error")
}

func TestAuditReadsEveryPageAndReportsUnreadableLists(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("z", 75<<10)
	w.Settle()
	w.Vanish(1, "z")
	w.Vanish(2, "z")
	for i := range work.ListPage + 1 {
		w.Ask(1, fmt.Sprint("a", i))
	}
	w.Ask(1, "z")
	online := w.onlineDrives()
	online[2] = unlistable{online[2]}
	if a := heal.Audit(t.Context(), w.Healer.Env, online, nil, []uint16{4}); a.Dependent.Count != 1 || !slices.Equal(a.Silent, []uint16{2}) {
		t.Errorf("got %+v, want one dependent record and the silent drive 2", a)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if a := heal.Audit(ctx, w.Healer.Env, online, nil, []uint16{4}); a.Complete {
		t.Errorf("a canceled audit is complete: %+v", a)
	}
}
