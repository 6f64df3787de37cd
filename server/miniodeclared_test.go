package server

import (
	"testing"

	"github.com/ostraka/ostraka/declare"
)

func TestAnOldExportDoesNotLetACLsPublishInMinIOMode(t *testing.T) {
	t.Parallel()
	const (
		oldExport = "buckets:\n  files: {public-access-block: none}\n"
		blocked   = "buckets:\n  files: {public-access-block: all}\n"
	)
	wantUpload := func(s *Server, status int) {
		t.Helper()
		wantAsRoot(t, s, 200, "PUT", "/files/k", "x", "X-Amz-Acl", "public-read")
		wantAnonymously(t, s, status, "GET", "/files/k")
	}
	wantUnchanged := func(s *Server, file string) {
		t.Helper()
		if changes := applyState(t, s.stack, file, declare.Options{}); changes != 0 {
			t.Errorf("applying the file made %d changes, want none:\n%s", changes, file)
		}
	}

	withServer(t, t.TempDir(), minioRoot, func(s *Server) {
		applyState(t, s.stack, oldExport, declare.Options{})
		wantUpload(s, 403)
		wantUnchanged(s, oldExport)

		applyState(t, s.stack, blocked, declare.Options{})
		applyState(t, s.stack, oldExport, declare.Options{})
		wantUpload(s, 403)

		// The owner's choice to use ACLs survives an export.
		wantAsRoot(t, s, 204, "DELETE", "/files?publicAccessBlock", "")
		newExport, err := s.stack.declare.Export(t.Context())
		mustSucceed(t, err)
		wantUnchanged(s, oldExport)
		wantUnchanged(s, string(newExport))

		applyState(t, s.stack, blocked, declare.Options{})
		applyState(t, s.stack, string(newExport), declare.Options{})
		wantUpload(s, 200)
	})

	withServer(t, t.TempDir(), minioRoot+"OSTRAKA_OPEN_BUCKETS=on", func(s *Server) {
		applyState(t, s.stack, blocked, declare.Options{})
		applyState(t, s.stack, oldExport, declare.Options{})
		wantUpload(s, 200)
	})
}
