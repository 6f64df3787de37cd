// Package lost lists the objects and upload parts that missing drives or damaged shards affect. It
// reads the raw records and the shard lists of the online drives, so it needs no quorum. It changes
// no record.
package lost

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// State describes how an entry is affected.
type State string

// The values of State.
const (
	Lost        State = "lost"        // too few intact shards exist
	WrittenOff  State = "written-off" // an operator has acknowledged the loss
	Unavailable State = "unavailable" // needs an offline drive, or the restart of its partition
	Uncertain   State = "uncertain"   // the newest surviving record may be outdated
	Unrecorded  State = "unrecorded"  // shards exist that no surviving record references
)

// Entry is an affected version or key.
type Entry struct {
	State       State
	Bucket, Key string
	VersionID   string // empty for a deleted key and for unrecorded shards
	Deleted     bool   // a delete marker, or a deleted key
	Size        int64
	Modified    time.Time
	// UploadID and Part are set instead of VersionID for the data of an incomplete upload.
	UploadID   string
	Part       int
	Data       erasure.DataID // set in the states Lost and WrittenOff; see object.Finding
	WrittenOff time.Time
}

// Query selects a page.
type Query struct {
	Cursor string // Page.Next of the previous page
	Verify bool   // read all shards, and not only those of keys with known damage
}

// Page is one step of a listing. It can be empty although more pages follow.
type Page struct {
	Entries []Entry
	Next    string // empty after the last page
	// Damaged lists the drives that could not read some of their shard rows, up to this page.
	Damaged []uint16
}

// Lister lists affected objects.
type Lister struct {
	*work.Env
	Objects *object.Store
	Bucket  func(id uint64) (object.Bucket, bool)
	// Report, if set, is called with each lost register, and whether its key has a repair row.
	Report func(ctx context.Context, a metadata.Address, queued bool) error
	// Uncertain holds the partitions whose surviving records may be missing committed writes, each
	// with the time of the last such write.
	Uncertain map[uint32]time.Time
}

const (
	pageTime    = 5 * time.Second // a page ends after the batch that exceeds this time
	concurrency = 16              // versions whose shards are counted at a time
)

// cursor is the position of a listing, which walks the records and then the shards of each drive.
type cursor struct {
	Drive uint16       `json:"d,omitempty"` // 0 while walking the records
	After sweep.Cursor `json:"a,omitempty"`
	// If Below is not 0, the record at After is unfinished, and continues below this version.
	Below   uint64   `json:"b,omitempty"`
	Damaged []uint16 `json:"x,omitempty"` // as in Page
}

// listing is the state of one call of List.
type listing struct {
	*Lister
	layout  *placement.Layout
	drives  []node.Drive // the online drives, by ascending number
	verify  bool
	end     time.Time
	entries []Entry
	skipped []uint16        // becomes Page.Damaged
	damaged map[string]bool // the keys of the page that have known damage; see keyOf
}

// List returns one page.
func (l *Lister) List(ctx context.Context, q Query) (Page, error) {
	const op = "lost.List"
	var at cursor
	if q.Cursor != "" {
		raw, err := base64.RawURLEncoding.DecodeString(q.Cursor)
		if err != nil || json.Unmarshal(raw, &at) != nil || at.Drive == 0 && at.After.Address() == nil {
			return Page{}, errs.E(op, errs.Invalid, "the cursor is invalid")
		}
	}
	s := &listing{Lister: l, layout: l.Layout(), verify: q.Verify, skipped: at.Damaged, end: l.Now().Add(pageTime)}
	if s.layout == nil {
		return Page{}, errs.E(op, errs.Unavailable, "the cluster has no layout yet")
	}
	s.drives, _ = l.Members(s.layout)
	s.drives = slices.DeleteFunc(s.drives, func(d node.Drive) bool { return l.Retired(d.Num()) })
	walk := s.walkRecords
	if at.Drive != 0 {
		walk = s.walkShards
	}
	next, err := walk(ctx, at)
	if err != nil || next == nil {
		return Page{Entries: s.entries, Damaged: s.skipped}, errs.Wrap(op, err)
	}
	next.Damaged = s.skipped
	raw, err := json.Marshal(next)
	return Page{Entries: s.entries, Next: base64.RawURLEncoding.EncodeToString(raw), Damaged: s.skipped}, errs.Wrap(op, err)
}

// members returns the online members of a partition.
func (s *listing) members(g placement.Group) []node.Drive {
	return slices.DeleteFunc(slices.Clone(s.drives), func(d node.Drive) bool { return g.Position(d.Num()) < 0 })
}

// lookup reads the rows of one record from its online members. It tolerates damaged databases if a
// read quorum remains.
func (s *listing) lookup(ctx context.Context, a *metadata.Address) (sweep.Register, error) {
	r := sweep.UnreadRegister(s.layout, a)
	var damage error
	replies := 0
	for _, d := range s.members(r.Group) {
		switch err := r.ReadRow(ctx, d); {
		case err == nil:
			replies++
		case errs.Is(err, errs.Drive):
			damage = err
		default:
			return r, err
		}
	}
	if replies < r.Group.Quorum.R {
		return r, damage
	}
	return r, nil
}

// readNewest calls read with the drives that have the newest row of r, until one of them can read what the
// caller needs. r must have a row.
func (s *listing) readNewest(r *sweep.Register, read func(node.Drive) error) (err error) {
	top, _ := r.Top()
	for _, d := range s.members(r.Group) {
		if row := r.Rows[r.Group.Position(d.Num())]; row == nil || row.State.ID != top.State.ID {
			continue
		}
		if err = read(d); !errs.Is(err, errs.Drive) {
			break
		}
	}
	return err
}
