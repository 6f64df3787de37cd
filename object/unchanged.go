package object

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// agreementTimeout is how long an unchanged update waits for a slow member before it writes instead.
const agreementTimeout = 250 * time.Millisecond

// slowMemberPause is how long later updates skip that member, so that they do not each wait for it.
const slowMemberPause = 5 * time.Second

// unchanged is the error that a decide callback returns if a client's write needs no change, such as
// the deletion of a missing key. Unlike with nothing{}, the update overrules any failed write that a
// member outside its quorum has accepted. That takes a synced write, so the update first checks
// whether such a member can exist.
type unchanged struct{ base *metadata.State }

func (unchanged) Error() string { return "object: the record already has the requested state" }

// checkMembers asks every member whether it has a state other than the given one, and returns what an
// unchanged update must do about failed writes.
func (s *Store) checkMembers(ctx context.Context, p *place, a metadata.Address, state *metadata.State) metadata.Overrule {
	limited, cancel := context.WithTimeout(ctx, agreementTimeout)
	defer cancel()
	var differs, unknown atomic.Bool
	g := p.group
	each(len(g.Drives), len(g.Drives), func(i int) {
		num := g.Drives[i]
		d, ok := s.drives.Shards(num)
		if !ok || s.slowMembers.has(num) {
			unknown.Store(true)
			return
		}
		r, err := d.Read(limited, &metadata.ReadRequest{Address: a,
			Header: metadata.Header{Drive: num, Partition: g.Partition, Epoch: g.Epoch, BucketEpoch: p.bucket.Epoch}})
		switch {
		case err != nil:
			unknown.Store(true)
			if errs.Is(err, errs.Timeout) && ctx.Err() == nil {
				s.slowMembers.add(num)
			}
		case r.Row != nil && (state == nil || r.Row.State.ID != state.ID):
			differs.Store(true)
			cancel()
		}
	})
	switch {
	case differs.Load():
		return metadata.OverruleAlways
	case unknown.Load():
		return metadata.OverruleUnlessFull
	}
	return metadata.OverruleNever
}

// slowMembers is the set of drives that exceeded agreementTimeout within the last slowMemberPause.
type slowMembers struct {
	since sync.Map // drive number → time.Time
}

func (m *slowMembers) add(drive uint16) { m.since.Store(drive, time.Now()) }

func (m *slowMembers) has(drive uint16) bool {
	since, ok := m.since.Load(drive)
	return ok && time.Since(since.(time.Time)) < slowMemberPause
}
