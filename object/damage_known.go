package object

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"

	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
)

// The drives of a key's partition store its known damage as repair rows. A read, scrub or check
// that finds damage adds a row that lists all members, and the row stays until the data is repaired,
// deleted or written off.

// EachRepair calls f for a drive's repair rows of one kind, from the given key on, until f returns
// false. It reads pageSize rows at a time.
func EachRepair(
	ctx context.Context, d node.Drive, kind metadata.RegisterKind, bucket uint64, key []byte, pageSize int,
	f func(*metadata.RepairRow) bool,
) error {
	after := metadata.Address{Kind: kind, Bucket: bucket, Key: key} // No upload has the ID zero.
	if last := len(key) - 1; kind == metadata.KindObject && last >= 0 {
		// The listing excludes its starting point, so start at the greatest key below key.
		if after.Key = key[:last]; key[last] > 0 {
			after.Key = slices.Concat(key[:last], []byte{key[last] - 1}, bytes.Repeat([]byte{0xff}, metadata.MaxKey-len(key)))
		}
	}
	for {
		rows, err := d.Repairs(ctx, &after, pageSize)
		for i := range rows {
			if after = rows[i].Address; after.Kind != kind || !f(&rows[i]) {
				return nil
			}
		}
		if err != nil || len(rows) < pageSize {
			return err
		}
	}
}

// ReportsDamage reports whether a repair row can stand for unreadable data. The row of a write that
// some members have missed lists no more members than the data has parity shards. A row that
// waits for an offline drive of another partition lists all members, but healing marks it as
// verified, which makes its token even (metadata.VerifiedToken).
func ReportsDamage(row *metadata.RepairRow, parity uint8) bool {
	verified := row.Asked != 0 && row.Asked%2 == 0
	return len(row.Positions) > int(parity) && !verified
}

// damageKnowledge is the result of findDamage.
type damageKnowledge uint8

const (
	damageNotQueried damageKnowledge = iota
	damageNone
	damagePossible
)

// findDamage reports whether the drives know of damage to the key's versions or parts. It also
// returns true if too few drives respond. It reads no shards, and caches its result in loc.
func (s *Store) findDamage(ctx context.Context, loc *keyLocation) bool {
	if loc.damage != damageNotQueried {
		return loc.damage == damagePossible
	}
	ctx, cancel := stall.WithTimeout(ctx, s.c.CallTimeout)
	defer cancel()
	var replies atomic.Int32
	var found atomic.Bool
	inspect := func(row *metadata.RepairRow) bool {
		ofKey := row.Address.Bucket == loc.bucket.ID && bytes.Equal(row.Address.Key, loc.key)
		if ofKey && ReportsDamage(row, loc.group.Profile.Parity) {
			found.Store(true)
		}
		return ofKey && !found.Load()
	}
	parallel.For(len(loc.group.Drives), len(loc.group.Drives), func(i int) {
		d, ok := s.drives.Shards(loc.group.Drives[i])
		if ok && EachRepair(ctx, d, metadata.KindObject, loc.bucket.ID, loc.key, 2, inspect) == nil &&
			EachRepair(ctx, d, metadata.KindPart, loc.bucket.ID, loc.key, 8, inspect) == nil &&
			int(replies.Add(1)) == loc.group.Quorum.R {
			cancel() // A slow drive must not delay the request.
		}
	})
	if loc.damage = damageNone; found.Load() || int(replies.Load()) < loc.group.Quorum.R {
		loc.damage = damagePossible
	}
	return loc.damage == damagePossible
}
