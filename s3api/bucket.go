package s3api

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/object"
)

func (h *Handler) listBuckets(c *call) (*response, error) {
	limit := 10000
	if v, ok := c.query.lookup("max-buckets"); ok {
		n, err := strconv.Atoi(v)
		if err != nil || n < 1 || n > 10000 {
			return nil, invalid("max-buckets", v, "max-buckets must be an integer between 1 and 10000, inclusive")
		}
		limit = n
	}
	after := ""
	if v := c.query.get("continuation-token"); v != "" {
		var err error
		if after, err = parseToken(v); err != nil {
			return nil, err
		}
	}
	owner := c.auth.Identity.AccountID
	all, err := c.visibleBuckets()
	if err != nil {
		return nil, err
	}
	prefix, region := c.query.get("prefix"), c.query.get("bucket-region")
	if region != "" && !knownRegion(region) && region != h.Region && region != c.auth.Region &&
		!slices.ContainsFunc(all, func(b object.Bucket) bool { return h.regionOf(&b) == region }) {
		return nil, fail("InvalidArgument", "Argument value "+region+" is not a valid AWS Region").with("ArgumentName", "bucket-region")
	}
	// As on AWS, regions are included only if the request has a pagination, prefix or region
	// parameter.
	regions := c.query.has("max-buckets") || c.query.has("continuation-token") || c.query.has("prefix") || c.query.has("bucket-region")
	x := newXML("ListAllMyBucketsResult", 256+len(all)*224)
	x.owner("Owner", owner, h)
	x.open("Buckets")
	next, n, last := "", 0, ""
	for i := range all {
		b := &all[i]
		if b.Name <= after || b.Deleting || !strings.HasPrefix(b.Name, prefix) || region != "" && h.regionOf(b) != region {
			continue
		}
		if n == limit {
			next = token(last)
			break
		}
		n++
		last = b.Name
		x.open("Bucket")
		x.elem("Name", b.Name)
		x.time("CreationDate", b.Created)
		if regions {
			x.elem("BucketRegion", h.regionOf(b))
		}
		x.elem("BucketArn", bucketARN(b.Name))
		x.close("Bucket")
	}
	x.close("Buckets")
	x.elemIfSet("Prefix", prefix)
	x.elemIfSet("ContinuationToken", next)
	x.close("ListAllMyBucketsResult")
	return respond(x), nil
}

// owner appends an element with an account's ID and DisplayName.
func (x *xmlBuf) owner(element, id string, h *Handler) {
	x.open(element)
	x.elem("ID", id)
	x.elem("DisplayName", h.OwnerName(id))
	x.close(element)
}

func bucketARN(name string) string { return "arn:aws:s3:::" + name }

func (h *Handler) createBucket(c *call) (*response, error) {
	if err := c.checkNewBucketName(); err != nil {
		return nil, err
	}
	configured, err := c.newBucketAccess()
	if err != nil {
		return nil, err
	}
	if err := c.requireHeaderValue("x-amz-bucket-namespace", "global"); err != nil {
		return nil, err
	}
	lock, err := c.boolHeader("x-amz-bucket-object-lock-enabled")
	if err != nil {
		return nil, err
	}
	doc, err := c.readDocument(maxConfigBody)
	if err != nil {
		return nil, err
	}
	region := ""
	if strings.TrimSpace(doc) != "" {
		if region, c.bucketTags, err = parseCreateBucket(doc); err != nil {
			return nil, err
		}
	}
	if document := h.newBucketEncryption(); document != nil {
		configured[bucket.EncryptionDocument] = document
	}
	if c.ignoresLocation(region) {
		region = "" // An ignored location must not satisfy a condition on s3:locationconstraint.
	}
	c.constraint, c.bodyRead = region, true
	if err := c.allowRead(nil); err != nil {
		return nil, err
	}
	if lock {
		if err := c.allowCreateWithLock(); err != nil {
			return nil, err
		}
	}
	if len(c.bucketTags) > 0 {
		if err := c.allow("s3:TagResource", c.urlTarget()); err != nil {
			return nil, err
		}
		configured[bucket.TagsDocument] = encodeTags(c.bucketTags)
	}
	if region, err = h.newBucketRegion(region, c.auth); err != nil {
		// The region was rejected, but if the caller already owns the bucket, report that instead.
		// Clients that call CreateBucket only to ensure that a bucket exists expect
		// BucketAlreadyOwnedByYou.
		if _, ok := c.ownBucket(); ok {
			return nil, c.alreadyOwned()
		}
		return nil, err
	}
	ctx := cluster.WithCharge(c.ctx, cluster.Charge{Owner: c.auth.Identity.AccountID})
	b, err := h.Store.CreateBucket(ctx, c.bucket, object.CreateBucketOptions{Owner: c.auth.Identity.AccountID, Region: region,
		ObjectLock: lock, Documents: configured, AllowReservedName: h.minioMode()})
	if errors.Is(err, object.ErrBucketOwned) && !h.minioMode() &&
		region == legacyRegion && h.regionOf(&b) == legacyRegion && !b.ObjectLock && !lock && len(c.bucketTags) == 0 {
		// In us-east-1, AWS lets the owner create an existing bucket again, which resets its ACL.
		err = c.resetACL(&b, configured[bucket.ACLDocument])
	}
	if err != nil {
		return nil, err
	}
	location := "/" + c.bucket
	if region != legacyRegion {
		location = c.bucketURL()
	}
	return (&response{}).set("Location", location).set("X-Amz-Bucket-Arn", bucketARN(c.bucket)), nil
}

