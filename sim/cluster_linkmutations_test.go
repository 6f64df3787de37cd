package sim

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// plantedLinkFaults restores the faults that releases 0.6.0 and 0.7.0 had on slow or failing links. The
// keys are the trials that must find them.
var plantedLinkFaults = map[string]plantedBug{
	"TestClusterTakesNoClosedConnectionForEvidence": {"a closed connection counts as verified", []sourceEdit{
		{"internal/rpc/errors.go", "cause = errPeerClosed", "if !PLANTED { cause = errPeerClosed }"},
		{"node/remote.go", "if hasResult && errors.Is", "if (hasResult || PLANTED) && errors.Is"},
	}, `a damaged shard had the statuses .*verified`},
	"TestClusterCompletesUploadsOnSlowLinks/shards": {"remote writers are timed against the local drive", []sourceEdit{
		{"erasure/encode_writers.go", "own := lag + w.excused - late", "own := lag + w.excused - late\nif PLANTED { own = lag - late }"},
	}, `upload \d+ failed|upload \d+: shard \d+ has the status`},
	"TestClusterCompletesUploadsOnSlowLinks/inline": {"calls time out behind other data", []sourceEdit{
		{"internal/stall/timer.go", "excused, _ := t.Poll()", "var excused time.Duration\nif !PLANTED { excused, _ = t.Poll() }"},
	}, `upload \d+ failed|cannot reach`},
	// Only receipts show an uploader that its data is moving. Downloads cannot find this fault, because
	// the receiver sees the data itself, and its periodic pings keep the connection open.
	"TestClusterCompletesUploadsOnSlowLinks/chunks": {"a receiver stays silent", []sourceEdit{
		{"internal/rpc/progress.go", "c.unreceipted.Swap(0); n > 0 {", "c.unreceipted.Swap(0); n > 0 && !PLANTED {"},
	}, `upload \d+ failed|working connections were closed`},
	"TestClusterLeavesForgottenConnections": {"any traffic excuses a silent connection", []sourceEdit{
		{"internal/rpc/congestion.go", "case lateReads > s.lateReads:", "case lateReads > s.lateReads || PLANTED && s.isLinkUsed:"},
	}, `waited .* for a dead connection|upload after\d+ failed`},
}

func TestSimLinkMutations(t *testing.T) { findPlantedFaults(t, plantedLinkFaults) }

// findPlantedFaults checks that each trial fails with its fault.
func findPlantedFaults(t *testing.T, faultsByTrial map[string]plantedBug) {
	findPlantedFaultsIn(t, ".", faultsByTrial)
}

// findPlantedFaultsIn is like findPlantedFaults for the tests of the package in a directory.
func findPlantedFaultsIn(t *testing.T, packageDir string, faultsByTrial map[string]plantedBug) {
	trials := slices.Sorted(maps.Keys(faultsByTrial))
	var bugs []plantedBug
	for _, trial := range trials {
		bugs = append(bugs, faultsByTrial[trial])
	}
	dir := t.TempDir()
	overlay := writeOverlay(t, dir, bugs) // This fails if an edit no longer fits the source.
	if !*flagPlanted {
		t.Skip("needs -planted, because it rebuilds the simulation")
	}

	binary := filepath.Join(dir, "sim.test")
	compile := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", binary, packageDir)
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for i, trial := range trials {
		bug := bugs[i]
		t.Run(bug.name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), binary, "-test.run", trial)
			cmd.Env = append(os.Environ(), plantedVariable+"="+bug.name)
			out, err := cmd.CombinedOutput()
			if err == nil || !regexp.MustCompile(bug.want).Match(out) {
				t.Errorf("%s did not report %q:\n%s", trial, bug.want, out)
			}
		})
	}
}
