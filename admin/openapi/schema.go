package openapi

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/bytesize"
)

// schemas derives JSON Schemas from Go types, following the rules of encoding/json.
type schemas struct {
	named map[string]object // the schemas of named struct types
}

func newSchemas() *schemas { return &schemas{named: map[string]object{}} }

// of returns the schema of t. In a response, fields that are always sent are required; in a
// request, all fields are optional. A named struct keeps the schema of its first use.
func (s *schemas) of(t reflect.Type, response bool) object {
	switch t {
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[bytesize.Size]():
		return object{"type": []string{"integer", "string"}, "description": "A number of bytes, or a size such as 10GiB."}
	case reflect.TypeFor[json.RawMessage]():
		return object{}
	}
	if t.Kind() != reflect.Pointer && t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return object{"type": "string"}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return s.of(t.Elem(), response)
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return object{"type": "integer"}
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer", "minimum": 0}
	case reflect.Slice, reflect.Array:
		if t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 {
			return object{"type": "string", "contentEncoding": "base64"}
		}
		return object{"type": "array", "items": s.nullable(t.Elem(), response)}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.nullable(t.Elem(), response)}
	case reflect.Struct:
		if t.Name() == "" {
			return s.ofStruct(t, response)
		}
		name := schemaName(t)
		if _, seen := s.named[name]; !seen {
			s.named[name] = nil // ends the recursion of a type that contains itself
			s.named[name] = s.ofStruct(t, response)
		}
		return object{"$ref": "#/components/schemas/" + name}
	}
	return object{} // An interface can hold any value.
}

// nullable returns the schema of t as the method s.of does, but also allows null if a nil value of
// type t is encoded as null.
func (s *schemas) nullable(t reflect.Type, response bool) object {
	schema := s.of(t, response)
	if k := t.Kind(); k != reflect.Pointer && k != reflect.Slice && k != reflect.Map {
		return schema
	}
	if name, ok := schema["type"].(string); ok {
		schema["type"] = []string{name, "null"}
		return schema
	}
	return object{"anyOf": []object{schema, {"type": "null"}}}
}

func (s *schemas) ofStruct(t reflect.Type, response bool) object {
	properties, required := object{}, []string(nil)
	for _, f := range jsonFields(t) {
		if f.optional {
			properties[f.key] = s.of(f.Type, response)
			continue
		}
		properties[f.key] = s.nullable(f.Type, response)
		required = append(required, f.key)
	}
	schema := object{"type": "object", "properties": properties}
	if response && required != nil {
		schema["required"] = required
	}
	return schema
}

// schemaName omits the package from the names of the admin API's own types.
func schemaName(t reflect.Type) string {
	name := strings.TrimPrefix(t.String(), "adminapi.")
	return strings.TrimPrefix(name, "admin.")
}

// jsonField is a struct field that encoding/json encodes.
type jsonField struct {
	reflect.StructField
	owner    reflect.Type // the struct that declares the field
	key      string
	optional bool // omitempty or omitzero
}

// jsonFields returns the encoded fields of a struct, including those of embedded structs.
func jsonFields(t reflect.Type) (fields []jsonField) {
	for f := range t.Fields() {
		tag := f.Tag.Get("json")
		name, options, _ := strings.Cut(tag, ",")
		if f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct {
			fields = append(fields, jsonFields(f.Type)...)
		} else if tag != "-" && f.IsExported() {
			fields = append(fields, jsonField{f, t, cmp.Or(name, f.Name), strings.Contains(options, "omit")})
		}
	}
	return fields
}
