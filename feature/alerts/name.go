package alerts

import (
	"os"

	"github.com/ostraka/ostraka/internal/config"
)

// ConfiguredName returns the name by which the operator recognizes the deployment in an alert, as
// far as the settings and the host name determine it. It returns "" if there is no name.
func ConfiguredName(cfg *config.Server, isStandalone bool) string {
	switch {
	case cfg.AlertName != "":
		return cfg.AlertName
	case len(cfg.Public) > 0:
		return cfg.Public[0].Host
	}
	if host, err := os.Hostname(); err == nil && isStandalone {
		return host
	}
	return ""
}
