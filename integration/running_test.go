package integration

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// hangup sends SIGHUP and waits for the expected log message.
func (s *server) hangup(t *testing.T, says string) {
	t.Helper()
	before := len(s.log.String())
	if err := s.proc.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	poll(t, time.Minute, 10*time.Millisecond, "the log to contain "+says, func() error {
		if !s.proc.Running() {
			t.Fatalf("SIGHUP ended the process: %v", s.proc.Err)
		}
		if now := s.log.String()[before:]; !strings.Contains(now, says) {
			return fmt.Errorf("the response is %q", now)
		}
		return nil
	})
}

func TestSIGHUPReloadsSettings(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "ostraka.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pair := func(name string) string {
		sub := filepath.Join(dir, name)
		if err := os.Mkdir(sub, 0o700); err != nil {
			t.Fatal(err)
		}
		certificate(t, sub, name)
		return fmt.Sprintf("tls-cert: %s/c.pem\ntls-key: %s/k.pem\n", sub, sub)
	}
	first, second := pair("first"), pair("second")
	write(first + "log-level: info\n")
	s := newServerOver(t, overHTTP, 1, "--config", file)
	s.scheme = "https"
	s.client = &http.Client{Timeout: callTimeout, Transport: s.transport()}
	s.start()
	shown := func() string {
		t.Helper()
		tr := s.transport()
		defer tr.CloseIdleConnections()
		resp, err := (&http.Client{Transport: tr}).Get(s.url() + "/-/live")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		return resp.TLS.PeerCertificates[0].Subject.CommonName
	}
	if name := shown(); name != "first" {
		t.Fatalf("the certificate is %s, want first", name)
	}
	write(second + "log-level: debug\nregion: eu-west-1\n")
	s.hangup(t, "settings=region")
	poll(t, time.Minute, 10*time.Millisecond, "the second certificate", func() error {
		if name := shown(); name != "second" {
			return fmt.Errorf("the certificate is %s", name)
		}
		return nil
	})
	if log := s.log.String(); !strings.Contains(log, "log-level, tls-cert, tls-key") {
		t.Errorf("the log does not list the reloaded settings:\n%s", log)
	}
	write("log-level: [nonsense\n")
	s.hangup(t, "failed to reload the settings")
	if err := s.probe("/-/ready"); err != nil {
		t.Errorf("after a bad file: %v", err)
	}
	s.stop(20 * time.Second)
}

// A load balancer that polls /-/ready loses no request during shutdown, because the port stays open
// until it has seen the change.
func TestReadinessAllowsLosslessShutdown(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	bucket := s.bucket(t, "rolled")
	put(t, s.s3(), bucket, "k", []byte("x"))
	var ready atomic.Bool
	ready.Store(true)
	var probes atomic.Int64
	var wg sync.WaitGroup
	wg.Go(func() { // the load balancer's health check
		tr := s.transport()
		defer tr.CloseIdleConnections()
		c := &http.Client{Transport: tr, Timeout: callTimeout}
		for ready.Load() {
			resp, err := c.Get(s.url() + "/-/ready")
			if err == nil {
				resp.Body.Close()
			}
			ready.Store(err == nil && resp.StatusCode == 200)
			probes.Add(1)
			<-time.After(250 * time.Millisecond)
		}
	})
	var served atomic.Int64
	for range 4 {
		wg.Go(func() {
			c := s.s3()
			for ready.Load() {
				_, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: aws.String("k")})
				if err != nil {
					t.Errorf("a request to a server that reported readiness failed: %v", err)
					return
				}
				served.Add(1)
			}
		})
	}
	// The server delays its shutdown only if it has seen repeated health checks.
	poll(t, time.Minute, 10*time.Millisecond, "health checks and requests", func() error {
		if probes.Load() < 3 || served.Load() == 0 {
			return fmt.Errorf("%d health checks and %d requests so far", probes.Load(), served.Load())
		}
		return nil
	})
	s.stop(20 * time.Second)
	wg.Wait()
}

func TestCommonHealthCheckPathsWork(t *testing.T) {
	t.Parallel()
	s := newServer(t, 1)
	s.env = append(s.env, "OSTRAKA_OPTS=--address :9000", "OSTRAKA_VOLUMES=/mnt/d1", "OSTRAKA_ADDRESS="+s.addr)
	health := func(args ...string) (string, int) {
		cmd := exec.Command(*exe, append([]string{"health"}, args...)...)
		cmd.Env = s.env
		out, err := cmd.CombinedOutput()
		var exit *exec.ExitError
		if err != nil && !errors.As(err, &exit) {
			t.Fatal(err)
		}
		return string(out), cmd.ProcessState.ExitCode()
	}
	if out, code := health(); code != 1 || !strings.Contains(out, "no server is responding") {
		t.Errorf("ostraka health without a server: %d, %s", code, out)
	}
	s.start()
	for _, c := range []struct {
		method, path string
		status       int
	}{
		{"OPTIONS", "/", 200}, {"HEAD", "/", 200}, {"GET", "/", 403}, {"GET", "/minio/health/live", 200}, {"HEAD", "/minio/health/live", 200},
		{"GET", "/minio/health/ready", 200}, {"GET", "/minio/health/cluster", 200}, {"GET", "/minio/health/other", 404}, {"PUT", "/minio/health/live", 404},
	} {
		r, err := http.NewRequest(c.method, s.url()+c.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := s.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		if resp.StatusCode != c.status {
			t.Errorf("%s %s: %s, want %d", c.method, c.path, resp.Status, c.status)
		}
	}
	for _, args := range [][]string{nil, {"--live"}} {
		if out, code := health(args...); code != 0 {
			t.Errorf("ostraka health %v: %d, %s", args, code, out)
		}
	}
	if log := s.log.String(); strings.Contains(log, "OSTRAKA_OPTS") || strings.Contains(log, "OSTRAKA_VOLUMES") {
		t.Errorf("the log warns about the variables of a service file:\n%s", log)
	}
	// A bucket with that name works like any other.
	c, bucket := s.s3(), s.bucket(t, "minio")
	put(t, c, bucket, "health/live", []byte("mine"))
	if raw, _ := get(t, c, &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("health/live")}); string(raw) != "mine" {
		t.Errorf("the object health/live contains %q, want mine", raw)
	}
}

// A node that receives SIGTERM while it waits for the rest of its cluster exits with status 0.
func TestStopWhileWaitingForOtherNodes(t *testing.T) {
	t.Parallel()
	all := formCluster(t)
	for _, m := range all {
		m.onlyDrives()
		m.stop(time.Minute)
	}
	all[1].launch()
	all[1].says("restarting as a member of the cluster")
	all[1].stop(time.Minute)
}
