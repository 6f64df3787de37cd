package integration

import (
	"strings"
	"testing"
)

func TestRewindAtARebuiltSiteNeedsAChoiceOfTimes(t *testing.T) {
	t.Parallel()
	a, b := ostrakaSite(t, start(t, 1)), ostrakaSite(t, start(t, 1))
	a.bucket("data", true, false)
	b.bucket("data", true, false)
	b.put("data", "a-local", "good")
	a.put("data", "damaged", "good")
	a.put("data", "intact", "good")
	to := timeNow()
	b.put("data", "a-local", "bad")
	a.put("data", "damaged", "bad")
	a.connect(b, b.url)
	a.addRule("data", "--existing")
	a.awaitReplication("data")

	rewind := func(code int, flags ...string) string {
		t.Helper()
		return b.server.adminExit(code, append([]string{"rewind", "data", "--to", to, "--delete-newer", "--yes"}, flags...)...)
	}
	before := b.versions("data")
	wantText(t, rewind(3, "--dry-run"), `"intact": would fail`, "2 keys cannot be restored")
	wantText(t, rewind(3), "nothing was changed", `"damaged"`, "--times original", "--times arrival")
	wantSameVersions(t, before, b.versions("data"))
	wantText(t, rewind(2, "--times", "both"), `"original" or "arrival"`)
	wantText(t, rewind(0, "--times", "arrival", "--dry-run"), "2 deleted")

	out := rewind(0, "--times", "original")
	for _, key := range []string{"a-local", "damaged", "intact"} {
		b.wantData("data", key, "", "good")
	}
	_, undo, _ := strings.Cut(out, "  ostraka admin ")
	b.server.adminExit(0, append(strings.Fields(undo), "--yes")...)
	b.wantData("data", "damaged", "", "bad")
}
