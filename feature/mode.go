package feature

import (
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/object"
)

// The location of the document that holds the compatibility mode. Its value is that of --compat.
const (
	CompatCollection = "compat"
	CompatKey        = "mode"
)

// CompatCORSKey is the key of the document that holds the default origin pattern. The document
// exists only in stores that were created in MinIO compatibility mode.
const CompatCORSKey = "cors"

// MinIODefaultsCollection has a document under CompatKey if the cluster follows the defaults of MinIO
// that affect existing data: it aborts abandoned uploads, and ignores a key's leading slash.
const MinIODefaultsCollection = "compat-defaults"

// MinIODefaults reports whether the settings of MinIODefaultsCollection are currently in effect.
func (e Env) MinIODefaults() bool {
	state := e.Control.State()
	_, ok := state.Document(MinIODefaultsCollection, CompatKey)
	return ok && MinIOMode(state)
}

// MinIOMode reports whether a cluster is in MinIO compatibility mode. The mode can change while a
// process runs, so do not cache the result.
func MinIOMode(state *cluster.State) bool {
	d, _ := state.Document(CompatCollection, CompatKey)
	return string(d.Value) == config.CompatMinIO
}

// MinIOMode reports whether the cluster is currently in MinIO compatibility mode.
func (e Env) MinIOMode() bool { return MinIOMode(e.Control.State()) }

// DefaultCORSOrigins returns the patterns of the origins from which browsers can use buckets that
// have no CORS rules. It is empty if such buckets allow no other origin. Do not modify the result.
func (e Env) DefaultCORSOrigins() []string {
	state := e.Control.State()
	if !MinIOMode(state) {
		return nil
	}
	if e.Settings.CORSOrigins != nil {
		return e.Settings.CORSOrigins
	}
	if d, ok := state.Document(CompatCollection, CompatCORSKey); ok {
		return []string{string(d.Value)}
	}
	return nil
}

// AcceptsReservedName reports whether a new bucket can have a name with a prefix or a suffix that AWS
// reserves.
func (e Env) AcceptsReservedName(name string) bool {
	if object.HasReservedPrefix(name) && !e.Control.State().Supports(upgrade.ReservedPrefixes) {
		return false
	}
	return e.MinIOMode()
}
