package placement

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// A partition is widened in one step: the joining drives are appended to its current members, and
// its next epoch has the layout's profile. To do this, call WithProfile, and then call Move with
// moves whose From field is zero. A partition is never narrowed.
//
// Existing data keeps its location and profile, because shard locations are computed from the width
// that the partition had when the data was written. The data's record stores that width, unless it
// is the width of the first layout.

// Storage classes, which select a profile. "" is STANDARD.
const (
	ClassStandard = "STANDARD"
	ClassReduced  = "REDUCED_REDUNDANCY"
)

// ArchiveClass is the storage class reported to clients for objects in AWS's archive classes.
// Ostraka can always read such objects, but clients would not try to read an object that is listed
// in an archive class.
const ArchiveClass = "GLACIER_IR"

// OtherClasses returns the remaining AWS storage classes. Their data is encoded like STANDARD
// unless an operator has assigned a profile to the class.
func OtherClasses() []string {
	return []string{"STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", ArchiveClass, "GLACIER", "DEEP_ARCHIVE"}
}

// NoReduced names the bucket document (see package bucket) that marks a bucket in which no
// REDUCED_REDUNDANCY write has ever started. It is created with the bucket, removed before the
// first such write, and never recreated. Older buckets do not have it.
const NoReduced = "no-reduced-redundancy"

// Profiles holds the profiles for new data in partitions of one width. Standard is as wide as the
// partition, and Reduced is any profile that fits.
type Profiles struct{ Standard, Reduced erasure.Profile }

// Of returns the profile of a storage class.
func (p Profiles) Of(class string) erasure.Profile {
	if class == ClassReduced {
		return p.Reduced
	}
	return p.Standard
}

// With returns the profile to use for a storage class to which an operator has assigned a profile.
// The argument is the assigned profile. With returns p.Standard instead if the assigned profile
// does not fit the partition, or has fewer parity shards than p.Reduced. The second condition
// exists because the fault tolerance checks are based on p.Reduced.
func (p Profiles) With(own erasure.Profile) erasure.Profile {
	if own.Valid() && own.N() <= p.Width() && own.Parity >= p.Reduced.Parity {
		return own
	}
	return p.Standard
}

// Width returns the number of members of the partitions that have these profiles.
func (p Profiles) Width() int { return p.Standard.N() }

// Width returns the number of members of a partition.
func (l *Layout) Width(partition uint32) int { return l.ProfilesOf(partition).Width() }

// FirstWidth returns the partition width of the first layout. It applies to data whose record
// stores no width.
func (l *Layout) FirstWidth() int {
	if len(l.earlier) > 0 {
		return l.earlier[0].Width()
	}
	return l.N()
}

// ProfilesOf returns the profiles of a partition.
func (l *Layout) ProfilesOf(partition uint32) Profiles {
	if l.stages != nil {
		if stage := int(l.stages[partition]); stage < len(l.earlier) {
			return l.earlier[stage]
		}
	}
	return Profiles{l.profile, l.reduced}
}

// ProfileOf returns the profile for new data of a storage class that is stored in one partition.
// For data with several chunks, see BodyProfiles.
func (l *Layout) ProfileOf(class string, partition uint32) erasure.Profile {
	return l.ProfilesOf(partition).Of(class)
}

// Profiles returns all profiles that the layout has had, oldest first and current last. Stored data
// may use any of them.
func (l *Layout) Profiles() []Profiles {
	return append(slices.Clone(l.earlier), Profiles{l.profile, l.reduced})
}

// BodyProfiles returns the profiles for new data with several chunks, the first of which is in
// keyPartition. They are the widest profiles that fit the partitions of all chunks.
func (l *Layout) BodyProfiles(id erasure.DataID, chunks, keyPartition uint32) Profiles {
	least := l.ProfilesOf(keyPartition)
	if !l.Widening() {
		return least
	}
	for i := uint32(1); i < chunks; i++ {
		if p := l.ProfilesOf(l.ChunkPartition(id, i, keyPartition)); p.Width() < least.Width() {
			least = p
		}
	}
	return least
}

