package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/rootkeys"
	"github.com/ostraka/ostraka/internal/serverproof"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
)

// strictStore is a server or a cluster with the bucket "vault", which has Object Lock.
type strictStore struct {
	t        *testing.T
	nodes    []*stack
	gateways []*stack
	keys     rootkeys.Keys // the current root keys
}

func newStrictServer(t *testing.T, set func(*config.Server), dirs ...string) *strictStore {
	x := &strictStore{t: t, nodes: []*stack{opened(t, set, dirs...)}}
	return x.createVault()
}

// newStrictCluster opens nodes with one drive each, which are named n1, n2 and so on.
func newStrictCluster(t *testing.T, nodes, gateways int, profile string) *strictStore {
	x := &strictStore{t: t}
	x.openNodes(nodes, profile, func(*config.Server) {})
	for range gateways {
		x.gateways = append(x.gateways, gatewayOf(t, x.nodes[0].env.Settings))
	}
	return x.createVault()
}

// openNodes opens the nodes of a new cluster, and waits for its first layout.
func (x *strictStore) openNodes(nodes int, profile string, set func(*config.Server)) {
	for range nodes {
		x.addNode(func(cfg *config.Server) {
			set(cfg)
			if len(x.nodes) == 0 {
				cfg.Expect = nodes
				cfg.Profile = profile
			}
		})
	}
	for _, s := range x.nodes {
		x.await("the first layout", func() bool {
			return s.control.State().Expects().Nodes == 0 && s.admin.Redundancy(x.t.Context()).Here == nodes
		})
	}
}

func (x *strictStore) addNode(set func(*config.Server)) {
	cfg := testConfig(x.t.TempDir())
	cfg.Role = config.ServerRole
	cfg.Name = fmt.Sprint("n", len(x.nodes)+1)
	cfg.SecretFile = filepath.Join(x.t.TempDir(), "secret")
	if len(x.nodes) > 0 {
		first := x.nodes[0].env.Settings
		cfg.SecretFile = first.SecretFile
		cfg.Join = []string{first.Advertise}
	}
	set(cfg)
	x.nodes = append(x.nodes, openMember(x.t, cfg))
}

func (x *strictStore) createVault() *strictStore {
	keys, _, err := rootkeys.Read(x.nodes[0].env.Settings.Drives)
	mustSucceed(x.t, err)
	x.keys = keys
	applyState(x.t, x.nodes[0], undoState("none"), declare.Options{})
	return x
}

func (x *strictStore) await(condition string, holds func() bool) {
	x.t.Helper()
	awaitCondition(x.t, condition, holds)
}

// awaitCondition waits until holds returns true.
func awaitCondition(t testing.TB, condition string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !holds(); {
		if time.Now().After(deadline) || !retry.Sleep(t.Context(), 50*time.Millisecond) {
			t.Fatal("timed out waiting for " + condition)
		}
	}
}

// awaitVoters waits until every node is a voter of the control plane.
func (x *strictStore) awaitVoters() {
	x.await("the voters", func() bool {
		return slices.ContainsFunc(x.nodes, func(s *stack) bool { return s.control.Leads() && len(s.control.Cluster().Voters()) == len(x.nodes) })
	})
}

func (x *strictStore) setWindow(q bucket.UndoRequest) error {
	return object.NewUndoWindows(x.nodes[0].engine.Objects).Set(x.t.Context(), "vault", q)
}

func (x *strictStore) makeStrict() {
	x.t.Helper()
	mustSucceed(x.t, x.setWindow(bucket.UndoRequest{Days: 30, Strict: new(true)}))
}

// token returns the token on the first drive of s.
func (x *strictStore) token(s *stack) string {
	x.t.Helper()
	token, err := serverproof.Read(s.env.Settings.Drives[0])
	mustSucceed(x.t, err)
	return token
}

// sign returns a request from loopback that is signed with the root keys, and has a proof for each token.
func (x *strictStore) sign(ctx context.Context, method, target, body string, tokens ...string) *http.Request {
	r := httptest.NewRequestWithContext(ctx, method, "http://localhost"+target, strings.NewReader(body))
	r.RequestURI = target
	r.RemoteAddr = "127.0.0.1:50000"
	region := "us-east-1"
	if x.nodes[0].admin.RouteOf(r).Secret {
		region = adminapi.SecretsRegion
	}
	keys := auth.Credentials{AccessKeyID: x.keys.Access, Secret: x.keys.Secret}
	mustSucceed(x.t, auth.SignRequest(r, keys, region, "s3", auth.HashPayload([]byte(body)), time.Now()))
	serverproof.Attach(r.Header, tokens)
	return r
}

func (x *strictStore) send(ctx context.Context, to *stack, method, target, body string, tokens ...string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	to.handler.ServeHTTP(w, x.sign(ctx, method, target, body, tokens...))
	return w
}

