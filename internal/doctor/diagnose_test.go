package doctor

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

// transcript has one line for each branch, with its condition and its steps.
func transcript(f *Facts) string {
	var lines []string
	for _, x := range Diagnose(f).Findings {
		for _, b := range x.Branches {
			var steps []string
			for _, s := range b.Steps {
				steps = append(steps, cmp.Or(strings.TrimPrefix(s.Shell(), "ostraka "), s.Action))
			}
			lines = append(lines, strings.TrimSpace(x.Code+" "+b.If)+": "+strings.Join(steps, "; "))
		}
	}
	return "\n" + strings.Join(lines, "\n")
}

func TestDiagnose(t *testing.T) {
	n1, n2 := Node{Name: "n1", Ref: "n1", Offline: "failed"}, Node{Name: "n2", Ref: "n2"}
	mixed := []Drive{{Number: 1, Node: n1}, {Number: 2, Node: n1}, {Number: 3, Node: n2, Path: "/d3", Reopen: true}}
	for name, test := range map[string]struct {
		facts Facts
		want  string
	}{
		"healthy": {Facts{}, "\n"},
		"within the tolerance": {Facts{Offline: mixed}, `
DRIVE_OFFLINE can_return: bring_back; admin drive reopen /d3 --node n2
DRIVE_OFFLINE: provide_drive; admin drive replace /d3 --old 3 --yes --no-wait
NODE_OFFLINE can_return: bring_back
NODE_OFFLINE: shut_down; admin node drain n1 --dead --yes`},
		"beyond the tolerance": {Facts{Offline: mixed[:2], Removal: RemovalLossy, Shortage: 1, NoLeader: "x", VotersLost: true, PendingLoss: &PendingLoss{}}, `
NO_LEADER can_return: bring_back
NO_LEADER not_salvaged: stop_servers; salvage --to DIRECTORY DRIVE...; start_servers
NO_LEADER: admin recover --yes
TOO_MANY_OFFLINE can_return: bring_back
TOO_MANY_OFFLINE not_salvaged: stop_servers; salvage --to DIRECTORY DRIVE...; start_servers
TOO_MANY_OFFLINE: shut_down; add_nodes; admin node drain n1 --dead --accept-loss --yes`},
		"possibly cut off": {Facts{Offline: mixed[:2], Removal: RemovalLossy, NoLeader: "x", VotersLost: true, PossibleMajority: []string{"n1"}}, `
NO_LEADER can_return: bring_back
NO_LEADER not_salvaged: review; stop_servers; salvage --to DIRECTORY DRIVE...; start_servers
NO_LEADER: admin recover --yes --lost n1
TOO_MANY_OFFLINE can_return: bring_back
TOO_MANY_OFFLINE not_salvaged: review; stop_servers; salvage --to DIRECTORY DRIVE...; start_servers
TOO_MANY_OFFLINE: review; shut_down; admin node drain n1 --dead --accept-loss --yes`},
		"a restart in progress": {Facts{Rebuilding: true, Paused: Items{Count: 1}, HeldLosses: []uint64{1}}, `
BUCKETS_PAUSED: wait
LOSS_NOT_RELEASED: wait
REPAIRING: wait`},
		"lost objects during a restart": {Facts{Lost: Items{Count: 1}, Restarting: true}, `
OBJECTS_LOST have_copy: admin lost list --verify; copy_back
OBJECTS_LOST: wait`},
		"a loss before an integrity check": {Facts{HeldLosses: []uint64{1}, UncheckedLoss: true}, "\nLOSS_NOT_RELEASED: admin heal start"},
		"a loss during an integrity check": {Facts{HeldLosses: []uint64{1}, UncheckedLoss: true, Checking: true}, "\nLOSS_NOT_RELEASED: wait"},
		"a loss that a fast clock has dated": {Facts{HeldLosses: []uint64{1}, FutureLoss: true}, `
LOSS_NOT_RELEASED not_salvaged: stop_servers; salvage --to DIRECTORY DRIVE...; start_servers
LOSS_NOT_RELEASED: admin heal start --watch; admin lost list; admin lost release 1`},
		"a loss after an integrity check": {Facts{HeldLosses: []uint64{1}}, `
LOSS_NOT_RELEASED not_salvaged: stop_servers; salvage --to DIRECTORY DRIVE...; start_servers
LOSS_NOT_RELEASED: admin lost list; admin lost release 1`},
		"bit rot": {Facts{Lost: Items{Count: 1}, Unverified: true, Failing: 1}, `
OBJECTS_LOST have_copy: admin lost list --verify; copy_back
OBJECTS_LOST: admin lost write-off; admin lost write-off PLAN`},
		"bit rot before an upgrade is finalized": {Facts{Lost: Items{Count: 1}, NotFinalized: true}, `
OBJECTS_LOST have_copy: admin lost list --verify; copy_back
OBJECTS_LOST: admin lost write-off; admin lost write-off PLAN
NOT_FINALIZED: admin cluster finalize`},
		"a silent node without drives": {Facts{IdleNodes: []Node{n1}}, `
NODE_NOT_REMOVED can_return: bring_back
NODE_NOT_REMOVED: admin node remove n1`},
		"voters on full disks": {Facts{NoLeader: "x", VotersLost: true, Full: []uint16{1, 2}, OfflineFull: true}, `
NO_LEADER: wait
DRIVES_FULL: admin usage; review`},
		"no leader, seen from a node without online drives": {Facts{NoLeader: "x", NoRecoveryDrive: true,
			Offline: []Drive{{Number: 1}}, Removal: RemovalSafe, LayoutFacts: LayoutFacts{MayDrain: true}}, `
NO_LEADER: review
DRIVE_OFFLINE can_return: bring_back
DRIVE_OFFLINE: wait`},
		"not ready although the offline drive is tolerated": {Facts{NotReady: "x", Offline: mixed[:1]}, `
NODE_OFFLINE can_return: bring_back
NODE_OFFLINE: shut_down; admin node drain n1 --dead --yes
NOT_READY: wait`},
		"blocked partitions": {Facts{BlockedPartitions: 3, Unreadable: true}, "\nPARTITIONS_BLOCKED: wait"},
		"a missing key": {Facts{MissingKeys: 1}, `
KEYS_MISSING may_have_key: review; admin heal start
KEYS_MISSING have_backup: admin restore BACKUP; admin heal start
KEYS_MISSING have_copy: admin heal status; copy_back
KEYS_MISSING: review`},
		"a hung server": {Facts{Hung: true}, "\nSERVER_UNREACHABLE: review"},
		"a drive with the wrong owner": {Facts{Offline: []Drive{{Number: 1, Cause: CauseDenied}}, Removal: RemovalLossy}, `
TOO_MANY_OFFLINE: bring_back`},
		"a needed drive with a damaged database": {Facts{Offline: []Drive{{Number: 1, Path: "/d1"}}, Removal: RemovalLossy,
			Reports: []Report{{Findings: []Finding{DamagedDatabase(DamagedDrive{Number: 1})}}}}, `
TOO_MANY_OFFLINE can_return: bring_back
TOO_MANY_OFFLINE not_salvaged: stop_servers; salvage --to DIRECTORY DRIVE...; start_servers
TOO_MANY_OFFLINE: review; provide_drive; admin drive replace /d1 --old 1 --force --yes --no-wait
DATABASE_DAMAGED: wait`},
		"changed addresses": {Facts{Offline: mixed[:2], Removal: RemovalLossy, Reports: []Report{{Isolated: true}}}, `
TOO_MANY_OFFLINE addresses_changed: review
TOO_MANY_OFFLINE can_return: bring_back
TOO_MANY_OFFLINE not_salvaged: stop_servers; salvage --to DIRECTORY DRIVE...; start_servers
TOO_MANY_OFFLINE: shut_down; admin node drain n1 --dead --accept-loss --yes`},
		"an unreachable server": {Facts{Unreachable: "x"}, `
SERVER_UNREACHABLE stopped: start_servers
SERVER_UNREACHABLE: review; doctor DRIVE...`},
		"a plan that ignores a dead drive": {Facts{Unplanned: []uint16{4}, Plan: &Plan{ID: 7}}, "\nREBUILD_BLOCKED: admin layout revert 7"},
		"no parity":                        {Facts{NoParity: true}, "\nNO_REDUNDANCY: review"},
		"a lost control plane": {Facts{Stopped: &Stopped{RestoreAt: "/d 1", HasRecoveryFile: true}}, `
CONTROL_PLANE_LOST more_drives: doctor DRIVE...
CONTROL_PLANE_LOST have_backup: admin restore --drive '/d 1' BACKUP; start_servers
CONTROL_PLANE_LOST: admin restore --drive '/d 1'; start_servers`},
	} {
		if got := transcript(&test.facts); got != test.want {
			t.Errorf("%s: got%s\nwant%s", name, got, test.want)
		}
	}
}

