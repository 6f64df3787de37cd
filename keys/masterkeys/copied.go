package masterkeys

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// storedQuery starts a message to Take that asks whether a node has stored some master keys. Their IDs
// follow, each after a space. Only clusters of version 9 send it.
const storedQuery = "ostraka-has-master-keys 1"

// CheckCopied returns an error unless the cluster has every master key of the drive at dir, which is
// out of service. In addition, this node and the given ones must have all keys of the cluster on their
// drives or in their key file.
func (k *Keys) CheckCopied(ctx context.Context, dir string, nodes []disk.ID) error {
	const op = "masterkeys.CheckCopied"
	status, err := k.Status()
	if err != nil {
		return err
	}
	path := filepath.Join(dir, FileName)
	ids, err := loadIDs(path)
	if isReadFailure(err) {
		return unreadableDriveFile(path, err)
	}
	if !includes(status.Keys, ids) {
		return errs.E(op, errs.Precondition, path+" contains a master key that the cluster does not have; "+
			"copy that file to a drive in service and restart the server, or add the key with `ostraka admin keys import`")
	}
	if err := k.checkStored(status.Keys); err != nil {
		return err
	}

	query := []byte(storedQuery)
	for _, id := range status.Keys {
		query = fmt.Append(query, " ", id.String())
	}
	for _, n := range k.otherStorageNodes() {
		if !slices.Contains(nodes, n.ID) {
			continue
		}
		if err := k.c.Give(ctx, n.ID, query); err != nil {
			text := fmt.Sprintf("node %s has not confirmed that it has all master keys: %s", nodeName(n), errs.Public(err))
			return &errs.Error{Op: op, Kind: errs.Precondition, Msg: text, Err: err}
		}
	}
	return nil
}

// answerStoredQuery calls checkStored for the list of IDs that follows storedQuery.
func (k *Keys) answerStoredQuery(list string) error {
	var ids []crypt.KeyID
	for field := range strings.FieldsSeq(list) {
		id, err := crypt.ParseKeyID(field)
		if err != nil {
			return err
		}
		ids = append(ids, id)
	}
	return k.checkStored(ids)
}

// checkStored returns an error unless this process's key file, or each of its drives, has the given keys.
func (k *Keys) checkStored(ids []crypt.KeyID) error {
	const op = "masterkeys.CheckCopied"
	status, err := k.Status()
	switch {
	case err != nil:
		return err
	case !includes(status.Keys, ids):
		return errs.E(op, errs.Precondition, "its list of master keys is out of date")
	case !status.OnDrives:
		return k.CheckFile()
	}

	for _, dir := range k.c.Dirs() {
		if stored, _ := loadIDs(filepath.Join(dir, FileName)); !includes(stored, ids) {
			k.mu.Lock()
			k.onto = nil // The file may have been lost since it was written, so Follow must write it again.
			k.mu.Unlock()
			return errs.E(op, errs.Precondition, "the drive at "+dir+" does not have all master keys yet")
		}
	}
	return nil
}
