package bucket

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/placement"
)

// documentConstants returns the values of this package's constants whose names end in Document.
func documentConstants(t *testing.T) (names []string) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 || !spec.Names[0].IsExported() || !strings.HasSuffix(spec.Names[0].Name, "Document") {
				continue
			}
			if literal, ok := spec.Values[0].(*ast.BasicLit); ok && literal.Kind == token.STRING {
				value, _ := strconv.Unquote(literal.Value)
				names = append(names, value)
			}
		}
	}
	return names
}

func TestEveryDocumentIsDeclaredOnce(t *testing.T) {
	counts := map[string]int{}
	for _, d := range declarations {
		counts[d.Name]++
		if d.Fence == 0 || d.Backup == 0 {
			t.Errorf("the declaration of %q must set Fence and Backup", d.Name)
		}
	}
	for _, name := range append(documentConstants(t), placement.NoReduced) {
		if counts[name] != 1 {
			t.Errorf("the document %q has %d declarations in documents.go, want 1", name, counts[name])
		}
		delete(counts, name)
	}
	for name := range counts {
		t.Errorf("the declared document %q has no constant in this package whose name ends in Document", name)
	}
}

// Nodes of a release store a document that they do not recognize, but do not enforce it. They also
// compute epochs and the digests of recovery files from these properties, in this order.
func TestReleasedDocumentsKeepTheirDeclaration(t *testing.T) {
	const lastReleased = 8
	type properties struct {
		name   string
		fence  Fence
		backup Backup
	}
	released := []properties{
		{"policy", NoFence, BackupOnly},
		{"acl", NoFence, BackupOnly},
		{"ownership", NoFence, BackupOnly},
		{"public-access-block", NoFence, BackupOnly},
		{"cors", NoFence, BackupOnly},
		{"website", NoFence, BackupOnly},
		{"tags", NoFence, BackupOnly},
		{"abac", NoFence, BackupOnly},
		{"lifecycle", NoFence, BackupOnly},
		{"notification", NoFence, BackupOnly},
		{"logging", NoFence, BackupOnly},
		{"inventory", NoFence, BackupOnly},
		{"inventoried", NoFence, InRecoveryFile},
		{"object-lock", FenceSetting, InRecoveryFile},
		{"encryption", FenceSetting, InRecoveryFile},
		{"undo-window", FenceSetting, InRecoveryFile},
		{"compression", NoFence, InRecoveryFile},
		{"quota", NoFence, InRecoveryFile},
		{"rate-limit", NoFence, InRecoveryFile},
		{"mfa-delete", NoFence, InRecoveryFile},
		{"accelerate", NoFence, InRecoveryFile},
		{"replication", FenceReplication, InRecoveryFile},
		{"replication-backfill", NoFence, NotRestored},
		{"iceberg", FenceByFeature, InRecoveryFile},
		{"import", FenceByFeature, NotRestored},
		{"closed", NoFence, InRecoveryFile},
		{"paused", NoFence, InRecoveryFile},
		{"no-reduced-redundancy", NoFence, InRecoveryFile},
		// No node has to enforce these two, and releases assume these properties for unknown documents.
		{"acl-upgrade", NoFence, InRecoveryFile},
		{"migration", NoFence, InRecoveryFile},
	}
	var declared []properties
	for _, d := range declarations {
		if d.Requires.SupportedAt(lastReleased) {
			declared = append(declared, properties{d.Name, d.Fence, d.Backup})
		}
	}
	for _, p := range declared {
		if !slices.Contains(released, p) {
			t.Errorf("no release has the declaration %+v: a new document must require a feature of the unreleased cluster version", p)
		}
	}
	if !t.Failed() && !slices.Equal(declared, released) {
		t.Errorf("the released documents are\n%v, want\n%v", declared, released)
	}
}
