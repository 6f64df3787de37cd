package iceberg

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// memory is a linearizable bucket.
type memory struct {
	mu      sync.Mutex // guards the fields below
	objects map[string]memoryObject
	history []map[string]memoryObject // the state after each write, if it is not nil
	clock   int64
	reads   int
}

type memoryObject struct {
	data []byte
	info object.Info
}

func newMemory() *memory { return &memory{objects: map[string]memoryObject{}} }

func (m *memory) get(_ context.Context, key string, _ int64) ([]byte, *object.Info, error) {
	runtime.Gosched()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads++
	if o, ok := m.objects[key]; ok {
		return o.data, &o.info, nil
	}
	return nil, nil, nil
}

func (m *memory) put(_ context.Context, key string, data []byte, c object.Conditions, meta ...metadata.Field) (string, error) {
	runtime.Gosched()
	m.mu.Lock()
	defer m.mu.Unlock()
	if o, ok := m.objects[key]; c.IfNoneMatch != nil && ok || c.IfMatch != nil && o.info.ETag != c.IfMatch[0] {
		return "", errs.As("test", errs.Precondition, &object.Failure{Reason: object.ErrPrecondition})
	}
	m.clock++
	m.objects[key] = memoryObject{data, object.Info{Key: key, Size: int64(len(data)), Meta: meta, ETag: digest(data), ModTime: time.Unix(m.clock, 0)}}
	if m.history != nil {
		m.history = append(m.history, maps.Clone(m.objects))
	}
	return digest(data), nil
}

func (m *memory) delete(_ context.Context, objects []object.Info) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, o := range objects {
		if o.ETag == "" || o.ETag == m.objects[o.Key].info.ETag {
			delete(m.objects, o.Key)
		}
	}
	return nil
}

func (m *memory) list(ctx context.Context, o object.ListOptions) (object.ListResult, error) {
	page, err := m.listWithMeta(ctx, o)
	for i := range page.Objects {
		page.Objects[i].Meta = nil
	}
	return page, err
}

func (m *memory) listWithMeta(_ context.Context, o object.ListOptions) (page object.ListResult, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, x := range m.objects {
		if strings.HasPrefix(key, o.Prefix) && key > o.After {
			page.Objects = append(page.Objects, x.info)
		}
	}
	slices.SortFunc(page.Objects, func(a, b object.Info) int { return strings.Compare(a.Key, b.Key) })
	if page.Truncated = len(page.Objects) > o.Limit; page.Truncated {
		page.Objects = page.Objects[:o.Limit]
		page.Next = page.Objects[o.Limit-1].Key
	}
	return page, nil
}

// crashing is a process that crashes at a write. That write is delayed until the test calls late.
type crashing struct {
	*memory
	left int
	late func()
}

var errCrashed = errs.E("test", errs.Unknown, "crashed")

func (f *crashing) step(write func()) error {
	if f.left--; f.left >= 0 {
		write()
		return nil
	}
	if f.late == nil {
		f.late = write
	}
	return errCrashed
}

func (f *crashing) put(ctx context.Context, key string, data []byte, c object.Conditions, meta ...metadata.Field) (etag string, err error) {
	if crash := f.step(func() { etag, err = f.memory.put(ctx, key, data, c, meta...) }); crash != nil {
		return "", crash
	}
	return etag, err
}

func (f *crashing) delete(ctx context.Context, objects []object.Info) error {
	return f.step(func() { _ = f.memory.delete(ctx, objects) })
}

var testService = sync.OnceValue(func() *Service {
	s := New(Config{Env: feature.Env{Settings: &config.Server{}}})
	s.decider = auth.RootOnly{}
	return s
})

// process is a server process with its own locks.
type process struct {
	*warehouse
	t       *testing.T
	service *Service
}

func newProcess(t *testing.T, f files) process {
	return process{&warehouse{bucket.Bucket{ID: 1, Name: "lake", Owner: "owner"}, f, newKeyedLimiter(1)}, t, testService()}
}

