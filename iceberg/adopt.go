package iceberg

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/iceberg/tablemeta"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// maxReported limits the problems and the warnings that an adoption lists.
const maxReported = 20

// adoption takes over catalog state that this catalog did not protect. Any client may have written
// it, and a replica may have received its records in any order.
type adoption struct {
	*warehouse
	stored   map[string]*record
	want     map[string]*entry // the state after the adoption
	problems []string
	warnings []string
}

// adopt verifies the records under the reserved prefix, and makes them consistent. If it finds a
// problem, it changes nothing. No other writer may be active.
func (w *warehouse) adopt(ctx context.Context) (warnings []string, err error) {
	a := &adoption{warehouse: w, stored: map[string]*record{}, want: map[string]*entry{}}
	if err := a.readRecords(ctx); err != nil {
		return nil, err
	}
	keys := slices.Sorted(maps.Keys(a.stored))
	owners := map[string]string{} // the key of each location's table or view
	for _, key := range keys {
		if e := a.stored[key].Value; e != nil {
			if err := a.check(ctx, key, e, owners); err != nil {
				return nil, err
			}
		}
	}
	previous := ""
	for _, location := range slices.Sorted(maps.Keys(owners)) {
		if previous != "" && strings.HasPrefix(location, previous) {
			a.reject(owners[location], "its location is within that of "+owners[previous])
		} else {
			previous = location
		}
		a.want[locationKey(location)] = &entry{Kind: kindLocation, Location: location}
	}
	if len(a.problems) > 0 {
		return nil, errs.E(op, errs.Precondition, "the catalog cannot be adopted. Copy the missing files to the bucket, or delete these objects "+
			"and register their tables afterwards: "+strings.Join(abridge(a.problems), "; "))
	}
	for _, key := range keys {
		if e := a.stored[key].Value; e != nil && e.Kind == kindLocation && a.want[key] == nil {
			a.warnings = append(a.warnings, fmt.Sprintf("released %q, which belongs to no table: register or delete any files in it", a.uri(e.Location)))
		}
	}
	return abridge(a.warnings), a.store(ctx)
}

func abridge(list []string) []string {
	if len(list) > maxReported {
		return append(list[:maxReported], fmt.Sprintf("and %d more", len(list)-maxReported))
	}
	return list
}

func (a *adoption) reject(key, reason string) {
	a.problems = append(a.problems, fmt.Sprintf("%q (%s)", key, reason))
}

// readRecords reads all records. An intent counts as committed if any record shows that its
// transaction was, because the journal may be older or newer than the intent.
func (a *adoption) readRecords(ctx context.Context) error {
	read := func(ctx context.Context, key string) (*record, error) {
		r, err := a.readRaw(ctx, key)
		if isCorrupt(err) || errs.Is(err, errs.Invalid) {
			return &record{key: key}, nil
		}
		return r, err
	}
	committed := map[string]bool{}
	err := a.scan(ctx, bucket.IcebergPrefix, "", read, func(r *record) bool {
		if r.etag == "" {
			a.reject(r.key, "not a catalog record that this version can read")
		}
		a.stored[r.key], committed[r.Txn] = r, true
		return true
	})
	for _, r := range a.stored {
		if r.Intent != nil && committed[r.Intent.Txn] {
			r.Value, r.Txn = r.Intent.Value, r.Intent.Txn
		}
	}
	return err
}

// check verifies one entry, and adds it to the wanted state. Reservations are derived from the tables.
// Purges are dropped, because their authorization cannot be verified.
func (a *adoption) check(ctx context.Context, key string, e *entry, owners map[string]string) error {
	if e.Kind == kindLocation || e.Kind == kindPurge {
		return nil
	}
	levels := parseKey(key)
	last := len(levels) - 1
	if location, err := a.parseLocation(a.uri(e.Location)); err != nil || location != e.Location || checkNames(levels...) != nil {
		a.reject(key, "invalid name or location")
		return nil
	}
	switch {
	case e.Kind == kindNamespace && key == namespaceKey(levels):
	case (e.Kind == kindTable || e.Kind == kindView) && last > 0 && key == tableKey(levels[:last], levels[last]):
		problem, err := a.checkFiles(ctx, e)
		if err != nil {
			return err
		}
		if other := owners[e.Location]; other != "" {
			problem = "has the same location as " + other
		}
		if owners[e.Location] = key; problem != "" {
			a.reject(key, problem)
		}
	default:
		a.reject(key, "the key does not match the record")
		return nil
	}
	a.want[key] = e
	location := ""
	for i := range last {
		parent := namespaceKey(levels[:i+1])
		if r := a.stored[parent]; r != nil && r.Value != nil {
			location = r.Value.Location
			continue
		}
		location = namespaceLocation(location, levels[i])
		if a.want[parent] == nil {
			a.want[parent] = &entry{Kind: kindNamespace, Location: location}
			a.warnings = append(a.warnings, fmt.Sprintf("created the missing namespace %q", strings.Join(levels[:i+1], ".")))
		}
	}
	return nil
}

// checkFiles verifies the metadata file of a table or view, and that its current manifest list exists.
func (a *adoption) checkFiles(ctx context.Context, e *entry) (problem string, err error) {
	if _, err := a.parseURI(a.uri(e.File)); err != nil || !strings.HasPrefix(e.File, e.Location) {
		return "the metadata file is outside of the location", nil
	}
	raw, _, err := a.readMetadata(ctx, e)
	if isCorrupt(err) {
		return errs.Public(err), nil
	} else if err != nil {
		return "", err
	}
	m, err := parseMetadata(e.Kind, raw)
	if err != nil {
		return "the metadata file is invalid", nil
	}
	if location, err := a.parseLocation(m.Head().Location); err != nil || location != e.Location {
		return "the metadata specifies another location; a replica must have the name of its source bucket", nil
	}
	if t, ok := m.(*tablemeta.Table); ok {
		if key, err := a.parseURI(t.ManifestList()); err == nil {
			page, err := a.files.list(ctx, object.ListOptions{Prefix: key, Limit: 1})
			if len(page.Objects) == 0 || page.Objects[0].Key != key {
				return fmt.Sprintf("the manifest list %q is missing", a.uri(key)), err
			}
		}
	}
	return "", nil
}

// store writes the wanted state. It resolves the intents first, so that a repeated adoption finds the
// same state, even though the evidence of their transactions is removed afterwards.
func (a *adoption) store(ctx context.Context) error {
	for key, r := range a.stored {
		if r.Intent != nil || r.labeled != nil && !slices.Equal(r.labeled.label(), r.label()) { // Listings trust labels.
			var err error
			if a.stored[key], err = a.write(ctx, r, record{Value: r.Value, Txn: r.Txn}); err != nil {
				return err
			}
		}
	}
	for key, r := range a.stored {
		if r.Value != nil && a.want[key] == nil {
			if err := a.resolve(ctx, r, nil, r.Txn); err != nil {
				return err
			}
		}
	}
	for key, e := range a.want {
		if r := cmp.Or(a.stored[key], &record{key: key}); r.Value == nil || r.Value.Location != e.Location {
			if _, err := a.write(ctx, r, record{Value: e}); err != nil {
				return err
			}
		}
	}
	_, err := a.write(ctx, cmp.Or(a.stored[journalKey], &record{key: journalKey}), record{Txn: rand.Text()})
	return err
}
