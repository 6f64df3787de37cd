package commands

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// firstRequest runs an admin command against a server that rejects everything. It returns the URL
// and body of the first request, or "" if there was none. The word EMPTY is an empty argument.
func firstRequest(t *testing.T, line string) (sent string, code int, stderr string) {
	t.Helper()
	requests := make(chan string, 1)
	h := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		select {
		case requests <- r.URL.String() + " " + string(body):
		default:
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	code, _, stderr = adminAt(t, h.URL, cli.Process{}, wordsOf(line)...)
	h.Close()
	close(requests)
	return <-requests, code, stderr
}

// wordsOf splits a command line, and replaces the word EMPTY with an empty argument.
func wordsOf(line string) []string {
	words := strings.Fields(line)
	for i := range words {
		words[i] = strings.ReplaceAll(words[i], "EMPTY", "")
	}
	return words
}

func TestValuesThatWouldSelectTooMuchAreRejected(t *testing.T) {
	for line, want := range map[string]string{
		"find b --before EMPTY":                      "--before must not be empty",
		"find b --since=":                            "--since must not be empty",
		"find b --min-size EMPTY":                    "--min-size must not be empty",
		"find b --max-size EMPTY":                    "--max-size must not be empty",
		"find b --name EMPTY":                        "--name must not be empty",
		"rewind b --to EMPTY":                        "--to must not be empty",
		"trace --user EMPTY":                         "--user must not be empty",
		"lost write-off --bucket EMPTY":              "--bucket must not be empty",
		"account end-sessions a --role EMPTY":        "--role must not be empty",
		"remote grant dr --account EMPTY":            "--account must not be empty",
		"replication remove b --id EMPTY":            "--id must not be empty",
		"layout plan --drain-node EMPTY":             "--drain-node must not be empty",
		"drive add /d --node EMPTY":                  "--node must not be empty",
		"replication remove b EMPTY":                 "REMOTE/BUCKET must not be empty",
		"replication remove b /":                     "names no remote",
		"replication status EMPTY":                   "BUCKET must not be empty",
		"import cancel EMPTY":                        "REMOTE must not be empty",
		"import finish old a EMPTY":                  "BUCKET must not be empty",
		"drive replace EMPTY":                        "PATH must not be empty",
		"find b --name a --name=b":                   "--name takes one value",
		"find b --before 1d --before 2d":             "--before takes one value",
		"rewind b --to 1h --to 2h":                   "--to takes one value",
		"rewind b --to 1h --prefix a --prefix EMPTY": "--prefix takes one value",
		"trace --min-duration 1s --min-duration 2s":  "--min-duration takes one value",
		"watch b --suffix a --suffix b":              "--suffix takes one value",
		"drive replace /d --old 1 --old 2":           "--old takes one value",
		"find b --before 1M":                         "has the ambiguous unit M",
		"rewind b --to 1M2d":                         "has the ambiguous unit M",
		"keys rotate --keep 1M":                      "1M",
		"scrub period 1M":                            "1M",
		"rewind s3://b/a --to 1h":                    "use --prefix",
		"watch b/a":                                  "use --prefix",
		"quota set s3://b/a 1GiB":                    "without a key or prefix",
		"compression on s3://b//":                    "without a key or prefix",
		"remote grant dr s3://":                      "without a key or prefix",
		"paused resume a s3://b/a/":                  "without a key or prefix",
		"rate-limit remove --bucket s3://b/a":        "without a key or prefix",
		"replication add b s3://c":                   "names no remote",
		"object inspect s3://b":                      "expected BUCKET/KEY",
	} {
		sent, code, stderr := firstRequest(t, line)
		if sent != "" || code != 2 || !strings.Contains(stderr, want) {
			t.Errorf("%s: sent %q, exit code %d, %q; want no request, 2 and %q", line, sent, code, stderr, want)
		}
	}
}

func TestAcceptedValuesReachTheServer(t *testing.T) {
	for line, want := range map[string]string{
		"find b --tag a --tag b":                     "tag=a&tag=b",
		"find b --name --name":                       "name=--name",
		"find b --before 90m":                        "modified-before=",
		"find b --min-size 1M":                       "min-size=1048576",
		"find b --region a --region b --json --json": "/b?",
		"rewind b --to 1h --prefix EMPTY":            `"bucket":"b"`,
		"rewind b --to 1h --times EMPTY":             `"bucket":"b"`,
		"trace --status EMPTY":                       "/trace",
		"watch b --prefix EMPTY --suffix EMPTY":      "/b?",
		"layout plan --drain-node a --drain-node b":  `["a","b"]`,
		"find s3://b/a/":                             "prefix=a%2F",
		"object inspect s3://b/a%20/":                "bucket=b&key=a%2520%2F ",
		"object inspect b/s3://a":                    "bucket=b&key=s3%3A%2F%2Fa ",
		"rewind s3://b/ --to 1h --prefix s3://a":     `"prefix":"s3://a"`,
		"watch s3://b":                               "/b?",
		"trace --bucket s3://b":                      "bucket=b&",
		"quota set s3://b 10 GiB":                    `"bucket":"b"`,
		"quota remove --account a/b":                 `"account":"a/b"`,
		"rate-limit remove --bucket s3://b/":         `"bucket":"b"`,
		"compression off s3://b":                     `"bucket":"b"`,
		"iceberg status s3://b":                      "bucket=b ",
		"lifecycle try s3://b":                       `"bucket":"b"`,
		"paused resume s3://a b/":                    `["a","b"]`,
		"compare old/a s3://b":                       `"bucket":"b"`,
		"import cancel old s3://a s3://b":            `["a","b"]`,
		"import open s3://b":                         `"bucket":"b"`,
		"remote grant dr s3://b-*":                   `["b-*"]`,
		"replication add s3://b dr/c":                `"bucket":"b"`,
		"replication list s3://b":                    "/replication?bucket=b ",
		"notify list":                                "/notify/targets ",
		"import list":                                "/imports ",
	} {
		if sent, _, stderr := firstRequest(t, line); !strings.Contains(sent, want) {
			t.Errorf("%s: sent %q and printed %q, want a request with %q", line, sent, stderr, want)
		}
	}
}

func TestValuesAreCheckedOutsideAdminCommands(t *testing.T) {
	for _, line := range []string{
		"salvage --bucket EMPTY", "salvage --bucket s3://b/a", "bench --endpoint http://127.0.0.1:1 --bucket b/a",
	} {
		if code, _, stderr := command(t, nil, wordsOf(line)...); code != 2 || !strings.Contains(stderr, "bucket") {
			t.Errorf("%s: exit code %d, %q; want 2 and an error about the bucket", line, code, stderr)
		}
	}
}

func TestKeysWithLineBreaksAndBackslashesLookDifferent(t *testing.T) {
	const key, want = "a\nb\\nc", `a\nb\\nc`
	h := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("ostraka-search"):
			io.WriteString(w, "<SearchObjectsResult><Contents><Key>a%0Ab%5Cnc</Key></Contents></SearchObjectsResult>")
		case strings.HasSuffix(r.URL.Path, "/trace"):
			fmt.Fprintf(w, `{"request":{"key":%q}}`+"\n", key)
		case strings.HasSuffix(r.URL.Path, "/object"):
			fmt.Fprintf(w, `{"key":%q}`, key)
		default:
			fmt.Fprintf(w, `{"Records":[{"s3":{"object":{"key":%q}}}]}`+"\n", key)
		}
	}))
	defer h.Close()
	for _, args := range [][]string{{"find", "b"}, {"trace"}, {"watch", "b"}, {"object", "inspect", "b/" + key}} {
		if _, out, stderr := adminAt(t, h.URL, cli.Process{}, args...); !strings.Contains(out, want) {
			t.Errorf("%q printed %q and %q, want %q", args, out, stderr, want)
		}
	}
}
