package integration

import (
	"bytes"
	"context"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	miniocreds "github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ostraka/ostraka/integration/harness"
)

// The root credentials of a realMinIO.
const (
	minioRootUser     = "minio-root"
	minioRootPassword = "minio-root-password"
)

// realMinIO is a MinIO server process. Its drives and address persist across
// restarts.
type realMinIO struct {
	t       *testing.T
	addr    string
	dir     string
	env     []string
	proc    *harness.Process
	log     *harness.Log
	console string // address of MinIO's console, which is disabled
}

// startMinIO starts a MinIO server with the given additional environment variables, and waits until
// it is ready. It has a static KMS key, so it supports SSE-S3.
func startMinIO(t *testing.T, env ...string) *realMinIO {
	t.Helper()
	return startMinIOOn(t, t.TempDir(), env...)
}

// startMinIOOn is like startMinIO, but uses the given drives, such as /mnt/d{1...4}.
func startMinIOOn(t *testing.T, drives string, env ...string) *realMinIO {
	t.Helper()
	if _, err := exec.LookPath("minio"); err != nil {
		lacking(t, "minio is not installed")
	}
	m := &realMinIO{t: t, addr: freeAddress(t), console: freeAddress(t), dir: drives, log: new(harness.Log)}
	m.env = append(os.Environ(), "HOME="+t.TempDir(), "MINIO_ROOT_USER="+minioRootUser, "MINIO_ROOT_PASSWORD="+minioRootPassword,
		"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off", "MINIO_CI_CD=on",
		"MINIO_KMS_SECRET_KEY=test-key:MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=")
	m.env = append(m.env, env...)
	t.Cleanup(func() {
		m.kill()
		if t.Failed() {
			t.Logf("the end of MinIO's log:\n%s", m.log.Tail())
		}
	})
	m.start()
	return m
}

// start launches the process and waits until it serves S3 requests.
func (m *realMinIO) start() {
	m.t.Helper()
	cmd := exec.Command("minio", "server", "--quiet", "--address", m.addr, "--console-address", m.console, m.dir)
	cmd.Env = m.env
	m.proc = supervise(m.t, cmd, m.log)
	api := &server{scheme: "http", addr: m.addr, client: &http.Client{Timeout: callTimeout}}
	// Unlike /minio/health/ready, this check waits for buckets and IAM to be loaded.
	waitForProcess(m.t, "MinIO", m.proc, m.log, 2*time.Minute, 50*time.Millisecond, func() error { return api.probe("/minio/health/cluster") })
}

// kill sends SIGKILL to the process if it is running.
func (m *realMinIO) kill() { m.proc.Kill() }

func (m *realMinIO) url() string { return "http://" + m.addr }

// client returns an S3 client with MinIO's root credentials.
func (m *realMinIO) client() *minio.Client {
	m.t.Helper()
	return minioGoClient(m.t, m.addr, minioRootUser, minioRootPassword)
}

// mc returns the mc program with the alias "s" set to this server and its root credentials.
func (m *realMinIO) mc() *mcProgram {
	m.t.Helper()
	return newMC(m.t, m.addr, minioRootUser, minioRootPassword)
}

// minioGoClient returns a minio-go client for a server without TLS.
func minioGoClient(t testing.TB, addr, key, secret string) *minio.Client {
	t.Helper()
	c, err := minio.New(addr, &minio.Options{Creds: miniocreds.NewStaticV4(key, secret, ""), Region: region, TrailingHeaders: true})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// mcProgram runs MinIO's command-line client with a private configuration directory.
type mcProgram struct {
	t   *testing.T
	dir string
	env []string
}

// newMC returns the mc program with the alias "s" set to a server without TLS.
func newMC(t *testing.T, addr, key, secret string) *mcProgram {
	t.Helper()
	if _, err := exec.LookPath("mc"); err != nil {
		lacking(t, "mc is not installed")
	}
	env := append(os.Environ(), "MC_UPDATE=off", "MC_HOST_s=http://"+key+":"+secret+"@"+addr)
	return &mcProgram{t: t, dir: t.TempDir(), env: env}
}

// try runs mc and returns its standard output followed by its standard error.
func (c *mcProgram) try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "mc", append([]string{"--config-dir", c.dir, "--no-color"}, args...)...)
	var stdout, stderr bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = c.env, &stdout, &stderr
	err := cmd.Run()
	return stdout.String() + stderr.String(), err
}

// run is like try, but fails the test if mc fails.
func (c *mcProgram) run(args ...string) string {
	c.t.Helper()
	out, err := c.try(args...)
	if err != nil {
		c.t.Fatalf("mc %q: %v\n%s", args, err, out)
	}
	return out
}
