package s3api

import (
	"net/http"
	"strconv"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/policy"
)

// maxBucketTags is how many tags a bucket can have.
const maxBucketTags = 50

func (x *xmlBuf) tag(key, value string) {
	x.open("Tag")
	x.elem("Key", key)
	x.elem("Value", value)
	x.close("Tag")
}

func (h *Handler) getBucketTagging(c *call) (*response, error) {
	tags := c.info.Config.Tags()
	if len(tags) == 0 {
		return nil, fail("NoSuchTagSet", "").with("BucketName", c.bucket)
	}
	x := newXML("Tagging", 192+len(tags)*96)
	x.open("TagSet")
	for _, t := range tags {
		x.tag(t.Key, t.Value)
	}
	x.close("TagSet")
	x.close("Tagging")
	return respond(x), nil
}

// putBucketTagging replaces all tags. An empty set removes them.
func (h *Handler) putBucketTagging(c *call) (*response, error) {
	doc, err := c.readConfiguration()
	if err != nil {
		return nil, err
	}
	if doc.name != "Tagging" {
		return nil, errXML
	}
	tags, err := readTagging(doc)
	if err != nil {
		return nil, err
	}
	if err := checkBucketTags(tags); err != nil {
		return nil, err
	}
	if err := c.checkTagsReplaceable(); err != nil {
		return nil, err
	}
	status := http.StatusNoContent
	if h.minioMode() {
		status = http.StatusOK // MinIO's SDKs accept nothing else.
	}
	return &response{status: status}, c.configure(bucket.TagsDocument, encodeTags(tags))
}

func (h *Handler) deleteBucketTagging(c *call) (*response, error) {
	if err := c.checkTagsReplaceable(); err != nil {
		return nil, err
	}
	return unconfigure(bucket.TagsDocument)(h, c)
}

// checkTagsReplaceable returns an error if the bucket has attribute-based access control (ABAC)
// enabled. Such a bucket's tags must be changed with TagResource, because a policy cannot restrict
// which tags PutBucketTagging sets.
func (c *call) checkTagsReplaceable() error {
	if c.info.Config.ABAC() {
		return fail("InvalidRequest", "ABAC is enabled for this bucket. Use TagResource and UntagResource to change its tags.")
	}
	return nil
}

// checkBucketTags validates a bucket's tags against the limits.
func checkBucketTags(tags []metadata.Field) error {
	if len(tags) > maxBucketTags {
		return fail("BadRequest", "Bucket tag count cannot be greater than "+strconv.Itoa(maxBucketTags))
	}
	if err := checkEachTag(tags, "System tags cannot be added/updated by requester"); err != nil {
		return err
	}
	return checkUniqueTags(tags)
}

// encodeTags encodes tags as the configuration document in which a bucket stores them.
func encodeTags(tags []metadata.Field) []byte {
	var all []policy.Tag
	for _, t := range tags {
		all = append(all, policy.Tag{Key: t.Name, Value: t.Value})
	}
	return bucket.EncodeTags(all)
}

func (h *Handler) getBucketABAC(c *call) (*response, error) {
	x := newXML("AbacStatus", 160)
	if c.info.Config.ABAC() {
		x.elem("Status", "Enabled")
	} else {
		x.elem("Status", "Disabled")
	}
	x.close("AbacStatus")
	return respond(x), nil
}

// putBucketABAC enables or disables AWS's bucket tag condition keys for the bucket.
func (h *Handler) putBucketABAC(c *call) (*response, error) {
	doc, err := c.readConfiguration()
	if err != nil {
		return nil, err
	}
	if doc.name != "AbacStatus" {
		return nil, errXML
	}
	status, err := doc.choice("Status", "Disabled", "Enabled")
	if err != nil {
		return nil, err
	}
	var document []byte
	if status == "Enabled" {
		document = []byte("1")
	}
	return &response{}, c.configure(bucket.ABACDocument, document)
}
