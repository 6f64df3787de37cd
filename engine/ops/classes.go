package ops

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// displayUsageTimeout is how long a status report waits for new usage. The query continues afterward,
// so that the next report has its result.
const displayUsageTimeout = 250 * time.Millisecond

// LeastParity implements admin.Config.LeastParity with the last known usage.
func LeastParity(e *engine.Engine, l *placement.Layout) safety.ClassParity {
	ctx, cancel := context.WithTimeout(context.Background(), displayUsageTimeout)
	defer cancel()
	usage, known := e.Objects.KnownUsage(ctx)
	if !known {
		least, _ := e.LeastParity(ctx, l)
		return least
	}
	var classes []string
	for _, b := range usage.Buckets {
		for _, c := range b.Classes {
			if c.Objects+c.Noncurrent > 0 && !slices.Contains(classes, c.Class) {
				classes = append(classes, c.Class)
			}
		}
	}
	return e.ParityOf(l, classes)
}
