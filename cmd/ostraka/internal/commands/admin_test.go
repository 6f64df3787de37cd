package commands

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/admin/client"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/server"
)

var rootEnv = []string{"OSTRAKA_ACCESS_KEY=rootaccess", "OSTRAKA_SECRET_KEY=rootsecretkey-of-tests"}

// store is a complete in-process server with its own drive directories.
type store struct {
	t    *testing.T
	dirs []string
	url  string
	stop func()
}

// newStore creates n drive directories and starts a 2+2 server on the first four.
func newStore(t *testing.T, n int) *store {
	t.Helper()
	root := t.TempDir()
	s := &store{t: t}
	for i := range n {
		dir := filepath.Join(root, "d"+string(rune('1'+i)))
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		s.dirs = append(s.dirs, dir)
	}
	s.start(4)
	t.Cleanup(func() { s.stop() })
	return s
}

// start starts the server on the first n directories.
func (s *store) start(n int) {
	s.t.Helper()
	st, err := server.Start(context.WithoutCancel(s.t.Context()), server.Options{Drives: s.dirs[:n], AccessKey: "rootaccess", SecretKey: "rootsecretkey-of-tests"})
	if err != nil {
		s.t.Fatal(err)
	}
	s.url = "http://" + st.Address().String()
	s.stop = sync.OnceFunc(func() {
		if err := st.Close(); err != nil {
			s.t.Errorf("closing the store: %v", err)
		}
	})
}

// admin runs an admin command against the store.
func (s *store) admin(args ...string) (code int, stdout, stderr string) {
	s.t.Helper()
	return adminAt(s.t, s.url, cli.Process{}, args...)
}

// adminAt runs an admin command against url, using p as the template for the process.
func adminAt(t *testing.T, url string, p cli.Process, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errOut bytes.Buffer
	p.Args = append([]string{"admin", "--endpoint", url}, args...)
	p.Environ, p.Stdout, p.Stderr, p.Interrupted, p.PollInterval = rootEnv, &out, &errOut, func() {}, 5*time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	code = Run(ctx, p)
	return code, out.String(), errOut.String()
}

// compared waits until the server reports that no drive is behind and nothing needs repair.
func (s *store) compared() {
	s.t.Helper()
	for range 600 {
		var l adminapi.DriveList
		code, out, stderr := s.admin("drive", "list", "--json")
		if err := json.Unmarshal([]byte(out), &l); err != nil || code != 0 {
			s.t.Fatalf("the drives: code %d, %v, %s", code, err, stderr)
		}
		if l.Redundancy.Behind+l.Redundancy.Wanting == 0 {
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-s.t.Context().Done():
		}
	}
	s.t.Fatal("after a minute, drives are still being compared or records still need repair")
}

// must runs an admin command and checks that it succeeds and prints every string in has.
func (s *store) must(has []string, args ...string) string {
	s.t.Helper()
	code, out, stderr := s.admin(args...)
	if code != 0 {
		s.t.Errorf("admin %q: code %d, %s%s", args, code, out, stderr)
	}
	for _, want := range has {
		if !strings.Contains(out, want) {
			s.t.Errorf("admin %q does not print %q:\n%s", args, want, out)
		}
	}
	return out
}

// account returns the ID of the first account.
func (s *store) account() string {
	s.t.Helper()
	var list struct{ Accounts []adminapi.AccountInfo }
	if err := json.Unmarshal([]byte(s.must(nil, "account", "list", "--json")), &list); err != nil || len(list.Accounts) == 0 {
		s.t.Fatalf("accounts: %+v, %v", list, err)
	}
	return list.Accounts[0].ID
}

