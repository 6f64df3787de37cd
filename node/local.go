package node

import (
	"context"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/metadata"
)

// The interfaces in this file have the methods that only a drive of this process offers, because the
// node protocol has no messages for them.

// LocalStatus describes a local drive.
type LocalStatus interface {
	Identity() disk.Identity
	Info() disk.DriveInfo // may block if the drive hangs
	Latencies() disk.Latencies
	ShardsMark() disk.ShardsMark
}

// LocalFeeds lists the records of a local drive that await notification or replication.
type LocalFeeds interface {
	HeardEvents() []metadata.EventHint
	Events(ctx context.Context, after *metadata.Address, limit int) ([]metadata.Address, error)
	RecentBacklog() []metadata.Address
}

var (
	_ LocalStatus          = (*disk.Drive)(nil)
	_ LocalFeeds           = (*disk.Drive)(nil)
	_ metadata.ManyDropper = (*disk.Drive)(nil)
)

// LocalStatusOf returns the status of d, or false if d is not local. If d is supervised, the calls to
// the result are not.
func LocalStatusOf(d Drive) (LocalStatus, bool) {
	if supervised, ok := d.(*supervisedDrive); ok {
		d = supervised.target
	}
	status, ok := d.(LocalStatus)
	return status, ok
}

// LocalFeedsOf returns the feeds of d, or false if d is supervised or not local.
func LocalFeedsOf(d Drive) (LocalFeeds, bool) {
	feeds, ok := d.(LocalFeeds)
	return feeds, ok
}
