package declare

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/internal/errs"
)

// fakeMinIO is a server that gives the same response to every request.
type fakeMinIO struct {
	MinIOSource
	status atomic.Int32
	body   atomic.Pointer[[]byte]
}

func newFakeMinIO(t *testing.T, files map[string]string) *fakeMinIO {
	m := new(fakeMinIO)
	m.respond(http.StatusOK, zipped(t, files))
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(int(m.status.Load()))
		_, _ = w.Write(*m.body.Load())
	}))
	t.Cleanup(s.Close)
	m.MinIOSource = MinIOSource{Endpoint: s.URL, Client: s.Client(), Credentials: auth.Credentials{AccessKeyID: "minioadmin", Secret: "secret"}}
	return m
}

func (m *fakeMinIO) respond(status int32, body []byte) {
	m.status.Store(status)
	m.body.Store(&body)
}

func (w *world) importFrom(m *fakeMinIO, dryRun bool) string {
	w.t.Helper()
	notes, err := w.ImportMinIO(w.t.Context(), m.MinIOSource, dryRun)
	if err != nil {
		w.t.Fatal(err)
	}
	return strings.Join(notes, "\n")
}

// keyMay reports whether an access key works and may make a request such as "s3:GetObject b/k".
func (w *world) keyMay(key, request string) bool {
	_, id, ok := w.People.Secret(w.t.Context(), auth.KeyClaim{AccessKeyID: key})
	action, resource, _ := strings.Cut(request, " ")
	return ok && auth.Decide(w.t.Context(), w.People, &auth.AccessRequest{Identity: &id, Action: auth.Action(action),
		Resource: auth.Resource{ARN: s3ARN + resource, Owner: id.AccountID}}) == nil
}

func (w *world) checkKeys(when string, want map[string]bool) {
	w.t.Helper()
	for line, allowed := range want {
		if key, request, _ := strings.Cut(line, " "); w.keyMay(key, request) != allowed {
			w.t.Errorf("%s: %s is allowed: %v, want %v", when, line, !allowed, allowed)
		}
	}
}

func TestALiveImportFollowsItsSource(t *testing.T) {
	w, m := newWorld(t), newFakeMinIO(t, minioFiles)
	empty := w.export()
	planned := w.importFrom(m, true)
	if w.export() != empty {
		t.Fatalf("the dry run changed the store:\n%s", w.export())
	}
	if notes := w.importFrom(m, false); notes != planned || !strings.Contains(notes, "root credentials minioadmin were not copied") {
		t.Errorf("the dry run reported\n%s\nand the import\n%s", planned, notes)
	}
	w.checkKeys("after the import", map[string]bool{
		"ann s3:GetObject c/k": true, "ANNSLIMITED s3:GetObjectVersion b/k": true, "ROOTS s3:PutObject c/k": true,
		"ANNSLIMITED s3:GetObject c/k": false, "ANNSPLAIN s3:GetObject c/k": false, "bob s3:GetObject c/k": false,
		"BOBSPLAIN s3:GetObject c/k": false, "Erik s3:GetObject c/k": false, "ann s3:PutObject c/k": false,
	})
	first, mark := w.export(), w.docs.Now().DocumentsMark()
	if w.importFrom(m, false); w.docs.Now().DocumentsMark() != mark {
		t.Errorf("the second import wrote to the store; the state was\n%s\nand is\n%s", first, w.export())
	}

	restored := newWorld(t)
	converted, err := FromMinIO(zipped(t, minioFiles), "minioadmin")
	if err != nil {
		t.Fatal(err)
	}
	hasRootPath := func(u User) bool { return u.Name == "minioadmin" && u.Path != nil && *u.Path == "/minio/" }
	if !slices.ContainsFunc(converted.State.Operator.Users, hasRootPath) {
		t.Error("the user that stands for the root user does not have the path that identifies it")
	}
	restored.env = converted.Secrets
	if restored.apply(first, Options{}); restored.export() != first || !strings.Contains(first, "2031-02-03T04:05:06Z") {
		t.Errorf("the exported state\n%s\nbecame\n%s", first, restored.export())
	}
	restored.checkKeys("in a copy", map[string]bool{"ANNSLIMITED s3:GetObject b/k": true, "ANNSLIMITED s3:GetObject c/k": false,
		"BOBSPLAIN s3:GetObject c/k": false})

	later := maps.Clone(minioFiles)
	later["users.json"] = `{"bob":{"secretKey":"secret-of-bob","status":"enabled"}}`
	later["svcaccts.json"] = `{"NEW":{"parent":"bob","secretKey":"secret-of-new","sessionPolicy":{"Version":"","Statement":null}},"ANNSPLAIN":{"parent":"bob","secretKey":"secret-of-moved"}}`
	m.respond(http.StatusOK, zipped(t, later))
	w.importFrom(m, false)
	w.checkKeys("after changes at the source", map[string]bool{"bob s3:GetObject c/k": true, "NEW s3:GetObject c/k": true,
		"ANNSPLAIN s3:PutObject c/k": true,
		"ann s3:GetObject c/k":       false, "ANNSLIMITED s3:GetObject b/k": false, "BOBSPLAIN s3:GetObject c/k": false, "ROOTS s3:GetObject c/k": false})
}

