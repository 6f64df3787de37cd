package tablemeta

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/ostraka/ostraka/internal/errs"
)

// maxClockSkewMillis is how far the entries of a log may be out of order. Clients refuse to load a
// table that exceeds it.
const maxClockSkewMillis = 60_000

// tableChange is the state of a commit that is being applied to a table.
type tableChange struct {
	*Table
	now                                int64 // the time of the commit, which is never before that of the last one
	latest                             int64 // the latest time of a snapshot that may become current
	addedSchema, addedSpec, addedOrder *int64
	added                              map[int64]bool // the snapshots that the commit has added
	pruneLog                           bool
	redefined                          bool // whether the current schema, spec or sort order may have changed
}

// CheckRepeated reports whether a commit is the repetition of one that succeeded: it adds snapshots,
// and the table has all of them, in the branches and tags that the commit sets. If the table has only a
// part of that, the error is of kind Unknown, because the commit's files may be in use.
func (t *Table) CheckRepeated(c *Commit) (repeated bool, err error) {
	complete, refs := true, map[string]int64{}
	for _, u := range c.Updates {
		switch u.v.Action {
		case "add-snapshot":
			if s := u.v.NewSnapshot; s != nil {
				old, ok := find(t.snapshots, s.v.ID)
				ok = ok && old.v.ManifestList == s.v.ManifestList && old.v.Timestamp == s.v.Timestamp
				repeated, complete = repeated || ok, complete && ok
			}
		case "set-snapshot-ref":
			refs[u.v.RefName] = u.v.Snapshot
		case "remove-snapshot-ref":
			delete(refs, u.v.RefName)
		}
	}
	if !repeated {
		return false, nil
	}
	if err := c.validate(tableRequirements, tableUpdates); err != nil {
		return false, err
	}
	parents := make(map[int64]*int64, len(t.snapshots))
	for _, s := range t.snapshots {
		parents[s.v.ID] = s.v.Parent
	}
	for name, id := range refs {
		r, ok := t.refs[name]
		at := &r.v.Snapshot
		for steps := len(parents); steps > 0 && at != nil && *at != id; steps-- { // Parents may form a cycle.
			at = parents[*at]
		}
		complete = complete && ok && at != nil && *at == id
	}
	if !complete {
		return false, errs.E("iceberg", errs.Unknown,
			"the table has a snapshot that the commit adds, but not all of the commit's changes: keep its files, and check the table")
	}
	return true, nil
}

// Apply implements Metadata. file is the location of the current metadata, or "" for a new table.
func (t *Table) Apply(c *Commit, file string, nowMillis int64) (Result, error) {
	if err := c.validate(tableRequirements, tableUpdates); err != nil {
		return Result{}, err
	}
	for _, r := range c.Requirements {
		if err := t.check(&r.v, file != ""); err != nil {
			return Result{}, err
		}
	}
	var before []byte
	if file == "" {
		// The first schema is current even before an update selects it. DuckDB relies on that.
		t.formatVersion, t.currentSchema = defaultFormatVersion, 0
		if i := slices.IndexFunc(c.Updates, func(u item[update]) bool { return u.v.Action == "upgrade-format-version" }); i >= 0 {
			t.formatVersion = min(c.Updates[i].v.FormatVersion, maxFormatVersion)
		}
	} else if !slices.ContainsFunc(c.Updates, func(u item[update]) bool { return u.v.Action == "add-snapshot" }) {
		before = t.Encode()
	}
	x := tableChange{Table: t, now: max(nowMillis, t.lastUpdated), latest: max(nowMillis+maxClockSkewMillis, t.lastUpdated), added: map[int64]bool{}}
	for i := range c.Updates {
		if err := x.apply(&c.Updates[i].v); err != nil {
			return Result{}, err
		}
	}
	if err := x.finish(file == ""); err != nil || before != nil && bytes.Equal(before, t.Encode()) {
		return Result{}, err
	}
	result := Result{Changed: true}
	if file != "" {
		t.metadataLog = append(t.metadataLog, newItem(metadataLogEntry{file, t.lastUpdated}))
		excess := max(len(t.metadataLog)-t.Properties.positive("write.metadata.previous-versions-max", 100), 0)
		for _, e := range t.metadataLog[:excess] {
			result.Expired = append(result.Expired, e.v.File)
		}
		t.metadataLog = t.metadataLog[excess:]
	}
	t.lastUpdated = x.now
	return result, nil
}

