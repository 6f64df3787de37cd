package backup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// RecoveryName is the name of the recovery file in a drive directory or metadata location.
const RecoveryName = "ostraka.recovery"

const recoveryTitle = "ostraka-recovery 1\n"

// Recovery is the part of the control plane that is needed to read the drives. Its file consists of a
// title line, numbered fields, and the SHA-256 of those fields:
//
//	1  the state, as reduced by Extract
//	2  repeated: a digest of 16 bytes, followed by the name of its subject
//	3  Partial
type Recovery struct {
	State *cluster.State
	// Partial is true if the file has no credentials. It is then enough for salvage, but not for a restore.
	Partial bool

	digests digests
}

// Encode returns the contents of the recovery file.
func (r *Recovery) Encode() []byte {
	contents := r.contents()
	sum := sha256.Sum256(contents)
	return slices.Concat([]byte(recoveryTitle), contents, sum[:])
}

func (r *Recovery) contents() []byte {
	b := fields.AppendBytes(nil, 1, r.State.Encode())
	for _, subject := range slices.Sorted(maps.Keys(r.digests)) {
		b = fields.AppendString(b, 2, r.digests[subject]+subject)
	}
	return fields.AppendBool(b, 3, r.Partial)
}

// ParseRecovery parses a recovery file.
func ParseRecovery(file []byte) (*Recovery, error) {
	const op = "backup.ParseRecovery"
	rest, ok := bytes.CutPrefix(file, []byte(recoveryTitle))
	if !ok {
		return nil, errs.E(op, errs.Invalid, "it is not a recovery file, or was written by a newer version")
	}
	end := len(rest) - sha256.Size
	if end < 0 || sha256.Sum256(rest[:end]) != [sha256.Size]byte(rest[end:]) {
		return nil, errs.E(op, errs.Invalid, "the recovery file is truncated or damaged")
	}
	r, f := &Recovery{digests: digests{}}, fields.Read(&format, rest[:end])
	for f.Next() {
		switch f.Num {
		case 1:
			s, err := cluster.DecodeState(f.Bytes(maxContents))
			f.FailWith(err)
			r.State = s
		case 2:
			if entry := string(f.Bytes(1 << 10)); len(entry) > digestSize {
				r.digests[entry[digestSize:]] = entry[:digestSize]
			} else {
				f.Fail("a digest in the recovery file is incomplete")
			}
		case 3:
			r.Partial = f.Uint(1) == 1
		default:
			f.Unknown()
		}
	}
	if f.Err() == nil && r.State == nil {
		f.Fail("the recovery file is incomplete")
	}
	return r, f.Err()
}

// ReadRecovery returns the recovery file in a directory, or nil if there is none. Unless of is zero, the
// file must belong to that cluster.
func ReadRecovery(dir string, of disk.ID) (*Recovery, error) {
	path := filepath.Join(dir, RecoveryName)
	r, err := readRecoveryFile(path)
	if r != nil && !of.IsZero() && of != r.State.ClusterID {
		return nil, errs.E("backup.ReadRecovery", errs.Invalid, path+" belongs to another deployment")
	}
	return r, err
}

// readRecoveryFile returns nil if the file does not exist.
func readRecoveryFile(path string) (*Recovery, error) {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	r, err := ParseRecovery(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

// NewerThan reports whether r has a later revision than o, or o is nil.
func (r *Recovery) NewerThan(o *Recovery) bool {
	return o == nil || r.State.Revision().Compare(o.State.Revision()) > 0
}

// Matches reports whether r has the contents that Extract returns for s, apart from credentials.
func (r *Recovery) Matches(s *cluster.State) bool { return Extract(s).fingerprint() == r.fingerprint() }

// OutdatedBy reports whether s has later changes to the contents of r.
func (r *Recovery) OutdatedBy(s *cluster.State) bool {
	other := Extract(s).WithoutCredentials()
	return other.NewerThan(r) && other.fingerprint() != r.WithoutCredentials().fingerprint()
}
