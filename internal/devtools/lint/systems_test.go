package lint

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// All packages and tests are also built for macOS, and the client commands for Windows. This test
// only type-checks the sources for those systems, because compiling them takes minutes.
func TestSourcesCanBeBuiltForOtherSystems(t *testing.T) {
	if testing.Short() {
		t.Skip("make lint runs it")
	}
	for system, args := range map[string][]string{
		"darwin/arm64":  {"-test", Module + "/..."},
		"windows/amd64": {Module + "/cmd/ostraka"},
	} {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			if err := check(system, args); err != nil {
				t.Error(err)
			}
		})
	}
}

// check type-checks the packages that `go list -deps` selects with args, for the given GOOS/GOARCH.
func check(system string, args []string) error {
	goos, goarch, _ := strings.Cut(system, "/")
	list := exec.Command("go", append([]string{"list", "-deps", "-json=ImportPath,Dir,ForTest,GoFiles,ImportMap,Error"}, args...)...)
	list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	out, err := list.Output()
	if err != nil {
		return err
	}
	done := map[string]*types.Package{"unsafe": types.Unsafe}
	fset := token.NewFileSet()
	parsed := map[string]*ast.File{}
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var p struct {
			ImportPath, Dir, ForTest string
			GoFiles                  []string
			ImportMap                map[string]string
			Error                    *struct{ Err string }
		}
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if p.Error != nil {
			return errors.New(p.Error.Err)
		}
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") {
			continue
		}
		// A package is listed again for each test whose files change one of its dependencies.
		path, _, _ := strings.Cut(p.ImportPath, " ")
		ours := strings.HasPrefix(path, Module+"/") && (p.ForTest == "" || p.ForTest == strings.TrimSuffix(path, "_test"))
		var files []*ast.File
		for _, name := range p.GoFiles {
			name = filepath.Join(p.Dir, name)
			if parsed[name] == nil {
				if parsed[name], err = parser.ParseFile(fset, name, nil, parser.SkipObjectResolution); err != nil {
					return err
				}
			}
			files = append(files, parsed[name])
		}
		c := types.Config{IgnoreFuncBodies: !ours, Sizes: types.SizesFor("gc", goarch), Importer: importer(func(path string) (*types.Package, error) {
			if at, ok := p.ImportMap[path]; ok {
				path = at
			}
			if done[path] == nil {
				return nil, errors.New("not listed: " + path)
			}
			return done[path], nil
		})}
		if !ours {
			c.Error = func(error) {} // Ignore errors in other modules.
		}
		of, err := c.Check(path, fset, files, nil)
		if err != nil && ours {
			return err
		}
		done[p.ImportPath] = of
	}
}

type importer func(path string) (*types.Package, error)

func (f importer) Import(path string) (*types.Package, error) { return f(path) }
