package integration

import (
	"encoding/json"
	"fmt"
	"time"
)

// layoutState is the output of `ostraka admin layout show --json`.
type layoutState struct {
	Number int
	Narrow int
	Drives []struct{ Places int }
	Plan   *struct{}
}

// awaitLayout waits until the layout meets a condition.
func (s *server) awaitLayout(what string, holds func(layoutState) bool) (layout layoutState) {
	s.t.Helper()
	poll(s.t, 10*time.Minute, 200*time.Millisecond, what, func() error {
		out, stderr, err := s.ostraka("admin", "layout", "show", "--json")
		if err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		layout = layoutState{}
		if err := json.Unmarshal([]byte(out), &layout); err != nil {
			return err
		}
		if !holds(layout) {
			return fmt.Errorf("the layout is %s", out)
		}
		return nil
	})
	return layout
}

// applyPlan applies a plan for the current layout, once it has the given number of drives.
func (s *server) applyPlan(drives int, flags ...string) {
	s.t.Helper()
	layout := s.awaitLayout("the new drives", func(l layoutState) bool { return len(l.Drives) == drives })
	s.runAdmin(append([]string{"layout", "apply", fmt.Sprint(layout.Number)}, flags...)...)
}
