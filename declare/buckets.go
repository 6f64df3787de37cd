package declare

import (
	"cmp"
	"context"
	"encoding/xml"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
)

// This file applies the declared buckets.

// found returns the bucket with the given name, or nil.
func (s *Store) found(name string) *bucket.Bucket {
	all := s.Buckets()
	if i := slices.IndexFunc(all, func(b bucket.Bucket) bool { return b.Name == name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// configure changes one bucket's configuration through S3 requests.
type configure struct {
	run   *run
	place place
	thing string
	name  string
	line  int
}

// put writes a subresource as XML, or deletes it if document is nil.
func (c configure) put(change, sub string, document any, header ...string) bool {
	return c.run.do(c.line, c.thing, change, func() error { return c.send(c.run.Store, sub, document, header...) })
}

// send sends the request of put to a store.
func (c configure) send(to *Store, sub string, document any, header ...string) (err error) {
	method, body := "PUT", []byte(nil)
	switch document := document.(type) {
	case nil:
		method = "DELETE"
	case string:
		body = []byte(document)
	default:
		if body, err = xml.Marshal(document); err != nil {
			return err
		}
	}
	_, err = to.s3(c.run.ctx, c.place.is, method, c.name, "?"+sub, body, header...)
	return err
}

func (r *run) bucket(p place, x *Bucket) {
	c := configure{r, p, r.thing(p, "bucket", x.Name), x.Name, x.Line}
	is := r.found(x.Name)
	switch {
	case !object.WellFormedBucketName(x.Name):
		r.reject(x.Line, c.thing, "invalid bucket name")
		return
	case is != nil && is.Deleting:
		r.reject(x.Line, c.thing, "a bucket with this name is being deleted; apply the file again afterward")
		return
	case is != nil && is.Owner != p.is.Canonical:
		r.reject(x.Line, c.thing, "the bucket belongs to account "+r.People.OwnerName(is.Owner))
		return
	case is == nil:
		if !r.makeBucket(c, x) {
			return
		}
		if is = r.found(x.Name); is == nil {
			r.reject(x.Line, c.thing, "the bucket was deleted concurrently")
			return
		}
	case x.Region != nil && is.Region != "" && *x.Region != is.Region:
		r.reject(x.Line, c.thing, "the bucket is in region "+is.Region+" and cannot be moved")
	}
	r.versioning(c, x, is)
	if x.AccelerateSuspended && is.Config.Document(bucket.AccelerateDocument) == nil {
		c.put("set accelerate suspended", "accelerate", "<AccelerateConfiguration><Status>Suspended</Status></AccelerateConfiguration>")
	}
	r.settings(c, x, false)
	r.undoWindow(c, x, is)
	r.bucketTags(c, x, is)
	if x.Compression != nil && *x.Compression != is.Config.Compresses() {
		r.do(x.Line, c.thing, "set compression "+strconv.FormatBool(*x.Compression), func() error {
			return r.SetCompression(r.ctx, x.Name, *x.Compression)
		})
	}
	if x.Quota != nil && int64(*x.Quota) != is.Config.Quota().Bytes {
		r.do(x.Line, c.thing, "set the quota to "+x.Quota.String(), func() error { return r.Quotas.SetBucket(r.ctx, x.Name, int64(*x.Quota)) })
	}
	r.bucketRateLimit(c.thing, x, is)
	r.access(c, x, is)
	// A warehouse cannot expire objects, so the catalog is disabled before the rules change, or enabled after.
	if x.Iceberg != nil && !*x.Iceberg && is.Config.ReservesIcebergPrefix() {
		r.do(x.Line, c.thing, "set iceberg false", func() error { return r.SetIceberg(r.ctx, x.Name, false) })
	}
	r.lifecycle(c, x, is)
	if x.Iceberg != nil && *x.Iceberg && !is.Config.IsWarehouse() {
		r.do(x.Line, c.thing, "set iceberg true", func() error { return r.SetIceberg(r.ctx, x.Name, true) })
	}
	if x.CORS != nil && !reflect.DeepEqual(x.CORS.Encode(), is.Config.CORS().Encode()) {
		if len(x.CORS) == 0 {
			c.put("remove the CORS rules", "cors", nil)
		} else {
			c.put("set CORS rules", "cors", corsOf(x.CORS))
		}
	}
}

// versioning applies the versioning status, and the MFA delete status, which is sent with it.
func (r *run) versioning(c configure, x *Bucket, is *bucket.Bucket) {
	want := *cmp.Or(x.Versioning, &is.Versioning)
	word := nameOf(versionings, want)
	status := map[bucket.Versioning]string{bucket.Enabled: "Enabled", bucket.Suspended: "Suspended"}[want]
	if want != is.Versioning {
		c.put("set versioning "+word, "versioning", versioning{Status: status})
	}
	switch {
	case !x.MFADeleteDisabled || is.Config.Document(bucket.MFADeleteDocument) != nil:
	case want == bucket.Unversioned:
		r.reject(x.Line, c.thing, "the field 'mfa-delete' cannot be set on an unversioned bucket")
	default:
		c.put("set mfa-delete disabled", "versioning", versioning{Status: status, MfaDelete: "Disabled"})
	}
}

// linkBucket applies the settings that refer to other buckets, once all buckets exist.
func (r *run) linkBucket(p place, x *Bucket) {
	if len(x.Settings) == 0 {
		return
	}
	if is := r.found(x.Name); is != nil && !is.Deleting && is.Owner == p.is.Canonical {
		r.settings(configure{r, p, r.thing(p, "bucket", x.Name), x.Name, x.Line}, x, true)
	}
}

// bucketTags applies the tags of a bucket, and then whether policies may refer to them (ABAC).
func (r *run) bucketTags(c configure, x *Bucket, is *bucket.Bucket) {
	switch {
	case x.Tags == nil || slices.Equal(tagsOf(x.Tags), tagsOf(is.Config.Tags())):
	case is.Config.ABAC():
		r.do(c.line, c.thing, "set tags", func() error { return c.retag(x.Tags, is.Config.Tags()) })
	case len(x.Tags) == 0:
		c.put("remove the tags", "tagging", nil)
	default:
		c.put("set tags", "tagging", tagging{Tags: x.Tags})
	}
	if x.ABAC != nil && *x.ABAC != is.Config.ABAC() {
		status := map[bool]string{true: "Enabled", false: "Disabled"}[*x.ABAC]
		c.put("set abac "+strconv.FormatBool(*x.ABAC), "abac", abacStatus{Status: status})
	}
}

// retag changes tags through S3 Control, because a bucket with ABAC rejects PutBucketTagging.
func (c configure) retag(want, has []policy.Tag) error {
	send := func(method, query string, body []byte) error {
		_, err := c.run.s3(c.run.ctx, c.place.is, method, "v20180820/tags/arn:aws:s3:::"+c.name, query, body, "X-Amz-Account-Id", c.place.is.ID)
		return err
	}
	surplus := url.Values{}
	for _, t := range has {
		if !slices.ContainsFunc(want, func(x policy.Tag) bool { return x.Key == t.Key }) {
			surplus.Add("tagKeys", t.Key)
		}
	}
	if len(surplus) > 0 {
		if err := send("DELETE", "?"+strings.ReplaceAll(surplus.Encode(), "+", "%20"), nil); err != nil {
			return err
		}
	}
	if len(want) == 0 {
		return nil
	}
	body, err := xml.Marshal(tagResource{Tags: want})
	if err != nil {
		return err
	}
	return send("POST", "", body)
}

// quota applies the combined quota of an account's buckets.
func (r *run) quota(p place) {
	if p.Quota == nil || int64(*p.Quota) == r.Quotas.OfAccount(p.is.ID) {
		return
	}
	r.do(p.Line, r.thing(p, "quota of all buckets", ""), "set to "+p.Quota.String(), func() error { return r.Quotas.SetAccount(r.ctx, p.is.ID, int64(*p.Quota)) })
}

func (r *run) makeBucket(c configure, x *Bucket) bool {
	return r.do(x.Line, c.thing, "create", func() error {
		var body []byte
		if x.Region != nil {
			var err error
			if body, err = xml.Marshal(location{Region: *x.Region}); err != nil {
				return err
			}
		}
		if _, err := r.s3(r.ctx, c.place.is, "PUT", x.Name, "", body); err != nil {
			return err
		}
		return r.Refresh(r.ctx)
	})
}

// access applies a bucket's ownership controls, public access block, ACL and policy. Settings that
// permit an ACL or policy are applied before it. If the new ownership disables ACLs, the ACL is
// applied first.
func (r *run) access(c configure, x *Bucket, is *bucket.Bucket) {
	failures := r.report.Failed
	has := is.Config.ACL(is.Owner)
	closing := x.Ownership != nil && !x.Ownership.ACLs() && is.Config.Ownership().ACLs()
	acl := func() {
		want, ok := r.acl(c, x, is.Owner)
		if !ok || x.ACL == nil || reflect.DeepEqual(want.Grants, has.Grants) {
			return
		}
		c.putAccess("set the access control list", "acl", aclOf(want))
	}
	if closing {
		acl()
	}
	if x.Ownership != nil && *x.Ownership != is.Config.Ownership() {
		r.bucketOwnership(c, *x.Ownership, is)
	}
	r.bucketBlock(c, x.Block, is)
	if !closing {
		acl()
	}
	r.bucketPolicy(c, x, is)
	if r.checking && r.report.Failed > failures {
		r.blocked.add(c.thing)
		r.blockedAccounts[c.place.Name] = true
	}
}

// isBlocked reports whether the bucket's previous policy or ACL may stay in place of the declared one.
// The settings that suppress their grants must then stay too.
func (c configure) isBlocked() bool { return !c.run.checking && c.run.blocked.has(c.thing) }

// putAccess is put for a policy or ACL. If the check has found that it fails, putAccess reports that
// failure, and not the consequence of a withheld setting.
func (c configure) putAccess(change, sub string, document any) {
	if !c.isBlocked() || !c.run.reportPredicted(c.line, c.thing, change) {
		c.put(change, sub, document)
	}
}

func (r *run) bucketOwnership(c configure, want bucket.Ownership, is *bucket.Bucket) {
	change := "remove the ownership controls"
	var document any
	if want != bucket.NoOwnership {
		change = "set ownership " + want.String()
		document = ownership{Rule: ownershipRule{want.String()}}
	}
	if c.isBlocked() && want.ACLs() && !is.Config.Ownership().ACLs() {
		r.withholdChange(c.line, c.thing, change)
		return
	}
	c.put(change, "ownershipControls", document)
}

// stricterBlock returns a public access block with the settings of both a and b.
func stricterBlock(a, b bucket.PublicAccessBlock) bucket.PublicAccessBlock {
	return bucket.PublicAccessBlock{
		BlockPublicACLs:       a.BlockPublicACLs || b.BlockPublicACLs,
		IgnorePublicACLs:      a.IgnorePublicACLs || b.IgnorePublicACLs,
		BlockPublicPolicy:     a.BlockPublicPolicy || b.BlockPublicPolicy,
		RestrictPublicBuckets: a.RestrictPublicBuckets || b.RestrictPublicBuckets,
	}
}

// withholdUnblocking returns the public access block to apply in place of want, which must not be
// weaker than has. It returns nil if the block stays as it is.
func (r *run) withholdUnblocking(line int, thing string, want *Block, has bucket.PublicAccessBlock) *Block {
	stricter := stricterBlock(want.PublicAccessBlock, has)
	if stricter == want.PublicAccessBlock {
		return want
	}
	r.withholdChange(line, thing, "relax the public access block")
	if stricter == has {
		return nil
	}
	return &Block{PublicAccessBlock: stricter}
}

// bucketBlock applies the public access block of a bucket, if one is declared.
func (r *run) bucketBlock(c configure, want *Block, is *bucket.Bucket) {
	if want == nil || *want == r.blockOf(is) {
		return
	}

	has, hasBlock := is.Config.PublicAccessBlock()
	keepsIgnoring := want.None && r.ignoresACLs() && has == bucket.IgnoringACLs
	if c.isBlocked() && !keepsIgnoring {
		if want = r.withholdUnblocking(c.line, c.thing, want, has); want == nil {
			return
		}
	}
	block := want.PublicAccessBlock
	switch {
	case !want.None:
	case !hasBlock:
		return
	case !r.ignoresACLs():
		c.put("remove the public access block", "publicAccessBlock", nil)
		return
	case has == bucket.IgnoringACLs:
		return
	default:
		block = bucket.IgnoringACLs
	}

	c.put("set the public access block", "publicAccessBlock", publicAccessBlock{
		BlockPublicAcls:       block.BlockPublicACLs,
		IgnorePublicAcls:      block.IgnorePublicACLs,
		BlockPublicPolicy:     block.BlockPublicPolicy,
		RestrictPublicBuckets: block.RestrictPublicBuckets,
	})
}

// blockOf returns the declaration of a bucket's public access block.
func (s *Store) blockOf(b *bucket.Bucket) Block {
	block, hasBlock := b.Config.PublicAccessBlock()
	return Block{None: !hasBlock && !s.ignoresACLs(), PublicAccessBlock: block}
}

func (s *Store) ignoresACLs() bool { return s.IgnoresACLs != nil && s.IgnoresACLs() }

func (r *run) bucketPolicy(c configure, x *Bucket, is *bucket.Bucket) {
	if x.Policy == nil {
		return
	}
	c.line = x.Policy.Line
	if x.Policy.Text == "" {
		if is.Config.Policy() != nil {
			c.put("remove the policy", "policy", nil)
		}
		return
	}
	text, ok := r.text(c.place, c.thing, x.Policy)
	if !ok {
		return
	}
	text = RemoveImpliedListing(x.Name, text) // The file may be an export of release 0.6.0.
	if is.Config.Policy() != nil && meaning(is.Config.PolicyText(r.People.NameNow)) == meaning(text) {
		return
	}
	c.putAccess("set the policy", "policy", text)
}

// acl returns the declared access control list.
func (r *run) acl(c configure, x *Bucket, owner string) (*bucket.ACL, bool) {
	a := &bucket.ACL{Owner: owner}
	names := r.names(c.place)
	for _, g := range x.ACL {
		to := bucket.Grant{Group: g.Group, Permission: g.Permission}
		if g.Account == OwnAccount {
			to.Account = owner
		} else if g.Account != "" {
			_, canonical, ok := names.ids(unescapeLiteral(g.Account))
			if !ok {
				r.reject(x.Line, c.thing, "unknown account "+g.Account)
				return a, false
			}
			to.Account = canonical
		}
		a.Grants = append(a.Grants, to)
	}
	return a, true
}

// The XML request documents of S3. See
// https://docs.aws.amazon.com/AmazonS3/latest/API/API_Types.html
type (
	location struct {
		XMLName xml.Name `xml:"CreateBucketConfiguration"`
		Region  string   `xml:"LocationConstraint"`
	}
	versioning struct {
		XMLName   xml.Name `xml:"VersioningConfiguration"`
		Status    string
		MfaDelete string `xml:",omitempty"`
	}
	tagging struct {
		XMLName xml.Name     `xml:"Tagging"`
		Tags    []policy.Tag `xml:"TagSet>Tag"`
	}
	tagResource struct {
		XMLName xml.Name     `xml:"TagResourceRequest"`
		Tags    []policy.Tag `xml:"Tags>Tag"`
	}
	abacStatus struct {
		XMLName xml.Name `xml:"AbacStatus"`
		Status  string
	}
	ownership struct {
		XMLName xml.Name `xml:"OwnershipControls"`
		Rule    ownershipRule
	}
	ownershipRule     struct{ ObjectOwnership string }
	publicAccessBlock struct {
		XMLName                                                                     xml.Name `xml:"PublicAccessBlockConfiguration"`
		BlockPublicAcls, IgnorePublicAcls, BlockPublicPolicy, RestrictPublicBuckets bool
	}
	cors struct {
		XMLName xml.Name   `xml:"CORSConfiguration"`
		Rules   []corsRule `xml:"CORSRule"`
	}
	corsRule struct {
		ID            string `xml:",omitempty"`
		AllowedHeader []string
		AllowedMethod []string
		AllowedOrigin []string
		ExposeHeader  []string
		MaxAgeSeconds *uint32
	}
	acl struct {
		XMLName xml.Name `xml:"AccessControlPolicy"`
		Owner   struct{ ID string }
		Grants  []aclGrant `xml:"AccessControlList>Grant"`
	}
	aclGrant struct {
		Grantee    grantee
		Permission string
	}
	grantee struct {
		XSI  string `xml:"xmlns:xsi,attr"`
		Type string `xml:"xsi:type,attr"`
		ID   string `xml:",omitempty"`
		URI  string `xml:",omitempty"`
	}
)

const xsiNamespace = "http://www.w3.org/2001/XMLSchema-instance"

func corsOf(rules bucket.CORS) (c cors) {
	for _, x := range rules {
		c.Rules = append(c.Rules, corsRule{x.ID, x.Headers, x.Methods, x.Origins, x.Expose, x.MaxAge})
	}
	return c
}

func aclOf(a *bucket.ACL) (x acl) {
	x.Owner.ID = a.Owner
	for _, g := range a.Grants {
		to := grantee{XSI: xsiNamespace, Type: "CanonicalUser", ID: g.Account}
		if g.Group != bucket.NoGroup {
			to.Type, to.URI = "Group", g.Group.URI()
		}
		x.Grants = append(x.Grants, aclGrant{to, g.Permission.String()})
	}
	return x
}

// holds reports whether a bucket contains any object version or delete marker.
func (s *Store) holds(ctx context.Context, owner *iam.Account, b string) (bool, error) {
	answer, err := s.s3(ctx, owner, "GET", b, "?versions&max-keys=1", nil)
	var list struct{ Version, DeleteMarker []struct{} }
	if err == nil {
		err = xml.Unmarshal(answer, &list)
	}
	if err != nil {
		return true, errs.Wrap("declare", err)
	}
	return len(list.Version)+len(list.DeleteMarker) > 0, nil
}
