package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// Redundancy describes the least redundant partition and the pending repairs. MayLose takes both
// into account: a shard counts toward it only if nothing indicates that the shard may be missing
// from its drive.
//
// Drives share a disk if they are on one device, RAID array, btrfs file system or ZFS pool. A drive
// whose disk is unknown is assumed to share it with no other.
type Redundancy struct {
	Members    int  `json:"members"`     // drives per partition
	Here       int  `json:"here"`        // members that are online
	Sound      int  `json:"sound"`       // online members that also have all their shards
	Partitions int  `json:"partitions"`  // number of partitions in this condition
	ReadsNeed  int  `json:"reads_need"`  // drives needed to read: the larger of R and k
	WritesNeed int  `json:"writes_need"` // drives needed to write: W
	Readable   bool `json:"readable"`    // false if a partition has no read quorum, or Unreadable is not 0
	Writable   bool `json:"writable"`    // All partitions accept writes.
	// additional drive failures that leave all data readable; 0 if unreadable
	MayLose int `json:"may_lose"`
	// MayLoseDisks is MayLose in physical disks, which is lower if drives share a disk. Disks is
	// the number of disks with online drives, or 0 if no drives are known to share a disk.
	MayLoseDisks int `json:"may_lose_disks"`
	Disks        int `json:"disks,omitempty"`
	// MayLoseNodes and MayLoseZones are MayLose in nodes and zones. Each is nil if there is only
	// one node or zone.
	MayLoseNodes *int `json:"may_lose_nodes,omitempty"`
	MayLoseZones *int `json:"may_lose_zones,omitempty"`
	Wanting      int  `json:"wanting"` // records that need repair; each online drive counts at most 100,000
	// Doubtful counts the records in Wanting that may be unreadable, because too few of their
	// shards are known to be intact.
	Doubtful int `json:"doubtful"`
	// Unreadable counts the records in Doubtful that are known to have too few shards on the online
	// drives.
	Unreadable int `json:"unreadable,omitempty"`
	// CatchingUp counts the records in Wanting that an online drive is missing.
	CatchingUp int `json:"catching_up,omitempty"`
	// Unknown explains why more data may be unreadable than is reported. It is empty if the
	// assessment is complete.
	Unknown string `json:"unknown,omitempty"`
	// Behind counts the online drives that may still be missing writes that were made while they
	// were offline.
	Behind int `json:"behind"`
	// Still is the number of blocked partitions: those with a membership change that cannot finish
	// with the online drives. Their requests fail with 503, so Readable and Writable are false. The
	// field Of is the total number of partitions, and the field Until describes the condition that
	// would unblock them.
	Still int    `json:"standing_still,omitempty"`
	Of    uint32 `json:"of_partitions,omitempty"`
	Until string `json:"until,omitempty"`
	// Crowded counts the partitions that have too few online drives with free space. They reject
	// new data, so Writable is false.
	Crowded int `json:"without_room,omitempty"`
}

// withStalled returns r adjusted for n blocked partitions.
func (r Redundancy) withStalled(n int, of uint32, until string) Redundancy {
	if n > 0 {
		r.Still, r.Of, r.Until = n, of, until
		r.Readable, r.Writable, r.MayLose, r.MayLoseDisks, r.MayLoseNodes, r.MayLoseZones = false, false, 0, 0, nil, nil
	}
	return r
}

// redundancyOf assesses the redundancy of a layout. The function here reports whether a drive is
// online, and the function sound reports whether it also has all its shards. If old is set, data
// may still use a narrower, earlier erasure profile, and the result accounts for that.
func redundancyOf(l *placement.Layout, here, sound func(num uint16) bool, old bool) Redundancy {
	var worst Redundancy
	margin := 0 // how many more drives the worst partition so far has than reads need
	for p := range l.Partitions() {
		g := l.Group(p)
		k := int(g.Profile.Data)
		r := Redundancy{Members: len(g.Drives), ReadsNeed: max(g.Quorum.R, k), WritesNeed: g.Quorum.W, Partitions: 1}
		for _, num := range g.Drives {
			if !here(num) {
				continue
			}
			r.Here++
			if sound(num) {
				r.Sound++
			}
		}
		spare := r.Sound - k
		if old {
			spare = min(spare, spareBefore(l, g, func(num uint16) bool { return here(num) && sound(num) }))
		}
		r.Readable = r.Here >= g.Quorum.R && spare >= 0
		r.Writable = r.Readable && r.Here >= g.Quorum.W
		// Assume the worst case, in which the next drive to fail is one that has all its shards.
		m := min(r.Here-g.Quorum.R, spare)
		r.MayLose = max(m, 0)
		switch {
		case p == 0 || m < margin || m == margin && r.Here < worst.Here:
			worst, margin = r, m
		case m == margin && r.Here == worst.Here:
			worst.Partitions++
		}
	}
	return worst
}

