package lint

import (
	"go/ast"
	"go/types"
	"os"
	"path"
	"regexp"
	"slices"
	"testing"
)

const freeingPage = "docs/internals/freeing-data.md"

var (
	// freeingName matches the functions, methods and flags that free stored bytes on any receiver.
	freeingName = regexp.MustCompile(`^(RemoveAll|Unlink|Unlinkat|Rmdir|Ftruncate|O_TRUNC|FALLOC_FL_PUNCH_HOLE|Punch|Renameat2?|ReuseForWrite|` +
		`DeleteRange|SingleDelete|DeleteSized|Excise|DeleteShard|DeleteMovedShard|MayDelete|DropTombstones|DropParts|` +
		`RemoveLeftovers|RemoveOldDatabases|EraseSecrets|deleteShard|deleteRow|dropShard|replaceRow|queueHole|removeFile|removeUnused|` +
		`removeDatabase|removeLocation|writeTombstone|deleteUpload)$`)
	// freeingSelector matches the names that do so only on some receivers.
	freeingSelector = regexp.MustCompile(`(^|\.)((os|unix|syscall)\.(Remove|Rename|Truncate)|(f|fd|\w*[fF]ile)\.Truncate|` +
		`disk\.Format|Meta\.Leave|(volume|Objects)\.Delete(Many)?)$`)
	// storagePackage matches the files in which Delete is taken for the deletion of a row.
	storagePackage = regexp.MustCompile(`^(disk|metadata|node|recovery/repair)/`)
	// testSupport matches the files that never run on a user's data.
	testSupport = regexp.MustCompile(`_test\.go$|test/|/testdata/|^(integration|sim|internal/(bench|devtools/replay|faultfs))/`)
	listedPath  = regexp.MustCompile("`([a-z0-9]+/[a-z0-9_/]+(?:\\.go)?)`")
)

// findFreeing returns an expression of a file that frees stored bytes, or "". It has no type
// information, so it goes by names and by the number of arguments.
func findFreeing(name string, file *ast.File) (found string) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			if text := types.ExprString(n); freeingName.MatchString(n.Sel.Name) || freeingSelector.MatchString(text) {
				found = text
			}
		case *ast.CallExpr:
			if isFreeingCall(name, n) {
				found = types.ExprString(n.Fun)
			}
		}
		return found == ""
	})
	return found
}

func isFreeingCall(file string, call *ast.CallExpr) bool {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		function, ok := call.Fun.(*ast.Ident)
		return ok && freeingName.MatchString(function.Name)
	}
	receiver := types.ExprString(method.X)
	switch method.Sel.Name {
	case "Remove":
		inMemory := file == "internal/lru/lru.go" || slices.Contains([]string{"c.idle", "c.byHash", "r.cold", "r.hot"}, receiver)
		return len(call.Args) == 1 && !inMemory
	case "Rename":
		return len(call.Args) == 2
	case "Delete":
		return receiver == "b" || receiver == "batch" || receiver != "slices" && storagePackage.MatchString(file)
	}
	return false
}

func TestOnlyListedFilesFreeStoredBytes(t *testing.T) {
	listed := map[string]bool{} // files and packages
	for _, match := range listedPath.FindAllStringSubmatch(readText(t, os.DirFS(root(t)), freeingPage), -1) {
		listed[match[1]] = true
	}
	exists := map[string]bool{}
	eachGoFile(t, func(name, text string) {
		exists[name] = true
		exists[path.Dir(name)] = true
		if testSupport.MatchString(name) || listed[name] || listed[path.Dir(name)] {
			return
		}
		if found := findFreeing(name, parseGo(t, name, text)); found != "" {
			t.Errorf("%s uses %s: add the file to %s, with the evidence that permits it to free stored bytes", name, found, freeingPage)
		}
	})
	for name := range listed {
		if !exists[name] {
			t.Errorf("%s lists %s, which does not exist", freeingPage, name)
		}
	}
}

func TestFindFreeing(t *testing.T) {
	for expression, want := range map[string]bool{
		"os.Remove":                 true,
		"anything.Remove(name)":     true,
		"d.fs.Rename(from, to)":     true,
		"w.file.Truncate(0)":        true,
		"os.O_WRONLY | os.O_TRUNC":  true,
		"vfsx.Punch(file, 0, 1)":    true,
		"rows.Delete(key)":          true,
		"queueHole(b, at)":          true,
		"disk.Format(fs, path, id)": true,
		"now.Truncate(time.Second)": false,
		"slices.Delete(list, 0, 1)": false,
		"targets.Remove(ctx, name)": false,
	} {
		found := findFreeing("disk/x.go", parseGo(t, "x.go", "package x\nvar _ = "+expression))
		if (found != "") != want {
			t.Errorf("%s: found %q, want a match: %v", expression, found, want)
		}
	}
}
