package work

import (
	"context"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// BodiesOf is like Bodies, but only for the versions for which include returns true.
//
// Deprecated: Use VersionWalk.EachData.
func (e *Env) BodiesOf(
	ctx context.Context, g placement.Group, a metadata.Address, view *metadata.View,
	include func(*metadata.Version) bool, f func(*metadata.Data) error,
) error {
	return e.Versions(g, a, view, ExactState).EachData(ctx, include, f)
}

// VersionsOf reads a page of the versions whose Seq is less than below, in st or a later chosen state.
//
// Deprecated: Use Env.Versions with ExistingThroughout.
func VersionsOf(
	ctx context.Context, members []node.Drive, g placement.Group, a metadata.Address, st *metadata.State, below uint64,
) ([]metadata.Version, bool, error) {
	w := VersionWalk{Members: append([]node.Drive{}, members...), group: g, addr: a, mode: ExistingThroughout, state: st}
	page, err := w.readPageFromMember(ctx, below)
	return page.versions, page.more, err
}

// Former is the previous name of MoveSource.
//
// Deprecated: Use MoveSource.
func (e *Env) Former(g placement.Group, position int) node.Drive {
	return e.MoveSource(g, position)
}

// NamedBy is the previous name of ReferenceState.
//
// Deprecated: Use ReferenceState.
func (e *Env) NamedBy(ctx context.Context, g placement.Group, a metadata.Address, id erasure.DataID) (named, dead bool, err error) {
	return e.ReferenceState(ctx, g, a, id)
}
