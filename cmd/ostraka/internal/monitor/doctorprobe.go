package monitor

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// The safety check can take minutes, so the doctor's request cannot tell a hung server from a busy one.
// While it waits, the doctor therefore probes the server's liveness after each probeInterval.
const (
	probeInterval = 2 * time.Second
	probeTimeout  = 12 * time.Second
)

var errHung = errors.New("the server did not respond to a liveness probe within " + probeTimeout.String())

// fetchDiagnosis returns the diagnosis of a server. If the server cannot give one for a known reason, the
// diagnosis reports that reason.
func fetchDiagnosis(ctx context.Context, e *cli.Endpoint) (*doctor.Diagnosis, error) {
	asking, stop := context.WithCancelCause(ctx)
	var probing sync.WaitGroup
	probing.Go(func() {
		for retry.Sleep(asking, probeInterval) {
			if _, err := probe(asking, e, "/-/live"); isTimeout(err) {
				stop(errHung)
			}
		}
	})
	d := new(doctor.Diagnosis)
	r := cli.Request{Method: http.MethodGet, Path: "doctor", Query: url.Values{"check": {"true"}}, Timeout: DoctorTimeout}
	_, err := e.Send(asking, r, d)
	stop(nil)
	probing.Wait()

	switch {
	case err == nil || ctx.Err() != nil:
		return d, err
	case errors.Is(context.Cause(asking), errHung):
		return doctor.Diagnose(&doctor.Facts{Hung: true, Unreachable: errHung.Error()}), nil
	}
	if facts := explainFailure(ctx, e, err); facts != nil {
		return doctor.Diagnose(facts), nil
	}
	return nil, err
}

func isTimeout(err error) bool {
	network, ok := errors.AsType[net.Error](err)
	return ok && network.Timeout()
}

// explainFailure returns the facts that explain why the doctor's request has failed, or nil.
func explainFailure(ctx context.Context, e *cli.Endpoint, err error) *doctor.Facts {
	reported := func(findings ...doctor.Finding) *doctor.Facts {
		return &doctor.Facts{Reports: []doctor.Report{{Findings: findings}}}
	}
	if network, ok := errors.AsType[*net.OpError](err); ok && network.Op == "dial" {
		return &doctor.Facts{Unreachable: adminapi.Explain(err)}
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && time.Now().After(invalid.Cert.NotAfter) {
		return reported(doctor.Expiry(doctor.HTTPSFiles, invalid.Cert.NotAfter, time.Now())...)
	}
	if !errs.Is(err, errs.Denied) && !errs.Is(err, errs.Unavailable) {
		return nil
	}
	result, failed := probe(ctx, e, "/-/ready")
	switch {
	case failed != nil:
	case result.ahead.Abs() >= doctor.MaxSkew:
		return reported(doctor.SkewedClock("the server", "this machine", result.ahead))
	case errs.Is(err, errs.Unavailable) && result.Status == "not ready": // The admin API opens at the end of startup.
		if result.Reason == "" {
			result.Reason = "the server's log has the reason"
		}
		return &doctor.Facts{NotReady: result.Reason}
	}
	return nil
}

// probeResult is the response to an unsigned health check.
type probeResult struct {
	adminapi.Readiness
	ahead time.Duration // how far the server's clock is ahead; 0 if unknown
}

// probe sends an unsigned request. Any response is a success.
func probe(ctx context.Context, e *cli.Endpoint, path string) (result probeResult, err error) {
	c, err := e.Client()
	if err != nil {
		return result, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(c.Endpoint, "/")+path, nil)
	if err != nil {
		return result, fmt.Errorf("probing the server: %w", err)
	}
	r.Close = true
	response, err := (&http.Client{Transport: c.Transport, Timeout: probeTimeout}).Do(r)
	if err != nil {
		return result, fmt.Errorf("probing the server: %w", err)
	}
	defer response.Body.Close()
	if date, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		result.ahead = time.Until(date)
	}
	_ = json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&result.Readiness) // A proxy may respond with a page.
	return result, nil
}
