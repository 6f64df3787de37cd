package awsquery_test

import (
	"encoding/xml"
	"fmt"
	"math/rand/v2"
	"net/url"
	"reflect"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/awsquery/stsapi"
)

// This file implements the client side: it encodes requests and decodes responses as an SDK does,
// and generates random values for both.

var services = []*awsquery.Service{iamapi.Service, stsapi.Service}

// tags parses a field's struct tags.
func tags(f reflect.StructField) (wire, limit string, required bool) {
	wire = f.Tag.Get("wire")
	if wire == "" {
		wire = f.Name
	}
	limit, _, required = strings.Cut(f.Tag.Get("aws"), ",")
	return wire, limit, required
}

// form encodes a request as a URL-encoded form.
func form(s *awsquery.Service, operation string, request any) string {
	values := url.Values{"Action": {operation}, "Version": {s.Version}}
	addForm(values, "", reflect.ValueOf(request).Elem())
	return values.Encode()
}

func addForm(values url.Values, name string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			addForm(values, name, v.Elem())
		}
	case reflect.Struct:
		if name != "" {
			name += "."
			if v.IsZero() {
				// The decoder treats a struct as present if any parameter starts with the struct's
				// prefix.
				values.Set(name+"Unknown", "")
			}
		}
		for i := range v.NumField() {
			wire, _, _ := tags(v.Type().Field(i))
			addForm(values, name+wire, v.Field(i))
		}
	case reflect.Slice:
		if !v.IsNil() && v.Len() == 0 {
			values.Set(name, "")
		}
		for i := range v.Len() {
			addForm(values, fmt.Sprintf("%s.member.%d", name, i+1), v.Index(i))
		}
	default:
		values.Set(name, fmt.Sprint(v.Interface()))
	}
}

type element struct {
	XMLName xml.Name
	Text    string    `xml:",chardata"`
	Below   []element `xml:",any"`
}

func (e element) find(name string) *element {
	for i := range e.Below {
		if e.Below[i].XMLName.Local == name {
			return &e.Below[i]
		}
	}
	return nil
}

// readResult decodes an operation's result from an XML response.
func readResult(t *testing.T, s *awsquery.Service, operation string, body []byte) any {
	t.Helper()
	var root element
	if err := xml.Unmarshal(body, &root); err != nil {
		t.Fatalf("%v\n%s", err, body)
	}
	if want := (xml.Name{Space: s.Namespace, Local: operation + "Response"}); root.XMLName != want {
		t.Fatalf("the root element of the response is %v, want %v", root.XMLName, want)
	}
	if id := root.find("ResponseMetadata").find("RequestId").Text; id != "some-id" {
		t.Fatalf("RequestId is %q, want some-id", id)
	}
	v := reflect.New(s.Operations[operation].Result)
	read(t, v.Elem(), root.find(operation+"Result"), "")
	return v.Interface()
}

func read(t *testing.T, v reflect.Value, e *element, limit string) {
	if e == nil {
		return
	}
	var err error
	switch p := v.Addr().Interface().(type) {
	case *time.Time:
		*p, err = time.Parse(time.RFC3339, e.Text)
	case *string:
		*p = e.Text
		if limit == "policyDocumentType" {
			*p, err = url.PathUnescape(e.Text)
		}
	case *int:
		*p, err = strconv.Atoi(e.Text)
	case *bool:
		*p, err = strconv.ParseBool(e.Text)
	default:
		switch v.Kind() {
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
			read(t, v.Elem(), e, limit)
		case reflect.Struct:
			for i := range v.NumField() {
				wire, limit, _ := tags(v.Type().Field(i))
				read(t, v.Field(i), e.find(wire), limit)
			}
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), len(e.Below), len(e.Below)))
			for i := range e.Below {
				read(t, v.Index(i), &e.Below[i], "")
			}
		case reflect.Map:
			v.Set(reflect.MakeMap(v.Type()))
			for _, entry := range e.Below {
				value := reflect.New(v.Type().Elem()).Elem()
				read(t, value, entry.find("value"), "")
				v.SetMapIndex(reflect.ValueOf(entry.find("key").Text), value)
			}
		}
	}
	if err != nil {
		t.Fatalf("%s: %v", e.XMLName.Local, err)
	}
}

