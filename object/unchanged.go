package object

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/metadata"
)

// agreementTimeout is how long an unchanged update waits for a slow member before it writes instead.
const agreementTimeout = 250 * time.Millisecond

// unchanged is the error that a decide callback returns if a client's write needs no change, such as
// the deletion of a missing key. Unlike with nothing{}, the update overrules any failed write that a
// member outside its quorum has accepted. That takes a synced write, so the update first checks
// whether such a member can exist.
type unchanged struct{ base *metadata.State }

func (unchanged) Error() string { return "object: the record already has the requested state" }

// membersAgree reports whether every member responds, and has either the given state or none.
func (s *Store) membersAgree(ctx context.Context, p *place, a metadata.Address, state *metadata.State) bool {
	ctx, cancel := context.WithTimeout(ctx, agreementTimeout)
	defer cancel()
	var agreeing atomic.Int32
	g := p.group
	each(len(g.Drives), len(g.Drives), func(i int) {
		d, ok := s.drives.Shards(g.Drives[i])
		if !ok {
			return
		}
		r, err := d.Read(ctx, &metadata.ReadRequest{Address: a,
			Header: metadata.Header{Drive: g.Drives[i], Partition: g.Partition, Epoch: g.Epoch, BucketEpoch: p.bucket.Epoch}})
		if err == nil && (r.Row == nil || state != nil && r.Row.State.ID == state.ID) {
			agreeing.Add(1)
		}
	})
	return int(agreeing.Load()) == len(g.Drives)
}
