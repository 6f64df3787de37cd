package metadata

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
)

// hungReads is a cluster in which reads from one drive hang.
type hungReads struct {
	*cluster
	drive uint16
}

func (h hungReads) Replica(drive uint16) (Replica, bool) {
	r, ok := h.cluster.Replica(drive)
	if drive == h.drive {
		r = hungRead{r}
	}
	return r, ok
}

type hungRead struct{ Replica }

func (hungRead) Read(ctx context.Context, _ *ReadRequest) (*ReadReply, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// After a read from a drive has hung, later reads must query that drive last for a while. Otherwise
// every read would wait for it.
func TestSlowDriveIsQueriedLast(t *testing.T) {
	c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 0)
	g, a := c.group("k"), addr("k")
	now := time.Unix(1e9, 0)
	cl := NewClient(ClientConfig{Replicas: hungReads{c, g.Drives[1]}, Rand: func() uint64 { return 1 }, HedgeAfter: time.Millisecond, Now: func() time.Time { return now }})
	if v, err := cl.Read(t.Context(), g, a, ReadOptions{}); err != nil || v.State != nil {
		t.Fatalf("read %v, %v, want no state", v, err)
	}
	for pos, drive := range g.Drives {
		// On a busy machine, other drives may also have been marked slow.
		if pos != 1 {
			delete(cl.late.by, drive)
		}
	}
	for _, tt := range []struct {
		after time.Duration
		want  []int
	}{{0, []int{2, 3, 0, 1}}, {lateFor, []int{1, 2, 3, 0}}} {
		now = now.Add(tt.after)
		r := cl.newQuorumRead(t.Context(), &g, &a, &ReadOptions{})
		r.cancel()
		if !slices.Equal(r.order, tt.want) {
			t.Errorf("after %v, the positions are queried in the order %v, want %v", tt.after, r.order, tt.want)
		}
	}
	if err := cl.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