// do serves a request of the bucket's owner, such as "GET namespaces/a" or "POST namespaces {…}".
func (p process) do(request string) (status int, response string) {
	c := p.newCall(request)
	var raw []byte
	err := c.match()
	if err == nil {
		raw, err = c.encode(c.serve(c))
	}
	if err != nil {
		f := explain(err, c.isCommit())
		return f.Code, f.Message
	}
	return http.StatusOK, string(raw)
}

func (p process) want(status int, requests ...string) (response string) {
	p.t.Helper()
	for _, request := range requests {
		var got int
		if got, response = p.do(request); got != status {
			p.t.Fatalf("%s: status %d, want %d: %s", request, got, status, response)
		}
	}
	return response
}

func (p process) newCall(request string) *call {
	method, request, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(request, " ")
	r := httptest.NewRequest(method, MountPath+"/v1/lake/"+path, http.NoBody)
	return &call{warehouse: p.warehouse, s: p.service, ctx: p.t.Context(), r: r, query: r.URL.Query(), body: []byte(body),
		signed: &auth.Request{Identity: auth.Identity{AccountID: "owner", Root: true}}}
}

// state returns the names with their locations. It fails the test if an invariant is violated.
func (p process) state() string {
	p.t.Helper()
	var names, used, reserved []string
	err := p.scan(p.t.Context(), bucket.IcebergPrefix, "", p.read, func(r *record) bool {
		switch e, levels := r.Value, parseKey(r.key); {
		case e == nil:
		case e.Kind == kindLocation:
			reserved = append(reserved, e.Location)
		case e.Kind == kindPurge:
			used = append(used, e.Location)
		case e.Kind == kindNamespace:
			names = append(names, strings.Join(levels, "."))
		default:
			names, used = append(names, strings.Join(levels, ".")+"@"+e.Location), append(used, e.Location)
			if _, _, err := p.readMetadata(p.t.Context(), e); err != nil || !slices.Contains(names, levels[0]) {
				p.t.Errorf("%s has no metadata or no namespace: %v", r.key, err)
			}
		}
		return true
	})
	slices.Sort(used)
	if slices.Sort(reserved); err != nil || !slices.Equal(used, reserved) {
		p.t.Fatalf("the locations %q are in use, but %q are reserved: %v", used, reserved, err)
	}
	for i := 1; i < len(used); i++ {
		if strings.HasPrefix(used[i], used[i-1]) {
			p.t.Fatalf("the locations %q overlap", used)
		}
	}
	return strings.Join(names, " ")
}

const testSchema = `{"type":"struct","fields":[{"id":1,"name":"id","type":"long","required":true}]}`

func createNamespace(name string) string { return `POST namespaces {"namespace":["` + name + `"]}` }

func createTable(namespace, name, location string) string {
	return fmt.Sprintf(`POST namespaces/%s/tables {"name":%q,"location":"s3://lake/%s","schema":%s}`, namespace, name, location, testSchema)
}

func renameTable(from, name, to, newName string) string {
	return fmt.Sprintf(`POST tables/rename {"source":{"namespace":[%q],"name":%q},"destination":{"namespace":[%q],"name":%q}}`, from, name, to, newName)
}

func commitTo(namespace, name, update string) string {
	return fmt.Sprintf(`POST namespaces/%s/tables/%s {"requirements":[],"updates":[%s]}`, namespace, name, update)
}

func setLocation(location string) string {
	return `{"action":"set-location","location":"s3://lake/` + location + `"}`
}
func setProperty(name string) string {
	return `{"action":"set-properties","updates":{"` + name + `":"x"}}`
}

func withTable(t *testing.T) (*memory, process) {
	m := newMemory()
	p := newProcess(t, m)
	p.want(200, createNamespace("a"), createNamespace("b"), createTable("a", "t", "t"))
	return m, p
}

