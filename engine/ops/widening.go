package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// A widening cannot be undone, and its re-encoding fills the drives without regard to uploads. A plan
// with a new profile is therefore rejected unless every drive has space for its new shards, less the
// old ones that they replace. Plans that finish an earlier widening are not checked, because they may
// be the remedy for a full drive.

const (
	wideningSurveyTimeout = 20 * time.Second // limits the sampling of the drives' shards
	recordBytes           = 400              // the approximate size of a version's record on one drive
)

// shardBytes estimates what one drive stores for one partition.
type shardBytes struct {
	before float64 // the size of the shards
	after  float64 // their size after the re-encoding
	shards float64 // their number
}

// driveSurvey describes a drive that has responded.
type driveSurvey struct {
	space      disk.Space
	partitions map[uint32]shardBytes // nil if the drive is being rebuilt
}

// checkWideningFits returns an error of kind Precondition if the plan has a new profile, and a drive
// is not known to have space for it.
func (s Sizes) checkWideningFits(ctx context.Context, l *placement.Layout, plan *placement.Plan) error {
	if plan.Profiles == (placement.Profiles{}) {
		return nil
	}
	widened, err := plan.Apply(l)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, wideningSurveyTimeout)
	defer cancel()
	drives := l.Drives()
	results := make([]*driveSurvey, len(drives))
	parallel.For(len(drives), len(drives), func(i int) {
		results[i] = s.surveyDrive(ctx, l, drives[i].Num, plan.Profiles)
	})
	surveys := make(map[uint16]*driveSurvey)
	for i, d := range drives {
		surveys[d.Num] = results[i]
	}

	growth := wideningGrowth(l, widened, surveys, s.Engine.Healer.Recoded())
	if problems := wideningShortages(plan.Changes, growth, surveys); len(problems) > 0 {
		return errs.E("server.Plan", errs.Precondition, fmt.Sprintf("cannot widen the erasure profile to %s: %s. "+
			"Bring offline drives online, or replace them. For a drive without space, free space on it, use a larger disk, "+
			"add more drives, or choose a profile with more data shards", plan.Profiles.Standard, strings.Join(problems, "; ")))
	}
	return nil
}

// surveyDrive samples the shards of a drive, and returns nil if the drive does not respond.
func (s Sizes) surveyDrive(ctx context.Context, l *placement.Layout, num uint16, target placement.Profiles) *driveSurvey {
	drive, online := s.Engine.Healer.Drive(num)
	if !online {
		return nil
	}
	space, err := node.SpaceOf(ctx, drive)
	if err != nil {
		return nil
	}
	survey := &driveSurvey{space: space}
	if _, rebuilding := cluster.CreatorOf(s.State().Replacements(), num); rebuilding {
		return survey
	}

	survey.partitions = make(map[uint32]shardBytes)
	err = disk.SampleShards(ctx, drive, func(row *disk.ShardRow, weight float64) {
		partition := l.ChunkPartition(row.ID.Data, row.ID.Chunk, l.PartitionOf(row.Address.Bucket, row.Address.Key))
		sum := survey.partitions[partition]
		sum.before += weight * float64(row.Size)
		sum.after += weight * recodedSize(row, l.ProfilesOf(partition), target)
		sum.shards += weight
		survey.partitions[partition] = sum
	})
	if err != nil {
		return nil
	}
	return survey
}

// recodedSize returns the size of a shard after its re-encoding for a new profile. Only an inline
// shard records its profile, so any other is assumed to have the partition's current one.
func recodedSize(row *disk.ShardRow, before, after placement.Profiles) float64 {
	current := before.Standard
	target := after.Standard
	if row.Profile.Valid() {
		current = row.Profile
		if current.Data == 1 && current.Parity >= target.Parity {
			return float64(row.Size) // Such full copies are not re-encoded.
		}
	}
	return float64(row.Size) * float64(current.Data) / float64(target.Data)
}

// wideningGrowth estimates by how many bytes each drive grows between the layouts. The last argument
// is false if data can still have a profile from before an earlier widening.
func wideningGrowth(before, after *placement.Layout, surveys map[uint16]*driveSurvey, recoded bool) map[uint16]float64 {
	growth := make(map[uint16]float64)
	for partition := range before.Partitions() {
		old := before.Group(partition)
		var average shardBytes
		sampled := make(map[uint16]shardBytes)
		for _, num := range old.Drives {
			if survey := surveys[num]; survey != nil && survey.partitions != nil {
				own := survey.partitions[partition]
				sampled[num] = own
				growth[num] -= own.before
				average.after += own.after
				average.shards += own.shards
			}
		}
		average.after /= float64(max(len(sampled), 1))
		average.shards /= float64(max(len(sampled), 1))
		if !recoded {
			average.after *= leastOverheadRatio(before, partition)
		}

		for _, num := range after.Group(partition).Drives {
			// A member's own sample is preferred, because its error cancels out.
			if own, ok := sampled[num]; ok && recoded {
				growth[num] += own.after
			} else {
				growth[num] += average.after
			}
			if !slices.Contains(old.Drives, num) {
				growth[num] += average.shards * recordBytes
			}
		}
	}
	return growth
}

// leastOverheadRatio returns how much more object data the same raw bytes can hold with an earlier
// profile of l than with the partition's current one.
func leastOverheadRatio(l *placement.Layout, partition uint32) float64 {
	efficiency := func(p placement.Profiles) float64 { return float64(p.Standard.Data) / float64(p.Standard.N()) }
	ratio := 1.0
	for _, p := range l.Profiles() {
		ratio = max(ratio, efficiency(p)/efficiency(l.ProfilesOf(partition)))
	}
	return ratio
}

// wideningShortages describes the drives that are not known to have space for their growth, and for
// the margin that moves leave to clients.
func wideningShortages(changes []placement.DriveChange, growth map[uint16]float64, surveys map[uint16]*driveSurvey) (problems []string) {
	const mib = 1 << 20
	for _, c := range changes {
		survey := surveys[c.Drive]
		added := uint64(max(growth[c.Drive], 0))
		switch {
		case c.After == 0:
		case survey == nil:
			problems = append(problems, fmt.Sprintf("drive %d has not reported its contents and free space", c.Drive))
		case survey.space.Total == 0: // The file system does not report its size.
		case added < mib && c.Before > 0:
		default:
			if needed := added + health.MoveMargin(survey.space.Total); needed > survey.space.Free() {
				problems = append(problems, fmt.Sprintf("drive %d needs about %d MiB of free space, but has %d MiB",
					c.Drive, (needed+mib-1)/mib, survey.space.Free()/mib))
			}
		}
	}
	return problems
}
