package heal

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
)

// openFailingDrive is a drive whose OpenShard fails with an error of the given kind.
type openFailingDrive struct {
	node.Drive
	kind errs.Kind
}

func (d openFailingDrive) OpenShard(context.Context, erasure.ShardID) (erasure.Source, error) {
	return nil, errs.E("test", d.kind, "cannot open the shard")
}

func TestMovingShardIsMissingOnlyIfBothDrivesLackIt(t *testing.T) {
	for _, c := range []struct{ destinationErr, sourceErr, want errs.Kind }{
		{errs.Busy, errs.NotFound, errs.Busy},
		{errs.NotFound, errs.Busy, errs.Busy},
		{errs.NotFound, errs.NotFound, errs.NotFound},
	} {
		open := sourceOpener(erasure.Chunk{}, []ShardState{{Good: true, Drive: openFailingDrive{kind: c.destinationErr}, Former: openFailingDrive{kind: c.sourceErr}}})
		if _, err := open(t.Context(), 0); errs.KindOf(err) != c.want {
			t.Errorf("with error %v on the destination drive and %v on the source drive of a move, opening the shard returned %v, want %v", c.destinationErr, c.sourceErr, errs.KindOf(err), c.want)
		}
	}
}