func TestTheAdminCommandsAgainstAServer(t *testing.T) {
	t.Parallel()
	s := newStore(t, 4)
	s.compared()
	s.must([]string{"2+2", "4 of 4 online", "2 more drives can fail"}, "info")
	s.must([]string{"ready", "online", s.dirs[3]}, "status")
	s.must([]string{"member", s.dirs[0], "4 of 4 drives"}, "drive", "list")
	s.must([]string{"health", "pending"}, "heal", "status")
	s.must([]string{"30d00h", s.dirs[2]}, "scrub", "status")

	s.must([]string{"total", "counted at"}, "usage")
	// A new deployment is already finalized.
	s.must([]string{"is finalized"}, "cluster", "finalize")

	t.Run("quotas", func(t *testing.T) {
		s.must([]string{"(none)"}, "quota", "list")
		s.must([]string{"account", "(root)", "10 GiB", "0%"}, "quota", "set", "--account", s.account(), "10", "gib")
		s.must([]string{"1.9 GiB"}, "quota", "set", "--account", "root", "2GB")
		for _, args := range [][]string{{"set", "nowhere", "1g"}, {"set", "x"}, {"set", "x", "much"}, {"set", "x", "0"}, {"set", "--account", "123", "1g"}, {"remove"}} {
			if code, out, _ := s.admin(append([]string{"quota"}, args...)...); code == 0 {
				t.Errorf("quota %q succeeded, want an error: %s", args, out)
			}
		}
		s.must([]string{"(none)"}, "quota", "remove", "--account", s.account())
	})

	t.Run("settings survive a restart", func(t *testing.T) {
		s.must([]string{"50 MiB/s"}, "heal", "limit", "50MiB/s")
		s.must([]string{"paused         true"}, "heal", "pause")
		s.must([]string{"14d00h"}, "scrub", "period", "14d")
		s.must([]string{"paused  true"}, "scrub", "pause")
		s.must([]string{"22:00-04:00 Europe/Berlin"}, "scrub", "window", "22:00-4:00", "Europe/Berlin")
		s.stop()
		s.start(4)
		s.must([]string{"50 MiB/s", "paused         true"}, "heal", "status")
		s.must([]string{"14d00h", "paused  true", "window  22:00-04:00 Europe/Berlin"}, "scrub", "status")
		s.must(nil, "scrub", "window", "off")
		s.must([]string{"limit          none"}, "heal", "limit", "off")
		s.must([]string{"paused         false"}, "heal", "resume")
		s.must([]string{"30d00h"}, "scrub", "period", "default")
		s.must([]string{"paused  false"}, "scrub", "resume")
	})

	t.Run("every command prints JSON", func(t *testing.T) {
		for _, args := range [][]string{{"info"}, {"status"}, {"drive", "list"}, {"heal", "status"}, {"heal", "start"}, {"heal", "pause"}, {"heal", "resume"},
			{"heal", "limit", "off"}, {"scrub", "status"}, {"scrub", "start"}, {"scrub", "start", s.dirs[0]}, {"scrub", "pause"}, {"scrub", "resume"},
			{"scrub", "period", "30d"}, {"drive", "quarantine", "1", "--dry-run"}, {"heal", "status", "--watch"}, {"usage", "--fresh"}, {"quota", "list"}, {"cluster", "finalize"}} {
			code, out, stderr := s.admin(append(args, "--json")...)
			if code != 0 || out == "" {
				t.Errorf("%q: code %d, %s", args, code, stderr)
			}
			for d := json.NewDecoder(strings.NewReader(out)); ; {
				var v map[string]any
				if err := d.Decode(&v); err == io.EOF {
					break
				} else if err != nil {
					t.Errorf("%q prints %q: %v", args, out, err)
					break
				}
			}
		}
	})

	for _, c := range []struct {
		name string
		args []string
		code int
		says string
	}{
		{"a new drive where one serves", []string{"drive", "replace", s.dirs[0]}, 1, "in service"},
		{"a new drive at a strange path", []string{"drive", "replace", "/no/such/path", "--old", "1"}, 2, "not one of the server's drive paths"},
		{"a new drive without need", []string{"drive", "replace", "/no/such/path"}, 2, "all drives are online"},
		{"an invalid drive", []string{"drive", "quarantine", "77"}, 2, "drive 77 does not exist"},
		{"waiting and not waiting", []string{"drive", "replace", s.dirs[0], "--wait", "--no-wait"}, 2, "cannot be combined"},
		{"an invalid rate", []string{"heal", "limit", "fast"}, 2, "50MiB"},
		{"a rate that is too low", []string{"heal", "limit", "10"}, 2, "64 KiB"},
		{"an invalid period", []string{"scrub", "period", "soon"}, 2, "14d"},
		{"a period that is too short", []string{"scrub", "period", "1m"}, 2, "1h"},
		{"a missing object", []string{"object", "inspect", "no-bucket/key"}, 2, "bucket"},
		{"a scrub of an invalid drive", []string{"scrub", "start", "/no/such/drive"}, 2, "drive list"},
		{"an unknown flag", []string{"drive", "list", "--colour"}, 2, "ostraka: unknown flag: --colour; see ostraka admin drive list --help\n"},
		{"an unknown command", []string{"drive", "destroy"}, 2, "destroy"},
	} {
		code, stdout, stderr := s.admin(c.args...)
		if code != c.code || !strings.Contains(stderr, c.says) || stdout != "" {
			t.Errorf("%s: code %d, printed %q and %q; want %d and %q", c.name, code, stdout, stderr, c.code, c.says)
		}
	}
}

// scripted is a fake admin API. It returns the listed responses for each path in order and then
// repeats the last one. It does not verify signatures.
type scripted struct {
	mu    sync.Mutex // guards the fields below
	next  map[string][]any
	asked []string
}