// Each change is interrupted at each of its writes. The interrupted write arrives immediately, or after
// another process has changed the catalog, or never.
func TestChangesAreAtomicAcrossCrashes(t *testing.T) {
	const before = "a b a.t@t/"
	for request, after := range map[string]string{
		createTable("b", "u", "u"):                         "a b a.t@t/ b.u@u/",
		renameTable("a", "t", "a", "u"):                    "a b a.u@t/",
		commitTo("a", "t", setLocation("t/deeper")):        "a b a.t@t/deeper/",
		"DELETE namespaces/a/tables/t":                     "a b",
		"DELETE namespaces/a/tables/t?purgeRequested=True": "a b",
		"DELETE namespaces/b":                              "a a.t@t/",
	} {
		for _, arrival := range []string{"now", "later", "never"} {
			for writes, crashed := 0, true; crashed; writes++ {
				synctest.Test(t, func(t *testing.T) {
					m, p := withTable(t)
					f := &crashing{memory: m, left: writes}
					status, _ := newProcess(t, f).do(request)
					if crashed = f.late != nil; crashed && arrival == "now" {
						f.late()
					}
					got := p.state()
					if got != after && (got != before || status == 200) || status != 200 && status != 500 {
						t.Fatalf("%s, crash after %d writes: status %d, state %q", request, writes, status, got)
					}
					if got == before {
						p.want(200, commitTo("a", "t", setProperty("unblocked")), request)
					}
					p.want(200, createNamespace("c"), "DELETE namespaces/c")
					if crashed && arrival == "later" {
						f.late()
					}
					if err := p.finishPurges(t.Context()); err != nil || p.state() != after {
						t.Fatalf("%s, crash after %d writes: final state %q, want %q: %v", request, writes, p.state(), after, err)
					}
					if left, _ := p.hasObjects(t.Context(), "t/"); left == strings.Contains(request, "purge") {
						t.Fatalf("%s, crash after %d writes: the table's files exist: %v", request, writes, left)
					}
				})
			}
		}
	}
}

func TestUnknownCommitOutcomeIs500AndKeepsTheFile(t *testing.T) {
	m, p := withTable(t)
	f := &crashing{memory: m, left: 1}
	newProcess(t, f).want(500, commitTo("a", "t", setProperty("late")))
	if f.left != -1 {
		t.Errorf("the catalog made %d more writes after an unknown outcome", -1-f.left)
	}
	f.late()
	if got := p.want(200, "GET namespaces/a/tables/t"); !strings.Contains(got, `"late"`) {
		t.Errorf("the late commit is missing: %s", got)
	}
}

func TestRepeatedCommitIsNotAConflict(t *testing.T) {
	_, p := withTable(t)
	const commit = `POST namespaces/a/tables/t {"requirements":[{"type":"assert-ref-snapshot-id","ref":"main","snapshot-id":null}],"updates":[
		{"action":"add-snapshot","snapshot":{"snapshot-id":%d,"sequence-number":1,"timestamp-ms":5,"manifest-list":"m","summary":{"operation":"append"}}},
		{"action":"set-snapshot-ref","ref-name":"main","type":"branch","snapshot-id":%[1]d}]}`
	if first, second := p.want(200, fmt.Sprintf(commit, 1)), p.want(200, fmt.Sprintf(commit, 1)); first != second {
		t.Errorf("the repetition changed the table:\n%s\n%s", first, second)
	}
	p.want(409, fmt.Sprintf(commit, 2))
}

// A commit whose snapshot is in the table may get neither a false 200, nor a status after which clients
// delete the snapshot's files.
func TestPartlyPresentCommitHasAnUnknownOutcome(t *testing.T) {
	_, p := withTable(t)
	add := func(id, parent int) string {
		return fmt.Sprintf(`{"action":"add-snapshot","snapshot":{"snapshot-id":%d,"parent-snapshot-id":%d,"sequence-number":%[1]d,
			"timestamp-ms":5,"manifest-list":"m%[1]d","summary":{"operation":"append"}}}`, id, parent)
	}
	publish := func(id int) string {
		return fmt.Sprintf(`{"action":"set-snapshot-ref","ref-name":"main","type":"branch","snapshot-id":%d}`, id)
	}
	commit := func(updates ...string) string { return commitTo("a", "t", strings.Join(updates, ",")) }
	p.want(200, commit(add(1, 9)))
	p.want(400, commit(add(1, 9), `{"action":"unknown"}`))
	p.want(500, commit(add(1, 9), publish(1)))

	both := commit(add(2, 1), publish(2), add(3, 2), publish(3))
	p.want(200, both, commit(add(4, 3), publish(4)), both)
	p.want(200, commit(publish(1)))
	p.want(500, both)
	p.want(200, commit(publish(4), `{"action":"remove-snapshots","snapshot-ids":[2]}`))
	p.want(500, both)
}

