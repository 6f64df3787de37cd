package openapi

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"net/http"
	"path"
	"strings"
)

// comments holds the source comments from which the reference is generated.
type comments struct {
	types  map[string]string   // by "package.Type" and "package.Type.Field"
	funcs  map[string][]string // by "directory.name"; methods of different types can share a name
	routes map[string]routeSource
}

// routeSource is the declaration of a route.
type routeSource struct {
	comment string // the comment directly above it
	handler string // a key of comments.funcs; may be empty
}

// readComments parses the Go files under dirs, except tests.
func readComments(source fs.FS, dirs []string) (*comments, error) {
	c := &comments{types: map[string]string{}, funcs: map[string][]string{}, routes: map[string]routeSource{}}
	for _, dir := range dirs {
		err := fs.WalkDir(source, dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			return c.readFile(source, name)
		})
		if err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *comments) readFile(source fs.FS, name string) error {
	text, err := fs.ReadFile(source, name)
	if err != nil {
		return err
	}
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	byNextLine := map[int]string{}
	for _, group := range file.Comments {
		start := positions.Position(group.Pos())
		if before := text[start.Offset-start.Column+1 : start.Offset]; strings.TrimSpace(string(before)) == "" {
			byNextLine[positions.Position(group.End()).Line+1] = group.Text()
		}
	}
	above := func(n ast.Node) string { return byNextLine[positions.Position(n.Pos()).Line] }
	pkg, dir := file.Name.Name, path.Dir(name)
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.FuncDecl:
			key := dir + "." + n.Name.Name
			c.funcs[key] = append(c.funcs[key], strings.TrimPrefix(n.Doc.Text(), n.Name.Name+" "))
		case *ast.TypeSpec:
			c.addType(pkg+"."+n.Name.Name, above(n), n.Type)
		case *ast.CallExpr:
			if route, handler := declaredRoute(pkg, n); route != "" {
				c.routes[route] = routeSource{comment: above(n), handler: dir + "." + handler}
			}
		}
	}
	return nil
}

func (c *comments) addType(name, comment string, t ast.Expr) {
	s, ok := t.(*ast.StructType)
	if !ok {
		return
	}
	c.types[name] = comment
	for _, f := range s.Fields.List {
		for _, field := range f.Names {
			c.types[name+"."+field.Name] = f.Doc.Text() + f.Comment.Text()
		}
	}
}

// declaredRoute returns the method and path of the route that a call in package pkg creates, and
// the name of its handler. If the call is not one of package admin's constructors, both are empty.
func declaredRoute(pkg string, call *ast.CallExpr) (route, handler string) {
	fun := call.Fun
	if generic, ok := fun.(*ast.IndexExpr); ok {
		fun = generic.X
	}
	if qualified, ok := fun.(*ast.SelectorExpr); ok {
		pkg = nameOf(qualified.X)
	}
	if pkg != "admin" || len(call.Args) == 0 {
		return "", ""
	}
	literal, ok := call.Args[0].(*ast.BasicLit)
	if !ok {
		return "", ""
	}
	method := http.MethodGet
	if name := nameOf(fun); strings.HasPrefix(name, "Post") {
		method = http.MethodPost
	} else if !strings.HasPrefix(name, "Get") && name != "Stream" && name != "selfService" {
		return "", ""
	}
	for _, arg := range call.Args {
		if name := nameOf(arg); name != "" {
			handler = name
		}
	}
	return method + " " + strings.Trim(literal.Value, `"`), handler
}

// nameOf returns the last name of an expression such as a or a.b, and "" for other expressions.
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// ofRoute returns the comment above a route or, if there is none, the doc comment of its handler.
func (c *comments) ofRoute(name string) string {
	route := c.routes[name]
	if docs := c.funcs[route.handler]; route.comment == "" && len(docs) == 1 {
		return capitalize(docs[0])
	}
	return route.comment
}

// capitalize converts the first letter of s to upper case, if it is an ASCII letter.
func capitalize(s string) string {
	if s == "" || s[0] < 'a' || s[0] > 'z' {
		return s
	}
	return strings.ToUpper(s[:1]) + s[1:]
}
