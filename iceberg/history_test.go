package iceberg

import (
	"bytes"
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api"
)

const (
	loadT  = "GET namespaces/a/tables/t"
	purgeT = "DELETE namespaces/a/tables/t?purgeRequested=true"
)

func addSnapshot(id int) string {
	return fmt.Sprintf(`{"action":"add-snapshot","snapshot":{"snapshot-id":%d,"sequence-number":%[1]d,"timestamp-ms":%[1]d,`+
		`"manifest-list":"m%[1]d","summary":{"operation":"append"}}},%s`, id, setRef("main", "branch", id))
}

func setRef(name, typ string, id int) string {
	return fmt.Sprintf(`{"action":"set-snapshot-ref","ref-name":%q,"type":%q,"snapshot-id":%d}`, name, typ, id)
}

func setProperties(members string) string {
	return `{"action":"set-properties","updates":{` + members + `}}`
}

func fileOf(response string) string {
	return strings.TrimPrefix(field(response, "metadata-location"), "s3://lake/")
}

func (m *memory) write(key, data string) {
	_, _ = m.put(context.Background(), key, []byte(data), object.Conditions{})
}

type noObserver struct{}

func (noObserver) Observe(context.Context, *s3api.Record) {}

// respond is like do, but with request headers and the whole response.
func (p process) respond(request string, header ...string) *httptest.ResponseRecorder {
	c, w := p.newCall(request), httptest.NewRecorder()
	for i := 0; i < len(header); i += 2 {
		c.r.Header.Set(header[i], header[i+1])
	}
	if c.front = (&feature.Front{Observer: noObserver{}}); c.match() != nil {
		p.t.Fatalf("no route for %s", request)
	}
	body, err := c.encode(c.serve(c))
	c.respond(w, body, err)
	return w
}

func etagOf(w *httptest.ResponseRecorder) string {
	return strings.Join(map[string][]string(w.Header())["ETag"], "")
}

func TestLoadsTransferOnlyWhatTheClientNeeds(t *testing.T) {
	_, p := withTable(t)
	updates := setProperty("p")
	for id := 1; id <= 300; id++ {
		updates += "," + addSnapshot(id)
	}
	committed := p.respond(commitTo("a", "t", updates+","+setRef("old", "tag", 7)))
	refs, all := p.respond(loadT+"?snapshots=refs"), p.respond(loadT+"?snapshots=all")
	if got := field(refs.Body.String(), "metadata/snapshots/#") + " " + field(all.Body.String(), "metadata/snapshots/#"); got != "2 300" {
		t.Errorf("got %s snapshots, want 2 and 300", got)
	}
	p.want(400, loadT+"?snapshots=some")

	for encoding, want := range map[string]bool{"deflate, GZIP": true, "gzip; q=0.5": true, "gzip;q=0": false, "br": false} {
		w := p.respond(loadT, "Accept-Encoding", encoding)
		body, err := decompress(w.Body.Bytes())
		if err != nil || !bytes.Equal(body, all.Body.Bytes()) || isGzip(w.Body.Bytes()) != want || (w.Header().Get("Content-Encoding") == "gzip") != want {
			t.Errorf("Accept-Encoding %q: headers %v, error %v", encoding, w.Header(), err)
		}
	}

	wantStatus := func(p process, want int, request, etag string) {
		t.Helper()
		if w := p.respond(request, "If-None-Match", etag); w.Code != want || want == 304 && (w.Body.Len() > 0 || etagOf(w) != etag) {
			t.Errorf("%s with %s: status %d and %d bytes, want %d", request, etag, w.Code, w.Body.Len(), want)
		}
	}
	wantStatus(p, 304, loadT, etagOf(committed))
	wantStatus(p, 304, loadT+"?snapshots=refs", etagOf(refs))
	wantStatus(p, 200, loadT, etagOf(refs))
	wantStatus(p.as(prefixDecider("nothing/")), 403, loadT, etagOf(all))
	if got := field(p.want(200, commitTo("a", "t", setProperty("q"))), "metadata/snapshots/#"); got != "300" {
		t.Errorf("after a load with snapshots=refs, a commit has kept %s snapshots", got)
	}
	wantStatus(p, 200, loadT, etagOf(all))
}

