package metadata

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/placement"
)

// mover returns a Mover that uses the client's drives and ballots.
func (c *Client) mover() *reconfig.Mover {
	return &reconfig.Mover{Drive: c.membership, Ballot: c.ballot, Now: c.Now, CallTimeout: c.CallTimeout, PersistTimeout: c.PersistTimeout, Logger: c.Logger}
}

// membership finds the Membership of a drive.
func (c *Client) membership(num uint16) (Membership, error) {
	rep, ok := c.Replicas.Replica(num)
	if !ok {
		return nil, errOffline
	}
	m, ok := rep.(Membership)
	if !ok {
		return nil, errs.E("metadata.Client", errs.Unsupported, "the drive does not support moving partitions between drives")
	}
	return m, nil
}

// Swap calls reconfig.Mover.Swap. Close waits for it.
func (c *Client) Swap(ctx context.Context, sw Swap) (SwapReport, error) {
	if err := c.enter("metadata.Swap"); err != nil {
		return SwapReport{}, err
	}
	defer c.work.Done()
	return c.mover().Swap(ctx, sw)
}

// NewKeyList calls reconfig.NewKeyList.
func NewKeyList(maxBytes int) *KeyList { return reconfig.NewKeyList(maxBytes) }

// PrepareSwap calls reconfig.Mover.PrepareSwap. Close waits for it.
func (c *Client) PrepareSwap(ctx context.Context, sw Swap, upcoming func() []placement.Group) (Preparation, error) {
	if err := c.enter("metadata.PrepareSwap"); err != nil {
		return Preparation{}, err
	}
	defer c.work.Done()
	return c.mover().PrepareSwap(ctx, sw, upcoming)
}

// Join calls reconfig.Mover.Join. Close waits for it.
func (c *Client) Join(ctx context.Context, l *placement.Layout, drive uint16, groups []placement.Group) error {
	if err := c.enter("metadata.Join"); err != nil {
		return err
	}
	defer c.work.Done()
	return c.mover().Join(ctx, l, drive, groups)
}

// Leave calls reconfig.Mover.Leave. Close waits for it.
func (c *Client) Leave(ctx context.Context, l *placement.Layout, drive uint16, partitions []uint32) (removed int, err error) {
	if err := c.enter("metadata.Leave"); err != nil {
		return 0, err
	}
	defer c.work.Done()
	return c.mover().Leave(ctx, l, drive, partitions)
}
