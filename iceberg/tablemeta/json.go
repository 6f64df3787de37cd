// Package tablemeta parses Iceberg table and view metadata, checks the requirements of a commit, and
// applies its updates. It performs no I/O.
//
// Fields that the package does not know are preserved, and numbers never pass through floating point.
//
// Sources: Apache Iceberg's table specification, view specification and REST OpenAPI specification.
package tablemeta

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
)

// invalid returns an error of kind Invalid: the request can never succeed.
func invalid(format string, args ...any) error {
	return errs.E("iceberg", errs.Invalid, fmt.Sprintf(format, args...))
}

// conflict returns an error of kind Conflict: the request is based on outdated metadata.
func conflict(format string, args ...any) error {
	return errs.E("iceberg", errs.Conflict, fmt.Sprintf(format, args...))
}

// Decode parses JSON into v. Its error names the subject and is of kind Invalid.
func Decode(subject string, raw []byte, v any) error {
	return explainDecoding(subject, json.Unmarshal(raw, v))
}

func explainDecoding(subject string, err error) error {
	if err == nil || errs.Is(err, errs.Invalid) {
		return err
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return invalid("invalid %s: unexpected %.40s", strings.TrimSpace(subject+" "+wrong.Field), wrong.Value)
	}
	return invalid("invalid %s: %v", subject, err)
}

// marshal encodes a value that consists of decoded JSON, which cannot fail.
func marshal(v any) json.RawMessage {
	raw, _ := json.Marshal(v)
	return raw
}

// members is a JSON object whose values have not been parsed.
type members map[string]json.RawMessage

// has reports whether a member is present and not null.
func (m members) has(name string) bool { return m[name] != nil && string(m[name]) != "null" }

// require returns an error unless all the named members are present.
func (m members) require(subject string, names ...string) error {
	for _, name := range names {
		if !m.has(name) {
			return invalid("%s has no %q", subject, name)
		}
	}
	return nil
}

// take decodes the members that have a target, and removes them from m.
func (m members) take(targets map[string]any) error {
	for name, target := range targets {
		if m.has(name) {
			if err := Decode(name, m[name], target); err != nil {
				return err
			}
		}
		delete(m, name)
	}
	return nil
}

// encode returns the object that consists of m and values, with sorted names.
func (m members) encode(values map[string]any) []byte {
	for name, raw := range m {
		if _, known := values[name]; !known {
			values[name] = raw
		}
	}
	out := []byte{'{'}
	for i, name := range slices.Sorted(maps.Keys(values)) {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(append(out, marshal(name)...), ':')
		if l, ok := values[name].(interface{ appendTo([]byte) []byte }); ok {
			out = l.appendTo(out)
		} else {
			out = append(out, marshal(values[name])...)
		}
	}
	return append(out, '}')
}

// item is an immutable JSON object with its known fields. It encodes to its original text.
type item[T any] struct {
	v   T
	raw json.RawMessage
}

func newItem[T any](v T) item[T] { return item[T]{v, marshal(v)} }

// UnmarshalJSON implements json.Unmarshaler.
func (x *item[T]) UnmarshalJSON(raw []byte) error {
	if raw[0] != '{' {
		return invalid("expected a JSON object, not %.40s", raw)
	}
	x.raw = bytes.Clone(raw)
	return json.Unmarshal(raw, &x.v)
}

// MarshalJSON implements json.Marshaler.
func (x item[T]) MarshalJSON() ([]byte, error) { return x.raw, nil }

func (x item[T]) members() (m members) {
	_ = json.Unmarshal(x.raw, &m) // The text has been parsed before.
	return m
}

// with returns a copy in which one member has a new value of the right type.
func (x item[T]) with(name string, value any) (out item[T]) {
	m := x.members()
	m[name] = marshal(value)
	_ = out.UnmarshalJSON(marshal(m))
	return out
}

// list is a JSON array of objects.
type list[T any] []item[T]

// UnmarshalJSON implements json.Unmarshaler. It allocates the list only once.
func (l *list[T]) UnmarshalJSON(raw []byte) error {
	var text array
	if err := text.UnmarshalJSON(raw); err != nil || text == nil {
		return err
	}
	n := 0
	for element := range jsonscan.Elements(text) {
		if n++; element[0] != '{' {
			return invalid("expected a JSON object, not %.40s", element)
		}
	}
	*l = make(list[T], 0, n)
	for element := range jsonscan.Elements(text) {
		*l = append(*l, item[T]{})
		if err := (*l)[len(*l)-1].UnmarshalJSON(element); err != nil {
			return err
		}
	}
	return nil
}

// appendTo encodes the list without scanning its items again, as encoding/json would.
func (l list[T]) appendTo(out []byte) []byte {
	out = append(out, '[')
	for i := range l {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, l[i].raw...)
	}
	return append(out, ']')
}

func (l list[T]) without(remove func(T) bool) list[T] {
	return slices.DeleteFunc(l, func(x item[T]) bool { return remove(x.v) })
}

// identified is an object that has an ID within its list.
type identified interface{ id() int64 }

func find[T identified](l list[T], id int64) (item[T], bool) {
	for i := range l {
		if l[i].v.id() == id {
			return l[i], true
		}
	}
	return item[T]{}, false
}

func removeIDs[T identified](l list[T], ids ...int64) list[T] {
	ids = slices.Sorted(slices.Values(ids))
	return l.without(func(v T) bool {
		_, found := slices.BinarySearch(ids, v.id())
		return found
	})
}

// addUnique returns the ID of the item in l that is the same as x. If there is none, it appends x
// with the next free ID, which is at least first.
func addUnique[T identified](l *list[T], x item[T], idName string, first int64, same func(a, b T) bool) int64 {
	for _, old := range *l {
		if same(old.v, x.v) {
			return old.v.id()
		}
		first = max(first, old.v.id()+1)
	}
	*l = append(*l, x.with(idName, first))
	return first
}

// lastAdded is the ID by which an update refers to the item that its commit added last.
const lastAdded = -1

// resolveID returns the ID that an update refers to. added is nil if the commit has added no item.
func resolveID(id int64, added *int64) int64 {
	if id == lastAdded && added != nil {
		return *added
	}
	return id
}

// selectID sets *current to the ID of an existing item.
func selectID[T identified](l list[T], noun string, id int64, added, current *int64) error {
	id = resolveID(id, added)
	if _, ok := find(l, id); !ok {
		return invalid("there is no %s with the ID %d", noun, id)
	}
	*current = id
	return nil
}

// tree decodes valid JSON into maps, slices and json.Numbers.
func tree(raw []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	_ = d.Decode(&v) // Missing text decodes as nil.
	return v
}
