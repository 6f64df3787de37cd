package s3api

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file parses and formats ACLs: canned ACLs in x-amz-acl, grant headers, and XML documents.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/acl-overview.html

// grantHeaders lists the grant headers, in the order in which their grants are reported.
var grantHeaders = []struct {
	header string // canonical header name
	gives  bucket.Permission
}{
	{"X-Amz-Grant-Read", bucket.Read}, {"X-Amz-Grant-Write", bucket.Write}, {"X-Amz-Grant-Read-Acp", bucket.ReadACP},
	{"X-Amz-Grant-Write-Acp", bucket.WriteACP}, {"X-Amz-Grant-Full-Control", bucket.FullControl},
}

// headerACL parses the ACL in the request's headers for a resource with the given owner. It returns
// nil if there is none.
func (c *call) headerACL(owner string) (*bucket.ACL, error) {
	canned := c.r.Header.Get("X-Amz-Acl")
	var list *bucket.ACL
	for _, h := range grantHeaders {
		v := strings.Join(c.r.Header[h.header], ",")
		if v == "" {
			continue
		}
		if canned != "" {
			return nil, fail("InvalidRequest", "Specifying both Canned ACLs and Header Grants is not allowed")
		}
		if list == nil {
			list = &bucket.ACL{Owner: owner}
		}
		grants, err := c.parseGrants(strings.ToLower(h.header), v, h.gives)
		if err != nil {
			return nil, err
		}
		list.Grants = append(list.Grants, grants...)
	}
	if list != nil && len(list.Grants) > bucket.MaxGrants {
		return nil, fail("InvalidRequest", "An access control list can have at most 100 grants.")
	}
	if canned == "" {
		return list, nil
	}
	if canned == "aws-exec-read" {
		return nil, fail("NotImplemented", "The value of a header you provided implies functionality that is not implemented.").with("Header", "x-amz-acl")
	}
	list, ok := bucket.CannedACL(canned, owner, c.bucketOwner())
	if !ok || canned == "log-delivery-write" && c.level == levelObject {
		return nil, invalid("x-amz-acl", canned, "")
	}
	return list, nil
}

// bucketOwner returns the bucket's owner, or the caller's account if the bucket is being created.
func (c *call) bucketOwner() string {
	return cmp.Or(c.info.Owner, c.auth.Identity.AccountID)
}

// parseGrants reads a header such as x-amz-grant-read: id="…", uri="…".
func (c *call) parseGrants(header, value string, gives bucket.Permission) (grants []bucket.Grant, err error) {
	for part := range strings.SplitSeq(value, ",") {
		kind, who, ok := strings.Cut(strings.TrimSpace(part), "=")
		if len(who) > 1 && who[0] == '"' && who[len(who)-1] == '"' {
			who = who[1 : len(who)-1]
		}
		g := bucket.Grant{Permission: gives}
		switch {
		case !ok:
			return nil, invalid(header, value, "Argument format not recognized")
		case strings.EqualFold(kind, "id"):
			g.Account, err = c.grantee("id", who)
		case strings.EqualFold(kind, "uri"):
			g.Group, err = group("uri", who)
		case strings.EqualFold(kind, "emailAddress"):
			err = noEmail(who)
		default:
			return nil, invalid(header, value, "Argument format not recognized")
		}
		if err != nil {
			return nil, err
		}
		grants = append(grants, g)
	}
	return grants, nil
}

// grantee validates a grantee's canonical ID and returns it.
func (c *call) grantee(argument, id string) (string, error) {
	if id != c.bucketOwner() && id != c.auth.Identity.AccountID && (c.h.Accounts == nil || c.h.Accounts.AccountID(id) == "") {
		return "", invalid(argument, id, "Invalid id")
	}
	return id, nil
}

func group(argument, uri string) (bucket.Group, error) {
	g := bucket.GroupOf(uri)
	if g == bucket.NoGroup {
		return 0, invalid(argument, uri, "Invalid group uri")
	}
	return g, nil
}

