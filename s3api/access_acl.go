package s3api

import (
	"slices"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file implements the ACL operations, and the ACLs of new objects. access_aclparser.go parses
// ACLs. https://docs.aws.amazon.com/AmazonS3/latest/userguide/acl-overview.html

// parseRequestACL parses the ACL in a request's headers or body. It returns a function that builds
// the ACL once the resource's owner is known.
func (c *call) parseRequestACL() (func(owner string) (*bucket.ACL, error), error) {
	text, err := c.readDocument(maxConfigBody)
	if err != nil {
		return nil, err
	}
	parser := c.aclParser()
	given, err := parser.parseHeaders(parser.bucketOwner)
	switch {
	case err != nil:
		return nil, err
	case given != nil && text != "":
		return nil, fail("UnexpectedContent", "")
	case given != nil:
		return func(owner string) (*bucket.ACL, error) { return c.aclParser().parseHeaders(owner) }, nil
	case text == "":
		return nil, fail("MissingSecurityHeader", "Your request was missing a required header").with("MissingHeaderName", "x-amz-acl")
	}
	list, err := parser.parseDocument(text)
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

// ignoresUploadACLs reports whether the ACL headers of an upload grant nothing, as on MinIO.
func (c *call) ignoresUploadACLs() bool {
	if !c.h.minioMode() {
		return false
	}
	block := c.publicAccessBlock()
	return block.IgnorePublicACLs && !block.BlockPublicACLs
}

// newACL returns the owner and the encoded ACL of a new object.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/about-object-ownership.html
func (c *call) newACL() (owner string, stored []byte, err error) {
	canned := c.r.Header.Get("X-Amz-Acl")
	ownership := c.info.Config.Ownership()
	givesToBucketOwner := ownership == bucket.BucketOwnerPreferred && canned == "bucket-owner-full-control"
	if c.ignoresUploadACLs() {
		if givesToBucketOwner {
			return c.info.Owner, nil, nil
		}
		return c.newOwner(), nil, nil
	}

	writer := c.newOwner()
	if !c.auth.Identity.Anonymous {
		// Build the ACL for the writer's account even if the bucket owner will own the object. A
		// grant of full control to the writer is then not mistaken for the owner's private ACL.
		writer = c.auth.Identity.AccountID
	}
	list, err := c.aclParser().parseHeaders(writer)
	if err != nil || list == nil || canned == "private" && c.h.minioMode() { // An object without an ACL is private.
		return c.newOwner(), nil, err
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
	if givesToBucketOwner {
		return c.info.Owner, nil, nil
	}
	return writer, list.Encode(), c.checkACLAllowed(list)
}
