package metadata

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
)

// Many pages are short, so a page starts with a capacity of fewEntries. When that is full, the
// capacity grows in one step to what the request allows, but at most to manyEntries.
const (
	fewEntries  = 32
	manyEntries = 4096
)

// With OmitDeletedWitnesses, a page passes over up to omittedWitnessesPerEntry deleted keys for each
// requested entry, and at most maxOmittedWitnesses. It then ends with a deleted witness.
const (
	omittedWitnessesPerEntry = 16
	maxOmittedWitnesses      = 16 << 10
)

// Scan reads head rows in key order and skips over common prefixes.
//
// Scan needs no locks. Decided rows are durable on a quorum, and the caller resolves undecided
// rows. Scan also checks no epoch, because it reads all partitions of the drive. Instead, the
// reply lists the epochs that have ended (Over), which shows whether the caller's layout is
// outdated.
func (a *Acceptor) Scan(ctx context.Context, m *ScanRequest) (*ScanReply, error) {
	const op = "metadata.Scan"
	lower, upper, err := scanSpan(m)
	if err != nil {
		return nil, err
	}
	if m.Fenced && !a.mut.noFencedScan {
		a.fence.RLock()
		isFenced := a.fences[m.Bucket] >= m.BucketEpoch
		a.fence.RUnlock()
		if !isFenced {
			return nil, errs.E(op, errs.Stale, "this drive has not yet blocked writes to the bucket that is being deleted")
		}
	}

	reply, err := a.scanPage(ctx, m, lower, upper)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	// Load the ended epochs last, because Wedge can end an epoch while the scan runs.
	reply.Over = *a.endedEpochs.Load()
	return reply, nil
}

// scanPage reads one page of the rows whose database keys are in [lower, upper).
func (a *Acceptor) scanPage(ctx context.Context, m *ScanRequest, lower, upper []byte) (reply *ScanReply, err error) {
	var finished *finishedScan
	if m.OmitDeleted && m.Kind == KindUpload && len(m.Delimiter) == 0 {
		finished = a.finished.startScan() // This must precede the iterator's snapshot.
	}
	it, err := a.kv.NewIter(lower, upper)
	if err != nil {
		return nil, err
	}
	defer func() {
		if closeErr := it.Close(); err == nil {
			err = closeErr
		}
		if err == nil {
			finished.save()
		}
	}()

	limit := pageLimit(m.Limit)
	reply = &ScanReply{Entries: make([]ScanEntry, 0, min(limit, fewEntries))}
	var mem arena
	size := 0        // of the stored rows that are sent
	used := int64(0) // memory of the entries
	maxUsed := cmp.Or(m.MaxBytes, math.MaxInt64)
	omissionsLeft := min(omittedWitnessesPerEntry*limit, maxOmittedWitnesses)
	valid := it.SeekGE(lower)
	for rows := 0; valid; rows++ {
		if rows >= limit || size > maxPageBytes || used >= maxUsed || omissionsLeft < 0 {
			reply.Truncated = true
			break
		}
		if rows%256 == 255 && ctx.Err() != nil {
			return nil, ctx.Err()
		}

		if m.OmitDeletedWitnesses {
			if valid, omissionsLeft = skipDeletedWitnesses(it, m, omissionsLeft); !valid {
				break
			}
		}

		key := it.Key()
		value := it.Value()
		// The last row is always sent, because the next request continues after it. So is a witness.
		if m.OmitDeleted && rows < limit-1 && isDeleted(key, value) && !isUnderCommonPrefix(m, key) {
			valid = finished.skip(it)
			continue
		}
		finished.endRun()

		size += len(value)
		if len(reply.Entries) == fewEntries {
			fitting := maxUsed/(used/fewEntries) + 1
			reply.Entries = slices.Grow(reply.Entries, int(min(int64(limit), manyEntries, fitting))-fewEntries)
		}
		reply.Entries = append(reply.Entries, ScanEntry{})
		entry := &reply.Entries[len(reply.Entries)-1]
		if err := loadEntry(entry, &mem, key, value, m.Brief); err != nil {
			return nil, err
		}
		used += entryOverhead + int64(entry.Size())

		if m.Kind != KindPart {
			entry.Prefix = commonPrefix(entry.Address.Key, m.Prefix, m.Delimiter)
		}
		if entry.Prefix == nil {
			valid = it.Next()
			continue
		}
		afterPrefix := successor(prefixKey(m.Kind, m.Bucket, entry.Prefix))
		valid = afterPrefix != nil && it.SeekGE(afterPrefix)
	}
	return reply, it.Err()
}

