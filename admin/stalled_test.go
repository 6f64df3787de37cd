package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// spareOf returns a layout of n drives in which each partition leaves one drive unused. For as many
// partitions as requested, it also returns a move from the partition's first member to its unused
// drive.
func spareOf(t *testing.T, profile erasure.Profile, n, partitions int) (*placement.Layout, []placement.Move) {
	t.Helper()
	l := layoutOf(t, profile, n)
	var moves []placement.Move
	for p := range uint32(partitions) {
		g := l.Group(p)
		for _, d := range l.Drives() {
			if g.Position(d.Num) < 0 {
				moves = append(moves, placement.Move{Partition: p, Position: 0, From: g.Drives[0], To: d.Num})
				break
			}
		}
	}
	return l, moves
}

// A membership change that has started can finish only if enough of the old and new members are
// online. Otherwise the partition must be reported as stalled.
func TestStartedMembershipChangeBlocksWithoutItsDrives(t *testing.T) {
	l, moves := spareOf(t, erasure.Profile{Data: 3, Parity: 3}, 7, 1)
	g, to := l.Group(0), moves[0].To
	q := g.Quorum // For 3+3, the write quorum W is 4.
	for _, c := range []struct {
		name    string
		away    []uint16
		retired []uint16
		stands  bool
		until   string
	}{
		{"all drives online", nil, nil, false, ""},
		{"the destination drive is offline, and the members have a quorum", []uint16{to}, nil, false, ""},
		{"two remaining members are offline", g.Drives[4:6], nil, false, ""},
		{"three remaining members are offline", g.Drives[3:6], nil, true, "one of drives"},
		{"two remaining members and the destination are offline", []uint16{g.Drives[4], g.Drives[5], to}, nil, true, "one of drives"},
		{"the source, one remaining member and the destination are offline", []uint16{g.Drives[0], g.Drives[5], to}, nil, false, ""},
		{"the source drive never returns", []uint16{g.Drives[0]}, g.Drives[:1], false, ""},
		{"five of six are offline", g.Drives[:5], nil, true, "enough of drives"},
		{"all others never come back", g.Drives[1:], g.Drives[1:], true, ""},
	} {
		here := func(num uint16) bool { return !slices.Contains(c.away, num) }
		n, until := stalledPartitions(l, safety.Changes{Moves: moves, Retired: func(num uint16) bool { return slices.Contains(c.retired, num) }}, here)
		if (n == 1) != c.stands || c.until == "" && until != "" || !strings.HasPrefix(until, c.until) {
			t.Errorf("%s: unexpected result: %d partitions are blocked until %q; W is %d, Z %d", c.name, n, until, q.W, q.Z)
		}
	}
	// If bringing any one of the offline drives back would unblock the partition, the message must
	// say "one of drives".
	if _, until := stalledPartitions(l, safety.Changes{Moves: moves},
		func(num uint16) bool { return !slices.Contains(g.Drives[3:6], num) }); !strings.Contains(until, "one of drives ") {
		t.Errorf("the partition is blocked until %q, want a choice of drives", until)
	}
	// A move that is already part of the published layout must not count as blocking its partition.
	gone := slices.Clone(moves)
	gone[0].From = to
	if n, _ := stalledPartitions(l, safety.Changes{Moves: gone}, func(uint16) bool { return false }); n != 0 {
		t.Errorf("a move that the layout already contains blocks %d partitions, want 0", n)
	}
}

// Offline drives block a partition's membership change. The admin responses must name the offline
// drives and must not claim that all data is readable.
func TestBlockedPartitionsAreReported(t *testing.T) {
	f := newFake()
	l, moves := spareOf(t, erasure.Profile{Data: 3, Parity: 3}, 7, 1)
	g := l.Group(0)
	away := g.Drives[3:6]
	f.paths = nil
	for _, d := range l.Drives() {
		f.paths = append(f.paths, node.PathStatus{Path: "/d", Num: d.Num, Known: true, Open: !slices.Contains(away, d.Num)})
	}
	h := f.handlerOf(l, func(c *Config) {
		c.Changes = func() safety.Changes { return safety.Changes{Moves: moves} }
		c.Nodes = func(context.Context) []adminapi.NodeStatus { return nil }
	})
	const says = "1 of 16 partitions is blocked while switching to new drives, and fails with 503 until one of drives "
	for _, path := range []string{"/-/ready", "/-/admin/v1/info", "/-/admin/v1/status", "/-/admin/v1/nodes"} {
		if _, body := ask(t, h, http.MethodGet, path); !strings.Contains(body, says) {
			t.Errorf("%s does not report the blocked partition: %s", path, body)
		}
	}
	_, body := ask(t, h, http.MethodGet, "/-/admin/v1/drives")
	var list adminapi.DriveList
	if err := json.Unmarshal([]byte(body), &list); err != nil {
		t.Fatal(err)
	}
	r := list.Redundancy
	if r.Readable || r.Writable || r.MayLose != 0 || r.Still != 1 || !strings.HasPrefix(r.String(), says) || strings.Contains(r.String(), "all data can be") {
		t.Errorf("the drive list reports %q (%+v), want one blocked partition", r, r)
	}
	// Quarantining one more drive would block the partition, so the request must be rejected with
	// that reason.
	for i := range f.paths {
		f.paths[i].Open = !slices.Contains(away[1:], f.paths[i].Num)
	}
	if code, body := send(
		t,
		h,
		http.MethodPost,
		"/-/admin/v1/drives/quarantine",
		fmt.Sprintf(`{"drive":%d}`, away[0]),
	); code != http.StatusPreconditionFailed ||
		!strings.Contains(body, "blocked while switching to new drives") {
		t.Errorf("quarantining returned %d %s, want a rejection about blocked partitions", code, body)
	}
}

// A replacement blocks partitions although the control plane shows no started move.
func TestPartitionsThatTheDrivesShowBlockedAreReported(t *testing.T) {
	h := newFake().handlerOf(layoutOf(t, erasure.Profile{Data: 2, Parity: 2}, 4), func(c *Config) { c.Blocked = func() int { return 3 } })
	for path, want := range map[string]int{"/-/ready": 200, "/-/ready?writes": 503, adminapi.BasePath + "info": 200, adminapi.BasePath + "drives": 200} {
		code, body := ask(t, h, http.MethodGet, path)
		reported := strings.Contains(body, "partitions are blocked while switching") || strings.Contains(body, `"standing_still": 3`)
		if code != want || !reported || strings.Contains(body, `"readable": true`) {
			t.Errorf("%s: got %d %s, want %d and three blocked partitions", path, code, body, want)
		}
	}
}