func (s *scripted) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	path := strings.TrimPrefix(r.URL.Path, "/-/admin/v1/")
	body, err := io.ReadAll(r.Body)
	list := s.next[path]
	if err != nil || len(list) == 0 {
		http.Error(w, "not in the script", http.StatusTeapot)
		return
	}
	s.asked = append(s.asked, path+" "+string(body))
	if len(list) > 1 {
		s.next[path] = list[1:]
	}
	if code, ok := list[0].(int); ok {
		w.WriteHeader(code)
		return
	}
	if err := json.NewEncoder(w).Encode(list[0]); err != nil {
		panic(err)
	}
}

// replacing returns the responses for a drive replacement that lasts several polls. One poll fails
// with 503.
func replacing() *scripted {
	r := adminapi.Replacement{ID: 4, Old: 2, New: 7, Path: "/d2", Phase: "membership"}
	plan := adminapi.ReplaceAnswer{DryRun: true, Old: 2, OldState: "absent", Path: "/d2", Before: adminapi.Redundancy{Members: 4, Here: 3, Readable: true, Writable: true, MayLose: 1},
		After: adminapi.Redundancy{Members: 4, Here: 3, Readable: true, Writable: true, MayLose: 1}, Warnings: []string{"healing is paused"}}
	done := plan
	done.DryRun, done.Replacement = false, &r
	job := func(state string, n int64) adminapi.HealStatus {
		left := 90.0
		return adminapi.HealStatus{
			State: "working",
			Jobs:  []adminapi.Job{{Kind: "rebuild", Drive: 7, State: state, Phase: "shards", Done: n, Total: 1000, Bytes: n << 20, BytesPerSecond: 5 << 20, Remaining: &left}},
		}
	}
	under := adminapi.DriveList{Replacements: []adminapi.Replacement{r}}
	stuck := adminapi.DriveList{Replacements: []adminapi.Replacement{r}}
	stuck.Replacements[0].Problem = "the path is not empty"
	return &scripted{next: map[string][]any{
		"drives/replace": {plan, done},
		"drives": {
			stuck,
			under,
			http.StatusServiceUnavailable,
			under,
			under,
			adminapi.DriveList{Redundancy: adminapi.Redundancy{Members: 4, Here: 4, Sound: 4, Readable: true, Writable: true, MayLose: 2}},
		},
		"heal": {adminapi.HealStatus{}, job("running", 250), job("running", 500), job("running", 1200), job("done", 1000)},
	}}
}

func TestReplacementIsFollowedToCompletion(t *testing.T) {
	script := replacing()
	h := httptest.NewServer(script)
	defer h.Close()
	code, out, stderr := adminAt(t, h.URL, cli.Process{}, "drive", "replace", "/d2", "--wait")
	if code != 0 {
		t.Fatalf("code %d: %s%s", code, out, stderr)
	}
	for _, want := range []string{"retire", "drive 2", "healing is paused", "1 more drive", "stalled: the path is not empty", "shards, 25.0%, 250 of 1,000 records, 250 MiB, 5.0 MiB/s, about 1m30s left",
		"waiting for the server", "rebuilt and verified", "2 more drives can fail"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output does not contain %q:\n%s", want, out)
		}
	}
	if strings.ContainsAny(out, "\r\x1b") {
		t.Errorf("the output contains control characters without a terminal: %q", out)
	}
	if first, second := script.asked[0], script.asked[1]; !strings.Contains(first, `"dry_run":true`) || strings.Contains(second, "dry_run") || !strings.Contains(second, `"old":2`) {
		t.Errorf("sent %q and then %q; want a dry run and then the plan that it showed", first, second)
	}
}

func TestIncompleteRebuildExitsWithCode1(t *testing.T) {
	script := replacing()
	jobs := script.next["heal"]
	last := jobs[len(jobs)-1].(adminapi.HealStatus)
	last.Jobs[0].Bad, last.Jobs[0].Repaired = 3, 1
	for _, asJSON := range []string{"--json=false", "--json"} {
		h := httptest.NewServer(script)
		code, out, stderr := adminAt(t, h.URL, cli.Process{}, "drive", "replace", "/d2", "--wait", asJSON)
		h.Close()
		if code != 1 || !strings.Contains(stderr, "2 items could not be repaired") || strings.Contains(out, "rebuilt and verified") {
			t.Errorf("%s: code %d, %q, %q", asJSON, code, out, stderr)
		}
		script = replacing()
		script.next["heal"] = []any{last}
	}
}

