package config

import (
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// restrictingVariables returns the variables with which MinIO denies requests that Ostraka would
// allow.
func restrictingVariables(env map[string]Secret) (names []string) {
	const rootAccess = "MINIO_API_ROOT_ACCESS"
	if value := string(env[rootAccess]); value != "" {
		if on, err := ParseSwitch(value); err != nil || !on {
			names = append(names, rootAccess)
		}
	}

	// With LDAP or etcd, MinIO does not accept the users that are stored on its drives.
	for _, name := range []string{"MINIO_POLICY_PLUGIN_URL", "MINIO_POLICY_OPA_URL", "MINIO_IDENTITY_LDAP_SERVER_ADDR", "MINIO_ETCD_ENDPOINTS"} {
		if env[name] != "" {
			names = append(names, name)
		}
	}
	return names
}

// CheckMinIORestrictions returns an error if the environment restricts access in a way that MinIO
// mode cannot honor. Load calls it if the process starts in the mode. A process that learns the mode
// from its cluster must call it then.
func (s *Server) CheckMinIORestrictions() error {
	if len(s.minioRestrictions) == 0 {
		return nil
	}

	var names []string
	for _, name := range s.minioRestrictions {
		if advice := minioAlternatives[name]; advice != "" {
			name += " (instead, " + advice + ")"
		}
		names = append(names, name)
	}
	return errs.E("config.Load", errs.Invalid, "these variables restrict access on MinIO, but Ostraka cannot enforce them: "+
		strings.Join(names, ", ")+". To run without a restriction, remove its variable")
}
