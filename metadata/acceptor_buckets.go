package metadata

import (
	"context"
	"encoding/binary"

	"github.com/ostraka/ostraka/internal/errs"
)

// NextBucket returns the lowest bucket ID in [first, limit) for which the drive has an object record.
// It returns 0 if there is none.
func (a *Acceptor) NextBucket(ctx context.Context, first, limit uint64) (id uint64, err error) {
	if first >= limit {
		return 0, nil
	}
	lower := bucketKey(KindObject, first)
	err = a.pageRows(nsHead, lower, bucketKey(KindObject, limit), 1, func(key, _ []byte) error {
		id = binary.BigEndian.Uint64(key[len(lower)-8:])
		return ctx.Err()
	})
	return id, errs.Wrap("metadata.NextBucket", err)
}
