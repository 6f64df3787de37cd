package s3api

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
)

// This file handles lifecycle configurations and the related response headers. Package
// upkeep/lifecycle applies the rules.

const minimumSizeHeader = "x-amz-transition-default-minimum-object-size"

func (h *Handler) putBucketLifecycle(c *call) (*response, error) {
	doc, err := c.readDocument(maxRulesBody)
	if err != nil {
		return nil, err
	}
	l, err := c.parseLifecycleRequest(doc)
	if err != nil {
		return nil, err
	}
	l.MinimumSize = c.r.Header.Get(minimumSizeHeader)
	if err := checkLifecycle(l); err != nil {
		return nil, err
	}
	if c.info.Config.ReservesIcebergPrefix() { // The control plane checks again, atomically.
		if why := c.info.Config.With(bucket.LifecycleDocument, l.Document()).WarehouseConflict(); why != "" {
			return nil, fail("InvalidBucketState", strings.ToUpper(why[:1])+why[1:]+".")
		}
	}
	if err := c.configure(bucket.LifecycleDocument, l.Document()); err != nil {
		return nil, err
	}
	return (&response{}).setMinimumSize(l), nil
}

func (p *response) setMinimumSize(l *bucket.Lifecycle) *response {
	if l.MinimumSize == "" {
		return p.set(minimumSizeHeader, bucket.AllClasses128K)
	}
	return p.set(minimumSizeHeader, l.MinimumSize)
}

func (h *Handler) getBucketLifecycle(c *call) (*response, error) {
	l := c.info.Config.Lifecycle()
	if l == nil {
		return absent("NoSuchLifecycleConfiguration")(h, c)
	}
	x := newXML("LifecycleConfiguration", 384*(1+len(l.Rules)))
	for i := range l.Rules {
		x.lifecycleRule(&l.Rules[i])
	}
	x.close("LifecycleConfiguration")
	return respond(x).setMinimumSize(l), nil
}

// within appends an XML element, calling inner to append its content.
func (x *xmlBuf) within(name string, inner func()) {
	x.open(name)
	inner()
	x.close(name)
}

func (x *xmlBuf) lifecycleRule(r *bucket.LifecycleRule) {
	days := func(name string, n *int) {
		if n != nil {
			x.int(name, int64(*n))
		}
	}
	date := func(d *bucket.Date) {
		if d != nil {
			x.time("Date", d.Time)
		}
	}
	x.open("Rule")
	x.elem("ID", r.ID)
	if r.Prefix != nil {
		x.elem("Prefix", *r.Prefix)
	}
	if f := r.Filter; f != nil {
		x.within("Filter", func() {
			if a := f.And; a != nil {
				x.within("And", func() { x.match(a.Prefix, a.ObjectSizeGreaterThan, a.ObjectSizeLessThan, a.Tags...) })
			} else if f.Tag != nil {
				x.tag(f.Tag.Key, f.Tag.Value)
			} else {
				x.match(f.Prefix, f.ObjectSizeGreaterThan, f.ObjectSizeLessThan)
			}
		})
	}
	x.elem("Status", r.Status)
	if e := r.Expiration; e != nil {
		x.within("Expiration", func() {
			days("Days", e.Days)
			date(e.Date)
			if e.ExpiredObjectDeleteMarker != nil {
				x.bool("ExpiredObjectDeleteMarker", *e.ExpiredObjectDeleteMarker)
			}
		})
	}
	for _, t := range r.Transitions {
		x.within("Transition", func() {
			days("Days", t.Days)
			date(t.Date)
			x.elem("StorageClass", t.StorageClass)
		})
	}
	if e := r.NoncurrentVersionExpiration; e != nil {
		x.within("NoncurrentVersionExpiration", func() {
			days("NoncurrentDays", &e.NoncurrentDays)
			days("NewerNoncurrentVersions", e.NewerNoncurrentVersions)
		})
	}
	for _, t := range r.NoncurrentVersionTransitions {
		x.within("NoncurrentVersionTransition", func() {
			days("NoncurrentDays", &t.NoncurrentDays)
			days("NewerNoncurrentVersions", t.NewerNoncurrentVersions)
			x.elem("StorageClass", t.StorageClass)
		})
	}
	if a := r.AbortIncompleteMultipartUpload; a != nil {
		x.within("AbortIncompleteMultipartUpload", func() { days("DaysAfterInitiation", &a.DaysAfterInitiation) })
	}
	x.close("Rule")
}

func (x *xmlBuf) match(prefix *string, larger, smaller *int64, tags ...policy.Tag) {
	if prefix != nil {
		x.elem("Prefix", *prefix)
	}
	for _, t := range tags {
		x.tag(t.Key, t.Value)
	}
	if larger != nil {
		x.int("ObjectSizeGreaterThan", *larger)
	}
	if smaller != nil {
		x.int("ObjectSizeLessThan", *smaller)
	}
}

// setExpiration sets x-amz-expiration if a lifecycle rule expires the object's current version.
func (p *response) setExpiration(c *call, i *object.Info) *response {
	l := c.info.Config.Lifecycle()
	if l == nil {
		return p
	}
	at, rule := l.Expires(i.Key, &bucket.Aged{Made: i.ModTime, Size: i.Size, Tagged: func(key, value string) bool { return hasTag(i.Tags, key, value) }}, 0)
	if at.IsZero() {
		return p
	}
	return p.set("x-amz-expiration", `expiry-date="`+at.Format(http.TimeFormat)+`", rule-id="`+headerText(rule)+`"`)
}

func hasTag(tags []metadata.Field, key, value string) bool {
	for i := range tags {
		if tags[i].Name == key {
			return tags[i].Value == value
		}
	}
	return false
}

// setAbort sets the abort date headers if a lifecycle rule aborts the incomplete upload.
func (p *response) setAbort(c *call, initiated time.Time) *response {
	if l := c.info.Config.Lifecycle(); l != nil {
		if at, rule := l.Aborts(c.key, initiated, 0); !at.IsZero() {
			p.set("x-amz-abort-date", at.Format(http.TimeFormat)).set("x-amz-abort-rule-id", headerText(rule))
		}
	}
	return p
}

// headerText percent-encodes the characters of s that are invalid in a header, as AWS does.
func headerText(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r < ' ' || r >= 0x7f || r == '"' {
			b.WriteString(url.QueryEscape(string(r)))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
