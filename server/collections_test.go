package server

import (
	"bytes"
	"encoding/base64"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/migration/importer"
)

// eachSourceFile calls f for every non-test Go file in the module, with its path relative to the
// module root.
func eachSourceFile(t *testing.T, f func(name string, file *ast.File)) {
	t.Helper()
	mustSucceed(t, filepath.WalkDir("..", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != ".." && (d.Name() == "node_modules" || d.Name() == "testdata" || d.Name()[0] == '.'):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err == nil {
			f(strings.TrimPrefix(filepath.ToSlash(name), "../"), file)
		}
		return err
	}))
}

// stringValue returns the value of a string literal, or "" for any other node.
func stringValue(n ast.Node) (value string) {
	if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		value, _ = strconv.Unquote(literal.Value)
	}
	return value
}

// selects reports whether an expression has the form X.name.
func selects(e ast.Expr, name string) bool {
	selector, ok := e.(*ast.SelectorExpr)
	return ok && selector.Sel.Name == name
}

// declaredNoun returns the Noun of a docstore.Collection literal, or "" for any other node.
func declaredNoun(n ast.Node) string {
	literal, ok := n.(*ast.CompositeLit)
	if !ok {
		return ""
	}
	if generic, ok := literal.Type.(*ast.IndexExpr); !ok || !selects(generic.X, "Collection") {
		return ""
	}
	for _, element := range literal.Elts {
		if field, ok := element.(*ast.KeyValueExpr); ok && field.Key.(*ast.Ident).Name == "Noun" {
			return stringValue(field.Value)
		}
	}
	return ""
}

// TestEveryCollectionIsDeclared scans the source code for document collections that no module
// declares. Master key rotation and restore would skip the documents of such a collection.
func TestEveryCollectionIsDeclared(t *testing.T) {
	t.Parallel()
	catalog := opened(t, nil, t.TempDir()).collections()
	mustSucceed(t, catalog.Validate())
	listed := func(match func(docstore.Info) bool) bool {
		return slices.ContainsFunc(catalog, func(d docstore.Declaration) bool { return match(d.Info()) })
	}
	declarations := 0
	eachSourceFile(t, func(name string, file *ast.File) {
		// These packages call PutDocument directly, so the test checks the collection names in
		// their source instead.
		dir := path.Dir(name)
		direct := dir == "auth/iam" || dir == "cluster" || strings.HasPrefix(dir, "cluster/")
		ast.Inspect(file, func(n ast.Node) bool {
			if noun := declaredNoun(n); noun != "" {
				if declarations++; !listed(func(c docstore.Info) bool { return c.Noun == noun }) {
					t.Errorf("%s declares the collection of %q, but no module lists it in its Collections", name, noun)
				}
			}
			stored := ""
			switch n := n.(type) {
			case *ast.FuncDecl:
				// Skip wrappers of PutDocument, which only forward their callers' documents.
				return n.Name.Name != "PutDocument"
			case *ast.CallExpr:
				if selects(n.Fun, "PutDocument") && !direct {
					t.Errorf("%s calls PutDocument: declare a docstore.Collection and use its methods", name)
				}
			case *ast.ValueSpec:
				if direct && len(n.Values) == 1 && strings.HasSuffix(strings.ToLower(n.Names[0].Name), "collection") {
					stored = stringValue(n.Values[0])
				}
			case *ast.BasicLit:
				if dir == "auth/iam" && strings.HasPrefix(stringValue(n), "iam-") {
					stored = stringValue(n)
				}
			}
			if !listed(func(c docstore.Info) bool { return strings.Contains(c.Name, stored) }) {
				t.Errorf("%s uses collection %q, which is not declared", name, stored)
			}
			return true
		})
	})
	if declarations < 10 {
		t.Errorf("found only %d declarations in the source", declarations)
	}
}

// TestRotationAndRestoreCoverEveryCollection stores real documents and checks that master key
// rotation and restore treat each collection as it is declared. If you add an encrypted collection,
// store a document in it here.
func TestRotationAndRestoreCoverEveryCollection(t *testing.T) {
	t.Parallel()
	s, _ := backedUp(t)
	ctx, operator, catalog := t.Context(), s.operatorAccount(), s.collections()
	mustSucceed(t, s.keys.Named.Create(ctx, "payroll"))
	mustSucceed(t, s.targets.Put(ctx, operator.ID, "hook", declare.TargetSettings{URL: "http://127.0.0.1:9/", Token: "token"}))
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("<ListAllMyBucketsResult/>"))
	}))
	defer source.Close()
	mustSucceed(t, remote.New(s.env, s.keys.MasterKeys).Set(ctx,
		&adminapi.RemoteRequest{Name: "old", URL: source.URL, AccessKey: "key", SecretKey: "secret"}, importer.Guard(s.env)))
	_, err := s.iam.KeepPassword(ctx, operator.ID, "AIDAANN", "open sesame")
	mustSucceed(t, err)
	_, err = s.keys.Root.Rotate(ctx, 0)
	mustSucceed(t, err)

	// count returns the number of documents in each declared collection.
	count := func(s *stack) map[string]int {
		n := map[string]int{}
		for d := range s.control.State().AllDocuments() {
			declared := catalog.Find(d.Collection)
			if declared == nil {
				t.Fatalf("collection %s is not declared", d.Collection)
			}
			n[declared.Info().Name]++
		}
		return n
	}
	old, err := s.keys.MasterKeys()
	mustSucceed(t, err)
	prefix := old.Seal(nil, nil)[:9] // Every ciphertext starts with its format and its key ID.
	// usingOldKey returns the collections that contain data encrypted with the old master key.
	usingOldKey := func() (names []string) {
		for d := range s.control.State().AllDocuments() {
			if bytes.Contains(d.Value, prefix) || strings.Contains(string(d.Value), base64.StdEncoding.EncodeToString(prefix)) {
				names = append(names, catalog.Find(d.Collection).Info().Name)
			}
		}
		return names
	}
	before, encrypted := count(s), usingOldKey()
	for _, d := range catalog {
		if c := d.Info(); c.Encrypted != slices.Contains(encrypted, c.Name) {
			t.Errorf("collection %s: declared as encrypted: %v, but this test finds the opposite", c.Name, c.Encrypted)
		}
	}

	_, err = s.keys.Master.Rotate(ctx)
	mustSucceed(t, err)
	reencrypt(t, s)
	if names := usingOldKey(); len(names) > 0 {
		t.Errorf("after a rotation, the old master key still protects documents in %q", names)
	}

	to := opened(t, nil, t.TempDir())
	if r := restoreInto(t, to, adminapi.RestoreRequest{Backup: backUp(t, s)}); len(r.Skipped) > 0 {
		t.Errorf("the restore skipped %+v", r.Skipped)
	}
	after := count(to)
	for _, d := range catalog {
		if c := d.Info(); c.Restore != docstore.Local && after[c.Name] != before[c.Name] {
			t.Errorf("collection %s: restored %d of %d documents", c.Name, after[c.Name], before[c.Name])
		}
	}
}
