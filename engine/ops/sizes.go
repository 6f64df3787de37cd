package ops

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/placement"
)

// Sizes estimates how much data a plan or a replacement copies.
type Sizes struct {
	Engine *engine.Engine
	State  func() *cluster.State
}

// RebuildSpace implements admin.Config.RebuildSpace.
func (s Sizes) RebuildSpace(ctx context.Context, old uint16, path string) (needed, free uint64, known bool) {
	usage, err := vfs.Default.GetDiskUsage(machine.DiskOf(path))
	if err != nil || usage.TotalBytes == 0 {
		return 0, 0, false
	}
	reserve := new(disk.Options).Reserve(usage.TotalBytes)
	free = usage.AvailBytes - min(reserve, usage.AvailBytes)

	layout := s.State().Layout()
	needed = s.averageMemberSize(ctx, layout) * uint64(len(layout.PartitionsOf(old)))
	return needed, free, true
}

// averageMemberSize estimates the bytes that one drive stores for one partition, from the drives
// that respond and are not being rebuilt.
func (s Sizes) averageMemberSize(ctx context.Context, l *placement.Layout) uint64 {
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	type answer struct {
		bytes      int64
		partitions int
	}
	replacements := s.State().Replacements()
	answers := make(chan answer)
	for _, d := range l.Drives() {
		go func() { // exits when ctx is done, at the latest
			var a answer
			_, rebuilding := cluster.CreatorOf(replacements, d.Num)
			if drive, ok := s.Engine.Healer.Drive(d.Num); ok && !rebuilding {
				if _, bytes, err := drive.ShardUsage(ctx); err == nil {
					a = answer{bytes, len(l.PartitionsOf(d.Num))}
				}
			}
			answers <- a
		}()
	}

	var bytes, partitions uint64
	for range l.Drives() {
		a := <-answers
		bytes += uint64(a.bytes)
		partitions += uint64(a.partitions)
	}
	return bytes / max(partitions, 1)
}
