package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// These are the default and the minimum of the setting spare-after.
const (
	defaultSpareAfter = 30 * time.Minute
	minSpareAfter     = time.Second
)

// checkSpares validates the settings for hot spares, and expands the directories to absolute paths.
func (s *Server) checkSpares() error {
	bad := func(format string, args ...any) error {
		return errs.E("config.Load", errs.Invalid, fmt.Sprintf(format, args...))
	}
	switch {
	case len(s.Spares) == 0 && s.SpareAfter != 0:
		return bad("spare-after requires spare")
	case len(s.Spares) == 0:
		return nil
	case s.SpareAfter == 0:
		s.SpareAfter = defaultSpareAfter
	case s.SpareAfter < minSpareAfter:
		return bad("spare-after %v is below the minimum of %v", s.SpareAfter, minSpareAfter)
	}
	var spares []string
	for _, value := range s.Spares {
		list, err := Expand(strings.TrimSpace(value))
		if err != nil {
			return bad("spare %q is not a directory or a range such as /mnt/spare{1...2}", value)
		}
		if len(s.Drives)+len(spares)+len(list) > MaxDrives {
			return bad("spare brings the number of drives to more than %d", MaxDrives)
		}
		for _, dir := range list {
			abs, err := filepath.Abs(dir)
			if err != nil {
				return bad("spare %q cannot be resolved to an absolute path: %v", dir, err)
			}
			for _, other := range slices.Concat(s.Drives, s.MetadataDirs, spares) {
				if used, err := filepath.Abs(other); err == nil && (isInside(abs, used) || isInside(used, abs)) {
					return bad("spare %s overlaps %s: give each spare its own directory, and do not also list it as a drive", abs, used)
				}
			}
			spares = append(spares, abs)
		}
	}
	s.Spares = spares
	return nil
}

// isInside reports whether an absolute path is the directory dir or is below it.
func isInside(path, dir string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}
