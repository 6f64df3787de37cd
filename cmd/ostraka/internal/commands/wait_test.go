package commands

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// withoutWait lists the admin commands that start no long operation. The effects of `cluster rotate`
// and of the commands that resume work need no waiting, or have a status command with --wait.
const withoutWait = `account: close create end-sessions key list open remove
access-key: create delete disable enable list rotate
account limits: list set
alerts: status test
: app-key apply backup check-minio-policies export find history keys profile recover restore status top trace usage view watch zone
clock: admit-replicas confirm-jump set-back status
cluster: finalize gateway-secret generate-secret rotate
compression: list off on
drive: add discard-unreadable list quarantine release-databases
heal: limit pause resume
iceberg: disable enable status
import: acknowledge cancel confirm-deletions open status
keys: accept export import list make replace rotate unwrap wrap
keys named: create list rotate
layout: history plan
lifecycle: status try
lost: list release report
node: list readmit remove unreserve zone
notify: remove set status test
object: inspect
paused: list resume
quota: list remove set
rate-limit: list remove set
remote: grant list remove revoke set
replication: declare-expiry remove status
scrub: pause period resume status window
undo-window: cancel disable list set
`

func TestEveryLongOperationAcceptsWait(t *testing.T) {
	var short []string
	for line := range strings.Lines(withoutWait) {
		parent, names, _ := strings.Cut(line, ":")
		for name := range strings.FieldsSeq(names) {
			short = append(short, strings.TrimSpace("admin "+parent)+" "+name)
		}
	}
	var visit func(*cobra.Command)
	visit = func(c *cobra.Command) {
		isGroup := c.HasSubCommands() && c.Args == nil
		if waits := c.Flags().Lookup("wait") != nil; !c.Hidden && !isGroup && waits == slices.Contains(short, c.CommandPath()) {
			t.Errorf("%s has --wait: %v; want either that flag or an entry in withoutWait", c.CommandPath(), waits)
		}
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(adminCommand(cli.Process{Stdout: io.Discard}, new(cli.Endpoint)))
}

func TestWait(t *testing.T) {
	type script = map[string][]any
	drive := []adminapi.LayoutDrive{{Drive: 9}}
	moving := adminapi.LayoutReport{Drives: drive, Plan: &adminapi.OpenPlan{ID: 3, Total: 12, Done: 3, Moving: 2}}
	blocked := adminapi.LayoutReport{Drives: drive, Plan: &adminapi.OpenPlan{ID: 3, Total: 12, Problem: "Healing is paused."}}
	moved := adminapi.LayoutReport{History: []adminapi.PlanRecord{{ID: 2}, {ID: 3}}}
	reverted := adminapi.LayoutReport{Drives: drive, History: []adminapi.PlanRecord{{ID: 3, Reverted: true}}}
	outdated := adminapi.LayoutReport{Drives: drive, History: []adminapi.PlanRecord{{ID: 2}}}
	dead := func(slots int, history ...adminapi.PlanRecord) any {
		return adminapi.LayoutReport{Drives: []adminapi.LayoutDrive{{Drive: 9, GivenUp: true, Places: slots}}, History: history}
	}
	plan3, plan4 := adminapi.PlanRecord{ID: 3}, adminapi.PlanRecord{ID: 4}
	followUp := func(layouts ...any) script {
		return script{"layout": layouts, "layout/apply": {adminapi.PlanReport{ID: 4}}}
	}
	plan := script{"layout": {outdated, blocked, http.StatusServiceUnavailable, moving, moved}, "layout/revert": {moving}}
	const planText = "waiting: Healing is paused.|plan 3: 25.0%, 3 of 12 moves done, 2 in progress|rebalancing has finished"

	earlier, later := time.Unix(100, 0), time.Unix(200, 0)
	scrubs := func(list ...adminapi.Scrub) any { return adminapi.ScrubReport{Drives: list} }
	idle1, idle2 := adminapi.Scrub{Drive: 1, LastDone: &earlier, Bad: 7}, adminapi.Scrub{Drive: 2}
	done1, done2 := adminapi.Scrub{Drive: 1, LastDone: &later}, adminapi.Scrub{Drive: 2, LastDone: &later, Bad: 2}
	cluster := adminapi.NodeList{Nodes: []adminapi.NodeStatus{{ID: "a", State: "alive", Members: []uint16{1}}, {ID: "b", State: "alive", Members: []uint16{2}}, {State: "alive"}}}

	loss := func(left int) any {
		return adminapi.LossReports{Losses: []adminapi.LossReport{{Number: "0-a"}, {Number: "1-b", Partitions: make([]uint32, 4), Restarting: left}}}
	}
	replicating := []any{adminapi.ReplicationWait{}, adminapi.ReplicationWait{Done: true}}
	verification := func(result adminapi.ReplicationStatus) script {
		list := func(d adminapi.ReplicationStatus) any {
			d.Destination = "r/b"
			return adminapi.ReplicationList{Buckets: []adminapi.BucketReplication{{Bucket: "b", Destinations: []adminapi.ReplicationStatus{d}}}}
		}
		return script{"replication/verify": {adminapi.ReplicationList{}}, "replication": {list(adminapi.ReplicationStatus{Verifying: true}), list(result)}}
	}
	for _, c := range []struct {
		line   string
		script script
		code   int
		want   string // parts of the output, separated by |
	}{
		{"layout apply 377", plan, 0, planText},
		{"layout revert 3", script{"layout/revert": {moving}, "layout": {moving, reverted}}, 0, "rebalancing has finished"},
		{"layout show", script{"layout": {moving, moving, moved}, "doctor": {admin.Diagnosis{}}}, 0, "plan 3: 25.0%|rebalancing has finished"},
		{"node drain n1 --yes", plan, 0, planText},
		{"drive drain 9 --yes", plan, 0, planText},
		{"node drain n1 --dead --yes", plan, 0, planText},
		{"drive drain 9 --dead --yes", plan, 0, planText},
		{"drive drain 9 --dead --yes", followUp(moving, dead(2, plan3), adminapi.LayoutReport{History: []adminapi.PlanRecord{plan3, plan4}}), 0, "started plan 4|has finished"},
		{"drive drain 9 --dead --yes", followUp(moving, dead(2, plan3), dead(2, plan3, plan4)), 3, "started plan 4|drive 9 is still"},
		{"drive drain 9 --dead --yes", followUp(moving, dead(2, adminapi.PlanRecord{ID: 3, Reverted: true})), 3, "drive 9 is still"},
		{"layout apply 377", script{"layout": {moving, reverted}}, 3, "plan 3 was reverted"},
		{"node drain n1 --yes", script{"layout": {moving, reverted}}, 3, "drive 9 is still in the layout"},
		{"node drain n1 --dead --yes", script{"drives/give-up": {adminapi.GiveUpAnswer{Drives: []uint16{9}}}, "layout": {outdated}}, 3, "drive 9 is still"},
		{"scrub start 1", script{"nodes": {adminapi.NodeList{}}, "scrub/start": {scrubs(idle1, idle2)},
			"scrub": {scrubs(idle1, idle2), scrubs(idle1, idle2), scrubs(done1, idle2)}}, 0, "scrub: 0.0%, 0 of 1 drives done|1 drive found no damage"},
		{"scrub start", script{"nodes": {cluster}, "scrub/start": {scrubs(done1)},
			"scrub": {scrubs(idle1), scrubs(idle2), scrubs(done1), scrubs(idle2), scrubs(done1), scrubs(done2)}}, 1, "scrub: 50.0%|found 2 damaged shards"},
		{"lost accept 1-b", script{"lost/accept": {adminapi.LossReport{Number: "1-b"}}, "lost/reports": {adminapi.LossReports{}, loss(3), loss(0)}}, 0, "restart: 25.0%|restart is complete"},
		{"lost accept", nil, 2, "requires a plan number"},
		{"replication add b r/b --existing", script{"replication/add": {adminapi.ReplicationList{}}, "replication/wait": replicating}, 0, "b: all earlier"},
		{"replication verify b", verification(adminapi.ReplicationStatus{Compared: &later}), 0, "r/b: comparing|found no difference"},
		{"replication verify b r/b", verification(adminapi.ReplicationStatus{Compared: &later, MissingCopies: 2}), 3, "2 copies are missing"},
		{"replication verify b", verification(adminapi.ReplicationStatus{NotVerified: "allow s3:GetObject"}), 0, "not verified: allow"},
		{"replication verify b", verification(adminapi.ReplicationStatus{}), 3, "was interrupted"},
		{"replication resync b", script{"replication/resync": {adminapi.ReplicationList{}}, "replication/wait": replicating}, 0, "b: all earlier"},
		{"replication retry b", script{"replication/retry": {adminapi.ReplicationList{}}, "replication/wait": {http.StatusPreconditionFailed}}, 3, "412"},
		{"drive release 2", script{"drives/release": {adminapi.DriveAnswer{}}, "heal": {adminapi.HealStatus{}},
			"drives": {adminapi.DriveList{Redundancy: adminapi.Redundancy{Behind: 1}}, adminapi.DriveList{}}}, 0, "waiting for drives to catch up"},
		{"info", script{"info": {adminapi.Info{Reason: "starting"}, adminapi.Info{Ready: true, Missing: []string{"node n5"}},
			adminapi.Info{Ready: true, Members: 4, Online: 3}, adminapi.Info{Ready: true, Members: 4, Online: 4}}}, 0, "waiting: starting|waiting: node n5|3 of 4 drives|4 of 4 online"},
	} {
		t.Run(c.line, func(t *testing.T) {
			run := func(p cli.Process, flags ...string) (int, string, string) {
				s := draining()
				for path, responses := range c.script {
					s.next[path] = responses
				}
				api := httptest.NewServer(s)
				defer api.Close()
				return adminAt(t, api.URL, p, append(strings.Fields(c.line), flags...)...)
			}
			code, stdout, stderr := run(cli.Process{}, "--wait")
			for want := range strings.SplitSeq(c.want, "|") {
				if code != c.code || !strings.Contains(stdout+stderr, want) {
					t.Fatalf("exit code %d, want %d and %q:\n%s%s", code, c.code, want, stdout, stderr)
				}
			}
			code, stdout, _ = run(cli.Process{}, "--wait", "--json")
			for line := range strings.Lines(stdout) {
				if code != c.code || !json.Valid([]byte(line)) {
					t.Fatalf("with --json: exit code %d, want %d and only JSON:\n%s", code, c.code, stdout)
				}
			}
			if c.want != planText {
				return
			}
			if _, stdout, _ = run(cli.Process{Terminal: func() (int, bool) { return 100, true }}, "--wait"); !strings.Contains(stdout, "\rplan 3 [######....") {
				t.Errorf("on a terminal, there is no progress bar: %q", stdout)
			}
			if code, stdout, _ = run(cli.Process{}); code != 0 || strings.Contains(stdout, "plan 3:") {
				t.Errorf("without --wait: exit code %d:\n%s", code, stdout)
			}
		})
	}
}

func TestWaitAgainstAServer(t *testing.T) {
	t.Parallel()
	s := newStore(t, 4)
	s.must([]string{"4 of 4 online"}, "info", "--wait")
	s.compared()
	s.must([]string{"the scrub of 4 drives found no damage"}, "scrub", "start", "--wait")
	s.must([]string{"the scrub of 1 drive found no damage"}, "scrub", "start", s.dirs[1], "--wait")
	s.must([]string{"last verified"}, "heal", "start", "--wait")
	s.must(nil, "drive", "quarantine", "2", "--force")
	s.must([]string{"back in service", "0 pending"}, "drive", "release", "2", "--wait")
	if code, _, stderr := s.admin("compare", "r/b", "b", "--wait=false"); code != 2 || !strings.Contains(stderr, "always waits") {
		t.Errorf("compare --wait=false: exit code %d, %q", code, stderr)
	}
}

func TestRevertWarnsIfThePlanHadFinished(t *testing.T) {
	for _, reverted := range []bool{false, true} {
		s := draining()
		s.next["layout/revert"] = []any{adminapi.LayoutReport{History: []adminapi.PlanRecord{{ID: 2}, {ID: 3, Reverted: reverted}}}}
		api := httptest.NewServer(s)
		code, _, stderr := adminAt(t, api.URL, cli.Process{}, "layout", "revert", "3")
		api.Close()
		if code != 0 || strings.Contains(stderr, "nothing was reverted") == reverted {
			t.Errorf("with reverted = %v, got exit code %d and %q, want 0 and a warning only for a finished plan", reverted, code, stderr)
		}
	}
}