// check evaluates a requirement. Iceberg's compatibility kit matches the start of each message.
func (t *Table) check(r *requirement, exists bool) error {
	equal := func(subject string, want, is int64) error {
		if want != is {
			return conflict("Requirement failed: %s changed: expected %d, found %d", subject, want, is)
		}
		return nil
	}
	switch r.Type {
	case "assert-create":
		if exists {
			return conflict("Requirement failed: table already exists")
		}
	case "assert-table-uuid":
		if !strings.EqualFold(r.UUID, t.UUID) {
			return conflict("Requirement failed: UUID does not match: expected %.80s, found %s", r.UUID, t.UUID)
		}
	case "assert-ref-snapshot-id":
		switch is, ok := t.refs[r.Ref]; {
		case ok && r.Snapshot == nil:
			return conflict("Requirement failed: %s %.80s was created concurrently", is.v.Type, r.Ref)
		case ok:
			return equal(is.v.Type+" "+r.Ref+" has", *r.Snapshot, is.v.Snapshot)
		case r.Snapshot != nil:
			return conflict("Requirement failed: branch or tag %.80s is missing", r.Ref)
		}
	case "assert-last-assigned-field-id":
		return equal("last assigned field id", r.LastColumn, t.lastColumn)
	case "assert-current-schema-id":
		return equal("current schema", r.Schema, t.currentSchema)
	case "assert-last-assigned-partition-id":
		return equal("last assigned partition id", *cmp.Or(r.LastPartition, new(int64(firstPartitionID-1))), t.lastPartition)
	case "assert-default-spec-id":
		return equal("default partition spec", r.Spec, t.defaultSpec)
	case "assert-default-sort-order-id":
		return equal("default sort order", r.Order, t.defaultOrder)
	}
	return nil
}

func (x *tableChange) apply(u *update) error {
	switch u.Action {
	case "add-schema":
		id, highest, err := x.addSchema(*u.Schema, x.formatVersion, x.currentSchema)
		x.addedSchema, x.lastColumn = &id, max(x.lastColumn, highest, int64(u.LastColumn))
		return err
	case "set-current-schema":
		// Here and below, finish checks that the ID exists, because a later update may add it.
		x.redefined, x.currentSchema = true, resolveID(u.SchemaID, x.addedSchema)
	case "remove-schemas":
		if slices.Contains(u.SchemaIDs, x.currentSchema) {
			return invalid("the current schema cannot be removed")
		}
		x.schemas = removeIDs(x.schemas, u.SchemaIDs...)
	case "add-spec":
		return x.addSpec(*u.Spec)
	case "set-default-spec":
		x.redefined, x.defaultSpec = true, resolveID(u.SpecID, x.addedSpec)
	case "remove-partition-specs":
		if slices.Contains(u.SpecIDs, x.defaultSpec) {
			return invalid("the default partition spec cannot be removed")
		}
		x.specs = removeIDs(x.specs, u.SpecIDs...)
	case "add-sort-order":
		return x.addOrder(*u.Order)
	case "set-default-sort-order":
		x.redefined, x.defaultOrder = true, resolveID(u.OrderID, x.addedOrder)
	case "add-snapshot":
		return x.addSnapshot(*u.NewSnapshot)
	case "remove-snapshots":
		x.removeSnapshots(u.SnapshotIDs)
	case "set-snapshot-ref":
		return x.setRef(u.RefName, u.ref)
	case "remove-snapshot-ref":
		x.removeRef(u.RefName)
	case "set-statistics":
		return setStatistics(&x.statistics, *u.Statistics, "file-footer-size-in-bytes", "blob-metadata")
	case "remove-statistics":
		x.statistics = removeIDs(x.statistics, u.SnapshotIDs...)
	case "set-partition-statistics":
		return setStatistics(&x.partitionStatistics, *u.PartitionStatistics)
	case "remove-partition-statistics":
		x.partitionStatistics = removeIDs(x.partitionStatistics, u.SnapshotIDs...)
	case "add-encryption-key":
		if x.formatVersion < 3 {
			return invalid("encryption keys require format version 3")
		}
		if !slices.ContainsFunc(x.keys, func(k item[encryptionKey]) bool { return k.v.ID == u.Key.v.ID }) {
			x.keys = append(x.keys, *u.Key)
		}
		return u.Key.members().require("the encryption key", "key-id", "encrypted-key-metadata")
	case "remove-encryption-key":
		x.keys = x.keys.without(func(k encryptionKey) bool { return k.ID == u.KeyID })
	}
	return x.update(u, maxFormatVersion)
}

