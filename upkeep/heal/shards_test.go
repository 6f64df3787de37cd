package heal

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
)

// failingOpens is a drive whose OpenShard fails with an error of the given kind.
type failingOpens struct {
	node.Drive
	kind errs.Kind
}

func (d failingOpens) OpenShard(context.Context, erasure.ShardID) (erasure.Source, error) {
	return nil, errs.E("test", d.kind, "cannot open the shard")
}

func TestMovingShardIsMissingOnlyIfBothDrivesLackIt(t *testing.T) {
	for _, c := range []struct{ current, former, want errs.Kind }{
		{errs.Busy, errs.NotFound, errs.Busy},
		{errs.NotFound, errs.Busy, errs.Busy},
		{errs.NotFound, errs.NotFound, errs.NotFound},
	} {
		open := sourceOpener(erasure.Chunk{}, []ShardState{{Good: true, Drive: failingOpens{kind: c.current}, Former: failingOpens{kind: c.former}}})
		if _, err := open(t.Context(), 0); errs.KindOf(err) != c.want {
			t.Errorf("%v on the current and %v on the former drive: got %v, want %v", c.current, c.former, errs.KindOf(err), c.want)
		}
	}
}
