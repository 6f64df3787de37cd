package controlplane

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestChangeIsRetriedOnlyWhileItsOutcomeIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unknown, no := errs.E("x", errs.Unknown, ""), errs.E("x", errs.Invalid, "no")
		for _, c := range []struct {
			name    string
			answers []error
			want    errs.Kind
			ok      bool
		}{
			{"at once", []error{nil}, 0, true},
			{"in the third try", []error{unknown, errs.E("x", errs.Unavailable, ""), nil}, 0, true},
			{"a refusal", []error{unknown, no}, errs.Invalid, false},
			{"never", []error{unknown}, errs.Unknown, false},
			{"no leader", []error{errs.E("x", errs.Unavailable, "")}, errs.Unavailable, false},
			{"no leader after an unknown outcome", []error{unknown, errs.E("x", errs.Unavailable, "")}, errs.Unknown, false},
			{"canceled", []error{context.Canceled}, errs.Canceled, false},
			{"canceled after an unknown outcome", []error{unknown, context.Canceled}, errs.Unknown, false},
		} {
			n := 0
			err := Persist(t.Context(), func() error {
				n++
				return c.answers[min(n, len(c.answers))-1]
			})
			if (err == nil) != c.ok || err != nil && errs.KindOf(err) != c.want || n < len(c.answers) {
				t.Errorf("%s: %v after %d tries", c.name, err, n)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		begun := time.Now()
		if err := Persist(ctx, func() error { return unknown }); !errs.Is(err, errs.Unknown) || time.Since(begun) > 2*time.Second {
			t.Errorf("with a short deadline: got %v after %v, want Unknown within 2s", err, time.Since(begun))
		}
	})
}