func TestConcurrentChangesKeepTheInvariants(t *testing.T) {
	seed := rand.Uint64()
	t.Log("seed", seed)
	synctest.Test(t, func(t *testing.T) {
		m, p := withTable(t)
		p.want(200, createNamespace("kept"), createTable("kept", "x", "kept/x"))
		var outcomes sync.Map
		var writers sync.WaitGroup
		for w := range uint64(6) {
			writers.Go(func() {
				random, own := rand.New(rand.NewPCG(seed, w)), newProcess(t, m)
				pick := func(s ...string) string { return s[random.IntN(len(s))] }
				for i := range 40 {
					ns, name, location := pick("a", "b"), pick("t", "u"), pick("t", "t/1", "t/1/2", "t/2", "u", "a/t", "b/t")
					own.do(pick(createNamespace(ns), "DELETE namespaces/"+ns, createTable(ns, name, location), commitTo(ns, name, setLocation(location)),
						renameTable(ns, name, pick("a", "b"), pick("t", "u")), "DELETE namespaces/"+ns+"/tables/"+name+"?purgeRequested="+pick("true", "false"),
						renameTable("kept", "x", "kept", "y"), renameTable("kept", "y", "kept", "x")))
					property := fmt.Sprintf("p-%d-%d", w, i)
					status, _ := own.do(commitTo("kept", pick("x", "y"), setProperty(property)))
					outcomes.Store(`"`+property+`"`, status)
				}
			})
		}
		writers.Wait()
		p.state()
		_, x := p.do("GET namespaces/kept/tables/x")
		_, y := p.do("GET namespaces/kept/tables/y")
		for property, status := range outcomes.Range {
			if n := strings.Count(x+y, property.(string)); (n == 1) != (status == 200) || n > 1 {
				t.Errorf("%s: status %d, but the table has it %d times", property, status, n)
			}
		}
	})
}

func TestLocationsAreDisjointAndInsideTheBucket(t *testing.T) {
	_, p := withTable(t)
	p.want(200, createTable("a", "sibling", "t2"), createTable("a", "deep", "x/y/z/"))
	for _, location := range []string{"t", "t/", "t/sub", "x", "x/y", "", "a", ".iceberg", ".iceberg/tables", "q/../t", "q//r", "/t"} {
		p.want(400, createTable("a", "new", location), commitTo("a", "sibling", setLocation(location)))
	}
	p.want(400, strings.Replace(createTable("a", "new", "q"), "lake", "lake2", 1))
}

// prefixDecider allows all actions on the objects under a key prefix.
type prefixDecider string

func (d prefixDecider) Decide(_ context.Context, r *auth.AccessRequest) error {
	if !strings.HasPrefix(r.Resource.ARN, "arn:aws:s3:::lake/"+string(d)) {
		return auth.ErrDenied
	}
	return nil
}

// Otherwise, other users' jobs could write a table to a location that this user can read.
func TestUserOfOneLocationCannotTakeOtherNames(t *testing.T) {
	_, p := withTable(t)
	p.service = New(Config{Env: feature.Env{Settings: &config.Server{}}})
	p.service.decider = prefixDecider("a/mine/")
	p.want(200, createTable("a", "mine", "a/mine/1"))
	p.want(403, createTable("a", "payroll", "a/mine/2"), createTable("a", "min", "a/mine/2"), createTable("b", "mine", "a/mine/2"))
}

