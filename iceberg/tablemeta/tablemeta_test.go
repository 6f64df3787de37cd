package tablemeta

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

const (
	version1Table = `{"format-version":1,"location":"s3://b/t","last-updated-ms":1,"last-column-id":2,"future":{"n":9007199254740993},
		"schema":{"type":"struct","fields":[{"id":1,"name":"id","type":"long","required":true,"x-note":1.10},
			{"id":2,"name":"at","type":"date","required":false}]},
		"partition-spec":[{"name":"at_day","transform":"day","source-id":2}],"current-snapshot-id":9223372036854775807,
		"snapshots":[{"snapshot-id":9223372036854775807,"timestamp-ms":1,"manifests":["m"],"x-snapshot":true}]}`
	viewDefinition = `{"schema":{"type":"struct","fields":[]},"properties":{"version.history.num-entries":"2"},"view-version":{"version-id":1,
		"timestamp-ms":1,"schema-id":0,"summary":{},"default-namespace":[],"representations":[{"type":"sql","sql":"select 1","dialect":"trino"}]}}`
	appendUpdates = `{"action":"upgrade-format-version","format-version":3},{"action":"add-snapshot","snapshot":{"snapshot-id":9007199254740993,
		"parent-snapshot-id":9223372036854775807,"sequence-number":1,"timestamp-ms":2,"manifest-list":"l","summary":{"operation":"append"},
		"first-row-id":0,"added-rows":7}},{"action":"set-snapshot-ref","ref-name":"main","type":"branch","snapshot-id":9007199254740993}`
)

func apply(m Metadata, requirements, updates string) (Result, error) {
	c, err := ParseCommit([]byte(`{"requirements":[` + requirements + `],"updates":[` + updates + `]}`))
	if err != nil {
		return Result{}, err
	}
	return m.Apply(c, "s3://b/t/old.json", 1000)
}

func mustParse(t *testing.T, raw string) *Table {
	t.Helper()
	table, err := ParseTable([]byte(raw))
	if err != nil {
		t.Fatalf("%v: %s", err, raw)
	}
	return table
}

func wantParts(t *testing.T, m Metadata, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !bytes.Contains(m.Encode(), []byte(part)) {
			t.Errorf("%s is missing from %s", part, m.Encode())
		}
	}
}

func TestUpgradeKeepsUnknownFieldsAndLargeIDs(t *testing.T) {
	table := mustParse(t, version1Table)
	if _, err := apply(table, `{"type":"assert-ref-snapshot-id","ref":"main","snapshot-id":9223372036854775807}`, appendUpdates); err != nil {
		t.Fatal(err)
	}
	wantParts(t, mustParse(t, string(table.Encode())), `"future":{"n":9007199254740993}`, `"x-note":1.10`, `"x-snapshot":true`,
		`"current-snapshot-id":9007199254740993`, `"next-row-id":7`, `"last-partition-id":1000`, `"table-uuid"`, `"metadata-file":"s3://b/t/old.json"`)
}

func TestRejectedCommits(t *testing.T) {
	for _, requirement := range []string{
		`"assert-create"`, `"assert-table-uuid","uuid":"x"`, `"assert-ref-snapshot-id","ref":"main"`,
		`"assert-ref-snapshot-id","ref":"main","snapshot-id":9223372036854775806`, `"assert-ref-snapshot-id","ref":"b","snapshot-id":1`,
		`"assert-last-assigned-field-id","last-assigned-field-id":1`, `"assert-current-schema-id","current-schema-id":1`,
		`"assert-last-assigned-partition-id","last-assigned-partition-id":999`, `"assert-default-spec-id","default-spec-id":1`,
		`"assert-default-sort-order-id","default-sort-order-id":1`,
	} {
		if _, err := apply(mustParse(t, version1Table), `{"type":`+requirement+`}`, ""); !errs.Is(err, errs.Conflict) {
			t.Errorf("%s: %v, want a conflict", requirement, err)
		}
	}
	if _, err := apply(mustParse(t, version1Table), `{"type":"assert-magic"}`, ""); !errs.Is(err, errs.Invalid) {
		t.Errorf("unknown requirement: %v", err)
	}
	for _, update := range []string{
		`"magic"`, `"add-view-version"`, `"add-snapshot"`, `"upgrade-format-version","format-version":4`, `"set-current-schema","schema-id":-1`,
		`"remove-schemas","schema-ids":[0]`, `"set-snapshot-ref","ref-name":"b","type":"branch","snapshot-id":1`,
		`"set-properties","updates":{"a":1}`, `"add-spec","spec":{"fields":[{"name":"h","transform":"hour","source-id":2}]}`,
		`"add-schema","schema":{"fields":[{"id":1,"name":"v","type":"variant","required":false}]}`,
		`"add-schema","schema":{"fields":[]}},{"action":"set-current-schema","schema-id":-1`, // This drops the partition column.
	} {
		if _, err := apply(mustParse(t, version1Table), "", `{"action":`+update+`}`); !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v, want an invalid request", update, err)
		}
	}
}

