package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/doctor"
)

func TestListingsOfEarlierReleasesAreRemovedOrReported(t *testing.T) {
	t.Parallel()
	dirs := []string{t.TempDir()}
	s, _, err := convertVolume(t, dirs, "OSTRAKA_BUCKETS=site")
	mustSucceed(t, err)
	store := func(text string) {
		t.Helper()
		b, _ := s.stack.control.Bucket("site")
		document := bucket.EncodePolicy(text, []bucket.Binding{{ARN: "arn:aws:iam::123456789012:user/bob", ID: "AIDABOB"}})
		mustSucceed(t, s.stack.engine.Objects.SetBucketConfig(t.Context(), b, bucket.PolicyDocument, document))
	}
	isListable := func() bool {
		status, _ := anonymously(t, s, "GET", "/site")
		return status == 200
	}
	isReported := func(code string) bool {
		return slices.ContainsFunc(s.Findings(t.Context()), func(f admin.Finding) bool { return f.Code == code })
	}
	const objects = `{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::site/*"}`
	const sent = `{"Version":"2012-10-17","Statement":[` + objects + `]}`
	earlier := declare.WithImpliedListing("site", sent)

	store(earlier)
	file := backUp(t, s.stack)
	restoreInto(t, s.stack, adminapi.RestoreRequest{Backup: file, Overwrite: true})
	b, _ := s.stack.control.Bucket("site")
	if document := string(b.Config.Document(bucket.PolicyDocument)); isListable() || !strings.Contains(document, "AIDABOB") {
		t.Fatalf("after a restore, want no listing and the same bindings in %q", document)
	}

	store(strings.Replace(earlier, `"Sid":"ImpliedByMinIOMode1",`, "", 1))
	if !isListable() || !isReported(doctor.PolicyAllowsListing) {
		t.Errorf("an unmarked statement must stay, and be reported: %+v", s.Findings(t.Context()))
	}
	store(strings.Replace(sent, "Allow", "Deny", 1))
	if isReported(doctor.PolicyAllowsListing) || !isReported(doctor.PolicyDeniesUsers) {
		t.Errorf("want only the Deny to be reported: %+v", s.Findings(t.Context()))
	}
	store(sent)
	if isReported(doctor.PolicyDeniesUsers) {
		t.Error("the finding about the Deny has not cleared")
	}
}
