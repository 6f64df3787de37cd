package lifecycle_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/lifecycle"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// The test in this file simulates several weeks in which clients randomly write, delete, tag and
// lock versions of a few keys under random lifecycle rules. Drives go offline, and processes exit
// in the middle of a walk. After each night, the bucket must match a model that applies the rules
// from the S3 user guide to a list of versions, one action at a time.

// plan is a lifecycle rule in the model. A zero field means that the corresponding setting is
// absent.
type plan struct {
	prefix, tag              string
	larger                   int64 // objects must be larger than this size; -1 for no limit
	expire, replaced, keep   int
	markers                  bool
	class                    string
	classAfter, replacedInto int
	abort                    int
}

func (p *plan) rule(id string) bucket.LifecycleRule {
	r := bucket.LifecycleRule{ID: id, Status: bucket.RuleEnabled}
	and := &bucket.LifecycleAnd{Prefix: &p.prefix}
	if p.tag != "" {
		and.Tags = []policy.Tag{{Key: "t", Value: p.tag}}
	}
	if p.larger >= 0 {
		and.ObjectSizeGreaterThan = &p.larger
	}
	r.Filter = &bucket.LifecycleFilter{And: and}
	switch {
	case p.expire > 0:
		r.Expiration = &bucket.LifecycleExpiration{Days: &p.expire}
	case p.markers:
		r.Expiration = &bucket.LifecycleExpiration{ExpiredObjectDeleteMarker: &p.markers}
	}
	if p.replaced > 0 {
		r.NoncurrentVersionExpiration = &bucket.NoncurrentExpiration{NoncurrentDays: p.replaced}
		if p.keep > 0 {
			r.NoncurrentVersionExpiration.NewerNoncurrentVersions = &p.keep
		}
	}
	if p.class != "" {
		r.Transitions = []bucket.LifecycleTransition{{Days: &p.classAfter, StorageClass: p.class}}
		r.NoncurrentVersionTransitions = []bucket.NoncurrentTransition{{NoncurrentDays: p.replacedInto, StorageClass: p.class}}
	}
	if p.abort > 0 {
		r.AbortIncompleteMultipartUpload = &bucket.AbortIncompleteMultipart{DaysAfterInitiation: p.abort}
	}
	return r
}

// version is an object version in the model.
type version struct {
	made                 time.Time
	size                 int64
	class, tag           string
	marker, null, locked bool
}

// model is the expected content of the bucket.
type model struct {
	rng     *rand.Rand
	w       *upkeeptest.World
	plans   []plan
	keys    map[string][]*version // newest first
	uploads map[string]time.Time  // start times, keyed by object key and upload ID
	times   int                   // number of times the rules have been stored
}

func (m *model) now() time.Time { return m.w.Clock.Now() }

// over reports whether the current time has reached the first midnight (UTC) after t plus the given
// number of days.
func (m *model) over(t time.Time, days int) bool {
	t = t.UTC()
	return !m.now().Before(time.Date(t.Year(), t.Month(), t.Day()+days+1, 0, 0, 0, 0, time.UTC))
}

func (p *plan) about(key string, v *version) bool {
	return strings.HasPrefix(key, p.prefix) && (p.tag == "" || p.tag == v.tag) && v.size > p.larger
}

// night applies the rules to one key until no action is due.
func (m *model) night(key string) {
	for m.step(key) {
	}
}

