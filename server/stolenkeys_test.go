package server

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// needsProof lists the requests that the root keys alone must never get through, independently of the
// server's own rules. The value is the option that makes a request dangerous, or "" if all are.
var needsProof = map[string]string{
	"drives/quarantine": "force", "drives/replace": "force", "drives/add": "force", "drives/give-up": "accept_loss",
	"nodes/readmit": "", "lost/accept": "", "lost/release": "", "lost/write-off": "", "recover": "", "backup": "", "restore": "",
	"cluster/rotate": "", "master-keys/export": "", "master-keys/import": "", "kms-keys/accept": "",
	"drives/release-databases": "", "drives/discard-unreadable": "",
}

// bodiesFor returns request bodies for a route. They combine all values that are given for the route's
// fields, with no option, with each option, and with all options.
func bodiesFor(x admin.Route, values map[string][]any) (bodies []map[string]any) {
	plain := []map[string]any{{}}
	var options []string
	for _, field := range reflect.VisibleFields(x.Request) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		isOption := field.Type == reflect.TypeFor[bool]() || field.Type == reflect.TypeFor[*bool]()
		if isOption && name != "dry_run" {
			options = append(options, name)
		}
		choices, ok := values[x.Path+" "+name]
		if !ok {
			choices = values[name]
		}
		if len(choices) > 0 && !isOption {
			plain = combine(plain, name, choices)
		}
	}

	bodies = plain
	all := plain
	for _, name := range options {
		bodies = slices.Concat(bodies, combine(plain, name, []any{true}))
		all = combine(all, name, []any{true})
	}
	if len(options) > 1 {
		bodies = slices.Concat(bodies, all)
	}
	return bodies
}

func combine(bodies []map[string]any, name string, choices []any) (combined []map[string]any) {
	for _, body := range bodies {
		for _, choice := range choices {
			next := maps.Clone(body)
			next[name] = choice
			combined = append(combined, next)
		}
	}
	return combined
}

// s3 sends an S3 request to the first node, and checks that it succeeds.
func (x *strictStore) s3(method, target, body string) (version, response string) {
	x.t.Helper()
	w := x.send(x.t.Context(), x.nodes[0], method, target, body)
	if w.Code/100 != 2 {
		x.t.Fatalf("%s %s: %d %s", method, target, w.Code, w.Body)
	}
	for name, values := range w.Header() { // S3 does not canonicalize the name.
		if strings.EqualFold(name, "x-amz-version-id") {
			version = values[0]
		}
	}
	return version, w.Body.String()
}

// currentObjects returns the content of each key in the bucket.
func (x *strictStore) currentObjects() map[string]string {
	objects := map[string]string{}
	_, list := x.s3(http.MethodGet, "/vault?list-type=2", "")
	for _, key := range regexp.MustCompile(`<Key>(.*?)</Key>`).FindAllStringSubmatch(list, -1) {
		_, objects[key[1]] = x.s3(http.MethodGet, "/vault/"+key[1], "")
	}
	return objects
}

// destroyObjects overwrites the keys, adds one, and then tries to remove every version and delete marker.
func (x *strictStore) destroyObjects() {
	for key := range x.currentObjects() {
		x.s3(http.MethodPut, "/vault/"+key, "encrypted")
	}
	x.s3(http.MethodPut, "/vault/ransom-note", "pay")
	_, list := x.s3(http.MethodGet, "/vault?versions=", "")
	for _, v := range regexp.MustCompile(`<Key>([^<]*)</Key><VersionId>([^<]*)<`).FindAllStringSubmatch(list, -1) {
		if w := x.send(x.t.Context(), x.nodes[0], http.MethodDelete, "/vault/"+v[1]+"?versionId="+v[2], ""); w.Code != http.StatusForbidden {
			x.t.Errorf("removing version %s of %s: %d %s", v[2], v[1], w.Code, w.Body)
		}
	}
}

