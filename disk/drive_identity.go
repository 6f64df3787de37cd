package disk

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// File and directory names within a drive.
const (
	identityFile = IdentityFile
	identityCopy = "ostraka.json.bak"
	lockFile     = "lock"
	metaDir      = "meta"
	shardsDir    = "shards"
)

// IdentityFile is the name of the identity file in every drive's directory.
const IdentityFile = "ostraka.json"

// NodeFile is the file in which package node records the node that owns a drive. It may be written
// before the identity, so a directory that contains nothing else is Empty.
const NodeFile = "ostraka-node.json"

// FormatVersion is the drive format version that this build writes, and the newest that it can
// read.
const FormatVersion = 1

// maxIdentity is the maximum size of the identity file in bytes.
const maxIdentity = 1 << 20

// ID is a random 16-byte identifier of a cluster or a drive, printed as 32 hex digits.
type ID [16]byte

// NewID returns a random ID.
func NewID() ID {
	var id ID
	rand.Read(id[:]) // never fails
	return id
}

// IsZero reports whether id is unset.
func (id ID) IsZero() bool { return id == ID{} }

// String returns the 32 hex digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(b []byte) error {
	if len(b) != 2*len(id) {
		return fmt.Errorf("an ID must have %d hexadecimal digits, but has %d characters", 2*len(id), len(b))
	}
	_, err := hex.Decode(id[:], b)
	return err
}

// Founder is one of the drives that a cluster was originally created with.
type Founder struct {
	Num   uint16 `json:"num"`
	Drive ID     `json:"drive"`
	Path  string `json:"path,omitempty"` // path at cluster creation; informational only
}

// Features lists the feature flags of a drive's format. A build rejects a drive with an unknown
// mandatory feature and ignores unknown optional ones.
type Features struct {
	Mandatory []string `json:"mandatory,omitempty"`
	Optional  []string `json:"optional,omitempty"`
}

// Identity identifies a drive. It is stored twice, in ostraka.json and ostraka.json.bak. Each copy
// ends with a checksum of all preceding bytes:
//
//	{
//	 "identity": {"cluster": "…", "drive": "…", "num": 3, "format": 1, …},
//	 "sha256": "64 hex digits over everything up to the quote before them"
//	}
//
// Each copy is replaced atomically (temporary file, sync, rename, directory sync), the backup
// first, so at least one valid copy always exists. The valid copy with the higher revision wins.
type Identity struct {
	Cluster ID     `json:"cluster"`
	Drive   ID     `json:"drive"`
	Num     uint16 `json:"num"`
	// Format is the drive format version that the drive was written in. OldestReader is the lowest
	// format version that a build must support to read the drive.
	Format       uint32   `json:"format"`
	OldestReader uint32   `json:"oldestReader"`
	Features     Features `json:"features"`
	// Forming is true while the drive is being initialized. It stays true until the drive's new
	// cluster has its first state, or until the drive has been added to an existing cluster. Such a
	// drive holds no committed data, and interrupted formatting can be resumed.
	Forming  bool      `json:"forming"`
	Founders []Founder `json:"founders"`
	Created  time.Time `json:"created"`
	// Retired is the reason why the drive must not be used under this ID. It is empty if the drive is
	// not retired. Retirement is permanent, unless Recheck is set.
	Retired string `json:"retired,omitempty"`
	// Released is ReleaseStarted or ReleaseFinished for a drained drive whose secrets are erased.
	// Retired is then set too.
	Released string `json:"released,omitempty"`
	// Recheck is set if the drive was retired because of a damaged database. See Reinstate.
	Recheck *Recheck `json:"recheck,omitempty"`
	// Damage describes the damaged records in the database of a drive that has stayed in service.
	Damage string `json:"damage,omitempty"`
	// Successor is the ID that the drive gets if it is rebuilt in place. See Rebuild.
	Successor ID `json:"successor,omitzero"`
	// Rebuilds lists when the disk recently got a new database.
	Rebuilds []time.Time `json:"rebuilds,omitempty"`
	// OldDatabases lists the databases that are kept from before, relative to the directory that
	// contains the current one.
	OldDatabases []string `json:"oldDatabases,omitempty"`
	// Repair is set while `ostraka repair` writes a new database. Retired is then set too.
	Repair *Repair `json:"repair,omitempty"`
	// Hold, if not nil, keeps the drive out of service until an operator releases it.
	Hold     *Hold  `json:"hold,omitempty"`
	Revision uint64 `json:"revision"`
	// MetadataDir is the metadata directory in which the drive's database was last opened, if any.
	// Format creates the drive's metadata location there. Afterwards, it is used only in messages.
	MetadataDir string `json:"metadataDir,omitempty"`
	// Generation is zero if the drive has never had a metadata location.
	Generation Generation `json:"generation,omitzero"`
}