// A request that waited for one of the held locks would get 429.
func TestDeniedRequestsTakeNoLockAndWriteNothing(t *testing.T) {
	service := New(Config{Env: feature.Env{Settings: &config.Server{}}})
	service.decider = prefixDecider("a/mine/")
	synctest.Test(t, func(t *testing.T) {
		m, p := withTable(t)
		_, file, _ := strings.Cut(p.want(200, createTable("a", "mine", "a/mine")), `"metadata-location":`)
		file, _, _ = strings.Cut(file, ",")
		newProcess(t, &crashing{memory: m, left: 2}).want(500, renameTable("a", "t", "a", "u")) // It stays undecided.
		for _, key := range []string{journalKey, tableKey([]string{"a"}, "t"), tableKey([]string{"a"}, "new")} {
			unlock, _, err := p.lock(t.Context(), key)
			if err != nil {
				t.Fatal(err)
			}
			defer unlock()
		}
		p.service = service
		writes := m.clock
		p.want(403, createNamespace("c"), "DELETE namespaces/b", `POST namespaces/a/properties {"updates":{"a":"b"}}`,
			createTable("a", "new", "new"), `POST namespaces/a/register {"name":"t","overwrite":true,"metadata-location":`+file+`}`,
			renameTable("a", "t", "a", "new"), renameTable("a", "mine", "a", "new"),
			"DELETE namespaces/a/tables/t", "DELETE namespaces/a/tables/t?purgeRequested=true",
			commitTo("a", "t", setProperty("p")), commitTo("a", "new", setProperty("p")), commitTo("a", "mine", setLocation("new")),
			commitStaged("new", "0b7a3c52-6f0e-4d0c-9c1d-2f6f5a8e7b41"))
		if m.clock != writes {
			t.Errorf("denied requests have caused %d writes", m.clock-writes)
		}
	})
}

// commitStaged completes a staged create in the namespace a. The table's name is also its location.
func commitStaged(name, uuid string) string {
	return strings.Replace(commitTo("a", name, `{"action":"assign-uuid","uuid":"`+uuid+`"},{"action":"add-schema","schema":`+testSchema+
		`},{"action":"set-current-schema","schema-id":-1},`+setLocation(name)), "[]", `[{"type":"assert-create"}]`, 1)
}

func TestPurgeSparesALocationThatHeldObjects(t *testing.T) {
	m, p := withTable(t)
	write := func(key string) { _, _ = m.put(t.Context(), key, []byte("data"), object.Conditions{}) }
	write("photos/cat.jpg")
	write("t2/neighbor")
	for location, status := range map[string]int{"photos": 400, "empty": 200} {
		writes := m.clock
		staged := p.want(200, strings.Replace(createTable("a", location, location), "{", `{"stage-create":true,`, 1))
		if m.clock != writes {
			t.Error("a staged create has written an object")
		}
		_, id, _ := strings.Cut(staged, `"table-uuid":"`)
		write(location + "/data/1.parquet")
		p.want(200, commitStaged(location, id[:36]))
		p.want(status, "DELETE namespaces/a/tables/"+location+"?purgeRequested=true")
	}
	p.want(200, "DELETE namespaces/a/tables/t?purgeRequested=true")
	for prefix, want := range map[string]bool{"photos/cat": true, "t2/": true, "empty/": false, "t/": false} {
		if got, _ := p.hasObjects(t.Context(), prefix); got != want {
			t.Errorf("objects under %s: %v, want %v", prefix, got, want)
		}
	}
}

func TestChangedMetadataFileIsDetected(t *testing.T) {
	m, p := withTable(t)
	page, _ := m.list(t.Context(), object.ListOptions{Prefix: "t/", Limit: 1})
	key := page.Objects[0].Key
	_, _ = m.put(t.Context(), key, append(slices.Clone(m.objects[key].data), ' '), object.Conditions{})
	p.want(500, "GET namespaces/a/tables/t", commitTo("a", "t", setProperty("p")))
	p.want(200, `POST namespaces/a/register {"name":"t","overwrite":true,"metadata-location":"s3://lake/`+key+`"}`, "GET namespaces/a/tables/t")
}

