package s3api

import (
	"bytes"
	"net/http"

	"github.com/ostraka/ostraka/bucket"
)

// This file handles Object Ownership and Block Public Access.

// ownershipRule reads the OwnershipControls document.
func ownershipRule(doc *element) (bucket.Ownership, error) {
	if doc.name != "OwnershipControls" || len(doc.children) != 1 || doc.children[0].name != "Rule" {
		return 0, errXML
	}
	rule := &doc.children[0]
	if len(rule.children) != 1 || rule.children[0].name != "ObjectOwnership" || !rule.children[0].leaf() {
		return 0, errXML
	}
	o, ok := bucket.OwnershipOf(rule.children[0].trimmed())
	if !ok {
		return 0, errXML
	}
	return o, nil
}

func (h *Handler) getOwnership(c *call) (*response, error) {
	o := c.info.Config.Ownership()
	if o == bucket.NoOwnership {
		return nil, fail("OwnershipControlsNotFoundError", "").with("BucketName", c.bucket)
	}
	x := newXML("OwnershipControls", 192)
	x.open("Rule")
	x.elem("ObjectOwnership", o.String())
	x.close("Rule")
	x.close("OwnershipControls")
	return respond(x), nil
}

func (h *Handler) putOwnership(c *call) (*response, error) {
	doc, err := c.readConfiguration()
	if err != nil {
		return nil, err
	}
	o, err := ownershipRule(doc)
	if err != nil {
		return nil, err
	}
	if o == c.info.Config.Ownership() {
		return &response{}, nil
	}
	// Disabling ACLs would silently drop the grants to other accounts.
	if !o.ACLs() && !c.info.Config.ACL(c.info.Owner).IsPrivate() {
		return nil, fail("InvalidBucketAclWithObjectOwnership", "")
	}
	return &response{}, c.configure(bucket.OwnershipDocument, o.Encode())
}

func (h *Handler) deleteOwnership(c *call) (*response, error) {
	if c.info.Config.Ownership() != bucket.NoOwnership {
		if err := c.configure(bucket.OwnershipDocument, bucket.NoOwnership.Encode()); err != nil {
			return nil, err
		}
	}
	return &response{status: http.StatusNoContent}, nil
}

// blocks pairs each XML element name of a PublicAccessBlockConfiguration with the corresponding
// field of b.
func blocks(b *bucket.PublicAccessBlock) []struct {
	name string
	is   *bool
} {
	return []struct {
		name string
		is   *bool
	}{
		{"BlockPublicAcls", &b.BlockPublicACLs}, {"IgnorePublicAcls", &b.IgnorePublicACLs},
		{"BlockPublicPolicy", &b.BlockPublicPolicy}, {"RestrictPublicBuckets", &b.RestrictPublicBuckets},
	}
}

// parsePublicAccessBlock parses a PublicAccessBlockConfiguration. Omitted settings are off.
func parsePublicAccessBlock(text string) (b bucket.PublicAccessBlock, err error) {
	doc, err := parseXML(text)
	if err != nil || doc.name != "PublicAccessBlockConfiguration" {
		return b, errXML
	}
	if len(doc.children) == 0 { // An empty document would turn off all four settings.
		return b, fail("InvalidRequest", "Must specify at least one configuration.")
	}
	once := onceSet{}
	for i := range doc.children {
		e := &doc.children[i]
		value, err := xmlBool(e)
		known := false
		for _, x := range blocks(&b) {
			if x.name == e.name {
				*x.is, known = value, true
			}
		}
		if !known || !once.first(e) || err != nil {
			return b, errXML
		}
	}
	return b, nil
}

func (h *Handler) getPublicAccessBlock(c *call) (*response, error) {
	b, ok := c.info.Config.PublicAccessBlock()
	if !ok {
		return nil, fail("NoSuchPublicAccessBlockConfiguration", "").with("BucketName", c.bucket)
	}
	x := newXML("PublicAccessBlockConfiguration", 384)
	for _, e := range blocks(&b) {
		x.bool(e.name, *e.is)
	}
	x.close("PublicAccessBlockConfiguration")
	return respond(x), nil
}

func (h *Handler) putPublicAccessBlock(c *call) (*response, error) {
	text, err := c.readDocument(maxConfigBody)
	if err != nil {
		return nil, err
	}
	b, err := parsePublicAccessBlock(text)
	if err != nil {
		return nil, err
	}
	if c.info.Config.ACLUpgrade() != bucket.ACLUpgradeNotStarted {
		if err := c.finishACLUpgrade(); err != nil {
			return nil, err
		}
	}
	if is, ok := c.info.Config.PublicAccessBlock(); ok && is == b {
		return &response{}, nil
	}
	return &response{}, c.configure(bucket.PublicAccessBlockDocument, b.Encode())
}

