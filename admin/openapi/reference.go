package openapi

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin"
)

// Reference returns the Markdown reference of routes and their JSON types. Its text comes from the
// comments in the Go files under dirs: those above the routes, and those of the types and fields.
func Reference(routes []admin.Route, source fs.FS, dirs ...string) ([]byte, error) {
	c, err := readComments(source, dirs)
	if err != nil {
		return nil, err
	}
	p := page{comments: c, sections: map[string]string{}}
	routes = slices.Clone(routes)
	slices.SortFunc(routes, func(a, b admin.Route) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Method, b.Method))
	})
	out := bytes.NewBufferString("\n## Routes\n")
	for _, r := range routes {
		out.WriteString(p.describeRoute(r))
	}
	out.WriteString("\n## Types\n")
	for _, name := range slices.Sorted(maps.Keys(p.sections)) {
		out.WriteString(p.sections[name])
	}
	return out.Bytes(), nil
}

// page renders routes, and collects the sections of the types that they refer to.
type page struct {
	comments *comments
	sections map[string]string // by type name
}

func (p page) describeRoute(r admin.Route) string {
	name := r.Method + " " + r.Path
	facts := []string{"Permission: " + permissionOf(r)}
	if len(r.Query) > 0 {
		facts = append(facts, "Parameters: `"+strings.Join(r.Query, "`, `")+"`")
	}
	if r.Request != nil && r.Request != reflect.TypeFor[struct{}]() {
		facts = append(facts, "Body: "+p.typeName(r.Request))
	}
	if r.Streams {
		facts = append(facts, "Response: one "+p.typeName(r.Response)+" per line")
	} else {
		facts = append(facts, "Response: "+p.typeName(r.Response))
	}
	var handling []string
	if r.Secret {
		handling = append(handling, "secret")
	}
	if r.Local {
		handling = append(handling, "local")
	}
	if r.PerNode {
		handling = append(handling, "per node")
	}
	if handling != nil {
		facts = append(facts, "[Routing](#routing): "+strings.Join(handling, ", "))
	}
	return section(name, p.comments.ofRoute(name)) + "- " + strings.Join(facts, "\n- ") + "\n"
}

func permissionOf(r admin.Route) string {
	switch {
	case r.Action == "":
		return "any valid signature"
	case r.Action == admin.ActionPerBucket:
		return "S3 permissions on the bucket"
	case r.BucketAction != "":
		return fmt.Sprintf("`%s`, or `%s` on the bucket", r.Action, r.BucketAction)
	}
	return fmt.Sprintf("`%s`", r.Action)
}

// section returns a heading and its optional introduction.
func section(heading, text string) string {
	return "\n" + strings.TrimSpace("### "+heading+"\n\n"+text) + "\n\n"
}

// typeName describes the JSON encoding of t. For a named struct, it adds a section and links to it.
func (p page) typeName(t reflect.Type) string {
	if t.Kind() == reflect.Pointer {
		return p.typeName(t.Elem())
	}
	schema := newSchemas().of(t, false)
	if alternatives, ok := schema["type"].([]string); ok {
		return strings.Join(alternatives, " or ")
	}
	switch {
	case schema["$ref"] != nil:
		name := schemaName(t)
		if _, seen := p.sections[name]; !seen {
			p.sections[name] = "" // ends the recursion of a type that contains itself
			p.sections[name] = p.describeStruct(t)
		}
		return fmt.Sprintf("[%s](#%s)", name, strings.ToLower(strings.ReplaceAll(name, ".", "")))
	case schema["items"] != nil:
		return "array of " + p.typeName(t.Elem())
	case schema["additionalProperties"] != nil:
		return "map of " + p.typeName(t.Elem())
	}
	return fmt.Sprint(cmp.Or[any](schema["format"], schema["contentEncoding"], schema["type"], "any"))
}

func (p page) describeStruct(t reflect.Type) string {
	fields := jsonFields(t)
	var out strings.Builder
	out.WriteString(section(schemaName(t), withJSONNames(p.comments.types[t.String()], t.Name(), fields)))
	out.WriteString("| Field | Type | Description |\n| --- | --- | --- |\n")
	cell := strings.NewReplacer("\n  - ", "<br>• ", "|", `\|`)
	for _, f := range fields {
		text := cell.Replace(withJSONNames(p.comments.types[f.owner.String()+"."+f.Name], "", fields))
		fmt.Fprintf(&out, "| `%s` | %s | %s |\n", f.key, p.typeName(f.Type), strings.Join(strings.Fields(text), " "))
	}
	return out.String()
}

// goName matches a word that can be the name of a field. It includes a qualifier or a following
// article, so that "Other.Next" and the verb in "Remove the key" do not equal a field's name.
var goName = regexp.MustCompile(`\b[A-Z][a-z][\w-]*(\.[A-Z]\w*| the\b| an?\b)?`)

// withJSONNames replaces the Go names of fields in a comment, other than except, by their JSON names.
func withJSONNames(comment, except string, fields []jsonField) string {
	return goName.ReplaceAllStringFunc(comment, func(word string) string {
		if i := slices.IndexFunc(fields, func(f jsonField) bool { return f.Name == word }); i >= 0 && word != except {
			return "`" + fields[i].key + "`"
		}
		return word
	})
}