// post sends an admin request, checks its status, and returns its body.
func (x *strictStore) post(status int, to *stack, path, body string, tokens ...string) string {
	x.t.Helper()
	w := x.send(x.t.Context(), to, http.MethodPost, adminapi.BasePath+path, body, tokens...)
	if w.Code != status {
		x.t.Fatalf("%s %s: got %d %s, want %d", path, body, w.Code, w.Body, status)
	}
	return w.Body.String()
}

// events returns the summaries of the findings with an event, sorted.
func (x *strictStore) events(s *stack, code string) (summaries []string) {
	mustSucceed(x.t, s.control.Refresh(x.t.Context()))
	for _, f := range moduleList(s.modules).findings() {
		if f.Code == code && f.Event != "" && f.Severity == doctor.Info {
			summaries = append(summaries, strings.TrimPrefix(f.Summary, "A request has changed an undo window: "))
		}
	}
	slices.Sort(summaries)
	return summaries
}

func TestStrictWindowRequiresTheTokenOfTheCurrentStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	x := newStrictServer(t, nil, dir)
	s := x.nodes[0]
	mustSucceed(t, x.setWindow(bucket.UndoRequest{Days: 30, Strict: new(false)}))
	x.post(200, s, "backup", "")

	x.makeStrict()
	if refusal := x.post(403, s, "backup", ""); !strings.Contains(refusal, "`ostraka admin backup --file FILE --server-drive "+dir+"`") {
		t.Errorf("the refusal does not name the command: %s", refusal)
	}
	old := x.token(s)
	var file adminapi.BackupFile
	mustSucceed(t, json.Unmarshal([]byte(x.post(200, s, "backup", "", old)), &file))
	mustClose(t, s)
	mustSucceed(t, filepath.WalkDir(dir, func(name string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == serverproof.FileName {
			return err
		}
		raw, err := os.ReadFile(name)
		if strings.Contains(string(raw)+file.Backup, old) {
			t.Errorf("%s or the backup contains the token", name)
		}
		return err
	}))

	s = opened(t, nil, dir)
	x.nodes[0] = s
	x.post(403, s, "backup", "", old)
	x.post(200, s, "backup", "", old, x.token(s))

	mustSucceed(t, x.setWindow(bucket.UndoRequest{Days: 30, Strict: new(false)}))
	x.post(403, s, "backup", "")
	mustSucceed(t, x.setWindow(bucket.UndoRequest{Days: 30, Strict: new(false), Immediately: true}))
	x.post(200, s, "backup", "")
}

func TestChangesOfUndoWindowsAreRecorded(t *testing.T) {
	t.Parallel()
	x := newStrictServer(t, nil, t.TempDir())
	s := x.nodes[0]
	x.makeStrict()
	before := backUp(t, s)
	if got := x.events(s, doctor.UndoWindowChanged); got != nil {
		t.Errorf("enabling a window is recorded as %q", got)
	}

	x.post(200, s, "undo-windows/set", `{"bucket": "vault", "days": 3650}`)
	for range 2 {
		applyState(t, s, undoState("7"), declare.Options{})
	}
	x.post(200, s, "undo-windows/cancel", `{"bucket": "vault"}`)
	x.post(200, s, "undo-windows/set", `{"bucket": "vault", "days": 3650, "strict": false}`)
	mustSucceed(t, x.setWindow(bucket.UndoRequest{Days: 1, Immediately: true}))
	restoreInto(t, s, adminapi.RestoreRequest{Backup: before, Overwrite: true})
	mustSucceed(t, x.setWindow(bucket.UndoRequest{Immediately: true}))
	if w := x.send(t.Context(), s, http.MethodDelete, "/vault", ""); w.Code != http.StatusNoContent {
		t.Fatalf("deleting the bucket: %d %s", w.Code, w.Body)
	}
	want := []string{
		"it is disabled.",
		"it is lengthened from 1 day to 30.",
		"it is lengthened from 30 days to 3650.",
		"it is shortened from 3650 days to 1.",
		"it is shortened from 3650 days to 7 after a wait of 3650 days.",
		"it leaves strict mode after a wait of 3650 days.",
	}
	if got := x.events(s, doctor.UndoWindowChanged); !slices.Equal(got, want) {
		t.Errorf("the events are\n%q, want\n%q", got, want)
	}
}

