package admin

import (
	"fmt"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/node"
)

func TestInodesAreReportedOnlyIfKnown(t *testing.T) {
	list := driveStatuses(
		[]node.PathStatus{{Path: "/d1", Num: 1, Known: true, Open: true}, {Path: "/d2", Num: 2, Known: true, Open: true}},
		map[uint16]Sample{
			1: {Info: disk.DriveInfo{Inodes: disk.Inodes{Total: 30, Free: 20, Reserve: 10}}},
			2: {Info: disk.DriveInfo{Metadata: &disk.MetadataInfo{Inodes: disk.Inodes{Total: 3, Reserve: 1}}}},
		})
	names := map[*prometheus.Desc]string{}
	descs := newCapacityDescs(func(name, help string, labels ...string) *prometheus.Desc {
		d := prometheus.NewDesc(name, help, labels, nil)
		names[d] = name
		return d
	})
	var got []string
	descs.collect(t.Context(), nil, list, func(d *prometheus.Desc, v float64, labels ...string) {
		if len(labels) > 0 {
			got = append(got, fmt.Sprintf("%s%v %v", names[d], labels, v))
		}
	})
	want := []string{
		"ostraka_drive_total_inodes[/d1 drive] 30", "ostraka_drive_free_inodes[/d1 drive] 20", "ostraka_drive_reserve_inodes[/d1 drive] 10",
		"ostraka_drive_total_inodes[/d2 metadata] 3", "ostraka_drive_free_inodes[/d2 metadata] 0", "ostraka_drive_reserve_inodes[/d2 metadata] 1",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