func TestALiveImportLeavesUnrelatedIdentitiesAlone(t *testing.T) {
	w := newWorld(t)
	w.apply(fmt.Sprintf("policies: {home: {document: '%s'}}\ngroups: {staff: {policies: [home]}}\n"+
		"users: {ann: {groups: [staff], keys: {TAKEN: 'env:BUILD_SECRET'}}}", policyText(stmt("Allow", "Action", "s3:*", "Resource", "own/*"))), Options{})
	m := newFakeMinIO(t, map[string]string{
		"policies.json": `{"home":` + policyText(stmt("Allow", "Action", "s3:GetObject", "Resource", "home/${aws:username}/*")) + "}",
		"users.json":    `{"ann":{"secretKey":"secret-of-ann"}}`, "groups.json": `{"staff":{"members":["ann"]}}`,
		"group_mappings.json": `{"staff":{"policy":"home"}}`, "svcaccts.json": `{"TAKEN":{"parent":"ann","secretKey":"secret-of-other"}}`,
	})
	for range 2 {
		notes := w.importFrom(m, false)
		for _, want := range []string{"user ann was renamed to ann-2", "group staff was renamed", "policy home was renamed", "already has the access key TAKEN"} {
			if !strings.Contains(notes, want) {
				t.Errorf("no note contains %q:\n%s", want, notes)
			}
		}
		w.checkKeys("after the import", map[string]bool{"TAKEN s3:GetObject own/k": true, "ann s3:GetObject home/ann/k": true,
			"TAKEN s3:GetObject home/ann/k": false, "ann s3:GetObject own/k": false, "ann s3:GetObject home/ann-2/k": false})
	}
	if !w.People.HasSecret("TAKEN", "a-secret-of-the-build") {
		t.Error("the secret of an unrelated key was replaced")
	}
}

func TestAFailedExportDeletesNothing(t *testing.T) {
	w, m := newWorld(t), newFakeMinIO(t, minioFiles)
	w.importFrom(m, false)
	before := w.export()
	for _, c := range []struct {
		status     int32
		body, note string
	}{
		{http.StatusForbidden, `{"Code":"AccessDenied"}`, "admin:ExportIAM"}, {http.StatusNotFound, "<Error/>", "404"},
		{http.StatusOK, "<html>", "cannot read the ZIP"}, {http.StatusServiceUnavailable, "", ""},
	} {
		m.respond(c.status, []byte(c.body))
		notes, err := w.ImportMinIO(t.Context(), m.MinIOSource, false)
		if c.note == "" && !errs.Is(err, errs.Unavailable) || c.note != "" && (err != nil || len(notes) != 1 || !strings.Contains(notes[0], c.note)) {
			t.Errorf("status %d: got %q and %v, want a note with %q", c.status, notes, err, c.note)
		}
		if w.export() != before {
			t.Errorf("status %d changed the store", c.status)
		}
	}
}

