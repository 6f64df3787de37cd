package backup

import (
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/doctor"
)

// Outcome holds the results of this node's automatic backups. It is safe for concurrent use.
type Outcome struct {
	mu     sync.Mutex
	status adminapi.BackupStatus
}

// Status returns the results, or nil if automatic backups are not configured.
func (o *Outcome) Status() *adminapi.BackupStatus {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.status.Dir == "" {
		return nil
	}
	return new(o.status)
}

func (o *Outcome) update(change func(*adminapi.BackupStatus)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change(&o.status)
}

// record stores the result of an attempt, and reports whether the previous attempt had failed.
func (o *Outcome) record(err error) (wasFailing bool) {
	o.update(func(b *adminapi.BackupStatus) {
		if wasFailing = b.Error != ""; err != nil {
			b.Error = err.Error()
		} else {
			b.Error, b.LastSuccess = "", new(time.Now().UTC())
		}
	})
	return wasFailing
}

func (o *Outcome) findings() (list []doctor.Finding) {
	b := o.Status()
	if b != nil && b.Error != "" {
		list = doctor.Warn(doctor.BackupFailing, fmt.Sprintf("automatic backups to %s are failing: %s", b.Dir, b.Error))
	}
	if b != nil && b.OnDrive != "" {
		text := fmt.Sprintf("the backup directory %s shares a disk with drive %s, "+
			"and would be lost with it: set --backup-dir to other storage", b.Dir, b.OnDrive)
		list = append(list, doctor.Warn(doctor.BackupSharesDisk, text)...)
	}
	return list
}

func (o *Outcome) metrics() []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "ostraka_backup_failing",
			Help: "1 if the last automatic backup of this node failed, and otherwise 0."}, func() float64 {
			if b := o.Status(); b != nil && b.Error != "" {
				return 1
			}
			return 0
		}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "ostraka_backup_last_success_timestamp_seconds",
			Help: "Unix time of this process's last automatic backup, or 0. Backups follow changes, not a schedule."},
			func() float64 {
				if b := o.Status(); b != nil && b.LastSuccess != nil {
					return float64(b.LastSuccess.Unix())
				}
				return 0
			}),
	}
}

// driveSharingDisk returns the path of a drive whose data or metadata is on the same disk as dir, or
// "" if there is none.
func driveSharingDisk(dir string, drives []*disk.Drive) string {
	at := devices.Of(dir).Disk
	for _, d := range drives {
		if at != "" && (at == d.Place().Disk || at == d.MetadataPlace().Disk) {
			return d.Path()
		}
	}
	return ""
}