// spareBefore returns how many more drives can fail without losing data that was written when the
// partition was narrower.
func spareBefore(l *placement.Layout, g placement.Group, good func(num uint16) bool) int {
	spare := len(g.Drives)
	for _, p := range l.Profiles() {
		if p.Width() >= len(g.Drives) {
			continue
		}
		n := int(p.Standard.Parity)
		for _, num := range g.Drives[:p.Width()] {
			if !good(num) {
				n--
			}
		}
		spare = min(spare, n)
	}
	return spare
}

// assessRedundancy is like redundancyOf, but also accounts for pending repairs.
func assessRedundancy(l *placement.Layout, here, sound func(num uint16) bool, o health.Outstanding) Redundancy {
	r := redundancyOf(l, here, sound, o.OldProfiles)
	late := func(num uint16) bool { return slices.Contains(o.Behind, num) || slices.Contains(o.Silent, num) }
	for _, d := range l.Drives() {
		if here(d.Num) && late(d.Num) {
			r.Behind++
		}
	}
	certain := func(num uint16) bool { return sound(num) && !late(num) }
	r.MayLose = min(r.MayLose, redundancyOf(l, here, certain, o.OldProfiles).MayLose)
	if o.More {
		r.MayLose = 0
	}
	for _, w := range o.Wants {
		r.Wanting += w.Registers
		good, known := countGoodShards(l, w, func(num uint16) bool { return here(num) && certain(num) })
		if w.Checked == health.Unreadable {
			r.MayLose, r.Doubtful, r.Unreadable = 0, r.Doubtful+w.Registers, r.Unreadable+w.Registers
			continue
		}
		if !known {
			r.MayLose = 0
			if w.Checked != health.Readable && w.Partition < l.Partitions() && !ackedWritesReadable(l.Group(w.Partition), func(num uint16) bool { return here(num) && sound(num) }) {
				r.Doubtful += w.Registers
			}
			continue
		}
		k := int(l.Group(w.Partition).Profile.Data)
		spare := good - k
		r.MayLose = max(min(r.MayLose, spare), 0)
		if good, _ = countGoodShards(l, w, func(num uint16) bool { return here(num) && sound(num) }); good < k && w.Checked != health.Readable {
			r.Doubtful, r.Unreadable = r.Doubtful+w.Registers, r.Unreadable+w.Registers
		}
	}
	return r
}

// ackedWritesReadable reports whether every acknowledged write can be read from the good drives of
// a partition, regardless of which drives stored it. A write is acknowledged only once
// placement.ShardQuorum shards are durable.
func ackedWritesReadable(g placement.Group, good func(num uint16) bool) bool {
	least := placement.ShardQuorum(g.Profile, g.Spread)
	for _, num := range g.Drives {
		if !good(num) {
			least--
		}
	}
	return least >= int(g.Profile.Data)
}

// fullPartitions counts the partitions that have too few online drives with free space.
func fullPartitions(l *placement.Layout, here func(num uint16) bool, full map[uint16]bool) (n int) {
	if len(full) == 0 {
		return 0
	}
	for p := range l.Partitions() {
		g := l.Group(p)
		takes := 0
		for _, num := range g.Drives {
			if here(num) && !full[num] {
				takes++
			}
		}
		if takes < placement.ShardQuorum(g.Profile, g.Spread) {
			n++
		}
	}
	return n
}

// countGoodShards counts the drives that certainly hold the shards of the records in w. It
// considers only the drives for which the function counts returns true. The result known is false
// if w does not specify which drives are missing shards.
func countGoodShards(l *placement.Layout, w health.Want, counts func(num uint16) bool) (n int, known bool) {
	if w.Drives == nil || w.Partition >= l.Partitions() {
		return 0, false
	}
	for _, num := range l.Group(w.Partition).Drives {
		if counts(num) && !slices.Contains(w.Drives, num) {
			n++
		}
	}
	return n, true
}

