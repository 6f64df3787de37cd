package keys

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// maxPreviousPairs bounds how many previous root key pairs can be in their grace period.
const maxPreviousPairs = 16

// rewriteEvery is how often a failed write of the key files is repeated.
const rewriteEvery = time.Minute

// Root manages the root access keys.
//
// Keys from the settings take precedence, but only in the process whose settings contain them.
// Otherwise, the key files on the drives are authoritative until the keys are first rotated. After
// that, a document in the control plane is authoritative, and the files are updated to match it,
// even on a drive that was offline.
type Root struct {
	rootSource

	// AccessKey is the root access key ID at startup. It is empty on a gateway that does not know it.
	AccessKey string
	// File is a local file that holds the root keys. It is empty if they come from the settings.
	File string

	stored rootSource // the cluster's root keys, regardless of the settings
	opened time.Time
	origin atomic.Pointer[cachedOrigin]
	// watched lists the drives that were seen without staged keys, and have been in service since. Keys
	// that appear on such a drive are new, whereas those on any other drive may predate a rotation.
	watched atomic.Pointer[[]string]

	m       *Manager
	control *controlplane.Control
	log     *slog.Logger
}

func newRoot(m *Manager, operator iam.Account) *Root {
	return &Root{
		rootSource: rootSource{state: m.c.Control.State, master: m.MasterKeys, operator: operator},
		stored:     rootSource{state: m.c.Control.State, master: m.MasterKeys, operator: operator},
		opened:     time.Now(), m: m, control: m.c.Control, log: m.c.Logger,
	}
}

// FromSettings reports whether the root keys of this process come from its settings.
func (r *Root) FromSettings() bool { return !r.given.IsZero() }

// Current returns the newest root keys of this process. On a gateway they may be empty.
func (r *Root) Current() rootkeys.Keys {
	if pairs, err := r.pairs(); err == nil && pairs != nil && !r.FromSettings() {
		return pairs.newest()
	}
	secret, _, _ := r.Secret(context.Background(), r.AccessKey)
	return rootkeys.Keys{Access: r.AccessKey, Secret: secret}
}

// open finds the root keys of this process, or generates them.
func (r *Root) open(ctx context.Context) error {
	settings := r.m.c.Settings
	given := rootkeys.Keys{Access: settings.RootAccessKey, Secret: string(settings.RootSecretKey)}
	switch {
	case !given.IsZero():
		return r.openGiven(ctx, given)
	case r.m.isGateway():
		return nil // Only storage nodes know the stored keys.
	}
	return r.openStored(ctx)
}

func (r *Root) openGiven(ctx context.Context, given rootkeys.Keys) error {
	if err := r.CheckGiven(given); err != nil {
		return err
	}
	if len(given.Secret) < config.MinNewSecretKey {
		r.log.Warn("the root secret is short, so an attacker who captures a signed request can find it by brute force; use 16 characters or more", "characters", len(given.Secret))
	}
	r.AccessKey, r.given = given.Access, given
	// In a cluster, the keys are stored in the control plane for the members whose settings have
	// none. Skip this in a standalone server, and on a gateway, which cannot read the stored keys.
	if r.m.c.Node.IsZero() || r.m.isGateway() {
		return nil
	}
	switch stored, err := StoredRootKeys(r.state(), r.master); {
	case err != nil || stored == given || r.changedInSettings(stored):
		return err
	case !stored.IsZero():
		r.log.Warn("the root keys in the settings differ from the cluster's root keys, and work for this process only", "given", given.Access, "cluster", stored.Access)
		return nil
	}
	return r.storeInitial(ctx, given)
}

