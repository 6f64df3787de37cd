package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/barrier"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/recovery/backup"
)

// dialTimeout bounds the search for other running nodes.
const dialTimeout = 3 * time.Second

// Drives describes the local drives of a node.
type Drives struct {
	Dirs    []string
	Open    []*disk.Drive
	Cluster disk.ID
	Node    disk.ID // Zero in a standalone server.

	MasterKeyFile string
	WrappingKeys  config.WrappingKeys
	Operator      backup.Operator
	AcceptRisks   bool // If true, a staged restore accepts the risks of an upgrade.
}

// RestoreStaged performs the restore that an operator has staged in one of the drive directories, if any. The
// staged file is removed last, so the next start repeats an interrupted restore.
func RestoreStaged(ctx context.Context, control *controlplane.Control, drives Drives, log *slog.Logger) error {
	q, path, err := backup.Staged(drives.Dirs)
	if q == nil || err != nil {
		return err
	}
	refuse := func(err error) error {
		return &errs.Error{Op: "backup.RestoreStaged", Kind: errs.KindOf(err),
			Msg: "nothing was restored (to cancel the restore, remove " + path + ")", Err: err}
	}
	discard := func() error {
		log.Warn("removing a staged restore, because the control plane exists; to replace it, stage the restore with --replace", "file", path)
		return backup.Taken(drives.Dirs)
	}
	if err := q.Check(drives.Cluster); err != nil {
		return refuse(err)
	}
	if control.State().Established() && !q.Replace {
		return discard()
	}
	var replaced *cluster.State
	if q.Replace && control.State().Initialized() {
		replaced = control.State()
	}
	q.AcceptRisks = q.AcceptRisks || drives.AcceptRisks
	c, err := drives.compose(ctx, q, replaced, log)
	if err == nil {
		err = drives.check(ctx, c)
	}
	restore := control.Restore
	if err == nil && replaced != nil {
		restore = control.Cluster().Replace
		_, err = drives.saveReplaced(replaced, filepath.Dir(path), log)
	}
	if err != nil {
		return refuse(err)
	}
	if err := restore(ctx, barrier.CorrectState(c.State)); errs.Is(err, errs.Precondition) {
		return discard()
	} else if err != nil {
		return err
	}
	log.Warn("the control plane was restored; run `ostraka admin paused list` to see which buckets need a review",
		"from_backup", q.Backup != nil, "from_recovery_file", c.Confirmed, "buckets", len(c.State.Buckets()))
	if len(c.OutdatedAccounts) > 0 {
		log.Warn("review the users and policies of these accounts: newer ones are lost, and deleted ones may be back", "accounts", c.OutdatedAccounts)
	}
	for _, reason := range c.Revoked {
		log.Warn("the restore kept a revocation", "detail", reason)
	}
	if len(c.UnmergedKeys) > 0 {
		log.Error("some copies of named keys are unreadable, so only the newest were restored; keep the backup", "keys", c.UnmergedKeys)
	}
	return backup.Taken(drives.Dirs)
}

// compose gathers what is left of the control plane, and combines it. replaced may be nil.
func (d Drives) compose(ctx context.Context, q *backup.Request, replaced *cluster.State, log *slog.Logger) (_ *backup.Composed, err error) {
	in := backup.Inputs{Files: q.Files, Backup: replaced, Operator: d.Operator, WrappingKeys: d.WrappingKeys}
	var states []masterkeys.State
	var savedKeys *crypt.Keyring
	if replaced != nil {
		in.Files, states = append(in.Files, backup.Extract(replaced)), append(states, replaced)
	}
	if q.Backup != nil {
		in.Backup, savedKeys, states = q.Backup.State, q.Backup.Keys, append(states, q.Backup.State)
	}
	var local []*backup.Recovery
	for _, drive := range d.Open {
		switch r, err := backup.ReadRecovery(homeOf(drive), d.Cluster); {
		case errs.Is(err, errs.Unsupported):
			return nil, err
		case err != nil:
			log.Warn("ignoring an unreadable recovery file", "err", err)
		case r != nil && !r.Partial:
			local = append(local, r)
		}
	}
	if err := q.CheckRisks(local, replaced); err != nil {
		return nil, err
	}
	in.Files = append(in.Files, local...)
	if in.Keys, err = masterkeys.Gather(states, d.Dirs, d.MasterKeyFile, savedKeys, d.WrappingKeys); err != nil {
		return nil, err
	}
	if in.Fences, err = readFences(ctx, d.Open); err != nil {
		return nil, err
	}
	return backup.Compose(in)
}

