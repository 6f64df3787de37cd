//go:build linux || darwin

package simulation

import "testing"

// Each mutation restores a fault that release 0.5.0 had. The seeds are those of any other run.
func TestSimLivenessMutations(t *testing.T) {
	checkMutations(t, "TestSimLiveness", 500, []mutation{
		{"only the new drive's node finishes a batch", "engine/takeover.go",
			"if layout == nil || x.Phase", "if true || x.Phase", "requests still fail: listing"},
		{"an empty directory is formatted again", "node/replace.go",
			"case !mayFormat:", "case false:", "was formatted twice"},
		{"a new disk cannot be replaced at its path", "engine/ops/drives.go",
			" && o.Replacer.AwaitsFormat(r) {", " {", "keeps advising commands that fail"},
		{"repairs need an unchanged key", "upkeep/work/versions.go",
			"addr: a, mode: mode,", "addr: a, mode: ExactState,", "no progress under lasting faults"},
	})
}
