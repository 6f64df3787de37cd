package iceberggo

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/table"
)

// randomCommit returns updates like those of a client, as JSON. Some of them are invalid.
func randomCommit(r *rand.Rand, m table.Metadata) string {
	snapshot := int64(404)
	if all := m.Snapshots(); len(all) > 0 {
		snapshot = all[r.IntN(len(all))].SnapshotID
	}
	pick := func(s ...string) string { return s[r.IntN(len(s))] }
	setRef := func(name, typ string, id int64) string {
		return fmt.Sprintf(`{"action":"set-snapshot-ref","ref-name":%q,"type":%q,"snapshot-id":%d%s}`, name, typ, id, pick("", `,"max-ref-age-ms":1000`))
	}
	switch r.IntN(16) {
	case 0, 1, 2, 3:
		id, more := r.Int64(), ""
		if current := m.CurrentSnapshot(); current != nil {
			more += fmt.Sprintf(`,"parent-snapshot-id":%d`, current.SnapshotID)
		}
		if m.Version() > 1 {
			more += fmt.Sprintf(`,"sequence-number":%d`, m.LastSequenceNumber()+1)
		}
		if m.Version() > 2 {
			more += fmt.Sprintf(`,"first-row-id":%d,"added-rows":%d`, m.NextRowID(), r.IntN(100))
		}
		return fmt.Sprintf(`{"action":"add-snapshot","snapshot":{"snapshot-id":%d,"timestamp-ms":%d,"manifest-list":"%s/m%[1]d.avro",`+
			`"summary":{"operation":"append"}%[4]s}},%s`, id, time.Now().UnixMilli(), m.Location(), more, setRef(pick("main", "main", "dev"), "branch", id))
	case 4:
		return pick(setRef("main", "branch", snapshot), setRef("tag", "tag", snapshot), setRef("dev", "branch", 404))
	case 5: // Unlike the reference implementation, iceberg-go cannot remove the current snapshot.
		if current := m.CurrentSnapshot(); current == nil || current.SnapshotID != snapshot {
			return fmt.Sprintf(`{"action":"remove-snapshots","snapshot-ids":[%d]}`, snapshot)
		}
	case 6: // Nor can it remove a reference that does not exist.
		for name := range m.Refs() {
			if name == "dev" {
				return `{"action":"remove-snapshot-ref","ref-name":"dev"}`
			}
		}
	case 7:
		id := max(m.LastColumnID()+r.IntN(2), 2)
		return fmt.Sprintf(`{"action":"add-schema","schema":{"type":"struct","schema-id":0,"fields":[{"id":1,"name":"id","type":"long","required":false},`+
			`{"id":%d,"name":"c%[1]d","type":%q,"required":false}]}},{"action":"set-current-schema","schema-id":-1}`,
			id, pick("int", "decimal(9, 2)", "timestamp_ns"))
	case 8:
		n, id := r.IntN(3), 1000
		if m.Version() > 1 {
			id += n
		}
		// The reference implementation and the server reuse an equal spec, but iceberg-go adds it again.
		if slices.ContainsFunc(m.PartitionSpecs(), func(s iceberg.PartitionSpec) bool { return s.NumFields() > 0 && s.Field(0).Name == fmt.Sprint("p", n) }) {
			break
		}
		return fmt.Sprintf(`{"action":"add-spec","spec":{"spec-id":0,"fields":[{"source-id":1,"field-id":%d,"name":"p%d","transform":%q}]}},`+
			`{"action":"set-default-spec","spec-id":-1}`, id, n, []string{"identity", "bucket[4]", "truncate[10]"}[n])
	case 9:
		return fmt.Sprintf(`{"action":"add-sort-order","sort-order":{"order-id":1,"fields":[{"source-id":1,"transform":"identity","direction":%q,`+
			`"null-order":%q}]}},{"action":"set-default-sort-order","sort-order-id":-1}`, pick("asc", "desc"), pick("nulls-first", "nulls-last"))
	case 10:
		return fmt.Sprintf(pick(`{"action":"set-current-schema","schema-id":%d}`, `{"action":"set-default-spec","spec-id":%d}`,
			`{"action":"set-default-sort-order","sort-order-id":%d}`), r.IntN(4))
	case 11:
		return fmt.Sprintf(pick(`{"action":"remove-schemas","schema-ids":[%d]}`, `{"action":"remove-partition-specs","spec-ids":[%d]}`), r.IntN(4))
	case 12:
		return fmt.Sprintf(pick(
			`{"action":"set-statistics","snapshot-id":%d,"statistics":{"snapshot-id":%[1]d,"statistics-path":"s","file-size-in-bytes":9,`+
				`"file-footer-size-in-bytes":1,"blob-metadata":[]}}`,
			`{"action":"set-partition-statistics","partition-statistics":{"snapshot-id":%d,"statistics-path":"p","file-size-in-bytes":9}}`,
			`{"action":"remove-statistics","snapshot-id":%d}`, `{"action":"remove-partition-statistics","snapshot-id":%d}`), snapshot)
	case 13:
		return fmt.Sprintf(`{"action":"upgrade-format-version","format-version":%d}`, m.Version()+r.IntN(3)-1)
	case 14:
		return `{"action":"remove-properties","removals":["a"]}`
	}
	return fmt.Sprintf(`{"action":"set-properties","updates":{%q:"%d"}}`, pick("a", "b"), r.IntN(3))
}

