package server

import (
	"crypto/md5"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/object"
)

// interceptor receives a request for an object on its way to the destination. It reports whether it has
// responded.
type interceptor func(w http.ResponseWriter, r *http.Request, key string) bool

// linkedSites replicates the bucket data to the bucket shared through a link that can intercept requests.
type linkedSites struct {
	t                   *testing.T
	source, destination replicationSite
	url                 string // of the link
	intercept           atomic.Pointer[interceptor]
}

func newLinkedSites(t *testing.T) *linkedSites {
	l := &linkedSites{t: t}
	l.source, l.destination = newReplicationSites(t)
	link := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/shared"), "/")
		if f := l.intercept.Load(); f == nil || key == "" || !(*f)(w, r, key) {
			l.destination.handler.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(link.Close)
	l.url = link.URL
	l.connect("root")
	return l
}

// connect gives the remote the key of a user at the destination.
func (l *linkedSites) connect(user string) {
	l.t.Helper()
	l.source.admin(200, "root", "remotes/set", adminapi.RemoteRequest{Name: "link", URL: l.url, AccessKey: accessKeyOf(user), SecretKey: siteSecret})
}

func (l *linkedSites) addRule(q adminapi.ReplicationAddRequest) {
	l.t.Helper()
	q.Bucket = "data"
	q.Destination = "link/shared"
	l.source.admin(200, "root", "replication/add", q)
}

func (l *linkedSites) setInterceptor(f interceptor) { l.intercept.Store(&f) }

// duringOutage makes all requests for objects fail, calls change, and returns once a delivery of each of
// the keys has failed. If applied is true, the requests take effect, and only their responses are lost.
func (l *linkedSites) duringOutage(applied bool, keys []string, change func()) {
	l.t.Helper()
	failed := make(chan string, 1000)
	l.setInterceptor(func(w http.ResponseWriter, r *http.Request, key string) bool {
		if applied && r.Method == http.MethodHead {
			return false
		}
		if applied {
			l.destination.handler.ServeHTTP(httptest.NewRecorder(), r)
		}
		if r.Method != http.MethodHead { // The client repeats a HEAD after 502, but not after an empty response.
			w.WriteHeader(http.StatusBadGateway)
		}
		select {
		case failed <- key:
		default:
		}
		return true
	})
	change()
	for left := slices.Clone(keys); len(left) > 0; {
		select {
		case key := <-failed:
			left = slices.DeleteFunc(left, func(other string) bool { return other == key })
		case <-time.After(time.Minute):
			l.t.Fatalf("no request for %q has arrived", left)
		}
	}
}

// wantConflicts waits until only failed changes are pending, and checks that they are the given conflicts.
func (l *linkedSites) wantConflicts(keys ...string) {
	l.t.Helper()
	ticks := time.NewTicker(20 * time.Millisecond)
	defer ticks.Stop()
	var status adminapi.ReplicationStatus
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-ticks.C {
		var list adminapi.ReplicationList
		mustSucceed(l.t, json.Unmarshal([]byte(l.source.want(200, "root", "GET", adminapi.BasePath+"replication?bucket=data", "")), &list))
		status = list.Buckets[0].Destinations[0]
		var got []string
		for _, failure := range status.Failures {
			if strings.Contains(failure.Problem, object.ConflictPrefix) {
				got = append(got, failure.Key)
			}
		}
		slices.Sort(got)
		if status.Surveyed != nil && status.Pending == int64(len(keys)) && slices.Equal(got, keys) {
			if status.HasConflicts != (len(keys) > 0) {
				l.t.Errorf("HasConflicts is %t with the conflicts %q", status.HasConflicts, keys)
			}
			return
		}
	}
	l.t.Fatalf("got %+v, want the conflicts %q", status, keys)
}

func (l *linkedSites) wait(status int) {
	l.t.Helper()
	for range 10 {
		got := l.source.admin(status, "root", "replication/wait", adminapi.ReplicationWaitRequest{Bucket: "data"})
		if status != 200 || strings.Contains(strings.ReplaceAll(got, " ", ""), `"done":true`) {
			return
		}
	}
	l.t.Fatal("changes are still pending")
}

func (l *linkedSites) retry(keep, key string) {
	l.t.Helper()
	l.source.admin(200, "root", "replication/retry", adminapi.ReplicationRetryRequest{Bucket: "data", Keep: keep, Key: key})
}

// wantServed checks the destination's object. Empty data stands for none.
func (l *linkedSites) wantServed(key, data string) {
	l.t.Helper()
	if data == "" {
		l.destination.want(404, "root", "GET", "/shared/"+key, "")
	} else if got := l.destination.want(200, "root", "GET", "/shared/"+key, ""); got != data {
		l.t.Errorf("%s: the destination serves %q, want %q", key, got, data)
	}
}

// storeFutureVersion gives a key at the destination an old version that sorts above those of the next hour.
func (l *linkedSites) storeFutureVersion(key string) {
	l.t.Helper()
	b, _ := l.destination.control.State().Bucket("shared")
	seq := uint64(time.Now().Add(time.Hour).UnixNano())
	origin := &object.Origin{VersionID: "future", ModTime: time.Now().Add(-time.Hour), ETag: "0123", Replica: &object.Replica{Seq: seq}}
	_, err := l.destination.engine.Objects.Put(l.t.Context(), b, key, strings.NewReader("future"), object.PutOptions{Size: 6, Owner: b.Owner, Origin: origin})
	mustSucceed(l.t, err)
}

func TestChangeThatHasWaitedKeepsAnotherWritersObject(t *testing.T) {
	t.Parallel()
	for _, versioned := range []bool{false, true} {
		l := newLinkedSites(t)
		if versioned {
			l.destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
		}
		l.addRule(adminapi.ReplicationAddRequest{Deletes: true})
		for _, key := range []string{"deleted", "deleted-too", "overwritten", "untouched", "untouched-deleted"} {
			l.source.want(200, "root", "PUT", "/data/"+key, "first")
		}
		l.wait(200)

		// The destination has this object, but the source does not know that.
		l.duringOutage(true, []string{"unanswered"}, func() { l.source.want(200, "root", "PUT", "/data/unanswered", "first") })
		conflicts := []string{"created", "deleted", "deleted-too", "overwritten"}
		l.duringOutage(false, append([]string{"untouched", "untouched-deleted"}, conflicts...), func() {
			for _, key := range []string{"created", "overwritten", "untouched", "unanswered"} {
				l.source.want(200, "root", "PUT", "/data/"+key, "second")
			}
			for _, key := range []string{"deleted", "deleted-too", "untouched-deleted"} {
				l.source.want(204, "root", "DELETE", "/data/"+key, "")
			}
		})
		for _, key := range conflicts {
			l.destination.want(200, "root", "PUT", "/shared/"+key, "newer")
		}
		l.intercept.Store(nil)
		l.wantConflicts(conflicts...)
		l.wait(412)
		l.wantServed("untouched", "second")
		l.wantServed("unanswered", "second")
		l.wantServed("untouched-deleted", "")

		// Neither a retry nor a further change is a choice.
		l.retry("", "")
		l.source.want(200, "root", "PUT", "/data/overwritten", "third")
		l.wantConflicts(conflicts...)
		for _, key := range conflicts {
			l.wantServed(key, "newer")
		}

		// The choice covers only the object for which the key was listed.
		l.destination.want(200, "root", "PUT", "/shared/created", "even newer")
		for _, key := range []string{"created", "deleted", "overwritten"} {
			l.retry(adminapi.KeepSource, key)
		}
		l.wantConflicts("created", "deleted-too")
		l.retry(adminapi.KeepDestination, "")
		// A change of tags does not revoke the choice.
		l.source.want(200, "root", "PUT", "/data/created?tagging", "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>")
		l.wait(200)
		l.wantServed("overwritten", "third")
		l.wantServed("deleted", "")
		l.wantServed("created", "even newer")
		l.wantServed("deleted-too", "newer")

		l.source.admin(400, "root", "replication/retry", adminapi.ReplicationRetryRequest{Bucket: "data", Keep: "both"})
		l.source.admin(400, "root", "replication/retry", adminapi.ReplicationRetryRequest{Bucket: "data", Key: "created"})
	}
}

func TestBackfillKeepsANewerObjectAtAnUnversionedDestination(t *testing.T) {
	t.Parallel()
	for _, backfill := range []string{"existing", "resync"} {
		l := newLinkedSites(t)
		putOld := func(site replicationSite, name, key, data string, age time.Duration) {
			b, _ := site.control.State().Bucket(name)
			origin := &object.Origin{VersionID: object.NullVersion, ModTime: time.Now().Add(-age), ETag: fmt.Sprintf("%x", md5.Sum([]byte(data)))}
			options := object.PutOptions{Size: int64(len(data)), Owner: b.Owner, Origin: origin}
			_, err := site.engine.Objects.Put(t.Context(), b, key, strings.NewReader(data), options)
			mustSucceed(t, err)
		}
		keys := []string{"missing", "newer", "outdated", "same"}
		for _, key := range keys {
			putOld(l.source, "data", key, "source", 2*time.Hour)
		}
		// The source has no record of these objects, as for the copies of release 0.8.0.
		putOld(l.destination, "shared", "newer", "client", time.Hour)
		putOld(l.destination, "shared", "outdated", "former", 3*time.Hour)
		putOld(l.destination, "shared", "same", "source", time.Hour)

		l.addRule(adminapi.ReplicationAddRequest{Existing: backfill == "existing"})
		if backfill == "resync" {
			l.source.admin(200, "root", "replication/resync", adminapi.ReplicationResyncRequest{Bucket: "data"})
		}
		l.wait(412)
		l.wantConflicts("newer")
		l.wantServed("newer", "client")

		l.retry(adminapi.KeepSource, "newer")
		l.wait(200)
		for _, key := range keys {
			l.wantServed(key, "source")
		}
	}
}

func TestChangeThatHasWaitedIsConditional(t *testing.T) {
	t.Parallel()
	l := newLinkedSites(t)
	l.addRule(adminapi.ReplicationAddRequest{Deletes: true})
	l.source.want(200, "root", "PUT", "/data/deleted", "first")
	l.source.want(200, "root", "PUT", "/data/overwritten", "first")
	l.wait(200)
	keys := []string{"created", "deleted", "overwritten"}
	l.duringOutage(false, keys, func() {
		l.source.want(200, "root", "PUT", "/data/created", "second")
		l.source.want(200, "root", "PUT", "/data/overwritten", "second")
		l.source.want(204, "root", "DELETE", "/data/deleted", "")
	})

	// A client writes between the check and the change.
	b, _ := l.destination.control.State().Bucket("shared")
	l.setInterceptor(func(_ http.ResponseWriter, r *http.Request, key string) bool {
		if r.Method == http.MethodPut || r.Method == http.MethodDelete {
			if err := putText(t, l.destination.stack, b, key, "newer"); err != nil {
				t.Error(err)
			}
		}
		return false
	})
	l.wantConflicts(keys...)
	for _, key := range keys {
		l.wantServed(key, "newer")
	}

	// A store that rejects conditions gets the changes without them.
	var sawConditionalPut atomic.Bool
	l.setInterceptor(func(w http.ResponseWriter, r *http.Request, _ string) bool {
		conditional := r.Header.Get("If-Match")+r.Header.Get("If-None-Match") != ""
		if conditional && r.Method == http.MethodPut {
			sawConditionalPut.Store(true)
		}
		if conditional {
			w.Header().Set("Content-Type", "application/xml")
			w.WriteHeader(http.StatusNotImplemented)
			_, _ = w.Write([]byte("<Error><Code>NotImplemented</Code></Error>"))
		}
		return conditional
	})
	l.retry(adminapi.KeepSource, "deleted")
	l.wantConflicts("created", "overwritten")
	l.retry(adminapi.KeepSource, "")
	l.wait(200)
	if !sawConditionalPut.Load() {
		t.Error("a rejected condition of a deletion has disabled the conditions of uploads")
	}
	l.wantServed("created", "second")
	l.wantServed("overwritten", "second")
	l.wantServed("deleted", "")
}

func TestUnreadableDestinationNeedsAChoice(t *testing.T) {
	t.Parallel()
	l := newLinkedSites(t)
	l.addRule(adminapi.ReplicationAddRequest{})
	l.duringOutage(false, []string{"key"}, func() { l.source.want(200, "root", "PUT", "/data/key", "data") })
	l.setInterceptor(func(w http.ResponseWriter, r *http.Request, _ string) bool {
		if r.Method == http.MethodHead {
			w.Header().Set("Content-Type", "application/xml")
			w.WriteHeader(http.StatusForbidden)
		}
		return r.Method == http.MethodHead
	})
	l.wantConflicts("key")
	l.wantServed("key", "")
	l.retry(adminapi.KeepSource, "")
	l.wantConflicts()
	l.wantServed("key", "data")
}

func TestVersionsSortAboveTheCopiesOfAFormerMirror(t *testing.T) {
	t.Parallel()
	l := newLinkedSites(t)
	l.destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	l.addRule(adminapi.ReplicationAddRequest{Deletes: true})
	l.source.want(200, "root", "PUT", "/data/missed", "first")
	l.wait(200)
	l.source.admin(200, "root", "replication/remove", adminapi.ReplicationRemoveRequest{Bucket: "data"})
	l.source.want(200, "root", "PUT", "/data/missed", "second")
	l.addRule(adminapi.ReplicationAddRequest{Deletes: true})
	for _, key := range []string{"overwritten", "deleted", "recreated"} {
		l.storeFutureVersion(key) // The mirror's copies get even higher numbers.
		l.source.want(200, "root", "PUT", "/data/"+key, "first")
	}
	l.wait(200)
	l.source.want(204, "root", "DELETE", "/data/recreated", "")

	l.source.admin(200, "root", "replication/enable-versioning", adminapi.ReplicationVersioningRequest{Bucket: "data"})
	l.source.want(200, "root", "PUT", "/data/overwritten", "second")
	l.source.want(200, "root", "PUT", "/data/recreated", "second")
	l.source.want(204, "root", "DELETE", "/data/deleted", "")
	l.wait(200)
	for _, key := range []string{"missed", "overwritten", "recreated"} {
		l.wantServed(key, "second")
	}
	l.wantServed("deleted", "")
}

func TestHiddenVersionFailsUntilItIsSentAgain(t *testing.T) {
	t.Parallel()
	l := newLinkedSites(t)
	l.source.want(200, "root", "PUT", "/data?versioning", enableVersioningXML)
	l.destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	l.addRule(adminapi.ReplicationAddRequest{DeleteMarkers: true})
	for _, key := range []string{"deleted", "kept", "resynced", "retried", "same", "superseded"} {
		l.storeFutureVersion(key)
	}

	// Unless a version is hidden, the check needs no request.
	l.setInterceptor(func(_ http.ResponseWriter, r *http.Request, key string) bool {
		if key == "visible" && r.Method != http.MethodPut {
			t.Errorf("the destination has received %s %s", r.Method, r.URL)
		}
		return false
	})
	for _, key := range []string{"kept", "retried", "superseded", "visible"} {
		l.source.want(200, "root", "PUT", "/data/"+key, "data")
	}
	l.source.want(200, "root", "PUT", "/data/same", "future")
	l.source.want(204, "root", "DELETE", "/data/deleted", "")
	l.wantConflicts("deleted", "kept", "retried", "superseded")
	l.intercept.Store(nil)
	l.wait(412)

	// A conflict ends when its version is no longer current.
	l.source.want(200, "root", "PUT", "/data/superseded", "future")
	l.wantConflicts("deleted", "kept", "retried")

	l.retry(adminapi.KeepDestination, "kept")
	l.retry("", "")
	l.wait(200)
	l.wantServed("kept", "future")
	l.wantServed("retried", "data")
	l.wantServed("deleted", "")
	l.source.want(200, "root", "PUT", "/data/retried", "later")
	l.wait(200)
	l.wantServed("retried", "later")

	// A resync repairs only the keys that have been listed.
	l.source.want(200, "root", "PUT", "/data/resynced", "data")
	l.wantConflicts("resynced")
	l.source.admin(200, "root", "replication/resync", adminapi.ReplicationResyncRequest{Bucket: "data"})
	l.wantConflicts("kept")
	l.wantServed("resynced", "data")
	l.wantServed("kept", "future")

	// With a rule for the way back, the destination's newer versions are expected.
	back := adminapi.RemoteRequest{Name: "back", URL: l.sourceURL(), AccessKey: accessKeyOf("root"), SecretKey: siteSecret}
	l.destination.admin(200, "root", "remotes/set", back)
	l.destination.admin(200, "root", "replication/add", adminapi.ReplicationAddRequest{Bucket: "shared", Destination: "back/data"})
	l.retry("", "")
	l.wantConflicts()
	l.wantServed("kept", "future")
}

func TestOnlyAChoiceHidesANewerObject(t *testing.T) {
	t.Parallel()
	l := newLinkedSites(t)
	l.source.want(200, "root", "PUT", "/data?versioning", enableVersioningXML)
	l.destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	l.addRule(adminapi.ReplicationAddRequest{DeleteMarkers: true})
	keys := []string{"deleted", "overwritten", "recreated"}
	l.duringOutage(false, keys, func() {
		l.source.want(200, "root", "PUT", "/data/deleted", "older")
		l.source.want(200, "root", "PUT", "/data/overwritten", "older")
		l.source.want(204, "root", "DELETE", "/data/recreated", "")
	})
	l.destination.want(204, "root", "DELETE", "/shared/deleted", "")
	l.destination.want(200, "root", "PUT", "/shared/overwritten", "newer")
	l.destination.want(200, "root", "PUT", "/shared/recreated", "newer")
	l.intercept.Store(nil)
	l.wantConflicts(keys...)

	for _, route := range []string{"replication/retry", "replication/resync"} {
		l.source.admin(200, "root", route, adminapi.ReplicationRequest{Bucket: "data"})
		awaitCondition(t, "the end of the scan", func() bool {
			b, _ := l.source.control.State().Bucket("data")
			return !strings.Contains(string(b.Config.Document(bucket.BackfillDocument)), `"all":true`)
		})
		l.wantConflicts(keys...)
		l.wantServed("deleted", "")
		l.wantServed("overwritten", "newer")
		l.wantServed("recreated", "newer")
	}
	if got := l.source.replicationFindings(); !strings.Contains(fmt.Sprint(got), "--keep source") {
		t.Errorf("the doctor reports %+v, want the advice to choose", got)
	}

	l.retry(adminapi.KeepSource, "")
	l.wait(200)
	l.wantServed("deleted", "older")
	l.wantServed("overwritten", "older")
	l.wantServed("recreated", "")
}

func TestRetryCoversWhatAFormerMirrorHasLeft(t *testing.T) {
	t.Parallel()
	l := newLinkedSites(t)
	l.destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	l.addRule(adminapi.ReplicationAddRequest{Deletes: true})
	l.setInterceptor(func(w http.ResponseWriter, r *http.Request, key string) bool {
		response := httptest.NewRecorder()
		l.destination.handler.ServeHTTP(response, r)
		for name, values := range response.Header() {
			w.Header()[http.CanonicalHeaderKey(name)] = values
		}
		if r.Method != http.MethodHead { // Without the ID, later versions do not sort above the mirror's copies.
			w.Header().Del("X-Amz-Version-Id")
		}
		// Only its time identifies the mirror's delete marker, so let that be an hour old.
		if modified, err := http.ParseTime(w.Header().Get("Last-Modified")); err == nil && key == "recreated" {
			w.Header().Set("Last-Modified", modified.Add(-time.Hour).Format(http.TimeFormat))
		}
		w.WriteHeader(response.Code)
		_, _ = response.Body.WriteTo(w)
		return true
	})

	keys := []string{"overwritten", "recreated"}
	for _, key := range keys {
		l.source.want(200, "root", "PUT", "/data/"+key, "old")
	}
	l.wait(200)
	l.source.want(204, "root", "DELETE", "/data/recreated", "")
	l.wait(200)
	l.source.admin(200, "root", "replication/remove", adminapi.ReplicationRemoveRequest{Bucket: "data"})
	for _, key := range keys {
		l.source.want(200, "root", "PUT", "/data/"+key, "new")
	}

	l.source.want(200, "root", "PUT", "/data?versioning", enableVersioningXML)
	l.addRule(adminapi.ReplicationAddRequest{Existing: true})
	l.wantConflicts(keys...)
	l.retry("", "")
	l.wait(200)
	for _, key := range keys {
		l.wantServed(key, "new")
	}
}

func TestChangeOfTagsDuringATransferIsNoRetry(t *testing.T) {
	t.Parallel()
	l := newLinkedSites(t)
	l.source.want(200, "root", "PUT", "/data?versioning", enableVersioningXML)
	l.destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	l.addRule(adminapi.ReplicationAddRequest{})
	l.storeFutureVersion("key")

	arrived := make(chan struct{})
	tagged := make(chan struct{})
	signalArrival := sync.OnceFunc(func() { close(arrived) })
	l.setInterceptor(func(http.ResponseWriter, *http.Request, string) bool {
		signalArrival()
		select {
		case <-tagged:
		case <-t.Context().Done():
		}
		return false
	})
	l.source.want(200, "root", "PUT", "/data/key", "data")
	select {
	case <-arrived:
	case <-time.After(time.Minute):
		t.Fatal("no request has arrived")
	}
	l.source.want(200, "root", "PUT", "/data/key?tagging", "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>")
	close(tagged)
	l.wantConflicts("key")
	l.wantServed("key", "future")

	l.retry("", "")
	l.wait(200)
	l.wantServed("key", "data")
	if got := l.destination.want(200, "root", "GET", "/shared/key?tagging", ""); !strings.Contains(got, "<Value>b</Value>") {
		t.Errorf("the copy has the tags %s", got)
	}
}

func TestReplicaResponseConfirmsNoDataWithoutReadAccess(t *testing.T) {
	t.Parallel()
	l := newLinkedSites(t)
	const statement = `{Effect: Allow, Action: ["s3:GetBucketVersioning", "s3:ReplicateObject"], Resource: "*"}`
	state := "users: {writer: {keys: {" + accessKeyOf("writer") + ": 'env:SECRET'}, inline: {p: {Version: 2012-10-17, Statement: [" + statement + "]}}}}"
	applyState(t, l.destination.stack, state, declare.Options{Secrets: func(declare.Reference) (string, error) { return siteSecret, nil }})
	l.connect("writer")

	l.source.want(200, "root", "PUT", "/data/mirrored", "data")
	l.source.want(200, "root", "PUT", "/data?versioning", enableVersioningXML)
	l.destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	l.storeFutureVersion("guessed")
	for _, key := range []string{"guessed", "mirrored"} {
		l.destination.want(200, "root", "PUT", "/shared/"+key, "data")
	}
	for _, key := range []string{"guessed", "visible"} {
		l.source.want(200, "root", "PUT", "/data/"+key, "data")
	}
	l.addRule(adminapi.ReplicationAddRequest{Existing: true})
	l.wait(412)
	l.wantConflicts("guessed")
}

func (l *linkedSites) sourceURL() string {
	server := httptest.NewServer(l.source.handler)
	l.t.Cleanup(server.Close)
	return server.URL
}