// skipDeletedWitnesses advances it past up to limit deleted rows that are under common prefixes. It
// returns whether it is still valid, and the rest of the limit, which is -1 if it stays on such a row.
func skipDeletedWitnesses(it Iter, m *ScanRequest, limit int) (valid bool, rest int) {
	for isDeleted(it.Key(), it.Value()) && isUnderCommonPrefix(m, it.Key()) {
		limit--
		if limit < 0 {
			break
		}
		if !it.Next() {
			return false, limit
		}
	}
	return true, limit
}

// isDeleted reports whether a stored row is decided and has no active version.
func isDeleted(key, value []byte) bool {
	payload, err := openValue(key, value)
	return err == nil && record.Deleted(payload)
}

// isUnderCommonPrefix reports whether the scan m rolls a stored row up into a common prefix.
func isUnderCommonPrefix(m *ScanRequest, key []byte) bool {
	if len(m.Delimiter) == 0 {
		return false
	}
	var buf [256]byte
	a, _, _, err := cutAddressTo(buf[:0], key[1:])
	return err == nil && commonPrefix(a.Key, m.Prefix, m.Delimiter) != nil
}

// loadEntry fills e from a stored row. It does not retain key or value.
func loadEntry(e *ScanEntry, mem *arena, key, value []byte, brief bool) error {
	payload, err := openValue(key, value)
	if err != nil {
		return err
	}

	mem.reserve(len(key) + len(payload) + 16)
	var rest []byte
	if e.Address, rest, mem.b, err = cutAddressTo(mem.b, key[1:]); err != nil {
		return err
	}
	if len(rest) > 0 {
		return errs.E("metadata.Scan", errs.Corrupt, "malformed key in the metadata database")
	}
	mem.b, err = e.Load(mem.b, payload, brief)
	return err
}

// commonPrefix returns the common prefix that key is rolled up into, or nil if there is none.
func commonPrefix(key, prefix, delimiter []byte) []byte {
	if len(delimiter) == 0 || len(key) < len(prefix) {
		return nil
	}
	i := bytes.Index(key[len(prefix):], delimiter)
	if i < 0 {
		return nil
	}
	return key[:len(prefix)+i+len(delimiter)]
}

// listedRow returns a copy of row without the fields that listings do not need.
func listedRow(row *Row) Row {
	s := row.State
	s.Ring = nil
	s.Dead = nil
	s.Delta = Delta{}
	s.Shared = nil
	s.Events = nil
	if s.Current != nil && len(s.Current.Tail)+len(s.Current.Annotations) > 0 {
		v := *s.Current
		v.Listed()
		s.Current = &v
	}
	return Row{Ballot: row.Ballot, Decided: row.Decided, State: s}
}

// scanSpan returns the range of database keys that m covers.
func scanSpan(m *ScanRequest) (lower, upper []byte, err error) {
	if m.Kind == KindPart {
		base := append(appendEscaped(bucketKey(m.Kind, m.Bucket), m.Prefix), m.Upload[:]...)
		return binary.BigEndian.AppendUint32(bytes.Clone(base), m.From), successor(base), nil
	}
	if m.Kind != KindObject && m.Kind != KindUpload {
		return nil, nil, errs.E("metadata.Scan", errs.Invalid, "unknown record kind")
	}
	lower = prefixKey(m.Kind, m.Bucket, m.Prefix)
	upper = successor(lower)

	// Find the first database key after the position where the previous page ended.
	var from []byte
	switch {
	case len(m.After) == 0: // This is the first page.
	case m.AfterPrefix:
		from = successor(prefixKey(m.Kind, m.Bucket, m.After))
	case len(m.AfterSub) == 16 && m.Kind == KindUpload:
		from = append(append(appendEscaped(bucketKey(m.Kind, m.Bucket), m.After), m.AfterSub...), 0)
	default:
		from = successor(appendEscaped(bucketKey(m.Kind, m.Bucket), m.After))
	}
	if bytes.Compare(from, lower) > 0 {
		lower = from
	}
	if bytes.Compare(lower, upper) > 0 {
		lower = upper
	}
	return lower, upper, nil
}
