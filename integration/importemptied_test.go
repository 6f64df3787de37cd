package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"
)

func TestImportKeepsTheCopiesOfAnEmptiedSource(t *testing.T) {
	t.Parallel()
	p := newImportPair(t)
	// The same URL leads to a server that has the bucket, but none of its objects and settings.
	empty := start(t, 1)
	emptied := newImportClient(t, empty.addr, accessKey, secretKey)
	emptied.bucket("data", false, false)
	pass := func(code int) string { return p.adminExit(code, "import", "start", "old", "data", "--wait") }
	wantState := func(copies int, held bool) {
		t.Helper()
		if got := p.copied.versions("data"); len(got) != copies {
			t.Fatalf("the bucket has %d copies, want %d: %q", len(got), copies, got)
		}
		if out, _, _ := p.ostraka("doctor"); strings.Contains(out, "confirm-deletions old data") != held {
			t.Fatalf("want a finding: %t; the doctor prints:\n%s", held, out)
		}
	}

	p.source.bucket("data", false, false)
	set, err := tags.MapToBucketTags(map[string]string{"team": "a"})
	p.source.ok(err)
	p.source.ok(p.source.SetBucketTagging(t.Context(), "data", set))
	for i := range 8 {
		p.source.put("data", fmt.Sprint("k", i), "first")
	}
	pass(0)

	t.Log("overwrites, and the deletion of half of the copies, need no confirmation")
	for i := range 4 {
		p.source.put("data", fmt.Sprint("k", i), "second")
		p.source.remove("data", fmt.Sprint("k", 4+i), "")
	}
	pass(0)
	wantState(4, false)
	p.copied.wantData("data", "k0", "", "second")
	p.adminExit(3, "import", "confirm-deletions", "old", "data", "--yes")

	t.Log("an emptied source deletes and replaces nothing, even if new keys outnumber the copies")
	p.proxy.leadTo(t, empty.url())
	emptied.put("data", "k0", "after the loss")
	for i := range 10 {
		emptied.put("data", fmt.Sprint("a", i), "new")
	}
	wantText(t, pass(3), "3 of the 4 copies", "ostraka admin import confirm-deletions old data")
	pass(3)
	wantState(14, true)
	p.copied.wantData("data", "k0", "", "second")
	_, err = p.copied.GetBucketTagging(t.Context(), "data")
	p.copied.ok(err)
	wantText(t, p.adminExit(3, "import", "finish", "old", "--force"), "ostraka admin import confirm-deletions old data")

	t.Log("the hold ends when the source lists all copies again")
	for i := range 10 {
		p.source.put("data", fmt.Sprint("a", i), "new")
	}
	p.proxy.leadTo(t, p.old.url())
	pass(0)
	wantState(14, false)

	t.Log("a forced finish that finds the loss fails, until the operator confirms")
	for i := range 10 {
		emptied.remove("data", fmt.Sprint("a", i), "")
	}
	p.proxy.leadTo(t, empty.url())
	wantText(t, p.adminExit(3, "import", "finish", "old", "--force"), "13 of the 14 copies")
	wantState(14, true)
	p.adminExit(2, "import", "confirm-deletions", "old", "data")
	p.adminExit(0, "import", "confirm-deletions", "old", "data", "--yes")
	p.adminExit(0, "import", "finish", "old")
	wantState(1, false)
	p.copied.wantData("data", "k0", "", "after the loss")
	if _, err = p.copied.GetBucketTagging(t.Context(), "data"); minio.ToErrorResponse(err).Code != "NoSuchTagSet" {
		t.Errorf("reading the bucket's tags returns %v, want NoSuchTagSet", err)
	}
}

func TestImportKeepsTheUsersOfAnEmptiedMinIO(t *testing.T) {
	t.Parallel()
	m := startMinIO(t)
	s := start(t, 1)
	source := newImportClient(t, m.addr, minioRootUser, minioRootPassword)
	for _, user := range []string{"app", "retired"} {
		m.mc().run("admin", "user", "add", "s", user, user+"-password")
		m.mc().run("admin", "policy", "attach", "s", "readwrite", "--user", user)
	}
	app := newImportClient(t, s.addr, "app", "app-password")
	retired := newImportClient(t, s.addr, "retired", "retired-password")
	source.bucket("data", false, false)
	source.put("data", "only", "x")
	s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
	s.adminExit(0, "import", "start", "old", "--wait")
	retired.wantData("data", "only", "", "x")

	t.Log("a source that has its objects can delete a user")
	m.mc().run("admin", "user", "remove", "s", "retired")
	s.adminExit(0, "import", "start", "old", "--wait")
	retired.wantDenied("data", "only")

	t.Log("a source without its disk cannot, whether or not the bucket is created again")
	m.kill()
	m.dir = t.TempDir()
	m.start()
	if out, stderr, err := s.ostraka("admin", "import", "finish", "old", "--force"); err == nil {
		t.Errorf("the finish succeeded without the bucket:\n%s%s", out, stderr)
	}
	app.wantData("data", "only", "", "x")
	source.bucket("data", false, false)
	for _, command := range [][]string{{"import", "finish", "old", "--force"}, {"import", "start", "old", "--wait"}} {
		wantText(t, s.adminExit(3, command...), "1 of the 1 copies")
		app.wantData("data", "only", "", "x")
	}
	wantText(t, s.adminExit(0, "import", "status"), "the users and policies were not changed")

	t.Log("the confirmation also covers the users")
	s.adminExit(0, "import", "confirm-deletions", "old", "data", "--yes")
	s.adminExit(0, "import", "finish", "old")
	app.wantDenied("data", "only")
}
