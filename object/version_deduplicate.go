package object

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file deduplicates versions. A client that uploads an unchanged file again, as backup tools
// do, creates a version with its own data. If versions of one key are identical byte for byte,
// Merge makes them share one copy, and the other copies are collected like the data of deleted
// versions. Nothing else about the versions changes.
//
// Package upkeep/merge finds such keys, and schedules and throttles the work.

// Versioned returns the buckets whose versions can be deduplicated.
func (s *Store) Versioned() (list []Bucket) {
	for _, b := range s.control.Buckets() {
		if !b.Deleting && b.Versioning != Unversioned {
			list = append(list, b)
		}
	}
	return list
}

// maxMergeGroup is the maximum size of a group returned by DuplicateCandidates.
const maxMergeGroup = maxSharers

// DuplicateCandidates finds groups of versions of one key that may have identical data, and returns
// the sequence numbers of each group. The versions in a group have the same size, ETag, checksums,
// storage class and transforms, and reference at least two different data IDs. Inline data is
// skipped. So is encrypted data, because each upload uses a different encryption key.
func DuplicateCandidates(versions []metadata.Version) (groups [][]uint64) {
	type signature struct {
		size        int64
		etag, class string
	}
	by := make(map[signature][]int) // a key may have very many versions
	var order []signature
	for i := range versions {
		if v := &versions[i]; mergeable(v) {
			k := signature{v.Size, v.ETag, v.Class}
			if by[k] == nil {
				order = append(order, k)
			}
			by[k] = append(by[k], i)
		}
	}
	for _, k := range order {
		for list := by[k]; len(list) > 1; {
			first := &versions[list[0]]
			seqs, several, others := []uint64{first.Seq}, false, []int(nil)
			for _, i := range list[1:] {
				v := &versions[i]
				if len(seqs) == maxMergeGroup || !mayBeIdentical(first, v) {
					others = append(others, i)
					continue
				}
				seqs, several = append(seqs, v.Seq), several || dataOf(v) != dataOf(first)
			}
			if several {
				groups = append(groups, seqs)
			}
			list = others
		}
	}
	return groups
}

// mergeable reports whether v has data that is worth deduplicating.
func mergeable(v *metadata.Version) bool {
	switch {
	case !v.IsLive() || v.ETag == "" || len(v.Encryption)+len(v.Tail) > 0:
		return false
	case v.Manifest != nil:
		return v.Size > defaultInline
	}
	return v.Data != nil && !v.Data.Inline() && isUnencrypted(v.Data)
}

func isUnencrypted(d *metadata.Data) bool {
	return !slices.ContainsFunc(d.Transforms, func(t metadata.Transform) bool { return t.Kind == TransformEncryption })
}

// mayBeIdentical reports whether two versions may have the same stored bytes. The first version
// must be mergeable.
func mayBeIdentical(a, b *metadata.Version) bool {
	return mergeable(b) && a.Size == b.Size && a.ETag == b.ETag && a.Class == b.Class && a.PartCount == b.PartCount &&
		slices.EqualFunc(a.Checksums, b.Checksums, sameSum) && (a.Manifest != nil) == (b.Manifest != nil) && (a.Manifest != nil || sameStoredForm(a.Data, b.Data))
}

func sameSum(a, b metadata.Checksum) bool {
	return a.Algorithm == b.Algorithm && a.Composite == b.Composite && a.Parts == b.Parts && bytes.Equal(a.Value, b.Value)
}

// sameStoredForm reports whether a and b have the same stored size and transforms. The last
// transform includes a checksum of the stored bytes.
func sameStoredForm(a, b *metadata.Data) bool {
	return a.Size == b.Size && slices.EqualFunc(a.Transforms, b.Transforms, func(x, y metadata.Transform) bool {
		return x.Kind == y.Kind && bytes.Equal(x.Params, y.Params)
	})
}

// dataOf returns the ID of v's data or manifest.
func dataOf(v *metadata.Version) erasure.DataID { return shares(v)[0].ID }

