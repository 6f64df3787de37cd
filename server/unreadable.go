package server

import "github.com/ostraka/ostraka/internal/doctor"

// unreadableShardFindings returns a finding for each local drive that keeps unreadable inline shards.
func (x *selfCheck) unreadableShardFindings() (list []doctor.Finding) {
	for _, d := range x.s.drives.Open() {
		if found := d.UnreadableShards(); found.Count > 0 {
			list = append(list, doctor.UnreadableShards(d.Num(), found.Count, found.Bytes+found.UnfreedBytes))
		}
	}
	return list
}
