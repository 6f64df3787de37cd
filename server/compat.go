package server

import (
	"context"

	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/migration/compat"
)

// InspectDrives returns what drive directories reveal about the compatibility mode of their store.
// It changes nothing.
func InspectDrives(paths []string) config.DriveState {
	return machine.InspectDrives(context.Background(), paths, nil)
}

// DriveInspector returns a function like InspectDrives that stops waiting for disks that hang when ctx is
// done. It calls waiting with their paths if the other drives cannot replace them.
func DriveInspector(ctx context.Context, waiting func(late []string)) func(paths []string) config.DriveState {
	return func(paths []string) config.DriveState { return machine.InspectDrives(ctx, paths, waiting) }
}

// minioMode reports whether the cluster is currently in MinIO compatibility mode.
func (s *stack) minioMode() bool { return feature.MinIOMode(s.control.State()) }

// sessionPolicyTranslator returns the function for api.Config.TranslateSessionPolicy.
func sessionPolicyTranslator(control feature.Control) func(text string) ([]string, error) {
	return func(text string) ([]string, error) {
		return declare.TranslateMinIOSessionPolicy(text, compat.FollowsSilo(control.State()))
	}
}