// noEmail returns the error for a grant by email address. Accounts have no email addresses.
func noEmail(address string) error {
	return fail("UnresolvableGrantByEmailAddress", "").withText("Email", address)
}

// parseRequestACL parses the ACL in a request's headers or body. It returns a function that builds
// the ACL once the resource's owner is known.
func (c *call) parseRequestACL() (func(owner string) (*bucket.ACL, error), error) {
	text, err := c.readDocument(maxConfigBody)
	if err != nil {
		return nil, err
	}
	given, err := c.headerACL(c.bucketOwner())
	switch {
	case err != nil:
		return nil, err
	case given != nil && text != "":
		return nil, fail("UnexpectedContent", "")
	case given != nil:
		return c.headerACL, nil
	case text == "":
		return nil, fail("MissingSecurityHeader", "Your request was missing a required header").with("MissingHeaderName", "x-amz-acl")
	}
	list, err := c.parseACL(text)
	if err != nil {
		return nil, err
	}
	return func(owner string) (*bucket.ACL, error) {
		if list.Owner != owner { // An ACL cannot change the owner.
			return nil, fail("AccessDenied", "")
		}
		return list, nil
	}, nil
}

var errACL = fail("MalformedACLError", "")

// parseACL reads the document of an access control list.
func (c *call) parseACL(text string) (*bucket.ACL, error) {
	root, err := parseXML(text)
	if err != nil || root.name != "AccessControlPolicy" {
		return nil, errACL
	}
	list, once := &bucket.ACL{}, onceSet{}
	var owner, grants *element
	for i := range root.children {
		kid := &root.children[i]
		switch {
		case !once.first(kid):
			return nil, errACL
		case kid.name == "Owner":
			owner = kid
		case kid.name == "AccessControlList":
			grants = kid
		default:
			return nil, errACL
		}
	}
	if owner == nil || grants == nil {
		return nil, errACL
	}
	if len(grants.children) > bucket.MaxGrants {
		return nil, fail("MalformedACLError", "An access control list can have at most 100 grants.")
	}
	id, _, err := grantTarget(owner, "ID")
	if err != nil {
		return nil, err
	}
	if list.Owner, err = c.grantee("CanonicalUser/ID", id); err != nil {
		return nil, err
	}
	for i := range grants.children {
		g, err := c.parseGrant(&grants.children[i])
		if err != nil {
			return nil, err
		}
		list.Grants = append(list.Grants, g)
	}
	return list, nil
}

func (c *call) parseGrant(e *element) (g bucket.Grant, err error) {
	var who *element
	if e.name != "Grant" || len(e.children) != 2 {
		return g, errACL
	}
	for i := range e.children {
		switch kid := &e.children[i]; kid.name {
		case "Grantee":
			who = kid
		case "Permission":
			g.Permission = bucket.PermissionOf(kid.trimmed())
		}
	}
	if who == nil || g.Permission == 0 {
		return g, errACL
	}
	value, kind, err := grantTarget(who, "ID", "URI", "EmailAddress")
	if err != nil {
		return g, err
	}
	// The child element identifies the grantee. The type attribute, if present, must agree with it.
	if who.kind != "" && who.kind != map[string]string{"ID": "CanonicalUser", "URI": "Group", "EmailAddress": "AmazonCustomerByEmail"}[kind] {
		return g, errACL
	}
	switch kind {
	case "ID":
		g.Account, err = c.grantee("CanonicalUser/ID", value)
	case "URI":
		g.Group, err = group("Group/URI", value)
	default:
		err = noEmail(value)
	}
	return g, err
}

// grantTarget returns the value and name of the single child of e that has one of the given names.
// A DisplayName child is ignored.
func grantTarget(e *element, names ...string) (value, name string, err error) {
	for i := range e.children {
		kid := &e.children[i]
		if kid.name == "DisplayName" {
			continue
		}
		if !slices.Contains(names, kid.name) || name != "" || !kid.leaf() {
			return "", "", errACL
		}
		value, name = kid.trimmed(), kid.name
	}
	if name == "" {
		return "", "", errACL
	}
	return value, name, nil
}

