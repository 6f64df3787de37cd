package adminapi

import (
	"slices"
	"time"
)

// RewindActivity is one page of the response of GET /-/admin/v1/rewinds/activity. Each page covers
// other keys, so add up the hours of all pages.
type RewindActivity struct {
	Hours []ActivityHour `json:"hours"`          // the hours with changes, oldest first
	Next  string         `json:"next,omitempty"` // an opaque position; omitted on the last page
}

// ActivityHour counts the object versions that stopped being current within one hour.
type ActivityHour struct {
	Hour     time.Time `json:"hour"`     // the start of the hour
	First    time.Time `json:"first"`    // the first change; a rewind to this time undoes all of them
	Replaced int64     `json:"replaced"` // versions that were overwritten
	Deleted  int64     `json:"deleted"`  // versions that a delete marker has hidden
}

// Add adds the counts of h to the same hour of a.
func (a *RewindActivity) Add(h ActivityHour) {
	i, found := slices.BinarySearchFunc(a.Hours, h.Hour, func(x ActivityHour, t time.Time) int { return x.Hour.Compare(t) })
	if !found {
		a.Hours = slices.Insert(a.Hours, i, h)
		return
	}
	sum := &a.Hours[i]
	sum.Replaced += h.Replaced
	sum.Deleted += h.Deleted
	if h.First.Before(sum.First) {
		sum.First = h.First
	}
}