// Hold is an operator's quarantine of a drive. It is part of the identity, so it survives restarts
// and moves with the drive.
type Hold struct {
	Why string    `json:"why"`
	At  time.Time `json:"at"`
}

var errChecksum = errors.New("checksum mismatch in the identity file")

const (
	identityHead = "{\n \"identity\": "
	identityMid  = ",\n \"sha256\": \""
	identityTail = "\"\n}\n"
)

// encode returns the content of one copy.
func (id *Identity) encode() ([]byte, error) {
	body, err := json.Marshal(id)
	if err != nil {
		return nil, err
	}
	b := append([]byte(identityHead), body...)
	b = append(b, identityMid...)
	sum := sha256.Sum256(b)
	b = hex.AppendEncode(b, sum[:])
	return append(b, identityTail...), nil
}

// decodeIdentity parses one copy of the identity. It returns an error if any byte of the copy has
// been altered.
func decodeIdentity(b []byte) (*Identity, error) {
	n := len(b) - len(identityTail) - 2*sha256.Size
	if n < len(identityHead)+len(identityMid) || string(b[len(b)-len(identityTail):]) != identityTail ||
		!bytes.HasPrefix(b, []byte(identityHead)) || !bytes.HasSuffix(b[:n], []byte(identityMid)) {
		return nil, errors.New("the identity file is invalid or truncated")
	}
	sum := sha256.Sum256(b[:n])
	if hex.EncodeToString(sum[:]) != string(b[n:len(b)-len(identityTail)]) {
		return nil, errChecksum
	}
	id := new(Identity)
	// Unknown fields from newer builds are ignored. OldestReader and Features determine whether
	// that is safe.
	if err := json.Unmarshal(b[len(identityHead):n-len(identityMid)], id); err != nil {
		return nil, err
	}
	if id.Cluster.IsZero() || id.Drive.IsZero() || id.Format == 0 {
		return nil, errors.New("the drive's identity file is missing the cluster ID, drive ID or format version")
	}
	return id, nil
}

// supported returns an error if this build cannot use a drive with this identity.
func (id *Identity) supported(path string) error {
	if id.OldestReader > FormatVersion {
		return &StatusError{Path: path, Status: TooNew, Identity: id,
			Detail: fmt.Sprintf("has drive format %d and needs a build that supports at least format %d, but this build supports only formats up to %d: run a newer ostraka",
				id.Format, id.OldestReader, FormatVersion)}
	}
	if unknown := slices.DeleteFunc(id.otherFeatures(), func(f string) bool { return f == featurePacks || f == featureAdoptShards }); len(unknown) > 0 {
		return &StatusError{Path: path, Status: TooNew, Identity: id,
			Detail: fmt.Sprintf("uses features that this build does not support (%s): run a newer ostraka",
				strings.Join(unknown, ", "))}
	}
	return nil
}

// Status describes the state of a drive directory, as found by Inspect or Open.
type Status uint8

const (
	Missing    Status = iota + 1 // the directory does not exist
	Empty                        // a directory that may be formatted
	Identified                   // an Ostraka drive that this build can read
	Occupied                     // a directory with files, but no identity
	Damaged                      // both copies of the identity are damaged
	TooNew                       // a drive of a newer format
	Unreadable                   // the directory or its identity cannot be read
	Foreign                      // a drive of a different cluster
	WrongDrive                   // a different drive of the expected cluster
	InUse                        // this or another process has the drive open
	Retired                      // the drive lost or corrupted records and cannot return under its ID
	Corrupt                      // the metadata database is corrupt or missing
	Held                         // an operator has quarantined the drive
	Replaced                     // the cluster has permanently replaced the drive
	Mismatched                   // the drive and its metadata location have different generations
)

var statusNames = map[Status]string{Missing: "missing", Empty: "empty", Identified: "identified", Occupied: "occupied",
	Damaged: "identity damaged", TooNew: "newer format", Unreadable: "unreadable", Foreign: "foreign cluster",
	WrongDrive: "other drive", InUse: "in use", Retired: "retired", Corrupt: "record store corrupt",
	Held: "quarantined", Replaced: "replaced", Mismatched: "metadata mismatch"}

// String returns a human-readable name for the status.
func (s Status) String() string { return statusNames[s] }

// StatusError explains why a directory cannot be used as the expected drive. Its kind is
// errs.Corrupt for Damaged, Retired and Corrupt, and errs.Drive otherwise.
type StatusError struct {
	Path     string
	Status   Status
	Detail   string    // completes the sentence "drive <path> …"
	Identity *Identity // the identity that was found, if any
	Err      error
}