// random generates values within a service's limits.
type random struct {
	*rand.Rand
	limits map[string]awsquery.Limit
}

func (r random) fill(v reflect.Value, limit string, required bool) {
	l := r.limits[limit]
	switch v.Interface().(type) {
	case time.Time:
		v.Set(reflect.ValueOf(time.Unix(r.Int64N(4e9), 0).UTC()))
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		if r.IntN(2) == 0 {
			v.Set(reflect.New(v.Type().Elem()))
			r.fill(v.Elem(), limit, true)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			_, limit, required := tags(v.Type().Field(i))
			r.fill(v.Field(i), limit, required)
		}
	case reflect.Slice:
		if !required && r.IntN(3) == 0 {
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		for range l.Min + r.IntN(4) {
			member := reflect.New(v.Type().Elem()).Elem()
			r.fill(member, l.Element, true)
			v.Set(reflect.Append(v, member))
		}
	case reflect.Map:
		if r.IntN(3) > 0 {
			v.Set(reflect.MakeMap(v.Type()))
			for range r.IntN(4) {
				value := reflect.New(v.Type().Elem()).Elem()
				r.fill(value, "", true)
				v.SetMapIndex(reflect.ValueOf(r.text(awsquery.Limit{})), value)
			}
		}
	case reflect.String:
		v.SetString(r.text(l))
	case reflect.Int:
		most := l.Max
		if most == 0 {
			most = 1 << 30
		}
		v.SetInt(int64(l.Min + r.IntN(most-l.Min+1)))
	case reflect.Bool:
		v.SetBool(r.IntN(2) == 0)
	default:
		panic(v.Type())
	}
}

var javaEscape = regexp.MustCompile(`\\u(....)`)

func (r random) text(l awsquery.Limit) string {
	if l.Enum != nil {
		return l.Enum[r.IntN(len(l.Enum))]
	}
	pattern := l.Pattern
	if l.Expression != "" {
		pattern = l.Expression
	}
	if pattern == "" {
		pattern = `[ -~<>&\t\n\r\x{A0}-\x{D7FF}\x{10000}-\x{10FFFF}]*`
	}
	parsed, err := syntax.Parse(javaEscape.ReplaceAllString(pattern, `\x{$1}`), syntax.Perl)
	if err != nil {
		panic(err)
	}
	for range 1000 {
		var b strings.Builder
		r.match(&b, parsed, l.Min)
		if n := utf8.RuneCountInString(b.String()); n >= l.Min && (l.Max == 0 || n <= l.Max) {
			return b.String()
		}
	}
	panic("nothing found for " + pattern)
}

// match writes a random string that matches e to b. Each repetition has at least least elements.
func (r random) match(b *strings.Builder, e *syntax.Regexp, least int) {
	switch e.Op {
	case syntax.OpLiteral:
		b.WriteString(string(e.Rune))
	case syntax.OpCharClass:
		i := 2 * r.IntN(len(e.Rune)/2)
		b.WriteRune(e.Rune[i] + r.Int32N(e.Rune[i+1]-e.Rune[i]+1))
	case syntax.OpPlus, syntax.OpStar:
		if e.Op == syntax.OpStar && least == 0 && r.IntN(4) == 0 {
			return
		}
		for range max(least, 1) + r.IntN(5) {
			r.match(b, e.Sub[0], 0)
		}
	case syntax.OpAlternate:
		r.match(b, e.Sub[r.IntN(len(e.Sub))], least)
	case syntax.OpConcat, syntax.OpCapture:
		for _, sub := range e.Sub {
			r.match(b, sub, least)
		}
	case syntax.OpQuest:
		if r.IntN(2) == 0 {
			r.match(b, e.Sub[0], least)
		}
	case syntax.OpEmptyMatch:
	default:
		panic(e.Op)
	}
}
