package streams

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/s3api"
)

func TestTraceFilter(t *testing.T) {
	requests := []adminapi.TraceRequest{
		{ID: "a", Bucket: "one", Key: "x/1", Status: 200, Seconds: 2, User: "arn:aws:iam::111122223333:user/team/ann", AccessKey: "AKIA1"},
		{ID: "b", Bucket: "one", Key: "y/1", Status: 404, Code: "NoSuchKey", User: "anonymous"},
		{ID: "c", Bucket: "two", Status: 503, Code: "SlowDown", User: "arn:aws:sts::111122223333:assumed-role/backup/nightly"},
		{ID: "d", Bucket: "two", Status: 200, Code: "InternalError", User: "arn:aws:iam::444455556666:root"},
	}
	for query, want := range map[string]string{
		"": "abcd", "bucket=one": "ab", "bucket=on": "", "prefix=x/": "a", "min_duration=1.5 s": "a", "bucket=two&status=200": "d",
		"status=404": "b", "status=5XX, 404": "bc", "status=error": "bcd", "user=Ann": "a", "user=team": "", "user=AKIA1": "a",
		"user=backup": "c", "user=nightly": "c", "user=root": "d", "user=anonymous": "b", "user=111122223333": "ac",
		"status=6xx": "invalid", "status=xx": "invalid", "status=40": "invalid", "min_duration=5": "invalid", "min_duration=-1s": "invalid",
	} {
		q, _ := url.ParseQuery(query)
		f, err := parseTraceFilter(q)
		got := ""
		if err != nil {
			got = errs.KindOf(err).String()
		}
		for _, r := range requests {
			if err == nil && f.match(&r) {
				got += r.ID
			}
		}
		if got != want {
			t.Errorf("%q selects %q, want %q", query, got, want)
		}
	}
}

func FuzzParameters(f *testing.F) {
	f.Add("status=4xx,error&min_duration=1s&user=ann")
	f.Add("seconds=60&limit=1&sort=bytes")
	f.Fuzz(func(t *testing.T, query string) {
		q, _ := url.ParseQuery(query)
		if filter, err := parseTraceFilter(q); err == nil {
			filter.match(&adminapi.TraceRequest{User: q.Get("arn")})
			if slices.ContainsFunc(filter.Statuses, func(s statusRange) bool { return s[0] < 100 || s[1] > 599 }) {
				t.Errorf("%q selects the statuses %v", query, filter.Statuses)
			}
		}
		if o, err := parseTopOptions(q); err == nil && (o.Seconds < 1 || o.Seconds > maxTopSeconds || o.limit < 1 || sortKeys[o.Sort] == nil) {
			t.Errorf("%q gives the options %+v", query, o)
		}
	})
}

func TestTraceEntriesHaveNoSecretsAndALimitedSize(t *testing.T) {
	var s Service
	r := &s3api.Record{
		URI: "/b/k?X-Amz-Credential=SECRET", Referer: "http://page/?token=SECRET", VersionID: "1?X-Amz-Signature=SECRET",
		Key: "k?X-Amz-Algorithm=a&X-Amz-Signature=SECRET", UserAgent: strings.Repeat("x", 8000),
		Status: 400, Err: errs.E("test", errs.Invalid, "invalid SSE-C key SECRET"),
	}
	if n := testing.AllocsPerRun(10, func() { s.Observe(t.Context(), r) }); n != 0 {
		t.Errorf("without a subscriber, a request costs %v allocations", n)
	}
	queue := s.requests.Subscribe("", nil)
	defer queue.Close()
	s.Observe(t.Context(), r)
	raw, err := json.Marshal(<-queue.Entries())
	if text := string(raw); err != nil || strings.Contains(text, "SECRET") || !strings.Contains(text, `"k?REDACTED"`) || len(text) > 1000 {
		t.Errorf("the entry is %s, %v", text, err)
	}
}

func TestTopMergesAndRanksReports(t *testing.T) {
	first, second, all := newTally(5), newTally(5), newTally(5)
	first.addRequest(&adminapi.TraceRequest{User: "ann", Status: 200, Sent: 1000})
	for _, process := range []*tally{first, second} {
		process.addRequest(&adminapi.TraceRequest{User: "bob", Status: 403})
	}
	first.Drives = []adminapi.TopDrive{{Number: 1, Mean: 0.001}, {Number: 2, Mean: 0.5}}
	second.Drives = []adminapi.TopDrive{{Number: 3, Stalled: true}}
	all.addReport("n1", first.result("requests", reportedNames))
	all.addReport("n2", second.result("requests", reportedNames))
	for sort, want := range map[string]adminapi.TopEntry{"requests": {Name: "bob", Requests: 2, Errors: 2}, "bytes": {Name: "ann", Requests: 1, Sent: 1000}} {
		if got := all.result(sort, 1).Users; len(got) != 1 || got[0] != want {
			t.Errorf("the busiest user by %s is %+v, want %+v", sort, got, want)
		}
	}
	top := all.result("requests", 2)
	if d := top.Drives; top.Total.Requests != 3 || top.Processes != 2 || len(d) != 2 || d[0].Process != "n2" || d[1].Number != 2 {
		t.Errorf("got %+v, want 3 requests, 2 processes, and the drives 3 and 2", top)
	}
}

func TestTopCountsALimitedNumberOfNames(t *testing.T) {
	counts := newTally(5)
	for i := range maxNames + 7 {
		counts.addRequest(&adminapi.TraceRequest{Client: fmt.Sprint(i)})
	}
	if len(counts.clients) != maxNames+1 || counts.clients[otherName].Requests != 7 {
		t.Errorf("%d clients are tracked, and %d requests count as other", len(counts.clients), counts.clients[otherName].Requests)
	}
}

func TestTopGroupsByAccessKey(t *testing.T) {
	process := newTally(1)
	process.addRequest(&adminapi.TraceRequest{User: "ann", AccessKey: "AKIA1"})
	process.addRequest(&adminapi.TraceRequest{User: "anonymous", AccessKey: "AKIA1", KeyRejected: true})
	process.addRequest(&adminapi.TraceRequest{User: "anonymous"})
	total := newTally(1)
	total.addReport("n1", process.result("requests", 10))

	top := total.result("requests", 10)
	var names []string
	for _, e := range slices.Concat(top.AccessKeys, top.Users) {
		names = append(names, e.Name)
	}
	if want := []string{"AKIA1", "AKIA1 (rejected)", "AKIA1 (rejected)", "ann", "anonymous"}; !slices.Equal(names, want) {
		t.Errorf("the keys and users are %q, want %q", names, want)
	}
}
