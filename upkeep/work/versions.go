package work

import (
	"context"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// VersionMode selects what a VersionWalk does if its key is written concurrently.
type VersionMode uint8

const (
	// ExactState visits exactly the versions of the given state, and fails if no member has that
	// state any more. Use it to conclude that data is unreferenced.
	ExactState VersionMode = iota
	// ExistingThroughout continues in later chosen states, and visits every version that exists
	// throughout the walk. Other versions may or may not be visited. Use it for repairs and checks,
	// which must finish although the key is written forever.
	ExistingThroughout
)

const (
	// quorumPage is the number of versions per page if they must be read from a quorum.
	quorumPage = 256
	// maxOwnerPasses limits how often EachOwner walks the versions.
	maxOwnerPasses = 5
)

var (
	errVersionsChanged = errs.E("work.Versions", errs.Unavailable, "cannot continue listing the versions: the object has changed")
	errNoVersions      = errs.E("work.Versions", errs.Unavailable, "cannot list the versions: the object's drives are not responding")
)

// VersionWalk iterates over the versions of one register, newest first. Call only one of its Each
// methods, and call it once.
type VersionWalk struct {
	// Members lists the drives to read from. If nil, the online members of the partition are used.
	Members []node.Drive
	// Listed lets the drives omit the fields that listings do not show. It is only for Each.
	Listed bool
	// IncludeAdded makes EachOwner and EachData also visit the data that was added while they first
	// read the versions. They do so once, so they still finish if the key is written forever.
	IncludeAdded bool

	env     *Env
	group   placement.Group
	addr    metadata.Address
	mode    VersionMode
	state   *metadata.State // the newest state that the walk has seen; nil if there is no record
	changed bool
}

// Versions returns a walk that starts from the state of view.
func (e *Env) Versions(g placement.Group, a metadata.Address, view *metadata.View, mode VersionMode) *VersionWalk {
	return &VersionWalk{env: e, group: g, addr: a, mode: mode, state: view.State}
}

// Changed reports whether the walk has continued in a later state.
func (w *VersionWalk) Changed() bool { return w.changed }

// Each calls f for each version, until f returns an error.
func (w *VersionWalk) Each(ctx context.Context, f func(*metadata.Version) error) error {
	start := w.state
	if start == nil {
		return nil
	}

	page := versionPage{below: ^uint64(0), more: start.Older > 0}
	if start.Current != nil {
		page.below = start.Current.Seq
		if err := f(start.Current); err != nil {
			return err
		}
	}

	for page.more {
		var err error
		page, err = w.readPage(ctx, page.below)
		if err != nil {
			return err
		}
		for i := range page.versions {
			if err := f(&page.versions[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// EachOwner is like Each, but also visits a version for all data that the register references
// throughout the walk. A copy in place or a deduplication can pass data to a version that the walk
// has left behind, and the data's first version can then be deleted. State.Shared lists such data,
// unless a copy has replaced its own source, which is possible only for the null version.
func (w *VersionWalk) EachOwner(ctx context.Context, f func(*metadata.Version) error) error {
	if w.mode == ExactState || w.state == nil || w.state.Older == 0 {
		return w.Each(ctx, f)
	}

	seen := map[erasure.DataID]bool{}
	isUnseen := func(shared metadata.SharedData) bool { return !seen[shared.ID] }
	for pass := range maxOwnerPasses {
		// The first pass visits all versions, and later ones only those with unseen data.
		start := w.state
		missedNull := start.NullSeq != 0
		err := w.Each(ctx, func(v *metadata.Version) error {
			missedNull = missedNull && v.Seq != start.NullSeq
			visit := pass == 0
			for d := range v.Bodies {
				visit = visit || !seen[d.ID]
				seen[d.ID] = true
			}
			if !visit {
				return nil
			}
			return f(v)
		})
		if err != nil || w.state == nil || w.state.ID == start.ID {
			return err
		}

		mustVisitAdded := w.IncludeAdded && pass == 0
		if !mustVisitAdded && !missedNull && !slices.ContainsFunc(w.state.Shared, isUnseen) {
			return nil
		}
	}
	return errVersionsChanged
}

// EachData calls f for the data of the versions for which include returns true, or of all versions
// if include is nil. Data that several versions shared at the start is visited once.
func (w *VersionWalk) EachData(ctx context.Context, include func(*metadata.Version) bool, f func(*metadata.Data) error) error {
	if w.state == nil {
		return nil
	}
	if w.addr.Kind == metadata.KindPart {
		// While the upload is open, a manifest may reference data that a part has replaced.
		for i := range w.state.Dead {
			if err := f(&w.state.Dead[i].Data); err != nil {
				return err
			}
		}
	}

	// The map has an entry only for shared data, because other data cannot occur twice.
	visited := make(map[erasure.DataID]bool, len(w.state.Shared))
	for i := range w.state.Shared {
		visited[w.state.Shared[i].ID] = false
	}
	return w.EachOwner(ctx, func(v *metadata.Version) error {
		if include != nil && !include(v) {
			return nil
		}
		// The record of a completed upload contains the version that it has produced.
		for ; v != nil; v = v.Completed {
			for d := range v.Bodies {
				done, shared := visited[d.ID]
				if done {
					continue
				}
				if shared {
					visited[d.ID] = true
				}
				if err := f(d); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// versionPage is a part of a register's versions.
type versionPage struct {
	versions []metadata.Version
	below    uint64 // The next page has the versions whose Seq is less than this.
	more     bool
}

// newVersionPage returns the page that has the given rows of st. Deleting the current version moves
// the newest row into the state, so the page may start with st.Current.
func newVersionPage(st *metadata.State, rows []metadata.Version, below uint64, more bool) versionPage {
	page := versionPage{versions: rows, more: more && len(rows) > 0}
	if st.Current != nil && st.Current.Seq < below {
		page.versions = append([]metadata.Version{*st.Current}, rows...)
	}
	if page.more {
		page.below = rows[len(rows)-1].Seq
	}
	return page
}

// readPage reads the next versions whose Seq is less than below.
func (w *VersionWalk) readPage(ctx context.Context, below uint64) (versionPage, error) {
	page, err := w.readPageFromMember(ctx, below)
	if errors.Is(err, errVersionsChanged) && w.mode == ExistingThroughout {
		return w.readPageFromQuorum(ctx, below)
	}
	return page, err
}

// readPageFromMember reads a page from the first member that has a state which the mode accepts.
func (w *VersionWalk) readPageFromMember(ctx context.Context, below uint64) (versionPage, error) {
	failure := errNoVersions
	for _, d := range w.members() {
		reply, err := d.Versions(ctx, &metadata.VersionsRequest{
			Header:  metadata.Header{Drive: d.Num(), Partition: w.group.Partition, Epoch: w.group.Epoch},
			Address: w.addr,
			Below:   below,
			Limit:   ListPage,
			Listed:  w.Listed,
		})
		if err != nil {
			continue
		}
		failure = errVersionsChanged
		if reply.Row == nil {
			continue
		}

		// An undecided state may have deleted versions, and may never be chosen.
		state := &reply.Row.State
		isLater := reply.Row.Decided && w.state.ID.Less(state.ID)
		mayContinue := isLater && w.mode == ExistingThroughout
		if state.ID == w.state.ID || mayContinue {
			w.continueIn(state)
			return newVersionPage(state, reply.Versions, below, reply.More), nil
		}
	}
	return versionPage{}, failure
}

// readPageFromQuorum is readPage for a key that is written so often that no member knows its state to
// be chosen. A quorum read returns the rows together with their state, so writes cannot outrun it.
func (w *VersionWalk) readPageFromQuorum(ctx context.Context, below uint64) (versionPage, error) {
	read := func(query metadata.Query) (*metadata.View, error) {
		view, err := w.env.Meta.Read(ctx, w.group, w.addr, metadata.ReadOptions{BucketEpoch: ^uint64(0), Query: query})
		if err == nil {
			w.continueIn(view.State)
		}
		return view, err
	}
	view, err := read(metadata.Query{Below: below, Page: quorumPage})
	if err != nil || view.State == nil {
		return versionPage{}, err
	}
	// A short page does not show that the rows have ended; see Query.Page.
	page := newVersionPage(view.State, view.Versions, below, uint64(len(view.Versions)) < view.State.Older)
	if w.Listed || len(page.versions) == 0 {
		return page, nil
	}

	// The rows of a page lack their appended data and annotations, so read them again by Seq.
	var seqs []uint64
	for i := range page.versions {
		seqs = append(seqs, page.versions[i].Seq)
	}
	view, err = read(metadata.Query{Seqs: seqs})
	if err != nil || view.State == nil {
		return versionPage{}, err
	}
	page.versions = view.Versions
	if current := view.State.Current; current != nil && slices.Contains(seqs, current.Seq) {
		page.versions = append([]metadata.Version{*current}, view.Versions...)
	}
	return page, nil
}

// continueIn makes st the state of the walk. It is nil if the record no longer exists.
func (w *VersionWalk) continueIn(st *metadata.State) {
	if st == nil || st.ID != w.state.ID {
		w.state = st
		w.changed = true
	}
}

// members returns the drives to read from.
func (w *VersionWalk) members() []node.Drive {
	if w.Members != nil {
		return w.Members
	}
	var online []node.Drive
	for _, num := range w.group.Drives {
		if d, ok := w.env.Drive(num); ok {
			online = append(online, d)
		}
	}
	return online
}

// EachVersion calls f for each version of exactly the state of view; see ExactState.
func (e *Env) EachVersion(
	ctx context.Context, g placement.Group, a metadata.Address, view *metadata.View, f func(*metadata.Version) error,
) error {
	return e.Versions(g, a, view, ExactState).Each(ctx, f)
}

// Bodies calls f once for each data ID that exactly the state of view references; see ExactState.
func (e *Env) Bodies(ctx context.Context, g placement.Group, a metadata.Address, view *metadata.View, f func(*metadata.Data) error) error {
	return e.Versions(g, a, view, ExactState).EachData(ctx, nil, f)
}