func TestTerminalGetsAPromptAndAProgressBar(t *testing.T) {
	on := func(width int) func() (int, bool) { return func() (int, bool) { return width, true } }
	h := httptest.NewServer(replacing())
	defer h.Close()
	code, out, stderr := adminAt(t, h.URL, cli.Process{Terminal: on(120), Stdin: strings.NewReader("y\n")}, "drive", "replace", "/d2")
	if code != 0 || !strings.Contains(stderr, "Continue?") || !strings.Contains(out, "\rrebuild of drive 7 [######..................] shards  25.0%  250/1,000 records  250 MiB") ||
		!strings.Contains(out, "99.9%") ||
		!strings.Contains(out, "1m30s left") {
		t.Errorf("code %d, printed %q and %q", code, out, stderr)
	}
	for line := range strings.SplitSeq(out[strings.Index(out, "\r"):strings.LastIndex(out, "\r")], "\r") {
		if n := len(strings.TrimSuffix(line, "\x1b[K")); n > 119 {
			t.Errorf("a line of %d columns: %q", n, line)
		}
	}
	script := replacing()
	h2 := httptest.NewServer(script)
	defer h2.Close()
	code, _, stderr = adminAt(t, h2.URL, cli.Process{Terminal: on(100), Stdin: strings.NewReader("\n")}, "drive", "replace", "/d2")
	if code != 4 || !strings.Contains(stderr, "nothing was changed") || len(script.asked) != 1 {
		t.Errorf("after declining: code %d, %q, requests %q; want 4 and only the dry run", code, stderr, script.asked)
	}
}

// draining returns the responses for draining and force-removing drives.
func draining() *scripted {
	plan := adminapi.PlanReport{Layout: 377, Number: "377-9f2c41d0", Moves: 12, Leaving: []uint16{9}}
	begun := plan
	begun.ID = 3
	return &scripted{next: map[string][]any{"layout/plan": {plan}, "layout/apply": {begun},
		"drives/give-up": {adminapi.GiveUpAnswer{DryRun: true, Drives: []uint16{9}, Plan: &plan}, adminapi.GiveUpAnswer{Drives: []uint16{9}, Plan: &begun}}}}
}

var drainCommands = [][]string{{"node", "drain", "n1"}, {"drive", "drain", "9"}, {"node", "drain", "n1", "--dead"}, {"drive", "drain", "9", "--dead"}}

func TestDrainWithoutTerminalRequiresConfirmation(t *testing.T) {
	none := func() (int, bool) { return 0, false }
	is := func() (int, bool) { return 80, true }
	for _, args := range drainCommands {
		for _, c := range []struct {
			name  string
			p     cli.Process
			more  []string
			code  int
			says  string
			asked int
		}{
			{"no from a pipe", cli.Process{Terminal: none, Stdin: strings.NewReader("n\n")}, nil, 2, "--yes", 0},
			{"yes from a pipe", cli.Process{Terminal: none, Stdin: strings.NewReader("y\n")}, nil, 2, "outside a terminal", 0},
			{"nothing to read from", cli.Process{Terminal: is}, nil, 2, "--yes", 0},
			{"sure", cli.Process{Terminal: none, Stdin: strings.NewReader("n\n")}, []string{"--yes"}, 0, "", 2},
			{"no from a terminal", cli.Process{Terminal: is, Stdin: strings.NewReader("n\n")}, nil, 4, "nothing was changed", 1},
			{"yes from a terminal", cli.Process{Terminal: is, Stdin: strings.NewReader("y\n")}, nil, 0, "Continue?", 2},
		} {
			script := draining()
			h := httptest.NewServer(script)
			code, out, stderr := adminAt(t, h.URL, c.p, slices.Concat(args, c.more)...)
			h.Close()
			if code != c.code || !strings.Contains(stderr, c.says) || len(script.asked) != c.asked || c.asked == 0 && out != "" {
				t.Errorf("%q, %s: code %d, printed %q and %q, sent %q; want %d, %q and %d requests",
					args, c.name, code, out, stderr, script.asked, c.code, c.says, c.asked)
			}
		}
	}
}

func TestPlanIsAppliedByItsDisplayedNumber(t *testing.T) {
	script := draining()
	h := httptest.NewServer(script)
	defer h.Close()
	code, out, stderr := adminAt(t, h.URL, cli.Process{}, "layout", "plan", "--profile", "4+4", "--drain-node", "n1", "--drain-drive", "9,12")
	_, line, _ := strings.Cut(out, "to start this plan: ostraka admin ")
	if want := "layout apply 377-9f2c41d0 --profile 4+4 --drain-drive 9 --drain-drive 12 --drain-node n1\n"; code != 0 || line != want {
		t.Errorf("code %d, printed %q, want %q; %s", code, line, want, stderr)
	}
	for _, args := range [][]string{strings.Fields(line), {"layout", "apply", "377"}, {"node", "drain", "n1", "--yes"}} {
		if code, out, stderr := adminAt(t, h.URL, cli.Process{}, args...); code != 0 || !strings.Contains(out, "plan 3 is running") || strings.Contains(out, "to start this plan") {
			t.Errorf("%q: code %d, printed %q and %q", args, code, out, stderr)
		}
	}
	for i, want := range map[int]string{1: `"layout":377,"plan_number":"377-9f2c41d0","drain_drives":[9,12],"drain_nodes":["n1"],"profile":"4+4"`,
		3: `{"layout":377}`, 5: `"plan_number":"377-9f2c41d0"`} {
		if !strings.Contains(script.asked[i], want) {
			t.Errorf("sent %q, want %s", script.asked[i], want)
		}
	}
	for _, number := range []string{"x", "0", "-1", "377-", "377-9f2c41d", "377-9F2C41D0", "0-9f2c41d0", "377-9f2c41d0-"} {
		if code, _, stderr := adminAt(t, h.URL, cli.Process{}, "layout", "apply", "--", number); code != 2 {
			t.Errorf("%q: got code %d and %q, want 2", number, code, stderr)
		}
	}
	if len(script.asked) != 6 {
		t.Errorf("sent %q, want 6 requests", script.asked)
	}
}

