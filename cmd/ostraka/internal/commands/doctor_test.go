//go:build linux || darwin

package commands

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/doctor"
)

// exampleFindings returns an example of each finding that a process reports about itself.
func exampleFindings() []doctor.Finding {
	var warnings []doctor.Finding
	for _, code := range doctor.WarningCodes() {
		warnings = append(warnings, doctor.Warn(code, "a reason")...)
	}
	return slices.Concat(
		warnings,
		[]doctor.Finding{doctor.FailingAlerts("target 1", "a reason"), doctor.FailingHeartbeat("a reason"), doctor.RepeatedCrashes(3)},
		doctor.Expiry(doctor.Authority, time.Unix(0, 0), time.Unix(1, 0)),
		doctor.Memory(1),
		[]doctor.Finding{doctor.ReplacedProgram(true), doctor.ReplacedProgram(false)},
		[]doctor.Finding{
			doctor.Divergence{Others: []string{"n2"}, OthersStopped: true}.Finding(),
			doctor.Divergence{Others: []string{"n2"}, Stopped: true}.Finding(),
			doctor.Divergence{Others: []string{"n2"}, Stopped: true, OthersStopped: true}.Finding(),
			doctor.ForgottenBucket(7),
		},
		[]doctor.Finding{doctor.UnreadableShards(1, 2, 3)},
		doctor.LostWrites([]uint16{1, 2}),
		[]doctor.Finding{doctor.KeptDatabases(1, []string{"/mnt/d1/meta/retired-1-1"}, 1<<20)},
		doctor.ChangedKMSKeys([]string{"ledger"}),
		[]doctor.Finding{doctor.FailingConnections("n2", "a reason")},
		[]doctor.Finding{
			doctor.DamagedDatabase(doctor.DamagedDrive{Number: 1, Path: "/d1", Cause: "a cause"}),
			doctor.DamagedDatabase(doctor.DamagedDrive{Number: 1, Path: "/d1", Cause: "a cause", Obstacle: "a reason", Unsafe: true, Repair: []string{"/d1"}}),
		},
		[]doctor.Finding{doctor.InvalidSettings(), doctor.UnwritableAuditLog("a reason"), doctor.LowFileLimit(1, 1), doctor.PausedScrub()},
		doctor.ControlPlaneUsage(1, 1),
		doctor.FullQuotas([]string{"bucket photos"}, false),
		doctor.DroppedEvents([]string{"photos"}, false),
		doctor.DeletedBuckets(1_000_000, 2_000_000),
		[]doctor.Finding{doctor.FailingLDAP("a reason"), doctor.UnwritableAccessLog("a reason"), doctor.UnwritableServerLog("a reason")},
		[]doctor.Finding{doctor.IncompleteReplication([]doctor.IncompleteCopy{{Bucket: "photos", Destination: "dr/photos", Misses: 2}}, false)},
		[]doctor.Finding{doctor.LateImportWrites("old", "photos", "a detail")},
		[]doctor.Finding{doctor.UnstartedReplication([]string{"photos"}, false), doctor.UnconvertedProtections(map[string][]string{"photos": {"a rule"}})},
		[]doctor.Finding{doctor.HeldImportDeletions("old", "photos", 3, 4), doctor.FailingImport("old", []string{"a reason"})},
		doctor.RepeatedDamage(1, "/d1", 2),
		[]doctor.Finding{doctor.RemainingMinIOFiles()},
		doctor.UnrestrictedRootKeys([]doctor.UserKey{{User: "admin", ID: "AKIA1"}}),
		doctor.HiddenClients("10.0.0.1"),
		doctor.RevokedACLs([]string{"photos"}),
		doctor.ListableBuckets([]doctor.PolicyCorrection{{Bucket: "photos", Policy: "{}"}}),
		doctor.PoliciesThatDenyUsers([]doctor.PolicyCorrection{{Bucket: "photos", Policy: "{}"}}),
		[]doctor.Finding{doctor.RepeatedWarnings([]string{"failed"})},
		[]doctor.Finding{doctor.UnfreedSpace(1, 1<<20, nil)},
		[]doctor.Finding{doctor.SlowClock("a reason"), doctor.FastClock("a reason"), doctor.ClocksDisagree()},
		[]doctor.Finding{doctor.FastLockTime("2 days"), doctor.SlowLockTime("2 days"), doctor.UnconfirmedClockJump("2 years")},
		doctor.ExposedServerTokens([]string{"/d1/server-token"}),
		doctor.ChangingUndoWindows([]doctor.UndoWindowChange{{Bucket: "photos", Days: 7}}),
		[]doctor.Finding{doctor.UndoWindowEvent{Bucket: "photos", Days: 7}.Finding(), doctor.UndoWindowEvent{Node: "n2"}.Finding()},
		[]doctor.Finding{doctor.UndoWindowEvent{Drive: 3, Method: "drain"}.Finding()},
	)
}

