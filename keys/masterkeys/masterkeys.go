package masterkeys

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// State is a snapshot of the control plane. *cluster.State implements it.
type State interface {
	Document(collection, key string) (cluster.Document, bool)
	Nodes() []cluster.Node
}

// Control changes the control plane. *cluster.Control implements it.
type Control interface {
	HasLeader() bool
	Refresh(ctx context.Context) error
	PutDocument(ctx context.Context, d cluster.Document) (cluster.Document, error)
}

// Config holds the dependencies of Keys on a storage node.
type Config struct {
	State   func() State
	Control Control
	Node    disk.ID         // zero in a standalone server
	File    string          // --master-key-file; if empty, the keys are stored on the drives
	Dirs    func() []string // returns the directories of the open local drives
	Logger  *slog.Logger
	// Wrapping has the keys that encrypt the master keys on the drives, if any.
	Wrapping config.WrappingKeys
	Supports upgrade.Gate
	// Tell, if set, waits until the reachable peers have applied the committed control plane
	// changes.
	Tell func(ctx context.Context)
	// Give calls Take on another node. It is nil in a standalone server.
	Give func(ctx context.Context, node disk.ID, keys []byte) error
}

// Keys holds the master keys of one process. It is safe for concurrent use.
type Keys struct {
	c    Config
	own  atomic.Pointer[crypt.Keyring] // the keys in Config.File
	read atomic.Pointer[ring]          // cached result of current

	changing chan struct{} // holds a value while this process adds keys

	mu        sync.Mutex // guards the files and the fields below
	reported  bool       // true once the control plane knows whether this process has a key file
	written   uint64     // document revision that was last written to the drives
	onto      []string   // the drives that it was written to
	lastError string     // the last error that was logged
}

type ring struct {
	*crypt.Keyring
	since    time.Time
	revision uint64
	own      *crypt.Keyring
}

// New returns the master keys of a process. Call Open before using them.
func New(c Config) *Keys { return &Keys{c: c, changing: make(chan struct{}, 1)} }

// Ring returns the current master keys. It does no I/O. The error is of kind Unavailable if the keys
// have not been generated yet or one is missing.
func (k *Keys) Ring() (*crypt.Keyring, error) {
	r, err := k.current()
	if err != nil {
		return nil, err
	}
	return r.Keyring, nil
}

// Since returns when the active key was activated by a rotation. It returns the zero time for the
// first key, or if the keys are unavailable.
func (k *Keys) Since() time.Time {
	r, err := k.current()
	if err != nil {
		return time.Time{}
	}
	return r.since
}

func (k *Keys) current() (*ring, error) {
	st, own := k.c.State(), k.own.Load()
	d, ok := st.Document(Collection.Name, name)
	if !ok {
		return nil, errs.E("masterkeys", errs.Unavailable, "the master keys are being generated: try again in a moment")
	}
	if r := k.read.Load(); r != nil && r.revision == d.Revision && r.own == own {
		return r, nil
	}
	is, err := documentOf(st)
	if err != nil {
		return nil, err
	}
	has := own
	if is.Ring != "" {
		has, err = parseStored(is.Ring, k.c.Wrapping)
	}
	if errors.Is(err, ErrWrapped) && own != nil { // A key file replaces a lost wrapping key.
		has = own
		err = nil
	}
	if err == nil {
		has, err = is.from(has)
	}
	if err != nil {
		return nil, err
	}
	r := &ring{has, is.Since, is.revision, own}
	k.read.Store(r)
	return r, nil
}

// Have returns an error unless this process has all the master keys that its copy of the control
// plane lists. It writes nothing and makes no network calls, because the credentials for reaching
// other nodes may themselves be encrypted. The error names the missing key and where it was
// expected.
func (k *Keys) Have() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	is, err := documentOf(k.c.State())
	if err != nil || is == nil {
		return err
	}
	return k.checkKeys(is)
}

// Open loads the keys, and generates them if the cluster has none. An error means that the process
// cannot run, because a key is missing or its key file is damaged. Work that needs an unavailable
// control plane is left to Follow.
func (k *Keys) Open(ctx context.Context) error {
	err := k.follow(ctx)
	switch {
	case isTransient(err):
		k.c.Logger.Debug("cannot update the master keys in the control plane yet; will retry", "err", err)
	case errs.Is(err, errs.Drive):
		// The error is not fatal, because other copies of the keys exist.
		k.c.Logger.Error("failed to update the stored copies of the master keys; will retry", "err", err)
		k.mu.Lock()
		k.lastError = errs.Public(err)
		k.mu.Unlock()
	default:
		return err
	}
	return nil
}

