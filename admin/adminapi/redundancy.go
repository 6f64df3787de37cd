package adminapi

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"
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
	Wanting      int  `json:"wanting"` // records that need repair
	// MoreWanting is true if too many records need repair to count them in time. Wanting is then a
	// lower bound, and MayLose is 0.
	MoreWanting bool `json:"more_wanting,omitempty"`
	// Doubtful counts the records in Wanting that may be unreadable, because too few of their
	// shards are known to be intact.
	Doubtful int `json:"doubtful"`
	// Unreadable counts the records in Doubtful that are known to have too few shards on the online
	// drives.
	Unreadable int `json:"unreadable,omitempty"`
	// Lost counts the records in Unreadable whose data is lost and not written off, up to 10.
	Lost int `json:"lost,omitempty"`
	// MissingKeys counts the object versions and parts that cannot be decrypted.
	MissingKeys int64 `json:"missing_keys,omitempty"`
	// CatchingUp counts the records in Wanting that an online drive is missing.
	CatchingUp int `json:"catching_up,omitempty"`
	// Unknown explains why more data may be unreadable than is reported. It is empty if the
	// assessment is complete.
	Unknown string `json:"unknown,omitempty"`
	// Behind counts the online drives that may still be missing writes that were made while they
	// were offline.
	Behind int `json:"behind"`
	// Still is the number of blocked partitions: those with a membership change that cannot finish
	// with the online drives, or has not finished in ten seconds. Their requests fail with 503, so
	// Readable and Writable are false. The field Of is the total number of partitions, and the field
	// Until describes the condition that would unblock them, if it is known.
	Still int    `json:"standing_still,omitempty"`
	Of    uint32 `json:"of_partitions,omitempty"`
	Until string `json:"until,omitempty"`
	// Crowded counts the partitions that have too few online drives with free space. They reject
	// new data, so Writable is false.
	Crowded int `json:"without_room,omitempty"`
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
			DescribeStalled(r.Still, r.Of, r.Until), r.Here, r.Members, r.ReadsNeed, r.WritesNeed, r.doubt("; "), r.spare())
	case !r.Readable && (r.Unreadable == 0 || min(r.Here, r.Sound) < r.ReadsNeed):
		return fmt.Sprintf("%d of %d drives per partition are online, %d of them with all their data; reads need %d: "+
			"DATA IS UNAVAILABLE",
			r.Here, r.Members, r.Sound, r.ReadsNeed)
	}
	reads := "all data can be read"
	if doubt := r.doubt(", "); doubt != "" {
		reads = doubt + "all other data can be read"
	}
	switch {
	case !r.Writable && r.Here >= r.WritesNeed && r.Crowded > 0:
		return fmt.Sprintf("%d of %d drives per partition are online; %s, but uploads fail with 507 in %s "+
			"because too few online drives have free space and inodes; %s",
			r.Here, r.Members, reads, english.Plural(r.Crowded, "partition", ""), r.spare())
	case !r.Writable:
		return fmt.Sprintf("%d of %d drives per partition are online; %s, but writes need %d drives and fail with 503; %s",
			r.Here, r.Members, reads, r.WritesNeed, r.spare())
	}
	return fmt.Sprintf("%d of %d drives per partition are online; %s and written; %s", r.Here, r.Members, reads, r.spare())
}

// Unwritable returns the reason why some writes would fail, or "" if all partitions are writable.
func (r Redundancy) Unwritable() string {
	switch {
	case r.Writable:
		return ""
	case r.Still > 0:
		return DescribeStalled(r.Still, r.Of, r.Until)
	case r.Here >= r.WritesNeed && r.Crowded > 0:
		return fmt.Sprintf("uploads fail with 507 in %s because too few online drives have free space and inodes", english.Plural(r.Crowded, "partition", ""))
	case r.Here >= max(r.WritesNeed, r.ReadsNeed) && r.Readable:
		return "writes fail with 503 because too few drives complete them"
	}
	return fmt.Sprintf("%d of %d drives per partition are online, but writes need %d", r.Here, r.Members, max(r.WritesNeed, r.ReadsNeed))
}

// doubt describes the data that is or may be unreadable. It ends each phrase with the string end, and
// returns "" if there is no such data.
func (r Redundancy) doubt(end string) (text string) {
	if r.Lost > 0 && r.Lost == r.Doubtful {
		text = "the data of at least " + english.Plural(r.Lost, "record", "") + " is LOST" + end
	} else if r.Doubtful > 0 {
		text = english.Plural(r.Doubtful, "record", "") + " might be unreadable now" + end
	}
	if r.MissingKeys > 0 {
		text += english.Plural(int(r.MissingKeys), "version", "") + " cannot be decrypted" + end
	}
	return text
}

func (r Redundancy) spare() string {
	text := fmt.Sprintf("%s can fail", english.Plural(r.MayLose, "more drive", ""))
	switch {
	case r.MoreWanting:
		return "NO more drives are known to be safe to lose, because the repair backlog is too large to check completely " +
			"(at least " + english.Plural(r.Wanting, "record", "") + ")"
	case r.MayLose == 0:
		text = "NO more drives can fail safely"
	case r.Disks == 1:
		text += ", but all drives share one physical disk, and its failure would lose ALL data"
	case r.Disks > 0 && r.MayLoseDisks == 0:
		text += ", but drives share physical disks, so NO disk can fail safely"
	case r.Disks > 0 && r.MayLoseDisks < r.MayLose:
		text += fmt.Sprintf(", but only %s, because several drives share a disk", english.Plural(r.MayLoseDisks, "disk", ""))
	}
	var why []string
	if r.Wanting > 0 {
		why = append(why, english.Plural(r.Wanting, "record", "")+" awaiting repair")
	}
	if r.Behind > 0 {
		why = append(why, english.Plural(r.Behind, "drive", "")+" still catching up")
	}
	if len(why) > 0 {
		text += ", with " + strings.Join(why, " and ")
	}
	return text
}

// DescribeStalled formats the message for n blocked partitions.
func DescribeStalled(n int, of uint32, until string) string {
	verb := english.PluralWord(n, "is", "are")
	fails := english.PluralWord(n, "fails", "fail")
	text := fmt.Sprintf("%d of %d partitions %s blocked while switching to new drives, and %s with 503", n, of, verb, fails)
	if until != "" {
		text += " until " + until
	}
	return text
}
