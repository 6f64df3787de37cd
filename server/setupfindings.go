package server

import (
	"fmt"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// This file has the findings about a setup that works, but endangers the data.

// passwordFindings warns if other machines can sign in with a well-known root password.
func passwordFindings(cfg *config.Server, root rootkeys.Keys) []doctor.Finding {
	if !cfg.IsExposed() || !config.IsWellKnownPassword(root.Access, root.Secret) {
		return nil
	}
	return doctor.Warn(doctor.PasswordWellKnown, "the root password is a common default, or equals the user name")
}

// unionFindings warns of the drive directories that are on a union file system.
func unionFindings(paths []string, fileSystemOf func(string) devices.FileSystem) []doctor.Finding {
	var details []string
	for _, path := range paths {
		if f := fileSystemOf(path); f.IsUnion() {
			details = append(details, fmt.Sprintf("%s is on %s", path, f.Type))
		}
	}
	return doctor.Warn(doctor.DriveOnUnion, details...)
}
