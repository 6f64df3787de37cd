//go:build linux || darwin

package monitor

import (
	"context"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/recovery/salvage"
)

// diagnoseDrives returns the findings of stopped drives. Both lists can contain ranges.
func diagnoseDrives(ctx context.Context, drives, metadataDirs []string) (d *doctor.Diagnosis, err error) {
	if drives, err = config.ExpandAll(drives); err != nil {
		return nil, err
	}
	if metadataDirs, err = config.ExpandMetadataDirs(metadataDirs, drives); err != nil {
		return nil, err
	}
	stopped, err := salvage.Examine(ctx, drives, metadataDirs)
	if err != nil {
		return nil, err
	}
	return doctor.Diagnose(&doctor.Facts{Stopped: stopped}), nil
}