func TestOnlyAStorageNodeCanRelayAProof(t *testing.T) {
	t.Parallel()
	x := newStrictCluster(t, 2, 1, "1+1")
	n1 := x.nodes[0]
	gateway := x.gateways[0]
	if advice := x.post(200, n1, "undo-windows/set", `{"bucket": "vault", "days": 30, "strict": true}`); !strings.Contains(advice, "rotate gossip-key") {
		t.Errorf("the first strict window comes without advice: %s", advice)
	}
	const quarantine = `{"drive": 2, "force": true}`
	x.await("the gateway to reach a node", func() bool {
		return x.send(t.Context(), gateway, http.MethodPost, adminapi.BasePath+"drives/quarantine", quarantine).Code == http.StatusForbidden
	})
	if refusal := x.post(403, n1, "drives/quarantine", quarantine); !strings.Contains(refusal, "Log in to node n2") {
		t.Errorf("the refusal does not name the drive's node: %s", refusal)
	}

	r := x.sign(admin.WithProof(t.Context()), http.MethodPost, adminapi.BasePath+"drives/quarantine", quarantine)
	status, response, err := gateway.member.Proxy.Relay(r, []byte(quarantine), adminapi.NodeStatus{ID: x.nodes[1].mesh.Self().String()})
	if err != nil || status != http.StatusForbidden {
		t.Errorf("a gateway vouched for a proof: %d %s, %v", status, response, err)
	}
	x.post(200, n1, "drives/quarantine", quarantine, x.token(n1))
}

func TestNodeWithoutALeaderRequiresAProofOnlyIfAWindowMayBeStrict(t *testing.T) {
	t.Parallel()
	for _, wasStrict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict before: ", wasStrict), func(t *testing.T) {
			t.Parallel()
			x := newStrictCluster(t, 3, 0, "2+1")
			survivor := x.nodes[2]
			if wasStrict {
				x.makeStrict()
			}
			mustSucceed(t, x.setWindow(bucket.UndoRequest{Days: 30, Strict: new(false), Immediately: true}))
			x.awaitVoters()
			x.post(200, survivor, "master-keys/export", "")

			mustClose(t, x.nodes[1])
			mustClose(t, x.nodes[0])
			status := map[bool]int{false: http.StatusOK, true: http.StatusForbidden}[wasStrict]
			x.post(status, survivor, "master-keys/export", "")
			x.post(200, survivor, "master-keys/export", "", x.token(survivor))
		})
	}
}

func TestNodeThatJoinsUnderAWindowIsRecorded(t *testing.T) {
	t.Parallel()
	x := newStrictCluster(t, 2, 0, "1+1")
	mustSucceed(t, x.setWindow(bucket.UndoRequest{Days: 30, Strict: new(false)}))
	gatewayOf(t, x.nodes[0].env.Settings)
	if got := x.events(x.nodes[0], doctor.NodeJoined); got != nil {
		t.Errorf("an earlier node or a gateway is recorded: %q", got)
	}
	x.addNode(func(*config.Server) {})
	for _, s := range x.nodes {
		if got := x.events(s, doctor.NodeJoined); len(got) != 1 {
			t.Errorf("the events are %q, want one", got)
		}
	}
}

func TestRetirementsUnderAStrictWindowAreRecorded(t *testing.T) {
	t.Parallel()
	x := newStrictServer(t, nil, t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir())
	s := x.nodes[0]
	mustSucceed(t, x.setWindow(bucket.UndoRequest{Days: 30, Strict: new(false)}))
	mustSucceed(t, s.windows.BeforeRetirement(t.Context(), 1, "drain"))
	if got := x.events(s, doctor.DriveRetirement); got != nil {
		t.Errorf("under an ordinary window, the events are %q", got)
	}

	x.makeStrict()
	_, err := s.driveOps.Replace(t.Context(), 4, t.TempDir())
	mustSucceed(t, err)
	// An event precedes its command, so it does not matter that the control plane rejects these. Drive 4
	// is already retired, and gets no second event.
	_, _ = s.control.ApplyPlan(t.Context(), 0, nil, []uint16{3, 4}, placement.Profiles{})
	_ = s.control.ForceRemove(t.Context(), []uint16{2}, nil)

	var want []string
	for _, request := range []string{"drain of drive 3", "forced removal of drive 2", "replacement of drive 4"} {
		want = append(want, "A "+request+" was requested while a bucket has a strict undo window.")
	}
	if got := x.events(s, doctor.DriveRetirement); !slices.Equal(got, want) {
		t.Errorf("the events are\n%q, want\n%q", got, want)
	}
}

func TestFirstStrictWindowWaitsForAllStorageNodes(t *testing.T) {
	t.Parallel()
	x := newStrictCluster(t, 3, 0, "2+1")
	x.awaitVoters()
	mustClose(t, x.nodes[2])
	var err error
	x.await("a leader", func() bool {
		err = x.setWindow(bucket.UndoRequest{Days: 30, Strict: new(true)})
		return err == nil || errs.Is(err, errs.Precondition)
	})
	if b, _ := x.nodes[0].control.Bucket("vault"); b.Config.UndoWindow().Strict || !strings.Contains(errs.Public(err), "n3") {
		t.Errorf("enabling the first strict window while n3 is offline: %v", err)
	}
}
