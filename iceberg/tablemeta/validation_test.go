package tablemeta

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func newTable(members string) (*Table, error) {
	var d Definition
	if err := Decode("request", []byte(`{"properties":{"format-version":"3"},`+members+`}`), &d); err != nil {
		return nil, err
	}
	return NewTable(&d, 1)
}

// oneColumn returns a schema member with the column a. more are further members of the schema.
func oneColumn(typ string, required bool, more string) string {
	return fmt.Sprintf(`"schema":{"fields":[{"id":1,"name":"a","required":%v,"type":%s}]%s}`, required, typ, more)
}

func TestDefaultValues(t *testing.T) {
	for typ, values := range map[string][2]string{ // valid and invalid ones
		`"boolean"`: {`true`, `"true" 1`}, `"int"`: {`-2147483648 null`, `2147483648 1.0 "1"`}, `"long"`: {`9223372036854775807`, `9223372036854775808`},
		`"double"`: {`1.0 1e3`, `1 "1.0"`}, `"decimal(9, 2)"`: {`"14.20" "-.50" "2E-2"`, `"14.2" 14.20 "x"`}, `"string"`: {`""`, `1`},
		`"uuid"`: {`"f79c3e09-677c-4bbd-a479-3f349cb785e7"`, `"f79c3e09677c4bbda4793f349cb785e7"`}, `"fixed[2]"`: {`"00fF"`, `"00"`},
		`"binary"`: {`""`, `"0" 0`}, `"date"`: {`"2017-11-16"`, `"2017-13-16" 17486`}, `"time"`: {`"22:31:08.123456" "22:31"`, `"25:00:00"`},
		`"timestamp"`:      {`"2017-11-16T22:31:08"`, `"2017-11-16T22:31:08+00:00"`},
		`"timestamptz_ns"`: {`"2017-11-16T22:31:08.123456789+00:00"`, `"2017-11-16T22:31:08+01:00" "2017-11-16T22:31:08"`},
		`"variant"`:        {`null`, `"x"`}, `{"type":"struct","fields":[]}`: {`null`, `{}`},
	} {
		for i, list := range values {
			for _, value := range strings.Fields(list) {
				for _, name := range []string{"initial-default", "write-default"} {
					if _, err := newTable(oneColumn(typ+`,"`+name+`":`+value, false, "")); errs.Is(err, errs.Invalid) != (i == 1) {
						t.Errorf("the %s %s for %s: %v", name, value, typ, err)
					}
				}
			}
		}
	}
}

const (
	listType   = `{"type":"list","element-id":2,"element":"int","element-required":true}`
	mapType    = `{"type":"map","key-id":2,"key":"int","value-id":3,"value":"int","value-required":true}`
	structType = `{"type":"struct","fields":[{"id":2,"name":"b","type":"int","required":true}]}`
)

func TestIdentifierFieldsAndPartitionSources(t *testing.T) {
	const first, second = `,"identifier-field-ids":[1]`, `,"identifier-field-ids":[2]`
	partition := func(source int, name string) string {
		return fmt.Sprintf(`,"partition-spec":{"fields":[{"source-id":%d,"name":%q,"transform":"identity"}]}`, source, name)
	}
	for definition, valid := range map[string]bool{
		oneColumn(`"int"`, true, first): true, oneColumn(`"int"`, false, first): false, oneColumn(`"float"`, true, first): false,
		oneColumn(structType, true, second): true, oneColumn(structType, false, second): false,
		oneColumn(listType, true, second): false, oneColumn(mapType, true, second): false, oneColumn(`"unknown"`, true, ""): false,
		oneColumn(structType, false, "") + partition(2, "p"): true, oneColumn(structType, false, "") + partition(2, "a"): false,
		oneColumn(listType, true, "") + partition(2, "p"): false, oneColumn(mapType, true, "") + partition(3, "p"): false,
		oneColumn(`"int"`, true, "") + partition(1, "a"): true, oneColumn(`"variant"`, true, "") + partition(1, "a"): false,
	} {
		if _, err := newTable(definition); errs.Is(err, errs.Invalid) == valid {
			t.Errorf("%s: %v", definition, err)
		}
	}
}

func snapshotAt(id, millis int) string {
	return fmt.Sprintf(`{"action":"add-snapshot","snapshot":{"snapshot-id":%d,"timestamp-ms":%d,"manifest-list":"l"}},`+
		`{"action":"set-snapshot-ref","ref-name":"main","type":"branch","snapshot-id":%[1]d}`, id, millis)
}

func TestCurrentSnapshotCannotBeInTheFuture(t *testing.T) {
	table := mustParse(t, version1Table)
	for id, millis := range []int{61_000, 61_001} { // The first commit must not move the limit.
		if _, err := apply(table, "", snapshotAt(id, millis)); errs.Is(err, errs.Invalid) != (id == 1) {
			t.Errorf("a snapshot at %d ms: %v", millis, err)
		}
	}
}

