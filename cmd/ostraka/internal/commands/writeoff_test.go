package commands

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/shardtest"
)

func TestWriteOffConfirmsTheExactList(t *testing.T) {
	t.Parallel()
	s := newStore(t, 4)
	s.s3(http.MethodPut, "/bucket", nil)
	for _, key := range []string{"a", "b", "c"} {
		if code, body := s.s3(http.MethodPut, "/bucket/"+key, bytes.Repeat([]byte(key), 100_000)); code != http.StatusOK {
			t.Fatalf("PUT: %d %s", code, body)
		}
	}
	s.must(nil, "heal", "start", "--watch")
	s.must([]string{"nothing to write off"}, "lost", "write-off")
	for _, verb := range []string{"list", "write-off"} {
		s.must([]string{`entry matches --bucket "bucket"`}, "lost", verb, "--bucket", "s3://bucket")
		for _, name := range []string{"bukcet", "B_"} {
			if code, out, stderr := s.admin("lost", verb, "--bucket", name); code != 2 || !strings.Contains(stderr, "matches no bucket") {
				t.Errorf("lost %s --bucket %s: exit code %d, %q, %q; want 2 and an unknown bucket", verb, name, code, out, stderr)
			}
		}
	}
	for _, dir := range s.dirs[:3] {
		for _, shard := range shardtest.OnDisk(dir) {
			if err := shard.Flip(5000); err != nil {
				t.Fatal(err)
			}
		}
	}
	if code, out, _ := s.admin("heal", "start", "--watch"); code != 1 || !strings.Contains(out, "LOST") || !strings.Contains(out, "3 lost") {
		t.Errorf("a check with losses: code %d, want 1 and a report:\n%s", code, out)
	}
	decode := func(into any, args ...string) {
		t.Helper()
		if err := json.Unmarshal([]byte(s.must(nil, append(args, "--json")...)), into); err != nil {
			t.Fatal(err)
		}
	}
	var drives adminapi.DriveList
	if decode(&drives, "drive", "list"); drives.Redundancy.Lost != 3 || drives.Redundancy.Readable {
		t.Errorf("the redundancy is %+v, want 3 lost records, and not readable", drives.Redundancy)
	}

	var list struct {
		Number string `json:"plan_number"`
	}
	decode(&list, "lost", "write-off")
	s.s3(http.MethodDelete, "/bucket/c", nil)
	if code, _, stderr := s.admin("lost", "write-off", list.Number); code != 1 || !strings.Contains(stderr, "nothing was written off") {
		t.Errorf("confirming an outdated list: code %d, want 1: %s", code, stderr)
	}
	decode(&list, "lost", "write-off", "--prefix", "a")
	s.must([]string{"1 of 1 written off"}, "lost", "write-off", list.Number, "--prefix", "a")
	s.must([]string{"1 lost", "1 written off"}, "lost", "list")
	words := strings.Fields(s.must([]string{`"b"`, "Nothing has changed yet"}, "lost", "write-off"))
	s.must([]string{"1 of 1 written off"}, "lost", "write-off", words[len(words)-1])

	s.stop() // A restart ends the repair backoff of the deleted object.
	s.start(4)
	s.must(nil, "heal", "start", "--watch")
	var status adminapi.HealStatus
	if decode(&status, "heal", "status"); len(status.Lost) != 0 || len(status.WrittenOff) != 2 {
		t.Errorf("the status is %+v, want 2 write-offs and no loss", status)
	}
}

func TestLostFilterWorksWithoutTheS3API(t *testing.T) {
	h := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != adminapi.BasePath+"lost" {
			http.NotFound(w, r)
			return
		}
		io.WriteString(w, `{"entries":[{"state":"lost","bucket":"a","key":"x"},{"state":"lost","bucket":"a","key":"y"},
			{"state":"lost","bucket":"b","key":"x"}]}`)
	}))
	defer h.Close()
	for line, want := range map[string]string{
		"list":                       "3 lost",
		"list --bucket a":            "2 lost",
		"list --bucket a --prefix x": "1 lost",
		"list --bucket c":            `no entry matches --bucket "c"`,
		"write-off --bucket c":       `no lost entry matches --bucket "c"`,
		"write-off --prefix z":       `no lost entry matches --prefix "z"`,
	} {
		if code, out, stderr := adminAt(t, h.URL, cli.Process{}, strings.Fields("lost "+line)...); code != 0 || !strings.Contains(out, want) {
			t.Errorf("lost %s: exit code %d, %q, %q; want %q", line, code, out, stderr, want)
		}
	}
}