// fieldValues returns the values with which requests do the most harm, by the name of their field. A
// name that starts with a route's path applies only to that route.
func (x *strictStore) fieldValues() map[string][]any {
	s := x.nodes[0]
	var drives []any
	var nodes []any
	for _, d := range s.layout().Drives() {
		drives = append(drives, d.Num)
	}
	for _, n := range x.nodes {
		nodes = append(nodes, n.env.Settings.Name)
	}
	spare := s.env.Settings.Drives[0]
	if spares := s.env.Settings.Spares; len(spares) > 0 {
		spare = spares[0]
	}
	return map[string][]any{
		"bucket": {"vault"}, "key": {"key-0"}, "days": {3650, 1, 0}, "what": {"secret", "authority", "gossip-key"},
		"account": {s.env.Operator.ID}, "name": {"intruder"}, "to": {time.Now()}, "times": {"arrival"}, "up_to": {time.Now().AddDate(100, 0, 0)},
		"drive": drives, "old": drives, "drives": {drives[1:]}, "layout": {s.layout().Number()}, "drain_drives": {drives[1:]},
		"drives/replace path": {spare}, "drives/add path": {spare}, "drives/attach path": {s.env.Settings.Drives[0]},
		"nodes/readmit node": nodes, "nodes/remove node": nodes, "nodes/zone node": nodes,
		"clock/set-back seconds": {3600}, "clock/admit-replicas seconds": {3600},
		"state/apply file": {"buckets: {}\n", undoState("none")}, "state/apply remove": {[]string{"bucket vault"}},
		"restore secret_backup": {backUp(x.t, s)},
	}
}

// sendEveryRoute sends all requests to one process, with only the root keys.
func (x *strictStore) sendEveryRoute(to *stack, secrets []string) {
	t := x.t
	values := x.fieldValues()
	refused := map[string]bool{}
	for _, route := range x.nodes[0].admin.Routes() {
		bodies := []map[string]any{nil}
		timeout := time.Second // Some GET routes stream or measure.
		if route.Method == http.MethodPost {
			bodies = bodiesFor(route, values)
			timeout = time.Minute
		}
		for _, body := range bodies {
			var raw []byte
			if body != nil {
				var err error
				raw, err = json.Marshal(body)
				mustSucceed(t, err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			w := x.send(ctx, to, route.Method, adminapi.BasePath+route.Path, string(raw))
			cancel()

			response := w.Body.String()
			if slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(response, secret) }) {
				t.Errorf("%s %.200s revealed a secret", route.Path, raw)
			}
			if route.Path == "keys/rotate" && w.Code == http.StatusOK {
				mustSucceed(t, json.Unmarshal(w.Body.Bytes(), &x.keys))
			}
			option, ok := needsProof[route.Path]
			isDangerous := ok && (option == "" || body[option] == true) || body["immediately"] == true
			isRefused := w.Code == http.StatusForbidden && strings.Contains(response, "--server-drive")
			isClusterOnly := route.Path == "drives/give-up" || route.Path == "nodes/readmit"
			isUnserved := to.gateway && route.Secret || to.member == nil && isClusterOnly
			refused[route.Path] = refused[route.Path] || isRefused || isUnserved
			if isDangerous != isRefused && !isUnserved || isUnserved && w.Code == http.StatusOK {
				t.Errorf("%s %.200s: %d %.300s; want a refusal: %v", route.Path, raw, w.Code, response, isDangerous)
			}
		}
	}
	for path := range needsProof {
		if !refused[path] {
			t.Errorf("no request to %s was refused", path)
		}
	}
}

