// Package compat stores the compatibility mode of a cluster, which --compat selects, and copies it
// to the local drives for the next start. The packages whose behavior depends on the mode read it
// with feature.MinIOMode. The package also aborts abandoned uploads, watches the bucket policies
// that come from MinIO, and makes the buckets of earlier releases ignore ACLs.
package compat

import (
	"context"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tick"
)

const (
	syncInterval = 2 * time.Second // between the attempts after a failure
	// recheckInterval is how long a returning drive can keep an outdated mode.
	recheckInterval = 10 * time.Second
	// storeTimeout bounds one attempt to store the mode. A node must start without a leader, because
	// the election may need its vote.
	storeTimeout = 10 * time.Second
)

var collection = &docstore.Collection[[]byte]{Name: feature.CompatCollection, Noun: "compatibility setting", Restore: docstore.Portable}

// defaults is Local, because a restore must not make a store abort uploads, change keys or revoke
// service accounts.
var defaults = &docstore.Collection[[]byte]{Name: feature.MinIODefaultsCollection, Noun: "compatibility setting", Restore: docstore.Local}

// Mode keeps the stored mode in step with the settings of one process.
type Mode struct {
	settings *config.Server
	control  feature.Control
	dirs     func() []string // returns the directories of the open drives
	log      *slog.Logger

	pending string // the mode that is still to be stored, or ""
	// pendingDefaults is the value of --minio-defaults if it is still to be stored, or "".
	pendingDefaults string
	failure         string // the last error that was logged
}

// Open stores the mode that the settings select. If the cluster cannot store it yet, the job of the
// module does so later.
func Open(ctx context.Context, settings *config.Server, control feature.Control, dirs func() []string, log *slog.Logger) (*Mode, error) {
	m := &Mode{settings: settings, control: control, dirs: dirs, log: log, pending: settings.Compat, pendingDefaults: settings.MinIODefaults}
	stored := m.stored()
	turnsModeOff := settings.Compat == config.CompatAWS && settings.Role != config.GatewayRole
	if stored == config.CompatMinIO && !turnsModeOff {
		if err := settings.CheckMinIORestrictions(); err != nil {
			return nil, err
		}
	}
	if settings.Role == config.GatewayRole {
		if settings.Compat != "" && (settings.Compat == config.CompatMinIO) != (stored == config.CompatMinIO) {
			log.Warn("a gateway cannot change the compatibility mode of the cluster; set --compat on a node with drives", "compat", settings.Compat)
		}
		if settings.MinIODefaults != "" {
			log.Warn("a gateway cannot change --minio-defaults; set it on a node with drives")
		}
		return m, nil
	}
	if settings.Compat == "" && settings.StartsInMinIOMode() {
		if stored != config.CompatAWS {
			m.pending = config.CompatMinIO
		} else if len(settings.MinIOEnv) > 0 { // They may have set root keys that are no longer meant to work.
			if err := machine.RecordMode(dirs(), false); err != nil {
				return nil, errs.Wrap("compat.Open", err)
			}
			return nil, errs.E("compat.Open", errs.Precondition, "MinIO compatibility mode was turned off while this node or one of its drives was offline, "+
				"so the MINIO_ variables no longer apply. Start the server again to run without them, or add --compat minio to turn the mode back on")
		}
	}
	m.sync(ctx)
	if _, on := control.State().Document(defaults.Name, feature.CompatKey); !on && settings.UploadExpiry > 0 && m.pendingDefaults == "" {
		log.Warn("MINIO_API_STALE_UPLOADS_EXPIRY has no effect, because this store does not expire uploads; start it with --minio-defaults on")
	}
	return m, nil
}

// StoreDefaults stores the settings that only a store that is created in MinIO compatibility mode
// gets. Call it while the store is being created. Upgrading a store or changing its mode must not
// open it to all origins.
func StoreDefaults(ctx context.Context, settings *config.Server, control feature.Control) error {
	if !settings.StartsInMinIOMode() {
		return nil
	}
	if err := storeMinIODefaults(ctx, control, settings.MinIODefaults != "off"); err != nil {
		return err
	}
	return collection.Set(ctx, docstore.On(control), feature.CompatCORSKey, new([]byte("*")))
}

func storeMinIODefaults(ctx context.Context, control feature.Control, on bool) (err error) {
	if on {
		return defaults.Set(ctx, docstore.On(control), feature.CompatKey, new([]byte("on")))
	}
	_, err = defaults.Delete(ctx, docstore.On(control), feature.CompatKey)
	return err
}

// Module returns the compatibility mode feature.
func (m *Mode) Module(env feature.Env) feature.Module {
	module := feature.Module{Name: "compat", Collections: docstore.Catalog{collection, defaults}}
	if m != nil && m.settings.Role != config.GatewayRole {
		module.Jobs = []feature.Job{
			m.run,
			func(ctx context.Context) { expireUploads(ctx, env) },
			func(ctx context.Context) { followRootNameUntilDone(ctx, env) },
		}
	}
	return module
}

func (m *Mode) run(ctx context.Context) {
	for {
		changed := m.control.Changed()
		m.sync(ctx)
		wait := recheckInterval
		if m.failure != "" {
			wait = syncInterval
		}
		if !tick.AwaitChange(ctx, changed, wait) {
			return
		}
	}
}

func (m *Mode) stored() string {
	d, _ := m.control.State().Document(collection.Name, feature.CompatKey)
	return string(d.Value)
}

// sync stores the pending mode, and updates the drives.
func (m *Mode) sync(ctx context.Context) {
	err := m.store(ctx)
	if err == nil && m.pendingDefaults != "" {
		ctx, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		if err = storeMinIODefaults(ctx, m.control, m.pendingDefaults == "on"); err == nil {
			m.pendingDefaults = ""
		}
	}
	if err == nil {
		err = machine.RecordMode(m.dirs(), m.pending == config.CompatMinIO || m.pending == "" && m.stored() == config.CompatMinIO)
	}
	if err == nil {
		m.failure = ""
	} else if text := errs.Public(err); text != m.failure && ctx.Err() == nil {
		m.failure = text
		m.log.Warn("failed to store the compatibility mode; will retry", "err", err)
	}
}

func (m *Mode) store(ctx context.Context) error {
	if m.pending == "" {
		return nil
	}
	if was := m.stored(); was != m.pending {
		ctx, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		if err := collection.Set(ctx, docstore.On(m.control), feature.CompatKey, new([]byte(m.pending))); err != nil {
			return err
		}
		if was != "" {
			m.log.Warn("changed the compatibility mode", "from", was, "to", m.pending)
		}
	}
	// A standalone server keeps enforcing its mode, even against a restore. In a cluster, nodes with
	// different flags would keep undoing each other's changes.
	if m.settings.InCluster() {
		m.pending = ""
	}
	return nil
}
