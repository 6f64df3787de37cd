package object

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
)

// If a bucket has a notification configuration, a change to a record also stores a pending event in
// that record, in the same atomic update. Every acknowledged change therefore has an event, even if
// another process finishes the update, and a change that was not applied has none. Package
// upkeep/notify delivers the events and removes them from the record.

// Event describes a change for an event notification.
type Event struct {
	Name   string // such as ObjectCreated:Put
	Time   time.Time
	Target string // ARN
	Rule   string // ID of the matching rule
	Bucket string
	Owner  string // canonical ID of the bucket owner
	// Versions lists the affected versions. It has one entry unless several versions expire
	// together.
	Versions []EventVersion
	Class    string // the new storage class of a transition
	// Annotation is the annotation that was put or deleted. A deletion sets only the name.
	Annotation EventAnnotation
	// RetainMode and RetainUntil are the new retention. Both are zero if it was removed.
	RetainMode  uint8 // bucket.Governance or bucket.Compliance
	RetainUntil time.Time
	By          Request
	// Metadata lists the version's headers and user metadata. It is empty for removals.
	Metadata   []metadata.Field
	KeyMissing bool // The request deleted a key that did not exist.
	// Replication is set only in replication events.
	Replication *EventReplication

	displaces bool         // see displacesField
	more      []EventRoute // the routes in addition to Target
	delivered []int        // the indexes of the routes that need no further delivery
}

// EventVersion describes a version affected by an event.
type EventVersion struct {
	ID        string // "" in an unversioned bucket
	Size      int64
	ETag      string
	Annotated bool // the version has annotations
}

// EventAnnotation describes an annotation affected by an event.
type EventAnnotation struct {
	Name string
	Size int64
	ETag string
}

// Request describes the request that caused an event.
type Request struct {
	Principal string // the requester, in AWS's format
	Address   string // the client's address
	ID, Host  string // request ID and host ID of the response
	Region    string // the bucket's region
	UserAgent string // the client's User-Agent header
	Form      bool   // the object was uploaded with an HTML form
	AccessKey string // access key ID; empty if the request is anonymous
	Endpoint  string // the scheme and host that the client used
}

type requestKey struct{}

// ByRequest returns a context that attributes events to the request r. Events without a request are
// attributed to the server itself.
func ByRequest(ctx context.Context, r *Request) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// eventScope is an enumeration that selects which versions a notification event describes.
type eventScope uint8

const (
	scopeNew     eventScope = iota // the new version
	scopeChanged                   // the modified version, if that kind of modification produces an event
	scopeCurrent                   // the current version, which was removed or hidden by a delete marker
	scopeRemoved                   // the permanently removed versions
)

// createdBy returns the event name for an operation that creates an object.
func createdBy(op string) string {
	if op == "Copy" {
		return "ObjectCreated:Copy"
	}
	return "ObjectCreated:Put"
}

// eventOfChange is a placeholder event name. It means that the real name is derived from the
// attribute that the change modifies.
const eventOfChange = ""

// changeOf returns the name of the event that c causes by modifying a version in place, and that
// version. It returns "" if the modification produces no event.
func changeOf(base *metadata.State, r versionRows, c *metadata.Change) (event string, of []*metadata.Version) {
	changed := make([]*metadata.Version, 0, 1+len(c.Put))
	if c.Current != nil {
		changed = append(changed, c.Current)
	}
	for i := range c.Put {
		changed = append(changed, &c.Put[i])
	}
	for _, is := range changed {
		was := atSeq(base, r, is.Seq)
		switch {
		case was == nil:
		case was.Class != is.Class:
			return "LifecycleTransition", []*metadata.Version{is}
		case !slices.Equal(was.ACL, is.ACL):
			return "ObjectAcl:Put", []*metadata.Version{is}
		case was.RetainUntil != is.RetainUntil, was.RetainMode != is.RetainMode:
			return "ObjectRetention:Put", []*metadata.Version{is}
		case was.LegalHold != is.LegalHold:
			return bucket.LegalHoldEvent, []*metadata.Version{is}
		case slices.Equal(was.Tags, is.Tags):
		case len(is.Tags) == 0:
			return "ObjectTagging:Delete", []*metadata.Version{is}
		default:
			return "ObjectTagging:Put", []*metadata.Version{is}
		}
	}
	return "", nil
}

// withEvent wraps d so that the change also records a pending notification event. If the bucket has
// no notification configuration, it returns d unchanged.
func (s *Store) withEvent(ctx context.Context, loc *keyLocation, event string, scope eventScope, d decideFunc) decideFunc {
	return s.withAnnotationEvent(ctx, loc, event, nil, scope, d)
}