// currentColumns returns the columns of the current schema.
func (x *tableChange) currentColumns() (*columns, error) {
	s, ok := find(x.schemas, x.currentSchema)
	if !ok {
		return nil, invalid("there is no schema with the ID %d", x.currentSchema)
	}
	return readColumns(s, maxFormatVersion, false)
}

// checkAdded validates the fields of a new partition spec or sort order against the current schema.
// inherited are the fields of the default one.
func (x *tableChange) checkAdded(subject string, fields, inherited list[sourceField]) error {
	if len(fields) == 0 {
		return nil
	}
	c, err := x.currentColumns()
	if err != nil {
		return err
	}
	for i, f := range fields {
		err := c.checkNewField(f.v, subject == "partition spec")
		if err != nil && !slices.ContainsFunc(inherited, func(old item[sourceField]) bool { return sameFields(fields[i:i+1], list[sourceField]{old}) }) {
			return err
		}
	}
	return c.checkSources(subject, fields)
}

func (x *tableChange) addSpec(spec item[partitionSpec]) error {
	base, _ := find(x.specs, x.defaultSpec)
	if err := x.checkAdded("partition spec", spec.v.Fields, base.v.Fields); err != nil {
		return err
	}
	fields, last := list[sourceField]{}, x.lastPartition
	names, ids := map[string]bool{"": true}, map[int32]bool{}
	for i, f := range spec.v.Fields {
		switch {
		case f.v.FieldID != 0:
		case x.formatVersion == 1:
			f = f.with("field-id", firstPartitionID+i)
		default:
			f = f.with("field-id", x.partitionFieldID(f.v, last+1))
		}
		if names[f.v.Name] || ids[f.v.FieldID] || f.v.FieldID <= 0 {
			return invalid("each partition field needs a unique name and ID")
		}
		if x.formatVersion == 1 && int(f.v.FieldID) != firstPartitionID+i {
			return invalid("format version 1 requires sequential partition field IDs, starting at %d", firstPartitionID)
		}
		names[f.v.Name], ids[f.v.FieldID] = true, true
		fields, last = append(fields, f), max(last, int64(f.v.FieldID))
	}
	n := len(x.specs)
	x.addedSpec = new(addUnique(&x.specs, spec.with("fields", fields), "spec-id", 0, func(a, b partitionSpec) bool { return sameFields(a.Fields, b.Fields) }))
	if len(x.specs) > n {
		x.lastPartition = last
	}
	return nil
}

