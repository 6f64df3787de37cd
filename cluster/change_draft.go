package cluster

import "log/slog"

// Draft returns a control plane that starts with the current state and applies changes to a private
// copy in memory. It accepts and rejects the same commands as c, but it never contacts a voter, and
// c never sees its changes. Use it for bucket and document changes only. It need not be closed.
func (c *Control) Draft() *Control { return NewDraft(c.State(), c.log) }

// NewDraft is like Control.Draft, but starts with the given state, such as that of a backup.
func NewDraft(s *State, log *slog.Logger) *Control {
	draft := &Control{log: log, isDraft: true, clocks: newClockTracker(nil)}
	draft.startClaim = &startClaim{control: draft}
	draft.state.Store(s)
	return draft
}

// applyToDraft applies a command to the private state of a draft.
func (c *Control) applyToDraft(cmd *command) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.State()
	next, result := s.apply(s.Applied+1, cmd)
	c.state.Store(next)
	if err, rejected := result.(error); rejected {
		return nil, err
	}
	return result, nil
}
