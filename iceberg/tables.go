package iceberg

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/iceberg/tablemeta"
	"github.com/ostraka/ostraka/internal/jsonscan"
)

// This file creates, renames and drops tables and views. They share one set of names.

// tableCall is a request that concerns a table or a view, according to its kind.
type tableCall struct{ *call }

func onTables(serve func(tableCall) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) { return serve(tableCall{c}) }
}

// find returns an existing table or view, according to the call's kind, and authorizes actions on it.
func (c tableCall) find(get getter, id identifier, actions ...auth.Action) (*entry, error) {
	e, err := get(id.key())
	switch {
	case err != nil:
		return nil, err
	case e == nil:
		return nil, c.missing(id.levels(), actions[0], notFound(c.kind, id.levels()))
	case e.Kind != c.kind && c.allowSee(e.Location) == nil:
		return nil, notFound(c.kind, id.levels())
	case e.Kind != c.kind:
		return nil, c.missing(id.levels(), actions[0], notFound(c.kind, id.levels()))
	}
	return e, c.allowEntry(e, actions...)
}

func (c *call) id() identifier { return identifier{c.namespace, c.name} }

// reportMetrics counts a client's scan or commit report.
func (c tableCall) reportMetrics() (any, error) {
	var q struct {
		Type string `json:"report-type"`
	}
	if _, err := c.find(c.get, c.id(), getObject); err != nil {
		return nil, err
	}
	if err := c.decode(&q); err != nil {
		return nil, err
	}
	if q.Type != "scan-report" && q.Type != "commit-report" {
		q.Type = "other"
	}
	c.s.reports.WithLabelValues(q.Type).Inc()
	return nil, nil
}

// claimMode tells why a request takes a name.
type claimMode int

const (
	claimNew       claimMode = iota
	claimRegister            // The table exists, so its location must be accepted as it is.
	claimOverwrite           // Like claimRegister, but an entry of the same kind is replaced.
)

// claim authorizes a new table or view, checks that its name is free, and reserves its location. If uri
// is empty, it chooses the location. It returns the entry that is replaced, if any.
func (c tableCall) claim(t *txn, id identifier, uri string, mode claimMode) (location string, old *entry, err error) {
	// This comes first, so that an invalid location does not reveal whether the namespace exists.
	if _, err := c.parseLocation(uri); err != nil && uri != "" {
		return "", nil, err
	}
	parent, err := c.findNamespace(t.get, id.Namespace, putObject)
	if err != nil {
		return "", nil, err
	}
	standard := defaultLocation(parent.Location, id.Name)
	if location, err = c.parseLocation(cmp.Or(uri, c.uri(standard))); err != nil {
		return "", nil, err
	}
	if err := c.allowLocation(location, putObject, getObject); err != nil {
		return "", nil, err
	}
	if old, err = t.get(id.key()); err != nil {
		return "", nil, err
	}
	if mode == claimOverwrite && old != nil && old.Kind == c.kind {
		return location, old, cmp.Or(c.allowEntry(old, putObject, deleteObject), t.reserve(location, old.Location))
	}
	// Permission on some other location must not be enough to take a name in this namespace.
	if !strings.HasPrefix(location, parent.Location+segment(id.Name)+"/") {
		if err := c.allowLocation(standard, putObject); err != nil {
			return "", nil, err
		}
	}
	if old != nil {
		return "", nil, nameTaken(old.Kind, c.kind, id.levels())
	}
	if err := c.checkApartFrom(parent, location); err != nil && mode == claimNew {
		return "", nil, err
	}
	return location, nil, t.reserve(location, "")
}

func (c tableCall) create() (any, error) {
	var q tablemeta.Definition
	if err := c.decode(&q); err != nil {
		return nil, err
	}
	id := identifier{c.namespace, q.Name}
	if err := id.check(); err != nil {
		return nil, err
	}
	var m tablemeta.Metadata
	var err error
	if c.kind == kindView {
		m, err = tablemeta.NewView(&q, time.Now().UnixMilli())
	} else {
		m, err = tablemeta.NewTable(&q, time.Now().UnixMilli())
	}
	if err != nil {
		return nil, err
	}
	m.Head().Location = strings.TrimRight(q.Location, "/")
	if q.Stage && c.kind == kindTable {
		return c.stage(id, m)
	}
	_, result, err := c.createFrom(id, m)
	return result, err
}

// stage returns the metadata of a table that a later commit creates. It writes nothing.
func (c tableCall) stage(id identifier, m tablemeta.Metadata) (*loadResult, error) {
	h := m.Head()
	location, _, err := c.claim(c.newTxn(c.ctx), id, h.Location, claimNew)
	if err != nil {
		return nil, err
	}
	used, err := c.hasFiles(c.ctx, location)
	if err != nil {
		return nil, err
	}
	if h.Location = cmp.Or(h.Location, c.uri(location)); !used {
		h.UUID = markEmpty(uuid.New(), location).String()
	}
	result, err := c.result(id, location, h.Properties.DataPath(), true)
	result.metadata = m.Encode()
	return result, err
}

