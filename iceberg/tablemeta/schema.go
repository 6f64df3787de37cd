package tablemeta

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
)

const (
	maxColumnID      = math.MaxInt32 - 200 // Higher IDs are reserved for metadata columns.
	maxTypeDepth     = 100
	firstPartitionID = 1000
)

type schema struct {
	ID          int32           `json:"schema-id"`
	Fields      json.RawMessage `json:"fields"`
	Identifiers []int64         `json:"identifier-field-ids"`
}

func (s schema) id() int64 { return int64(s.ID) }

func sameSchema(a, b schema) bool {
	return slices.Equal(slices.Sorted(slices.Values(a.Identifiers)), slices.Sorted(slices.Values(b.Identifiers))) &&
		bytes.Equal(marshal(tree(a.Fields)), marshal(tree(b.Fields)))
}

var (
	primitiveType = regexp.MustCompile(`^(boolean|int|long|float|double|date|time|timestamp|timestamptz|string|uuid|binary|` +
		`fixed\[\s*\d{1,9}\s*\]|decimal\(\s*([12]?\d|3[0-8])\s*,\s*\d{1,9}\s*\))$`)
	version3Type  = regexp.MustCompile(`^(timestamp_ns|timestamptz_ns|unknown|variant|(geometry|geography)(\(.*\))?)$`)
	transformName = regexp.MustCompile(`^(identity|void|year|month|day|hour|(bucket|truncate)\[[1-9]\d{0,8}\])$`)
)

// columns validates a schema, and can assign new IDs to its columns.
type columns struct {
	formatVersion int
	renumber      bool
	byID          map[int64]column // by original ID
	newIDs        map[int64]int64  // by original ID
	topLevel      map[string]int64 // original IDs by name
	highest       int64
	root          map[string]any
	// violations describes the broken rules that a stored schema may have, because it was registered or
	// because an earlier release did not check them.
	violations map[string]bool
}

type column struct {
	typ      string // "" for a nested type
	optional bool   // the column or one of its parents is optional
	repeated bool   // the column is within a list or a map
}

// readColumns validates a schema. If renumber is set, the result has the IDs of a new table.
func readColumns(s item[schema], formatVersion int, renumber bool) (*columns, error) {
	c := &columns{
		formatVersion: formatVersion, renumber: renumber,
		byID: map[int64]column{}, newIDs: map[int64]int64{}, topLevel: map[string]int64{}, violations: map[string]bool{},
	}
	c.root, _ = tree(s.raw).(map[string]any)
	if c.root == nil || c.root["type"] != nil && c.root["type"] != "struct" {
		return nil, invalid("a schema of the type struct is required")
	}
	c.root["type"] = "struct"
	if _, err := c.visit(c.root, column{}, 0); err != nil {
		return nil, err
	}
	identifiers := slices.Clone(s.v.Identifiers)
	for i, id := range identifiers {
		switch x := c.byID[id]; {
		case x.typ == "":
			return nil, invalid("the identifier field %d is not a primitive column of the schema", id)
		case x.optional || x.repeated || x.typ == "float" || x.typ == "double" || x.typ == "variant":
			c.violations[fmt.Sprintf("the identifier field %d must be required, must not be a float, double or variant, "+
				"and can be nested only in required structs", id)] = true
		}
		identifiers[i] = c.newIDs[id]
	}
	if delete(c.root, "identifier-field-ids"); identifiers != nil {
		c.root["identifier-field-ids"] = identifiers
	}
	return c, nil
}

func (c *columns) schema() (s item[schema], err error) {
	err = Decode("schema", marshal(c.root), &s)
	return s, err
}

// child locates the members that describe a struct field, a list element, or a map key or value.
type child struct {
	in                map[string]any
	id, typ, required string
}

