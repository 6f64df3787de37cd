package integration

import (
	"encoding/json"
	"encoding/xml"
	"errors"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// queryLikeCLI sends one of imageQuestions with the AWS SDK, and returns the result in the aws CLI's
// JSON format. Starting the CLI would cost about a second of CPU time.
func queryLikeCLI(t *testing.T, s *server, command string) string {
	t.Helper()
	words := strings.Fields(command)
	operation, parameters := camelCase(words[1]), words[2:]
	for p := range slices.Chunk(parameters, 2) {
		p[0] = camelCase(p[0])
	}
	var result any
	if words[0] == "iam" {
		var response iamElement
		if err := xml.Unmarshal([]byte(s.queryAs(rootCredentials, http.StatusOK, "iam:"+operation, parameters...)), &response); err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		result = response.value(t).(map[string]any)[operation+"Result"]
	} else {
		method := reflect.ValueOf(s.s3()).MethodByName(operation)
		in := reflect.New(method.Type().In(1).Elem())
		for p := range slices.Chunk(parameters, 2) {
			in.Elem().FieldByName(p[0]).Set(reflect.ValueOf(&p[1]))
		}
		out := method.Call([]reflect.Value{reflect.ValueOf(t.Context()), in})
		if !out[1].IsNil() {
			t.Fatalf("%s: %v", command, out[1])
		}
		result = presentFields(out[0])
	}
	text, err := json.Marshal(result)
	if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return string(text)
}

// camelCase converts a CLI name such as --user-name to the API's name, UserName.
func camelCase(name string) (converted string) {
	for word := range strings.SplitSeq(strings.TrimLeft(name, "-"), "-") {
		converted += strings.ToUpper(word[:1]) + word[1:]
	}
	return converted
}

// presentFields converts an SDK result to JSON values, without the fields that the response omitted.
func presentFields(v reflect.Value) any {
	v = reflect.Indirect(v)
	if at, ok := v.Interface().(time.Time); ok {
		return at.Format("2006-01-02T15:04:05.000Z07:00")
	}
	switch v.Kind() {
	case reflect.Struct:
		fields := map[string]any{}
		for f, value := range v.Fields() {
			if f.IsExported() && f.Name != "ResultMetadata" && !value.IsZero() {
				fields[f.Name] = presentFields(value)
			}
		}
		return fields
	case reflect.Slice:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = presentFields(v.Index(i))
		}
		return items
	}
	return v.Interface()
}

// iamElement is an element of an IAM response that contains no lists.
type iamElement struct {
	XMLName  xml.Name
	Text     string       `xml:",chardata"`
	Children []iamElement `xml:",any"`
}

// value converts e to JSON values. Like the CLI, it decodes policy documents.
func (e iamElement) value(t *testing.T) (v any) {
	switch name := e.XMLName.Local; {
	case strings.HasSuffix(name, "PolicyDocument"):
		text, err := url.PathUnescape(e.Text)
		if err := errors.Join(err, json.Unmarshal([]byte(text), &v)); err != nil {
			t.Fatalf("%s is %q: %v", name, e.Text, err)
		}
		return v
	case name == "MaxSessionDuration":
		return json.Number(e.Text)
	case len(e.Children) == 0 && e.Text != "":
		return e.Text
	}
	fields := map[string]any{}
	for _, child := range e.Children {
		fields[child.XMLName.Local] = child.value(t)
	}
	return fields
}
