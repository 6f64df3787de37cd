package tablemeta

import (
	"cmp"
	"encoding/json"
	"strconv"

	"github.com/google/uuid"
)

const (
	defaultFormatVersion = 2
	maxFormatVersion     = 3
	mainBranch           = "main"
	noSnapshot           = -1
)

// Header holds the fields that tables and views have in common.
type Header struct {
	UUID       string
	Location   string
	Properties Properties

	formatVersion int
	schemas       list[schema]
	unknown       members
}

// Metadata is a Table or a View.
type Metadata interface {
	// Head returns the common fields.
	Head() *Header
	// Encode returns the content of the metadata file.
	Encode() []byte
	// Apply checks a commit's requirements and applies its updates. After an error, the metadata must
	// be discarded. The error is of kind Conflict if the commit is outdated, and otherwise Invalid.
	Apply(c *Commit, file string, nowMillis int64) (Result, error)
}

// Result describes the effect of a commit.
type Result struct {
	Changed bool
	Expired []string // the metadata files that were removed from the metadata log
}

// Head implements Metadata.
func (h *Header) Head() *Header { return h }

// Table is the metadata of a table.
type Table struct {
	Header
	lastSequence, lastUpdated, lastColumn, lastPartition, nextRow int64
	currentSchema, defaultSpec, defaultOrder, currentSnapshot     int64

	specs               list[partitionSpec]
	orders              list[sortOrder]
	snapshots           list[snapshot]
	refs                map[string]item[ref]
	snapshotLog         list[snapshotLogEntry]
	metadataLog         list[metadataLogEntry]
	statistics          list[statisticsFile]
	partitionStatistics list[statisticsFile]
	keys                list[encryptionKey]
}

type snapshot struct {
	ID           int64  `json:"snapshot-id"`
	Parent       *int64 `json:"parent-snapshot-id"`
	Sequence     int64  `json:"sequence-number"`
	Timestamp    int64  `json:"timestamp-ms"`
	ManifestList string `json:"manifest-list"`
	Schema       *int32 `json:"schema-id"`
	FirstRow     *int64 `json:"first-row-id"`
	AddedRows    *int64 `json:"added-rows"`
}

func (s snapshot) id() int64 { return s.ID }

type ref struct {
	Snapshot       int64  `json:"snapshot-id"`
	Type           string `json:"type"`
	MinSnapshots   *int32 `json:"min-snapshots-to-keep,omitempty"`
	MaxSnapshotAge *int64 `json:"max-snapshot-age-ms,omitempty"`
	MaxRefAge      *int64 `json:"max-ref-age-ms,omitempty"`
}

type snapshotLogEntry struct {
	Snapshot  int64 `json:"snapshot-id"`
	Timestamp int64 `json:"timestamp-ms"`
}

type metadataLogEntry struct {
	File      string `json:"metadata-file"`
	Timestamp int64  `json:"timestamp-ms"`
}

type statisticsFile struct {
	Snapshot   int64      `json:"snapshot-id"`
	Path       string     `json:"statistics-path"`
	Size       int64      `json:"file-size-in-bytes"`
	FooterSize int64      `json:"file-footer-size-in-bytes"`
	Blobs      []struct{} `json:"blob-metadata"`
}

func (s statisticsFile) id() int64 { return s.Snapshot }

type encryptionKey struct {
	ID       string `json:"key-id"`
	Metadata string `json:"encrypted-key-metadata"`
}

// fields returns pointers to the known fields, by name.
func (t *Table) fields() map[string]any {
	return map[string]any{
		"format-version": &t.formatVersion, "table-uuid": &t.UUID, "location": &t.Location, "properties": &t.Properties,
		"last-sequence-number": &t.lastSequence, "last-updated-ms": &t.lastUpdated, "last-column-id": &t.lastColumn,
		"schemas": &t.schemas, "current-schema-id": &t.currentSchema,
		"partition-specs": &t.specs, "default-spec-id": &t.defaultSpec, "last-partition-id": &t.lastPartition,
		"sort-orders": &t.orders, "default-sort-order-id": &t.defaultOrder,
		"snapshots": &t.snapshots, "current-snapshot-id": &t.currentSnapshot, "refs": &t.refs,
		"snapshot-log": &t.snapshotLog, "metadata-log": &t.metadataLog,
		"statistics": &t.statistics, "partition-statistics": &t.partitionStatistics,
		"next-row-id": &t.nextRow, "encryption-keys": &t.keys,
	}
}