// Error returns a sentence for the operator.
func (e *StatusError) Error() string {
	s := "drive " + e.Path + " " + e.Detail
	if e.Err != nil {
		s += ": " + strings.ReplaceAll(e.Err.Error(), "\n", "; ") // Joined errors have a line each.
	}
	return s
}

// Unwrap returns an error that carries the errs kind, followed by the cause, if any.
func (e *StatusError) Unwrap() []error {
	k := errs.Drive
	if e.Status == Damaged || e.Status == Retired || e.Status == Corrupt {
		k = errs.Corrupt
	}
	list := []error{errs.E("disk.Open", k, e.Status.String())}
	if e.Err != nil {
		list = append(list, e.Err)
	}
	return list
}

// StatusOf returns the status that err carries, or 0.
func StatusOf(err error) Status {
	var e *StatusError
	if errors.As(err, &e) {
		return e.Status
	}
	return 0
}

// Inspection is the result of Inspect.
type Inspection struct {
	Path     string
	Status   Status
	Identity *Identity // set for Identified and TooNew
	// Warning is set if one copy of the identity is damaged or outdated and the other was used.
	Warning string
	// Err is set for every status except Empty and Identified.
	Err error
}

// Inspect examines the directory at path without modifying it.
func Inspect(fsys vfs.FS, path string) Inspection {
	fsys = vfsx.Insist(fsys)
	in := Inspection{Path: path}
	fail := func(s Status, detail string, err error) Inspection {
		in.Status = s
		in.Err = &StatusError{Path: path, Status: s, Detail: detail, Err: err}
		return in
	}
	fi, err := fsys.Stat(path)
	switch {
	case vfsx.IsNotExist(err):
		return fail(Missing, "does not exist: mount the disk, or create an empty directory for a new drive", nil)
	case err != nil:
		return fail(Unreadable, "cannot be read", err)
	case !fi.IsDir():
		return fail(Occupied, "is not a directory", nil)
	}
	main, mainErr := readIdentity(fsys, fsys.PathJoin(path, identityFile))
	back, backErr := readIdentity(fsys, fsys.PathJoin(path, identityCopy))
	best := main
	if best == nil || back != nil && back.Revision > best.Revision {
		best = back
	}
	if best == nil {
		return inspectUnidentified(fsys, in, fail, mainErr, backErr)
	}
	switch {
	case mainErr != nil:
		in.Warning = fmt.Sprintf("drive %s: identity file %s is damaged (%v); using its backup copy", path, identityFile, mainErr)
	case backErr != nil:
		in.Warning = fmt.Sprintf("drive %s: identity copy %s is damaged (%v)", path, identityCopy, backErr)
	case main.Revision != back.Revision:
		in.Warning = fmt.Sprintf("drive %s: the two identity files have different revisions (%d and %d); using the newer one", path, main.Revision, back.Revision)
	}
	in.Identity = best
	if err := best.supported(path); err != nil {
		in.Status, in.Err = TooNew, err
		return in
	}
	in.Status = Identified
	return in
}

func inspectUnidentified(fsys vfs.FS, in Inspection, fail func(Status, string, error) Inspection, mainErr, backErr error) Inspection {
	if !vfsx.IsNotExist(mainErr) || !vfsx.IsNotExist(backErr) {
		for _, err := range []error{mainErr, backErr} {
			if errors.Is(err, fs.ErrPermission) {
				return fail(Unreadable, "cannot be read by the server's user: make that user its owner, with chown -R", err)
			}
		}
		if errs.KindOf(mainErr) == errs.Drive || errs.KindOf(backErr) == errs.Drive || vfsx.Exhausted(mainErr) || vfsx.Exhausted(backErr) {
			return fail(Unreadable, "has an unreadable identity file", errors.Join(mainErr, backErr))
		}
		return fail(Damaged, "has two damaged identity files: restore "+identityFile+" from a backup, or else replace the drive",
			fmt.Errorf("%s: %v; %s: %v", identityFile, mainErr, identityCopy, backErr))
	}
	names, err := fsys.List(in.Path)
	if err != nil {
		return fail(Unreadable, "cannot be listed", err)
	}
	for _, name := range names {
		if !mayPrecedeIdentity(name) {
			return fail(Occupied, fmt.Sprintf("is not empty (it contains %q) and is not an Ostraka drive, so it was not formatted; use an empty directory", name), nil)
		}
	}
	in.Status = Empty
	return in
}

// mayPrecedeIdentity reports whether a directory still counts as empty if it contains an entry with
// this name. Such entries come from mkfs, from a Format call that crashed before its first rename,
// from a node that is about to claim the drive, or from other software (IsIncidentalEntry).
func mayPrecedeIdentity(name string) bool {
	switch name {
	case "lost+found", lockFile, identityFile + vfsx.TempSuffix, identityCopy + vfsx.TempSuffix, NodeFile, NodeFile + vfsx.TempSuffix:
		return true
	}
	return IsIncidentalEntry(name)
}

