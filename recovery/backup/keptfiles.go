package backup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/keys/namedkeys"
)

// keptPrefix starts the name of a recovery file that has keys which the control plane has lost.
const keptPrefix = RecoveryName + ".kept-"

// HasKeysMissingFrom reports whether r has material of a named key that other may not have. Named keys
// are never deleted, so that happens only if the control plane has lost changes.
func (r *Recovery) HasKeysMissingFrom(other *Recovery) bool {
	for d := range r.State.Documents(namedkeys.Collection.Name) {
		live, ok := other.State.Document(d.Collection, d.Key)
		if !ok || !bytes.Equal(live.Value, d.Value) && !namedkeys.Succeeds(live.Value, d.Value) {
			return true
		}
	}
	return false
}

// Keep stores r without credentials in a directory, under a name that no other contents get. It returns
// the path.
func (r *Recovery) Keep(dir string) (string, error) {
	contents := r.WithoutCredentials().Encode()
	sum := sha256.Sum256(contents)
	path := filepath.Join(dir, fmt.Sprintf("%s%x", keptPrefix, sum[:8]))
	return path, vfsx.StorePrivate(path, string(contents))
}

// ReadAllRecoveries returns the recovery file in a directory, and those that Keep has stored there. After
// an error, it returns the readable ones.
func ReadAllRecoveries(dir string) (files []*Recovery, err error) {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		name := entry.Name()
		isKept := strings.HasPrefix(name, keptPrefix) && !strings.Contains(name[len(keptPrefix):], ".")
		if name != RecoveryName && !isKept {
			continue
		}
		file, readErr := readRecoveryFile(filepath.Join(dir, name))
		if file != nil {
			files = append(files, file)
		}
		err = errors.Join(err, readErr)
	}
	return files, err
}