// EmptyTable returns the base of a commit that creates a table. The commit may set any format version.
func EmptyTable() *Table {
	return &Table{
		Header:        Header{Properties: map[string]string{}},
		currentSchema: -1, currentSnapshot: noSnapshot, lastPartition: firstPartitionID - 1, refs: map[string]item[ref]{},
	}
}

// ParseTable parses a table's metadata file.
func ParseTable(raw []byte) (*Table, error) {
	t := EmptyTable()
	if err := Decode("table metadata", raw, &t.unknown); err != nil {
		return nil, err
	}
	var oldSchema item[schema]
	var oldSpec list[sourceField]
	fields := t.fields()
	fields["schema"], fields["partition-spec"] = &oldSchema, &oldSpec
	if err := cmp.Or(t.unknown.require("the table metadata", "format-version", "location", "last-column-id"), t.unknown.take(fields)); err != nil {
		return nil, err
	}
	if t.formatVersion < 1 || t.formatVersion > maxFormatVersion {
		return nil, invalid("table format version %d is not supported: use 1 to %d", t.formatVersion, maxFormatVersion)
	}
	if t.formatVersion == 1 {
		t.fillVersion1(oldSchema, oldSpec)
	}
	if _, ok := t.refs[mainBranch]; !ok && t.currentSnapshot != noSnapshot {
		t.refs[mainBranch] = newItem(ref{Snapshot: t.currentSnapshot, Type: "branch"})
	}
	return t, t.checkReferences()
}

// fillVersion1 derives the fields that are optional in format version 1.
func (t *Table) fillVersion1(oldSchema item[schema], oldSpec list[sourceField]) {
	if len(t.schemas) == 0 && oldSchema.raw != nil {
		t.schemas, t.currentSchema = list[schema]{oldSchema.with("schema-id", oldSchema.v.ID)}, oldSchema.v.id()
	}
	if len(t.specs) == 0 {
		fields := list[sourceField]{}
		for i, f := range oldSpec {
			fields = append(fields, f.with("field-id", cmp.Or(f.v.FieldID, int32(firstPartitionID+i))))
		}
		t.specs, t.defaultSpec = list[partitionSpec]{newItem(partitionSpec{Fields: fields})}, 0
	}
	for _, spec := range t.specs {
		for _, f := range spec.v.Fields {
			t.lastPartition = max(t.lastPartition, int64(f.v.FieldID))
		}
	}
	if len(t.orders) == 0 {
		t.orders, t.defaultOrder = list[sortOrder]{newItem(sortOrder{Fields: list[sourceField]{}})}, 0
	}
}

// checkReferences returns an error if the metadata refers to something that it does not contain.
func (t *Table) checkReferences() error {
	err := cmp.Or(
		selectID(t.schemas, "schema", t.currentSchema, nil, new(int64)),
		selectID(t.specs, "partition spec", t.defaultSpec, nil, new(int64)),
		selectID(t.orders, "sort order", t.defaultOrder, nil, new(int64)))
	if err != nil {
		return err
	}
	ids := t.snapshotIDs()
	for name, r := range t.refs {
		if !ids[r.v.Snapshot] || name == mainBranch && r.v.Snapshot != t.currentSnapshot {
			return invalid("the reference %.80q does not match the snapshots of the table", name)
		}
	}
	if _, err := uuid.Parse(t.UUID); err != nil && (t.UUID != "" || t.formatVersion > 1) {
		return invalid("the table has no valid UUID")
	}
	return nil
}

