package ops

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// surveyOf returns the survey of the nodes a, b and c, which have one drive and one voter each,
// after change has modified their reports. The nodes have started twice.
func surveyOf(t *testing.T, held reservation, change func(all reports)) *survey {
	t.Helper()
	s := &survey{begun: time.Unix(1000, 0), voters: map[uint16]bool{}, reservation: held}
	all := reports{}
	var drives []placement.Drive
	for i, name := range []string{"a", "b", "c"} {
		id, num := disk.ID{byte(i + 1)}, uint16(i+1)
		drives = append(drives, placement.Drive{Num: num, ID: id, Node: id})
		s.nodes = append(s.nodes, surveyedNode{Node: cluster.Node{ID: id, Name: name, Roles: cluster.RoleStorage}, drives: []uint16{num}, start: 2, alive: true})
		r := &report{Settled: true, Drives: []adminapi.DriveStatus{{Number: new(i + 1), State: "online"}}}
		for voter := uint16(1); voter <= 3; voter++ {
			r.Voters = append(r.Voters, cluster.Voter{Drive: voter, Here: voter == num})
		}
		all[id] = r
	}
	l, err := placement.NewLayout(drives, erasure.Profile{Data: 2, Parity: 1}, 4)
	if err != nil {
		t.Fatal(err)
	}
	change(all)
	s.facts = safety.Facts{Layout: l, Outstanding: all.outstanding(),
		Online: map[uint16]bool{}, Down: map[uint16]bool{}, Full: map[uint16]bool{}, Rebuilding: map[uint16]bool{}}
	for i := range s.nodes {
		s.addNode(&s.nodes[i], all, true)
	}
	s.addVoters(all, disk.ID{1})
	return s
}

func TestCanStopReliesOnlyOnVerifiedNodes(t *testing.T) {
	b, c := disk.ID{2}, disk.ID{3}
	for _, x := range []struct {
		name    string
		change  func(all reports)
		want    string // empty if node a can be stopped
		unknown bool
	}{
		{"nothing is wrong", func(reports) {}, "", false},
		{"c was just killed", func(all reports) { delete(all, c) }, "node c does not respond", true},
		{"c is draining requests", func(all reports) { all[c].Stopping = true }, "node c is shutting down", false},
		{"c restarted before gossip noticed", func(all reports) { all[c].Settled = false }, "only just come online", false},
		{"c has a hung drive", func(all reports) { all[c].Drives[0].Stale = true }, "drive 3", false},
		{"b cannot reach c", func(all reports) { all[b].Offline = []uint16{3} }, "cannot reach: drive 3", false},
		{"c cannot read its work lists", func(all reports) { all[c].Outstanding.Silent = []uint16{3} }, "did not report", true},
		{"c has not been compared", func(all reports) { all[c].Outstanding.Behind = []uint16{3} }, "checking for missed writes", true},
		{"only b knows that c missed writes", func(all reports) {
			all[b].Outstanding.Wants = []health.Want{{Drives: []uint16{3}, Registers: 7}}
		}, "node c (drive 3): 7 records left", false},
		{"the voter of c is not running", func(all reports) { all[c].Voters[2].Here = false }, "1 of 3 voters", false},
	} {
		s := surveyOf(t, reservation{}, x.change)
		got := s.decide(&s.nodes[0])
		if got.Safe != (x.want == "") || got.Unknown != x.unknown || !strings.Contains(strings.Join(got.Reasons, "; "), x.want) {
			t.Errorf("%s: got %+v, want reason %q and unknown %v", x.name, got, x.want, x.unknown)
		}
	}
	s := surveyOf(t, reservation{}, func(reports) {})
	s.noLeader = true
	if got := s.decide(&s.nodes[0]); got.Safe || !got.Unknown {
		t.Errorf("without a leader: got %+v, want unknown", got)
	}
}