// createFrom creates a table or view with the given metadata, whose location may be empty.
func (c tableCall) createFrom(id identifier, m tablemeta.Metadata) (created *entry, result *loadResult, err error) {
	h := m.Head()
	requested := h.Location
	err = c.transact(c.ctx, func(t *txn) error {
		location, _, err := c.claim(t, id, requested, claimNew)
		if err != nil || t.trial {
			return err
		}
		e := entry{Kind: c.kind, Location: location}
		if h.Location = cmp.Or(requested, c.uri(location)); requested != "" && !markedEmpty(h.UUID, location) {
			if e.Shared, err = c.hasFiles(c.ctx, location); err != nil {
				return err
			}
		}
		if result, err = c.result(id, location, h.Properties.DataPath(), false); err != nil {
			return err
		}
		var raw []byte
		if created, raw, err = c.writeMetadata(e, m, false); err != nil {
			return err
		}
		c.describe(result, created, raw)
		t.onAbort = append(t.onAbort, func() { c.discard(created) })
		t.set(id.key(), created)
		return nil
	})
	return created, result, err
}

func (c tableCall) register() (any, error) {
	var q struct {
		Name      string `json:"name"`
		File      string `json:"metadata-location"`
		Overwrite bool   `json:"overwrite"`
	}
	if err := c.decode(&q); err != nil {
		return nil, err
	}
	id := identifier{c.namespace, q.Name}
	key, err := c.parseURI(q.File)
	if err := cmp.Or(id.check(), err, c.allow(getObject, key, nil)); err != nil {
		return nil, err
	}
	data, info, err := c.files.get(c.ctx, key, maxMetadataSize)
	if err == nil && info == nil {
		err = cmp.Or(c.allowSee(key), badRequest("the metadata file %s does not exist", c.uri(key)))
	}
	if err := cmp.Or(err, c.allow(getObject, key, info)); err != nil {
		return nil, err
	}
	raw, err := decompress(data)
	if err := cmp.Or(err, jsonscan.Check(raw, maxMetadataElements)); err != nil {
		return nil, err
	}
	m, err := parseMetadata(c.kind, raw)
	if err != nil {
		return nil, err
	}
	if location, err := c.parseLocation(m.Head().Location); err != nil || !strings.HasPrefix(key, location) {
		return nil, cmp.Or(err, badRequest("the metadata file must be within the location that it specifies, %s", c.uri(location)))
	}
	mode := claimRegister
	if q.Overwrite {
		mode = claimOverwrite
	}
	var result *loadResult
	err = c.transact(c.ctx, func(t *txn) error {
		location, old, err := c.claim(t, id, m.Head().Location, mode)
		if err != nil || t.trial {
			return err
		}
		// The catalog cannot tell the table's files from other objects in the location.
		shared := old == nil || old.Location != location || old.Shared
		e := &entry{Kind: c.kind, Location: location, File: key, SHA256: digest(data), Shared: shared}
		t.set(id.key(), e)
		result, err = c.result(id, location, m.Head().Properties.DataPath(), false)
		c.describe(result, e, raw)
		return err
	})
	return result, err
}

func (c tableCall) rename() (any, error) {
	var q struct{ Source, Destination identifier }
	if err := cmp.Or(c.decode(&q), q.Source.check(), q.Destination.check()); err != nil {
		return nil, err
	}
	c.record.Key = strings.Join(q.Source.levels(), ".")
	return nil, c.transactOn(q.Source, func(t *txn) error {
		e, err := c.find(t.get, q.Source, deleteObject, putObject, getObject)
		if err != nil {
			return err
		}
		parent, err := c.findNamespace(t.get, q.Destination.Namespace, putObject)
		if err == nil {
			err = c.allowLocation(defaultLocation(parent.Location, q.Destination.Name), putObject)
		}
		if err != nil {
			return err
		}
		if old, err := t.get(q.Destination.key()); err != nil {
			return err
		} else if old != nil {
			// The reads are not a snapshot, so an identical rename may have committed between them.
			_, err := c.find(c.get, q.Source, deleteObject)
			return cmp.Or(err, fail(http.StatusConflict, "AlreadyExistsException", "Cannot rename %s to %s. %s already exists",
				c.record.Key, strings.Join(q.Destination.levels(), "."), old.Kind.title()))
		}
		// Permissions follow the location, which a rename does not change.
		changesNamespace := !slices.Equal(q.Source.Namespace, q.Destination.Namespace)
		if changesNamespace && !strings.HasPrefix(e.Location, parent.Location) {
			return badRequest("cannot rename %s into the namespace %s: its files would stay outside that namespace's location, "+
				"where other permissions apply. Copy a table with CREATE TABLE ... AS SELECT, or create a view again, and drop the original",
				c.record.Key, strings.Join(q.Destination.Namespace, "."))
		}
		t.set(q.Source.key(), nil)
		t.set(q.Destination.key(), e)
		return nil
	})
}

// transactOn runs a transaction that changes a table or view, while this process holds back its commits.
func (c tableCall) transactOn(id identifier, body func(*txn) error) error {
	return c.transact(c.ctx, body, id.key())
}

func (c tableCall) drop() (any, error) {
	switch purge := strings.ToLower(c.query.Get("purgeRequested")); { // PyIceberg sends True and False.
	case purge == "true" && c.kind == kindTable:
		return nil, c.dropAndPurge()
	case purge != "" && purge != "false":
		return nil, badRequest("purgeRequested must be true or false, and applies only to tables")
	}
	return nil, c.transactOn(c.id(), func(t *txn) error {
		e, err := c.find(t.get, c.id(), deleteObject)
		if err == nil {
			t.set(c.id().key(), nil)
			t.set(locationKey(e.Location), nil)
		}
		return err
	})
}
