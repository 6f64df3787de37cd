package iam

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/cluster/clustertest"
)

type testDocuments struct{ *clustertest.Documents }

func (d testDocuments) Snapshot() Snapshot { return d.Now() }

func TestOneAccountCannotDisplaceTheRevocationsOfAnother(t *testing.T) {
	s := New(Config{Documents: testDocuments{new(clustertest.Documents)}})
	for _, c := range []struct {
		account string
		subject subject
	}{
		{"quiet", subject{id: "oldest", generated: true}},
		{"busy", subject{id: "chosen"}},
		{"busy", subject{id: "generated", generated: true}},
		{"busy", subject{id: "newest", generated: true}},
	} {
		if err := s.remember(t.Context(), c.account, c.subject, Revoked{Deleted: true}); err != nil {
			t.Fatal(err)
		}
		s.trimRevoked(t.Context(), 3)
	}

	var got []string
	for d := range s.docs.Snapshot().Documents(RevokedCollection) {
		got = append(got, d.Key)
	}
	if want := []string{"chosen/", "newest/", "oldest/"}; !slices.Equal(got, want) {
		t.Errorf("the records are %q, want %q", got, want)
	}
}
