package lost

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// candidate is a version whose shards are to be counted.
type candidate struct {
	record  *sweep.Register
	bucket  object.Bucket
	version *metadata.Version // nil for a deleted key
	found   object.Finding
}

// walkRecords examines a page of records, and returns the next position.
func (s *listing) walkRecords(ctx context.Context, at cursor) (*cursor, error) {
	page, err := s.readRecords(ctx, at)
	if err != nil {
		return nil, err
	}
	if err := s.findDamagedKeys(ctx, page.List); err != nil {
		return nil, err
	}
	var batch []*candidate
	incomplete := map[metadata.UploadID]bool{}
	for i := range page.List {
		r := &page.List[i]
		b, exists := s.Bucket(r.Addr.Bucket)
		if exists && r.Addr.Kind != metadata.KindObject { // The parts of an object are examined with it.
			if exists, err = s.inIncompleteUpload(ctx, r, incomplete); err != nil {
				return nil, err
			}
		}
		for more := exists; more; more = at.Below != 0 {
			var versions []*metadata.Version
			if versions, at.Below, err = s.readVersions(ctx, r, at.Below); err != nil {
				return nil, err
			}
			for _, v := range versions {
				batch = append(batch, &candidate{record: r, bucket: b, version: v})
			}
			if len(batch) < concurrency {
				continue
			}
			if err := s.examine(ctx, batch); err != nil {
				return nil, err
			}
			if batch = nil; len(s.entries) >= s.Page || s.Now().After(s.end) {
				return &cursor{After: sweep.CursorOf(&r.Addr), Below: at.Below}, ctx.Err()
			}
		}
	}
	if err := s.examine(ctx, batch); err != nil {
		return nil, err
	}
	if page.More {
		return &cursor{After: sweep.CursorOf(page.Next)}, ctx.Err()
	}
	if len(s.Uncertain) > 0 {
		return &cursor{Drive: 1}, ctx.Err()
	}
	return nil, ctx.Err()
}

// inIncompleteUpload reports whether a part or upload record belongs to an incomplete upload.
func (s *listing) inIncompleteUpload(ctx context.Context, r *sweep.Register, known map[metadata.UploadID]bool) (bool, error) {
	if _, ok := known[r.Addr.Upload]; !ok {
		upload, err := *r, error(nil)
		if r.Addr.Kind == metadata.KindPart {
			upload, err = s.lookup(ctx, &metadata.Address{Kind: metadata.KindUpload, Bucket: r.Addr.Bucket, Key: r.Addr.Key, Upload: r.Addr.Upload})
		}
		if err != nil {
			return false, err
		}
		top, _ := upload.Top()
		known[r.Addr.Upload] = top != nil && top.State.Current.IsIncompleteUpload()
	}
	return known[r.Addr.Upload], nil
}

// keyOf returns a string that identifies the key of a register, and sorts like it.
func keyOf(a *metadata.Address) string {
	return string(binary.BigEndian.AppendUint64(nil, a.Bucket)) + string(a.Key)
}

