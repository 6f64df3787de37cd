package sim

import (
	"context"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
)

// control is the control plane of a run: either the real one (engine.Control) or an in-memory
// table. Only some runs use the real one, because its heartbeats are too expensive over many
// virtual hours.
type control interface {
	engine.Plane
	BucketByID(id uint64) (object.Bucket, bool)
	BeginReplace(ctx context.Context, old uint16, d placement.Drive, path string) (cluster.Replacement, error)
}