// partitionFieldID returns the ID of an equivalent field in an earlier spec, or else next.
func (x *tableChange) partitionFieldID(f sourceField, next int64) int64 {
	for _, spec := range x.specs {
		for _, old := range spec.v.Fields {
			if old.v.source() == f.source() && old.v.Transform == f.Transform {
				return int64(old.v.FieldID)
			}
		}
	}
	return next
}

func (x *tableChange) addOrder(order item[sortOrder]) error {
	for _, f := range order.v.Fields {
		if f.v.Direction != "asc" && f.v.Direction != "desc" || f.v.NullOrder != "nulls-first" && f.v.NullOrder != "nulls-last" {
			return invalid("a sort field needs the direction asc or desc, and the null order nulls-first or nulls-last")
		}
	}
	if len(order.v.Fields) > 0 {
		base, _ := find(x.orders, x.defaultOrder)
		x.addedOrder = new(addUnique(&x.orders, order, "order-id", 1, func(a, b sortOrder) bool { return sameFields(a.Fields, b.Fields) }))
		return x.checkAdded("sort order", order.v.Fields, base.v.Fields)
	}
	x.addedOrder = new(int64(0)) // This ID is reserved for the unsorted order.
	if _, ok := find(x.orders, 0); !ok {
		x.orders = append(x.orders, newItem(sortOrder{Fields: list[sourceField]{}}))
	}
	return nil
}

func (x *tableChange) addSnapshot(added item[snapshot]) error {
	s, m := added.v, added.members()
	var summary map[string]string
	if err := cmp.Or(m.require("the snapshot", "snapshot-id", "timestamp-ms", "manifest-list"), m.take(map[string]any{"summary": &summary})); err != nil {
		return err
	}
	switch _, exists := find(x.snapshots, s.ID); {
	case exists || s.ID == noSnapshot:
		return invalid("the snapshot ID %d is already in use", s.ID)
	case (summary != nil || x.formatVersion > 1) && !slices.Contains([]string{"append", "replace", "overwrite", "delete"}, summary["operation"]):
		return invalid("the snapshot's summary needs the operation append, replace, overwrite or delete")
	case s.Timestamp > x.now+maxFutureMillis || s.Timestamp < 0:
		return invalid("the snapshot's timestamp is negative or more than a day in the future: check the client's clock")
	case s.Sequence < 0 || x.formatVersion == 1 && s.Sequence != 0:
		return invalid("the sequence number %d is not valid in format version %d", s.Sequence, x.formatVersion)
	case x.formatVersion > 1 && s.Sequence <= x.lastSequence && s.Parent != nil:
		return conflict("the snapshot's sequence number %d is not above the table's last sequence number %d", s.Sequence, x.lastSequence)
	case x.formatVersion < 3:
	case s.FirstRow == nil || s.AddedRows == nil || *s.AddedRows < 0 || *s.FirstRow > math.MaxInt64-*s.AddedRows:
		return invalid("a snapshot of format version 3 needs a valid first-row-id and added-rows")
	case *s.FirstRow < x.nextRow:
		return conflict("the snapshot's first-row-id %d is below the table's next-row-id %d", *s.FirstRow, x.nextRow)
	default:
		x.nextRow = *s.FirstRow + *s.AddedRows
	}
	x.snapshots, x.added[s.ID], x.lastSequence = append(x.snapshots, added), true, max(x.lastSequence, s.Sequence)
	return nil
}

const maxFutureMillis = 24 * 60 * 60 * 1000

func (x *tableChange) removeSnapshots(removed []int64) {
	x.snapshots, x.pruneLog = removeIDs(x.snapshots, removed...), true
	x.statistics, x.partitionStatistics = removeIDs(x.statistics, removed...), removeIDs(x.partitionStatistics, removed...)
	ids := x.snapshotIDs()
	maps.DeleteFunc(x.refs, func(_ string, r item[ref]) bool { return !ids[r.v.Snapshot] })
	if !ids[x.currentSnapshot] {
		x.currentSnapshot = noSnapshot
	}
}

