package lint

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// These tests fail if a step of "Adding an admin command" or "Adding a bucket setting" in
// docs/internals/extending.md is omitted, and the compiler would not notice.

// productSource returns the text of the Go files in dir and its subdirectories, except tests, by
// path.
func productSource(t *testing.T, dir string) map[string]string {
	source := map[string]string{}
	eachGoFile(t, func(file, text string) {
		if strings.HasPrefix(file, dir) && !strings.HasSuffix(file, "_test.go") {
			source[file] = text
		}
	})
	return source
}

func parseSource(t *testing.T, name, text string) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// constructorsOf returns the names of the functions in file whose only result has the given type.
func constructorsOf(file *ast.File, result string) (names []string) {
	for _, declaration := range file.Decls {
		f, ok := declaration.(*ast.FuncDecl)
		if ok && f.Recv == nil && f.Type.Results.NumFields() == 1 && types.ExprString(f.Type.Results.List[0].Type) == result {
			names = append(names, f.Name.Name)
		}
	}
	return names
}

// countIn counts the matches of a regular expression in all files.
func countIn(source map[string]string, pattern string) (count int) {
	expression := regexp.MustCompile(pattern)
	for _, text := range source {
		count += len(expression.FindAllStringIndex(text, -1))
	}
	return count
}

// adminRoutes returns the action of each admin route, by path. Tests of package server keep the
// OpenAPI description current.
func adminRoutes(t *testing.T) map[string][]string {
	var description struct {
		Paths map[string]map[string]struct {
			Action string `json:"x-ostraka-action"`
		}
	}
	if err := json.Unmarshal([]byte(readText(t, os.DirFS(root(t)), "admin/openapi.json")), &description); err != nil {
		t.Fatal(err)
	}
	routes := map[string][]string{}
	for route, operations := range description.Paths {
		route = strings.TrimPrefix(strings.TrimPrefix(route, "/-/admin/v1"), "/")
		for _, operation := range operations {
			routes[route] = append(routes[route], operation.Action)
		}
	}
	if routes["status"] == nil {
		t.Fatal("admin/openapi.json does not have the route status")
	}
	return routes
}

func TestEveryFeatureModuleIsListed(t *testing.T) {
	server := productSource(t, "")
	modules := 0
	for name, text := range server {
		if strings.HasPrefix(name, "server/") || !strings.Contains(text, "feature.Module") {
			continue
		}
		file := parseSource(t, name, text)
		for _, function := range constructorsOf(file, "feature.Module") {
			modules++
			if token.IsExported(function) && countIn(server, file.Name.Name+`\.`+function+`\(`) == 0 {
				t.Errorf("%s: the server does not call %s; add it to listModules in server/modules.go", name, function)
			}
		}
	}
	if modules == 0 {
		t.Error("found no feature modules")
	}
}

func TestChecklistListsTheFieldsOfAModule(t *testing.T) {
	tree := os.DirFS(root(t))
	const source = "feature/feature.go"
	fields := structFields(parseSource(t, source, readText(t, tree, source)), "Module")

	_, section, _ := strings.Cut(readText(t, tree, "docs/internals/extending.md"), "\n## Adding a feature\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var listed []string
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\|").FindAllStringSubmatch(section, -1) {
		listed = append(listed, row[1])
	}

	slices.Sort(fields)
	slices.Sort(listed)
	if len(fields) == 0 || !slices.Equal(listed, fields) {
		t.Errorf("docs/internals/extending.md lists the fields %v, but feature.Module has %v", listed, fields)
	}
}

func TestEveryAdminActionHasARoute(t *testing.T) {
	var used []string
	for _, actions := range adminRoutes(t) {
		used = append(used, actions...)
	}
	declarations := readText(t, os.DirFS(root(t)), "policy/action.go")
	declared := regexp.MustCompile(`adminAction\("(\w+)"`).FindAllStringSubmatch(declarations, -1)
	if len(declared) == 0 {
		t.Fatal("found no admin actions")
	}
	for _, match := range declared {
		if action := "admin:" + match[1]; !slices.Contains(used, action) {
			t.Errorf("no route in admin/openapi.json requires %s: add the route, and run `make docs`", action)
		}
	}
}

func TestEveryAdminRouteIsDescribed(t *testing.T) {
	reference := readText(t, os.DirFS(root(t)), "docs/reference/admin-api.md")
	entries := regexp.MustCompile(`(?m)^#+ ((?:GET|POST) .*)\n+(.*)`).FindAllStringSubmatch(reference, -1)
	if len(entries) == 0 {
		t.Fatal("found no routes in the admin API reference")
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry[2], "- ") { // The list of facts follows the heading directly.
			t.Errorf("%s has no description: write a comment above the route, and run `make docs`", entry[1])
		}
	}
}

// namesRoute reports whether Go source has the path of a route, either as one string, or as a
// prefix to which it appends the name of a subcommand.
func namesRoute(text, route string) bool {
	if strings.Contains(text, `"`+route+`"`) {
		return true
	}
	prefix, verb := path.Split(route)
	hasVerb := strings.Contains(text, `"`+verb+`"`) || strings.Contains(text, `"`+verb+` `)
	return prefix != "" && strings.Contains(text, `"`+prefix+`" +`) && hasVerb
}

