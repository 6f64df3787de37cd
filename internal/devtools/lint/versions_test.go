package lint

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The upgrade barrier lets all other code assume upgrade.Oldest. Only the barrier, the replay rules
// and the readers of stored data may test for a cluster version below it.
func TestOnlyTheBarrierAndReplayDistinguishOldClusterVersions(t *testing.T) {
	oldVersion := regexp.MustCompile(`\b(BelowOldest|AwaitOldest|AtVersionZero)\(|\bupgrade\.Oldest\b|` +
		`\b(s|st|[sS]tate|State\(\))\.Version *[<>=!]=? *[0-9]`)
	// The cluster package replays old logs, and runs the control plane while the barrier waits.
	allowed := []string{
		"cluster/", "engine/barrier/", "engine/peer/", "engine/metadirs/move.go", "internal/rpc/hello.go",
		"recovery/", "server/barrier.go", "server/control.go",
	}

	for file, text := range productSource(t, "") {
		isAllowed := slices.ContainsFunc(allowed, func(prefix string) bool { return strings.HasPrefix(file, prefix) })
		if match := oldVersion.FindString(text); match != "" && !isAllowed {
			t.Errorf("%s tests for an old cluster version with %q, but runs only after the upgrade barrier", file, match)
		}
	}
}