// findDamagedKeys reads the repair rows in the range of keys that the records cover.
func (s *listing) findDamagedKeys(ctx context.Context, records []sweep.Register) error {
	if s.damaged = map[string]bool{}; len(records) == 0 {
		return nil
	}
	byKey := func(a, b sweep.Register) int { return cmp.Compare(keyOf(&a.Addr), keyOf(&b.Addr)) }
	first, last := slices.MinFunc(records, byKey), slices.MaxFunc(records, byKey)
	wanted := map[string]uint8{} // the parity of each key
	for i := range records {
		wanted[keyOf(&records[i].Addr)] = records[i].Group.Profile.Parity
	}
	for _, d := range s.drives {
		for kind := metadata.KindObject; kind <= metadata.KindPart; kind++ {
			err := object.EachRepair(ctx, d, kind, first.Addr.Bucket, first.Addr.Key, s.Page, func(row *metadata.RepairRow) bool {
				key := keyOf(&row.Address)
				if parity, ok := wanted[key]; ok && object.ReportsDamage(row, parity) {
					s.damaged[key] = true
				}
				return key <= keyOf(&last.Addr)
			})
			if errs.Is(err, errs.Drive) { // Any key of the page may have known damage.
				s.verify = true
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *listing) readRecords(ctx context.Context, at cursor) (*sweep.Page, error) {
	if at.Below == 0 {
		return sweep.ReadAroundDamage(ctx, s.Env, s.layout, s.drives, at.After.Address(), nil)
	}
	r, err := s.lookup(ctx, at.After.Address())
	return &sweep.Page{List: []sweep.Register{r}, Next: &r.Addr, More: true}, err
}

// readVersions returns the next few versions of a record, and the position of the rest, or 0.
func (s *listing) readVersions(ctx context.Context, r *sweep.Register, below uint64) (list []*metadata.Version, next uint64, err error) {
	top, _ := r.Top()
	if top == nil {
		return nil, 0, nil
	}
	if below == 0 {
		if list = append(list, top.State.Current); top.State.Older == 0 {
			return list, 0, nil
		}
		below = top.State.Current.Seq
	}
	var reply *metadata.VersionsReply
	err = s.readNewest(r, func(d node.Drive) (err error) {
		reply, err = d.Copy(ctx, &metadata.VersionsRequest{Header: metadata.Header{Drive: d.Num(), Partition: r.Group.Partition},
			Address: r.Addr, Below: below, Limit: concurrency})
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	// If newer versions were deleted, one of the remaining versions is no longer a row.
	if row := reply.Row; row != nil && row.State.Current != nil && row.State.Current.Seq < below {
		list = append(list, row.State.Current)
	}
	for i := range reply.Versions {
		if list = append(list, &reply.Versions[i]); reply.More {
			next = reply.Versions[i].Seq
		}
	}
	return list, next, nil
}

// examine adds an entry for each affected candidate.
func (s *listing) examine(ctx context.Context, batch []*candidate) error {
	work.Each(concurrency, batch, func(c *candidate) {
		if key := &c.record.Addr; c.version != nil && !c.version.IsWrittenOff() {
			c.found = object.NewLosses(s.Objects).Examine(ctx, c.bucket, key.Key, c.version, s.verify || s.damaged[keyOf(key)])
		}
	})
	for _, c := range batch {
		e, facts := s.describe(c)
		if c.found.Worst.State() == loss.Lost {
			var err error
			if facts.StillReferenced, err = s.stillReferenced(ctx, c); err != nil {
				return err
			} else if !facts.StillReferenced {
				continue // The version was deleted or replaced.
			}
		}
		switch loss.Classify(facts) {
		case loss.Readable:
			continue
		case loss.Uncertain:
			e.State = Uncertain
		case loss.Unavailable:
			e.State = Unavailable
		case loss.Lost:
			e.State, e.Data = Lost, c.found.Data
			s.report(ctx, c)
		case loss.WrittenOff:
			e.State, e.Data, e.WrittenOff = WrittenOff, c.version.WriteOff.Data, time.Unix(0, c.version.WriteOff.Time).UTC()
		}
		s.entries = append(s.entries, e)
	}
	return nil
}

// describe returns the entry of a candidate without its state, and the facts from the first read.
func (s *listing) describe(c *candidate) (Entry, loss.Facts) {
	a, g, v := &c.record.Addr, c.record.Group, c.version
	e := Entry{Bucket: c.bucket.Name, Key: string(a.Key)}
	facts := loss.Facts{Worst: c.found.Worst, WrittenOff: v.IsWrittenOff()}
	// A deleted key has no time, but ballots are derived from the clock.
	top, _ := c.record.Top()
	written := time.UnixMicro(int64(top.State.ID.Counter))
	if v != nil {
		written = time.Unix(0, v.ModTime).UTC()
		e.VersionID, e.Size, e.Modified = object.VersionIDOf(v), v.Size, written
	}
	if a.Kind != metadata.KindObject {
		e.VersionID, e.UploadID, e.Part = "", hex.EncodeToString(a.Upload[:]), int(a.Part)
		return e, facts
	}
	e.Deleted = !v.IsLive()
	facts.MayBeOutdated, facts.NoQuorum = !written.After(s.Uncertain[g.Partition]), !e.Deleted && len(s.members(g)) < g.Quorum.R
	return e, facts
}

// stillReferenced reads a candidate's record again, and reports whether it references the lost data.
func (s *listing) stillReferenced(ctx context.Context, c *candidate) (bool, error) {
	r, err := s.lookup(ctx, &c.record.Addr)
	top, _ := r.Top()
	if err != nil || top == nil || top.State.Current.References(c.found.Data) && top.State.Current.Seq == c.version.Seq {
		return top != nil, err
	}
	versions, _, err := s.readVersions(ctx, &r, c.version.Seq+1)
	return slices.ContainsFunc(versions, func(v *metadata.Version) bool { return v.Seq == c.version.Seq && v.References(c.found.Data) }), err
}

// report makes a newly found loss known to the status and to replication.
func (s *listing) report(ctx context.Context, c *candidate) {
	a := c.record.Addr
	if _, chosen := c.record.Top(); s.Report == nil || !chosen {
		return
	}
	if c.found.Part != 0 {
		a.Kind, a.Upload, a.Part = metadata.KindPart, c.version.Upload, c.found.Part
	}
	if err := s.Report(ctx, a, s.damaged[keyOf(&a)]); err != nil {
		s.Logger.Warn("failed to queue the repair of a lost object", "bucket", c.bucket.Name, "key", string(a.Key), "err", err)
	}
}