func TestNewTableRenumbersColumns(t *testing.T) {
	var d Definition
	err := Decode("request", []byte(`{"schema":{"type":"struct","identifier-field-ids":[0],"fields":[
		{"id":7,"name":"tags","required":false,"type":{"type":"list","element-id":1,"element":"string","element-required":true}},
		{"id":0,"name":"id","type":"long","required":true}]},
		"partition-spec":{"fields":[{"name":"b","transform":"bucket[4]","source-id":0}]},
		"write-order":{"fields":[{"transform":"identity","source-id":0,"direction":"asc","null-order":"nulls-last"}]}}`), &d)
	if err != nil {
		t.Fatal(err)
	}
	table, err := NewTable(&d, 1)
	if err != nil {
		t.Fatal(err)
	}
	wantParts(t, table, `"element-id":3`, `"identifier-field-ids":[2]`, `"field-id":1000,"name":"b","source-id":2`, `"nulls-last","source-id":2`,
		`"last-column-id":3`, `"default-sort-order-id":1`, `"format-version":2`)
}

func TestViewVersions(t *testing.T) {
	var d Definition
	if err := Decode("request", []byte(viewDefinition), &d); err != nil {
		t.Fatal(err)
	}
	view, err := NewView(&d, 1)
	if err != nil {
		t.Fatal(err)
	}
	replace := func(old, text string) (Result, error) {
		return apply(view, "", `{"action":"add-view-version","view-version":`+strings.Replace(string(d.ViewVersion), old, text, 1)+
			`},{"action":"set-current-view-version","view-version-id":-1}`)
	}
	for i, query := range []string{"select 1", "select 2", "select 3"} {
		if result, err := replace("select 1", query); err != nil || result.Changed != (i > 0) {
			t.Fatalf("%s: %+v, %v", query, result, err)
		}
	}
	wantParts(t, view, `"current-version-id":3`, `"version-log":[{"version-id":2,`)
	if _, err := replace("trino", "spark"); !errs.Is(err, errs.Invalid) {
		t.Errorf("dropping a dialect: %v", err)
	}
}

// FuzzCommit checks that no input causes a panic, and that every accepted commit yields metadata that
// can be parsed again.
func FuzzCommit(f *testing.F) {
	f.Add(version1Table, appendUpdates)
	f.Add(version1Table, `{"action":"remove-snapshots","snapshot-ids":[9223372036854775807]},{"action":"add-spec","spec":{"fields":[]}}`)
	f.Add(viewDefinition, `{"action":"set-properties","updates":{"a":"b"}}`)
	f.Fuzz(func(t *testing.T, base, updates string) {
		check := func(m Metadata, err error, parse func([]byte) error) {
			if err != nil {
				return
			}
			if _, err := apply(m, "", updates); err == nil {
				if err := parse(m.Encode()); err != nil {
					t.Fatalf("%v: %s", err, m.Encode())
				}
			}
		}
		parseTable := func(raw []byte) error { _, err := ParseTable(raw); return err }
		parseView := func(raw []byte) error { _, err := ParseView(raw); return err }
		table, err := ParseTable([]byte(base))
		check(table, err, parseTable)
		view, err := ParseView([]byte(base))
		check(view, err, parseView)
		if d := new(Definition); Decode("request", []byte(base), d) == nil {
			table, err = NewTable(d, 1)
			check(table, err, parseTable)
			view, err = NewView(d, 1)
			check(view, err, parseView)
		}
	})
}
