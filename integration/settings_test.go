package integration

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// settingsFile writes a file for --config.
func settingsFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "ostraka.yaml")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestConfigFileValuesAreTakenLiterally(t *testing.T) {
	t.Parallel()
	const secret = "00112233445566778899"
	s := newServer(t, 1)
	s.env = os.Environ()
	s.args = []string{"--config", settingsFile(t, "\ufeffroot-access-key: 0123\r\nroot-secret-key: "+secret+"\r\ncache-size: 64m\r\nmemory-limit: 1g\r\nshutdown-timeout: 20s\r\n")}
	s.start()
	c := s.s3(func(o *s3.Options) { o.Credentials = credentials.NewStaticCredentialsProvider("0123", secret, "") })
	if _, err := c.ListBuckets(t.Context(), &s3.ListBucketsInput{}); err != nil {
		t.Errorf("with the keys of the file: %v", err)
	}
	s.stop(20 * time.Second)
	for text, says := range map[string]string{"shutdown-timeout: 30": `"30"`, "cache-size: 64 apples": `"64 apples"`, "address: 9000": `"9000"`} {
		name := settingsFile(t, text+"\n")
		setting, _, _ := strings.Cut(text, ":")
		out := refused(t, nil, "server", "--config", name, t.TempDir())
		for _, want := range []string{setting, says, name} {
			if !strings.Contains(out, want) {
				t.Errorf("%s: the error does not contain %s:\n%s", text, want, out)
			}
		}
	}
}

func TestSizesAreReadEverywhere(t *testing.T) {
	t.Parallel()
	s := newServer(t, 1, "--cache-size", "64MB", "--memory-limit", "64Mi")
	s.env = append(s.env, "OSTRAKA_CACHE_SIZE=1g")
	s.start()
	for text, want := range map[string]int64{"64M": 64 << 20, "64m": 64 << 20, "1g": 1 << 30, "64Mi": 64 << 20, "64MiB": 64 << 20, "64MB": 64e6} {
		out, stderr, err := s.ostraka("admin", "heal", "limit", text, "--json")
		var got struct {
			Rate int64 `json:"rate_bytes_per_second"`
		}
		if err == nil {
			err = json.Unmarshal([]byte(out), &got)
		}
		if err != nil || got.Rate != want {
			t.Errorf("heal limit %s is %d, %v, want %d\n%s", text, got.Rate, err, want, stderr)
		}
	}
}

func TestEveryLineOfAJSONLogIsJSON(t *testing.T) {
	t.Parallel()
	check := func(what, out, says string) {
		t.Helper()
		for line := range strings.Lines(out) {
			var record struct{ Time, Level, Msg string }
			if err := json.Unmarshal([]byte(line), &record); err != nil || record.Time == "" || record.Level == "" || record.Msg == "" {
				t.Errorf("%s: a line is %q (%v)", what, line, err)
			}
		}
		if !strings.Contains(out, says) {
			t.Errorf("%s: the output does not contain %q:\n%s", what, says, out)
		}
	}
	s := start(t, 2, "--log-format", "json")
	s.stop(20 * time.Second)
	check("a start", s.log.String(), s.url())
	here := t.TempDir()
	check("an unknown flag", refused(t, nil, "server", "--log-format", "json", "--nonsense", here), "nonsense")
	check("a wrong flag", refused(t, nil, "server", "--cache-size", "big", "--log-format=json", here), "big")
	check("a wrong variable", refused(t, []string{"OSTRAKA_LOG_FORMAT=json", "OSTRAKA_CACHE_SIZE=big"}, "server", here), "OSTRAKA_CACHE_SIZE")
	check("a wrong file", refused(t, nil, "server", "--config", settingsFile(t, "log-format: json\nnonsense: 1\n"), here), "nonsense")
	check("a file that is not YAML", refused(t, nil, "server", "--config", settingsFile(t, "log-format: json\na: b: c\n"), here), "YAML")
	check("a missing drive", refused(t, nil, "server", "--log-format", "json", "--address", freeAddress(t), here+"/none"), "does not exist")
}