func TestDriveIsForceAddedOnlyOnRequest(t *testing.T) {
	script := &scripted{next: map[string][]any{"drives/add": {http.StatusPreconditionFailed, adminapi.AddDriveAnswer{Drive: 14, Path: "/d1"}}}}
	h := httptest.NewServer(script)
	defer h.Close()
	if code, _, stderr := adminAt(t, h.URL, cli.Process{}, "drive", "add", "/d1"); code != 3 {
		t.Errorf("a rejected request: code %d, %q; want 3", code, stderr)
	}
	if code, out, stderr := adminAt(t, h.URL, cli.Process{}, "drive", "add", "/d1", "--force"); code != 0 || !strings.Contains(out, "is now drive 14") {
		t.Errorf("with --force: code %d, %q, %q; want 0 and drive 14", code, out, stderr)
	}
	if want := []string{`drives/add {"path":"/d1"}`, `drives/add {"path":"/d1","force":true}`}; !slices.Equal(script.asked, want) {
		t.Errorf("sent %q, want %q", script.asked, want)
	}
}

func TestDriveAddPrintsTheRecommendedPlan(t *testing.T) {
	plan := adminapi.PlanReport{
		Number:           "5-9f2c41d0",
		Drives:           []adminapi.DriveChange{{Drive: 1}, {Drive: 2}},
		RecodedBytes:     new(uint64(3 << 30)),
		ObjectBytesAfter: 8 << 30,
		After:            adminapi.Exposure{Drives: 1},
		Domains:          []adminapi.DomainLoss{{Name: "node "}},
		Notes:            []string{"it cannot be undone"},
	}
	diagnosis := doctor.Diagnose(&doctor.Facts{NoParity: true, UnusedPaths: []doctor.Drive{{Path: "/d3"}}})
	for name, c := range map[string]struct {
		layout any
		want   []string
	}{
		"no parity": {adminapi.LayoutReport{Profile: "1+0", RecommendedProfile: "1+1"}, []string{"from 1+0 to 1+1", "3.0 GiB of existing objects",
			"8.0 GiB usable", "1 drive (currently 0 drives)", "it cannot be undone", "layout apply 5-9f2c41d0 --profile 1+1\n", "drive add /d3"}},
		"parity":         {adminapi.LayoutReport{Profile: "2+1"}, []string{"keep the erasure profile 2+1", "layout apply 5-9f2c41d0\n"}},
		"a running plan": {adminapi.LayoutReport{Plan: &adminapi.OpenPlan{ID: 4}}, []string{"plan 4 is still running", "run: ostraka admin layout plan"}},
		"no permission":  {http.StatusForbidden, []string{"is now drive 2", "run: ostraka admin layout plan"}},
	} {
		h := httptest.NewServer(&scripted{next: map[string][]any{"drives/add": {adminapi.AddDriveAnswer{Drive: 2, Path: "/d2"}},
			"layout": {c.layout}, "layout/plan": {plan}, "doctor": {diagnosis}}})
		code, out, stderr := adminAt(t, h.URL, cli.Process{}, "drive", "add", "/d2")
		h.Close()
		missing := slices.ContainsFunc(c.want, func(text string) bool { return !strings.Contains(out, text) })
		if code != 0 || missing || strings.Contains(strings.ToLower(out), "node") {
			t.Errorf("%s: code %d, printed %q and %q; want %q, and nothing about nodes", name, code, out, stderr, c.want)
		}
	}
}

