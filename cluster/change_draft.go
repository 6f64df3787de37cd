package cluster

// Draft returns a control plane that starts with the current state and applies changes to a private
// copy in memory. It accepts and rejects the same commands as k, but it never contacts a voter, and
// k never sees its changes. Use it for bucket and document changes only. It need not be closed.
func (k *Control) Draft() *Control {
	d := &Control{log: k.log, draft: true, clocks: newClockTracker(nil)}
	d.startClaim = &startClaim{control: d}
	d.state.Store(k.State())
	return d
}

// applyToDraft applies a command to the private state of a draft.
func (k *Control) applyToDraft(c *command) (any, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.State()
	next, result := s.apply(s.Applied+1, c)
	k.state.Store(next)
	if err, rejected := result.(error); rejected {
		return nil, err
	}
	return result, nil
}