func TestTableWithViolationsStaysWritable(t *testing.T) {
	schema := func(more string) string {
		return `{"type":"struct","identifier-field-ids":[3],"fields":[{"id":1,"name":"a","required":true,"type":` + listType + `},` +
			`{"id":3,"name":"c","type":"int","required":false,"write-default":"x"}` + more + `]}`
	}
	const partition = `{"source-id":2,"name":"p","transform":"identity"}`
	old := `{"format-version":1,"location":"l","last-column-id":3,"last-updated-ms":9000000,"schema":` + schema("") +
		`,"partition-spec":[` + partition + `],"properties":{"write.metadata.compression-codec":"zstd"}}`
	addColumn := func(more string) string {
		return `{"action":"add-schema","schema":` + schema(`,{"id":4,"name":"d","type":"int","required":false`+more+`}`) +
			`},{"action":"set-current-schema","schema-id":-1}`
	}
	addField := func(source int) string {
		return fmt.Sprintf(`{"action":"add-spec","spec":{"fields":[%s,{"source-id":%d,"name":"q","transform":"bucket[2]"}]}},`+
			`{"action":"set-default-spec","spec-id":-1}`, partition, source)
	}
	for update, valid := range map[string]bool{
		snapshotAt(1, 1000): true, addColumn(""): true, addColumn(`,"write-default":"x"`): false, addField(3): true, addField(2): false,
		`{"action":"set-properties","updates":{"write.metadata.compression-codec":"zstd"}}`: true,
		`{"action":"set-properties","updates":{"commit.retry.num-retries":"-1"}}`:           false,
	} {
		if _, err := apply(mustParse(t, old), "", update); (err == nil) != valid {
			t.Errorf("%s: %v", update, err)
		}
	}
}

// The reference implementation needs only the schema before the spec and the sort order.
func TestCreateAcceptsUpdatesInAnyOrder(t *testing.T) {
	seed := rand.Uint64()
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	for range 50 {
		updates := []string{
			`{"action":"add-spec","spec":{"fields":[{"source-id":1,"name":"a","transform":"identity"}]}}`,
			`{"action":"add-sort-order","sort-order":{"fields":[{"source-id":1,"transform":"identity","direction":"asc","null-order":"nulls-last"}]}}`,
			`{"action":"set-current-schema","schema-id":0}`, `{"action":"set-default-spec","spec-id":0}`,
			`{"action":"set-default-sort-order","sort-order-id":1}`, `{"action":"upgrade-format-version","format-version":3}`,
		}
		random.Shuffle(len(updates), func(i, j int) { updates[i], updates[j] = updates[j], updates[i] })
		first := slices.IndexFunc(updates, func(u string) bool { return strings.Contains(u, `"add-`) })
		updates = slices.Insert(updates, random.IntN(first+1), `{"action":"add-schema",`+oneColumn(`"timestamp_ns"`, true, "")+`}`)
		c, err := ParseCommit([]byte(`{"updates":[` + strings.Join(updates, ",") + `]}`))
		if err == nil {
			_, err = EmptyTable().Apply(c, "", 1)
		}
		if err != nil {
			t.Fatalf("%s: %v", updates, err)
		}
	}
}

func TestRemovalsDoNotCountAsUpdates(t *testing.T) {
	statistics := func(id int) string {
		const file = `{"snapshot-id":%d,"statistics-path":"s","file-size-in-bytes":1,"file-footer-size-in-bytes":1,"blob-metadata":[]}`
		return fmt.Sprintf(`{"action":"set-statistics","statistics":`+file+`},{"action":"set-partition-statistics","partition-statistics":`+file+`}`, id, id)
	}
	table := mustParse(t, version1Table)
	updates := []string{snapshotAt(1, 1), statistics(1), snapshotAt(2, 1), statistics(2)}
	for id := range maxUpdates / 2 {
		updates = append(updates, fmt.Sprintf(`{"action":"remove-statistics","snapshot-id":%d},{"action":"remove-snapshots","snapshot-ids":[%d]},`+
			`{"action":"remove-partition-statistics","snapshot-id":%[1]d}`, id+2, -id+1))
	}
	// This removal must not move before the update that precedes it.
	updates = append(updates, statistics(3), `{"action":"remove-statistics","snapshot-id":3}`)
	if _, err := apply(table, "", strings.Join(updates, ",")); err != nil {
		t.Fatal(err)
	}
	if len(table.snapshots) != 2 || len(table.statistics) != 0 || len(table.partitionStatistics) != 1 {
		t.Errorf("want two snapshots and one file of partition statistics: %s", table.Encode())
	}
	for _, update := range []string{`{"action":"remove-statistics"}`, `{"action":"remove-snapshots","snapshot-ids":["1"]}`, strings.Repeat(`{},`, maxUpdates) + `{}`} {
		if _, err := apply(table, "", update); !errs.Is(err, errs.Invalid) {
			t.Errorf("%.80s: %v", update, err)
		}
	}
}
