package server

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/object"
)

func TestOnlyTheOperatorSeesTheClusterCapacity(t *testing.T) {
	t.Parallel()
	s := opened(t, nil, t.TempDir())
	applyState(t, s, `
buckets:
  open: {}
  small: {quota: 1MiB}
  huge: {quota: 900TiB}
accounts:
  limited:
    quota: 2MiB
    buckets: {shared: {}, tight: {quota: 1MiB}, loose: {quota: 3MiB}}
  unlimited:
    buckets: {free: {}}
`, declare.Options{})
	tight, _ := s.control.Bucket("tight")
	_, err := s.engine.Objects.Put(t.Context(), tight, "k", strings.NewReader("12345"), object.PutOptions{Size: 5, Owner: tight.Owner})
	mustSucceed(t, err)
	reporter := newSpaceReporter(s)
	space := func(name, account string) object.Space {
		b, _ := s.control.Bucket(name)
		if account == "owner" {
			account = b.Owner
		}
		got, err := reporter.VisibleSpace(t.Context(), b, account)
		mustSucceed(t, err)
		return got
	}
	const mib = 1 << 20
	for _, c := range []struct {
		bucket, account string
		capacity, used  int64
	}{
		{"small", "owner", mib, 0}, {"tight", "owner", mib, 5}, {"shared", "owner", 2 * mib, 5}, {"loose", "owner", 2 * mib, 5},
		{"free", "owner", 0, 0}, {"open", "guest", 0, 0}, {"shared", "guest", 0, 0}, {"huge", "guest", 900 << 40, 0},
	} {
		// A recent write may be counted twice, until the next usage query.
		got := space(c.bucket, c.account)
		if got.Capacity != c.capacity || got.Used < c.used || got.Used > 2*c.used || got.Available != got.Capacity-got.Used {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
	cluster := space("open", "owner")
	if cluster.Available <= 0 || cluster.Used+cluster.Available != cluster.Capacity {
		t.Errorf("the cluster's space is %+v", cluster)
	}
	if got := space("huge", "owner"); got.Capacity != 900<<40 || got.Available > cluster.Capacity {
		t.Errorf("with a quota above the cluster's capacity of %d: %+v", cluster.Capacity, got)
	}
}