// withAnnotationEvent is like withEvent for an event that concerns an annotation. annotation may be
// nil.
func (s *Store) withAnnotationEvent(
	ctx context.Context, loc *keyLocation, event string, annotation *EventAnnotation, scope eventScope, d decideFunc,
) decideFunc {
	if loc.bucket.Config.ImportedFrom() != "" { // The changes of an import send no events.
		return d
	}
	d = s.withListeners(ctx, loc, event, scope, d)
	if loc.bucket.Config.Notification() == nil || loc.bucket.Config.IsPausedInOtherDeployment() {
		return d
	}
	by, _ := ctx.Value(requestKey{}).(*Request)
	if by == nil {
		by = new(Request)
	}
	if by.Form && event == "ObjectCreated:Put" {
		event = "ObjectCreated:Post"
	}
	now := s.now()
	return func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
		c, err := d(base, r, round)
		if err != nil || c == nil {
			return c, err
		}
		e := Event{Name: event, Time: now, Bucket: loc.bucket.Name, Owner: loc.bucket.Owner, By: *by}
		var versions []*metadata.Version
		switch {
		case scope == scopeChanged:
			switch e.Name, versions = changeOf(base, r, c); e.Name {
			case "LifecycleTransition":
				e.Class = versions[0].Class
			case "ObjectRetention:Put":
				if is := versions[0]; is.RetainMode != 0 {
					e.RetainMode, e.RetainUntil = is.RetainMode, time.Unix(is.RetainUntil, 0).UTC()
				}
			}
		case scope == scopeCurrent && loc.bucket.Versioning != Unversioned:
			e.Name = strings.Replace(event, ":Delete", ":DeleteMarkerCreated", 1)
			fallthrough
		default:
			versions = versionsOf(scope, loc.bucket.Versioning, base, r, c)
		}
		if !e.route(loc.bucket.Config.Notification(), string(loc.key)) {
			return c, nil
		}
		e.KeyMissing = scope == scopeCurrent && loc.bucket.Versioning == Unversioned && (base == nil || base.Current == nil)
		if scope == scopeNew || scope == scopeChanged {
			e.Metadata = eventMetadata(versions[0])
		}
		for _, v := range versions {
			e.Versions = append(e.Versions, EventVersion{ID: eventVersionID(loc.bucket.Versioning, v), Size: v.Size, ETag: v.ETag, Annotated: len(v.Annotations) > 0})
		}
		if annotation != nil {
			e.Annotation = *annotation
		}
		c.Tell = e.encode()
		return c, nil
	}
}

// versionsOf returns the versions that c affects.
func versionsOf(scope eventScope, state Versioning, base *metadata.State, r versionRows, c *metadata.Change) []*metadata.Version {
	switch {
	case scope == scopeRemoved:
		var removed []*metadata.Version
		left := func(v *metadata.Version) bool {
			// left reports whether v remains after the change, including by becoming the current
			// version.
			return c.Current != nil && c.Current.Seq == v.Seq || slices.ContainsFunc(c.Put, func(o metadata.Version) bool { return o.Seq == v.Seq })
		}
		if !left(base.Current) {
			removed = append(removed, base.Current)
		}
		for i := range r {
			if slices.Contains(c.Drop, r[i].Seq) && !left(&r[i]) {
				removed = append(removed, &r[i])
			}
		}
		return removed
	case scope == scopeCurrent && state == Unversioned:
		if base == nil || base.Current == nil {
			return []*metadata.Version{{}} // The key does not exist; see deleteMissing.
		}
		return []*metadata.Version{base.Current}
	case c.Current != nil && (base == nil || c.Current != base.Current):
		return []*metadata.Version{c.Current}
	}
	return []*metadata.Version{&c.Put[0]} // a noncurrent version was changed
}

// deleteMissing returns the change for deleting a nonexistent key in an unversioned bucket.
// Normally the state is unchanged. If a notification rule matches the deletion, it returns an empty
// change to carry the event. AWS sends an event in this case too, so that DeleteObjects produces
// one message per key.
func deleteMissing(loc *keyLocation, base *metadata.State) (*metadata.Change, error) {
	if loc.bucket.Config.Notification().Asks("ObjectRemoved:Delete", string(loc.key)) == nil {
		return nil, unchanged{base}
	}
	return emptyChange(base), nil
}

// eventVersionID returns the version ID to report in an event. As on AWS, it is "" for unversioned
// objects and the null version.
func eventVersionID(state Versioning, v *metadata.Version) string {
	if state == Unversioned || v.ID == (metadata.VersionID{}) {
		return ""
	}
	return versionIDOf(v)
}

var noteFormat = fields.Format{Op: "object.Event", Malformed: errs.Corrupt}

const maxNoteText = 4096

