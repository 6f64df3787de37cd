// Package outboundtest is the test suite that every client of an outside service must pass.
//
// Its server refuses connections, hangs at each stage, silently drops established connections, is
// slow, changes its certificate, and responds with a proxy's HTML page. The suite does not depend
// on the protocol: it counts the server's writes during a healthy operation, and then hangs at each
// of them in turn. It runs in the virtual time of testing/synctest, with the client's real timeouts.
//
// In each condition, the suite requires that:
//
//   - an operation ends within the client's timeout, without a deadline from the caller;
//   - it succeeds only if the service has performed it, and otherwise fails as errs.Unavailable;
//   - unrelated operations do not wait;
//   - the failure is reported, and the report ends with the outage;
//   - operations succeed again within two minutes, or within one after connections were dropped.
//
// Virtual time does not advance while a goroutine waits for a mutex. If a test hangs, the client
// holds a mutex while it waits for the service.
package outboundtest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

const (
	// slowness is the delay of a slow service, which every client must tolerate.
	slowness = 3 * time.Second
	// retryEvery is the pause between two operations while the suite waits for a change.
	retryEvery = 5 * time.Second
)

// Client describes a client of an outside service.
type Client struct {
	// Start gives s the behavior of a healthy service, and returns a new client that connects with
	// s.Dial and TLS. It runs once per condition, in a synctest bubble. It must register the
	// client's shutdown with t.Cleanup.
	Start func(t *testing.T, s *Server) Instance
	// Timeout is the longest time that one operation may take, including its retries.
	Timeout time.Duration
	// Backoff is the documented time within which work resumes after an outage. Set it only if it
	// exceeds the suite's limits.
	Backoff time.Duration
	// ReportAfter is how long operations may fail before Instance.Problem reports it.
	ReportAfter time.Duration
	// StatusAcknowledges means that by the protocol any 2xx status is a success, whatever the body.
	StatusAcknowledges bool
}

// Instance is a running client.
type Instance struct {
	// Call performs one operation that needs the service. It must not be served from a cache.
	Call func(ctx context.Context) error
	// Performed returns the number of operations that the fake service has performed. If nil, the
	// suite counts the requests that reached the handler of ServeHTTPS.
	Performed func() int
	// Problem returns the text from which the doctor reports the service, or "" if it is healthy. It
	// is nil if the client has no health status of its own.
	Problem func() string
	// Unrelated, if set, performs an operation that shares a resource with Call but does not need
	// the service. The suite runs it while Call waits.
	Unrelated func(ctx context.Context) error
	// Trust, if set, makes the running client trust a new CA, in the way that an operator would. If
	// it is nil, the server returns to its old certificate instead.
	Trust func(pem []byte)
}

// Run tests a client in every condition.
func Run(t *testing.T, c Client) {
	// The server's address is that of a real socket of the test, so that a client which ignores
	// Server.Dial reaches no other program.
	reserved, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer reserved.Close()

	s := suite{Client: c, address: reserved.Addr()}
	if isHTTP := s.runAll(t); isHTTP {
		s.http1 = true
		t.Run("HTTP1", func(t *testing.T) { s.runAll(t) })
	}
}

// suite runs the conditions for one client and one HTTP version.
type suite struct {
	Client
	address net.Addr
	http1   bool
}

func (s suite) runAll(t *testing.T) (isHTTP bool) {
	writes := 0
	s.run(t, "Healthy", func(r *trial) {
		r.mustSucceed()
		synctest.Wait()
		isHTTP = r.server.isHTTP
		r.server.eachLink(func(l *link) { writes = max(writes, l.writes) })
		if writes == 0 {
			r.Fatal("the client did not use Server.Dial")
		}
	})
	if writes == 0 {
		return false
	}

	outage := func(name string, f Fault) {
		s.run(t, name, func(r *trial) { r.testOutage(f) })
	}
	outage("Refuses", Fault{Refuse: true})
	outage("HangsAtConnect", Fault{HangConnect: true})
	for n := 1; n <= writes; n++ {
		s.run(t, fmt.Sprint("HangsAtWrite", n), func(r *trial) { r.testHangAtWrite(n) })
	}
	if isHTTP {
		outage("HangsBeforeHeader", Fault{HangHeader: true})
		outage("HangsInBody", Fault{HangBody: true})
	}
	for _, status := range []int{http.StatusOK, http.StatusBadRequest, http.StatusNotFound, http.StatusBadGateway} {
		outage(fmt.Sprint("Page", status), Fault{Page: status})
	}
	s.run(t, "DropsConnections", (*trial).testDroppedConnections)
	s.run(t, "ChangesCertificate", (*trial).testChangedCertificate)
	s.run(t, "Slow", func(r *trial) {
		delay := slowness
		if !isHTTP {
			delay /= time.Duration(writes)
		}
		r.server.Set(Fault{Delay: delay})
		r.mustSucceed()
	})
	return isHTTP
}

