package tablemeta

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// Commit is a request that changes a table or a view. See ParseCommit.
type Commit struct {
	Requirements list[requirement]
	Updates      list[update]
}

// requirement has the fields of all requirements.
type requirement struct {
	Type          string `json:"type"`
	UUID          string `json:"uuid"`
	Ref           string `json:"ref"`
	Snapshot      *int64 `json:"snapshot-id"`
	LastColumn    int64  `json:"last-assigned-field-id"`
	Schema        int64  `json:"current-schema-id"`
	LastPartition *int64 `json:"last-assigned-partition-id"`
	Spec          int64  `json:"default-spec-id"`
	Order         int64  `json:"default-sort-order-id"`
}

// update has the fields of all updates.
type update struct {
	Action              string                `json:"action"`
	UUID                string                `json:"uuid"`
	FormatVersion       int                   `json:"format-version"`
	Location            string                `json:"location"`
	Properties          map[string]string     `json:"updates"`
	Removals            []string              `json:"removals"`
	Schema              *item[schema]         `json:"schema"`
	LastColumn          int32                 `json:"last-column-id"`
	SchemaID            int64                 `json:"schema-id"`
	SchemaIDs           []int64               `json:"schema-ids"`
	Spec                *item[partitionSpec]  `json:"spec"`
	SpecID              int64                 `json:"spec-id"`
	SpecIDs             []int64               `json:"spec-ids"`
	Order               *item[sortOrder]      `json:"sort-order"`
	OrderID             int64                 `json:"sort-order-id"`
	NewSnapshot         *item[snapshot]       `json:"snapshot"`
	SnapshotIDs         []int64               `json:"-"` // of any removal; set by ParseCommit
	RefName             string                `json:"ref-name"`
	Statistics          *item[statisticsFile] `json:"statistics"`
	PartitionStatistics *item[statisticsFile] `json:"partition-statistics"`
	Key                 *item[encryptionKey]  `json:"encryption-key"`
	KeyID               string                `json:"key-id"`
	Version             *item[viewVersion]    `json:"view-version"`
	VersionID           int64                 `json:"view-version-id"`
	ref
}

// These tables list the known requirements and updates, with their required members.
var (
	tableRequirements = map[string]string{
		"assert-create": "", "assert-table-uuid": "uuid", "assert-ref-snapshot-id": "ref",
		"assert-last-assigned-field-id": "last-assigned-field-id", "assert-current-schema-id": "current-schema-id",
		"assert-last-assigned-partition-id": "", "assert-default-spec-id": "default-spec-id", "assert-default-sort-order-id": "default-sort-order-id",
	}
	viewRequirements = map[string]string{"assert-view-uuid": "uuid"}

	commonUpdates = map[string]string{
		"assign-uuid": "uuid", "upgrade-format-version": "format-version", "set-location": "location",
		"set-properties": "updates", "remove-properties": "removals", "add-schema": "schema",
	}
	tableUpdates = map[string]string{
		"set-current-schema": "schema-id", "remove-schemas": "schema-ids",
		"add-spec": "spec", "set-default-spec": "spec-id", "remove-partition-specs": "spec-ids",
		"add-sort-order": "sort-order", "set-default-sort-order": "sort-order-id",
		"add-snapshot": "snapshot", "remove-snapshots": "snapshot-ids",
		"set-snapshot-ref": "ref-name type snapshot-id", "remove-snapshot-ref": "ref-name",
		"set-statistics": "statistics", "remove-statistics": "snapshot-id",
		"set-partition-statistics": "partition-statistics", "remove-partition-statistics": "snapshot-id",
		"add-encryption-key": "encryption-key", "remove-encryption-key": "key-id",
	}
	viewUpdates = map[string]string{"add-view-version": "view-version", "set-current-view-version": "view-version-id"}
)

// validate rejects unknown and incomplete requirements and updates.
func (c *Commit) validate(requirements, updates map[string]string) error {
	for _, r := range c.Requirements {
		required, known := requirements[r.v.Type]
		if !known {
			return invalid("unknown requirement %.80q", r.v.Type)
		}
		if err := r.members().require(r.v.Type, strings.Fields(required)...); err != nil {
			return err
		}
	}
	definitions := 0
	for _, u := range c.Updates {
		required := cmp.Or(commonUpdates[u.v.Action], updates[u.v.Action])
		if required == "" {
			return invalid("unknown update %.80q", u.v.Action)
		}
		if err := u.members().require(u.v.Action, strings.Fields(required)...); err != nil {
			return err
		}
		if u.v.Schema != nil || u.v.Spec != nil || u.v.Order != nil || u.v.Version != nil {
			definitions++
		}
	}
	if definitions > maxDefinitions {
		return invalid("a commit can add at most %d schemas, partition specs, sort orders and view versions", maxDefinitions)
	}
	return nil
}

// maxDefinitions limits the updates of a commit that are compared with all existing definitions.
const maxDefinitions = 100

// Creates reports whether the commit requires that its table does not exist.
func (c *Commit) Creates() bool {
	return slices.ContainsFunc(c.Requirements, func(r item[requirement]) bool { return r.v.Type == "assert-create" })
}

// OnlyRemoves reports whether the commit does no more than an expiry of snapshots does.
func (c *Commit) OnlyRemoves() bool {
	return !slices.ContainsFunc(c.Updates, func(u item[update]) bool {
		return !strings.HasPrefix(u.v.Action, "remove-") || u.v.Action == "remove-properties"
	})
}

// update applies an update to the common fields. It ignores all other updates.
func (h *Header) update(u *update, maxVersion int) error {
	switch u.Action {
	case "assign-uuid":
		id, err := uuid.Parse(u.UUID)
		if err != nil {
			return invalid("%.80q is not a UUID", u.UUID)
		}
		if h.UUID != "" && !strings.EqualFold(h.UUID, id.String()) {
			return invalid("the UUID cannot be changed")
		}
		h.UUID = cmp.Or(h.UUID, id.String())
	case "upgrade-format-version":
		if u.FormatVersion < max(h.formatVersion, 1) || u.FormatVersion > maxVersion {
			return invalid("format version %d is not possible: use %d to %d", u.FormatVersion, max(h.formatVersion, 1), maxVersion)
		}
		h.formatVersion = u.FormatVersion
	case "set-location":
		h.Location = strings.TrimRight(u.Location, "/")
	case "set-properties":
		if _, ok := u.Properties[formatProperty]; ok {
			return invalid("%s is not a property: use the update upgrade-format-version", formatProperty)
		}
		return h.Properties.set(u.Properties)
	case "remove-properties":
		for _, name := range u.Removals {
			delete(h.Properties, name)
		}
	}
	return nil
}

// addSchema adds a schema unless an equal one exists. It returns the IDs of the schema and of its
// highest column. The schema may keep the violations of the existing schema with the ID base.
func (h *Header) addSchema(s item[schema], formatVersion int, base int64) (id, highest int64, err error) {
	c, err := readColumns(s, formatVersion, false)
	if err != nil {
		return 0, 0, err
	}
	if old, ok := find(h.schemas, base); ok && len(c.violations) > 0 {
		if inherited, err := readColumns(old, maxFormatVersion, false); err == nil {
			maps.DeleteFunc(c.violations, func(v string, _ bool) bool { return inherited.violations[v] })
		}
	}
	if len(c.violations) > 0 {
		return 0, 0, invalid("%s", slices.Min(slices.Collect(maps.Keys(c.violations))))
	}
	if s, err = c.schema(); err != nil {
		return 0, 0, err
	}
	return addUnique(&h.schemas, s, "schema-id", 0, sameSchema), c.highest, nil
}