// Widening reports whether some partition is narrower than the profile of the layout.
func (l *Layout) Widening() bool { return l.stages != nil }

// Narrow returns how many partitions are narrower than the profile of the layout.
func (l *Layout) Narrow() (n int) {
	for _, stage := range l.stages {
		if int(stage) < len(l.earlier) {
			n++
		}
	}
	return n
}

// WithProfile returns the next layout, with p as the target profile. The second argument is the new
// REDUCED_REDUNDANCY profile. WithProfile does not widen any partition yet. The error is of kind
// Invalid if p is not wider than the layout's profile, has fewer parity shards, or needs more
// drives than exist.
func (l *Layout) WithProfile(p, reduced erasure.Profile) (*Layout, error) {
	if err := l.checkWider(p); err != nil {
		return nil, errs.As("placement.WithProfile", errs.Invalid, err)
	}
	if !reduced.Valid() || reduced.N() > p.N() {
		return nil, errs.E("placement.WithProfile", errs.Invalid, fmt.Sprintf("erasure profile %s does not fit into partitions of %d drives", reduced, p.N()))
	}
	if len(l.drives) < p.N() {
		return nil, errs.E("placement.WithProfile", errs.Invalid, fmt.Sprintf("erasure profile %s requires %d drives, but there are only %d", p, p.N(), len(l.drives)))
	}
	n := l.next()
	n.restride(p.N())
	n.stages = slices.Clone(l.stages)
	if n.stages == nil {
		n.stages = slices.Repeat([]uint8{uint8(len(l.earlier))}, int(l.Partitions()))
	}
	n.earlier = append(slices.Clone(l.earlier), Profiles{l.profile, l.reduced})
	n.profile, n.reduced = p, reduced
	return n, nil
}

// checkWider returns an error if partitions cannot be widened to profile p.
func (l *Layout) checkWider(p erasure.Profile) error {
	switch {
	case !p.Valid():
		return fmt.Errorf("erasure profile %d+%d is out of range", p.Data, p.Parity)
	case p.N() < l.N():
		return fmt.Errorf("erasure profile %s has fewer shards than the current profile %s; a new profile must have more shards", p, l.profile)
	case p.N() == l.N():
		return fmt.Errorf("erasure profile %s has as many shards as the current profile %s; a new profile must have more shards", p, l.profile)
	case p.Parity < l.profile.Parity:
		return fmt.Errorf("erasure profile %s has fewer parity shards than the current profile %s, so it would tolerate fewer failures", p, l.profile)
	}
	return nil
}

// WithoutProfile returns the next layout, with the last WithProfile undone. It returns l if there
// was none, or if a partition has already been widened to that profile.
func (l *Layout) WithoutProfile() *Layout {
	last := len(l.earlier) - 1
	if l.Narrow() < int(l.Partitions()) {
		return l
	}
	n := l.next()
	n.profile, n.reduced = l.earlier[last].Standard, l.earlier[last].Reduced
	if n.earlier = nil; last > 0 {
		n.earlier = slices.Clone(l.earlier[:last])
	}
	n.restride(n.N())
	n.stages = slices.Clone(l.stages)
	n.trimStages()
	return n
}

// restride resizes every row of the table to the given number of entries.
func (l *Layout) restride(width int) {
	old := len(l.table) >> l.bits
	move := func(from []uint16) []uint16 {
		if from == nil {
			return nil
		}
		to := make([]uint16, width<<l.bits)
		for p := range int(l.Partitions()) {
			copy(to[p*width:(p+1)*width], from[p*old:(p+1)*old])
		}
		return to
	}
	l.table, l.sources = move(l.table), move(l.sources)
}

// trimStages sets l.stages to nil if every partition has the target width.
func (l *Layout) trimStages() {
	if l.Narrow() == 0 {
		l.stages = nil
	}
}