// After a 304, a client keeps using the credentials of its cached response.
func TestETagChangesBeforeCredentialsExpire(t *testing.T) {
	c, e := tableCall{newProcess(t, newMemory()).newCall(loadT)}, &entry{File: "f"}
	synctest.Test(t, func(*testing.T) {
		plain, vended := c.etag(e, allSnapshots, false), c.etag(e, allSnapshots, true)
		time.Sleep(credentialLife / 2)
		if plain == vended || c.etag(e, allSnapshots, false) != plain || c.etag(e, allSnapshots, true) == vended {
			t.Error("only the ETag of a response with credentials must depend on the time")
		}
	})
}

// full is a bucket that rejects the metadata files that are written with the request's own context.
type full struct {
	*memory
	request context.Context
}

func (f full) put(ctx context.Context, key string, data []byte, c object.Conditions, meta ...metadata.Field) (string, error) {
	if ctx == f.request && strings.HasSuffix(key, ".metadata.json") {
		return "", &object.Failure{Reason: object.ErrQuotaExceeded}
	}
	return f.memory.put(ctx, key, data, c, meta...)
}

func TestExpiryCannotGrowAFullBucketWithoutLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, roomy := withTable(t)
		roomy = roomy.as(auth.RootOnly{})
		p := newProcess(t, full{m, t.Context()})
		p.service = roomy.service
		for id := 1; id <= 4; id++ {
			roomy.want(200, commitTo("a", "t", addSnapshot(id)))
		}
		expire := func(id int) string {
			return commitTo("a", "t", fmt.Sprintf(`{"action":"remove-snapshots","snapshot-ids":[%d]}`, id))
		}
		p.want(403, commitTo("a", "t", setProperty("p")))
		size := len(m.objects[fileOf(p.want(200, expire(1)))].data)
		if !p.service.beyondQuota.of("owner").AllowN(time.Now(), dailyBytesBeyondQuota-size) {
			t.Fatalf("a file of %d bytes has used more of the allowance", size)
		}
		p.want(403, expire(2))
		roomy.want(200, expire(2))
		time.Sleep(time.Minute)
		p.want(200, expire(3))
	})
}

func TestMetadataFilesUseTheCompressionCodec(t *testing.T) {
	m, p := withTable(t)
	for i, codec := range []string{"gzip", "GZIP", "none"} {
		file := fileOf(p.want(200, commitTo("a", "t", setProperties(`"write.metadata.compression-codec":"`+codec+`"`)), loadT))
		if want := codec != "none"; isGzip(m.objects[file].data) != want || strings.HasSuffix(file, ".gz.metadata.json") != want ||
			!strings.HasPrefix(file, fmt.Sprintf("t/metadata/%05d-", i+1)) {
			t.Errorf("%s: the file %s starts with %.2q", codec, file, m.objects[file].data)
		}
	}
	p.want(400, commitTo("a", "t", setProperties(`"write.metadata.compression-codec":"zip"`)))
}

func TestListingsReadOnlyRecordsWithoutALabel(t *testing.T) {
	m, p := withTable(t)
	for i := range 40 {
		p.want(200, createTable("a", fmt.Sprint("n", i), fmt.Sprint("é ", i)))
	}
	p.want(200, createView("a", "v", ""))
	old := tableKey([]string{"a"}, "t")
	m.write(old, string(m.objects[old].data))                                                      // as in release 0.4.0
	newProcess(t, &crashing{memory: m, left: 3}).want(200, renameTable("a", "n0", "a", "renamed")) // Both intents remain.
	m.reads = 0
	list := p.want(200, "GET namespaces/a/tables")
	if field(list, "identifiers/#") != "41" || strings.Contains(list, `"n0"`) || m.reads != 6 {
		t.Errorf("%d reads, want the namespace, one old record, and two intents with the journal: %s", m.reads, list)
	}

	m.objects[old] = memoryObject{m.objects[old].data, object.Info{Key: old, ETag: "forged", Meta: new(record).label()}}
	if _, err := p.adopt(t.Context()); err != nil || p.want(200, "GET namespaces/a/tables") != list {
		t.Errorf("the adoption has not corrected a label: %v", err)
	}
}

