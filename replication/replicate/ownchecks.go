package replicate

// Plain S3 does not show who has changed a copy. If a copy matches an unanswered request, a client may
// have made the same change, which is likely after a failover. A process that has been running since
// the request assumes that there was none, and repairs the copy. Any other process leaves the decision
// to the operator. The keys are therefore remembered only in memory.

// maxOwnChecks limits the keys that a lane remembers. It treats further keys as after a restart.
const maxOwnChecks = 4 * maxTroubled

// setOwnCheck records whether this process has sent all requests in the check of a key.
func (l *lane) setOwnCheck(key string, own bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !own {
		delete(l.ownChecks, key)
	} else if len(l.ownChecks) < maxOwnChecks {
		l.ownChecks[key] = true
	}
}

// ownsCheck reports whether this process has sent all requests in the check of a key.
func (s *Sender) ownsCheck(id laneID, key string) bool {
	s.mu.Lock()
	l := s.lanes[id]
	s.mu.Unlock()
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ownChecks[key]
}
