package transport

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestRequestStartsOnlyAfterItsSourceIsAdmitted(t *testing.T) {
	var received atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		received.Add(n)
		if r.Method == http.MethodGet {
			fmt.Fprint(w, "<VersioningConfiguration></VersioningConfiguration>")
		}
	}))
	t.Cleanup(server.Close)
	client, err := remote.NewClient(remote.Config{URL: server.URL, Region: "us-east-1", Credentials: auth.Credentials{AccessKeyID: "k", Secret: "s"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	target, err := client.OpenBucket(t.Context(), "copy")
	if err != nil {
		t.Fatal(err)
	}
	w := upkeeptest.New(t, object.Unversioned)
	w.Budget = budget.New(budget.Config{Limits: [budget.Kinds]budget.Limit{budget.BackgroundReads: {Streams: 1}}})
	store, end := w.Gateway()
	defer end()
	info, err := store.Put(t.Context(), "bkt", "key", bytes.NewReader(make([]byte, 10_000)), object.PutOptions{Size: 10_000})
	if err != nil {
		t.Fatal(err)
	}
	d := &Destinations{Config: Config{Storage: compare.Storage{Objects: store.Store}}}
	x := &transfer{destination: &destination{d, &site{Bucket: target}, S3}, Transfer: &replicate.Transfer{
		Source: w.Control.Only, Key: "key", Version: &object.MarkedVersion{Info: info}, Throttle: func(context.Context, int) error { return nil }}}
	var requests atomic.Int64
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GetConn: func(string) { requests.Add(1) }})
	send := func() error {
		_, err := x.stream(ctx, remote.Request{Method: http.MethodPut, Key: "key", Header: http.Header{}, Size: info.Size}, &object.PartInfo{Size: info.Size})
		return err
	}

	full := w.Budget.Charge(budget.BackgroundReads, budget.Owner{Account: "another"}, budget.Cost{})
	if err := send(); err == nil || requests.Load() != 0 {
		t.Errorf("without admission: %d requests and the error %v, want only an error", requests.Load(), err)
	}
	full.Release()
	if err := send(); err != nil || received.Load() != info.Size {
		t.Errorf("with admission: %d bytes and the error %v, want %d bytes", received.Load(), err, info.Size)
	}
	if s := w.Budget.Stats(budget.BackgroundReads); s.Admitted != 0 || s.Used.Bytes != 0 {
		t.Errorf("%+v stays charged to %d streams", s.Used, s.Admitted)
	}
}