func (x *tableChange) setRef(name string, r ref) error {
	s, exists := find(x.snapshots, r.Snapshot)
	switch {
	case !exists:
		return invalid("there is no snapshot with the ID %d", r.Snapshot)
	case name == "" || r.Type != "branch" && (r.Type != "tag" || name == mainBranch):
		return invalid("a reference needs a name and the type branch or tag, and main must be a branch")
	case r.Type == "tag" && (r.MinSnapshots != nil || r.MaxSnapshotAge != nil):
		return invalid("a tag cannot have min-snapshots-to-keep or max-snapshot-age-ms")
	case r.MinSnapshots != nil && *r.MinSnapshots <= 0, r.MaxSnapshotAge != nil && *r.MaxSnapshotAge <= 0, r.MaxRefAge != nil && *r.MaxRefAge <= 0:
		return invalid("the retention settings of a reference must be positive")
	case bytes.Equal(marshal(x.refs[name].v), marshal(r)):
		return nil
	}
	if x.refs[name] = newItem(r); name != mainBranch {
		return nil
	}
	at := x.now
	if x.added[r.Snapshot] {
		at = s.v.Timestamp
	}
	if at > x.latest { // Until that time, clients with a correct clock could not commit.
		return invalid("the snapshot's timestamp is more than a minute in the future: check the client's clock")
	}
	if n := len(x.snapshotLog); n > 0 && at < x.snapshotLog[n-1].v.Timestamp-maxClockSkewMillis {
		at = x.snapshotLog[n-1].v.Timestamp
	}
	x.currentSnapshot, x.now = r.Snapshot, max(x.now, at)
	x.snapshotLog = append(x.snapshotLog, newItem(snapshotLogEntry{r.Snapshot, at}))
	return nil
}

func (x *tableChange) removeRef(name string) {
	if delete(x.refs, name); name == mainBranch {
		x.currentSnapshot = noSnapshot
	}
}

func setStatistics(files *list[statisticsFile], f item[statisticsFile], required ...string) error {
	if i := slices.IndexFunc(*files, func(old item[statisticsFile]) bool { return old.v.Snapshot == f.v.Snapshot }); i >= 0 {
		(*files)[i] = f
	} else {
		*files = append(*files, f)
	}
	return f.members().require("the statistics file", append(required, "snapshot-id", "statistics-path", "file-size-in-bytes")...)
}

// finish completes and validates the metadata after the last update.
func (x *tableChange) finish(created bool) error {
	if created && len(x.specs) == 0 {
		x.specs = append(x.specs, newItem(partitionSpec{Fields: list[sourceField]{}}))
	}
	if created && len(x.orders) == 0 {
		x.orders = append(x.orders, newItem(sortOrder{Fields: list[sourceField]{}}))
	}
	if x.UUID == "" && (created || x.formatVersion > 1) {
		x.UUID = uuid.NewString()
	}
	// The log omits snapshots that were current only within this commit. It must not have gaps, which
	// would mislead time travel queries, so it starts after the last snapshot that was removed.
	x.snapshotLog = x.snapshotLog.without(func(e snapshotLogEntry) bool { return x.added[e.Snapshot] && e.Snapshot != x.currentSnapshot })
	if x.pruneLog {
		ids := x.snapshotIDs()
		for i, e := range slices.Backward(x.snapshotLog) {
			if !ids[e.v.Snapshot] {
				x.snapshotLog = x.snapshotLog[i+1:]
				break
			}
		}
	}
	if err := x.checkReferences(); err != nil || !x.redefined {
		return err
	}
	spec, _ := find(x.specs, x.defaultSpec)
	order, _ := find(x.orders, x.defaultOrder)
	c, err := x.currentColumns()
	if err != nil {
		return err
	}
	return cmp.Or(c.checkSources("partition spec", spec.v.Fields), c.checkSources("sort order", order.v.Fields))
}