// check returns an error if another node is running, or if c does not fit the drives.
func (d Drives) check(ctx context.Context, c *backup.Composed) error {
	if n := RunningNode(ctx, new(net.Dialer).DialContext, c.State.Nodes(), d.Node); n != nil {
		return errs.E("backup.check", errs.Precondition, fmt.Sprintf("node %s is running, and a restore would roll its cluster back. "+
			"If the cluster works, cancel the restore and rejoin this node with --join %s. To restore anyway, stop all other nodes first",
			controlplane.NodeName(*n), n.Address))
	}
	for _, drive := range d.Open {
		if err := CheckEpochs(ctx, c.State, c.Confirmed, drive); err != nil {
			return err
		}
	}
	return nil
}

// SaveDiscarded writes a backup of s to the first open drive that accepts it, and returns its path.
func (d Drives) SaveDiscarded(s *cluster.State, log *slog.Logger) (path string, err error) {
	err = errs.E("backup.SaveDiscarded", errs.Unavailable,
		"this node has no online drive for a backup of its configuration; send the request to another node of its side")
	for _, drive := range d.Open {
		if path, err = d.saveReplaced(s, filepath.Clean(drive.Path()), log); err == nil {
			break
		}
	}
	return path, err
}

// saveReplaced writes a backup of s beside the database of the drive at dir, which has the same secrets.
// It returns the path of the backup.
func (d Drives) saveReplaced(s *cluster.State, dir string, log *slog.Logger) (string, error) {
	// Wrapped keys must not reach the drive in plaintext. They stay in the state.
	keys, err := masterkeys.Gather([]masterkeys.State{s}, nil, "", nil, config.WrappingKeys{})
	if err != nil && !errors.Is(err, masterkeys.ErrWrapped) {
		return "", err
	}
	if i := slices.IndexFunc(d.Open, func(x *disk.Drive) bool { return filepath.Clean(x.Path()) == dir }); i >= 0 {
		dir = homeOf(d.Open[i])
	}
	b := backup.Backup{Made: time.Now(), State: s, Keys: keys, Operator: d.Operator}
	path := filepath.Join(dir, fmt.Sprintf("control-plane.replaced-%d-%d", s.Revision().Generation, s.Revision().Index))
	if err := vfsx.StorePrivate(path, string(b.Encode())); err != nil {
		return "", err
	}
	log.Warn("saved a backup of the control plane that is being replaced; it contains secrets, so delete it when you no longer need it", "file", path)
	return path, nil
}

// CheckRestored returns an error if the control plane was restored without the local drives, and does not fit
// them. Call it before the drives serve requests.
func (r *Recorder) CheckRestored(ctx context.Context, control *controlplane.Control) error {
	err := r.CheckDrives(ctx, control.State())
	if err != nil && control.Refresh(ctx) == nil { // The restore may have been repeated, or a move may have just started.
		err = r.CheckDrives(ctx, control.State())
	}
	return err
}

// CheckDrives is like CheckRestored for a given state. Once a restore has passed, it does no I/O, so
// that a hung drive cannot keep a voter from moving to another one.
func (r *Recorder) CheckDrives(ctx context.Context, s *cluster.State) error {
	restore := backup.LastRestore(s)
	if restore == 0 || restore == r.checked.Load() {
		return nil
	}
	for _, d := range r.drives() {
		file, _ := backup.ReadRecovery(homeOf(d), s.ClusterID) // Without a file, the epochs are still checked.
		if s.Retired(d.Num()) || file != nil && backup.LastRestore(file.State) >= restore {
			continue
		}
		if err := checkNotMissed(file, s, d); err != nil {
			return err
		}
		if err := CheckEpochs(ctx, s, true, d); errs.Is(err, errs.Precondition) { // A failing drive must not stop the node.
			return err
		}
	}
	r.checked.Store(restore)
	return nil
}

// checkNotMissed returns an error of kind Precondition if s was restored from a state that is older than the
// drive's recovery file, which may be nil.
func checkNotMissed(file *backup.Recovery, s *cluster.State, d *disk.Drive) error {
	if file == nil || !file.MissedBy(s) {
		return nil
	}
	return errs.E("backup.checkNotMissed", errs.Precondition, fmt.Sprintf("the control plane was restored without the newer recovery file of drive %s, "+
		"so buckets, keys or layout changes are missing. Stop all nodes, run `ostraka admin restore --replace --drive %[1]s` with your backup, "+
		"and start this node first", d.Path()))
}

// DialFunc is like net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// RunningNode returns another storage node whose address accepts connections, or nil if there is
// none.
func RunningNode(ctx context.Context, dial DialFunc, nodes []cluster.Node, self disk.ID) *cluster.Node {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	found := make(chan *cluster.Node, len(nodes))
	for _, n := range nodes {
		go func() {
			if n.ID != self && n.Roles&cluster.RoleStorage != 0 {
				if conn, err := dial(ctx, "tcp", n.Address); err == nil {
					conn.Close()
					found <- &n
					return
				}
			}
			found <- nil
		}()
	}
	for range nodes {
		if n := <-found; n != nil {
			return n
		}
	}
	return nil
}
