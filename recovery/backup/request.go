package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// requestName is the file name of a staged restore that is more than a backup.
const requestName = "control-plane.restore"

// Request is a restore of the control plane that the server performs at its next start.
type Request struct {
	Backup  *Backup     // nil to restore from recovery files alone
	Files   []*Recovery // from the drives of other nodes
	Replace bool        // An existing control plane is replaced.
	// AcceptRisks skips CheckRisks.
	AcceptRisks bool
}

// storedRequest is the JSON encoding of a Request.
type storedRequest struct {
	Backup  []byte   `json:"backup"`
	Files   [][]byte `json:"files"`
	Replace bool     `json:"replace"`

	AcceptRisks bool `json:"accept_upgrade_risks,omitempty"`
}

// Check returns an error unless the request can be used for drives of the given cluster.
func (q *Request) Check(cluster disk.ID) error {
	const op = "backup.Request"
	if b := q.Backup; b != nil && b.State.ClusterID != cluster {
		return errs.E(op, errs.Invalid, fmt.Sprintf("this is a backup of cluster %s, but the drives belong to cluster %s", disk.ID(b.State.ClusterID), cluster))
	}
	for _, r := range q.Files {
		if of := disk.ID(r.State.ClusterID); of != cluster {
			return errs.E(op, errs.Invalid, fmt.Sprintf("a recovery file belongs to cluster %s, but the drives belong to cluster %s", of, cluster))
		}
		if r.Partial {
			return errs.E(op, errs.Invalid, "a recovery file is from a drive that uses --metadata-dir: use the file in that drive's metadata directory")
		}
	}
	return nil
}

// CheckRisks applies the function CheckRisks to the request, unless it accepts the risks. local holds
// the recovery files of the drives, and replaced their control plane or nil.
func (q *Request) CheckRisks(local []*Recovery, replaced *cluster.State) error {
	if q.AcceptRisks {
		return nil
	}
	var saved *cluster.State
	if q.Backup != nil {
		saved = q.Backup.State
	}
	return CheckRisks(time.Now(), slices.Concat(q.Files, local), saved, replaced)
}

// Stage writes the request to a drive directory, in place of an earlier one.
func (q *Request) Stage(dir string) error {
	if err := Taken([]string{dir}); err != nil {
		return &errs.Error{Op: "backup.Stage", Kind: errs.Invalid, Msg: "failed to write to " + dir, Err: err}
	}
	stored := storedRequest{Replace: q.Replace, AcceptRisks: q.AcceptRisks}
	if q.Backup != nil {
		if len(q.Files) == 0 && !q.Replace && !q.AcceptRisks {
			return WriteStaged(dir, q.Backup)
		}
		stored.Backup = q.Backup.Encode()
	}
	for _, r := range q.Files {
		stored.Files = append(stored.Files, r.Encode())
	}
	raw, _ := json.Marshal(stored) // The type always marshals.
	if err := vfsx.StorePrivate(filepath.Join(dir, requestName), string(raw)); err != nil {
		return &errs.Error{Op: "backup.Stage", Kind: errs.Invalid, Msg: "failed to write to " + dir, Err: err}
	}
	return nil
}

// Staged returns the request that is staged in one of the directories and the path of its file, or nil.
func Staged(dirs []string) (q *Request, path string, err error) {
	for _, dir := range dirs {
		path = filepath.Join(dir, requestName)
		if q, err = readRequest(path); err == nil {
			return q, path, nil
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, path, &errs.Error{Op: "backup.Staged", Kind: errs.Invalid, Msg: "cannot read " + path + "; stage the restore again", Err: err}
		}
	}
	b, path, err := ReadStaged(dirs)
	if b == nil {
		return nil, path, err
	}
	return &Request{Backup: b}, path, nil
}

func readRequest(path string) (*Request, error) {
	var stored storedRequest
	raw, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(raw, &stored)
	}
	q := &Request{Replace: stored.Replace, AcceptRisks: stored.AcceptRisks, Files: make([]*Recovery, len(stored.Files))}
	if err == nil && stored.Backup != nil {
		q.Backup, err = Parse(stored.Backup)
	}
	for i := 0; err == nil && i < len(q.Files); i++ {
		q.Files[i], err = ParseRecovery(stored.Files[i])
	}
	return q, err
}
