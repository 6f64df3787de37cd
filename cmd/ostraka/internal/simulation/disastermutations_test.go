//go:build linux || darwin

package simulation

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var flagMutations = flag.Bool("mutations", false, "rebuild the disaster simulation with deliberate bugs, and check that it fails")

// mutation is a deliberate bug. It replaces a text in a file, and a simulation must then report want.
type mutation struct{ name, file, from, to, want string }

func TestSimDisasterMutations(t *testing.T) {
	checkMutations(t, "TestSimDisaster", 99, []mutation{
		{"corrupt shards count as intact", "upkeep/heal/audit.go",
			"case results.Has(probe.Intact):", "case results.Has(probe.Intact) || results.Has(probe.Damaged):", "is reported as safe"},
		{"shards without a record are collected", "cluster/layout_losses.go",
			"loss.Released == 0 && loss.Partitions.Has(partition)", "false", "has deleted a shard"},
		{"a rolled-back drive votes", "engine/returning.go",
			"w.Advance(ctx, idle)", "_, _ = w, ctx", "in service after a rollback"},
	})
}

// checkMutations checks that a simulation finds each mutation within the given number of seeds. Without
// -mutations, it skips the test, but still fails it if a mutation no longer fits the source.
func checkMutations(t *testing.T, simulation string, runs int, mutations []mutation) {
	if !*flagMutations {
		defer t.Skip("the mutations are built and run only with -mutations")
	}
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			file := must(filepath.Abs("../../../../" + m.file))
			source := string(must(os.ReadFile(file)))
			if !strings.Contains(source, m.from) {
				t.Fatalf("%s does not contain %q", m.file, m.from)
			}
			if !*flagMutations {
				t.SkipNow()
			}
			dir := t.TempDir()
			check(os.WriteFile(dir+"/mutant.go", []byte(strings.ReplaceAll(source, m.from, m.to)), 0o600))
			check(os.WriteFile(dir+"/overlay", must(json.Marshal(map[string]any{"Replace": map[string]string{file: dir + "/mutant.go"}})), 0o600))
			out, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", dir+"/overlay", "-failfast",
				"-timeout", "0", "-run", "^"+simulation+"$", ".", "-args", "-runs", fmt.Sprint(runs)).CombinedOutput()
			if t.Logf("%s", out); !strings.Contains(string(out), m.want) {
				t.Errorf("no run reported %q", m.want)
			}
		})
	}
}
