package admin

import (
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// newRedundancy converts a margin of the layout l to its form in the API.
func newRedundancy(l *placement.Layout, m safety.Margin) adminapi.Redundancy {
	r := adminapi.Redundancy{
		Members: m.Members, Here: m.Online, Sound: m.Filled, Partitions: m.Partitions, ReadsNeed: m.ReadsNeed, WritesNeed: m.WritesNeed,
		Readable: m.Readable, Writable: m.Writable, MayLose: m.MayLose, Wanting: m.Pending, Doubtful: m.Doubtful, Unreadable: m.Unreadable,
		Behind: m.Behind, Crowded: m.Full, Still: m.Stalled, Until: m.Until, MoreWanting: m.MorePending,
	}
	if m.Stalled > 0 {
		r.Of = l.Partitions()
	}
	return r
}