func TestEveryAdminRouteHasACommand(t *testing.T) {
	withoutCommand := map[string]string{
		"may":                "the console uses it to hide controls",
		"remotes/test":       "the console uses it; `remote set` runs the same test",
		"remotes/set-keys":   "the console uses it; `remote set` also replaces the keys",
		"usage/mine":         "the console shows it to users without admin permissions",
		"remotes/bucket":     "the console uses it; `replication add --create-destination` reports the same",
		"usage/history":      "the console draws it as a chart",
		"nodes/can-stop/all": "the console uses it to check all nodes at once",
	}
	commands := productSource(t, "cmd/ostraka/")
	// A group of commands often has the name of a route, but does not call it.
	groupName := regexp.MustCompile(`\bGroup\("[^"]*"`)
	for name, text := range commands {
		commands[name] = groupName.ReplaceAllString(text, "")
	}
	for route := range adminRoutes(t) {
		hasCommand := false
		for _, text := range commands {
			hasCommand = hasCommand || namesRoute(text, route)
		}
		if !hasCommand && withoutCommand[route] == "" {
			t.Errorf("no command in cmd/ostraka calls the admin route %s: add one, or give the reason in withoutCommand", route)
		}
	}
}

func TestEveryCommandHasAParent(t *testing.T) {
	commands := productSource(t, "cmd/ostraka/")
	mentions := map[string]int{}
	var constructors []string
	for name, text := range commands {
		file := parseSource(t, name, text)
		qualified := func(identifier string) string { // Several packages can have the same private name.
			if ast.IsExported(identifier) {
				return identifier
			}
			return path.Dir(name) + "." + identifier
		}
		for _, constructor := range constructorsOf(file, "*cobra.Command") {
			constructors = append(constructors, qualified(constructor))
		}
		for node := range ast.Preorder(file) {
			if identifier, ok := node.(*ast.Ident); ok {
				mentions[qualified(identifier.Name)]++
			}
		}
	}
	if len(constructors) == 0 {
		t.Fatal("found no commands")
	}
	for _, constructor := range constructors {
		if mentions[constructor] < 2 { // One mention is the declaration.
			t.Errorf("%s is never called: add the command to its group, or to AdminCommands in its package", constructor)
		}
	}
}

func TestEveryBucketDocumentIsUsed(t *testing.T) {
	declarations := readText(t, os.DirFS(root(t)), "bucket/documents.go")
	declared := regexp.MustCompile(`Name: +(\w+Document),`).FindAllStringSubmatch(declarations, -1)
	if len(declared) == 0 {
		t.Fatal("found no bucket documents")
	}
	var users strings.Builder
	for name, text := range productSource(t, "") {
		if !strings.HasPrefix(name, "declare/") { // The declared state only calls the writers.
			users.WriteString(text)
		}
	}
	for _, match := range declared {
		if !strings.Contains(users.String(), "bucket."+match[1]) {
			t.Errorf("no code sets bucket.%s: add an S3 operation or an admin command", match[1])
		}
	}
}

// An import reads only the subresources that it lists. It would drop any other setting of the
// source without a note.
func TestImportsCoverEveryS3Setting(t *testing.T) {
	const importer = "migration/importer/settings.go"
	tree := os.DirFS(root(t))
	imported := readText(t, tree, importer)
	declared := regexp.MustCompile(`subresource: +("[^"]+")`).FindAllStringSubmatch(readText(t, tree, "declare/settings.go"), -1)
	if len(declared) == 0 {
		t.Fatal("found no settings in declare/settings.go")
	}
	for _, match := range declared {
		if !strings.Contains(imported, match[1]) {
			t.Errorf("%s does not list the subresource %s: add it to settingKinds", importer, match[1])
		}
	}
}

// A dry run starts with a copy of the live declare.Store. If it kept one of the live store's
// setters, it would make a real change.
func TestDeclaredStateIsWiredForServersAndDryRuns(t *testing.T) {
	readOnly := []string{"Features", "IgnoresACLs", "IsRootKey"}
	tree := os.DirFS(root(t))
	live := assignedFields(parseSource(t, "declare.go", readText(t, tree, "server/declare.go")))
	draft := assignedFields(parseSource(t, "dryrun.go", readText(t, tree, "declare/dryrun/dryrun.go")))

	fields := structFields(parseSource(t, "apply.go", readText(t, tree, "declare/apply.go")), "Store")
	if len(fields) == 0 {
		t.Fatal("found no fields of declare.Store")
	}
	for _, field := range fields {
		if !live[field] {
			t.Errorf("server/declare.go does not set declare.Store.%s", field)
		}
		if !draft[field] && !slices.Contains(readOnly, field) {
			t.Errorf("declare/dryrun/dryrun.go does not replace declare.Store.%s, so a dry run would change the live store", field)
		}
	}
}

// structFields returns the field names of a struct type that file declares.
func structFields(file *ast.File, typeName string) (names []string) {
	for node := range ast.Preorder(file) {
		spec, ok := node.(*ast.TypeSpec)
		if !ok || spec.Name.Name != typeName {
			continue
		}
		for _, field := range spec.Type.(*ast.StructType).Fields.List {
			for _, name := range field.Names {
				names = append(names, name.Name)
			}
		}
	}
	return names
}

// assignedFields returns the names of the fields that file assigns, or sets in a struct literal.
func assignedFields(file *ast.File) map[string]bool {
	assigned := map[string]bool{}
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.KeyValueExpr:
			assigned[types.ExprString(node.Key)] = true
		case *ast.AssignStmt:
			for _, target := range node.Lhs {
				if selector, ok := target.(*ast.SelectorExpr); ok {
					assigned[selector.Sel.Name] = true
				}
			}
		}
	}
	return assigned
}