// openStored loads the root keys from the first source that has them: rootDocument, the key files
// on the drives, or the initial keys in the control plane state. If none has them, it generates new
// keys. It writes the keys to every drive that lacks the key file.
func (r *Root) openStored(ctx context.Context) error {
	dirs := r.m.c.Dirs()
	if len(dirs) > 0 {
		r.File = filepath.Join(dirs[0], rootkeys.FileName)
	}
	if pairs, err := r.pairs(); err != nil || pairs != nil {
		if err == nil {
			r.AccessKey = pairs.newest().Access
			r.writeFiles()
		}
		return err
	}
	staged, _, err := rootkeys.Staged(dirs)
	if err != nil {
		r.log.Error("failed to read the new root keys from `ostraka admin keys replace`; keeping the current keys", "err", err)
	}
	keys, missing, err := rootkeys.Read(dirs)
	if err != nil && staged.IsZero() {
		return err
	}
	if keys.IsZero() {
		if keys, err = initialKeys(r.state(), r.master); err != nil {
			return err
		}
	}
	if keys.IsZero() {
		keys = rootkeys.Generate()
		r.log.Info("generated root keys", "access_key", keys.Access)
	}
	if err := r.storeInitial(ctx, keys); err != nil {
		return err
	}
	if err := rootkeys.Write(missing, keys); err != nil { // The control plane has the keys, so the server can still run.
		r.log.Error("failed to write the root keys to some drives", "err", err)
	}
	r.AccessKey, r.started = keys.Access, keys
	return nil
}

// storeInitial stores keys in the control plane as the initial root keys; see initialKeys.
func (r *Root) storeInitial(ctx context.Context, keys rootkeys.Keys) error {
	if stored, err := initialKeys(r.state(), r.master); err != nil || stored == keys {
		return err
	}
	secret := string(r.m.encrypt(initialKeySecret, keys.Access, []byte(keys.Secret)))
	return controlplane.Persist(ctx, func() error {
		return r.control.PutAccessKey(ctx, cluster.AccessKey{ID: keys.Access, Secret: secret, Account: r.operator.Canonical, Root: true})
	})
}

// deleteInitial removes the initial root keys from the control plane; see initialKeys.
func (r *Root) deleteInitial(ctx context.Context) {
	for {
		k, ok := r.state().RootKey()
		if !ok {
			return
		}
		if err := r.control.DeleteAccessKey(ctx, k.ID); err != nil {
			r.log.Warn("failed to remove a previous root key from the control plane; that key is already invalid", "access_key", k.ID, "err", err)
			return
		}
	}
}

// Rotate generates new root keys. The previous ones keep working for the grace period. The error is
// of kind Precondition if the keys of this process come from its settings.
func (r *Root) Rotate(ctx context.Context, grace time.Duration) (*adminapi.NewKeys, error) {
	if r.FromSettings() {
		return nil, errs.E("keys.Rotate", errs.Precondition, "the root keys are set in this server's configuration, which overrides stored keys: "+
			"change OSTRAKA_ROOT_ACCESS_KEY and OSTRAKA_ROOT_SECRET_KEY, or root-access-key and root-secret-key in the --config file, and restart the server")
	}
	return r.Replace(ctx, rootkeys.Generate(), grace)
}