// ownBucket returns the bucket that a CreateBucket request specifies, if the caller's account owns it.
// A bucket that is being deleted does not count, because clients take BucketAlreadyOwnedByYou for success.
func (c *call) ownBucket() (b bucket.Bucket, ok bool) {
	b, err := c.h.Store.HeadBucket(c.ctx, c.bucket)
	return b, err == nil && !b.Deleting && b.Owner == c.auth.Identity.AccountID
}

func (c *call) alreadyOwned() error {
	return fail("BucketAlreadyOwnedByYou", "").with("BucketName", c.bucket)
}

// checkNewBucketName checks the name in a CreateBucket request.
func (c *call) checkNewBucketName() error {
	why := ""
	switch {
	case object.ValidBucketName(c.bucket):
		return nil
	case !object.WellFormedBucketName(c.bucket):
	case object.IsViewName(c.bucket):
		if _, ok := c.ownBucket(); ok {
			return c.alreadyOwned()
		}
		why = "The name is reserved for a read-only view of a bucket at an earlier time."
	case c.h.minioMode():
		return nil
	default:
		// Clients such as rclone create their bucket before each upload, also after the mode has ended.
		if _, ok := c.ownBucket(); ok {
			return c.alreadyOwned()
		}
	}
	return fail("InvalidBucketName", why).with("BucketName", c.bucket)
}

// bucketURL returns the bucket's virtual-hosted URL, or its path if the endpoint has no domain for
// virtual hosting. AWS returns this as the Location of a bucket outside us-east-1.
func (c *call) bucketURL() string {
	host := c.host()
	if c.h.hostBucket(host) == c.bucket {
		return c.scheme() + host + "/"
	}
	if c.h.hostBucket(c.bucket+"."+host) != c.bucket {
		return "/" + c.bucket
	}
	return c.scheme() + c.bucket + "." + host + "/"
}

// requireHeaderValue checks that the named header is absent or has one of the given values.
// Otherwise it returns NotImplemented.
func (c *call) requireHeaderValue(name string, values ...string) error {
	v := c.r.Header.Get(name)
	if v == "" || slices.Contains(values, v) {
		return nil
	}
	return fail("NotImplemented", "The value of a header you provided implies functionality that is not implemented.").with("Header", name)
}

func (c *call) boolHeader(name string) (bool, error) {
	switch v := c.r.Header.Get(name); strings.ToLower(v) {
	case "", "false":
		return false, nil
	case "true":
		return true, nil
	default:
		return false, invalid(name, v, "The value must be true or false.")
	}
}

func (h *Handler) headBucket(c *call) (*response, error) {
	if err := c.checkViewTime(); err != nil {
		return nil, err
	}
	return (&response{noBody: true}).set("X-Amz-Bucket-Region", h.regionOf(&c.info)).set("X-Amz-Bucket-Arn", bucketARN(c.bucket)).
		set("X-Amz-Access-Point-Alias", "false").set("Content-Type", "application/xml"), nil
}

func (h *Handler) deleteBucket(c *call) (*response, error) {
	if err := h.Store.DeleteBucket(c.ctx, c.info); err != nil {
		return nil, err
	}
	return &response{status: http.StatusNoContent}, nil
}

func (h *Handler) getBucketLocation(c *call) (*response, error) {
	if err := c.checkViewTime(); err != nil {
		return nil, err
	}
	region := h.regionOf(&c.info)
	if c.info.Region == europe {
		region = europe
	}
	if region == legacyRegion {
		region = "" // AWS reports us-east-1 as an empty location.
	}
	x := newXML("LocationConstraint", 160)
	if region == "" {
		x.b = append(x.b[:len(x.b)-1], "/>"...)
		return respond(x), nil
	}
	x.b = appendEscaped(x.b, region)
	x.close("LocationConstraint")
	return respond(x), nil
}

func (h *Handler) getBucketVersioning(c *call) (*response, error) {
	x := newXML("VersioningConfiguration", 192)
	switch c.info.Versioning {
	case object.Enabled:
		x.elem("Status", "Enabled")
	case object.Suspended:
		x.elem("Status", "Suspended")
	}
	x.elemIfSet("MfaDelete", string(c.info.Config.Document(bucket.MFADeleteDocument)))
	x.close("VersioningConfiguration")
	return respond(x), nil
}

func (h *Handler) putBucketVersioning(c *call) (*response, error) {
	doc, err := c.readDocument(maxConfigBody)
	if err != nil {
		return nil, err
	}
	v, mfaDisabled, err := parseVersioning(doc)
	if err != nil {
		return nil, err
	}
	if err := h.Store.SetVersioning(c.ctx, c.info, v); err != nil {
		return nil, err
	}
	if mfaDisabled {
		return &response{}, c.configure(bucket.MFADeleteDocument, []byte("Disabled"))
	}
	return &response{}, nil
}
