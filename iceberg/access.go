package iceberg

import (
	"cmp"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api/s3access"
)

// This file authorizes catalog requests like the S3 requests that they correspond to.

const (
	getObject    auth.Action = "s3:GetObject"
	putObject    auth.Action = "s3:PutObject"
	deleteObject auth.Action = "s3:DeleteObject"
	listBucket   auth.Action = "s3:ListBucket"
)

// allow authorizes an action on an object, or listBucket on a prefix. info may be nil.
func (c *call) allow(action auth.Action, key string, info *object.Info) error {
	r := s3access.Request{
		Sender: s3access.Sender{
			HTTP:   auth.HTTPKeys{Request: c.r, Client: c.record.Client(), At: c.record.Start},
			Signed: c.signed,
		},
		Region: c.s.Settings.Region,
		Bucket: &c.bucket,
		Key:    key,
		Object: info,
	}
	switch action {
	case listBucket:
		r.Key = ""
		r.Prefix = &key
	case putObject:
		// The catalog writes its files with the bucket's default encryption.
		encryption := cmp.Or(c.bucket.Config.Encryption(), &bucket.Encryption{})
		r.Creates = true
		r.Params = &s3access.Write{Encryption: encryption.Algorithm, KMSKeyID: encryption.KeyID}
	}
	if err := r.Decide(c.ctx, c.s.decider, &c.signed.Identity, action); err != nil {
		// The message omits the key, because the location of another table is not the caller's concern.
		return &errs.Error{Op: op, Kind: errs.Denied, Msg: "access denied: this request needs " + string(action) + " on the location", Err: err}
	}
	return nil
}

// allowLocation authorizes actions on a whole location.
func (c *call) allowLocation(location string, actions ...auth.Action) (err error) {
	for _, action := range actions {
		err = cmp.Or(err, c.allow(action, location+"*", nil))
	}
	return err
}

// allowEntry authorizes actions on the location of a table or view, and on its metadata file.
func (c *call) allowEntry(e *entry, actions ...auth.Action) (err error) {
	for _, action := range actions {
		err = cmp.Or(err, c.allowLocation(e.Location, action), c.allow(action, e.File, nil))
	}
	return err
}

// allowSee authorizes learning which names exist at a location.
func (c *call) allowSee(location string) error {
	err := c.allow(listBucket, location, nil)
	if err != nil && c.allowLocation(location, getObject) == nil {
		return nil
	}
	return err
}

// allowReach authorizes learning that a namespace exists. The caller needs to see its location, or a
// table, view or namespace within it.
func (c *call) allowReach(levels []string, e *entry) error {
	denied := c.allowSee(e.Location)
	if denied == nil || !c.maySearch() {
		return denied
	}
	result := denied
	for _, prefix := range []string{tablePrefix, namespacePrefix} {
		err := c.scanNames(c.ctx, directory(prefix, levels), "", func(r *record) bool {
			switch {
			case r.Value == nil:
			case r.Value.Kind == kindNamespace:
				result = c.allowReach(parseKey(r.key), r.Value)
			default:
				result = c.allowSee(r.Value.Location)
			}
			return errs.Is(result, errs.Denied)
		})
		if err != nil || !errs.Is(result, errs.Denied) {
			return cmp.Or(err, result)
		}
	}
	return denied
}

// maySearch reports whether the catalog searches for the entries that the caller may see. Other accounts
// can have access only to a bucket that is shared.
func (c *call) maySearch() bool {
	return c.signed.Identity.AccountID == c.bucket.Owner || c.bucket.Config.Shared()
}

// hideBehindTable converts the denial of a name such as db.t.snapshots or db.t$snapshots into 404 if the
// caller may load db.t. Engines load the table for such a metadata table only after a 404. The result is
// the same whether or not the name exists.
func (c tableCall) hideBehindTable(denied error) error {
	if !errs.Is(denied, errs.Denied) {
		return denied
	}
	var bases []identifier
	if last := len(c.namespace) - 1; last > 0 {
		bases = append(bases, identifier{c.namespace[:last], c.namespace[last]})
	}
	if i := strings.LastIndexByte(c.name, '$'); i > 0 {
		bases = append(bases, identifier{c.namespace, c.name[:i]})
	}
	for _, base := range bases {
		if e, err := c.get(base.key()); err != nil {
			return err
		} else if e != nil && c.allowEntry(e, getObject) == nil {
			return notFound(c.kind, c.id().levels())
		}
	}
	return denied
}

// missing returns notFound if the caller may learn that a name does not exist, and otherwise the same
// denial that an existing name would cause. levels consists of a namespace and the name.
func (c *call) missing(levels []string, action auth.Action, notFound error) error {
	parent, location := levels[:len(levels)-1], ""
	for i := range parent {
		r, err := c.read(c.ctx, namespaceKey(parent[:i+1]))
		if err != nil {
			return err
		}
		location = namespaceLocation(location, parent[i])
		if r.Value != nil {
			location = r.Value.Location
		}
	}
	name := levels[len(levels)-1]
	for _, possible := range []string{location, namespaceLocation(location, name), defaultLocation(location, name)} {
		if c.allowSee(possible) == nil {
			return notFound
		}
	}
	return errs.E(op, errs.Denied, "access denied: this request needs "+string(action)+" on the location")
}

func (c *call) region() string { return s3access.Region(&c.bucket, c.s.Settings.Region) }