// Merged summarizes the result of Merge.
type Merged struct {
	Versions int   // versions that now share another version's data
	Bytes    int64 // size of the data that is no longer referenced
}

// Merge deduplicates the given versions of one key: it compares their data and makes identical
// versions share one copy. It calls pace before each read and skips versions that have changed. A
// Busy error means that a version is too recent. The result includes any work that was done before
// an error.
func (s *Store) Merge(ctx context.Context, a metadata.Address, seqs []uint64, pace func(context.Context, int) error) (done Merged, err error) {
	const op = "Merge"
	loc, err := s.locateByBucketID(ctx, op, a.Bucket, a.Key)
	if loc == nil || err != nil {
		return done, err
	}
	view, err := s.read(ctx, op, loc, loc.objectAddress(), metadata.ReadOptions{Query: metadata.Query{Seqs: seqs}})
	if err != nil || view.State == nil {
		return done, err
	}
	m := &merging{s: s, op: op, loc: loc, pace: pace}
	for i := range view.State.Shared {
		m.shared += len(view.State.Shared[i].Seqs)
	}
	for _, seq := range seqs {
		v := atSeq(view.State, versionRows(view.Versions), seq)
		if v == nil || !mergeable(v) || len(m.copies) > 0 && !mayBeIdentical(m.copies[0].v, v) {
			continue
		}
		if i := slices.IndexFunc(m.copies, func(b dataCopy) bool { return dataOf(b.v) == dataOf(v) }); i >= 0 {
			m.copies[i].seqs = append(m.copies[i].seqs, seq)
		} else {
			m.copies = append(m.copies, dataCopy{v: v, seqs: []uint64{seq}, references: max(len(sharers(view.State, v)), 1)})
		}
	}
	err = m.run(ctx)
	return m.done, err
}

// merging holds the state of one Merge call.
type merging struct {
	s      *Store
	op     string
	loc    *keyLocation
	pace   func(context.Context, int) error
	copies []dataCopy
	shared int // total entries in the record's shared data lists
	done   Merged
}

// dataCopy is one copy of the data and the candidate versions that reference it.
type dataCopy struct {
	v          *metadata.Version // one of the versions
	seqs       []uint64
	references int  // number of referencing versions, including those that are not candidates
	verified   bool // see verifyShards
}

// maxComparedCopies is the number of copies that are compared with the kept copy in one pass.
const maxComparedCopies = 6

// run keeps the copy of the data that the most versions reference, and switches the versions of
// identical copies to it. Once maxSharers versions reference that copy, run repeats the process
// with the remaining copies.
func (m *merging) run(ctx context.Context) error {
	tooRecent := false
	left := slices.DeleteFunc(m.copies, func(b dataCopy) bool { return b.references >= maxSharers })
	slices.SortStableFunc(left, func(a, b dataCopy) int { return b.references - a.references })
	for len(left) > 1 {
		kept := &left[0]
		others := slices.DeleteFunc(left[1:], func(b dataCopy) bool {
			wait := b.v.Manifest != nil && m.s.isRecent(b.v.ModTime)
			tooRecent = tooRecent || wait
			return wait
		})
		for len(others) > 0 {
			n, more := 0, 0
			for n < min(len(others), maxComparedCopies) && kept.references+more+len(others[n].seqs) <= maxSharers {
				more += len(others[n].seqs)
				n++
			}
			if n == 0 {
				break // kept has reached maxSharers
			}
			if m.shared+more+1 > maxShared {
				return nil // the record has reached maxShared
			}
			same, err := m.compare(ctx, kept.v, others[:n])
			if err == nil && len(same) > 0 {
				err = m.verifyShards(ctx, kept)
			}
			if err == nil && len(same) > 0 {
				err = m.merge(ctx, kept, same)
			}
			if err != nil && !errors.Is(err, errSharingLimit) {
				return err
			}
			others = others[n:]
		}
		left = others
	}
	if tooRecent {
		return errs.E("object."+m.op, errs.Busy, "deduplication is postponed because a multipart upload was completed too recently")
	}
	return nil
}

