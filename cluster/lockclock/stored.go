package lockclock

import (
	"time"

	"github.com/ostraka/ostraka/cluster"
)

// Stored returns the lock time that was last saved in a state. It returns the Unix epoch if no object
// was ever locked.
func Stored(s *cluster.State) (time.Time, error) {
	d, _ := s.Document(collection, document)
	r, err := decode(d.Value)
	return time.UnixMilli(r.time), err
}
