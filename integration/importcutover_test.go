package integration

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/cors"
	"golang.org/x/sys/unix"

	"github.com/ostraka/ostraka/integration/harness"
)

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// runGuide runs commands from a migration guide, with the alias "old" of mc set to m.
func (s *server) runGuide(t *testing.T, m *realMinIO, script string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Symlink(*exe, filepath.Join(dir, "ostraka")); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(credentialsFile(t, minioRootUser, minioRootPassword), filepath.Join(dir, "source-credentials")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	script = strings.NewReplacer("https://minio.example.net:9000", m.url(), "https://minio.example.net:9100", m.url()).Replace(script)
	cmd := exec.CommandContext(ctx, "bash", "-euc", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "OSTRAKA_ACCESS_KEY="+accessKey, "OSTRAKA_SECRET_KEY="+secretKey,
		"OSTRAKA_ENDPOINT="+s.url(), "MC_CONFIG_DIR="+dir+"/mc", "MC_UPDATE=off", "MC_HOST_old=http://"+minioRootUser+":"+minioRootPassword+"@"+m.addr)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return string(out)
}

// adminAtTerminal runs an admin command on a pseudoterminal with the given input, and returns its exit code
// and its output.
func (s *server) adminAtTerminal(t *testing.T, input string, args ...string) (code int, out string) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	defer keyboard.Close()
	number, err := harness.UnlockTerminal(keyboard)
	check(err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	ctx, cancel := context.WithTimeout(t.Context(), importTimeout())
	defer cancel()
	cmd := exec.CommandContext(ctx, *exe, append([]string{"admin"}, args...)...)
	cmd.Env = append(os.Environ(), "OSTRAKA_ACCESS_KEY="+accessKey, "OSTRAKA_SECRET_KEY="+secretKey, "OSTRAKA_ENDPOINT="+s.url())
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	err = cmd.Start()
	terminal.Close()
	check(err)
	_, err = keyboard.WriteString(input)
	check(err)
	var screen strings.Builder
	_, _ = keyboard.WriteTo(&screen) // It fails with EIO once the command has exited.
	_ = cmd.Wait()                   // The exit code is returned.
	return cmd.ProcessState.ExitCode(), screen.String()
}

// TestCutoverGuideAsWritten runs both ways of stopping the writes against a real MinIO.
func TestCutoverGuideAsWritten(t *testing.T) {
	t.Parallel()
	const page = "docs/guides/importing.md"
	m, s := startMinIO(t), start(t, 1)
	source, mc := newImportClient(t, m.addr, minioRootUser, minioRootPassword), m.mc()
	for _, user := range []string{"photo-app", "log-app"} {
		mc.run("admin", "user", "add", "s", user, user+"-password")
		mc.run("admin", "policy", "attach", "s", "readwrite", "--user", user)
	}
	mc.run("admin", "user", "svcacct", "add", "s", "photo-app", "--access-key", "photo-service", "--secret-key", "photo-service-password")
	source.bucket("photos", false, false)
	source.bucket("logs", false, false)
	mc.run("ilm", "rule", "add", "--expire-days", "7", "--expire-all-object-versions", "s/logs")
	s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
	out := s.adminExit(0, "import", "start", "old", "--wait")
	wantText(t, out, "logs, photos: warning: browser requests from other origins will fail")
	if i := strings.Index(out, "logs: will break: the lifecycle rule"); i < 0 || i > strings.Index(out, ": warning:") || i > strings.Index(out, "note:") {
		t.Errorf("the dropped rule is not listed first:\n%s", out)
	}

	own := "<CORSConfiguration><CORSRule><AllowedOrigin>https://app.example.net</AllowedOrigin>" +
		"<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>"
	rules, err := cors.ParseBucketCorsConfig(strings.NewReader(own))
	source.ok(err)
	source.ok(newImportClient(t, s.addr, accessKey, secretKey).SetBucketCors(t.Context(), "photos", rules))
	if out := s.adminExit(0, "import", "finish", "old", "--dry-run"); strings.Contains(out, "photos: warning") || !strings.Contains(out, "logs: warning") {
		t.Errorf("only the bucket without CORS rules should have a warning:\n%s", out)
	}

	t.Log("one application is denied writes on MinIO, but not here")
	source.put("photos", "last", "x")
	s.runGuide(t, m, commandsOf(t, page, "Stopping one application", "Stopping all clients"))
	for _, key := range []string{"photo-app", "photo-service"} {
		atMinIO, atOstraka := newImportClient(t, m.addr, key, key+"-password"), newImportClient(t, s.addr, key, key+"-password")
		if _, err := atMinIO.tryPut("photos", key, "x", minio.PutObjectOptions{}); minio.ToErrorResponse(err).StatusCode != http.StatusForbidden {
			t.Errorf("a PUT by %s on MinIO returned %v, want the status 403", key, err)
		}
		atMinIO.wantData("photos", "last", "", "x")
		atOstraka.wantData("photos", "last", "", "x")
		atOstraka.put("photos", key, "x")
	}

	t.Log("a finish shows its effects, and asks at a terminal")
	mc.run("admin", "user", "disable", "s", "log-app")
	wantText(t, s.adminExit(0, "import", "finish", "old", "--dry-run", "--skip-identities=false"),
		"logs: will break", "will change: user log-app: disable", "will change: user photo-app: attach policy")
	if code, out := s.adminAtTerminal(t, "n\n", "import", "finish", "old"); code == 0 ||
		!strings.Contains(out, "will break") || !strings.Contains(out, "[y/N]") {
		t.Errorf("after the answer n, the exit code is %d:\n%s", code, out)
	}
	wantText(t, s.adminExit(0, "import", "status"), "read-only")

	t.Log("MinIO moves to another port, and its identities stay the same ones")
	mc.run("admin", "user", "enable", "s", "log-app")
	mc.run("admin", "user", "add", "s", "late-app", "late-app-password")
	m.kill()
	m.addr = freeAddress(t)
	m.start()
	script := strings.Replace(commandsOf(t, page, "Stopping all clients", "Finishing"), "finish old", "finish old --skip-identities=false", 1)
	out = s.runGuide(t, m, script)
	if wantText(t, out, "will break", "changed by finish: user late-app: create"); strings.Contains(out, "user log-app") {
		t.Errorf("the finish changed a user that had not changed on MinIO:\n%s", out)
	}
	newImportClient(t, s.addr, "log-app", "log-app-password").put("logs", "key", "x")

	t.Log("accepting dropped rules needs no --force")
	source, mc = newImportClient(t, m.addr, minioRootUser, minioRootPassword), m.mc()
	source.bucket("late", false, false)
	mc.run("ilm", "rule", "add", "--expire-days", "7", "--expire-all-object-versions", "s/late")
	s.adminExit(0, "import", "start", "old", "late", "--skip-identities")
	if code, out := s.adminAtTerminal(t, "y\n", "import", "finish", "old"); code != 0 || !strings.Contains(out, "[y/N]") {
		t.Errorf("after the answer y, the exit code is %d:\n%s", code, out)
	}
}

func TestImportContinuesAfterAFailedFinish(t *testing.T) {
	t.Parallel()
	p := newImportPair(t)
	p.source.bucket("kept", false, false)
	p.source.bucket("dropped", false, false)
	p.adminExit(0, "import", "start", "old", "--wait")
	p.adminExit(0, "remote", "set", "moved", p.proxy.url, "--credentials-file", credentialsFile(t, accessKey, secretKey))
	p.source.bucket("other", false, false)
	p.adminExit(0, "import", "start", "moved", "other", "--wait")
	for remote, name := range map[string]string{"old": "dropped", "moved": "other"} {
		p.source.ok(p.source.RemoveBucket(t.Context(), name))
		wantText(t, p.adminExit(1, "import", "finish", remote), remote+": failed; the next pass starts in")
	}
	if !*long {
		return // The next pass starts after a minute.
	}
	p.adminExit(0, "remote", "set", "moved", p.old.url(), "--credentials-file", credentialsFile(t, accessKey, secretKey))
	p.source.put("kept", "after", "x")
	poll(t, importTimeout(), time.Second, "the next pass", func() error {
		if out := p.adminExit(0, "import", "status"); !strings.Contains(out, "moved: canceled") || !strings.Contains(out, "the last finish failed") {
			return fmt.Errorf("the status is:\n%s", out)
		}
		_, err := p.copied.StatObject(t.Context(), "kept", "after", minio.StatObjectOptions{})
		return err
	})
}
