package machine

import (
	"errors"
	"syscall"
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestOnlyTheDisksExplainAFailedStart(t *testing.T) {
	drive := func(status disk.Status, cause error) error {
		return &disk.StatusError{Path: "/mnt/d1", Status: status, Err: cause}
	}
	noDrive := func(causes ...error) error {
		return &errs.Error{Kind: errs.Drive, Err: errors.Join(causes...)}
	}
	missing := drive(disk.Missing, nil)
	denied := noDrive(drive(disk.Unreadable, syscall.EACCES))
	refused := errs.E("test", errs.Precondition, "refused")
	absent := Survey{HadStore: true}
	present := Survey{HadStore: true, HasDrive: true}

	for name, c := range map[string]struct {
		survey Survey
		err    error
		want   bool
	}{
		"a missing directory":            {absent, noDrive(missing), true},
		"an empty mount point":           {absent, refused, true},
		"a mount point of root":          {Survey{HadStore: true, Unmounted: true}, denied, true},
		"a dead disk with its marker":    {Survey{Unreadable: true}, noDrive(drive(disk.Unreadable, syscall.EIO)), true},
		"a full disk":                    {present, noDrive(drive(disk.Unreadable, syscall.ENOSPC)), true},
		"a disk that fills after it":     {present, errs.Wrap("test", syscall.ENOSPC), true},
		"a damaged database":             {present, noDrive(drive(disk.Corrupt, nil)), true},
		"a mistyped path":                {Survey{}, noDrive(missing), false},
		"an invalid setting":             {absent, errs.E("test", errs.Invalid, "invalid"), false},
		"a missing master key":           {present, refused, false},
		"the wrong user":                 {present, denied, false},
		"a second server":                {present, noDrive(missing, drive(disk.InUse, nil)), false},
		"an older release":               {present, noDrive(missing, drive(disk.TooNew, nil)), false},
		"a forgotten metadata directory": {Survey{HadStore: true, HasDrive: true, NeedsMetadataDir: true}, noDrive(missing), false},
	} {
		if got := c.survey.Explains(c.err); got != c.want {
			t.Errorf("%s: Explains returned %v, want %v", name, got, c.want)
		}
	}
}
