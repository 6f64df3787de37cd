package stall

import "testing"

type ratedLink Rate

func (l ratedLink) LinkRate() Rate { return Rate(l) }

func TestLowShareOfABusyUplinkIsNotASlowLink(t *testing.T) {
	const local = "a local drive"
	late := ratedLink{Sent: 50_000, Total: 50_000, IsBusy: true}
	idle := ratedLink{Sent: 1_000_000, Total: 1_000_000}
	busy := ratedLink{Sent: 1_000_000, Total: 1_000_000, IsBusy: true}
	for name, tc := range map[string]struct {
		finished, alsoLate []any
		want               bool
	}{
		"the faster link is idle":     {finished: []any{local, idle}, want: true},
		"the faster link is busy":     {finished: []any{local, busy}},
		"a third link takes the rate": {finished: []any{local, idle}, alsoLate: []any{busy}},
		"two links are equally slow":  {finished: []any{local, idle}, alsoLate: []any{late}, want: true},
	} {
		if got := IsOutpaced[any](late, tc.finished, 2, false, tc.alsoLate...); got != tc.want {
			t.Errorf("%s: IsOutpaced returned %v, want %v", name, got, tc.want)
		}
	}
}
