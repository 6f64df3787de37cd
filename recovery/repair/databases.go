package repair

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/recovery/backup"
)

// Request describes the repair of the metadata databases of a stopped server or cluster.
type Request struct {
	// Drives and MetadataDirs are absolute paths. Drives must include every drive that is not retired,
	// in a cluster those of all nodes.
	Drives, MetadataDirs []string
	// MasterKeyFile and WrappingKeys are needed only if the server uses them, and its control plane is incomplete.
	MasterKeyFile string
	WrappingKeys  config.WrappingKeys
	// AcceptUpgradeRisks lets the repair raise an old cluster version even if that does harm.
	AcceptUpgradeRisks bool
	// Dial connects to the nodes of a cluster, to check that they are stopped. If nil, a net.Dialer is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Confirm receives the lines of the plan. If it returns an error, nothing is changed.
	Confirm func(plan []string) error
}

// Databases replaces the damaged databases with new ones that have everything that is readable.
// It records the rest as an accepted loss. It is safe to interrupt and to repeat.
func Databases(ctx context.Context, r Request) (*Result, error) {
	for _, path := range disk.ResolvePaths(r.Drives) {
		if err := machine.CheckDriveOwner(path); err != nil {
			return nil, err
		}
	}
	return Run(ctx, r.config(vfs.Default))
}

// ReleaseOldDatabases deletes the databases that earlier repairs and rebuilds have left on r.Drives,
// and returns the number of drives that had any. It calls r.Confirm for each of those.
func ReleaseOldDatabases(r Request) (drives int, _ error) {
	for _, path := range disk.ResolvePaths(r.Drives) {
		if err := machine.CheckDriveOwner(path); err != nil {
			return drives, err
		}
		found := false
		err := disk.ReleaseOldDatabases(vfs.Default, path, r.MetadataDirs, func(paths []string, size int64) error {
			found = true
			return r.Confirm([]string{fmt.Sprintf("this deletes %d MiB of old databases: %s", size>>20+1, strings.Join(paths, ", "))})
		})
		if err != nil {
			return drives, err
		}
		if found {
			drives++
		}
	}
	return drives, nil
}

func (r Request) config(fsys vfs.FS) Config {
	if r.Dial == nil {
		r.Dial = new(net.Dialer).DialContext
	}
	return Config{
		Dial:          r.Dial,
		FS:            fsys,
		Drives:        disk.ResolvePaths(r.Drives),
		MetadataDirs:  r.MetadataDirs,
		MasterKeyFile: r.MasterKeyFile,
		WrappingKeys:  r.WrappingKeys,
		AcceptRisks:   r.AcceptUpgradeRisks,
		Confirm:       r.Confirm,
		Operator: func(cluster disk.ID) backup.Operator {
			account := iam.OperatorAccount(cluster)
			return backup.Operator{Number: account.ID, Canonical: account.Canonical}
		},
	}
}