// randomFacts returns facts in which each problem is present with some probability.
func randomFacts(r *rand.Rand) *doctor.Facts {
	is := func() bool { return r.IntN(3) == 0 }
	number := func() int { return max(r.IntN(6)-3, 0) }
	text := func() string { return strings.Repeat("a reason", number()) }
	list := func() []string { return strings.Fields(text()) }
	drives := func() []uint16 { return []uint16{7, 8}[:number()] }
	switch r.IntN(10) {
	case 0:
		return &doctor.Facts{Unreachable: "connection refused"}
	case 1, 2:
		return &doctor.Facts{Stopped: &doctor.Stopped{Flags: []string{"--metadata-dir", "/ssd"}, Problems: list(), NotGiven: drives(),
			HasControlPlane: is(), RestoreAt: "/mnt/my disk", HasRecoveryFile: is()}}
	}
	f := &doctor.Facts{NotReady: text(), NoLeader: text(), VotersLost: is(), Unreadable: is(), Unwritable: is(), NoParity: is(), MustDrain: is(),
		Shortage: number(), Full: drives(), Layout: 5, Unplanned: drives(), Stalled: list(), Rebuilding: is(), HasRetired: is(),
		HeldLosses: []uint64{1, 2}[:number()], UncheckedLoss: is(), Checking: is(), BlockedPartitions: number(),
		Lost: doctor.Items{Count: number()}, Replicas: list(), MissingKeys: int64(number()),
		Paused: doctor.Items{Count: number()}, Private: doctor.Items{Count: number()}, HealingPaused: is(), Failing: number(), Working: is(),
		Unverified: is(), FailingDestinations: number(), FailingTargets: number(), NotFinalized: is(),
		NoRecoveryDrive: is(), PossibleMajority: list()}
	shortages := func() []doctor.Shortage { return []doctor.Shortage{{Drive: 7, Bytes: 1}}[:number()/2] }
	f.LayoutFacts = doctor.LayoutFacts{Narrow: number(), Shortfalls: list(), Obstacles: list(), Replacing: is(), Undrained: drives(),
		MoveShortages: shortages(), FullDestinations: drives(), RecodingShortages: shortages(), MayDrain: is(),
		RebuildShortages: shortages()}
	node := doctor.Node{Name: "it's n1", Ref: "it's n1", Offline: text()}
	for _, num := range drives() {
		f.Offline = append(f.Offline, doctor.Drive{Number: num, Node: node, Path: "/mnt/$(d)", Release: is(), Reopen: is(),
			Cause: doctor.Cause(r.IntN(4))})
		f.Removal = doctor.Removal(r.IntN(3))
	}
	if is() {
		f.UnusedPaths = []doctor.Drive{{Path: "/mnt/new disk"}, {Node: node, Path: "/mnt/$(d)"}}
	}
	for _, num := range drives() {
		f.FailingDrives = append(f.FailingDrives, doctor.Drive{Number: num, Node: node, Path: "/mnt/$(d)", Cause: doctor.Cause(r.IntN(5))})
	}
	if r.IntN(20) == 0 {
		f.Stopped = &doctor.Stopped{Chown: []string{"chown -R 1:1 /d1"}}
	}
	if is() {
		f.Plan, f.IdleNodes = &doctor.Plan{ID: 3}, []doctor.Node{node}
		f.FailedGateways = f.IdleNodes
	}
	if is() {
		f.Reports = []doctor.Report{
			{Node: "n2", Findings: exampleFindings(), Isolated: true,
				Stalls: []doctor.Stall{{Kind: doctor.PlanWork}, {Behind: true, Growing: is()}}},
			{Node: "n3", Ahead: time.Hour, Settled: true, Unreachable: map[string]string{"": "refused"}},
		}[:number()]
		f.Space = []doctor.Space{{Total: 1}}
		f.SharedDisks = number()
		f.Unknown = list()
	}
	if is() {
		f.PendingLoss = &doctor.PendingLoss{Number: "1-5f0c2a9e41d7", Partitions: 9}
	}
	return f
}

