package tablemeta

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// View is the metadata of a view.
type View struct {
	Header
	current  int64
	versions list[viewVersion]
	log      list[versionLogEntry]
}

type viewVersion struct {
	ID              int32                                     `json:"version-id"`
	Timestamp       int64                                     `json:"timestamp-ms"`
	Schema          int64                                     `json:"schema-id"`
	Summary         map[string]string                         `json:"summary"`
	Catalog         string                                    `json:"default-catalog"`
	Namespace       []string                                  `json:"default-namespace"`
	Representations list[struct{ Type, SQL, Dialect string }] `json:"representations"`
}

func (v viewVersion) id() int64 { return int64(v.ID) }

func sameVersion(a, b viewVersion) bool {
	a.ID, a.Timestamp = b.ID, b.Timestamp
	return bytes.Equal(marshal(tree(marshal(a))), marshal(tree(marshal(b))))
}

type versionLogEntry struct {
	Version   int64 `json:"version-id"`
	Timestamp int64 `json:"timestamp-ms"`
}

func (v *View) fields() map[string]any {
	return map[string]any{
		"format-version": &v.formatVersion, "view-uuid": &v.UUID, "location": &v.Location, "properties": &v.Properties,
		"schemas": &v.schemas, "current-version-id": &v.current, "versions": &v.versions, "version-log": &v.log,
	}
}

// ParseView parses a view's metadata file.
func ParseView(raw []byte) (*View, error) {
	v := &View{Header: Header{Properties: map[string]string{}}}
	if err := Decode("view metadata", raw, &v.unknown); err != nil {
		return nil, err
	}
	if err := cmp.Or(v.unknown.require("the view metadata", "view-uuid", "location"), v.unknown.take(v.fields())); err != nil {
		return nil, err
	}
	if v.formatVersion != 1 {
		return nil, invalid("view format version %d is not supported", v.formatVersion)
	}
	return v, selectID(v.versions, "view version", v.current, nil, &v.current)
}

// NewView returns the first metadata of a view, without a location.
func NewView(d *Definition, nowMillis int64) (*View, error) {
	v := &View{Header: Header{UUID: uuid.NewString(), Properties: map[string]string{}, formatVersion: 1}}
	var version item[viewVersion]
	if d.Schema == nil || d.ViewVersion == nil {
		return nil, invalid("the request needs a schema and a view-version")
	}
	if err := cmp.Or(Decode("view-version", d.ViewVersion, &version), v.Properties.set(d.Properties)); err != nil {
		return nil, err
	}
	type update = map[string]any
	commit, err := ParseCommit(marshal(update{"updates": []update{
		{"action": "add-schema", "schema": d.Schema},
		{"action": "add-view-version", "view-version": version.with("schema-id", lastAdded)},
		{"action": "set-current-view-version", "view-version-id": lastAdded},
	}}))
	if err == nil {
		_, err = v.Apply(commit, "", nowMillis)
	}
	return v, err
}

// Encode implements Metadata.
func (v *View) Encode() []byte { return v.unknown.encode(v.fields()) }

// Apply implements Metadata.
func (v *View) Apply(c *Commit, _ string, nowMillis int64) (Result, error) {
	if err := c.validate(viewRequirements, viewUpdates); err != nil {
		return Result{}, err
	}
	for _, r := range c.Requirements {
		if !strings.EqualFold(r.v.UUID, v.UUID) {
			return Result{}, conflict("Requirement failed: view UUID does not match: expected %.80s, found %s", r.v.UUID, v.UUID)
		}
	}
	before, previous, oldVersions := v.Encode(), v.current, len(v.versions)
	var addedSchema, addedVersion *int64
	for i := range c.Updates {
		var err error
		switch u := &c.Updates[i].v; u.Action {
		case "add-schema":
			base, _ := find(v.versions, previous)
			addedSchema = new(int64)
			*addedSchema, _, err = v.addSchema(*u.Schema, maxFormatVersion, base.v.Schema)
		case "add-view-version":
			addedVersion = new(int64)
			*addedVersion, err = v.addVersion(*u.Version, addedSchema)
		case "set-current-view-version":
			err = selectID(v.versions, "view version", u.VersionID, addedVersion, &v.current)
		default:
			err = v.update(u, 1)
		}
		if err != nil {
			return Result{}, err
		}
	}
	if v.current != previous {
		if added, ok := find(v.versions[oldVersions:], v.current); ok {
			nowMillis = added.v.Timestamp
		}
		v.log = append(v.log, newItem(versionLogEntry{v.current, nowMillis}))
		if err := v.checkDialects(previous); err != nil {
			return Result{}, err
		}
	}
	v.expireVersions(max(v.Properties.positive("version.history.num-entries", 10), len(v.versions)-oldVersions))
	return Result{Changed: !bytes.Equal(before, v.Encode())}, nil
}

func (v *View) addVersion(version item[viewVersion], addedSchema *int64) (int64, error) {
	var schemaID int64
	err := cmp.Or(
		version.members().require("the view version", "timestamp-ms", "schema-id", "summary", "representations", "default-namespace"),
		selectID(v.schemas, "schema", version.v.Schema, addedSchema, &schemaID))
	if err != nil {
		return 0, err
	}
	dialects := map[string]bool{"": true}
	for _, r := range version.v.Representations {
		dialect := strings.ToLower(r.v.Dialect)
		if r.v.Type == "" || r.v.Type == "sql" && (r.v.SQL == "" || dialects[dialect]) {
			return 0, invalid("each representation of a view needs a type, and each SQL representation a query and its own dialect")
		}
		dialects[dialect] = true
	}
	return addUnique(&v.versions, version.with("schema-id", schemaID), "version-id", 1, sameVersion), nil
}

// checkDialects keeps one engine from replacing a view with a version that another engine cannot run.
func (v *View) checkDialects(previous int64) error {
	old, _ := find(v.versions, previous)
	current, _ := find(v.versions, v.current)
	dialects := map[string]bool{"": true}
	for _, r := range current.v.Representations {
		dialects[strings.ToLower(r.v.Dialect)] = true
	}
	for _, r := range old.v.Representations {
		if !dialects[strings.ToLower(r.v.Dialect)] && !strings.EqualFold(v.Properties["replace.drop-dialect.allowed"], "true") {
			return invalid("the new version drops the dialect %.80s: keep it, or set replace.drop-dialect.allowed to true", r.v.Dialect)
		}
	}
	return nil
}

// expireVersions retains the current version and the newest others, up to limit in total.
func (v *View) expireVersions(limit int) {
	excess := len(v.versions) - limit
	expired := map[int64]bool{}
	v.versions = v.versions.without(func(x viewVersion) bool {
		if len(expired) < excess && x.id() != v.current {
			expired[x.id()] = true
		}
		return expired[x.id()]
	})
	for i, e := range slices.Backward(v.log) {
		if expired[e.v.Version] {
			v.log = v.log[i+1:]
			break
		}
	}
}