func (h *Handler) deletePublicAccessBlock(c *call) (*response, error) {
	if err := c.finishACLUpgrade(); err != nil {
		return nil, err
	}
	if _, ok := c.info.Config.PublicAccessBlock(); ok {
		if err := c.configure(bucket.PublicAccessBlockDocument, bucket.Unblocked()); err != nil {
			return nil, err
		}
	}
	return &response{status: http.StatusNoContent}, nil
}

// finishACLUpgrade records that the owner has chosen the bucket's public access block, so that the
// upgrade neither replaces nor reports it. Call it before the block changes.
func (c *call) finishACLUpgrade() error {
	if c.info.Config.ACLUpgrade() == bucket.ACLUpgradeFinished {
		return nil
	}
	return c.configure(bucket.ACLUpgradeDocument, []byte(bucket.ACLUpgradeFinished))
}

// newBucketsIgnoreACLs reports whether new buckets accept ACLs without granting anything, as on
// MinIO.
func (h *Handler) newBucketsIgnoreACLs() bool { return h.minioMode() && !h.OpenBuckets }

// addOpenAccess adds the access control documents that a new bucket has if openBuckets applies.
func (h *Handler) addOpenAccess(documents map[string][]byte) {
	documents[bucket.OwnershipDocument] = bucket.NoOwnership.Encode()
	documents[bucket.ACLUpgradeDocument] = []byte(bucket.ACLUpgradeFinished)
	documents[bucket.PublicAccessBlockDocument] = bucket.Unblocked()
	if h.newBucketsIgnoreACLs() {
		documents[bucket.PublicAccessBlockDocument] = bucket.IgnoringACLs.Encode()
	}
}

// newBucketAccess returns the access control documents for a new bucket. By default, only its
// creator has access. https://docs.aws.amazon.com/AmazonS3/latest/API/API_CreateBucket.html
func (c *call) newBucketAccess() (map[string][]byte, error) {
	documents := map[string][]byte{}
	ownership, block := bucket.BucketOwnerEnforced, bucket.AllBlocked
	if c.h.openBuckets() {
		ownership, block = bucket.NoOwnership, bucket.PublicAccessBlock{}
		c.h.addOpenAccess(documents)
	}
	on := c.urlTarget() // Conditions on the request body are decided once it has been read.
	if values, given := c.r.Header["X-Amz-Object-Ownership"]; given {
		var ok bool
		if ownership, ok = bucket.OwnershipOf(values[0]); !ok {
			return nil, fail("InvalidArgument", "Invalid x-amz-object-ownership header: "+values[0]).with("ArgumentName", "x-amz-object-ownership")
		}
		if err := c.allowBefore("s3:PutBucketOwnershipControls", on); err != nil {
			return nil, err
		}
	}
	documents[bucket.OwnershipDocument] = ownership.Encode()
	if ownership == bucket.BucketOwnerEnforced { // This is the default, which needs no document.
		delete(documents, bucket.OwnershipDocument)
	}
	if c.h.newBucketsIgnoreACLs() {
		return documents, nil
	}

	list, err := c.aclParser().parseHeaders(on.bucket.Owner)
	if err != nil || list == nil || list.IsPrivate() {
		return documents, err
	}
	if err := c.allowBefore("s3:PutBucketAcl", on); err != nil {
		return nil, err
	}
	if c.h.Accounts != nil {
		block = block.Or(c.h.Accounts.PublicAccessBlock(on.bucket.Owner))
	}
	switch {
	case !ownership.ACLs():
		return nil, fail("InvalidBucketAclWithObjectOwnership", "")
	case list.IsPublic() && block.BlockPublicACLs:
		return nil, fail("InvalidBucketAclWithBlockPublicAccessError", "")
	}
	documents[bucket.ACLDocument] = list.Encode()
	return documents, nil
}

// resetACL applies the request's ACL when CreateBucket is repeated for an existing bucket. A nil
// list is the private ACL.
func (c *call) resetACL(b *bucket.Bucket, list []byte) error {
	if !b.Config.Ownership().ACLs() || bytes.Equal(list, b.Config.Document(bucket.ACLDocument)) {
		return nil
	}
	c.info = *b
	if err := c.allow("s3:PutBucketAcl", target{bucket: b}); err != nil {
		return err
	}
	put, err := bucket.ParseACL(b.Owner, list)
	if err != nil {
		return err
	}
	if err := c.checkACLAllowed(put); err != nil {
		return err
	}
	return c.configure(bucket.ACLDocument, list)
}
