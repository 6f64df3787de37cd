package lifecycle

import (
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Aging is the previous name of Worker.
//
// Deprecated: Use Worker.
type Aging = Worker

// NewAging is the previous name of NewWorker.
//
// Deprecated: Use NewWorker.
func NewAging(e *work.Env, store Store, day bucket.Day, ahead func() time.Duration) *Worker {
	return NewWorker(e, store, day, ahead)
}