func TestUnseenPlanSpreadsDataWithoutParityOnlyAfterAWarning(t *testing.T) {
	plan := adminapi.PlanReport{SpreadsWithoutParity: true, Warnings: []string{"each drive adds risk"}}
	terminal := func() (int, bool) { return 80, true }
	for name, c := range map[string]struct {
		p       cli.Process
		applies bool
	}{
		"declined":    {cli.Process{Terminal: terminal, Stdin: strings.NewReader("n\n")}, false},
		"confirmed":   {cli.Process{Terminal: terminal, Stdin: strings.NewReader("y\n")}, true},
		"in a script": {cli.Process{}, true},
	} {
		script := &scripted{next: map[string][]any{"layout/plan": {plan}, "layout/apply": {plan}}}
		h := httptest.NewServer(script)
		code, out, stderr := adminAt(t, h.URL, c.p, "layout", "apply", "5")
		h.Close()
		applied := slices.Contains(script.asked, `layout/apply {"layout":5}`)
		if applied != c.applies || (code == 0) != c.applies || !strings.Contains(stderr, "WARNING: each drive adds risk") {
			t.Errorf("%s: code %d, sent %q, printed %q and %q; want the warning, and applied = %t", name, code, script.asked, out, stderr, c.applies)
		}
	}
}

func TestDrainPrintsJSON(t *testing.T) {
	for _, args := range drainCommands {
		script := draining()
		h := httptest.NewServer(script)
		code, out, stderr := adminAt(t, h.URL, cli.Process{}, slices.Concat(args, []string{"--yes", "--json"})...)
		var a struct {
			ID   uint64 // plan ID
			Plan struct{ ID uint64 }
		}
		if err := json.Unmarshal([]byte(out), &a); err != nil || code != 0 || a.ID+a.Plan.ID != 3 {
			t.Errorf("%q: code %d, printed %q and %q, %v; want plan 3", args, code, out, stderr, err)
		}
		script.next = map[string][]any{"layout/plan": {http.StatusPreconditionFailed}, "drives/give-up": {adminapi.GiveUpAnswer{DryRun: true, Refused: "much is lost"}}}
		for _, c := range []struct {
			more []string
			code int
			kind string
		}{{[]string{"--yes", "--json"}, 3, "precondition failed"}, {[]string{"--json"}, 2, "invalid"}} {
			code, out, stderr := adminAt(t, h.URL, cli.Process{Terminal: func() (int, bool) { return 80, true }, Stdin: strings.NewReader("y\n")}, slices.Concat(args, c.more)...)
			var f adminapi.Failure
			if err := json.Unmarshal([]byte(stderr), &f); err != nil || code != c.code || out != "" || f.Error.Kind != c.kind {
				t.Errorf("%q %q: code %d, printed %q and %q, %v; want %d and %q", args, c.more, code, out, stderr, err, c.code, c.kind)
			}
		}
		h.Close()
	}
}

func TestRejectionWithoutForceExitsWithCode3(t *testing.T) {
	bad := adminapi.Redundancy{Members: 4, Here: 1, ReadsNeed: 2}
	script := &scripted{next: map[string][]any{
		"drives/replace":    {adminapi.ReplaceAnswer{DryRun: true, Old: 2, Refused: "afterwards data is away", After: bad}},
		"drives/quarantine": {adminapi.DriveAnswer{DryRun: true, Drive: 2, Refused: "afterwards data is away", After: bad}},
	}}
	h := httptest.NewServer(script)
	defer h.Close()
	for _, args := range [][]string{{"drive", "replace", "/d2"}, {"drive", "quarantine", "2"}} {
		code, _, stderr := adminAt(t, h.URL, cli.Process{}, args...)
		if code != 3 || !strings.Contains(stderr, "--force") {
			t.Errorf("%q: code %d, %q", args, code, stderr)
		}
	}
	if len(script.asked) != 2 {
		t.Errorf("sent %q, want only the plans", script.asked)
	}
}