func (s suite) run(t *testing.T, name string, test func(*trial)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			server := newServer(t, s.address)
			server.http1 = s.http1
			r := &trial{T: t, Client: s.Client, Instance: s.Start(t, server), server: server}
			if r.Performed == nil {
				r.Performed = func() int { return int(server.requests.Load()) }
			}
			test(r)
		})
	})
}

// trial is one client in one condition.
type trial struct {
	*testing.T
	Client
	Instance
	server *Server
}

// testOutage interrupts a working service with a fault under which no operation can succeed.
func (r *trial) testOutage(f Fault) {
	r.begin(f)
	if r.StatusAcknowledges && r.server.isHTTP && (f.Page == http.StatusOK || f.HangBody) {
		if err := r.call(); err != nil {
			r.Errorf("the status 200 did not acknowledge the operation: %v", err)
		}
		return
	}
	r.mustFail()
	r.server.Set(Fault{})
	r.mustResume(2 * time.Minute)
}

// testHangAtWrite allows the operation to succeed, because a client need not wait for the server's
// last writes.
func (r *trial) testHangAtWrite(n int) {
	r.server.Set(Fault{HangAtWrite: n})
	_ = r.checkedCall() // checkedCall has verified either result.
	r.server.Set(Fault{})
	r.mustResume(2 * time.Minute)
}

func (r *trial) testDroppedConnections() {
	r.mustSucceed()
	synctest.Wait()
	r.server.DropConnections()
	r.mustResume(time.Minute)
}

func (r *trial) testChangedCertificate() {
	r.begin(Fault{OtherCertificate: true})
	if report := r.mustFail(); !strings.Contains(report, "certificate") {
		r.Errorf("the report %q does not mention the certificate", report)
	}
	if r.Trust != nil {
		r.Trust(encode(r.server.certificates[1]))
	} else {
		r.server.Set(Fault{})
	}
	r.mustResume(2 * time.Minute)
}

// begin restarts a service that the client has used, now with a fault.
func (r *trial) begin(f Fault) {
	r.mustSucceed()
	synctest.Wait()
	r.server.Set(f)
	r.server.CloseConnections()
	synctest.Wait()
}

func (r *trial) mustSucceed() {
	r.Helper()
	if err := r.checkedCall(); err != nil {
		r.Fatalf("the operation failed although the service works: %v", err)
	}
	if problem := r.problem(); problem != "" {
		r.Fatalf("a working service is reported: %s", problem)
	}
}

// mustFail repeats the operation until the failure is due to be reported. It returns the report, or
// the last error if the client has no Problem function.
func (r *trial) mustFail() string {
	r.Helper()
	due := time.Now().Add(r.ReportAfter)
	for {
		isDue := !time.Now().Before(due)
		err := r.checkedCall()
		if err == nil {
			r.Fatal("the operation succeeded without the service")
		}
		if !isDue {
			time.Sleep(max(retryEvery, r.ReportAfter/10))
			continue
		}
		if r.Problem == nil {
			return err.Error()
		}
		problem := r.problem()
		if problem == "" {
			r.Fatalf("the failure is not reported: %v", err)
		}
		return problem
	}
}

// mustResume requires that an operation succeeds, and that the report ends, within the limit.
func (r *trial) mustResume(limit time.Duration) {
	r.Helper()
	limit = max(limit, r.Backoff)
	start := time.Now()
	for {
		err := r.checkedCall()
		problem := r.problem()
		if elapsed := time.Since(start); elapsed > limit {
			r.Fatalf("work did not resume within %v: after %v, the error is %v and the report is %q", limit, elapsed, err, problem)
		}
		if err == nil && problem == "" {
			return
		}
		time.Sleep(max(retryEvery, limit/100))
	}
}

func (r *trial) problem() string {
	if r.Problem == nil {
		return ""
	}
	synctest.Wait()
	return r.Problem()
}

// checkedCall is like call, and also verifies that the result is true.
func (r *trial) checkedCall() error {
	r.Helper()
	before := r.Performed()
	err := r.call()
	synctest.Wait()
	if err == nil && r.Performed() == before {
		r.Fatal("the client reported a success, but the service has performed nothing")
	}
	if err != nil && !errs.Is(err, errs.Unavailable) {
		r.Fatalf("got an error of kind %v, want Unavailable: %v", errs.KindOf(err), err)
	}
	return err
}

// call performs one operation, and an unrelated one while the first is waiting.
func (r *trial) call() error {
	r.Helper()
	result := make(chan error, 1)
	timeout := time.After(r.Timeout + time.Millisecond)
	go func() { result <- r.Call(r.Context()) }()

	if r.Unrelated != nil {
		synctest.Wait()
		start := time.Now()
		err := r.Unrelated(r.Context())
		if took := time.Since(start); err != nil || took > time.Second {
			r.Fatalf("an unrelated operation took %v and returned %v", took, err)
		}
	}
	select {
	case err := <-result:
		return err
	case <-timeout:
		r.Fatalf("the operation did not end within %v", r.Timeout)
		return nil
	}
}