func TestListingsArePaginated(t *testing.T) {
	_, p := withTable(t)
	for i := range 39 {
		p.want(200, createTable("a", fmt.Sprint("n/, é", i), fmt.Sprint("n", i)))
	}
	var all string
	for token, pages := "", 0; ; pages++ {
		page := p.want(200, "GET namespaces/a/tables?pageSize=20&pageToken="+token)
		all += page
		_, token, _ = strings.Cut(page, `"next-page-token":`)
		if token = strings.Trim(token, `"}`); token == "null" || pages == 2 {
			break
		}
	}
	if strings.Count(all, `"name":"n/, é`) != 39 || strings.Count(all, "identifiers") != 2 {
		t.Errorf("want 40 tables on 2 pages, got %s", all)
	}
}

// A replica has, for each key, any version that the source ever had. Adoption either names an object to
// delete, or yields a consistent catalog.
func TestAdoptionOfAPartialReplica(t *testing.T) {
	seed := rand.Uint64()
	t.Log("seed", seed)
	random, source := rand.New(rand.NewPCG(seed, 0)), newMemory()
	source.history = []map[string]memoryObject{nil}
	p := newProcess(t, source)
	p.want(200, createNamespace("a"), createTable("a", "t", "t"), commitTo("a", "t", setProperty("p")), renameTable("a", "t", "a", "u"),
		createTable("a", "t", "v"), "DELETE namespaces/a/tables/t", commitTo("a", "u", setLocation("v/w")))
	refused := 0
	for range 200 {
		replica := newMemory()
		for key := range source.history[random.IntN(len(source.history))] {
			if o, ok := source.history[random.IntN(len(source.history))][key]; ok {
				replica.objects[key] = o
			}
		}
		q := newProcess(t, replica)
		// Deleting the only record that proves a rename brings back the old name, which may fail in turn.
		for _, err := q.adopt(t.Context()); err != nil; _, err = q.adopt(t.Context()) {
			refused++
			count := len(replica.objects)
			maps.DeleteFunc(replica.objects, func(key string, _ memoryObject) bool { return strings.Contains(err.Error(), `"`+key+`" (`) })
			if len(replica.objects) == count {
				t.Fatalf("the error names no object to delete: %v", err)
			}
		}
		q.state()
		q.want(200, createNamespace("new"), createTable("new", "t", "new/t"))
	}
	before := p.state()
	if warnings, err := p.adopt(t.Context()); err != nil || warnings != nil || p.state() != before || refused == 0 {
		t.Errorf("adopting the complete state: %v, %q; %d partial states were refused", err, warnings, refused)
	}
}

// overtaken is a process that calls other before one of its reads.
type overtaken struct {
	*memory
	left  int
	other func()
}

func (f *overtaken) get(ctx context.Context, key string, limit int64) ([]byte, *object.Info, error) {
	if f.left--; f.left == 0 {
		f.other()
	}
	return f.memory.get(ctx, key, limit)
}

func TestRenameIntoAnotherNamespaceRequiresALocationInsideIt(t *testing.T) {
	_, p := withTable(t)
	p.want(200, createTable("a", "outside", "a/outside"), createTable("a", "beside", "bb/beside"), createTable("a", "inside", "b/inside"))

	for _, name := range []string{"outside", "beside"} {
		if response := p.want(400, renameTable("a", name, "b", name)); !strings.Contains(response, "CREATE TABLE") {
			t.Errorf("the error for the table %s does not name the remedy: %s", name, response)
		}
		p.want(200, "GET namespaces/a/tables/"+name)
		p.want(404, "GET namespaces/b/tables/"+name)
	}
	p.want(200, renameTable("a", "inside", "b", "inside"), "GET namespaces/b/tables/inside")
}

func TestLoserOfTwoIdenticalRenamesFindsNoSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rename := renameTable("a", "t", "a", "u")
		for read := 1; ; read++ {
			m, second := newMemory(), 0
			p := newProcess(t, m)
			p.want(200, createNamespace("a"), createTable("a", "t", "t"))
			first, _ := newProcess(t, &overtaken{m, read, func() { second, _ = p.do(rename) }}).do(rename)
			if second == 0 {
				return // The rename has fewer reads.
			}
			if min(first, second) != 200 || max(first, second) != 404 {
				t.Errorf("overtaken before read %d: got the statuses %d and %d, want 200 and 404", read, first, second)
			}
		}
	})
}