func TestALongPolicyIsImported(t *testing.T) {
	var statements []string
	for i := range 150 {
		statements = append(statements, `{"Sid":"any text",`+stmt("Allow", "Action", "s3:GetObject", "Resource", fmt.Sprintf("bucket-%d/*", i))[1:])
	}
	w := newWorld(t)
	w.importFrom(newFakeMinIO(t, map[string]string{"policies.json": `{"p":` + policyText(statements...) + "}",
		"users.json": `{"ann":{"secretKey":"secret-of-ann"}}`, "user_mappings.json": `{"ann":{"policy":"p"}}`}), false)
	w.checkKeys("after the import", map[string]bool{"ann s3:GetObjectVersion bucket-149/k": true, "ann s3:GetObject bucket-150/k": false})
}

func TestADeletedServiceAccountIsDeniedEvenIfItsIdentityIsCached(t *testing.T) {
	w := newWorld(t)
	w.importFrom(newFakeMinIO(t, minioFiles), false)
	_, cached, _ := w.People.Secret(t.Context(), auth.KeyClaim{AccessKeyID: "ANNSLIMITED"})
	if _, err := w.People.Principal(&cached); err != nil {
		t.Fatal(err)
	}
	if err := w.People.TakeKey(t.Context(), iamtest.Operator, cached.UniqueID, "ANNSLIMITED"); err != nil {
		t.Fatal(err)
	}
	if p, err := w.People.Principal(&cached); err == nil {
		t.Errorf("the deleted key acts as %s", p.ARN)
	}
	expired := iam.AccessKey{ID: "OLD", Service: &iam.ServiceAccount{Expires: time.Now().Add(-time.Minute)}}
	if err := w.People.PutKey(t.Context(), iamtest.Operator, cached.UniqueID, expired, "secret-of-old"); err != nil || w.keyMay("OLD", "s3:GetObject b/k") {
		t.Errorf("an expired service account works, or cannot be stored: %v", err)
	}
}

func TestBucketQuotaOfASource(t *testing.T) {
	m := newFakeMinIO(t, nil)
	for body, want := range map[string]int64{`{"quota":5,"size":0}`: 5, `{"quota":0,"size":7}`: 7, "<ListBucketResult/>": 0} {
		m.respond(http.StatusOK, []byte(body))
		if got, err := m.BucketQuota(t.Context(), "b"); got != want || err != nil {
			t.Errorf("%s: got %d and %v, want %d", body, got, err, want)
		}
	}
}

// MinIO's release of 2023-08 omits the expiry times from its export, but lists them.
func TestALiveImportKeepsExpiryTimesThatTheExportOmits(t *testing.T) {
	const note = "omits the expiry time"
	files := maps.Clone(minioFiles)
	files["svcaccts.json"] = `{"TEMPORARY":{"parent":"ann","secretKey":"secret-of-temporary"},"PERMANENT":{"parent":"ann","secretKey":"secret-of-permanent"}}`
	w, m := newWorld(t), newFakeMinIO(t, files)
	if notes := w.importFrom(m, true); !strings.Contains(notes, note) {
		t.Errorf("without a listing, no note says %q:\n%s", note, notes)
	}
	m.Decrypt = func(context.Context, []byte, string) ([]byte, error) {
		return []byte(`{"accounts":[{"accessKey":"TEMPORARY","expiration":"2001-02-03T04:05:06Z"},{"accessKey":"PERMANENT"}]}`), nil
	}
	if notes := w.importFrom(m, false); strings.Contains(notes, note) {
		t.Errorf("with a listing, a note says %q:\n%s", note, notes)
	}
	w.checkKeys("after the import", map[string]bool{"TEMPORARY s3:GetObject c/k": false, "PERMANENT s3:GetObject c/k": true})
}