var classes = []string{"", "STANDARD_IA", "INTELLIGENT_TIERING", "ONEZONE_IA", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE"}

func (m *model) step(key string) bool {
	list := m.keys[key]
	old := func(i int) bool { // old reports whether noncurrent version i is due to expire.
		newer := 0
		for _, o := range list[1:i] {
			if !o.marker {
				newer++
			}
		}
		return slices.ContainsFunc(m.plans, func(p plan) bool {
			return p.replaced > 0 && p.about(key, list[i]) && newer >= p.keep && m.over(list[i-1].made, p.replaced)
		})
	}
	ends := func(v *version) bool {
		// ends reports whether v is due to expire, in which case it is not transitioned first.
		return slices.ContainsFunc(m.plans, func(p plan) bool { return p.expire > 0 && p.about(key, v) && m.over(v.made, p.expire) })
	}
	for i, v := range list {
		if v.marker || i > 0 && old(i) || i == 0 && m.versioning() == object.Unversioned && ends(v) {
			continue
		}
		for _, p := range m.plans {
			due := p.class != "" && p.about(key, v)
			if i == 0 {
				due = due && m.over(v.made, p.classAfter)
			} else {
				due = due && m.over(list[i-1].made, p.replacedInto)
			}
			if due && slices.Index(classes, p.class) > slices.Index(classes, v.class) {
				v.class = p.class
				return true
			}
		}
	}
	for i := len(list) - 1; i > 0; i-- {
		if old(i) && !list[i].locked {
			m.goes(key, i)
			return true
		}
	}
	if len(list) == 1 && list[0].marker {
		for _, p := range m.plans {
			if p.about(key, list[0]) && (p.markers && p.expire == 0 || p.expire > 0 && m.over(list[0].made, p.expire)) {
				delete(m.keys, key)
				return true
			}
		}
	}
	if len(list) > 0 && !list[0].marker && ends(list[0]) {
		m.deleted(key)
		return true
	}
	return false
}

func (m *model) versioning() object.Versioning { return m.w.Control.Only.Versioning }

func (m *model) goes(key string, i int) {
	if m.keys[key] = slices.Delete(m.keys[key], i, i+1); len(m.keys[key]) == 0 {
		delete(m.keys, key)
	}
}

// comes adds v to the model as the new current version of key.
func (m *model) comes(key string, v *version) {
	if v.null = m.versioning() != object.Enabled; v.null {
		if i := slices.IndexFunc(m.keys[key], func(o *version) bool { return o.null }); i >= 0 {
			m.goes(key, i)
		}
	}
	v.made = m.now()
	m.keys[key] = append([]*version{v}, m.keys[key]...)
}

// deleted models a DELETE without a version ID.
func (m *model) deleted(key string) {
	if m.versioning() == object.Unversioned {
		delete(m.keys, key)
		return
	}
	m.comes(key, &version{marker: true})
}

// client applies a random operation to a key, in both the store and the model.
func (m *model) client(key string) {
	ctx, s, t := context.Background(), m.w.Store, m.w.T
	t.Helper()
	list := m.keys[key]
	pick := func() (int, *string) { // pick returns the index and ID of a random version of the key.
		r, err := s.ListVersions(ctx, "bkt", object.ListVersionsOptions{Prefix: key, Limit: 1000})
		if err != nil || len(r.Versions) != len(list) {
			t.Fatalf("%s has %d versions, and should have %d: %v", key, len(r.Versions), len(list), err)
		}
		i := m.rng.IntN(len(list))
		return i, &r.Versions[i].VersionID
	}
	var err error
	switch n := m.rng.IntN(10); {
	case n < 4 || len(list) == 0:
		v := &version{size: int64(m.rng.IntN(4)), class: []string{"", "", "ONEZONE_IA"}[m.rng.IntN(3)], tag: []string{"", "a", "b"}[m.rng.IntN(3)]}
		o := object.PutOptions{Size: v.size, Class: v.class}
		if v.tag != "" {
			o.Tags = []metadata.Field{{Name: "t", Value: v.tag}}
		}
		_, err = s.Put(ctx, "bkt", key, bytes.NewReader(make([]byte, v.size)), o)
		m.comes(key, v)
	case n < 6:
		_, err = s.Delete(ctx, "bkt", key, object.DeleteOptions{})
		m.deleted(key)
	case n < 8:
		if i, id := pick(); !list[i].locked {
			_, err = s.Delete(ctx, "bkt", key, object.DeleteOptions{VersionID: id})
			m.goes(key, i)
			if i == 0 {
				// Force a new walk, because the version that has become current again may already
				// be due.
				m.put()
			}
		}
	default:
		i, id := pick()
		if list[i].marker {
			return
		}
		v := *list[i]
		v.tag = []string{"a", "b"}[m.rng.IntN(2)]
		v.locked = v.locked || n == 9 && m.versioning() == object.Enabled && !v.null
		_, err = s.Modify(ctx, "bkt", key, id, func(x *metadata.Version) error {
			x.Tags, x.LegalHold = []metadata.Field{{Name: "t", Value: v.tag}}, v.locked
			return nil
		})
		*list[i] = v
	}
	if err != nil {
		t.Fatalf("%s: %v", key, err)
	}
}

// compare checks the bucket against the model.
func (m *model) compare(when string) {
	t := m.w.T
	t.Helper()
	r, err := m.w.Store.ListVersions(context.Background(), "bkt", object.ListVersionsOptions{Limit: 1000})
	if err != nil {
		t.Fatal(err)
	}
	var got, want []string
	for _, v := range r.Versions {
		got = append(got, fmt.Sprintf("%s %v: %d bytes, class %q, marker %v", v.Key, v.ModTime.Format(time.DateTime), v.Size, v.Class, v.DeleteMarker))
	}
	keys := []string{}
	for k := range m.keys {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	for _, k := range keys {
		for _, v := range m.keys[k] {
			want = append(want, fmt.Sprintf("%s %v: %d bytes, class %q, marker %v", k, v.made.UTC().Format(time.DateTime), v.size, v.class, v.marker))
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s the bucket has\n%s\nand should have\n%s\nunder %+v", when, strings.Join(got, "\n"), strings.Join(want, "\n"), m.plans)
	}
	up, err := m.w.Store.ListUploads(context.Background(), "bkt", object.ListUploadsOptions{Limit: 1000})
	if err != nil || len(up.Uploads) != len(m.uploads) {
		t.Fatalf("%s there are %d uploads, and should be %v under %+v: %v", when, len(up.Uploads), m.uploads, m.plans, err)
	}
}

// meddling is a Store that calls before just ahead of each lifecycle action, so that a test can
// change the key after the action was selected but before it is committed.
type meddling struct {
	lifecycle.Store
	before func(key string)
}

func (s meddling) Expire(ctx context.Context, list []object.Expiry) ([]object.Expired, []error) {
	for i := range list {
		s.before(string(list[i].Address.Key))
	}
	return s.Store.Expire(ctx, list)
}

func (s meddling) Transition(ctx context.Context, a metadata.Address, known metadata.Ballot, seq uint64, class string, pace func(context.Context, int) error) (bool, int64, error) {
	s.before(string(a.Key))
	return s.Store.Transition(ctx, a, known, seq, class, pace)
}

func TestLifecycleMatchesModel(t *testing.T) {
	runs := 6
	if testing.Short() {
		runs = 3
	}
	for run := range runs {
		synctest.Test(t, func(t *testing.T) {
			seed := upkeeptest.SeedOf(t)
			t.Logf("OSTRAKA_SEED=%d", seed)
			rng := rand.New(rand.NewPCG(seed, uint64(run)))
			w := upkeeptest.New(t, []object.Versioning{object.Enabled, object.Unversioned, object.Suspended}[run%3])
			w.Classes = map[string]erasure.Profile{"GLACIER": {Data: 1, Parity: 3}}
			m := &model{rng: rng, w: w, keys: map[string][]*version{}, uploads: map[string]time.Time{}}
			m.draw()
			m.work(false)
			for day := range 25 {
				for range 6 {
					m.client([]string{"a/x", "a/y", "b", "c"}[rng.IntN(4)])
					w.Pass(time.Duration(rng.IntN(3)) * time.Hour)
				}
				key := []string{"a/x", "b"}[rng.IntN(2)]
				up, err := w.Store.CreateUpload(t.Context(), "bkt", key, object.UploadOptions{})
				if err != nil {
					t.Fatal(err)
				}
				m.uploads[key+" "+up.UploadID] = m.now()
				w.Settle()
				if rng.IntN(8) == 0 {
					m.draw()
				}
				if m.versioning() != object.Unversioned && rng.IntN(8) == 0 {
					w.Control.Only.Versioning = object.Enabled + object.Suspended - m.versioning()
				}
				tomorrow := m.now().UTC().Truncate(24 * time.Hour).Add(24*time.Hour + time.Duration(rng.IntN(90))*time.Minute)
				w.Pass(tomorrow.Sub(m.now()))
				m.work(true)
				m.compare(fmt.Sprintf("after night %d", day+1))
			}
			w.Pass(time.Hour)
			w.Swept()
		})
	}
}

// draw generates new random rules.
func (m *model) draw() {
	r := m.rng
	some := func(n int) int { return max(r.IntN(n)-1, 0) }
	m.plans = nil
	for range 1 + r.IntN(3) {
		p := plan{prefix: []string{"", "a/", "a/x", "b"}[r.IntN(4)], larger: int64(r.IntN(4)) - 1, expire: some(7), replaced: some(6), keep: some(4), abort: some(6)}
		if r.IntN(3) == 0 {
			p.tag = "a"
		}
		if r.IntN(2) == 0 {
			p.markers = true
		}
		if p.larger >= 0 && r.IntN(2) == 0 {
			// Add transitions only to rules with a size filter. The test objects are too small to
			// be transitioned otherwise.
			p.class, p.classAfter, p.replacedInto = classes[1+r.IntN(6)], r.IntN(6), r.IntN(4)
			if p.class == "INTELLIGENT_TIERING" {
				// Avoid this class, because it would take precedence over the others.
				p.class = "GLACIER"
			}
		}
		m.plans = append(m.plans, p)
	}
	m.put()
}

// put stores the rules under new IDs, which forces a walk of the whole bucket.
func (m *model) put() {
	m.times++
	var l bucket.Lifecycle
	for i := range m.plans {
		l.Rules = append(l.Rules, m.plans[i].rule(fmt.Sprint(m.times, "-", i)))
	}
	m.w.Control.Only.Config = m.w.Control.Only.Config.With(bucket.LifecycleDocument, l.Document())
}

// work runs the lifecycle job to completion in a series of processes, which may exit at random
// points.
func (m *model) work(meddle bool) {
	t := m.w.T
	t.Helper()
	met := map[string]bool{}
	away := uint16(0)
	if meddle && m.rng.IntN(3) == 0 && !slices.ContainsFunc(m.plans, func(p plan) bool { return p.class != "" }) {
		// Take a drive offline only if no rule has a transition, because re-encoding needs all
		// drives.
		away = uint16(1 + m.rng.IntN(4))
		m.w.Down[away].Store(true)
	}
	for try := range 10 {
		ctx, cancel := context.WithCancel(context.Background())
		c := m.w.Healer.Config
		c.Concurrency = 1
		c.Lifecycle = meddling{m.w.Store.Store, func(key string) {
			if !meddle || met[key] {
				return
			}
			met[key] = true
			switch m.rng.IntN(4) {
			case 0:
				m.client(key)
			case 1:
				if try < 9 {
					cancel()
				}
			}
		}}
		m.w.Healer = upkeep.New(c)
		// Start the process an hour earlier so that it has observed a stable clock for long enough
		// to trust it.
		m.w.Clock.Pass(-time.Hour)
		if err := m.w.Healer.Parts.Aging.Work(ctx); err != nil {
			t.Fatal(err)
		}
		m.w.Clock.Pass(time.Hour)
		err := m.w.Healer.Parts.Aging.Work(ctx)
		ended := ctx.Err() == nil
		cancel()
		if err != nil && ended {
			t.Fatal(err)
		}
		if ended {
			break
		}
	}
	if away != 0 {
		m.w.Down[away].Store(false)
		m.w.Healer.Returned(away)
		m.w.Heal()
		m.w.Pass(-time.Hour) // Undo the hour by which Heal advanced the clock.
	}
	for _, key := range slices.SortedFunc(func(yield func(string) bool) {
		for k := range m.keys {
			if !yield(k) {
				return
			}
		}
	}, cmp.Compare) {
		m.night(key)
	}
	for up, at := range m.uploads {
		for _, p := range m.plans {
			if p.abort > 0 && strings.HasPrefix(up, p.prefix) && m.over(at, p.abort) {
				delete(m.uploads, up)
			}
		}
	}
}