func TestSweepDeletesEmptyRecordsAfterTheirReplication(t *testing.T) {
	m, p := withTable(t)
	replicate := func(rules ...bucket.ReplicationRule) {
		p.bucket.Config = p.bucket.Config.With(bucket.ReplicationDocument, (&bucket.Replication{Rules: rules}).Encode())
	}
	clean := ""
	sweep := func(status string, want int) {
		t.Helper()
		for key, o := range m.objects {
			o.info.Replication = status
			m.objects[key] = o
		}
		var err error
		if clean, err = p.sweep(t.Context(), clean); err != nil || len(m.objects) != want {
			t.Fatalf("%s: %d objects are left, want %d: %v", status, len(m.objects), want, err)
		}
	}
	replicate(bucket.ReplicationRule{Remote: "x"})
	p.want(200, purgeT)
	const live, empty = 3, 3 // the journal and two namespaces; the table, its location and the purge
	sweep(object.ReplicationPending, live+empty)
	replicate(bucket.ReplicationRule{Remote: "x"}, bucket.ReplicationRule{Remote: "y", Disabled: true})
	sweep(object.ReplicationCompleted, live+empty)
	replicate(bucket.ReplicationRule{Remote: "x"})
	p.want(200, createNamespace("c"))
	sweep(object.ReplicationCompleted, live+1)
	m.reads = 0
	if sweep("", live+1); m.reads != 1 {
		t.Errorf("the sweep of an unchanged catalog took %d reads", m.reads)
	}
	p.want(200, createTable("a", "t", "t"))
	p.state()
}

const disableGC = `{"action":"set-properties","updates":{"gc.enabled":"False"}}`

// The commit that disables garbage collection arrives before each read of the purge in turn.
func TestPurgeKeepsFilesThatOtherTablesMayShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for read, committed := 1, 200; committed != 404; read++ {
			m, p := withTable(t)
			m.write("t/data/shared", "rows")
			status, _ := newProcess(t, &overtaken{m, read, func() { committed, _ = p.do(commitTo("a", "t", disableGC)) }}).do(purgeT)
			if _, kept := m.objects["t/data/shared"]; kept != (committed == 200) || read == 1 && status != 200 || read > 100 {
				t.Fatalf("read %d: the commit got %d and the purge %d, but the file exists: %v", read, committed, status, kept)
			}
			p.state()
		}
	})
}

// unavailable is a bucket whose metadata files cannot be read at the moment.
type unavailable struct{ *memory }

func (f unavailable) get(ctx context.Context, key string, limit int64) ([]byte, *object.Info, error) {
	if strings.HasSuffix(key, ".metadata.json") {
		return nil, nil, errs.E("test", errs.Unavailable, "too few drives")
	}
	return f.memory.get(ctx, key, limit)
}

func TestUnreadableMetadataIsNeitherAbsentNorPurged(t *testing.T) {
	m, p := withTable(t)
	file := fileOf(p.want(200, loadT))
	newProcess(t, unavailable{m}).want(503, loadT, purgeT)
	m.write(file, "{}")
	p.want(400, purgeT)
	delete(m.objects, file)
	p.want(400, purgeT)
	p.want(200, "DELETE namespaces/a/tables/t")
}

func TestFolderMarkersDoNotPreventAPurge(t *testing.T) {
	m, p := withTable(t)
	for key, data := range map[string]string{"empty/": "", "empty/data/": "", "used/": "", "used/data/": "x", "touched/file": ""} {
		m.write(key, data)
	}
	for name, status := range map[string]int{"empty": 200, "used": 400, "touched": 400} {
		p.want(200, createTable("a", name, name))
		p.want(status, "DELETE namespaces/a/tables/"+name+"?purgeRequested=true")
	}
}
