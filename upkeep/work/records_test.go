package work

import (
	"context"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
)

// fixedVersions is a drive that has one row, whose only noncurrent version has the sequence number 1.
type fixedVersions struct {
	node.Drive
	row *metadata.Row
}

func (fixedVersions) Num() uint16 { return 1 }

func (d fixedVersions) Versions(context.Context, *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	return &metadata.VersionsReply{Row: d.row, Versions: []metadata.Version{{Seq: 1}}}, nil
}

func TestVersionWalkContinuesInALaterState(t *testing.T) {
	state := func(index, current uint64) metadata.State {
		return metadata.State{ID: metadata.Ballot{Counter: index}, Index: index, Current: &metadata.Version{Seq: current}}
	}
	listed := state(5, 3)
	for name, c := range map[string]struct {
		row  metadata.Row
		want []uint64 // nil for an error
	}{
		"unchanged":                {metadata.Row{State: listed}, []uint64{1}},
		"overwritten":              {metadata.Row{State: state(6, 4), Decided: true}, []uint64{1}},
		"current version deleted":  {metadata.Row{State: state(6, 2), Decided: true}, []uint64{2, 1}},
		"later state is undecided": {metadata.Row{State: state(6, 4)}, nil},
		"drive is behind":          {metadata.Row{State: state(4, 2), Decided: true}, nil},
	} {
		walk := VersionWalk{Members: []node.Drive{fixedVersions{row: &c.row}}, mode: ExistingThroughout, state: &listed}
		page, err := walk.readPageFromMember(t.Context(), listed.Current.Seq)
		var got []uint64
		for _, version := range page.versions {
			got = append(got, version.Seq)
		}
		if !slices.Equal(got, c.want) || (err != nil) != (c.want == nil) {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, c.want)
		}
	}
}
