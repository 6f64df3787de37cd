package server

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
)

const rateLimitedState = `
users:
  ann: {rate-limit: {requests: 5}}
buckets:
  photos: {rate-limit: {requests: 1, bytes: 10MiB}}
accounts:
  research: {rate-limit: {bytes: 1GiB}}
`

func applyState(t *testing.T, s *stack, text string, o declare.Options) (changes int) {
	t.Helper()
	state, err := declare.Parse([]byte(text))
	mustSucceed(t, err)
	report, err := s.declare.Apply(t.Context(), state, o)
	if err != nil || report.Failed > 0 {
		t.Fatalf("failed to apply the state: %v, %+v", err, report)
	}
	return len(report.Changes)
}

func exportedRateLimits(t *testing.T, s *stack) (file string, limits int) {
	t.Helper()
	raw, err := s.declare.Export(t.Context())
	mustSucceed(t, err)
	return string(raw), strings.Count(string(raw), "rate-limit:")
}

func TestRateLimitsAreDeclaredRestoredAndDeleted(t *testing.T) {
	t.Parallel()
	s := opened(t, nil, t.TempDir())
	planned := applyState(t, s, rateLimitedState, declare.Options{DryRun: true})
	if file, n := exportedRateLimits(t, s); n != 0 {
		t.Fatalf("the dry run set limits:\n%s", file)
	}
	if got := applyState(t, s, rateLimitedState, declare.Options{}); got != planned {
		t.Errorf("made %d changes, but the dry run planned %d", got, planned)
	}
	file, n := exportedRateLimits(t, s)
	if changes := applyState(t, s, rateLimitedState, declare.Options{}) + applyState(t, s, file, declare.Options{}); n != 3 || changes != 0 {
		t.Errorf("the export has %d limits, and applying again makes %d changes; want 3 and 0:\n%s", n, changes, file)
	}

	restored := opened(t, nil, t.TempDir())
	restoreInto(t, restored, adminapi.RestoreRequest{Backup: backUp(t, s)})
	if got, _ := exportedRateLimits(t, restored); got != file {
		t.Errorf("the restored store exports\n%s\nwant\n%s", got, file)
	}

	operator := s.iam.Operator()
	limited := func(user, name string) bool {
		id, b := &auth.Identity{AccountID: operator.Canonical}, bucket.Bucket{}
		if u, err := s.iam.Users.Get(operator.ID, user); err == nil {
			id.UniqueID = u.ID
		}
		b, _ = s.control.State().Bucket(name)
		return s.rates.Throttle(id, &b) != nil
	}
	if !limited("ann", "") || !limited("", "photos") || limited("", "") {
		t.Error("the limits must apply to the user and to the bucket, and to nothing else in their account")
	}
	photos, _ := s.control.State().Bucket("photos")
	for range 1000 {
		s.rates.Throttle(&auth.Identity{Anonymous: true}, &photos).Charge()
	}
	if err := s.rates.Throttle(&auth.Identity{AccountID: operator.Canonical}, &photos).Check(); err != nil {
		t.Errorf("anonymous requests used up the allowance of the bucket's owner: %v", err)
	}

	applyState(t, s, "users: []\nbuckets: []", declare.Options{Remove: []string{"user ann", "bucket photos"}})
	applyState(t, s, "users: {ann: {}}\nbuckets: {photos: {}}\naccounts: {research: {rate-limit: none}}", declare.Options{})
	if file, n := exportedRateLimits(t, s); n != 0 || limited("ann", "photos") {
		t.Errorf("a limit outlived its user or bucket, or was not removed:\n%s", file)
	}
}

func TestRequestsWithoutRateLimitsAllocateNothing(t *testing.T) {
	s := opened(t, nil, t.TempDir())
	id, b := &auth.Identity{AccountID: s.account(), UniqueID: "AIDAANN"}, new(bucket.Bucket)
	// AllocsPerRun rounds down, which hides the few allocations of background work.
	if n := testing.AllocsPerRun(1_000_000, func() { s.rates.Throttle(id, b) }); n != 0 {
		t.Errorf("got %v allocations per request, want 0", n)
	}
}