// Replace makes keys the root keys of the cluster. The previous ones keep working for the grace
// period.
func (r *Root) Replace(ctx context.Context, keys rootkeys.Keys, grace time.Duration) (*adminapi.NewKeys, error) {
	const op = "keys.Replace"
	now := time.Now()
	if err := r.control.Refresh(ctx); err != nil {
		return nil, errs.Wrap(op, err)
	}
	st := r.state()
	var previous []rootPair
	current, err := readPairs(st, r.master)
	if err != nil {
		r.log.Error("replacing the stored root keys, which are damaged", "err", err)
	}
	if current != nil {
		previous = current.Pairs
	} else if !r.started.IsZero() {
		previous = []rootPair{{Access: r.started.Access, Secret: r.started.Secret}}
	}
	pairs, until := []rootPair{{Access: keys.Access, Secret: keys.Secret}}, now.Add(grace)
	for _, p := range previous {
		if grace <= 0 || !p.validAt(now) || len(pairs) > maxPreviousPairs {
			continue
		}
		if p.Until == 0 || p.Until > until.Unix() {
			p.Until = until.Unix()
		}
		pairs = append(pairs, p)
	}
	stored, _ := st.Document(rootCollection.Name, rootDocument)
	if err := r.putPairs(ctx, pairs, stored.Revision); err != nil { // This is the commit point.
		return nil, errs.Wrap(op, err)
	}
	if grace <= 0 {
		if err := r.m.iam.EndSessions(ctx, r.operator.ID); err != nil {
			r.log.Error("failed to revoke the sessions of the previous root keys; they expire within an hour", "err", err)
		}
	}
	r.deleteInitial(ctx)
	r.writeFiles()
	r.control.SyncGateways(ctx)
	r.log.Warn("the root keys were replaced", "access_key", keys.Access, "old_keys_valid_for", grace)
	result := &adminapi.NewKeys{AccessKey: keys.Access, SecretKey: keys.Secret}
	if len(pairs) > 1 {
		result.FormerUntil = new(until.UTC().Truncate(time.Second))
	}
	return result, nil
}

func (r *Root) putPairs(ctx context.Context, pairs []rootPair, revision uint64) error {
	raw, err := json.Marshal(rootPairs{Pairs: pairs})
	if err != nil {
		return errs.As("keys", errs.Internal, err)
	}
	_, err = rootCollection.Put(ctx, r.control, rootDocument, revision, new(r.m.encrypt(rootCollection.Secret, rootDocument, raw)))
	return err
}

// dropExpired deletes the previous root key pairs whose grace period has ended, so that their
// secrets do not remain stored.
func (r *Root) dropExpired(ctx context.Context) {
	pairs, err := r.pairs()
	if err != nil || pairs == nil {
		return
	}
	now := time.Now()
	valid := slices.DeleteFunc(slices.Clone(pairs.Pairs), func(p rootPair) bool { return !p.validAt(now) })
	if len(valid) == len(pairs.Pairs) {
		return
	}
	if err := r.putPairs(ctx, valid, pairs.revision); err != nil && !errs.Is(err, errs.Stale) && ctx.Err() == nil {
		r.log.Warn("failed to remove expired root keys, which no longer work; will retry", "err", err)
	}
}

// rootFiles is the state of syncFiles.
type rootFiles struct {
	revision uint64    // The revision of rootDocument that was written last.
	dirs     []string  // The drives that were in service at the last call.
	retryAt  time.Time // When to repeat a failed write, or zero.
	failure  string    // The last error that was logged.
}

// syncFiles updates the key files on the drives, and adopts keys that an operator has staged there.
func (r *Root) syncFiles(ctx context.Context, f *rootFiles) {
	dirs := r.m.c.Dirs()
	defer r.watchDrives(dirs)

	d, rotated := r.state().Document(rootCollection.Name, rootDocument)
	isRetryDue := !f.retryAt.IsZero() && time.Now().After(f.retryAt)
	if rotated && d.Revision != f.revision || !slices.Equal(dirs, f.dirs) || isRetryDue {
		f.revision = d.Revision
		f.retryAt = time.Time{}
		if !r.writeFiles() {
			f.retryAt = time.Now().Add(rewriteEvery)
		}
	}
	f.dirs = dirs

	err := r.adoptStaged(ctx, dirs)
	if text := errs.Public(err); err != nil && text != f.failure && ctx.Err() == nil {
		r.log.Error("failed to activate the new root keys from `ostraka admin keys replace`; will retry", "err", err)
		f.failure = text
	} else if err == nil && f.failure != "" {
		r.log.Info("the new root keys from `ostraka admin keys replace` are no longer pending: they are now active, unless their file was deleted first")
		f.failure = ""
	}
}

// watchDrives updates r.watched for the drives that are in service.
func (r *Root) watchDrives(dirs []string) {
	var watched []string
	for _, dir := range dirs {
		if _, name, _ := rootkeys.Staged([]string{dir}); name == "" || r.isWatched(dir) {
			watched = append(watched, dir)
		}
	}
	r.watched.Store(&watched)
}

