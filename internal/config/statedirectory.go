package config

import (
	"path/filepath"
	"slices"
	"strings"
)

// stateDirectory returns the first state directory that systemd created for the service. See
// systemd.exec(5).
func stateDirectory(environ []string) string {
	first, _, _ := strings.Cut(lastValue(environ, "STATE_DIRECTORY"), ":")
	return first
}

// markerDirectory returns the user's directory for drive markers, or "" if the user has no home
// directory. It follows the XDG Base Directory Specification, which ignores relative paths.
func markerDirectory(src Sources) string {
	if state := lastValue(src.Environ, "XDG_STATE_HOME"); filepath.IsAbs(state) {
		return filepath.Join(state, "ostraka", "markers")
	}
	home := lastValue(src.Environ, "HOME")
	if !filepath.IsAbs(home) && src.Home != nil {
		home = src.Home()
	}
	if !filepath.IsAbs(home) {
		return ""
	}
	return filepath.Join(home, ".local", "state", "ostraka", "markers")
}

// lastValue returns the value of an environment variable, or "".
func lastValue(environ []string, name string) string {
	for _, entry := range slices.Backward(environ) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}
