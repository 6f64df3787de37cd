package config

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// ExpandMetadataDirs expands the ranges in the values of metadata-dir, and makes the paths
// absolute. A directory may appear more than once, but must not be inside one of the drives.
func ExpandMetadataDirs(values, drives []string) (dirs []string, err error) {
	bad := func(format string, args ...any) error {
		return errs.E("config.Load", errs.Invalid, "metadata-dir "+fmt.Sprintf(format, args...))
	}
	for _, value := range values {
		list, err := Expand(strings.TrimSpace(value))
		if err != nil {
			return nil, bad("%q is not a directory or a range such as /mnt/ssd{1...3}", value)
		}
		if dirs = append(dirs, list...); len(dirs) > MaxDrives {
			return nil, bad("lists more than %d directories", MaxDrives)
		}
	}
	for i, dir := range dirs {
		if dirs[i], err = filepath.Abs(dir); err != nil {
			return nil, bad("%q cannot be resolved to an absolute path: %v", dir, err)
		}
		for _, drive := range drives {
			if abs, err := filepath.Abs(drive); err == nil && isInside(dirs[i], abs) {
				return nil, bad("%s is inside drive %s: use a directory on another disk", dirs[i], abs)
			}
		}
	}
	return dirs, nil
}

// checkMetadataDirs validates and expands the settings for metadata directories.
func (s *Server) checkMetadataDirs() (err error) {
	if s.MetadataDirs, err = ExpandMetadataDirs(s.MetadataDirs, s.Drives); err == nil && s.AcceptMetadataRisk && len(s.MetadataDirs) == 0 {
		return errs.E("config.Load", errs.Invalid, "accept-metadata-risk requires metadata-dir")
	}
	return err
}