func (r *Root) isWatched(dir string) bool {
	watched := r.watched.Load()
	return watched != nil && slices.Contains(*watched, dir)
}

// discardOutdatedStaged removes the staged keys that a drive had when it entered service, if the drive
// has missed a rotation. They would otherwise revoke the current keys. The drive's key file is the only
// evidence, so call this before the file is overwritten.
//
// Keys that were staged later are kept. Otherwise, a client with stolen root keys could defeat
// `ostraka admin keys replace` by rotating them repeatedly.
func (r *Root) discardOutdatedStaged(dirs []string, current rootkeys.Keys) error {
	if current.Secret == "" { // The stored keys are unreadable, and the staged ones may replace them.
		return nil
	}
	var failed []error
	for _, dir := range dirs {
		staged, name, _ := rootkeys.Staged([]string{dir})
		if name == "" || staged == current || r.isWatched(dir) || !rootkeys.IsOutdated(dir, current) {
			continue
		}
		r.log.Warn("discarding the root keys from `ostraka admin keys replace`, because their drive has missed a rotation; "+
			"if you do not have the current keys, repeat the command while the server runs", "access_key", staged.Access, "file", name)
		failed = append(failed, rootkeys.Taken([]string{dir}))
	}
	return errors.Join(failed...)
}

// writeFiles writes the newest root keys to the drives, and reports whether it has succeeded.
func (r *Root) writeFiles() bool {
	pairs, err := r.pairs()
	if err != nil {
		return false
	}
	dirs := r.m.c.Dirs()
	if pairs == nil {
		return r.writeMissingFiles(dirs)
	}
	if err := r.discardOutdatedStaged(dirs, pairs.newest()); err != nil {
		r.log.Error("failed to discard outdated root keys", "err", err)
	}
	if r.FromSettings() { // This process needs no file, but replaced keys must not stay on a drive.
		_, without, _ := rootkeys.Read(dirs)
		dirs = slices.DeleteFunc(dirs, func(dir string) bool { return slices.Contains(without, dir) })
	}
	err = rootkeys.Follow(dirs, pairs.newest())
	if err != nil {
		r.log.Error("failed to write the root keys to some drives", "err", err)
	}
	return err == nil
}

// writeMissingFiles implements writeFiles before the first rotation, when existing files are
// authoritative. Commands read the keys from a drive in service, which may have been added since the start.
func (r *Root) writeMissingFiles(dirs []string) bool {
	if r.started.IsZero() {
		return true
	}
	err := rootkeys.WriteMissing(dirs, r.started)
	if err != nil {
		r.log.Error("failed to write the root keys to some drives", "err", err)
	}
	return err == nil
}

// adoptStaged makes keys that are staged in a drive directory the root keys. This is how lost keys
// are replaced: a user who can write to the drives already has full access.
func (r *Root) adoptStaged(ctx context.Context, dirs []string) error {
	const op = "keys.adoptStaged"
	keys, _, err := rootkeys.Staged(dirs)
	switch {
	case err != nil || keys.IsZero():
		return err
	case r.FromSettings():
		return errs.E(op, errs.Precondition, "the root keys are set in this server's configuration, which overrides stored keys: change them in the configuration")
	}

	// The command withdraws its keys if it has to wait too long for a leader.
	if err := r.control.Refresh(ctx); err != nil {
		return errs.Wrap(op, err)
	}
	if err := r.discardOutdatedStaged(dirs, r.Current()); err != nil { // Refresh may have revealed a rotation.
		return errs.Wrap(op, err)
	}
	if current, _, err := rootkeys.Staged(dirs); err != nil || current != keys {
		return err
	}
	if _, err := r.Replace(ctx, keys, 0); err != nil {
		return err
	}
	return rootkeys.Taken(dirs)
}
