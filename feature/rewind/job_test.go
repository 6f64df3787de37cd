package rewind

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

func TestJobCountsEveryKeyButListsFew(t *testing.T) {
	j := &job{Status: adminapi.Rewind{State: adminapi.RewindRunning}}
	const pages = 10
	for n := range pages {
		page := object.RewindPage{Next: "\xff"}
		for i := range 100 {
			key := fmt.Sprint(n, "/", i)
			page.Results = append(page.Results,
				object.RewindResult{Key: key, Outcome: object.RewindRestored, Size: 2},
				object.RewindResult{Key: key + strings.Repeat("x", 1000), Outcome: object.RewindNoVersion})
		}
		if n == pages-1 {
			page.Next = ""
			page.Results = append(page.Results, object.RewindResult{Key: "last", Outcome: object.RewindFailed, Err: errs.E(op, errs.Denied, "why")})
		}
		j.record(page)
		raw, err := json.Marshal(j)
		if j = new(job); err != nil || json.Unmarshal(raw, j) != nil || len(raw) > 2*maxListedBytes || string(j.Cursor) != page.Next {
			t.Fatalf("page %d: the document has %d bytes and the cursor %q, %v", n, len(raw), j.Cursor, err)
		}
	}
	want := adminapi.RewindCounts{Restored: 1000, RestoredBytes: 2000, NoVersion: 1000, Failed: 1}
	if j.Status.Counts != want || j.Status.State != adminapi.RewindDone {
		t.Errorf("got %+v in the state %s, want %+v and done", j.Status.Counts, j.Status.State, want)
	}
	if last := j.Status.Keys[len(j.Status.Keys)-1]; last.Key != "last" || last.Error != "why" {
		t.Errorf("the last listed key is %+v, want the failure, however many other keys precede it", last)
	}
}

func TestJobFailsOnceItsKeyIsDeleted(t *testing.T) {
	s := &service{slots: make(chan struct{}, 1)}
	s.IAM = iamtest.New(new(clustertest.Documents), iam.Config{})
	a, err := s.IAM.CreateAccount(t.Context(), "team")
	if err != nil {
		t.Fatal(err)
	}
	j := &job{Status: adminapi.Rewind{State: adminapi.RewindRunning}}
	j.Caller.Identity = auth.Identity{AccountID: a.Canonical, Root: true, AccessKeyID: "deleted"}
	if _, err := s.advance(t.Context(), j, false); !errs.Is(err, errs.Denied) || isTemporary(err) {
		t.Errorf("got %v, want a permanent denial", err)
	}
}

func TestLifecycleWarningsCoverOverlappingRules(t *testing.T) {
	rule := func(prefix, status string) bucket.LifecycleRule {
		return bucket.LifecycleRule{ID: prefix, Prefix: &prefix, Status: status, Expiration: &bucket.LifecycleExpiration{Days: new(1)}}
	}
	got := lifecycleWarnings(&bucket.Lifecycle{Rules: []bucket.LifecycleRule{
		rule("a", bucket.RuleEnabled), rule("a/b/c", bucket.RuleEnabled), rule("a/c", bucket.RuleEnabled), rule("a/b", bucket.RuleDisabled),
	}}, bucket.UndoWindow{}, "a/b")
	if len(got) != 2 || !strings.Contains(got[0], `"a" will expire the restored versions 1 day after`) ||
		!strings.Contains(got[1], `"a/b/c"`) {
		t.Errorf("got %q, want warnings about the rules a and a/b/c", got)
	}
}

func TestLifecycleWarningsAllowForTheUndoWindow(t *testing.T) {
	l := &bucket.Lifecycle{Rules: []bucket.LifecycleRule{{
		Prefix: new(""), Status: bucket.RuleEnabled, NoncurrentVersionExpiration: &bucket.NoncurrentExpiration{NoncurrentDays: 7},
	}}}
	for days, want := range map[uint32]string{0: "7 days after", 3: "7 days after", 30: "once the undo window has passed"} {
		if got := lifecycleWarnings(l, bucket.UndoWindow{Days: days}, ""); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("with a window of %d days, got %q, want %q", days, got, want)
		}
	}
}