// Follow completes the work that Open had to postpone, and updates the key files on the drives to
// match the control plane. Call it every few seconds.
func (k *Keys) Follow(ctx context.Context) {
	err := k.follow(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	if text := errs.Public(err); err != nil && text != k.lastError && !isTransient(err) && ctx.Err() == nil {
		k.c.Logger.Error("failed to update the stored copies of the master keys; will retry", "err", err)
		k.lastError = text
	} else if err == nil && k.lastError != "" {
		k.c.Logger.Info("the stored copies of the master keys are up to date again")
		k.lastError = ""
	}
}

// transientError wraps a transient error.
type transientError struct{ error }

func (w transientError) Unwrap() error { return w.error }

func isTransient(err error) bool { _, is := err.(transientError); return is } // A transientError is never wrapped.

func (k *Keys) follow(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	is, err := documentOf(k.c.State())
	if err == nil && is == nil {
		is, err = k.createDocument(ctx)
	}
	if err != nil || is == nil {
		return err
	}
	dirs := k.c.Dirs()
	follows := func() bool { return is.revision == k.written && slices.Equal(dirs, k.onto) }
	if !follows() {
		if err := k.checkFileIsApart(dirs); err != nil {
			return err
		}
		// Recover keys from the drives before their files can be removed.
		all, err := k.recoverFromDrives(ctx, is, dirs)
		if err != nil {
			if lacks := k.checkKeys(is); lacks != nil {
				return lacks
			}
			return err
		}
		is = all
	}
	if err := k.checkKeys(is); err != nil {
		return err
	}
	if is, err = k.recordKeyFile(ctx, is); err != nil || follows() {
		return err
	}
	return k.syncDriveFiles(is, dirs)
}

// createDocument creates the document, and generates the keys if none exist. It returns nil if the
// document cannot be created yet. The caller must hold mu.
func (k *Keys) createDocument(ctx context.Context) (*document, error) {
	if !k.c.Control.HasLeader() {
		return nil, nil
	}
	if err := k.c.Control.Refresh(ctx); err != nil {
		return nil, transientError{err}
	}
	if is, err := documentOf(k.c.State()); is != nil || err != nil {
		return is, err
	}
	ring, made, err := k.initialKeys()
	if err != nil {
		return nil, err
	}
	is := document{Use: ring.InUse(), Keys: ring.IDs(), Ring: k.initialText(ring)}
	err = k.put(ctx, &is)
	if err == nil {
		k.c.Logger.Info("initialized the master key", "id", is.Use, "file", k.c.File, "wrapped", isWrapped(is.Ring))
		return &is, nil
	}
	if !errs.Is(err, errs.Stale) {
		return nil, transientError{err}
	}
	// Another node created the document first.
	if err := k.c.Control.Refresh(ctx); err != nil {
		return nil, transientError{err}
	}
	theirs, err := documentOf(k.c.State())
	if made && theirs != nil && !slices.Contains(theirs.Keys, ring.InUse()) {
		k.own.Store(nil)
		err = removeIfUnchanged(k.c.File, ring)
	}
	return theirs, err
}

// initialText returns the key material for a new document. It is wrapped if the process has a wrapping
// key, unless the drives already have keys in plaintext: their owner may not have kept that key.
func (k *Keys) initialText(ring *crypt.Keyring) string {
	if k.c.File != "" {
		return ""
	}
	key, err := crypt.KeyOf([]byte(k.c.Wrapping.Current))
	plain, _ := readDrives(k.c.Dirs(), config.WrappingKeys{})
	if err != nil || plain != nil || !k.c.Supports.Supports(upgrade.WrappedMasterKeys) {
		return string(ring.Encode())
	}
	return wrap(ring, key)
}

// initialKeys returns the initial keys for a cluster without a document, and whether it created a
// key file for them.
func (k *Keys) initialKeys() (ring *crypt.Keyring, made bool, err error) {
	if err := k.checkFileIsApart(k.c.Dirs()); err != nil {
		return nil, false, err
	}
	if k.c.File != "" {
		if info, err := os.Stat(k.c.File); err == nil && info.Mode().IsRegular() && info.Size() == 0 { // See makeFile.
			return nil, false, errs.E("masterkeys", errs.Invalid, k.c.File+" (--master-key-file) is empty. "+
				"If an interrupted first start has left it, delete the file and start again. Otherwise, restore it from a copy")
		}
		if ring, err = load(k.c.File); ring != nil || err != nil {
			k.own.Store(ring)
			return ring, false, err
		}
	}
	if ring, err = readDrives(k.c.Dirs(), k.c.Wrapping); err != nil {
		return nil, false, err
	}
	if ring == nil {
		ring = crypt.NewKeyring(crypt.NewKey())
	}
	if k.c.File == "" {
		return ring, false, nil
	}
	switch err = makeFile(k.c.File, ring, os.Link); {
	case errors.Is(err, os.ErrExist): // Another process that shares the file created it first.
		ring, err = load(k.c.File)
	case err == nil:
		made = true
	}
	k.own.Store(ring)
	return ring, made, err
}

// checkKeys checks that this process has all keys that the document lists. The caller must hold mu.
func (k *Keys) checkKeys(is *document) error {
	switch {
	case k.c.File == "" && is.Ring == "":
		return missing(is.Use, "the master keys are not stored on the drives: set --master-key-file to the file that contains them")
	case k.c.File == "" && isWrapped(is.Ring):
		_, err := parseStored(is.Ring, k.c.Wrapping)
		return err
	case k.c.File == "", is.Ring != "" && k.reported:
		// The keys are on the drives, or were moved back there.
		return nil
	}
	if _, lacks := is.lacks(k.own.Load()); !lacks {
		return nil
	}
	ring, err := load(k.c.File)
	if err != nil {
		return err
	}
	if id, lacks := is.lacks(ring); lacks {
		text := k.c.File + " (--master-key-file) does not contain all master keys"
		if ring == nil {
			text = k.c.File + " (--master-key-file) does not exist, but the cluster already has master keys"
		}
		how := "copy it from another node or from the output of `ostraka admin keys export`, " +
			"or extract it from a backup with `ostraka admin keys export --from-backup BACKUP --file " + k.c.File + "`"
		if is.Ring != "" && !isWrapped(is.Ring) {
			how = "copy " + FileName + " from a drive directory to that path"
		}
		return missing(id, text+": "+how)
	}
	k.own.Store(ring)
	return nil
}

// recordKeyFile records in the control plane whether this process has a key file. Once all storage
// nodes have one, it removes the key material from the control plane. The caller must hold mu.
func (k *Keys) recordKeyFile(ctx context.Context, is *document) (*document, error) {
	if is.Ring == "" {
		k.reported = true
		return is, nil
	}
	next := *is
	if !k.reported {
		next.Apart = slices.DeleteFunc(slices.Clone(is.Apart), func(id disk.ID) bool { return id == k.c.Node })
		if k.c.File != "" {
			next.Apart = append(next.Apart, k.c.Node)
		}
	}
	if k.c.File != "" && k.allHaveKeyFiles(next.Apart) {
		ring, err := load(k.c.File) // The file may have changed since startup.
		if err != nil {
			return nil, err
		}
		if id, lacks := is.lacks(ring); lacks {
			return nil, missing(id, k.c.File+" no longer contains all master keys, so the copies on the drives are kept")
		}
		next.Ring, next.Apart = "", nil // Storing this is the commit point of the move.
	}
	if next.Ring == is.Ring && len(next.Apart) == len(is.Apart) {
		k.reported = true
		return is, nil
	}
	if !k.c.Control.HasLeader() {
		return is, nil
	}
	if err := k.put(ctx, &next); err != nil {
		return nil, transientError{err}
	}
	k.reported = true
	if next.Ring == "" {
		k.c.Logger.Warn(
			"the master keys are no longer stored on the drives; rotate them, because the deleted copies might still be recoverable from the disks",
			"file",
			k.c.File,
			"remedy",
			"ostraka admin keys rotate --master",
		)
	}
	return &next, nil
}

// recoverFromDrives adds keys that are on a drive but missing from the control plane, as after a
// restore from a backup. Objects may depend on these keys. The caller must hold mu.
func (k *Keys) recoverFromDrives(ctx context.Context, is *document, dirs []string) (*document, error) {
	if is.Ring == "" {
		return is, nil
	}
	found, _ := readDrives(dirs, k.c.Wrapping) // writeDriveFile keeps the files that this read misses.
	ring, err := parseStored(is.Ring, k.c.Wrapping)
	if errors.Is(err, ErrWrapped) { // checkKeys reports this, unless a key file has the keys.
		return is, nil
	}
	if found == nil || err != nil {
		return is, err
	}
	all, err := ring.Merge(found)
	if err != nil || len(all.IDs()) == len(ring.IDs()) {
		return is, err
	}
	if !k.c.Control.HasLeader() { // Leave the files unchanged until there is a leader.
		return nil, transientError{errs.E("masterkeys", errs.Unavailable, "a drive has master keys that are missing from the control plane; they cannot be added until the control plane has a leader")}
	}
	next, err := is.with(all, k.c.Wrapping)
	if err != nil {
		return nil, err
	}
	if err := k.put(ctx, &next); err != nil {
		return nil, transientError{err}
	}
	k.c.Logger.Warn("some master keys were missing from the control plane; recovered them from a drive", "keys", len(all.IDs())-len(ring.IDs()))
	return &next, nil
}

// allHaveKeyFiles reports whether this node and all other storage nodes have a key file.
func (k *Keys) allHaveKeyFiles(apart []disk.ID) bool {
	for _, n := range k.c.State().Nodes() {
		if n.Roles&cluster.RoleStorage != 0 && !slices.Contains(apart, n.ID) {
			return false
		}
	}
	return slices.Contains(apart, k.c.Node)
}

// put stores the document, provided that its revision has not changed since it was read.
func (k *Keys) put(ctx context.Context, is *document) (err error) {
	is.revision, err = Collection.Put(ctx, k.c.Control, name, is.revision, is)
	return err
}
