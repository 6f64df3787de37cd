package repair

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/metadata"
)

// maxListedGaps limits the ranges of keys that the plan lists for each drive.
const maxListedGaps = 10

// plan describes what is damaged, and what the repair can cost.
func (r *run) plan() (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, m := range r.damaged() {
		add("drive %d at %s gets a new database: %v", m.Identity.Num, m.Path, m.Damaged)
		gaps := slices.DeleteFunc(slices.Clone(m.gaps), func(g disk.Gap) bool { return !overlapsRecords(g) })
		for _, g := range gaps[:min(len(gaps), maxListedGaps)] {
			add("  it may have lost the records of %s", r.describe(g))
		}
		if n := len(gaps) - maxListedGaps; n > 0 {
			add("  it may have lost the records in %d more ranges", n)
		}
		if n := m.Planned.DamagedShards(); n > 0 {
			add("  WARNING: its shards of %d small objects are unreadable; they are lost unless other drives make up for them", n)
		}
	}

	for _, d := range r.rolledBack {
		add("WARNING: drive %d at %s was rolled back to an earlier state, so its records are not used", d.Identity.Num, d.Path)
		add("  it stays unchanged and out of service; run `ostraka salvage` with all drives before you replace it or release a loss")
	}

	if len(r.uncertain) == 0 {
		add("all records of objects are readable")
	} else {
		add("WARNING: in %d of %d partitions, no other drive is certain to have those records", len(r.uncertain), r.state.Layout().Partitions())
		add("WARNING: those keys might be absent, revert to older versions, or reappear after their deletion")
		add("WARNING: their Object Lock retention periods and legal holds might revert too")
	}
	if slices.ContainsFunc(r.members, func(m drive) bool { return m.mayLack(metadata.ShardNamespace) }) {
		add("WARNING: small objects in the damaged blocks are lost unless other drives have their shards")
	}

	switch {
	case r.composed != nil:
		add("WARNING: the control plane is incomplete; buckets and encryption keys come from the newest readable source")
		add("WARNING: users, access keys and policies might be missing, and revoked ones might return")
		add("buckets whose access rules may be outdated become private; see `ostraka admin paused list`")
	case r.mayHaveLostSettings():
		add("WARNING: the control plane is readable, but its last changes might be lost, so revoked access keys might return")
	default:
		add("all users, keys and settings are readable")
	}
	if r.finalizes {
		add("WARNING: the repair finalizes the upgrade, so older releases cannot open the drives afterward")
	}
	if r.hasLoss() {
		add("replication and lifecycle rules pause in all buckets until you run `ostraka admin paused resume`")
		add("the old databases are kept until you run `ostraka admin lost release`")
	} else {
		add("the old databases are kept until you run `ostraka admin drive release-databases`")
	}
	add("the old databases contain deleted objects and revoked keys")
	return lines
}

// describe names the objects in a gap.
func (r *run) describe(g disk.Gap) string {
	from := r.nameOf(g.From)
	to := r.nameOf(g.To)
	switch {
	case from == "" && to == "" && len(g.From) > 0:
		return "deleted older versions"
	case from == "" && to == "":
		return "any key (" + g.Cause + ")"
	case from == to:
		return from
	case from == "":
		return "keys up to " + to
	case to == "":
		return "keys from " + from
	}
	return "keys from " + from + " to " + to
}

// nameOf returns the bucket and the object key in a key of the database, or "".
func (r *run) nameOf(key []byte) string {
	addr, ok := metadata.AddressOfKey(key)
	if !ok {
		return ""
	}
	if b, ok := r.state.BucketByID(addr.Bucket); ok {
		return fmt.Sprintf("%q", b.Name+"/"+string(addr.Key))
	}
	return fmt.Sprintf("%q in a deleted bucket", addr.Key)
}
