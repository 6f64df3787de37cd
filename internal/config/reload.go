package config

import (
	"cmp"
	"reflect"
	"slices"
)

// changeable lists the settings that take effect on reload, without a restart.
var changeable = []string{"access-log", "access-log-format", "apply", "log-level", "shutdown-delay", "shutdown-timeout", "tls-cert", "tls-key"}

// Changes compares the running settings with reloaded ones. It returns the sorted names of the
// changed settings that take effect now, and of those that need a restart.
func Changes(running, read *Server) (now, later []string) {
	for _, name := range differences(reflect.ValueOf(*running), reflect.ValueOf(*read)) {
		// The certificate can change on reload, but enabling or disabling HTTPS needs a restart.
		if slices.Contains(changeable, name) && (running.TLS() == read.TLS() || name != "tls-cert" && name != "tls-key") {
			now = append(now, name)
		} else {
			later = append(later, name)
		}
	}
	// An explicit value has an effect in MinIO compatibility mode even if it equals the default.
	if running.SigV2Disabled != read.SigV2Disabled && running.SigV2 == read.SigV2 && running.SigV2Presigned == read.SigV2Presigned {
		later = append(later, "sigv2")
	}
	if running.RegionConfigured != read.RegionConfigured && running.Region == read.Region {
		later = append(later, "region")
	}
	slices.Sort(now)
	slices.Sort(later)
	return now, later
}

func differences(a, b reflect.Value) (names []string) {
	for i := range a.NumField() {
		switch tag := a.Type().Field(i).Tag.Get("koanf"); {
		case tag == "-":
		case tag == ",squash":
			names = append(names, differences(a.Field(i), b.Field(i))...)
		case !reflect.DeepEqual(a.Field(i).Interface(), b.Field(i).Interface()):
			names = append(names, tag)
		}
	}
	return names
}

// Probe returns the listen address of a server with these settings, and whether it uses HTTPS.
func Probe(src Sources) (address string, secure bool, err error) {
	s, err := LoadPartial(src)
	if err != nil {
		return "", false, err
	}
	return s.Address, s.TLS(), nil
}

// LoadPartial returns the settings that a local client needs to reach a server. Unlike Load, it does
// not validate them, because the server may have its drives and other settings on its command line.
func LoadPartial(src Sources) (*Server, error) {
	src.Role = cmp.Or(src.Role, ServerRole)
	set := origins{}
	s, _, _, err := merge(src, set)
	if err != nil {
		return nil, err
	}
	// The drives are unknown here, so assume that a server with MinIO's root user is in the mode.
	if minio := readMinIOSources(src, s, set); s.Compat == CompatMinIO || minio.automatic() {
		// A server in the mode does not start after these errors, and any other server ignores them.
		_ = minio.rootKeys()
		minio.network()
		_ = minio.certificates()
	}
	s.placeSelfSigned()
	return s, nil
}