// visit validates a type, and returns its name if it is primitive. Like Iceberg's reference
// implementation, it numbers all children of a type before it descends.
func (c *columns) visit(typ any, parent column, depth int) (string, error) {
	if name, ok := typ.(string); ok {
		switch {
		case primitiveType.MatchString(name), version3Type.MatchString(name) && c.formatVersion >= 3:
			return name, nil
		case version3Type.MatchString(name):
			return "", invalid("the type %.80s is not supported until v3: set format-version to 3", name)
		}
		return "", invalid("unknown column type %.80q", name)
	}
	if depth > maxTypeDepth {
		return "", invalid("the schema is nested more than %d levels deep", maxTypeDepth)
	}
	nested, _ := typ.(map[string]any)
	children, err := c.children(nested)
	if err != nil {
		return "", err
	}
	ids := make([]int64, len(children))
	for i, x := range children {
		number, _ := x.in[x.id].(json.Number)
		id, err := number.Int64()
		if _, used := c.newIDs[id]; err != nil || used || id < 0 || id > maxColumnID {
			return "", invalid("each column needs a unique %q from 0 to %d", x.id, maxColumnID)
		}
		if _, ok := x.in[x.required].(bool); !ok && x.required != "" {
			return "", invalid("column %d has no %q", id, x.required)
		}
		if ids[i], c.newIDs[id] = id, id; c.renumber {
			c.newIDs[id], x.in[x.id] = c.highest+1, c.highest+1
		}
		c.highest = max(c.highest, c.newIDs[id])
	}
	for i, x := range children {
		own := column{optional: parent.optional || x.in[x.required] == false, repeated: parent.repeated || x.id != "id"}
		if own.typ, err = c.visit(x.in[x.typ], own, depth+1); err != nil {
			return "", err
		}
		if c.byID[ids[i]] = own; x.id == "id" {
			c.checkField(ids[i], own.typ, x.in)
		}
		if depth == 0 {
			c.topLevel[x.in["name"].(string)] = ids[i]
		}
	}
	return "", nil
}

// checkField records the violations of a struct's field.
func (c *columns) checkField(id int64, typ string, field map[string]any) {
	for _, name := range []string{"initial-default", "write-default"} {
		if value := field[name]; value != nil && !validDefault(typ, value) {
			c.violations[fmt.Sprintf("the %s of column %d is not a valid value of its type: %.80s", name, id, marshal(value))] = true
		}
	}
	if typ == "unknown" && field["required"] == true {
		c.violations[fmt.Sprintf("column %d has the type unknown, so it must be optional", id)] = true
	}
}

func (c *columns) children(nested map[string]any) (children []child, err error) {
	switch fields, isList := nested["fields"].([]any); {
	case nested["type"] == "list":
		return []child{{nested, "element-id", "element", "element-required"}}, nil
	case nested["type"] == "map":
		return []child{{nested, "key-id", "key", ""}, {nested, "value-id", "value", "value-required"}}, nil
	case nested["type"] == "struct" && isList:
		names := map[string]bool{}
		for _, f := range fields {
			field, _ := f.(map[string]any)
			name, ok := field["name"].(string)
			if !ok || names[name] {
				return nil, invalid("each field of a struct needs a unique name, but %.80q is missing or repeated", name)
			}
			if _, text := field["doc"].(string); !text && field["doc"] != nil {
				return nil, invalid("the doc of the field %.80q must be a string", name)
			}
			if field["initial-default"] != nil && c.formatVersion < 3 {
				return nil, invalid("the initial default of the field %.80q requires format version 3", name)
			}
			names[name] = true
			children = append(children, child{field, "id", "type", "required"})
		}
		return children, nil
	}
	return nil, invalid("a column type must be a primitive type, a struct with fields, a list or a map")
}

// sourceField is a field of a partition spec or of a sort order.
type sourceField struct {
	Source    int64   `json:"source-id"`
	Sources   []int64 `json:"source-ids"`
	Transform string  `json:"transform"`
	FieldID   int32   `json:"field-id"`
	Name      string  `json:"name"`
	Direction string  `json:"direction"`
	NullOrder string  `json:"null-order"`
}

