package iceberg

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	locationProperty  = "location"
	maxPropertiesSize = 64 << 10 // bytes of a namespace's properties, as JSON
	defaultPageSize   = 1000
)

type namespaceBody struct {
	Namespace  []string          `json:"namespace"`
	Properties map[string]string `json:"properties"`
}

func (c *call) describeNamespace(levels []string, e *entry) namespaceBody {
	properties := map[string]string{locationProperty: c.uri(e.Location)}
	maps.Copy(properties, e.Properties)
	return namespaceBody{levels, properties}
}

// getter returns the value of a record, within a transaction or not.
type getter func(key string) (*entry, error)

func (c *call) get(key string) (*entry, error) {
	r, err := c.read(c.ctx, key)
	if err != nil {
		return nil, err
	}
	return r.Value, nil
}

// findNamespace returns an existing namespace. Without levels, it returns the root of the bucket.
// action is the permission that the caller's request needs.
func (c *call) findNamespace(get getter, levels []string, action auth.Action) (*entry, error) {
	if len(levels) == 0 {
		return &entry{Kind: kindNamespace}, nil
	}
	e, err := get(namespaceKey(levels))
	if err == nil && e == nil {
		err = c.missing(levels, action, notFound(kindNamespace, levels))
	}
	return e, err
}

// newNamespace returns the entry of a namespace. location applies unless the properties have one.
func (c *call) newNamespace(location string, properties map[string]string) (*entry, error) {
	location, err := c.parseLocation(cmp.Or(properties[locationProperty], c.uri(location)))
	if err != nil {
		return nil, err
	}
	e := &entry{Kind: kindNamespace, Location: location, Properties: maps.Clone(properties)}
	delete(e.Properties, locationProperty)
	if raw, _ := json.Marshal(e.Properties); len(raw) > maxPropertiesSize {
		return nil, badRequest("the properties of a namespace must not exceed %d KiB", maxPropertiesSize>>10)
	}
	return e, c.allowLocation(location, putObject)
}