// normalize returns metadata by field, without the parts that depend on the time of the commit.
func normalize(t *testing.T, m table.Metadata) map[string]string {
	raw, err := json.Marshal(m)
	check(t, err)
	m, err = table.ParseMetadataBytes(raw) // The server's metadata has been through the parser too.
	check(t, err)
	raw, err = json.Marshal(m)
	check(t, err)
	var fields map[string]any
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	check(t, d.Decode(&fields))
	delete(fields, "last-updated-ms")
	delete(fields, "metadata-log") // iceberg-go also logs commits that change nothing.
	log, _ := fields["snapshot-log"].([]any)
	for _, entry := range log {
		delete(entry.(map[string]any), "timestamp-ms")
	}
	out := map[string]string{}
	for name, value := range fields {
		if text := fmt.Sprint(value); text != "[]" && text != "map[]" && value != nil {
			out[name] = text
		}
	}
	return out
}

func TestRandomUpdatesGiveTheSameMetadata(t *testing.T) {
	ctx, c := t.Context(), connect(t, "random")
	seed, _ := strconv.ParseUint(os.Getenv("SEED"), 10, 64)
	seed = cmp.Or(seed, rand.Uint64())
	t.Log("SEED", seed)
	r, accepted, rejected := rand.New(rand.NewPCG(seed, 0)), 0, 0
	for n := range 24 {
		name := table.Identifier{"random", strconv.Itoa(n)}
		created, err := c.CreateTable(ctx, name, newSchema(), catalog.WithProperties(iceberg.Properties{"format-version": strconv.Itoa(n%3 + 1)}))
		check(t, err)
		current := created.Metadata()
		for range 40 {
			commit := randomCommit(r, current)
			var local, remote table.Updates
			check(t, json.Unmarshal([]byte("["+commit+"]"), &local))
			check(t, json.Unmarshal([]byte("["+commit+"]"), &remote))
			want, wantErr := table.UpdateTableMetadata(current, local, "")
			got, _, err := c.CommitTable(ctx, name, nil, remote)
			if (err == nil) != (wantErr == nil) {
				t.Errorf("format version %d, %s\nserver: %v\niceberg-go: %v", current.Version(), commit, err, wantErr)
				break
			}
			if err != nil {
				rejected++
				continue
			}
			accepted++
			var differences []string
			a, b := normalize(t, got), normalize(t, want)
			for _, field := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))))) {
				if a[field] != b[field] {
					differences = append(differences, fmt.Sprintf("%s\n  server:     %s\n  iceberg-go: %s", field, a[field], b[field]))
				}
			}
			if current = got; differences != nil {
				t.Errorf("format version %d, %s\n%s", current.Version(), commit, strings.Join(differences, "\n"))
				break
			}
		}
	}
	t.Logf("%d commits were accepted and %d rejected", accepted, rejected)
}
