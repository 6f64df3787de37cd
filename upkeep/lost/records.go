package lost

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// candidate is a version whose shards are to be counted.
type candidate struct {
	record  *sweep.Register
	bucket  object.Bucket
	version *metadata.Version // nil for a deleted key
	data    object.Availability
}

// walkRecords examines a page of object records, and returns the next position.
func (s *listing) walkRecords(ctx context.Context, at cursor) (*cursor, error) {
	page, err := s.readRecords(ctx, at)
	if err != nil {
		return nil, err
	}
	var batch []*candidate
	for i := range page.List {
		r := &page.List[i]
		if r.Addr.Kind != metadata.KindObject {
			page.More = false // Uploads and parts follow the objects.
			break
		}
		b, exists := s.Bucket(r.Addr.Bucket)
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
			s.examine(ctx, batch)
			if batch = nil; len(s.entries) >= s.Page || s.Now().After(s.end) {
				return &cursor{After: sweep.CursorOf(&r.Addr), Below: at.Below}, ctx.Err()
			}
		}
	}
	if s.examine(ctx, batch); page.More {
		return &cursor{After: sweep.CursorOf(page.Next)}, ctx.Err()
	}
	if len(s.Uncertain) > 0 {
		return &cursor{Drive: 1}, ctx.Err()
	}
	return nil, ctx.Err()
}

func (s *listing) readRecords(ctx context.Context, at cursor) (*sweep.Page, error) {
	if at.Below == 0 {
		return sweep.Read(ctx, s.Env, s.layout, s.drives, at.After.Address(), nil)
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
	d := s.newestHolder(r)
	reply, err := d.Copy(ctx, &metadata.VersionsRequest{Header: metadata.Header{Drive: d.Num(), Partition: r.Group.Partition},
		Address: r.Addr, Below: below, Limit: concurrency})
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
func (s *listing) examine(ctx context.Context, batch []*candidate) {
	work.Each(concurrency, batch, func(c *candidate) {
		if c.version.IsLive() {
			c.data = s.Objects.Availability(ctx, c.bucket, c.record.Addr.Key, c.version, s.verify)
		}
	})
	for _, c := range batch {
		g := c.record.Group
		top, _ := c.record.Top()
		e := Entry{Bucket: c.bucket.Name, Key: string(c.record.Addr.Key), Deleted: !c.version.IsLive()}
		// A deleted key has no time, but ballots are derived from the clock.
		written := time.UnixMicro(int64(top.State.ID.Counter))
		if v := c.version; v != nil {
			written = time.Unix(0, v.ModTime).UTC()
			e.VersionID, e.Size, e.Modified = object.VersionIDOf(v), v.Size, written
		}
		switch {
		case c.data == object.DataLost:
			e.State = Lost
		case c.data == object.DataOffline:
			e.State = Unavailable
		case !written.After(s.Uncertain[g.Partition]):
			e.State = Uncertain
		case !e.Deleted && len(s.members(g)) < g.Quorum.R:
			e.State = Unavailable
		default:
			continue
		}
		s.entries = append(s.entries, e)
	}
}
