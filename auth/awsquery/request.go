package awsquery

import (
	"maps"
	"net/url"
	"reflect"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/internal/jsonscan"
)

const (
	// MaxForm is the maximum length in bytes of a form that Decode accepts.
	MaxForm = 1 << 20

	maxParameters = 10000
	// maxJSONElements limits the policies of a request together.
	maxJSONElements = 16384
)

// Decode parses a form (the body of a POST or the query of a GET) and returns the operation's name
// and a pointer to its request. The error is always an *Error. If a parameter is repeated, the
// first value is used.
func (s *Service) Decode(form string) (operation string, request any, err error) {
	if len(form) > MaxForm {
		return "", nil, RequestEntityTooLarge.Errorf("The request is longer than %d bytes.", MaxForm)
	}
	if strings.Count(form, "&") >= maxParameters {
		return "", nil, MalformedQueryString.Errorf("The request has more than %d parameters.", maxParameters)
	}
	values, parseErr := url.ParseQuery(form)
	if parseErr != nil {
		return "", nil, MalformedQueryString.Errorf("The query string contains a syntax error.")
	}

	if countJSONElements(values) > maxJSONElements {
		return "", nil, ValidationError.Errorf("The policies of the request have more than %d JSON elements.", maxJSONElements)
	}

	if !values.Has("Action") { // AWS redirects such requests to the product page.
		return "", nil, MissingAction.Errorf("The request is missing an action.")
	}
	operation, version := values.Get("Action"), values.Get("Version")
	if !values.Has("Version") {
		version = "NO_VERSION_SPECIFIED"
	}
	op, ok := s.Operations[operation]
	if !ok || version != s.Version {
		return "", nil, InvalidAction.Errorf("Could not find operation %s for version %s", operation, version)
	}

	v := reflect.New(op.Request)
	d := decoder{service: s, values: values, names: slices.Sorted(maps.Keys(values))}
	d.structure(v.Elem(), "", "")
	if err := d.err(); err != nil {
		return "", nil, err
	}
	return operation, v.Interface(), nil
}

func countJSONElements(values url.Values) (total int) {
	for _, list := range values {
		elements, _ := jsonscan.Count(list[0])
		total += elements
	}
	return total
}

// decoder fills a request from form parameters and records their errors. For example,
// Tags.member.1.Key=team sets the field Key of the first member of the list Tags.
type decoder struct {
	service   *Service
	values    url.Values
	names     []string // sorted keys of values
	malformed error    // error for the first value of the wrong type
	broken    []string // violated limits
}

// namesWithPrefix returns the parameter names that start with prefix.
func (d *decoder) namesWithPrefix(prefix string) []string {
	from, _ := slices.BinarySearch(d.names, prefix)
	names := d.names[from:]
	return names[:sort.Search(len(names), func(i int) bool { return !strings.HasPrefix(names[i], prefix) })]
}

// has reports whether the form contains a value, valid or not, for a member of type t with the
// given name. An empty list is sent as "Tags=".
func (d *decoder) has(name string, t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer:
		return d.has(name, t.Elem())
	case reflect.Struct:
		return len(d.namesWithPrefix(name+".")) > 0
	case reflect.Slice:
		return d.values.Has(name) || len(d.namesWithPrefix(name+".")) > 0
	}
	return d.values.Has(name)
}

// structure fills the fields of v from the parameters whose names start with prefix. The at
// argument is the same prefix as written in error messages, such as "tags.1.member." for
// "Tags.member.1.".
func (d *decoder) structure(v reflect.Value, prefix, at string) {
	for _, f := range fields(v) {
		at := at + strings.ToLower(f.wire[:1]) + f.wire[1:]
		if d.has(prefix+f.wire, f.Type()) {
			d.value(f.Value, prefix+f.wire, at, f.limit)
		} else if f.required {
			d.reject(at, "null ", "not be null")
		}
	}
}

func (d *decoder) value(v reflect.Value, name, at, limit string) {
	text := d.values.Get(name)
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		d.value(v.Elem(), name, at, limit)
		return
	case reflect.Struct:
		d.structure(v, name+".", at+".")
		return
	case reflect.Slice:
		if text != "" {
			d.rejectType(at, "a list with numbered members")
			return
		}
		d.list(v, name+".", at, limit)
	case reflect.String:
		v.SetString(text)
	case reflect.Int:
		i, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			d.rejectType(at, "an integer")
			return
		}
		v.SetInt(i)
	case reflect.Bool:
		if text != "true" && text != "false" {
			d.rejectType(at, "a boolean")
			return
		}
		v.SetBool(text == "true")
	default:
		panic("awsquery: unsupported type in a request: " + v.Type().String())
	}
	d.check(v, at, limit)
}

// list fills v with the list's members in numeric order; the numbers may have gaps. Any other
// parameter with the list's prefix is rejected. If it were ignored, a client that mistakenly sends
// PolicyArns.1.arn would get a session without the restrictions that it asked for.
func (d *decoder) list(v reflect.Value, prefix, at, limit string) {
	var numbers []int
	for _, name := range d.namesWithPrefix(prefix) {
		member, ok := strings.CutPrefix(name[len(prefix):], "member.")
		number, _, _ := strings.Cut(member, ".")
		i, err := strconv.Atoi(number)
		if !ok || err != nil || i < 1 || strconv.Itoa(i) != number {
			d.rejectType(at, "a list with numbered members")
			return
		}
		numbers = append(numbers, i)
	}
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)

	v.Set(reflect.MakeSlice(v.Type(), len(numbers), len(numbers)))
	if most := d.service.Limits[limit].Max; most > 0 && len(numbers) > most {
		return // The check method will report that the list is too long.
	}
	for i, number := range numbers {
		name := prefix + "member." + strconv.Itoa(number)
		if !d.has(name, v.Type().Elem()) {
			d.rejectType(at, "a list with members of the expected type")
			return
		}
		d.value(v.Index(i), name, at+"."+strconv.Itoa(i+1)+".member", "")
	}
}