func (t *Table) snapshotIDs() map[int64]bool {
	ids := make(map[int64]bool, len(t.snapshots))
	for i := range t.snapshots {
		ids[t.snapshots[i].v.ID] = true
	}
	return ids
}

// Encode implements Metadata.
func (t *Table) Encode() []byte {
	fields := t.fields()
	if t.formatVersion == 1 {
		spec, _ := find(t.specs, t.defaultSpec)
		fields["schema"], _ = find(t.schemas, t.currentSchema)
		fields["partition-spec"] = spec.v.Fields
		delete(fields, "last-sequence-number")
	}
	if t.UUID == "" {
		delete(fields, "table-uuid")
	}
	if t.formatVersion < 3 {
		delete(fields, "next-row-id")
	} else if t.currentSnapshot == noSnapshot {
		delete(fields, "current-snapshot-id")
	}
	if len(t.keys) == 0 {
		delete(fields, "encryption-keys")
	}
	return t.unknown.encode(fields)
}

// EncodeReferenced is like Encode, but omits the snapshots that no branch or tag points to.
func (t *Table) EncodeReferenced() []byte {
	referenced, reduced := map[int64]bool{}, *t
	for _, r := range t.refs {
		referenced[r.v.Snapshot] = true
	}
	reduced.snapshots = nil
	for _, s := range t.snapshots {
		if referenced[s.v.ID] {
			reduced.snapshots = append(reduced.snapshots, s)
		}
	}
	return reduced.Encode()
}

// ManifestList returns the manifest list of the current snapshot, or "" if there is none.
func (t *Table) ManifestList() string {
	s, _ := find(t.snapshots, t.currentSnapshot)
	return s.v.ManifestList
}

// Definition is the body of a request that creates a table or a view.
type Definition struct {
	Name        string                              `json:"name"`
	Location    string                              `json:"location"`
	Stage       bool                                `json:"stage-create"`
	Properties  map[string]string                   `json:"properties"`
	Schema      *item[schema]                       `json:"schema"`
	Spec        *struct{ Fields list[sourceField] } `json:"partition-spec"`
	Order       *struct{ Fields list[sourceField] } `json:"write-order"`
	ViewVersion json.RawMessage                     `json:"view-version"`
}

// NewTable returns the first metadata of a table, without a location. It assigns new column IDs.
func NewTable(d *Definition, nowMillis int64) (*Table, error) {
	t := EmptyTable()
	version, err := strconv.Atoi(cmp.Or(d.Properties[formatProperty], strconv.Itoa(defaultFormatVersion)))
	switch {
	case err != nil:
		return nil, invalid("the property %s must be a number", formatProperty)
	case d.Schema == nil:
		return nil, invalid("the request has no schema")
	}
	c, err := readColumns(*d.Schema, version, true)
	if err := cmp.Or(err, t.Properties.initialize(d.Properties)); err != nil {
		return nil, err
	}
	var spec, order list[sourceField]
	if d.Spec != nil {
		for i, f := range d.Spec.Fields {
			spec = append(spec, f.with("field-id", firstPartitionID+i))
		}
	}
	if d.Order != nil {
		order = d.Order.Fields
	}
	if err := cmp.Or(c.checkSources("partition spec", spec), c.checkSources("sort order", order)); err != nil {
		return nil, err
	}
	type update = map[string]any
	commit, err := ParseCommit(marshal(update{"updates": []update{
		{"action": "upgrade-format-version", "format-version": version},
		{"action": "add-schema", "schema": c.root},
		{"action": "set-current-schema", "schema-id": lastAdded},
		{"action": "add-spec", "spec": partitionSpec{Fields: c.renumbered(spec)}},
		{"action": "set-default-spec", "spec-id": lastAdded},
		{"action": "add-sort-order", "sort-order": sortOrder{Fields: c.renumbered(order)}},
		{"action": "set-default-sort-order", "sort-order-id": lastAdded},
	}}))
	if err == nil {
		_, err = t.Apply(commit, "", nowMillis)
	}
	return t, err
}