func TestFailingRequestsAndUnexaminedDrivesNeedAttention(t *testing.T) {
	for _, f := range []Facts{{Unreadable: true}, {Unwritable: true, Working: true},
		{Stopped: &Stopped{HasControlPlane: true, NotGiven: []uint16{2}}},
		{Stopped: &Stopped{HasControlPlane: true}}} {
		if d := Diagnose(&f); !d.NeedsAttention {
			t.Errorf("%+v: got %+v, want a finding that needs attention", f, d.Findings)
		}
	}
}

func TestAdviceStatesWhatItLoses(t *testing.T) {
	for want, f := range map[string]Facts{
		"become unreadable":            {Offline: []Drive{{Number: 1}}, Removal: RemovalLossy},
		"deletions reach the replicas": {Private: Items{Count: 1}},
		"bucket policies are lost":     {Stopped: &Stopped{RestoreAt: "/d1", HasRecoveryFile: true}},
		"access keys also return":      {MissingKeys: 1},
	} {
		if got := fmt.Sprint(Diagnose(&f).Findings); !strings.Contains(got, want) {
			t.Errorf("the findings %s do not contain %q", got, want)
		}
	}
	if got := Diagnose(&Facts{NoLeader: "x", VotersLost: true}).Findings[0].Brief(); !strings.Contains(got, "cannot be undone") {
		t.Errorf("the brief form %q does not warn of an irreversible command", got)
	}
}

func TestLostObjectsNameTheirReplicas(t *testing.T) {
	f := Diagnose(&Facts{Lost: Items{Count: 1}, Replicas: []string{"far/photos"}}).Findings[0]
	if text := f.Branches[0].Steps[1].Text; !strings.Contains(text, "far/photos") {
		t.Errorf("the step is %q, want it to name the replica", text)
	}
}