func TestInterruptedWaitExitsWithCode4AndReportsOngoingWork(t *testing.T) {
	script := &scripted{next: map[string][]any{"drives": {adminapi.DriveList{}}, "heal": {adminapi.HealStatus{Jobs: []adminapi.Job{{Kind: "check", State: "running", Total: 10, Done: 1}}}}}}
	h := httptest.NewServer(script)
	defer h.Close()
	ctx, stop := context.WithCancel(t.Context())
	var out, errOut bytes.Buffer
	// Interrupt the command at its first output.
	first := writerFunc(func(b []byte) (int, error) { stop(); return out.Write(b) })
	code := Run(ctx, cli.Process{Args: []string{"admin", "--endpoint", h.URL, "heal", "status", "--watch"}, Environ: rootEnv, Stdout: first, Stderr: &errOut, PollInterval: time.Millisecond})
	if code != 4 || !strings.Contains(errOut.String(), "continues on the server") || !strings.Contains(out.String(), "check: running, 10.0%") {
		t.Errorf("code %d, %q, %q", code, out.String(), errOut.String())
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestWatchingExitsWithCode1IfRepairsRemain(t *testing.T) {
	for _, c := range []struct {
		name string
		last adminapi.HealStatus
		code int
	}{
		{"all is done", adminapi.HealStatus{State: "healthy"}, 0},
		{"nothing is known to be wrong", adminapi.HealStatus{State: "unknown"}, 0},
		{"data is lost, and nothing waits", adminapi.HealStatus{State: "degraded", Backlog: 2, Lost: []adminapi.LostData{{Bucket: 1, Key: "a"}, {Bucket: 1, Key: "b"}}}, 1},
		{"more is lost than is named", adminapi.HealStatus{State: "degraded", Backlog: 20, Lost: []adminapi.LostData{{Bucket: 1, Key: "a"}}, MoreLost: true}, 1},
		{"a drive is offline", adminapi.HealStatus{State: "degraded", Why: []string{"drive 2 is away"}, Backlog: 3, Blocked: 3}, 1},
	} {
		h := httptest.NewServer(&scripted{next: map[string][]any{
			"drives": {adminapi.DriveList{}, adminapi.DriveList{Replacements: []adminapi.Replacement{{ID: 1, Old: 2, New: 7}}}, adminapi.DriveList{}},
			"heal":   {adminapi.HealStatus{State: "working", Backlog: 9, Active: 1}, adminapi.HealStatus{State: "unknown"}, c.last}}})
		code, out, stderr := adminAt(t, h.URL, cli.Process{}, "heal", "status", "--watch")
		h.Close()
		if code != c.code || !strings.Contains(out, "repairs: 9 pending") || !strings.Contains(out, "drive 7 is replacing drive 2: waiting") {
			t.Errorf("%s: code %d, want %d: %s%s", c.name, code, c.code, out, stderr)
		}
	}
}

func TestWatchingExplainsWaitsAndAwaitsRetries(t *testing.T) {
	const reason = "the integrity check cannot run while a drive is offline"
	waiting := adminapi.HealStatus{State: "degraded", Jobs: []adminapi.Job{{Kind: "check", State: "waiting", LastError: reason}}}
	blocked := adminapi.HealStatus{State: "degraded", Backlog: 3, Blocked: 3}
	h := httptest.NewServer(&scripted{next: map[string][]any{
		"drives": {adminapi.DriveList{Redundancy: adminapi.Redundancy{Members: 4, Here: 4}}},
		"heal":   {waiting, waiting, blocked, adminapi.HealStatus{State: "healthy"}},
	}})
	defer h.Close()
	code, out, stderr := adminAt(t, h.URL, cli.Process{}, "heal", "status", "--watch")
	if code != 0 || strings.Count(out, reason) != 1 {
		t.Errorf("code %d, %q, %q; want success, and the reason once", code, out, stderr)
	}
}

func TestFinalizingAnOlderServerSaysSo(t *testing.T) {
	h := httptest.NewServer(&scripted{next: map[string][]any{"cluster/finalize": {adminapi.Finalization{Finalized: true}}}})
	defer h.Close()
	code, out, stderr := adminAt(t, h.URL, cli.Process{}, "cluster", "finalize")
	if code != 3 || out != "" || !strings.Contains(stderr, "only its own release") {
		t.Errorf("code %d, %q, %q", code, out, stderr)
	}
}

func TestStartedCheckIsReportedAndFollowed(t *testing.T) {
	at := func(n int64) *time.Time { x := time.Unix(n, 0); return &x }
	former := adminapi.Job{Kind: "check", State: "done", Begun: at(100), Ended: at(110)}
	is := func(state string, jobs ...adminapi.Job) adminapi.HealStatus {
		return adminapi.HealStatus{State: state, Jobs: append(jobs, former)}
	}
	next := adminapi.Job{Kind: "check", State: "running", Begun: at(200), Total: 10, Done: 1}
	ended := next
	ended.State, ended.Done, ended.Ended = "done", 10, at(203)
	script := &scripted{next: map[string][]any{"drives": {adminapi.DriveList{}}, "heal/start": {is("healthy"), is("working", next)},
		"heal": {is("healthy"), is("healthy"), is("working", next), is("healthy", ended)}, "scrub/start": {adminapi.ScrubReport{}, adminapi.ScrubReport{Paused: true}}}}
	h := httptest.NewServer(script)
	defer h.Close()
	for _, c := range []struct {
		args []string
		says []string
		not  string
	}{
		{[]string{"heal", "start"}, []string{"a full integrity check is starting\n", "heal status --watch"}, "healthy"},
		{[]string{"heal", "start"}, []string{"a full integrity check is running\n"}, "working"},
		{[]string{"heal", "start", "--watch"}, []string{"check: waiting to start\n", "check: running, 10.0%", "healthy", "took 3.0s"}, "is starting"},
		{[]string{"scrub", "start", "3"}, []string{"the scrub of drive 3 is starting", "scrub status"}, "period"},
		{[]string{"scrub", "start"}, []string{"all drives", "scrubbing is paused", "scrub resume"}, "is starting"},
	} {
		code, out, stderr := adminAt(t, h.URL, cli.Process{}, c.args...)
		for _, want := range c.says {
			if code != 0 || !strings.Contains(out, want) || strings.Contains(out, c.not) {
				t.Errorf("%q: code %d, %q, %q; want %q and no %q", c.args, code, out, stderr, want, c.not)
			}
		}
	}
}

func TestHealStartWaitsForItsOwnCheck(t *testing.T) {
	status := func(state string, started, seconds int64) adminapi.HealStatus {
		job := adminapi.Job{Kind: "check", State: state, Begun: new(time.Unix(started, 0))}
		if state == "done" {
			job.Ended = new(time.Unix(started+seconds, 0))
		}
		return adminapi.HealStatus{State: "healthy", Jobs: []adminapi.Job{job}}
	}
	// The third response falls between the earlier check and the requested one.
	earlier := status("running", 100, 0)
	h := httptest.NewServer(&scripted{next: map[string][]any{"drives": {adminapi.DriveList{}}, "heal/start": {earlier},
		"heal": {earlier, earlier, status("done", 100, 9), status("running", 200, 0), status("done", 200, 3)}}})
	defer h.Close()
	code, out, stderr := adminAt(t, h.URL, cli.Process{}, "heal", "start", "--watch")
	if code != 0 || !strings.Contains(out, "took 3.0s") {
		t.Errorf("code %d, want 0 and the result of the check that took 3 seconds:\n%s%s", code, out, stderr)
	}
}

func TestWithJSONAFailureIsAnObjectOnStderr(t *testing.T) {
	script := &scripted{next: map[string][]any{"drives/quarantine": {adminapi.DriveAnswer{DryRun: true, Refused: "data <would be> away"}}, "heal": {http.StatusServiceUnavailable}}}
	h := httptest.NewServer(script)
	defer h.Close()
	for _, c := range []struct {
		name string
		args []string
		code int
		kind string
		says string
	}{
		{"a rejected request", []string{"drive", "quarantine", "2", "--json"}, 3, "precondition failed", "data <would be> away"},
		{"a server that cannot", []string{"heal", "status", "--json"}, 1, "unavailable", "503"},
		{"an argument that is wrong", []string{"heal", "limit", "fast", "--json"}, 2, "invalid", "50MiB"},
		{"an argument too many", []string{"heal", "start", "x", "--json"}, 2, "invalid", "no argument"},
		{"an unknown flag", []string{"drive", "list", "--colour", "--json"}, 2, "invalid", "--colour"},
		{"no drive to drain", []string{"drive", "drain", "--json"}, 2, "invalid", "drive list"},
	} {
		code, out, stderr := adminAt(t, h.URL, cli.Process{}, c.args...)
		var f adminapi.Failure
		if err := json.Unmarshal([]byte(stderr), &f); err != nil || code != c.code || out != "" || f.Error.Kind != c.kind || !strings.Contains(f.Error.Message, c.says) {
			t.Errorf("%s: code %d, printed %q and %q, %v; want %d, %q and %q", c.name, code, out, stderr, err, c.code, c.kind, c.says)
		}
	}
	if code, _, stderr := adminAt(t, h.URL, cli.Process{}, "heal", "status", "--json=false"); code != 1 || !strings.HasPrefix(stderr, "ostraka: ") {
		t.Errorf("without --json: code %d, %q; want 1 and a plain error", code, stderr)
	}
}

func TestMinIOOnlyOptionsAreNotIgnoredElsewhere(t *testing.T) {
	file := filepath.Join(t.TempDir(), "state.yaml")
	if err := os.WriteFile(file, []byte("users: {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"apply", file, "--minio-root", "x"}, {"export", "--minio-root", "x"}, {"export", "--secrets", file + ".env"}} {
		if code, _, stderr := adminAt(t, "http://127.0.0.1:1", cli.Process{}, args...); code != 2 || !strings.Contains(stderr, "--minio-root") {
			t.Errorf("%q: code %d, %s", args, code, stderr)
		}
	}
}

func TestProxySettingsApplyWithCustomCA(t *testing.T) {
	if client.Trusting(x509.NewCertPool()).Proxy == nil {
		t.Error("with --ca, the proxy from the environment is ignored")
	}
}

func TestReplacementWaitsForALongSafetyCheck(t *testing.T) {
	script := replacing()
	checking := adminapi.ReplaceAnswer{DryRun: true, Refused: "not all records have been verified yet", Checked: 5000}
	script.next["drives/replace"] = append([]any{checking}, script.next["drives/replace"]...)
	h := httptest.NewServer(script)
	defer h.Close()
	code, out, stderr := adminAt(t, h.URL, cli.Process{}, "drive", "replace", "/d2")
	if code != 0 || !strings.Contains(stderr, "5000 so far") || !strings.Contains(out, "drive 7 is replacing drive 2") {
		t.Errorf("code %d, printed %q and %q; want the progress, and then the replacement", code, out, stderr)
	}
}
