package backup

import (
	"testing"

	"github.com/ostraka/ostraka/cluster"
)

func TestIncompleteStateKeepsItsNewerCeilings(t *testing.T) {
	b := sample(t)
	withStart := func(revision uint64) *cluster.State {
		start := cluster.Document{Collection: startsCollection, Key: "node", Revision: revision, Value: []byte{1}}
		return b.State.Rewrite(nil, []cluster.Document{start})
	}
	for _, c := range []struct {
		name  string
		files []*Recovery
		want  uint64
	}{
		{"no file", nil, 5},
		{"older file", []*Recovery{Extract(withStart(4))}, 5},
		{"newer file", []*Recovery{Extract(withStart(6))}, 6},
	} {
		composed, err := Compose(Inputs{Backup: withStart(5), Incomplete: true, Files: c.files, Keys: b.Keys, Operator: b.Operator})
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := composed.State.Document(startsCollection, "node"); got.Revision != c.want {
			t.Errorf("%s: got the revision %d, want %d", c.name, got.Revision, c.want)
		}
	}
}
