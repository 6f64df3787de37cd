package admin

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin/adminapi"
)

// capacityDescs describes the metrics for fault tolerance, availability and free space.
type capacityDescs struct {
	readable, writable, mayLose, mayLoseDisks, total, free *prometheus.Desc
	unreadable, known, catchUp                             *prometheus.Desc
	inodes                                                 inodeDescs
}

func newCapacityDescs(d func(name, help string, labels ...string) *prometheus.Desc) capacityDescs {
	return capacityDescs{
		inodes:       newInodeDescs(d),
		readable:     d("ostraka_readable", "1 if the online drives of the cluster have enough shards to read all data, otherwise 0."),
		unreadable:   d("ostraka_unreadable_records", "Metadata records whose data is currently unreadable, because some drives missed the write and the online drives have too few shards."),
		known:        d("ostraka_health_known", "1 if this process knows the state of all online drives. If 0, the other metrics might understate how much data is unreadable."),
		catchUp:      d("ostraka_catch_up_remaining_records", "Metadata records that online drives still need to catch up on, for example after a restart. If there are too many to count in time, the value is too low."),
		writable:     d("ostraka_writable", "1 if all partitions accept writes, otherwise 0."),
		mayLose:      d("ostraka_drives_may_be_lost", "Number of additional drives that can fail without loss of data or read availability."),
		mayLoseDisks: d("ostraka_disks_may_be_lost", "Number of additional physical disks that can fail without loss of data or read availability. Can be lower than ostraka_drives_may_be_lost if drives share a disk."),
		total:        d("ostraka_total_bytes", "Total size of the file systems that contain this process's drives. A shared file system counts once."),
		free:         d("ostraka_free_bytes", "Free space of the file systems that contain this process's drives. A shared file system counts once."),
	}
}

func (r *capacityDescs) describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{r.readable, r.writable, r.mayLose, r.mayLoseDisks, r.total, r.free, r.unreadable, r.known, r.catchUp,
		r.inodes.total, r.inodes.free, r.inodes.reserve} {
		ch <- d
	}
}

func (r *capacityDescs) collect(ctx context.Context, redundancy func(context.Context) adminapi.Redundancy, list []adminapi.DriveStatus, gauge func(*prometheus.Desc, float64, ...string)) {
	room := capacityOf(list)
	gauge(r.total, float64(room.total))
	gauge(r.free, float64(room.free))
	r.inodes.collect(list, gauge)
	if redundancy == nil {
		return
	}
	is := redundancy(ctx)
	gauge(r.readable, boolGauge(is.Readable))
	gauge(r.unreadable, float64(is.Unreadable))
	gauge(r.known, boolGauge(is.Unknown == ""))
	gauge(r.catchUp, float64(is.CatchingUp))
	gauge(r.writable, boolGauge(is.Writable))
	gauge(r.mayLose, float64(is.MayLose))
	gauge(r.mayLoseDisks, float64(is.MayLoseDisks))
}
