package declare

import (
	"encoding/binary"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

// example is the path of the sample state file in the documentation.
const example = "../docs/examples/state.yaml"

func read(t *testing.T, name string) []byte {
	t.Helper()
	raw, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func parsed(t *testing.T, file []byte) *State {
	t.Helper()
	s, err := Parse(file)
	if err != nil {
		t.Fatalf("%v\n%s", err, file)
	}
	return s
}

// without clears the line numbers in s and returns s.
func without(s *State) *State {
	clearLines(reflect.ValueOf(s))
	return s
}

func clearLines(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			clearLines(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			clearLines(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == "Line" {
				v.Field(i).SetInt(0)
			} else {
				clearLines(v.Field(i))
			}
		}
	}
}

func TestStateRoundTrips(t *testing.T) {
	s := parsed(t, read(t, example))
	file, err := s.Encode("two\nlines")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(string(file), "# two\n# lines\n") {
		t.Errorf("the comment is missing:\n%s", file)
	}
	if again := parsed(t, file); !reflect.DeepEqual(without(again), without(s)) {
		t.Errorf("a different state was parsed from\n%s", file)
	}
}

func TestSpecialCharactersRoundTrip(t *testing.T) {
	parts := []string{"a", " ", "\t", "\n", "\r", "\x7f", "\u0085", "\u2028", "\ufeff", "\U000e0067", "#", "<", `\`}
	var texts []string
	for _, first := range parts {
		texts = append(texts, first)
		for _, second := range parts {
			texts = append(texts, first+second, first+second+"\n", first+second+"one\ntwo")
		}
	}
	const template = `
roles: {%[1]q: {description: %[1]q}}
buckets:
  logs:
    lifecycle: [{ID: old, Status: Enabled, Filter: {Prefix: %[1]q}, Expiration: {Days: 7}}]
    logging: {LoggingEnabled: {TargetBucket: logs, TargetPrefix: %[1]q}}
`
	for _, text := range texts {
		want := without(parsed(t, fmt.Appendf(nil, template, text)))
		file, err := want.Encode(text)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Parse(file); err != nil || !reflect.DeepEqual(without(got), want) {
			t.Errorf("%q was not read back from the file %q: error %v", text, file, err)
		}
	}
}

func TestWindowsEncodingsAreParsed(t *testing.T) {
	file := string(read(t, example))
	want := without(parsed(t, []byte(file)))
	wide := func(order binary.AppendByteOrder) []byte {
		b := order.AppendUint16(nil, 0xFEFF)
		for _, u := range utf16.Encode([]rune(strings.ReplaceAll(file, "\n", "\r\n"))) {
			b = order.AppendUint16(b, u)
		}
		return b
	}
	for name, raw := range map[string][]byte{
		"with a byte-order mark": []byte("\ufeff" + file),
		"with CRLF":              []byte(strings.ReplaceAll(file, "\n", "\r\n")),
		"as UTF-16":              wide(binary.LittleEndian),
		"as UTF-16, big endian":  wide(binary.BigEndian),
	} {
		if s, err := Parse(raw); err != nil || !reflect.DeepEqual(without(s), want) {
			t.Errorf("%s: a different state was parsed (%v)", name, err)
		}
	}
}

func TestErrorsIncludeLineNumbers(t *testing.T) {
	for _, c := range []struct{ name, file, want string }{
		{"an unknown field", "users:\n  ann:\n    polices: [x]\n", `line 3: user ann has an unknown field "polices"; valid fields are boundary, disabled, groups, inline, keys, path, policies, rate-limit, tags`},
		{"an unknown section", "usres: {}\n", `line 1: the file has an unknown field "usres"`},
		{"a duplicate field", "users:\n  ann:\n  ann:\n", "line 3: users contains ann twice"},
		{"a secret", "users:\n  ann:\n    keys:\n      AKIA1: hunter2hunter2\n", "line 4: access key AKIA1: secrets must not be written in this file; use env:NAME"},
		{"a key without a secret", "users:\n  ann:\n    keys:\n      AKIA1:\n", "line 4: access key AKIA1 has no secret"},
		{"a list where there are names", "users: [ann]\n", "line 1: users must be a mapping"},
		{"a Deny of an unknown action", "policies:\n  p:\n    document:\n      Version: 2012-10-17\n      Statement: [{Effect: Deny, Action: 's3:GetObjekt', Resource: '*'}]\n", "line 4: policy p: "},
		{"a policy that is a word", "policies:\n  p: {document: readonly}\n", "line 2: policy p must be a policy in YAML or JSON"},
		{"a policy without a document", "policies:\n  p: {path: /x/}\n", "line 2: policy p has no document"},
		{"invalid lifecycle rules", "buckets:\n  b:\n    lifecycle: [{Status: Enabled}]\n", "line 3: bucket b: lifecycle: each rule needs an ID"},
		{"a value outside the allowed set", "buckets:\n  b: {versioning: maybe}\n", `line 2: bucket b: versioning must be one of enabled, suspended, not "maybe"`},
		{"a password that is too short", "password-policy:\n  min-length: 3\n", "line 2: password-policy: min-length must be a number from 6 to 128"},
		{"an alias with capitals", "accounts:\n  a:\n    alias: Research\n", "line 3: alias must be the word none, or 3 to 63"},
		{"a merge", "users:\n  ann: &a {path: /x/}\n  bob:\n    <<: *a\n", "line 4: merge keys (<<) are not supported"},
		{"two documents", "users:\n---\nusers:\n", "line 2: the file must contain only one YAML document"},
		{"no YAML", "users: [\n", "invalid YAML: line "},
		{"two things", "a: 1\nb: 2\n", "\nline 2: "},
	} {
		_, err := Parse([]byte(c.file))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
		if err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the secret is in the error", c.name)
		}
	}
}

func TestRecursiveAliasesAreRejected(t *testing.T) {
	var file strings.Builder
	file.WriteString("policies:\n  p:\n    document:\n      a: &a0 [x, x]\n")
	for i := range 28 { // The file expands to 2²⁹ scalars.
		fmt.Fprintf(&file, "      b%d: &a%d [*a%d, *a%d]\n", i, i+1, i, i)
	}
	if _, err := Parse([]byte(file.String())); err == nil || !strings.Contains(err.Error(), "the file expands to too many YAML nodes") {
		t.Errorf("a file with exponential alias expansion returned %v, want the node limit", err)
	}
	if _, err := Parse([]byte("policies: {p: {document: &d {Statement: *d}}}")); err == nil {
		t.Error("a policy that contains itself was accepted")
	}
}

func TestScalarsOfPoliciesAreStrings(t *testing.T) {
	s := parsed(t, []byte(`
policies:
  a: {document: {Version: 2012-10-17, Statement: {Effect: Allow, Action: 's3:*', Resource: '*', Condition: {Bool: {'aws:SecureTransport': true}, NumericLessThan: {'s3:max-keys': 010}}}}}
  b: {document: '{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*","Condition":{"Bool":{"aws:SecureTransport":true},"NumericLessThan":{"s3:max-keys":10}}}}'}
`))
	want := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*","Condition":{"Bool":{"aws:SecureTransport":"true"},"NumericLessThan":{"s3:max-keys":"10"}}}}`
	if got := s.Operator.Policies[1].Document.Text; got != want {
		t.Errorf("the policy in JSON was parsed as the unexpected text %s", got)
	}
	if got := s.Operator.Policies[0].Document.Text; got != strings.Replace(want, `"10"`, `"010"`, 1) {
		t.Errorf("the policy in YAML was parsed as the unexpected text %s", got)
	}
}

func FuzzParse(f *testing.F) {
	if raw, err := os.ReadFile(example); err == nil {
		f.Add(raw)
	}
	for _, s := range []string{"", "users:\n  ann:\n", "a: &a [*a]\n",
		"users: &u {ann: {tags: {a: b}}}\naccounts: {x: {users: *u}}\n",
		"\ufeffbuckets: {b: {acl: public-read, cors: [{max-age: 1}], lifecycle: [{ID: a, Status: Enabled, " +
			"Filter: {}, Expiration: {Date: 2027-01-31}}]}}\r\n"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		s, err := Parse(file)
		if err != nil {
			return
		}
		again, err := s.Encode("")
		if err != nil {
			t.Fatal(err)
		}
		if read, err := Parse(again); err != nil || !reflect.DeepEqual(without(read), without(s)) {
			t.Fatalf("%q was written as %q, and read as another state (%v)", file, again, err)
		}
	})
}

func TestFieldWithoutValueIsNeverARemoval(t *testing.T) {
	for _, c := range []struct{ file, want, rest string }{
		{"users:\n  ann:\n    policies:\n      # - AdministratorAccess\n", "line 3: user ann: policies has no value; write []", "users: {ann: {}}"},
		{"users: {ann: {boundary: , path: /a/}}", "boundary has no value; write the word none", "users: {ann: {path: /a/}}"},
		{"users:\n", "users has no value; write []", "{}"},
		{"users: {ann: {keys: {KEY: {secret: 'env:A', inactive: }}}}", "inactive has no value", "users: {ann: {keys: []}}"},
		{"public-access-block: {block-public-acls: , block-public-policy: true}", "block-public-acls has no value", "{}"},
		{"password-policy: {symbols: ~}", "symbols has no value", "{}"},
		{"buckets: {b: {notifications: {QueueConfigurations: }}}", "QueueConfigurations has no value", "buckets: {b: {}}"},
		{"buckets: {b: {website: {IndexDocument: {Suffix: i}, RoutingRules: }}}", "RoutingRules has no value", "buckets: {b: {}}"},
		{"buckets: {b: {cors: [{origins: [a], expose: }]}}", "expose has no value", "buckets: {b: {}}"},
		{"buckets: {b: {lifecycle: [{ID: a, Status: Enabled, Filter: {Prefix: }, Expiration: {Days: 1}}]}}", "Prefix has no value", "buckets: {b: {}}"},
	} {
		if _, err := Parse([]byte(c.file)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Parse(%q) = %v, want %q", c.file, err, c.want)
		}
		s, blanks, err := ParseSkippingBlanks([]byte(c.file))
		if err != nil || blanks == nil || !strings.Contains(blanks.Error(), c.want) {
			t.Errorf("ParseSkippingBlanks(%q) = %v, %v, want the blank %q", c.file, blanks, err, c.want)
		} else if !reflect.DeepEqual(without(s), without(parsed(t, []byte(c.rest)))) {
			t.Errorf("ParseSkippingBlanks(%q) = %+v, want the state of %q", c.file, s, c.rest)
		}
	}
}

func TestAnUndoWindowCanHaveAUnit(t *testing.T) {
	want := without(parsed(t, []byte("buckets: {backups: {undo-window: 30}}")))
	if got := without(parsed(t, []byte("buckets: {backups: {undo-window: 30d}}"))); !reflect.DeepEqual(got, want) {
		t.Errorf("30d was parsed as %+v, want %+v", got, want)
	}
	if _, err := Parse([]byte("buckets: {backups: {undo-window: 30h}}")); err == nil {
		t.Error("a window in hours was accepted")
	}
}
