package server

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/server/internal/feature/growth"
)

func TestLeaderRecordsUsageHistory(t *testing.T) {
	s, _ := oneNode(t)
	now := time.Now()
	for _, at := range []time.Time{now, now.Add(time.Minute), now.Add(admin.GrowthStep)} {
		if err := growth.Sample(t.Context(), s.env, at); err != nil {
			t.Fatal(err)
		}
	}
	if g := growth.Load(s.control); len(g.At) != 2 || g.At[0] != now.Unix() || g.At[1] != now.Add(admin.GrowthStep).Unix() {
		t.Errorf("noted was %+v", g)
	}
}
