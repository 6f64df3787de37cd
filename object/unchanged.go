package object

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// agreementTimeout is how long an unchanged update waits for a slow member before it writes instead.
const agreementTimeout = 250 * time.Millisecond

// unchangedUpdate tracks an update whose decide callback returns metadata.ErrUnchanged, such as the
// deletion of a missing key. It must overrule any failed write that a member outside its quorum has
// accepted. That takes a synced write, so it first checks whether such a member can exist.
type unchangedUpdate struct {
	base   metadata.Ballot // ID of the state that the callback saw; zero if there was none
	writes bool            // the check has failed
}

// errCheckMembers ends the round of an unchanged update without a write.
var errCheckMembers = errors.New("object: the members must be checked for a failed write")

// filter returns the error with which the round continues after the callback has returned err.
func (u *unchangedUpdate) filter(base *metadata.State, err error) error {
	if u.writes || !errors.Is(err, metadata.ErrUnchanged) {
		return err
	}
	if base != nil {
		u.base = base.ID
	}
	return errCheckMembers
}

// isFinished reports whether the update has succeeded although o returned err. On nearly full drives
// it omits its write, because deletions must keep working there and must not use up the reserve.
func (u *unchangedUpdate) isFinished(o *metadata.Operation, err error) bool {
	full := errs.Is(err, errs.Full) || errors.Is(err, metadata.ErrSomeDrivesFull)
	return errors.Is(err, metadata.ErrUnchanged) || u.writes && o.Sent.IsZero() && full
}

// membersAgree reports whether every member responds, and has either the given state or none.
func (s *Store) membersAgree(ctx context.Context, p *place, a metadata.Address, state metadata.Ballot) bool {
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
		if err == nil && (r.Row == nil || r.Row.State.ID == state) {
			agreeing.Add(1)
		}
	})
	return int(agreeing.Load()) == len(g.Drives)
}
