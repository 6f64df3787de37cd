package recovery

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestRestoreFailsIfItLeavesDifferences(t *testing.T) {
	items := []adminapi.RestoreItem{{Kind: "user", Name: "ann"}}
	for name, c := range map[string]struct {
		result adminapi.Restored
		fails  bool
	}{
		"complete": {adminapi.Restored{Changes: items}, false},
		"kept":     {adminapi.Restored{Kept: items}, true},
		"skipped":  {adminapi.Restored{Skipped: items}, true},
		"dry run":  {adminapi.Restored{Kept: items, DryRun: true}, false},
	} {
		if err := checkRestored(&c.result); errs.Is(err, errs.Precondition) != c.fails {
			t.Errorf("%s: got %v, want a failed precondition = %t", name, err, c.fails)
		}
		var out strings.Builder
		if err := printRestored(&out, &c.result); err != nil || !strings.Contains(out.String(), `user "ann"`) {
			t.Errorf("%s: the output does not name the item: %v\n%s", name, err, &out)
		}
	}
}
