package replicate

// SetLargeSize changes the size from which an object counts as large. Call it before Run.
func (s *Sender) SetLargeSize(size int64) { s.largeSize = size }

// RunningLanes returns the number of lanes that have goroutines.
func (s *Sender) RunningLanes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.lanes)
}