// stored opens a version for reading its bytes as they are stored, without undoing transforms.
func (m *merging) stored(ctx context.Context, v *metadata.Version) (o *Object, parts []manifestPart, err error) {
	o = &Object{ctx: ctx, s: m.s, loc: m.loc, version: v}
	add := func(d *metadata.Data, a metadata.Address) {
		if d.Size > 0 {
			o.pieces = append(o.pieces, piece{data: d, addr: a, n: d.Size})
			o.Length += d.Size
		}
	}
	if v.Manifest == nil {
		add(v.Data, m.loc.objectAddress())
		return o, nil, nil
	}
	if parts, err = m.s.manifestOf(ctx, m.op, m.loc, v.Upload, v.Manifest, nil); err != nil {
		return nil, nil, err
	}
	for i := range parts {
		add(&parts[i].data, m.loc.partAddress(v.Upload, parts[i].info.Number))
	}
	return o, parts, nil
}

// sameParts reports whether two part lists look the same to clients and have the same transforms.
func sameParts(a, b []manifestPart) bool {
	return slices.EqualFunc(a, b, func(x, y manifestPart) bool {
		return x.info.Number == y.info.Number && x.info.Size == y.info.Size && x.info.ETag == y.info.ETag &&
			slices.EqualFunc(x.info.Checksums, y.info.Checksums, sameSum) && isUnencrypted(&x.data) && sameStoredForm(&x.data, &y.data)
	})
}

// compare reads the copies in others side by side with the copy to keep, and returns those that are
// identical to it.
func (m *merging) compare(ctx context.Context, kept *metadata.Version, others []dataCopy) (same []dataCopy, err error) {
	first, parts, err := m.stored(ctx, kept)
	if err != nil {
		return nil, err
	}
	open := []*Object{first}
	for i := range others {
		o, p, err := m.stored(ctx, others[i].v)
		if err != nil {
			return nil, err
		}
		if sameParts(parts, p) {
			open, same = append(open, o), append(same, others[i])
		}
	}
	if len(same) == 0 {
		return nil, nil
	}
	defer func() {
		for _, o := range open {
			o.Close()
		}
	}()
	err = feedAll(open, nil, func(bodies []io.Reader) error {
		differ, err := m.differing(ctx, first.Length, bodies)
		kept := same[:0]
		for i := range same {
			if !differ[i+1] {
				kept = append(kept, same[i])
			}
		}
		same = kept
		return err
	})
	return same, err
}

// feedAll is like Object.feed for several objects.
func feedAll(list []*Object, open []io.Reader, sink func([]io.Reader) error) error {
	if len(list) == 0 {
		return sink(open)
	}
	return list[0].feed(func(body io.Reader) error { return feedAll(list[1:], append(open, body), sink) })
}

// compareUnit is the number of bytes of each copy that are compared at a time.
const compareUnit = 256 << 10

// differing reports which readers differ from the first. Each must yield size bytes.
func (m *merging) differing(ctx context.Context, size int64, bodies []io.Reader) ([]bool, error) {
	differ := make([]bool, len(bodies))
	want, got := m.s.pool.Get(compareUnit), m.s.pool.Get(compareUnit)
	defer want.Release()
	defer got.Release()
	for left := size; left > 0; {
		n := int(min(left, compareUnit))
		left -= int64(n)
		reading := 0
		for _, is := range differ {
			if !is {
				reading++
			}
		}
		if reading == 1 {
			return differ, nil
		}
		if err := m.pace(ctx, n*reading); err != nil {
			return differ, err
		}
		for i, body := range bodies {
			if differ[i] {
				continue
			}
			b := got.Bytes()[:n]
			if i == 0 {
				b = want.Bytes()[:n]
			}
			if _, err := io.ReadFull(body, b); err != nil {
				return differ, err
			}
			differ[i] = i > 0 && !bytes.Equal(b, want.Bytes()[:n])
		}
	}
	return differ, nil
}

