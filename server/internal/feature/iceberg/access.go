package iceberg

import (
	"cmp"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// This file authorizes catalog requests like the S3 requests that they correspond to.

const (
	getObject    auth.Action = "s3:GetObject"
	putObject    auth.Action = "s3:PutObject"
	deleteObject auth.Action = "s3:DeleteObject"
	listBucket   auth.Action = "s3:ListBucket"
)

// query is one authorization request. It provides the condition keys and the object's ACL.
type query struct {
	*call
	action auth.Action
	key    string       // for listBucket, the prefix
	object *object.Info // if it has been read
}

// allow authorizes an action on an object, or listBucket on a prefix. info may be nil.
func (c *call) allow(action auth.Action, key string, info *object.Info) error {
	q := query{c, action, key, info}
	r := auth.AccessRequest{
		Identity: &c.signed.Identity, Action: action, Bucket: &c.bucket, Keys: q,
		Resource: auth.Resource{ARN: "arn:aws:s3:::" + c.bucket.Name, Owner: c.bucket.Owner},
	}
	if action != listBucket {
		r.Resource.ARN, r.Object = r.Resource.ARN+"/"+key, q
	}
	if err := auth.Decide(c.ctx, c.s.decider, &r); err != nil {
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
		if location += segment(parent[i]) + "/"; r.Value != nil {
			location = r.Value.Location
		}
	}
	name := levels[len(levels)-1]
	if c.allowSee(location) == nil || c.allowSee(location+segment(name)+"/") == nil || c.allowSee(defaultLocation(location, name)) == nil {
		return notFound
	}
	return errs.E(op, errs.Denied, "access denied: this request needs "+string(action)+" on the location")
}

// ObjectACL implements auth.ObjectACL.
func (q query) ObjectACL() (list *bucket.ACL, unread bool) {
	if q.object == nil || q.object.Owner == "" {
		return nil, false
	}
	list, err := bucket.ParseACL(q.object.Owner, q.object.ACL)
	if err != nil {
		list = &bucket.ACL{Owner: q.object.Owner} // An unparsable ACL grants no access.
	}
	return list, false
}

// ConditionKey implements auth.ConditionKeys.
func (q query) ConditionKey(name string) (values []string, unread bool) {
	if tagged, ok := q.bucket.Config.TagConditionKey(name); ok {
		return tagged, false
	}
	value, encryption := "", cmp.Or(q.bucket.Config.Encryption(), &bucket.Encryption{})
	switch family, tag, _ := strings.Cut(name, "/"); {
	case name == "aws:RequestedRegion":
		value = q.region()
	case strings.HasPrefix(name, "aws:"):
		return auth.HTTPKeys{Request: q.r, Addr: q.record.ClientAddr, HTTPS: q.record.HTTPS, At: q.record.Start}.ConditionKey(name)
	case name == "s3:prefix" && q.action == listBucket:
		return []string{q.key}, false
	case family == "s3:ExistingObjectTag" && q.object != nil:
		for _, t := range q.object.Tags {
			if strings.EqualFold(t.Name, tag) {
				values = append(values, t.Value)
			}
		}
	case name == "s3:ObjectCreationOperation" && q.action == putObject:
		value = "true"
	case name == "s3:x-amz-server-side-encryption" && q.action == putObject:
		value = encryption.Algorithm
	case name == "s3:x-amz-server-side-encryption-aws-kms-key-id" && q.action == putObject:
		value = encryption.KeyID
	default:
		value = auth.SignatureKey(name, q.r, q.signed, q.record.Start)
	}
	if value != "" {
		return []string{value}, false
	}
	return values, false
}

func (c *call) region() string { return cmp.Or(c.bucket.Region, c.s.Settings.Region) }