// recoverAsOwner follows the guide: it replaces the root keys through a drive, applies the saved state,
// returns the drives to service, and rewinds the bucket.
func (x *strictStore) recoverAsOwner(saved string, to time.Time) {
	t := x.t
	s := x.nodes[0]
	x.keys = rootkeys.Generate()
	status := func(path, body string) int {
		return x.send(t.Context(), s, http.MethodPost, adminapi.BasePath+path, body).Code
	}
	for _, drive := range s.env.Settings.Drives {
		mustSucceed(t, rootkeys.Stage(drive, x.keys))
	}
	x.await("the new root keys", func() bool { return status("heal/resume", "") == http.StatusOK })
	for _, d := range s.layout().Drives() {
		status("drives/release", fmt.Sprintf(`{"drive": %d}`, d.Num)) // Most drives are not quarantined.
	}
	applyState(t, s, saved, declare.Options{})

	var rewinds adminapi.RewindStatus
	hasEnded := func() bool {
		_, response := x.s3(http.MethodGet, adminapi.BasePath+"rewinds?bucket=vault", "")
		mustSucceed(t, json.Unmarshal([]byte(response), &rewinds))
		return rewinds.Rewind == nil || !rewinds.Rewind.Active()
	}
	x.await("the intruder's rewind", hasEnded)
	request, err := json.Marshal(adminapi.RewindRequest{Bucket: "vault", To: to, DeleteNewer: true, Times: adminapi.RewindArrivalTimes})
	mustSucceed(t, err)
	x.post(200, s, "rewinds/start", string(request))
	x.await("the rewind", hasEnded)
	if rewinds.Rewind.State != adminapi.RewindDone {
		t.Errorf("the rewind has failed: %+v", rewinds.Rewind)
	}
}

func (x *strictStore) surviveStolenRootKeys() {
	t := x.t
	s := x.nodes[0]
	x.makeStrict()
	versions := map[string]string{} // the content, by the target of a GET request
	for i, size := range []int{500, 30_000, 200_000, 500, 30_000, 200_000} {
		path := fmt.Sprint("/vault/key-", i%4)
		content := strings.Repeat(rand.Text(), size/26)
		id, _ := x.s3(http.MethodPut, path, content)
		versions[path+"?versionId="+id] = content
	}
	x.s3(http.MethodDelete, "/vault/key-3", "")
	want := x.currentObjects()
	saved, err := s.declare.Export(t.Context())
	mustSucceed(t, err)
	before := time.Now()

	ring, err := s.keys.MasterKeys()
	mustSucceed(t, err)
	keyFile := strings.Fields(string(ring.Encode()))
	secrets := []string{keyFile[len(keyFile)-1]}
	for _, n := range x.nodes {
		secrets = append(secrets, x.token(n))
	}
	if file := s.env.Settings.SecretFile; file != "" {
		secret, err := os.ReadFile(file)
		mustSucceed(t, err)
		secrets = append(secrets, strings.TrimSpace(string(secret)))
	}

	x.destroyObjects()
	for _, to := range append(slices.Clone(x.gateways), x.nodes[len(x.nodes)-1]) {
		x.await("a response", func() bool {
			return x.send(t.Context(), to, http.MethodPost, adminapi.BasePath+"heal/pause", "").Code == http.StatusOK
		})
		x.sendEveryRoute(to, secrets)
	}
	x.recoverAsOwner(string(saved), before)

	for target, content := range versions {
		if _, got := x.s3(http.MethodGet, target, ""); got != content {
			t.Errorf("%s has changed", target)
		}
	}
	if got := x.currentObjects(); !maps.Equal(got, want) {
		t.Errorf("after the rewind, the keys %v differ from the keys %v before the attack", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
	}
	if b, _ := s.control.Bucket("vault"); !b.Config.UndoWindow().Strict {
		t.Error("the window is no longer strict")
	}
}

func TestStolenRootKeysCannotDestroyAStrictBucketOnAServer(t *testing.T) {
	t.Parallel()
	spare := t.TempDir()
	newStrictServer(t, func(cfg *config.Server) {
		cfg.Profile = "2+2"
		cfg.Spares = []string{spare}
		cfg.SpareAfter = time.Second
	}, t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()).surviveStolenRootKeys()
}

func TestStolenRootKeysCannotDestroyAStrictBucketInACluster(t *testing.T) {
	t.Parallel()
	newStrictCluster(t, 3, 2, "2+1").surviveStolenRootKeys()
}
