package keys

import (
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// RootBeforeOpen returns a source that authenticates only the root user. Unlike Open, it writes
// nothing and needs no leader.
func (m *Manager) RootBeforeOpen(operator iam.Account) auth.KeySource {
	settings := m.c.Settings
	source := &rootSource{
		given:    rootkeys.Keys{Access: settings.RootAccessKey, Secret: string(settings.RootSecretKey)},
		state:    m.c.Control.State,
		master:   m.MasterKeys,
		operator: operator,
	}
	if m.isGateway() || !source.given.IsZero() {
		return source
	}

	if err := m.Master.Have(); err != nil { // This loads the key file, which rotated root keys need.
		m.c.Logger.Warn("failed to load the master keys", "err", err)
	}
	var err error
	if source.started, _, err = rootkeys.Read(m.c.Dirs()); err != nil {
		m.c.Logger.Warn("failed to read the root keys from the drives", "err", err)
	}
	return source
}