func (c *call) createNamespace() (any, error) {
	var q namespaceBody
	if err := cmp.Or(c.decode(&q), checkNames(q.Namespace...)); err != nil {
		return nil, err
	}
	if len(q.Namespace) > maxLevels {
		return nil, badRequest("a namespace must have 1 to %d levels", maxLevels)
	}
	last, key := len(q.Namespace)-1, namespaceKey(q.Namespace)
	var created *entry
	err := c.transact(c.ctx, func(t *txn) error {
		parent, err := c.findNamespace(t.get, q.Namespace[:last], putObject)
		if err != nil {
			return err
		}
		// The default location decides who may take the name, even if the request sets another one.
		location := namespaceLocation(parent.Location, q.Namespace[last])
		if err := c.allowLocation(location, putObject); err != nil {
			return err
		}
		if created, err = c.newNamespace(location, q.Properties); err != nil {
			return err
		}
		if old, err := t.get(key); err != nil || old != nil {
			return cmp.Or(err, alreadyExists(kindNamespace, q.Namespace))
		}
		t.set(key, created)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return c.describeNamespace(q.Namespace, created), nil
}

func (c *call) loadNamespace() (any, error) {
	e, err := c.findNamespace(c.get, c.namespace, listBucket)
	if err != nil {
		return nil, err
	}
	if c.allowSee(e.Location) != nil { // Access to a table does not reveal the properties of its namespace.
		return namespaceBody{c.namespace, map[string]string{}}, c.allowReach(c.namespace, e)
	}
	return c.describeNamespace(c.namespace, e), nil
}

func (c *call) updateNamespace() (any, error) {
	var q struct {
		Removals []string          `json:"removals"`
		Updates  map[string]string `json:"updates"`
	}
	findWritable := func(get getter) (*entry, error) {
		e, err := c.findNamespace(get, c.namespace, putObject)
		if err != nil {
			return nil, err
		}
		return e, c.allowLocation(e.Location, putObject)
	}
	if _, err := findWritable(c.get); err != nil {
		return nil, err
	}
	if err := c.decode(&q); err != nil {
		return nil, err
	}
	for _, name := range q.Removals {
		if _, both := q.Updates[name]; both {
			return nil, fail(http.StatusUnprocessableEntity, "UnprocessableEntityException", "the property %.80q is both updated and removed", name)
		}
		if name == locationProperty {
			return nil, badRequest("the location of a namespace can be changed, but not removed")
		}
	}
	var result map[string][]string
	err := c.transact(c.ctx, func(t *txn) error {
		old, err := findWritable(t.get)
		if err != nil {
			return err
		}
		result = map[string][]string{"updated": slices.AppendSeq([]string{}, maps.Keys(q.Updates)), "removed": {}, "missing": {}}
		properties := c.describeNamespace(nil, old).Properties
		for _, name := range slices.Compact(slices.Sorted(slices.Values(q.Removals))) {
			outcome := "missing"
			if _, ok := properties[name]; ok {
				outcome = "removed"
			}
			result[outcome] = append(result[outcome], name)
			delete(properties, name)
		}
		maps.Copy(properties, q.Updates)
		next, err := c.newNamespace(old.Location, properties)
		t.set(namespaceKey(c.namespace), next)
		return err
	})
	slices.Sort(result["updated"])
	return result, err
}

func (c *call) dropNamespace() (any, error) {
	return nil, c.transact(c.ctx, func(t *txn) error {
		e, err := c.findNamespace(t.get, c.namespace, deleteObject)
		if err == nil {
			err = c.allowLocation(e.Location, deleteObject)
		}
		if err != nil {
			return err
		}
		for _, prefix := range []string{tablePrefix, namespacePrefix} {
			if used, err := t.hasEntry(c.ctx, directory(prefix, c.namespace), ""); err != nil || used {
				return cmp.Or(err, fail(http.StatusConflict, "NamespaceNotEmptyException", "Namespace %s is not empty", strings.Join(c.namespace, ".")))
			}
		}
		t.set(namespaceKey(c.namespace), nil)
		return nil
	})
}

// identifier is the full name of a table or view.
type identifier struct {
	Namespace []string `json:"namespace"`
	Name      string   `json:"name"`
}

func (id identifier) key() string      { return tableKey(id.Namespace, id.Name) }
func (id identifier) levels() []string { return append(slices.Clip(id.Namespace), id.Name) }

func (id identifier) check() error {
	if len(id.Namespace) == 0 {
		return badRequest("the namespace is missing")
	}
	return checkNames(id.levels()...)
}

func (c *call) listNamespaces() (any, error) {
	var parent []string
	if text := c.query.Get("parent"); text != "" { // Some Java releases encode the separator twice.
		parent = strings.Split(strings.ReplaceAll(text, "%1F", levelSeparator), levelSeparator)
		if err := checkNames(parent...); err != nil {
			return nil, err
		}
	}
	names, next, err := c.list(namespacePrefix, parent)
	return map[string]any{"namespaces": names, "next-page-token": next}, err
}

func (c *call) listTables() (any, error) {
	names, next, err := c.list(tablePrefix, c.namespace)
	identifiers := make([]identifier, len(names))
	for i, levels := range names {
		identifiers[i] = identifier{c.namespace, levels[len(levels)-1]}
	}
	return map[string]any{"identifiers": identifiers, "next-page-token": next}, err
}

// list returns one page of the children of a namespace that have the call's kind. A caller who may not
// list the namespace's location gets only the children that they may load.
func (c *call) list(prefix string, parent []string) (names [][]string, next *string, err error) {
	size := 0
	if c.query.Has("pageToken") {
		if size, err = strconv.Atoi(cmp.Or(c.query.Get("pageSize"), strconv.Itoa(defaultPageSize))); err != nil || size < 1 {
			return nil, nil, badRequest("pageSize must be a positive number")
		}
	}
	after, err := base64.RawURLEncoding.DecodeString(c.query.Get("pageToken"))
	if err != nil || len(after) > 3*maxName+len(recordSuffix) {
		return nil, nil, badRequest("pageToken must be the next-page-token of the previous page")
	}
	e, err := c.findNamespace(c.get, parent, listBucket)
	if err != nil {
		return nil, nil, err
	}
	denied := c.allow(listBucket, e.Location, nil)
	if denied != nil && !c.maySearch() {
		return nil, nil, denied
	}
	names, prefix = [][]string{}, directory(prefix, parent)
	last := ""
	var failed error
	visible := func(r *record) bool {
		err := c.allowSee(r.Value.Location)
		if err != nil && c.kind == kindNamespace {
			err = c.allowReach(parseKey(r.key), r.Value)
		}
		if !errs.Is(err, errs.Denied) {
			failed = err
		}
		return err == nil
	}
	err = c.scanNames(c.ctx, prefix, prefix+string(after), func(r *record) bool {
		switch {
		case r.Value == nil || r.Value.Kind != c.kind || denied != nil && !visible(r):
		case size > 0 && len(names) == size:
			next = new(base64.RawURLEncoding.EncodeToString([]byte(last[len(prefix):])))
		default:
			names, last = append(names, parseKey(r.key)), r.key
		}
		return next == nil && failed == nil
	})
	if err = cmp.Or(err, failed); err == nil && denied != nil && len(names) == 0 {
		err = c.allowReach(parent, e)
	}
	return names, next, err
}