// aclDocument returns the XML response for an ACL.
func (h *Handler) aclDocument(list *bucket.ACL) *response {
	x := newXML("AccessControlPolicy", 256+len(list.Grants)*384)
	x.owner("Owner", list.Owner, h)
	x.open("AccessControlList")
	x.grants(h, list.Grants)
	x.close("AccessControlList")
	x.close("AccessControlPolicy")
	return respond(x)
}

func (x *xmlBuf) grants(h *Handler, list []bucket.Grant) {
	for _, g := range list {
		x.open("Grant")
		kind := "CanonicalUser"
		if g.Group != bucket.NoGroup {
			kind = "Group"
		}
		x.b = append(x.b, `<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="`+kind+`">`...)
		if g.Group != bucket.NoGroup {
			x.elem("URI", g.Group.URI())
		} else {
			x.elem("ID", g.Account)
			x.elem("DisplayName", h.OwnerName(g.Account))
		}
		x.close("Grantee")
		x.elem("Permission", g.Permission.String())
		x.close("Grant")
	}
}

// publicAccessBlock returns the combined Block Public Access settings of the bucket and its
// account.
func (c *call) publicAccessBlock() bucket.PublicAccessBlock {
	block, _ := c.info.Config.PublicAccessBlock()
	if c.h.Accounts != nil {
		block = block.Or(c.h.Accounts.PublicAccessBlock(c.info.Owner))
	}
	return block
}

// effectiveACL returns the effective ACL, which is the one reported to clients.
func (c *call) effectiveACL(list *bucket.ACL) *bucket.ACL {
	switch {
	case !c.info.Config.Ownership().ACLs():
		return bucket.PrivateACL(c.info.Owner)
	case c.publicAccessBlock().IgnorePublicACLs:
		return list.WithoutPublic()
	}
	return list
}

func (h *Handler) getBucketACL(c *call) (*response, error) {
	return h.aclDocument(c.effectiveACL(c.info.Config.ACL(c.info.Owner))), nil
}

func (h *Handler) getObjectACL(c *call) (*response, error) {
	info, err := c.headVersion()
	if err != nil {
		return nil, err
	}
	list, err := bucket.ParseACL(info.Owner, info.ACL)
	if err != nil {
		return nil, err
	}
	return h.aclDocument(c.effectiveACL(list)).setVersion(info), nil
}

// checkACLAllowed rejects an ACL that the bucket's settings forbid.
func (c *call) checkACLAllowed(list *bucket.ACL) error {
	switch {
	case !c.info.Config.Ownership().ACLs():
		return fail("AccessControlListNotSupported", "")
	case list.IsPublic() && c.publicAccessBlock().BlockPublicACLs:
		return fail("AccessDenied", "Public access control lists are prevented by the BlockPublicAcls setting in S3 Block Public Access.")
	}
	return nil
}

func (h *Handler) putBucketACL(c *call) (*response, error) {
	put, err := c.parseRequestACL()
	if err != nil {
		return nil, err
	}
	list, err := put(c.info.Owner)
	if err != nil {
		return nil, err
	}
	if err := c.checkACLAllowed(list); err != nil {
		return nil, err
	}
	return &response{}, c.configure(bucket.ACLDocument, list.Encode())
}

