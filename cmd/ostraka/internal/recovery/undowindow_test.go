package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestUndoWindowPromptStatesTheRealWait(t *testing.T) {
	ordinary := adminapi.UndoWindow{Days: 30}
	strict := adminapi.UndoWindow{Days: 30, Strict: true}
	pending := strict
	pending.Pending = &adminapi.UndoWindowChange{Days: 7, Strict: true, At: time.Date(2031, 5, 15, 12, 0, 0, 0, time.UTC)}
	for name, test := range map[string]struct {
		current   adminapi.UndoWindow
		request   adminapi.UndoWindowRequest
		want      string
		notStrict bool
	}{
		"new":           {adminapi.UndoWindow{}, adminapi.UndoWindowRequest{Days: new(7)}, "In strict mode", false},
		"new ordinary":  {adminapi.UndoWindow{}, adminapi.UndoWindowRequest{Days: new(7), Strict: new(false)}, "this window takes 7 days", true},
		"longer":        {strict, adminapi.UndoWindowRequest{Days: new(60)}, "this window takes 60 days", false},
		"shorter":       {ordinary, adminapi.UndoWindowRequest{Days: new(7)}, "takes effect in 30 days", true},
		"not strict":    {strict, adminapi.UndoWindowRequest{Days: new(60), Strict: new(false)}, "takes effect in 60 days", true},
		"both effects":  {strict, adminapi.UndoWindowRequest{Days: new(60), Strict: new(false)}, "to 60 days immediately", true},
		"repeated":      {pending, adminapi.UndoWindowRequest{Days: new(7)}, "takes effect on 2031-05-1", false},
		"another":       {pending, adminapi.UndoWindowRequest{Days: new(6)}, "takes effect in 30 days", false},
		"immediately":   {pending, adminapi.UndoWindowRequest{Days: new(7), Immediately: true}, "to 7 days immediately", false},
		"disabling now": {strict, adminapi.UndoWindowRequest{Days: new(0), Immediately: true}, undoLocksStay, false},
	} {
		got := strings.Join(explainUndoWindow(test.current, test.request), "\n")
		if !strings.Contains(got, test.want) || strings.Contains(got, undoNotStrict) != test.notStrict {
			t.Errorf("%s: got\n%s\nwant %q, and the warning about an ordinary window: %v", name, got, test.want, test.notStrict)
		}
	}
}
