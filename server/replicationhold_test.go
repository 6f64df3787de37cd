package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

func putText(t *testing.T, s *stack, b object.Bucket, key, text string) error {
	_, err := s.engine.Objects.Put(t.Context(), b, key, strings.NewReader(text), object.PutOptions{Size: int64(len(text)), Owner: b.Owner})
	return err
}

// A client overwrites one key and deletes another at every step of the replacement.
func TestWritesDuringTheReplacementOfAMirrorReachTheDestination(t *testing.T) {
	t.Parallel()
	source, destination := newReplicationSites(t)
	destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	source.admin(200, "root", "replication/add", adminapi.ReplicationAddRequest{Bucket: "data", Destination: "dr/shared", Deletes: true})
	const steps = 6
	for i := range steps {
		source.want(200, "root", "PUT", fmt.Sprint("/data/overwritten-", i), "old")
		source.want(200, "root", "PUT", fmt.Sprint("/data/deleted-", i), "old")
	}
	source.admin(200, "root", "replication/wait", adminapi.ReplicationWaitRequest{Bucket: "data"})
	b, _ := source.control.State().Bucket("data")

	var overwrites, deletions []error
	finished := make(chan struct{})
	var client sync.WaitGroup
	client.Go(func() {
		for i := range steps {
			changed := source.control.Changed()
			overwrites = append(overwrites, putText(t, source.stack, b, fmt.Sprint("overwritten-", i), "new"))
			_, err := source.engine.Objects.Delete(t.Context(), b, fmt.Sprint("deleted-", i), object.DeleteOptions{})
			deletions = append(deletions, err)
			select {
			case <-changed:
			case <-finished:
			case <-t.Context().Done():
			}
		}
	})
	source.admin(200, "root", "replication/enable-versioning", adminapi.ReplicationVersioningRequest{Bucket: "data"})
	close(finished)
	client.Wait()
	source.admin(200, "root", "replication/wait", adminapi.ReplicationWaitRequest{Bucket: "data"})

	for i := range steps {
		for _, err := range []error{overwrites[i], deletions[i]} {
			if err != nil && !errs.Is(err, errs.Busy) && !errs.Is(err, errs.Unavailable) && !errs.Is(err, errs.Unknown) {
				t.Errorf("step %d: got %v, want an error that clients retry", i, err)
			}
		}
		want := source.want(200, "root", "GET", fmt.Sprint("/data/overwritten-", i), "")
		if got := destination.want(200, "root", "GET", fmt.Sprint("/shared/overwritten-", i), ""); got != want {
			t.Errorf("step %d: the destination has %q, want %q", i, got, want)
		}
		if deletions[i] == nil {
			destination.want(404, "root", "GET", fmt.Sprint("/shared/deleted-", i), "")
		}
	}
	source.want(200, "root", "PUT", "/data/later", "data")
}

func TestFailedReplacementOfAMirrorLetsWritesContinue(t *testing.T) {
	t.Parallel()
	source, destination := newReplicationSites(t)
	failsDuringHold := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if b, _ := source.control.State().Bucket("data"); b.Config.ReplacesMirror() {
			w.Header().Set("Content-Type", "application/xml")
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, "<Error><Code>NoSuchBucket</Code></Error>")
			return
		}
		destination.handler.ServeHTTP(w, r)
	}))
	t.Cleanup(failsDuringHold.Close)
	remote := adminapi.RemoteRequest{Name: "flaky", URL: failsDuringHold.URL, AccessKey: accessKeyOf("root"), SecretKey: siteSecret}
	source.admin(200, "root", "remotes/set", remote)
	destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	source.admin(200, "root", "replication/add", adminapi.ReplicationAddRequest{Bucket: "data", Destination: "flaky/shared"})
	source.want(200, "root", "PUT", "/data/earlier", "data")

	source.admin(412, "root", "replication/enable-versioning", adminapi.ReplicationVersioningRequest{Bucket: "data"})
	source.want(200, "root", "PUT", "/data/later", "data")
	if b, _ := source.control.State().Bucket("data"); b.Versioning != bucket.Unversioned || b.Config.Replication() == nil {
		t.Errorf("the bucket has changed: %+v", b)
	}
}

func TestLeaderEndsAnAbandonedWriteHold(t *testing.T) {
	// The document pins the stored format.
	const held = `{"rules":[{"id":"mirror","remote":"dr","bucket":"shared"}],"write_hold":"interrupted"}`
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // Some goroutines exit only after their timeouts.
		s := opened(t, func(c *config.Server) { c.TestLayoutBits = 4 }, t.TempDir())
		b, err := s.engine.Objects.CreateBucket(t.Context(), "data", object.CreateBucketOptions{Owner: s.account()})
		mustSucceed(t, err)
		mustSucceed(t, s.engine.Objects.SetBucketConfig(t.Context(), b, bucket.ReplicationDocument, []byte(held)))

		time.Sleep(15 * time.Second)
		if err := putText(t, s, b, "key", "data"); !errs.Is(err, errs.Busy) {
			t.Errorf("a write during the hold returned %v, want Busy", err)
		}
		time.Sleep(45 * time.Second)
		mustSucceed(t, putText(t, s, b, "key", "data"))
		if b, _ := s.control.State().Bucket("data"); b.Config.Replication() == nil {
			t.Error("the bucket has lost its rules")
		}
	})
}
