package integration

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	miniocreds "github.com/minio/minio-go/v7/pkg/credentials"
	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/integration/harness"
)

// composeStack runs a compose file for MinIO from testdata/minio-compose with the binary under test.
// A temporary directory takes the place of the container's file system, and loopback addresses that
// of its network.
type composeStack struct {
	*server
	root    string
	command []string
	script  string
}

func newComposeStack(t *testing.T, name string) *composeStack {
	t.Helper()
	if _, err := exec.LookPath("mc"); err != nil {
		lacking(t, "mc is not installed")
	}
	raw, err := os.ReadFile(filepath.Join("testdata", "minio-compose", name+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Services map[string]struct {
			Command     string
			Entrypoint  []string
			Environment map[string]string
		}
	}
	if err := yaml.Unmarshal(raw, &file); err != nil {
		t.Fatal(err)
	}
	s := &composeStack{server: newServer(t, 0), root: t.TempDir()}
	// These are the directories of the container image; see deploy/image-layers.
	for _, dir := range []string{"data/d1", "data/d2", "data/d3", "data/d4", "data1", "data2", "data3", "data4", "run/secrets"} {
		if err := os.MkdirAll(filepath.Join(s.root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{"user": "backup\n", "password": "a long phrase\n"} {
		if err := os.WriteFile(filepath.Join(s.root, "run/secrets", name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	place := strings.NewReplacer("/data", s.root+"/data", "/run/secrets", s.root+"/run/secrets", "minio:9000", s.addr, ":9001", freeAddress(t), "$$", "$")
	s.command = strings.Fields(strings.ReplaceAll(place.Replace(file.Services["minio"].Command), `"`, ""))
	s.script = place.Replace(file.Services["setup"].Entrypoint[2])
	s.env = append(os.Environ(), "HOME="+s.root, "OSTRAKA_ADDRESS=:9000", "MINIO_ADDRESS="+s.addr)
	for name, value := range file.Services["minio"].Environment {
		s.env = append(s.env, name+"="+place.Replace(value))
	}
	return s
}

// up starts the server with additional arguments, and waits until it is ready.
func (s *composeStack) up(args ...string) {
	s.t.Helper()
	cmd := exec.Command(*exe, slices.Concat(s.command, args)...)
	cmd.Env, s.log = s.env, new(harness.Log)
	s.proc = supervise(s.t, cmd, s.log)
	s.waitReady()
}

// setUp runs the setup script, in which every command must succeed.
func (s *composeStack) setUp() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-exc", s.script)
	cmd.Dir, cmd.Env = s.root, append(os.Environ(), "MC_UPDATE=off", "MC_CONFIG_DIR="+filepath.Join(s.root, "mc"))
	cmd.WaitDelay = time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("the setup script failed: %v\n%s", err, out)
	}
}

func (s *composeStack) waitForLog(texts ...string) {
	s.t.Helper()
	for _, text := range texts {
		poll(s.t, time.Minute, 10*time.Millisecond, "the log to contain "+text, func() error {
			if !strings.Contains(s.log.String(), text) {
				return os.ErrNotExist
			}
			return nil
		})
	}
}

func TestMinIOComposeForDevelopment(t *testing.T) {
	t.Parallel()
	s := newComposeStack(t, "development")
	s.up()
	s.waitForLog("well-known default", "minio (start with --compat aws")
	s.setUp()
	s.kill()

	s.up() // The store is no longer new, and must remember the mode.
	resp, err := http.Get(s.url() + "/assets/hello.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); string(body) != "hello\n" {
		t.Errorf("anonymous download: %s %q", resp.Status, body)
	}
	info := exec.CommandContext(t.Context(), *exe, "admin", "info", "--json", "--endpoint", s.url())
	info.Env = append(slices.Clone(s.env), "AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_PROFILE=", "AWS_SHARED_CREDENTIALS_FILE=",
		"OSTRAKA_CONFIG="+os.DevNull) // Ignore a server that is installed on this machine.
	if out, err := info.CombinedOutput(); err != nil || !strings.Contains(strings.ReplaceAll(string(out), " ", ""), `"compat":"minio"`) {
		t.Errorf("admin info: %v\n%s", err, out)
	}

	// The mode ends with --compat aws, and stays off without the flag.
	for _, args := range [][]string{{"--compat", "aws", "--address", s.addr}, {"--address", s.addr}} {
		s.kill()
		s.up(args...)
		s.waitForLog("MINIO_ROOT_USER, because MinIO's variables require --compat minio")
		_, err := minioGoClient(t, s.addr, "minioadmin", "minioadmin").ListBuckets(t.Context())
		if code := minio.ToErrorResponse(err).Code; code != "InvalidAccessKeyId" {
			t.Errorf("with %q, MinIO's root user gets %v, want InvalidAccessKeyId", args, err)
		}
	}
}

func TestMinIOComposeForBackups(t *testing.T) {
	t.Parallel()
	s := newComposeStack(t, "backup")
	s.up()
	s.waitForLog("created the missing data directory", "MINIO_PROMETHEUS_AUTH_TYPE makes the metrics public")
	s.setUp()
	c := minioGoClient(t, s.addr, "backup", "a long phrase")
	if mode, _, err := c.GetObjectRetention(t.Context(), "backups", "hello.txt", ""); err != nil || *mode != minio.Governance {
		t.Errorf("the retention of the mirrored object is %v, %v; want GOVERNANCE", mode, err)
	}
	if l, err := c.GetBucketLifecycle(t.Context(), "backups"); err != nil || len(l.Rules) != 3 {
		t.Errorf("the lifecycle configuration is %+v, %v; want 3 rules", l, err)
	}
	if strings.Contains(s.log.String(), "serves S3") {
		t.Error("--quiet did not suppress the banner")
	}

	// Reset scripts delete the directory. It was no mount point, so the server creates a new store.
	s.kill()
	dir := filepath.Join(s.root, "data", "minio")
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	s.up()
	s.waitForLog("the previous one has been removed from the data directory")
	if buckets, err := c.ListBuckets(t.Context()); err != nil || len(buckets) > 0 {
		t.Errorf("the new store lists %v, %v; want no buckets", buckets, err)
	}
}

func TestMinIOComposeForAnApplication(t *testing.T) {
	t.Parallel()
	s := newComposeStack(t, "application")
	s.up()
	s.setUp()
	buckets, err := minioGoClient(t, s.addr, "app", "app-secret").ListBuckets(t.Context())
	if err != nil || len(buckets) != 1 || buckets[0].Name != "uploads" {
		t.Errorf("the application lists %v, %v; want only uploads", buckets, err)
	}
	temporary, err := miniocreds.NewSTSAssumeRole(s.url(), miniocreds.STSAssumeRoleOptions{AccessKey: "app", SecretKey: "app-secret"})
	if err != nil {
		t.Fatal(err)
	}
	c, err := minio.New(s.addr, &minio.Options{Creds: temporary, Region: region})
	if err != nil {
		t.Fatal(err)
	}
	if o, err := c.StatObject(t.Context(), "uploads", "hello.txt", minio.StatObjectOptions{}); err != nil || o.Size != 6 {
		t.Errorf("with credentials from AssumeRole, the object is %+v, %v", o, err)
	}
}