func readIdentity(fsys vfs.FS, name string) (*Identity, error) {
	b, err := vfsx.ReadFile(fsys, name, maxIdentity)
	if err != nil {
		return nil, err
	}
	return decodeIdentity(b)
}

// writeIdentity replaces both copies, the backup first.
func writeIdentity(fsys vfs.FS, path string, id *Identity) error {
	b, err := id.encode()
	if err != nil {
		return err
	}
	if err := vfsx.ReplaceFile(fsys, fsys.PathJoin(path, identityCopy), b); err != nil {
		return err
	}
	return vfsx.ReplaceFile(fsys, fsys.PathJoin(path, identityFile), b)
}

// Format turns an empty directory into a drive by writing its identity, with Identity.Forming set.
// Open then creates the remaining files, and MarkFormed completes the process. Format rejects a
// directory that is not empty. To resume an interrupted Format, call Format or Open with the same
// identity. If id.MetadataDir is set, Format first creates the drive's metadata location there.
func Format(fsys vfs.FS, path string, id Identity) error {
	in := Inspect(fsys, path)
	if in.Status == Identified && in.Identity.Forming && in.Identity.Drive == id.Drive && in.Identity.Cluster == id.Cluster {
		return nil
	}
	if in.Status == Identified {
		return &StatusError{Path: path, Status: Occupied, Identity: in.Identity,
			Detail: fmt.Sprintf("is already drive %d of cluster %s, so it was not formatted", in.Identity.Num, in.Identity.Cluster)}
	}
	if in.Status != Empty {
		return in.Err
	}
	if id.Cluster.IsZero() || id.Drive.IsZero() {
		return errs.E("disk.Format", errs.Invalid, "formatting a drive requires a cluster ID and a drive ID")
	}
	id.Format, id.OldestReader, id.Forming, id.Retired, id.Revision = FormatVersion, 1, true, "", 1
	lock, err := lockDrive(fsys, path)
	if err != nil {
		return err
	}
	if id.MetadataDir != "" {
		id.setMetadataDir(id.MetadataDir)
		_, err = createLocation(fsys, &id)
	}
	if err == nil {
		err = writeIdentity(fsys, path, &id)
	}
	if err := errors.Join(err, lock.Close()); err != nil {
		return &StatusError{Path: path, Status: Unreadable, Detail: "cannot be formatted", Err: err}
	}
	return nil
}

// MayFormat checks that the empty directory at path is writable by creating and removing a file.
// This lets the caller detect an unwritable directory before formatting any other. Errors are of
// type *StatusError.
func MayFormat(fsys vfs.FS, path string) error {
	// Use a name that Inspect accepts in an empty directory, in case a crash leaves the file
	// behind.
	name := fsys.PathJoin(path, identityFile+vfsx.TempSuffix)
	err := vfsx.WriteFile(fsys, name, []byte("?"))
	if !vfsx.IsNotExist(err) {
		if gone := fsys.Remove(name); err == nil {
			err = gone
		}
	}
	if err != nil {
		return &StatusError{Path: path, Status: Unreadable, Detail: "is not writable", Err: err}
	}
	return nil
}

// SetHold records an operator's quarantine (a hold) in the identity of the drive at path. A nil
// *Hold releases the quarantine. The drive must have the given ID and must not be open in any
// process. Errors are of type *StatusError.
func SetHold(fsys vfs.FS, path string, drive ID, hold *Hold) error {
	lock, err := lockDrive(fsys, path)
	if err != nil {
		return err
	}
	return errors.Join(setHold(fsys, path, drive, hold), lock.Close())
}

func setHold(fsys vfs.FS, path string, drive ID, hold *Hold) error {
	in := Inspect(fsys, path)
	switch {
	case in.Status == Empty:
		return &StatusError{Path: path, Status: Empty, Detail: "is empty, but should contain a formatted drive; check that its disk is mounted"}
	case in.Err != nil:
		return in.Err
	case in.Identity.Drive != drive:
		return &StatusError{Path: path, Status: WrongDrive, Identity: in.Identity, Detail: fmt.Sprintf("is not drive %s", drive)}
	case hold == nil && in.Identity.Hold == nil:
		return nil
	}
	id := *in.Identity
	id.Hold = hold
	id.Revision++
	if err := writeIdentity(fsys, path, &id); err != nil {
		return &StatusError{Path: path, Status: Unreadable, Identity: in.Identity, Detail: "is not writable", Err: err}
	}
	return nil
}