func (h *Handler) putObjectACL(c *call) (*response, error) {
	put, err := c.parseRequestACL()
	if err != nil {
		return nil, err
	}
	version, err := c.query.versionID()
	if err != nil {
		return nil, err
	}
	if !c.info.Config.Ownership().ACLs() {
		// As on AWS, errors such as a missing object take precedence over disabled ACLs.
		if _, err := c.headVersion(); err != nil {
			return nil, deleteMarkerError(err)
		}
		return nil, fail("AccessControlListNotSupported", "")
	}
	info, err := h.Store.Modify(c.ctx, c.info, c.key, version, func(v *metadata.Version) error {
		if err := c.allowRead(&object.Info{Tags: v.Tags, Owner: v.Owner, ACL: v.ACL}); err != nil {
			return err
		}
		list, err := put(v.Owner)
		if err != nil {
			return err
		}
		v.ACL = list.Encode()
		return c.checkACLAllowed(list)
	})
	if err != nil {
		return nil, deleteMarkerError(c.readError(err))
	}
	return (&response{}).setVersion(&info), nil
}

// newOwner returns the default owner of an object that the request creates. Anonymous uploads
// belong to the bucket owner, so that some account can read and delete them.
func (c *call) newOwner() string {
	if c.info.Config.Ownership().ACLs() && !c.auth.Identity.Anonymous {
		return c.auth.Identity.AccountID
	}
	return c.info.Owner
}

// effectiveOwner returns the effective owner for a stored owner. If ACLs are disabled, that is the
// bucket owner.
func (c *call) effectiveOwner(stored string) string {
	if c.info.Config.Ownership().ACLs() {
		return stored
	}
	return c.info.Owner
}

// ignoresCannedACLs reports whether the canned ACL of an upload has no effect, as on MinIO.
func (c *call) ignoresCannedACLs() bool {
	if !c.h.minioMode() {
		return false
	}
	block := c.publicAccessBlock()
	return block.IgnorePublicACLs && !block.BlockPublicACLs
}

// newACL returns the owner and the encoded ACL of a new object.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/about-object-ownership.html
func (c *call) newACL() (owner string, stored []byte, err error) {
	writer, canned := c.newOwner(), c.r.Header.Get("X-Amz-Acl")
	if !c.auth.Identity.Anonymous {
		// Build the ACL for the writer's account even if the bucket owner will own the object. A
		// grant of full control to the writer is then not mistaken for the owner's private ACL.
		writer = c.auth.Identity.AccountID
	}
	list, err := c.headerACL(writer)
	if err != nil || list == nil || canned == "private" && c.h.minioMode() { // An object without an ACL is private.
		return c.newOwner(), nil, err
	}
	ownership := c.info.Config.Ownership()
	if canned != "" && c.ignoresCannedACLs() {
		if ownership == bucket.BucketOwnerPreferred && canned == "bucket-owner-full-control" {
			return c.info.Owner, nil, nil
		}
		return c.newOwner(), nil, nil
	}
	if !ownership.ACLs() {
		all := bucket.PrivateACL(c.info.Owner).Grants
		if canned != "bucket-owner-full-control" && !slices.Equal(list.Grants, all) {
			// With ACLs disabled, only bucket-owner-full-control and the bucket owner's private ACL
			// are accepted, because they match the default.
			return "", nil, fail("AccessControlListNotSupported", "")
		}
		return c.info.Owner, nil, nil
	}
	// The writer will own the object, so permission to set its ACL is checked against the writer's
	// account. The bucket policy can still deny the request.
	own := &object.Info{Owner: writer}
	if c.auth.Identity.Anonymous { // An anonymous writer has no account to authorize it.
		own.Owner = auth.AnonymousID
		own.ACL = (&bucket.ACL{Grants: []bucket.Grant{{Group: bucket.AllUsers, Permission: bucket.FullControl}}}).Encode()
	}
	if err := c.allow("s3:PutObjectAcl", target{bucket: &c.info, key: c.key, object: own}); err != nil {
		if canned == "private" {
			err = c.explainDenial(err)
		}
		return "", nil, err
	}
	if ownership == bucket.BucketOwnerPreferred && canned == "bucket-owner-full-control" {
		return c.info.Owner, nil, nil
	}
	return writer, list.Encode(), c.checkACLAllowed(list)
}