func (e *Event) encode() []byte {
	b := fields.AppendString(nil, 1, e.Name)
	b = fields.AppendFixed(b, 2, uint64(e.Time.UnixNano()))
	b = fields.AppendString(b, 13, e.Class)
	for i, text := range []string{e.Target, e.Rule, e.Bucket, e.Owner, e.By.Principal, e.By.Address, e.By.ID, e.By.Host, e.By.Region} {
		b = fields.AppendString(b, fields.Number(3+i), text)
	}
	for _, v := range e.Versions {
		b = fields.AppendMessage(b, 12, func(b []byte) []byte {
			b = fields.AppendString(fields.AppendUint(fields.AppendString(b, 1, v.ID), 2, uint64(v.Size)), 3, v.ETag)
			return fields.AppendBool(b, 4, v.Annotated)
		})
	}
	if a := &e.Annotation; a.Name != "" {
		b = fields.AppendMessage(b, 14, func(b []byte) []byte {
			return fields.AppendString(fields.AppendUint(fields.AppendString(b, 1, a.Name), 2, uint64(a.Size)), 3, a.ETag)
		})
	}
	if e.RetainMode != 0 {
		b = fields.AppendFixed(fields.AppendUint(b, 15, uint64(e.RetainMode)), 16, uint64(e.RetainUntil.Unix()))
	}
	return e.appendDetails(b)
}

// ParseEvent decodes a pending event as stored in a record (metadata.Event.Note).
func ParseEvent(note []byte) (*Event, error) {
	e := new(Event)
	texts := []*string{&e.Target, &e.Rule, &e.Bucket, &e.Owner, &e.By.Principal, &e.By.Address, &e.By.ID, &e.By.Host, &e.By.Region}
	f := fields.Read(&noteFormat, note)
	for f.Next() {
		switch {
		case f.Num == 1:
			e.Name = f.String(maxNoteText)
		case f.Num == 2:
			e.Time = time.Unix(0, int64(f.Fixed())).UTC()
		case f.Num >= 3 && f.Num < 12:
			*texts[f.Num-3] = f.String(maxNoteText)
		case f.Num == 12:
			if f.Room(len(e.Versions), maxExpiredPerRound+1) {
				var v EventVersion
				f.Message(v.unmarshal)
				e.Versions = append(e.Versions, v)
			}
		case f.Num == 13:
			e.Class = f.String(maxNoteText)
		case f.Num == 14:
			f.Message(e.Annotation.unmarshal)
		case f.Num == 15:
			e.RetainMode = f.Uint8()
		case f.Num == 16:
			e.RetainUntil = time.Unix(int64(f.Fixed()), 0).UTC()
		case f.Num == displacesField:
			e.displaces = f.Bool()
		default:
			e.readDetail(&f)
		}
	}
	return e, f.Err()
}

func (v *EventVersion) unmarshal(b []byte) error {
	f := fields.Read(&noteFormat, b)
	for f.Next() {
		switch f.Num {
		case 1:
			v.ID = f.String(maxNoteText)
		case 2:
			v.Size = f.Int63()
		case 3:
			v.ETag = f.String(maxNoteText)
		case 4:
			v.Annotated = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (a *EventAnnotation) unmarshal(b []byte) error {
	f := fields.Read(&noteFormat, b)
	for f.Next() {
		switch f.Num {
		case 1:
			a.Name = f.String(maxNoteText)
		case 2:
			a.Size = f.Int63()
		case 3:
			a.ETag = f.String(maxNoteText)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// Sequencer returns a string that orders the events of one key. A later event has a greater string.
func Sequencer(e *metadata.Event) string {
	return fmt.Sprintf("%016X%016X", e.At.Counter, e.At.Proposer)
}

// EventAck identifies pending events that can be removed from a key's record.
type EventAck struct {
	Address metadata.Address
	Events  []metadata.Ballot // metadata.Event.At
	Routes  []RouteAck        // for events with several routes
}

// AckEvents removes events that need no further delivery from their records. It returns one error,
// possibly nil, for each entry.
func (s *Store) AckEvents(ctx context.Context, list []EventAck) []error {
	const op = "AckEvents"
	failures := make([]error, len(list))
	s.updateBatch(len(list), func(i int, turn *metadata.Turn) {
		a := list[i].Address
		loc, err := s.locateByBucketID(ctx, op, a.Bucket, a.Key)
		if err == nil && loc == nil {
			loc, err = s.locateInDeletedBucket(op, a)
		}
		if err != nil {
			failures[i] = err
			return
		}
		loc.turn = turn
		_, failures[i] = s.update(ctx, op, loc, a, metadata.Operation{}, func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
			if c := list[i].change(base); c != nil {
				return c, nil
			}
			return nil, noChange{}
		})
	})
	return failures
}

// BucketsWithNotifications returns the buckets that have a notification configuration.
func (s *Store) BucketsWithNotifications() (list []Bucket) {
	for _, b := range s.control.Buckets() {
		if !b.Deleting && b.Config.Notification() != nil {
			list = append(list, b)
		}
	}
	return list
}

// AckTestEvent records that the test event of the bucket's notification configuration was
// delivered. It does nothing if the configuration has since been replaced.
func (s *Store) AckTestEvent(ctx context.Context, b Bucket) error {
	was := b.Config.Notification().Test
	return s.ChangeBucketConfig(ctx, b, bucket.NotificationDocument, func(c *bucket.Config) ([]byte, error) {
		is := c.Notification()
		if is == nil || is.Test == nil || was == nil || is.Test.Request != was.Request {
			return c.Document(bucket.NotificationDocument), nil
		}
		next := *is
		next.Test = nil
		return next.Encode(), nil
	})
}