func TestDoctorAdviceParsesAndHasARunbook(t *testing.T) {
	const seed = 1
	r := rand.New(rand.NewPCG(seed, 0))
	matches := func(file, pattern string) (list []string) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
			list = append(list, string(m[1]))
		}
		return list
	}
	codes := doctor.Codes()
	sections := matches("../../../../docs/operations/recovery.md", `(?m)^#+ ([A-Z_]+)$`)
	slices.Sort(sections)
	if want := slices.Sorted(slices.Values(codes)); !slices.Equal(sections, want) {
		t.Fatalf("docs/operations/recovery.md has the sections %q, want one for each of doctor.Codes: %q", sections, want)
	}
	commands, seen := map[string][]string{}, map[string]bool{}
	for range 3000 {
		facts := randomFacts(r)
		findings := doctor.Diagnose(facts).Findings
		if !slices.IsSortedFunc(findings, func(a, b doctor.Finding) int {
			return slices.Index(codes, strings.Replace(a.Code, "NODE_OFF", "DRIVE_OFF", 1)) - slices.Index(codes, strings.Replace(b.Code, "NODE_OFF", "DRIVE_OFF", 1))
		}) {
			t.Fatalf("seed %d: the findings are not in the order of doctor.Codes: %+v", seed, findings)
		}
		for _, f := range findings {
			seen[f.Code] = true
			for i, b := range f.Branches {
				if (b.If == "") != (i == len(f.Branches)-1) || len(b.Steps) == 0 || i == 0 && b.If != "" && b.Irreversible {
					t.Fatalf("seed %d: want a harmless first branch, and a condition in all but the last: %+v", seed, f)
				}
				for _, s := range b.Steps {
					overrides := slices.Contains(s.Command, "--force") || slices.Contains(s.Command, "--accept-loss")
					if overrides && (facts.Removal != doctor.RemovalLossy || !b.Irreversible) {
						t.Fatalf("seed %d: %q overrides a safety check without need or warning: %+v", seed, s.Command, facts)
					}
					if s.Action == doctor.Run {
						commands[s.Shell()] = s.Command
					}
				}
			}
		}
	}
	if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, slices.Sorted(slices.Values(codes))) {
		t.Errorf("the examples have the codes %q, want %q: add the missing ones to exampleFindings or randomFacts", got, codes)
	}
	var script, want strings.Builder
	for quoted, args := range commands {
		c, rest, err := Root(cli.Process{Stdout: io.Discard, Stderr: io.Discard}).Find(args[1:])
		if err == nil {
			err = c.ParseFlags(rest)
		}
		if err == nil {
			err = c.ValidateArgs(c.Flags().Args())
		}
		if err != nil || c.HasSubCommands() {
			t.Errorf("`%s` is not a valid command: %v", quoted, err)
		}
		script.WriteString(`printf '%s\n' ` + quoted + "\n")
		want.WriteString(strings.Join(args, "\n") + "\n")
	}
	if got, err := exec.Command("/bin/sh", "-c", script.String()).Output(); err != nil || string(got) != want.String() {
		t.Errorf("a shell splits the commands into %q (%v), want %q", got, err, &want)
	}
}

