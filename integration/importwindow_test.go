package integration

import (
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

func TestImportIntoAnUndoWindowWarnsAndCanBeFinished(t *testing.T) {
	t.Parallel()
	const remedy = "Set the undo window after `ostraka admin import finish`"
	p := newImportPair(t)
	rules := &lifecycle.Configuration{Rules: []lifecycle.Rule{{
		ID: "cleanup", Status: "Enabled", NoncurrentVersionExpiration: lifecycle.NoncurrentVersionExpiration{NoncurrentDays: 1},
	}}}
	protect := func(name string) string {
		out := p.adminExit(0, "undo-window", "set", name, "30", "--strict", "--yes")
		p.copied.ok(p.copied.SetBucketLifecycle(t.Context(), name, rules))
		return out
	}
	for _, name := range []string{"data", "static"} {
		p.source.bucket(name, false, false)
		p.copied.bucket(name, true, true)
		for _, key := range []string{"kept", "also kept", "changed", "deleted"} {
			p.source.put(name, key, "first")
		}
	}

	protect("data")
	wantText(t, p.adminExit(0, "import", "start", "old", "--dry-run"), remedy)
	wantText(t, p.adminExit(0, "import", "start", "old"), remedy)
	p.adminExit(0, "import", "start", "old", "--wait")
	wantText(t, protect("static"), remedy)
	wantText(t, p.adminExit(0, "import", "status"), remedy, "undo window on data", "undo window on static")
	wantText(t, p.adminExit(0, "import", "finish", "old", "--dry-run"), remedy)
	p.adminExit(0, "import", "finish", "old", "static")

	t.Log("the import removes no protected version")
	p.source.put("data", "changed", "second")
	p.source.remove("data", "deleted", "")
	wantText(t, p.adminExit(3, "import", "finish", "old"), "docs/guides/importing.md#buckets-with-an-undo-window")
	p.copied.wantData("data", "changed", "", "first")
	p.copied.wantData("data", "deleted", "", "first")

	t.Log("the guide's steps finish the import")
	p.copied.ok(p.copied.SetBucketLifecycle(t.Context(), "data", lifecycle.NewConfiguration()))
	p.adminExit(0, "undo-window", "disable", "data", "--immediately", "--server-drive", p.dirs[0], "--yes")
	p.adminExit(0, "import", "finish", "old")
	if out := protect("data") + p.adminExit(0, "import", "status"); strings.Contains(out, remedy) {
		t.Errorf("the warning outlasts the import:\n%s", out)
	}
	wantSameVersions(t, p.source.contents("data", true, false), p.copied.contents("data", true, false))
}