// verifyShards returns nil only if every shard of the copy to keep is intact on its drive. Otherwise
// it queues a repair. The comparison does not prove that, because it reads only k shards, or a cache.
func (m *merging) verifyShards(ctx context.Context, kept *dataCopy) error {
	if kept.verified {
		return nil
	}
	o, _, err := m.stored(ctx, kept.v)
	if err != nil {
		return err
	}
	pieces := o.pieces
	if kept.v.Manifest != nil {
		pieces = append(pieces, piece{data: kept.v.Manifest, addr: m.loc.objectAddress()})
	}

	reader := readBack{Store: m.s, loc: m.loc}
	for _, p := range pieces {
		for chunk := range p.data.Chunks() {
			shardSize := p.data.Size / int64(p.data.Chunks()) / int64(p.data.Profile.Data)
			if err := m.pace(ctx, int(shardSize)*p.data.Profile.N()); err != nil {
				return err
			}
			if problem := reader.chunkProblem(ctx, p.data, chunk); problem != "" {
				m.s.requestRepair(m.loc.group, p.addr)
				return errs.E("object."+m.op, errs.Unavailable, "deduplication is postponed until the copy to keep is repaired: "+problem)
			}
		}
	}
	kept.verified = true
	return nil
}

// merge switches the versions listed in others to the data of the copy being kept, in one record
// update. If any of the versions has changed since the comparison, merge changes nothing.
func (m *merging) merge(ctx context.Context, kept *dataCopy, others []dataCopy) error {
	seqs := slices.Clone(kept.seqs[:1])
	for i := range others {
		seqs = append(seqs, others[i].seqs...)
	}
	d, result := withResult(func(base *metadata.State, r versionRows, round *roundState) (_ *metadata.Change, merged Merged, _ error) {
		to := atSeq(base, r, kept.v.Seq)
		if !hasSameData(to, kept.v) {
			return nil, merged, errSourceChanged
		}
		if exceedsSharingLimit(base, to, len(seqs)-1) {
			return nil, merged, errSharingLimit
		}
		// A multipart upload must be marked completed before its data is shared or loses its last
		// reference.
		if err := round.requireCompleted(to); err != nil {
			return nil, merged, err
		}
		c := emptyChange(base)
		c.Share = shares(to)
		for i := range others {
			for _, seq := range others[i].seqs {
				at := atSeq(base, r, seq)
				if !hasSameData(at, others[i].v) {
					return nil, merged, errSourceChanged
				}
				if err := round.requireCompleted(at); err != nil {
					return nil, merged, err
				}
				next := *at
				if next.Data, next.Manifest, next.Upload = to.Data, to.Manifest, to.Upload; seq == c.Current.Seq {
					c.Current = &next
				} else {
					c.Put = append(c.Put, next)
				}
				merged.Versions++
			}
			c.Dead = append(c.Dead, others[i].v.Dead()...)
			if !slices.ContainsFunc(sharers(base, others[i].v), func(seq uint64) bool { return !slices.Contains(seqs, seq) }) {
				merged.Bytes += others[i].v.Size
			}
		}
		return c, merged, nil
	})
	out, err := m.s.update(ctx, m.op, m.loc, m.loc.objectAddress(), metadata.Operation{Query: metadata.Query{Seqs: seqs}}, d)
	if errors.Is(err, errSourceChanged) {
		return nil // the next sweep reevaluates the key
	}
	if err != nil || out.change == nil {
		return err
	}
	merged := result(out, err)
	kept.references += merged.Versions
	m.shared += merged.Versions
	m.done.Versions += merged.Versions
	m.done.Bytes += merged.Bytes
	return nil
}

// hasSameData reports whether a version still exists and has the same data and storage class as
// when it was read earlier. The argument at is the version as it is now, and was is the earlier
// copy.
func hasSameData(at, was *metadata.Version) bool {
	return at.IsLive() && (at.Data != nil || at.Manifest != nil) && at.Class == was.Class && dataOf(at) == dataOf(was)
}
