package s3api

import (
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/object"
)

// This file handles the request headers that have a meaning of their own on MinIO. In MinIO
// compatibility mode, such a request either has the same effect as on MinIO, or is rejected.

const (
	forceDeleteHeader = "X-Minio-Force-Delete"
	snowballHeader    = "X-Amz-Meta-Snowball-Auto-Extract"
)

// acceptForceDelete removes forceDeleteHeader from an authorized request if an ordinary deletion
// does everything that the header requests. On MinIO, the header also deletes the contents of a
// bucket, all versions of an object, and all keys under KEY/.
func (c *call) acceptForceDelete() error {
	value := c.r.Header.Get(forceDeleteHeader)
	isObject := c.op.name == "DeleteObject" && c.op.action == "s3:DeleteObject" // not a replica
	if value == "" || !isObject && c.op.name != "DeleteBucket" || !c.h.minioMode() {
		return nil
	}
	force, err := strconv.ParseBool(value)
	if err != nil {
		return invalid(strings.ToLower(forceDeleteHeader), value, "The value must be true or false.")
	}
	if force && isObject { // DeleteBucket itself rejects a bucket that is not empty.
		if err := c.checkSingleObject(); err != nil {
			return err
		}
	}
	c.r.Header = c.r.Header.Clone() // The original request shares the map.
	c.r.Header.Del(forceDeleteHeader)
	return nil
}

// checkSingleObject returns an error if a forced deletion may refer to more than one object version.
func (c *call) checkSingleObject() error {
	reject := func(why string) error {
		return fail("NotImplemented", why+" Nothing was deleted.").with("Header", strings.ToLower(forceDeleteHeader))
	}
	if c.info.Versioning != object.Unversioned {
		return reject("Forced deletion is not supported in a bucket that has had versioning. Delete each version by its ID instead.")
	}
	prefix := strings.TrimSuffix(c.key, "/") + "/"
	if len(prefix) > object.MaxKeyLen {
		return nil
	}
	// If the key ends with a slash, it is itself under the prefix. Pages can be empty.
	for o := (object.ListOptions{Prefix: prefix, After: c.key, Limit: 1}); ; {
		page, err := c.h.Store.List(c.ctx, c.info, o)
		switch {
		case err != nil:
			return err
		case len(page.Objects) > 0:
			return reject("Forced deletion of a prefix is not supported. List the keys and delete each of them instead.")
		case !page.Truncated:
			return nil
		}
		o.After = page.Next
	}
}

// checkIfMatchAsMinIO fails a write whose If-Match condition is a list, a weak ETag or a quoted
// asterisk. These match no object on MinIO, so they must not overwrite one in the mode.
func (c *call) checkIfMatchAsMinIO() error {
	for _, name := range []string{"If-Match", "X-Amz-Copy-Source-If-Match"} {
		value := c.r.Header.Get(name)
		matchesNothing := strings.Contains(value, ",") || strings.HasPrefix(value, "W/") || value == `"*"`
		if matchesNothing && c.h.minioMode() {
			return fail("PreconditionFailed", "In MinIO compatibility mode, the condition of a write must be one strong ETag, or * without quotes.").
				with("Condition", name)
		}
	}
	return nil
}

// rejectSnowball rejects a PutObject request whose body MinIO would extract as a tar archive.
// Storing only the archive would make the client believe that its members exist.
func (c *call) rejectSnowball() error {
	if c.r.Header.Get(snowballHeader) != "true" || !c.h.minioMode() {
		return nil
	}
	return fail("NotImplemented", "Extracting an uploaded archive is not supported, and nothing was stored. Upload each object separately.").
		with("Header", strings.ToLower(snowballHeader))
}
