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

// The client commands are also built for macOS and Windows. This test only type-checks the sources
// for those systems, because compiling them takes minutes.
func TestClientsCanBeBuiltForOtherSystems(t *testing.T) {
	if testing.Short() {
		t.Skip("make lint runs it")
	}
	for _, system := range []string{"darwin/arm64", "windows/amd64"} {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			if err := check(system, Module+"/cmd/ostraka"); err != nil {
				t.Error(err)
			}
		})
	}
}

// check type-checks a package and its dependencies for the given GOOS/GOARCH.
func check(system, path string) error {
	goos, goarch, _ := strings.Cut(system, "/")
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Error", path)
	list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	out, err := list.Output()
	if err != nil {
		return err
	}
	done := map[string]*types.Package{"unsafe": types.Unsafe}
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var p struct {
			ImportPath, Dir string
			GoFiles         []string
			ImportMap       map[string]string
			Error           *struct{ Err string }
		}
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if p.Error != nil {
			return errors.New(p.Error.Err)
		}
		if p.ImportPath == "unsafe" {
			continue
		}
		ours := strings.HasPrefix(p.ImportPath, Module+"/")
		fset, files := token.NewFileSet(), []*ast.File(nil)
		for _, name := range p.GoFiles {
			f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			files = append(files, f)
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
		of, err := c.Check(p.ImportPath, fset, files, nil)
		if err != nil && ours {
			return err
		}
		done[p.ImportPath] = of
	}
}

type importer func(path string) (*types.Package, error)

func (f importer) Import(path string) (*types.Package, error) { return f(path) }
