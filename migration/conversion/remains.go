package conversion

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/retry"
)

// remainsInterval is the interval at which the existence of MinIO's files is checked. The kernel has cached
// the answer, so the check wakes no disk.
const remainsInterval = 5 * time.Second

// RemainsModule returns the feature that reports MinIO's files until they are deleted. c may be nil.
func RemainsModule(c *Conversion) feature.Module {
	m := feature.Module{Name: "MinIO's files"}
	if c == nil {
		return m
	}
	exist := func() bool {
		return slices.ContainsFunc(c.dirs, func(dir string) bool {
			_, err := os.Lstat(filepath.Join(dir, ".minio.sys")) // It has the keys, and is deleted last.
			return err == nil
		})
	}
	var remain atomic.Bool
	remain.Store(exist())
	m.Jobs = []feature.Job{func(ctx context.Context) {
		for remain.Load() && retry.Sleep(ctx, remainsInterval) {
			remain.Store(exist())
		}
	}}
	m.Findings = func() []doctor.Finding {
		if !remain.Load() {
			return nil
		}
		return []doctor.Finding{doctor.RemainingMinIOFiles()}
	}
	return m
}
