package object

import (
	"context"
	"encoding/hex"
	"io"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file re-encodes data whose profile differs from the current profile of its storage class.
// Package recode finds such data, and schedules and throttles the work.
//
// The data is read, verified and written under a new data ID, as in a PUT. A record update then
// replaces the reference in the version, provided that the version still references the old data,
// and changes nothing else. That update is the commit point. An overwrite, deletion or crash before
// it leaves unreferenced data, which is collected like that of any failed PUT.
//
// The parts of a multipart object belong to the registers of their upload and are listed in its
// manifest. They are therefore rewritten as the parts of a new upload that clients never see. One
// record update then switches the version to the new upload and its manifest, and the old upload is
// cleaned up like that of an overwritten object.
//
// The new upload's ID is derived from the source version and the target profiles, and each of its
// registers is written only once. A retry after a crash thus reuses the finished parts, and
// concurrent attempts converge. Until the version references the new upload, the new upload's
// register identifies the source: Completed.Upload holds the source upload's ID instead of its own.
// EndRecode uses this to detect abandoned uploads.

// Recode re-encodes the data of version seq of an object if its profile differs from that of a new
// write. It calls pace with the combined number of bytes read and written. It returns the number of
// data IDs that it rewrote and their size without parity. If the version no longer exists, Recode
// continues with a newer current version, because a copy onto itself takes over the old data. It
// succeeds if nothing needs re-encoding.
//
// An error has no effect that clients can see. Busy means that the caller should retry later,
// because the object is too recent or keeps being replaced, or the bucket is being deleted.
// Unavailable means that drives are offline, and Full that one is full: the new data is committed
// only if every shard was written.
func (s *Store) Recode(ctx context.Context, a metadata.Address, seq uint64, pace func(context.Context, int) error) (bodies int, size int64, err error) {
	const op = "Recode"
	loc, err := s.locateByBucketID(ctx, op, a.Bucket, a.Key)
	if loc == nil || err != nil {
		return 0, 0, err
	}
	for try := range maxAttempts {
		view, err := s.read(ctx, op, loc, loc.objectAddress(), metadata.ReadOptions{Query: metadata.Query{Seqs: []uint64{seq}}})
		if err != nil {
			return bodies, size, err
		}
		v := atSeq(view.State, versionRows(view.Versions), seq)
		if v != nil && try > 0 {
			return bodies, size, nil // Another process has re-encoded or transitioned the version.
		}
		if current := currentOf(view.State); v == nil && current != nil && current.Seq > seq {
			v, seq = current, current.Seq
		}
		if !v.IsLive() {
			return bodies, size, nil
		}
		r := &recoding{s: s, op: op, loc: loc, v: v, originalClass: v.Class, pace: pace}
		err = r.run(ctx)
		if bodies, size = bodies+r.rewritten, size+r.size; !errs.Is(err, errs.Conflict) {
			return bodies, size, err
		}
	}
	return bodies, size, errs.E("object."+op, errs.Busy, "the object was replaced during every attempt to re-encode it")
}

// run rewrites all data of the version that does not have the profile of its class.
func (r *recoding) run(ctx context.Context) error {
	if err := r.rewriteSecondaryData(ctx); err != nil {
		return err
	}
	if r.v.Manifest != nil {
		return r.multipart(ctx)
	}
	if r.v.Data != nil && !r.v.Data.Suits(r.s.ProfileOf(r.loc.layout, r.v.Class, r.loc.group.Partition)) {
		return r.single(ctx)
	}
	return nil
}

// rewriteSecondaryData re-encodes the data that a version has in addition to its main content:
// appended data and annotations. It leaves the storage class unchanged. The new class is set only
// after all data has been re-encoded, so that an interrupted transition still looks unfinished and
// is resumed.
func (r *recoding) rewriteSecondaryData(ctx context.Context) error {
	want := r.s.ProfileOf(r.loc.layout, r.v.Class, r.loc.group.Partition)
	for d := range r.v.Bodies {
		if d == r.v.Data || d == r.v.Manifest || d.Suits(want) {
			continue
		}
		old := *d
		w, err := r.rewrite(ctx, r.loc.objectAddress(), r.loc.objectAddress(), &old, nil, "")
		if err != nil {
			return err
		}
		w.query = r.query
		_, err = w.commit(ctx, r.op, r.loc, func(base *metadata.State, rs versionRows, round *roundState) (*metadata.Change, error) {
			at, err := r.checkUnchanged(base, rs, round)
			if err != nil {
				return nil, err
			}
			next := *at
			if !next.Swap(old.ID, *w.data) {
				return nil, r.conflict("the version's data changed concurrently")
			}
			c := replaceInPlace(base, &next)
			c.Dead = append(c.Dead, metadata.DeadData{Data: old})
			return c, nil
		})
		if r.countRewritten(err, old.Size) != nil {
			return errs.Wrap("object."+r.op, err)
		}
	}
	return nil
}

// versionAt reads the version with the given sequence number. It returns nil if there is none.
func (s *Store) versionAt(ctx context.Context, op string, loc *keyLocation, seq uint64) (*metadata.Version, error) {
	view, err := s.read(ctx, op, loc, loc.objectAddress(), metadata.ReadOptions{Query: metadata.Query{Seqs: []uint64{seq}}})
	if err != nil {
		return nil, err
	}
	return atSeq(view.State, versionRows(view.Versions), seq), nil
}

// atSeq returns the version with the given sequence number from st or r, or nil.
func atSeq(st *metadata.State, r versionRows, seq uint64) *metadata.Version {
	switch {
	case st == nil || st.Current == nil:
		return nil
	case st.Current.Seq == seq:
		return st.Current
	case seq > st.Current.Seq:
		return nil
	}
	return r.bySeq(seq)
}

// recoding holds the state of one Recode or RecodePart call.
type recoding struct {
	s             *Store
	op            string
	loc           *keyLocation
	v             *metadata.Version // the version as read, but with the target class
	originalClass string            // the original class
	pace          func(context.Context, int) error

	keepsOldData bool // the commit does not free the old data, so the new data may not use the reserve
	referenced   bool // the version references the new data
	// stillValid is an optional callback that the record update calls to check that the storage
	// class transition is still valid. It is nil if the class does not change.
	stillValid func(base *metadata.State, rs versionRows, at *metadata.Version) bool
	query      metadata.Query // selects the version rows that stillValid examines
	rewritten  int            // data IDs written and committed
	size       int64          // their total size
}

// conflict returns the error for a version that changed during re-encoding.
func (r *recoding) conflict(what string) error { return errs.E("object."+r.op, errs.Conflict, what) }

// single re-encodes a version that is not multipart.
func (r *recoding) single(ctx context.Context) error {
	old, sums, etag := *r.v.Data, r.v.Checksums, r.v.ETag
	if len(r.v.Tail) > 0 { // the checksums and ETag also cover the appended data
		sums, etag = nil, ""
	}
	w, err := r.rewrite(ctx, r.loc.objectAddress(), r.loc.objectAddress(), &old, sums, etag)
	if err != nil {
		return err
	}
	w.query = r.query
	_, err = w.commit(ctx, r.op, r.loc, r.s.withEvent(ctx, r.loc, eventOfChange, scopeChanged, func(base *metadata.State, rs versionRows, round *roundState) (*metadata.Change, error) {
		at, err := r.checkUnchanged(base, rs, round)
		if err != nil {
			return nil, err
		}
		if at.Data == nil || at.Data.ID != old.ID {
			return nil, r.conflict("the version's data changed concurrently")
		}
		return r.switchData(base, rs, at, func(v *metadata.Version) { v.Data = w.data })
	}))
	r.referenced = r.referenced || err == nil
	return r.countRewritten(err, old.Size)
}

// switchData returns a change that switches the version given as at to the target storage class and
// the new data. The callback set must store the reference to the new data in the version passed to
// it. Other versions that share the old data and already have the target class are switched to the
// new data too.
func (r *recoding) switchData(
	base *metadata.State, rs versionRows, at *metadata.Version, set func(*metadata.Version),
) (*metadata.Change, error) {
	next := *at
	next.Class = r.v.Class
	set(&next)
	c := replaceInPlace(base, &next)
	c.Dead = append(c.Dead, at.Dead()...)
	seqs := sharers(base, at)
	if missing := slices.DeleteFunc(slices.Clone(seqs), func(seq uint64) bool { return atSeq(base, rs, seq) != nil }); len(missing) > 0 {
		return nil, needRows(missing)
	}
	for _, seq := range seqs {
		v := *atSeq(base, rs, seq)
		if seq == at.Seq || v.Class != next.Class {
			continue
		}
		if set(&v); seq == base.Current.Seq {
			c.Current = &v
		} else {
			c.Put = append(c.Put, v)
		}
		c.Share = shares(&next)
	}
	return c, nil
}

// checkUnchanged checks that the version being re-encoded is unchanged in the state base, and
// returns that version. It returns a Conflict error if the version was removed or changed.
func (r *recoding) checkUnchanged(base *metadata.State, rs versionRows, round *roundState) (*metadata.Version, error) {
	at, err := round.version(base, rs, r.v.Seq)
	switch {
	case err != nil:
		return nil, err
	case at == nil:
		return nil, r.conflict("the version no longer exists")
	case at.Class != r.originalClass || r.stillValid != nil && !r.stillValid(base, rs, at):
		return nil, r.conflict("the object version changed while it was being re-encoded")
	}
	return at, nil
}

func (r *recoding) countRewritten(err error, size int64) error {
	if err == nil {
		r.rewritten++
		r.size += size
	}
	return err
}

// rewrite reads the data d and writes it again with the erasure profile of the version's storage
// class. The arguments from and to are the addresses of the registers that own the old and the new
// data.
//
// In addition to the block checksums, rewrite verifies the data end to end against sums or etag.
// Data with transforms is copied in its stored form and verified against the checksum of the stored
// bytes.
func (r *recoding) rewrite(
	ctx context.Context, from, to metadata.Address, d *metadata.Data, sums []metadata.Checksum, etag string,
) (*stagedData, error) {
	for _, num := range r.loc.group.Drives {
		if _, ok := r.s.drives.Shards(num); !ok {
			return nil, r.offlineError(num)
		}
	}
	want := r.s.ProfileOf(r.loc.layout, r.v.Class, r.loc.group.Partition)
	expected := expectedDigest(sums, etag)
	if sum, ok := storedSum(d); ok {
		expected = expectedDigest([]metadata.Checksum{sum}, "")
	}
	src := &Object{Length: d.Size, ctx: ctx, s: r.s, loc: r.loc, version: r.v}
	if d.Size > 0 {
		src.pieces = []piece{{data: d, addr: from, n: d.Size}}
	}
	defer src.Close()
	var shares replacedShares
	if !r.keepsOldData {
		shares = sharesOf(r.loc, d)
	}
	var w *stagedData
	err := src.feed(func(body io.Reader) (err error) {
		h := r.s.hashing.newHasher(&paced{r: body, ctx: ctx, take: r.pace, cost: costOf(want)},
			d.Size, expected.algorithms(), !expected.md5)
		defer h.close()
		w, err = r.s.writeInChunks(ctx, r.op, r.loc, to, r.v.Class, h, chainForStored(d), false, r.s.chunkSizeFor(d), shares)
		return err
	})
	if err != nil {
		return nil, err
	}
	if !expected.matches(&w.sums) {
		w.abort()
		return nil, errs.E("object."+r.op, errs.Corrupt, "the object data does not match its stored checksum")
	}
	if w.data.Profile != want {
		w.abort()
		return nil, errs.E("object."+r.op, errs.Unavailable, "the storage class's erasure profile is changing")
	}
	if num, ok := w.missingShard(); ok {
		w.abort()
		return nil, r.missingShardError(w, num)
	}
	return w, nil
}

// missingShard returns a drive that did not receive its shard, if there is one. A PUT tolerates
// that and queues a repair, but re-encoding must not reduce the redundancy of existing data.
func (w *stagedData) missingShard() (drive uint16, ok bool) {
	if w.data.Inline() {
		g := w.s.groupOf(w.addr)
		for pos, persist := range w.persist {
			if _, online := w.s.drives.Shards(g.Drives[pos]); persist != nil && !online {
				return g.Drives[pos], true
			}
		}
		return 0, false
	}
	for c := range w.allChunks {
		if j := slices.Index(c.writers, nil); j >= 0 {
			return c.drive(j), true
		}
	}
	return 0, false
}

// digest is the expected digest of stored data: a full-object checksum or the MD5.
type digest struct {
	sum  metadata.Checksum // Value is nil if there is no checksum
	md5  bool
	etag string
}

// expectedDigest selects the cheapest available digest.
func expectedDigest(sums []metadata.Checksum, etag string) (p digest) {
	for _, c := range sums {
		a := checksum.Algorithm(c.Algorithm)
		if !a.Valid() || c.Composite || p.sum.Value != nil && a.Size() >= len(p.sum.Value) {
			continue
		}
		p.sum = c
	}
	if p.sum.Value == nil {
		p.etag = strings.ToLower(etag)
		_, err := hex.DecodeString(p.etag)
		p.md5 = err == nil && len(p.etag) == 32
	}
	return p
}

func (p *digest) algorithms() []checksum.Algorithm {
	if p.sum.Value == nil {
		return nil
	}
	return []checksum.Algorithm{checksum.Algorithm(p.sum.Algorithm)}
}

// matches reports whether got matches the expected digest. If there is none, it returns true and
// relies on the block checksums.
func (p *digest) matches(got *Sums) bool {
	switch {
	case p.sum.Value != nil:
		return len(got.Checksums) == 1 && slices.Equal(got.Checksums[0].Value, p.sum.Value)
	case p.md5:
		return hex.EncodeToString(got.MD5) == p.etag
	}
	return true
}

// paced is a reader that is throttled to the rate of background work.
type paced struct {
	r    io.Reader
	ctx  context.Context
	take func(context.Context, int) error
	cost float64 // bytes read and written per byte of input
	owed float64
}

// costOf returns the I/O per byte of data, which is read once and written with parity.
func costOf(to erasure.Profile) float64 { return 1 + float64(to.N())/float64(to.Data) }

// pacedUnit is the number of bytes that accumulate before take is called.
const pacedUnit = 256 << 10

func (p *paced) Read(b []byte) (int, error) {
	if p.owed >= pacedUnit {
		if err := p.take(p.ctx, int(p.owed)); err != nil {
			return 0, err
		}
		p.owed = 0
	}
	n, err := p.r.Read(b)
	p.owed += p.cost * float64(n)
	return n, err
}
