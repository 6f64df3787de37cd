package heal

import (
	"errors"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestFullIsFoundAmongOtherErrors(t *testing.T) {
	full1 := errs.E("disk", errs.Full, "drive is full")
	other := errs.E("disk", errs.Drive, "gone")
	for _, c := range []struct {
		err  error
		want bool
	}{
		{nil, false}, {other, false}, {full1, true}, {errs.Wrap("x", full1), true}, {errs.As("x", errs.Drive, full1), true},
		{errs.Wrap("x", errors.Join(other, errs.Wrap("y", full1))), true}, {errors.Join(other, other), false},
	} {
		if got := isDriveFull(c.err); got != c.want {
			t.Errorf("%v: %v", c.err, got)
		}
	}
}