func TestCanStopReportsWhetherWaitingHelps(t *testing.T) {
	allOnline := func(reports) {}
	cIsDown := func(all reports) { delete(all, disk.ID{3}) }
	unchanged := func(*survey) {}
	addDrive := func(s *survey) { s.nodes[0].drives = []uint16{1, 2} }
	keepOneVoter := func(s *survey) { s.voters = map[uint16]bool{1: true} }
	addWeakClass := func(s *survey) {
		s.facts.LeastParity = func(uint32) (string, int) { return "REDUCED_REDUNDANCY", 0 }
	}
	for _, x := range []struct {
		name      string
		reports   func(reports)
		change    func(*survey)
		permanent bool
	}{
		{"another node is down", cIsDown, unchanged, false},
		{"the node could not start again", allOnline, func(s *survey) { s.nodes[0].startObstacles = []string{"a file"} }, false},
		{"the node has two of three drives", allOnline, addDrive, true},
		{"the same, while another node is down", cIsDown, addDrive, true},
		{"the same, during a plan", allOnline, func(s *survey) { addDrive(s); s.isChangingLayout = true }, false},
		{"the node has the only voter", allOnline, keepOneVoter, true},
		{"the same, while another node is down", cIsDown, keepOneVoter, false},
		{"some objects have no parity", allOnline, addWeakClass, true},
		{"the same, while another node is down", cIsDown, addWeakClass, false},
		{"the node is the only gateway", allOnline, func(s *survey) { s.nodes[0].Roles |= cluster.RoleGateway }, true},
		{"the other gateway is down", cIsDown, func(s *survey) {
			s.nodes[0].Roles |= cluster.RoleGateway
			s.nodes[2].Roles |= cluster.RoleGateway
		}, false},
	} {
		s := surveyOf(t, reservation{}, x.reports)
		x.change(s)
		if got := s.decide(&s.nodes[0]); got.Safe || got.Permanent != x.permanent {
			t.Errorf("%s: got %+v, want not safe and permanent %v", x.name, got, x.permanent)
		}
	}
}

func TestReservationEndsAfterARestartOrAtItsExpiry(t *testing.T) {
	c := disk.ID{3}
	lags := func(all reports) {
		all[disk.ID{2}].Outstanding.Wants = []health.Want{{Drives: []uint16{3}, Registers: 1}}
	}
	for _, x := range []struct {
		name    string
		start   uint64
		expires int64
		change  func(all reports)
		holds   bool
	}{
		{"not stopped yet", 2, 2000, func(reports) {}, true},
		{"expired", 2, 1000, func(reports) {}, false},
		{"dated by a fast clock", 2, 1_000_000, func(reports) {}, false},
		{"restarted and caught up", 1, 2000, func(reports) {}, false},
		{"restarted and lagging", 1, 2000, lags, true},
		{"restarted and failed again", 1, 2000, func(all reports) { delete(all, c) }, true},
	} {
		s := surveyOf(t, reservation{ID: c.String(), Name: "c", Start: x.start, Expires: time.Unix(x.expires, 0)}, x.change)
		if got := s.decide(&s.nodes[0]); got.Safe == x.holds || (got.Reservation != nil) != x.holds {
			t.Errorf("%s: got %+v for another node, want the reservation to hold: %v", x.name, got, x.holds)
		}
		if got := s.decide(&s.nodes[2]); !got.Safe {
			t.Errorf("%s: got %+v for the reserved node, want safe", x.name, got)
		}
	}
}

func TestRecordsThatSeveralNodesReportCountOnce(t *testing.T) {
	want := func(n int, checked health.Readability) health.Want {
		return health.Want{Partition: 5, Drives: []uint16{9}, Registers: n, Checked: checked}
	}
	all := reports{
		{1}: {Outstanding: health.Outstanding{Wants: []health.Want{want(10, health.Unchecked)}}},
		{2}: {Outstanding: health.Outstanding{Wants: []health.Want{want(7, health.Unchecked), want(3, health.Unreadable)}}},
	}
	got := all.outstanding()
	records := 0
	for _, w := range got.Wants {
		records += w.Registers
	}
	if records != 10 || !slices.ContainsFunc(got.Wants, func(w health.Want) bool { return w.Checked == health.Unreadable && w.Registers == 3 }) {
		t.Errorf("got %+v, want 10 records of which 3 are unreadable", got.Wants)
	}
}
