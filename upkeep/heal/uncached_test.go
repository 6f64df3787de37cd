package heal_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
	"github.com/ostraka/ostraka/upkeep/work"
)

// openCounter counts the shards that are opened on its drives, by priority. A drive bypasses the page
// cache only for background priority.
type openCounter struct {
	drives                 work.Drives
	foreground, background atomic.Int32
}

func (c *openCounter) Shards(num uint16) (node.Drive, bool) {
	d, ok := c.drives.Shards(num)
	if !ok {
		return nil, false
	}
	return openCountingDrive{d, c}, true
}

func (c *openCounter) requireOnlyBackground(t *testing.T) {
	t.Helper()
	if c.foreground.Load() != 0 || c.background.Load() == 0 {
		t.Errorf("%d shards were opened with foreground and %d with background priority, want only the latter",
			c.foreground.Load(), c.background.Load())
	}
}

type openCountingDrive struct {
	node.Drive
	counter *openCounter
}

func (d openCountingDrive) OpenShard(ctx context.Context, id erasure.ShardID) (erasure.Source, error) {
	if rpc.MetaOf(ctx).Priority >= rpc.Background {
		d.counter.background.Add(1)
	} else {
		d.counter.foreground.Add(1)
	}
	return d.Drive.OpenShard(ctx, id)
}

// The test's context has foreground priority, like that of an admin request.
func TestLossExaminationBypassesThePageCache(t *testing.T) {
	t.Parallel()
	s := newShardScene(t, false)
	s.conditions = map[uint16]upkeeptest.Condition{s.holders[0]: upkeeptest.Corrupt}
	counter := &openCounter{drives: s.useDrives(2, 3)}
	examiner := object.ShardExaminer{Drive: counter.Shards, Layout: s.Control.Layout, Timeout: time.Minute}
	examiner.Chunk(t.Context(), s.group.Partition, s.data, 0, true)
	counter.requireOnlyBackground(t)
}

func TestRepairsBypassThePageCache(t *testing.T) {
	t.Parallel()
	for name, moving := range map[string]bool{"rebuild": false, "copy from the source drive": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShardScene(t, moving)
			counter := &openCounter{drives: s.WithConditions(map[uint16]upkeeptest.Condition{s.holders[0]: upkeeptest.Missing})}
			s.Rewire(func(c *upkeep.Config) { c.Drives = counter })
			_, err := s.Healer.Parts.Shards.Chunk(t.Context(), s.Control.Layout(), s.group, s.addr, s.data, 0)
			s.must(err)
			counter.requireOnlyBackground(t)
		})
	}
}