// recordsRelyingOn counts the records whose repair may need drive num, because other drives may be
// missing their shards. The result late lists the other drives that may be missing further data,
// beyond the known repairs.
func recordsRelyingOn(l *placement.Layout, o health.Outstanding, num uint16) (records int, late []uint16) {
	for _, w := range o.Wants {
		if w.Drives == nil || w.Partition >= l.Partitions() ||
			!slices.Contains(w.Drives, num) && slices.Contains(l.Group(w.Partition).Drives, num) {
			records += w.Registers
		}
	}
	for _, d := range slices.Concat(o.Behind, o.Silent) {
		if _, member := l.Drive(d); member && d != num {
			late = append(late, d)
		}
	}
	slices.Sort(late)
	return records, slices.Compact(late)
}

// String returns a summary for operators.
func (r Redundancy) String() string {
	if why := r.Unknown; why != "" {
		r.Unknown = ""
		return "UNKNOWN, because " + why + "; otherwise " + r.String()
	}
	switch {
	case r.Still > 0:
		return fmt.Sprintf("%s; every other partition has at least %d of %d drives online (reads need %d, writes need %d); %s%s",
			describeStalled(r.Still, r.Of, r.Until), r.Here, r.Members, r.ReadsNeed, r.WritesNeed, r.doubt("; "), r.spare())
	case !r.Readable && (r.Unreadable == 0 || min(r.Here, r.Sound) < r.ReadsNeed):
		return fmt.Sprintf("%d of %d drives per partition are online, %d of them with all their data; reads need %d: DATA IS UNAVAILABLE",
			r.Here, r.Members, r.Sound, r.ReadsNeed)
	}
	reads := "all data can be read"
	if r.Doubtful > 0 {
		reads = r.doubt(", ") + "all other data can be read"
	}
	switch {
	case !r.Writable && r.Here >= r.WritesNeed && r.Crowded > 0:
		return fmt.Sprintf("%d of %d drives per partition are online; %s, but uploads fail with 507 in %s because too few online drives have free space; %s",
			r.Here, r.Members, reads, pluralize(r.Crowded, "partition"), r.spare())
	case !r.Writable:
		return fmt.Sprintf("%d of %d drives per partition are online; %s, but writes need %d drives and fail with 503; %s", r.Here, r.Members, reads, r.WritesNeed, r.spare())
	}
	return fmt.Sprintf("%d of %d drives per partition are online; %s and written; %s", r.Here, r.Members, reads, r.spare())
}

// unwritable returns the reason why some writes would fail, or "" if all partitions are writable.
func (r Redundancy) unwritable() string {
	switch {
	case r.Writable:
		return ""
	case r.Still > 0:
		return describeStalled(r.Still, r.Of, r.Until)
	case r.Here >= r.WritesNeed && r.Crowded > 0:
		return fmt.Sprintf("uploads fail with 507 in %s because too few online drives have free space", pluralize(r.Crowded, "partition"))
	}
	return fmt.Sprintf("%d of %d drives per partition are online, but writes need %d", r.Here, r.Members, max(r.WritesNeed, r.ReadsNeed))
}

// doubt returns a phrase that says how many records may be unreadable, with the string end
// appended. It returns "" if there are no such records.
func (r Redundancy) doubt(end string) string {
	if r.Doubtful == 0 {
		return ""
	}
	return pluralize(r.Doubtful, "record") + " might be unreadable now" + end
}

func (r Redundancy) spare() string {
	text := fmt.Sprintf("%s can fail", pluralize(r.MayLose, "more drive"))
	switch {
	case r.MayLose == 0:
		text = "NO more drives can fail safely"
	case r.Disks == 1:
		text += ", but all drives share one physical disk, and its failure would lose ALL data"
	case r.Disks > 0 && r.MayLoseDisks == 0:
		text += ", but drives share physical disks, so NO disk can fail safely"
	case r.Disks > 0 && r.MayLoseDisks < r.MayLose:
		text += fmt.Sprintf(", but only %s, because several drives share a disk", pluralize(r.MayLoseDisks, "disk"))
	}
	var why []string
	if r.Wanting > 0 {
		why = append(why, pluralize(r.Wanting, "record")+" awaiting repair")
	}
	if r.Behind > 0 {
		why = append(why, pluralize(r.Behind, "drive")+" still catching up")
	}
	if len(why) > 0 {
		text += ", with " + strings.Join(why, " and ")
	}
	return text
}

// pluralize formats a count with its noun, as in "1 drive" or "2 drives".
func pluralize(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
