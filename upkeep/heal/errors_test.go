package heal

import (
	"errors"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestDriveFullErrorIsFoundInJoinedErrors(t *testing.T) {
	fullErr := errs.E("disk", errs.Full, "drive is full")
	driveErr := errs.E("disk", errs.Drive, "the drive has failed")
	for _, tc := range []struct {
		err  error
		want bool
	}{
		{nil, false}, {driveErr, false}, {fullErr, true}, {errs.Wrap("x", fullErr), true},
		{errs.As("x", errs.Drive, fullErr), true},
		{errs.Wrap("x", errors.Join(driveErr, errs.Wrap("y", fullErr))), true}, {errors.Join(driveErr, driveErr), false},
	} {
		if got := isDriveFull(tc.err); got != tc.want {
			t.Errorf("isDriveFull(%v) = %v, want %v", tc.err, got, tc.want)
		}
	}
}

func TestAnotherWriterDoesNotHideAFailure(t *testing.T) {
	fullErr := errs.E("disk", errs.Full, "drive is full")
	for _, tc := range []struct {
		err  error
		want bool
	}{
		{nil, false}, {fullErr, false}, {errOtherWriter, true},
		{errs.Wrap("x", errors.Join(errOtherWriter, errors.Join(errOtherWriter))), true},
		{errs.Wrap("x", errors.Join(errOtherWriter, fullErr)), false},
	} {
		if got := onlyOtherWriters(tc.err); got != tc.want {
			t.Errorf("onlyOtherWriters(%v) = %v, want %v", tc.err, got, tc.want)
		}
	}
}
