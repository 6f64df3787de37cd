package commands

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// issued runs a command that prints a new key, and returns the key with its expiry.
func (s *store) issued(args ...string) (auth.Credentials, time.Time) {
	s.t.Helper()
	var key struct {
		printedKey
		Expires time.Time
	}
	if err := json.Unmarshal([]byte(s.must(nil, append(args, "--json")...)), &key); err != nil {
		s.t.Fatal(err)
	}
	return auth.Credentials{AccessKeyID: key.AccessKey, Secret: key.SecretKey}, key.Expires
}

func TestAccessKeyCommands(t *testing.T) {
	s := newStore(t, 4)
	want := func(keys auth.Credentials, status int) {
		t.Helper()
		if got := s.statusOf(keys, "GET", "/photos"); got != status {
			t.Errorf("the key %s gets the status %d, want %d", keys, got, status)
		}
	}
	wantListed := func(keys auth.Credentials, columns string) {
		t.Helper()
		if list := s.must(nil, "access-key", "list"); !regexp.MustCompile(keys.AccessKeyID + " +" + columns).MatchString(list) {
			t.Errorf("the list does not show %s with %q:\n%s", keys, columns, list)
		}
	}
	s.statusOf(rootOfStore, "PUT", "/photos")

	leaked, expires := s.issued("app-key", "contractor", "photos", "--expires", "1 week")
	if left := time.Until(expires).Round(time.Hour); left != 7*24*time.Hour {
		t.Errorf("the key expires in %s, want a week", left)
	}
	wantListed(leaked, "contractor +active +no +20.* never")
	want(leaked, 200)
	wantListed(leaked, "contractor +active +no +20.* UTC +20")

	current, stillExpires := s.issued("access-key", "rotate", leaked.AccessKeyID)
	if !stillExpires.Equal(expires) {
		t.Errorf("the replacement expires at %s, want %s", stillExpires, expires)
	}
	want(leaked, 403)
	want(current, 200)
	wantListed(leaked, "contractor +inactive")

	for line, failure := range map[string]struct {
		code int
		text string
	}{
		"create contractor":                             {2, "access-key rotate"},
		"create contractor --expires 7":                 {2, "invalid --expires"},
		"create contractor --expires 0s":                {2, "future"},
		"create nobody":                                 {2, "nobody"},
		"disable AKIAUNKNOWN":                           {2, "access-key list"},
		"enable " + leaked.AccessKeyID:                  {3, "rotated"},
		"rotate " + current.AccessKeyID + " --keep 31d": {2, "30 days"},
		"list --access-key " + leaked.AccessKeyID + " --secret-key " + leaked.Secret: {1, "has expired"},
	} {
		code, out, stderr := s.admin(append([]string{"access-key"}, strings.Fields(line)...)...)
		if code != failure.code || out != "" || !strings.Contains(stderr, failure.text) {
			t.Errorf("access-key %s: exit code %d, output %q and %q; want %+v", line, code, out, stderr, failure)
		}
	}

	s.must([]string{"AWS_SECRET_ACCESS_KEY=", "The key expires at", "stops working by"}, "access-key", "rotate", current.AccessKeyID, "--keep", "1h")
	want(current, 200)
	s.must([]string{"inactive"}, "access-key", "disable", current.AccessKeyID)
	want(current, 403)
	s.must(nil, "access-key", "enable", current.AccessKeyID, "--user", "contractor")
	want(current, 200)
	s.must([]string{`"state":"deleted"`}, "access-key", "delete", current.AccessKeyID, "--json")
	want(current, 403)
	extended, _ := s.issued("access-key", "create", "contractor", "--expires", "2099-01-31T00:00:00Z")
	s.must([]string{extended.AccessKeyID, `"expires":"2099-01-31T00:00:00Z"`}, "access-key", "list", "contractor", "--json")
}

func TestCommandsForScripts(t *testing.T) {
	s := newStore(t, 4)
	run := func(args ...string) (code int, stdout string) {
		var out, stderr strings.Builder
		code = Run(t.Context(), cli.Process{Version: "1.2.3", Args: args, Environ: rootEnv, Stdout: &out, Stderr: &stderr})
		return code, out.String()
	}
	if code, _ := run("doctor", "--endpoint", s.url, "--access-key", rootOfStore.AccessKeyID, "--secret-key", "a-wrong-secret"); code != 2 {
		t.Errorf("with a wrong secret, the doctor exits with %d, want 2", code)
	}
	if _, out := run("version", "--json"); !json.Valid([]byte(out)) || !strings.Contains(out, `"version":"1.2.3"`) {
		t.Errorf("version --json prints %q", out)
	}

	file := filepath.Join(t.TempDir(), "file")
	s.must([]string{`{"file":"`}, "export", "--json")
	s.must([]string{`{"path":"` + file}, "export", "--json", "--file", file)
	s.must([]string{`{"path":"` + file}, "backup", "--json", "--file", file)
	if err := os.WriteFile(file, []byte(s.must([]string{`{"secret_backup":"`}, "backup", "--json")), 0o600); err != nil {
		t.Fatal(err)
	}
	s.must(nil, "restore", "--dry-run", file)
}
