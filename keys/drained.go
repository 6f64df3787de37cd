package keys

import (
	"context"
	"strings"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
	"github.com/ostraka/ostraka/keys/masterkeys"
)

// IsKeyFile reports whether a file in a drive directory has root or master keys, or is the temporary
// form of such a file.
func IsKeyFile(name string) bool {
	name = strings.TrimSuffix(name, ".new")
	return name == masterkeys.FileName || name == rootkeys.FileName || name == rootkeys.StagedName
}

// CheckKeysCopied returns an error unless this node and the given ones have stored every key of the
// drained drive at dir. The caller must have refreshed the control plane.
func (m *Manager) CheckKeysCopied(ctx context.Context, dir string, nodes []disk.ID) error {
	if err := m.Master.CheckCopied(ctx, dir, nodes); err != nil {
		return err
	}

	// The control plane has the root keys too, but commands read them only from the files.
	remaining := m.c.Dirs()
	if m.Root.FromSettings() || len(remaining) == 0 {
		return nil
	}
	drained, _, _ := rootkeys.Read([]string{dir})
	kept, _, _ := rootkeys.Read(remaining)
	if kept.IsZero() && !drained.IsZero() {
		return errs.E("keys.CheckKeysCopied", errs.Precondition, "the remaining drives have no readable "+rootkeys.FileName)
	}
	return nil
}
