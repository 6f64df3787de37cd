package keys

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/rootkeys"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/keys/kms"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/keys/namedkeys"
)

const (
	// maintainEvery is how often the Manager checks whether anything has changed that affects the key
	// files and stored secrets.
	maintainEvery = 2 * time.Second
	// recheckEvery is how often they are brought up to date without such a change.
	recheckEvery = 10 * time.Second
)

// Config holds the dependencies of a Manager.
type Config struct {
	Settings *config.Server
	Control  *controlplane.Control
	Mesh     *peer.Mesh   // Nil in a standalone server.
	Node     disk.ID      // Zero in a standalone server.
	KMS      *kms.Service // Nil if no external KMS is configured.
	// Dirs returns the directories of the local drives that are online.
	Dirs func() []string
	// Paths is like Dirs, but does no I/O, so it can include a drive that has just disappeared.
	Paths  func() []string
	Logger *slog.Logger
}

// Manager holds the keys of one process.
type Manager struct {
	// Master and Named are nil on a gateway.
	Master *masterkeys.Keys
	Named  *namedkeys.Keys
	// Root is set by Open.
	Root *Root

	c        Config
	resolver *Resolver // Nil on a gateway.
	iam      *iam.Store
}

// New returns a Manager that can decrypt with the master keys that are available locally. That is
// enough to read the secrets that the process needs to reach its cluster. Call Open before serving.
func New(c Config) *Manager {
	m := &Manager{c: c}
	if m.isGateway() {
		return m
	}
	master := masterkeys.Config{
		State: func() masterkeys.State { return c.Control.State() }, Control: c.Control, Node: c.Node,
		File: c.Settings.MasterKeyFile, Dirs: c.Dirs, Tell: c.Control.SyncGateways, Logger: c.Logger,
		Wrapping: c.Settings.WrappingKeys, Supports: func(f *upgrade.Feature) bool { return c.Control.Supports(f) },
	}
	if c.Mesh != nil {
		master.Give = func(ctx context.Context, node disk.ID, keys []byte) error {
			_, err := c.Mesh.Client(node).Call(ctx, peer.MethodMasterKeys, keys)
			return err
		}
	}
	m.Master = masterkeys.New(master)
	m.resolver = &Resolver{Master: m.MasterKeys, KMS: c.KMS}
	m.Named = namedkeys.New(namedkeys.Config{
		Store: docstore.On(c.Control), Master: m.MasterKeys, External: m.resolver.IsExternal, Now: time.Now,
	})
	m.resolver.Named = m.Named
	if c.KMS != nil {
		c.KMS.UseProbeStore(probeStore{docstore.On(c.Control)})
	}
	return m
}

func (m *Manager) isGateway() bool { return m.c.Settings.Role == config.GatewayRole }

// Open loads the master keys and the root access keys, and generates them for a new cluster. The
// root keys belong to the operator account.
func (m *Manager) Open(ctx context.Context, accounts *iam.Store, operator iam.Account) error {
	m.iam = accounts
	if m.Master != nil {
		if err := m.Master.Open(ctx); err != nil {
			return err
		}
		if m.c.Mesh != nil {
			m.c.Mesh.Handle(peer.MethodMasterKeys, func(_ context.Context, keys []byte) ([]byte, error) { return nil, m.Master.Take(keys) })
		}
	}
	m.Root = newRoot(m, operator)
	if err := m.Root.open(ctx); err != nil {
		return err
	}
	if m.isGateway() {
		return nil
	}
	m.Root.watchDrives(m.c.Dirs())
	if m.c.Control.HasLeader() {
		// Without a leader, maintain records the keys later.
		m.Root.recordGiven(ctx)
	}
	return nil
}

// MasterKeys returns the current master keys. Call it for each use, because a rotation replaces the
// ring. It fails on a gateway, and if a key is missing.
func (m *Manager) MasterKeys() (*crypt.Keyring, error) {
	if m.Master == nil {
		return nil, errs.E("keys.MasterKeys", errs.Denied, "a gateway has no master keys: send the request to a storage node")
	}
	return m.Master.Ring()
}

// maintain keeps the key files on the drives up to date until ctx ends. On the leader it also
// removes expired root keys, and re-encrypts the secrets of the given collections after a rotation.
func (m *Manager) maintain(ctx context.Context, collections docstore.Catalog) {
	ctx = rpc.WithMeta(ctx, rpc.Meta{Priority: rpc.Background})
	files := rootFiles{dirs: m.c.Dirs(), retryAt: time.Now()} // A drive may have arrived since Open.
	var schedule reencryptSchedule
	recorded := false
	var last maintenance
	for {
		if m.isMaintenanceDue(&last) || !recorded || files.failure != "" {
			m.Root.syncFiles(ctx, &files)
			m.Master.Follow(ctx)
			if recorded = recorded || m.Root.recordGiven(ctx); m.c.Control.Leads() {
				m.Root.dropExpired(ctx)
				m.reencryptIfDue(ctx, collections, &schedule)
			}
		}
		if err := m.iam.NoteUse(ctx); err != nil && ctx.Err() == nil {
			m.c.Logger.Debug("failed to record when access keys were last used; will retry", "err", err)
		}
		if !retry.Sleep(ctx, tick.Within(maintainEvery)) {
			return
		}
	}
}

// maintenance describes the conditions under which the keys were last maintained.
type maintenance struct {
	at    time.Time
	state *cluster.State
	leads bool
	paths []string
}

// isMaintenanceDue reports whether the keys need maintenance. If they do, it updates last.
func (m *Manager) isMaintenanceDue(last *maintenance) bool {
	now := maintenance{at: time.Now(), state: m.c.Control.State(), leads: m.c.Control.Leads(), paths: m.c.Paths()}
	staged, _, err := rootkeys.Staged(now.paths)
	changed := now.state != last.state || now.leads != last.leads || !slices.Equal(now.paths, last.paths)
	if !changed && staged.IsZero() && err == nil && now.at.Sub(last.at) < recheckEvery-maintainEvery/2 {
		return false
	}
	*last = now
	return true
}
