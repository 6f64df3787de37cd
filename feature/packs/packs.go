// Package packs reports the drives that cannot free the space of deleted shards in their packs.
package packs

import (
	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
)

// Module returns the feature. drives returns the open drives of this process.
func Module(drives func() []*disk.Drive) feature.Module {
	findings := func() (list []admin.Finding) {
		for _, d := range drives() {
			if status := d.PackStatus(); status.Unfreed > 0 {
				list = append(list, doctor.UnfreedSpace(d.Num(), status.Unfreed, status.Cause))
			}
		}
		return list
	}
	return feature.Module{Name: "packs", Findings: findings}
}