// runDoctor runs the doctor, and returns its exit code and all of its output.
func runDoctor(t *testing.T, args ...string) (code int, out string) {
	t.Helper()
	var b bytes.Buffer
	code = Run(t.Context(), cli.Process{Args: append([]string{"doctor"}, args...), Environ: rootEnv, Stdout: &b, Stderr: &b})
	return code, b.String()
}

func TestDoctorCommand(t *testing.T) {
	s := newStore(t, 4)
	want := func(wantCode int, args []string, texts ...string) string {
		t.Helper()
		code, out := runDoctor(t, args...)
		if code != wantCode || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
			t.Errorf("doctor %q: exit code %d, want %d and %q:\n%s", args, code, wantCode, texts, out)
		}
		return out
	}
	online := []string{"--endpoint", s.url}
	s.compared()
	// The machine that runs this test may really be short of space or memory.
	if _, out := runDoctor(t, online...); strings.Contains(out, "DRIVES_ALMOST_FULL (warning)") || strings.Contains(out, "MEMORY_LOW") {
		t.Log("not checking the exit code 0:\n" + out)
	} else {
		want(0, online, "Nothing needs attention")
		if out := want(0, append(online, "--quiet")); out != "" {
			t.Errorf("doctor --quiet printed %q", out)
		}
	}

	s.must(nil, "drive", "quarantine", "2", "--force")
	want(1, online, "DRIVE_OFFLINE (warning): Drive 2 at "+s.dirs[1]+" is offline.", "ostraka admin drive release 2 --endpoint "+s.url,
		"Otherwise (CANNOT BE UNDONE):", "ostraka admin drive replace "+s.dirs[1]+" --old 2 --yes")
	s.must([]string{"DRIVE_OFFLINE", "Run `ostraka doctor`"}, "heal", "status")
	s.must(nil, "drive", "release", "2")
	s.must(nil, "heal", "pause")
	want(1, append(online, "--quiet"), "HEALING_PAUSED (warning)")
	s.must([]string{"HEALING_PAUSED", "Run `ostraka admin heal resume`"}, "info")

	s.stop()
	want(1, online, "SERVER_UNREACHABLE", "ostraka doctor DRIVE...")
	var d doctor.Diagnosis
	if err := json.NewDecoder(strings.NewReader(want(1, []string{"--json", s.dirs[0]}))).Decode(&d); err != nil || len(d.Findings) != 2 ||
		!slices.Equal(d.Findings[0].Drives, []uint16{2, 3, 4}) || d.Findings[0].Code != doctor.DrivesNotGiven {
		t.Errorf("with one of four drives: %+v, %v; want DRIVES_NOT_GIVEN and SERVER_STOPPED", d, err)
	}
	want(1, s.dirs, "SERVER_STOPPED (warning)", "is not running")
	want(1, append([]string{t.TempDir()}, s.dirs...), "SERVER_STOPPED (warning)", "no readable drive identity")
	want(2, append(online, s.dirs[0]), "either drives or --endpoint")
	for _, dir := range s.dirs {
		if err := os.RemoveAll(dir + "/meta"); err != nil {
			t.Fatal(err)
		}
	}
	if out := want(1, s.dirs, "CONTROL_PLANE_LOST", "ostraka salvage --to DIRECTORY DRIVE..."); strings.Contains(out, "restore") {
		t.Errorf("the doctor advises a restore, which needs the metadata databases:\n%s", out)
	}
}
