package commands

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// completions returns the completions of the last word of line, followed by "FILES" if the shell would
// fall back to file names, and by "NOSPACE" if it would not end the word.
func completions(t *testing.T, url string, timeout time.Duration, line string) string {
	t.Helper()
	var out strings.Builder
	code := Run(t.Context(), cli.Process{
		Args:    append([]string{cobra.ShellCompNoDescRequestCmd}, strings.Split(line, " ")...),
		Environ: append([]string{"OSTRAKA_ENDPOINT=" + url}, rootEnv...),
		Stdout:  &out, Stderr: io.Discard, CompletionTimeout: timeout,
	})
	words := strings.Fields(out.String())
	if code != 0 || len(words) == 0 {
		t.Fatalf("%q: exit code %d, output %q", line, code, &out)
	}
	last := len(words) - 1
	var directive cobra.ShellCompDirective
	if _, err := fmt.Sscanf(words[last], ":%d", &directive); err != nil {
		t.Fatalf("%q: no directive in %q", line, &out)
	}
	words = words[:last]
	if directive&cobra.ShellCompDirectiveNoFileComp == 0 {
		words = append(words, "FILES")
	}
	if directive&cobra.ShellCompDirectiveNoSpace != 0 {
		words = append(words, "NOSPACE")
	}
	return strings.Join(words, " ")
}

func TestValuesComplete(t *testing.T) {
	responses := map[string]string{
		"buckets/mine":    `{"buckets":[{"bucket":"logs"},{"bucket":"photos"}]}`,
		"nodes":           `{"nodes":[{"name":"n1","zone":"a"},{"name":"n2","zone":"a"},{"name":"n3\nforged"}]}`,
		"drives":          `{"drives":[{"number":1,"path":"/mnt/d1"},{"number":2,"path":"/mnt/d1"},{"path":"/mnt/spare"}]}`,
		"remotes":         `{"remotes":[{"name":"dr"}]}`,
		"accounts":        `{"accounts":[{"name":"research"}]}`,
		"notify/targets":  `{"targets":[{"name":"hook"}]}`,
		"encryption-keys": `{"keys":[{"name":"payroll"}]}`,
	}
	h := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, responses[strings.TrimPrefix(r.URL.Path, adminapi.BasePath)])
	}))
	defer h.Close()
	for line, want := range map[string]string{
		"admin rewind ":                     "logs photos",
		"admin rewind --prefix a s3://p":    "s3://photos",
		"admin rewind photos ":              "",
		"admin find p":                      "photos/ NOSPACE",
		"admin object inspect s3://l":       "s3://logs/ NOSPACE",
		"admin paused resume logs p":        "photos",
		"admin trace --bucket=l":            "logs",
		"admin quota set --account ":        "research",
		"admin account limits set ":         "research",
		"admin remote grant dr --account ":  "research",
		"admin node drain ":                 "n1 n2",
		"admin node zone n1 ":               "a",
		"admin heal status --node ":         "n1 n2",
		"admin drive drain 1 ":              "1 2",
		"admin drive quarantine ":           "1 2",
		"admin scrub start /mnt/d":          "/mnt/d1 FILES",
		"admin drive replace ":              "/mnt/d1 /mnt/spare FILES",
		"admin drive replace /d --old ":     "1 2",
		"admin remote remove ":              "dr",
		"admin import start ":               "dr",
		"admin import start dr ":            "",
		"admin import finish dr l":          "logs",
		"admin replication add photos ":     "dr/ NOSPACE",
		"admin notify test ":                "hook",
		"admin keys named rotate ":          "payroll",
		"admin profile h":                   "heap",
		"admin cluster rotate ":             "secret authority gossip-key",
		"admin top --sort ":                 "requests bytes errors time",
		"bench --ops put,mi":                "put,mixed",
		"server --log-level d":              "debug",
		"admin find photos --before ":       "",
		"admin info ":                       "",
		"admin info --endpoint ":            "",
		"salvage --bucket ":                 "",
		"admin info --ca ":                  "FILES",
		"admin apply ":                      "FILES",
		"admin keys replace ":               "FILES",
		"server --config ":                  "FILES",
		"server /d1 ":                       "FILES",
		"doctor ":                           "FILES",
		"salvage --to /rescue ":             "FILES",
		"admin rewind --endpoint invalid p": "",
	} {
		if got := completions(t, h.URL, time.Minute, line); got != want {
			t.Errorf("%q completes as %q, want %q", line, got, want)
		}
	}
}

// silentServer is an http.RoundTripper that never responds.
type silentServer struct{}

func (silentServer) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// The completion does not wait for the goroutine that sends its request. synctest does, so that the
// goroutine cannot race with later tests that replace http.DefaultTransport.
func TestCompletionGivesUpIfTheServerDoesNotRespond(t *testing.T) {
	transport := http.DefaultTransport
	defer func() { http.DefaultTransport = transport }()
	http.DefaultTransport = silentServer{}

	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		if got := completions(t, "http://127.0.0.1:9000", 0, "admin rewind "); got != "" {
			t.Errorf("got %q, want no completions", got)
		}
		if waited := time.Since(start); waited != defaultCompletionTimeout {
			t.Errorf("the completion waited for %v, want %v", waited, defaultCompletionTimeout)
		}
	})
}

func TestCompletedChoicesAreDocumented(t *testing.T) {
	eachCommand(Root(cli.Process{}), func(c *cobra.Command) {
		c.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
			for _, choice := range flagChoices()[f.Name] {
				if f.Name != "events" && !strings.Contains(f.Usage+c.Long, choice) {
					t.Errorf("%s --%s completes %q, which its help does not mention", c.CommandPath(), f.Name, choice)
				}
			}
		})
	})
}
