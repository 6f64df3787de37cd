package server

import (
	"context"
	"testing"
	"time"

	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// A drive that was offline when the mode ended must not bring back MinIO's root credentials.
func TestAStaleDriveDoesNotRestoreMinIOMode(t *testing.T) {
	drives := []string{t.TempDir()}
	run := func(compat string, env map[string]config.Secret) (minio bool, err error) {
		cfg := &config.Server{Drives: drives, Compat: compat, MinIOEnv: env, Region: "us-east-1", ShutdownTimeout: time.Minute}
		s, err := tryOpen(t, cfg)
		if err != nil {
			return false, err
		}
		minio = s.minioMode()
		return minio, s.close(context.Background())
	}
	if minio, err := run(config.CompatMinIO, nil); err != nil || !minio || InspectDrives(drives) != config.DrivesInMinIOMode {
		t.Fatalf("with --compat minio: mode %v, drives %v, %v", minio, InspectDrives(drives), err)
	}
	if minio, err := run(config.CompatAWS, nil); err != nil || minio || InspectDrives(drives) != config.DrivesInUse {
		t.Fatalf("with --compat aws: mode %v, drives %v, %v", minio, InspectDrives(drives), err)
	}
	if err := machine.RecordMode(drives, true); err != nil {
		t.Fatal(err)
	}
	if _, err := run("", map[string]config.Secret{"MINIO_ROOT_USER": "admin"}); !errs.Is(err, errs.Precondition) || InspectDrives(drives) != config.DrivesInUse {
		t.Errorf("with a stale drive: drives %v, %v; want a failed start that corrects the drive", InspectDrives(drives), err)
	}
}