func (f sourceField) source() int64 {
	if len(f.Sources) == 1 {
		return f.Sources[0]
	}
	return f.Source
}

func sameFields(a, b list[sourceField]) bool {
	return slices.EqualFunc(a, b, func(x, y item[sourceField]) bool {
		return x.v.source() == y.v.source() && x.v.Transform == y.v.Transform && x.v.Name == y.v.Name &&
			x.v.Direction == y.v.Direction && x.v.NullOrder == y.v.NullOrder
	})
}

type partitionSpec struct {
	ID     int32             `json:"spec-id"`
	Fields list[sourceField] `json:"fields"`
}

func (s partitionSpec) id() int64 { return int64(s.ID) }

type sortOrder struct {
	ID     int32             `json:"order-id"`
	Fields list[sourceField] `json:"fields"`
}

func (s sortOrder) id() int64 { return int64(s.ID) }

// transformSources lists the column types of the transforms that do not accept every primitive type.
var transformSources = map[string]string{
	"bucket":   "int long decimal date time timestamp timestamptz timestamp_ns timestamptz_ns string uuid fixed binary",
	"truncate": "int long decimal string binary",
	"year":     "date timestamp timestamptz timestamp_ns timestamptz_ns",
	"month":    "date timestamp timestamptz timestamp_ns timestamptz_ns",
	"day":      "date timestamp timestamptz timestamp_ns timestamptz_ns",
	"hour":     "timestamp timestamptz timestamp_ns timestamptz_ns",
}

// withoutParameters returns the name of a type or transform, such as bucket for bucket[16].
func withoutParameters(s string) string { return s[:strings.IndexAny(s+"(", "([")] }

// checkSources returns an error unless each field applies a known transform to a suitable column.
func (c *columns) checkSources(subject string, fields list[sourceField]) error {
	for _, f := range fields {
		typ, allowed := withoutParameters(c.byID[f.v.source()].typ), transformSources[withoutParameters(f.v.Transform)]
		switch {
		case !transformName.MatchString(f.v.Transform) || len(f.v.Sources) > 1:
			return invalid("the %s has the unknown transform %.80q", subject, f.v.Transform)
		case f.v.Transform == "void": // Its column may have been dropped.
		case typ == "":
			return invalid("the %s refers to column %d, which is not a primitive column of the current schema", subject, f.v.source())
		case !slices.Contains(strings.Fields(cmp.Or(allowed, typ)), typ):
			return invalid("the %s applies %s to a column of the type %s", subject, f.v.Transform, typ)
		}
	}
	return nil
}

// checkNewField applies the rules for a partition field or a sort field that a stored one may break.
func (c *columns) checkNewField(f sourceField, partitions bool) error {
	source, exists := c.byID[f.source()]
	typ := withoutParameters(source.typ)
	switch id, taken := c.topLevel[f.Name]; {
	case f.Transform == "identity" && (typ == "variant" || typ == "geometry" || typ == "geography"):
		return invalid("a table cannot be partitioned or sorted by a column of the type %s", typ)
	case !partitions:
	case source.repeated && f.Transform != "void":
		return invalid("the partition field %.80q has its source within a list or a map", f.Name)
	case taken && exists && id != f.source():
		return invalid("the partition field %.80q has the name of a column that is not its source", f.Name)
	}
	return nil
}

// renumbered returns fields with the new IDs of their source columns.
func (c *columns) renumbered(fields list[sourceField]) list[sourceField] {
	out := list[sourceField]{}
	for _, f := range fields {
		id := c.newIDs[f.v.source()]
		if len(f.v.Sources) == 1 {
			f = f.with("source-ids", []int64{id})
		}
		out = append(out, f.with("source-id", id))
	}
	return out
}
