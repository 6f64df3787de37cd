package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// upperLayers matches the files of the engine, the features and the server.
var upperLayers = regexp.MustCompile(`^(engine|feature|iceberg|keys|migration|recovery|replication|server)/`)

// maxMethods is the highest number of methods that a type in the upper layers may declare.
// A type that needs more has several jobs: move one of them into a feature module or a package.
const maxMethods = 40

// eachGoFile calls visit with the path and the text of every Go file of the module.
func eachGoFile(t *testing.T, visit func(file, text string)) {
	t.Helper()
	tree := os.DirFS(root(t))
	err := fs.WalkDir(tree, ".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && isGenerated(file):
			return fs.SkipDir
		case path.Ext(file) == ".go":
			visit(file, readText(t, tree, file))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestServerTypesDoNotExceedTheMethodLimit(t *testing.T) {
	counts := map[string]int{}
	eachGoFile(t, func(name, text string) {
		// The sender of replication is a background job, like those in upkeep.
		limited := upperLayers.MatchString(name) && path.Dir(name) != "replication/replicate"
		if !limited || strings.HasSuffix(name, "_test.go") {
			return
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil {
				receiver, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*"), "[")
				counts[path.Dir(name)+"."+receiver]++
			}
		}
	})
	if len(counts) == 0 {
		t.Error("found no methods in package server")
	}
	for name, n := range counts {
		if n > maxMethods {
			t.Errorf("%s has %d methods, and the limit is %d: give the new work its own type", name, n, maxMethods)
		}
	}
}

func TestNoNewNolintDirectives(t *testing.T) {
	const directive = "//" + "nolint:"
	eachGoFile(t, func(file, text string) {
		if strings.Contains(text, directive) {
			t.Errorf("%s has a %s comment, which no linter of this project reads: give the reason in a plain comment", file, directive)
		}
	})
}
