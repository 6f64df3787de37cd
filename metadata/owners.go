package metadata

import (
	"context"
	"errors"

	"github.com/ostraka/ostraka/erasure"
)

// FindOwners returns the address of the record in kv that references each of the given data IDs. It
// omits the IDs that no record references. It reads all records.
func FindOwners(ctx context.Context, kv KV, ids map[erasure.DataID]bool) (map[erasure.DataID]Address, error) {
	it, err := kv.NewIter([]byte{nsHead}, []byte{nsVersion + 1})
	if err != nil {
		return nil, err
	}
	owners := map[erasure.DataID]Address{}
	for ok := it.First(); ok && err == nil && ctx.Err() == nil; ok = it.Next() {
		value := it.Value()
		if it.Err() != nil {
			break
		}
		var found []erasure.DataID
		err = eachStoredReference(it.Key(), value, func(d DeadData) {
			if ids[d.Data.ID] {
				found = append(found, d.Data.ID)
			}
		})
		if err != nil || found == nil {
			continue
		}

		var addr Address
		addr, _, err = cutAddress(it.Key()[1:])
		for _, id := range found {
			if _, known := owners[id]; !known { // An object precedes the upload that it came from.
				owners[id] = addr
			}
		}
	}
	return owners, errors.Join(err, it.Close(), ctx.Err())
}

// eachStoredReference calls f for the data that a head row or a version row references.
func eachStoredReference(key, value []byte, f func(DeadData)) error {
	if key[0] == nsVersion {
		v, err := decodeVersion(key, value)
		if err == nil {
			eachReference(&v, f)
		}
		return err
	}

	row, err := decodeRow(key, value)
	if err != nil {
		return err
	}
	eachReference(row.State.Current, f)
	if row.Undo != nil && row.Undo.Row != nil { // The previous state may be the committed one.
		eachReference(row.Undo.Row.State.Current, f)
	}
	return nil
}
