package node_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

var flagMutations = flag.Bool("mutations", false, "rebuild the tests of forks with deliberate bugs, and check that they fail")

// Without -mutations, this test only checks that each mutation still fits the source.
func TestForkMutations(t *testing.T) {
	for _, m := range []struct{ name, file, from, to, test string }{
		{"a token is recorded before it is durable", "forks.go", "g.storeLineages(ctx, changed)",
			"for _, m := range changed { m.isDurable = true }; g.storeSightings(ctx); " +
				"for _, m := range changed { g.storeRow(ctx, m, lineageJob, m.lineage) }", "TestNoFaultLooksLikeAFork"},
		{"only counters are compared", "history.go", "case i >= len(l.Tokens) || l.Tokens[i].ID != seen.Token:\n\t\treturn true",
			"case i >= len(l.Tokens):", "TestForkedDriveStaysOutOfService"},
	} {
		source, err := os.ReadFile(m.file)
		if err != nil || !bytes.Contains(source, []byte(m.from)) {
			t.Fatalf("%s does not contain %q: %v", m.file, m.from, err)
		}
		if !*flagMutations {
			continue
		}

		dir := t.TempDir()
		file, err := filepath.Abs(m.file)
		err = errors.Join(err, os.WriteFile(dir+"/mutant.go", bytes.ReplaceAll(source, []byte(m.from), []byte(m.to)), 0o600),
			os.WriteFile(dir+"/overlay", fmt.Appendf(nil, `{"Replace": {%q: %q}}`, file, dir+"/mutant.go"), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		out, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", dir+"/overlay", "-run", "^"+m.test+"$", ".").CombinedOutput()
		if !bytes.Contains(out, []byte("--- FAIL: "+m.test)) || !bytes.Contains(out, []byte("forks_test.go")) {
			t.Errorf("%s did not notice that %s:\n%s", m.test, m.name, out)
		}
	}
}
