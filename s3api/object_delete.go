package s3api

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/object"
)

func (h *Handler) deleteObject(c *call) (*response, error) {
	o := object.DeleteOptions{Owner: c.newOwner(), KeepHiddenNull: h.minioMode()}
	var err error
	if o.VersionID, err = c.query.versionID(); err != nil {
		return nil, err
	}
	if o.If, err = c.deleteConditions(); err != nil {
		return nil, err
	}
	bypass, err := c.bypass(c.urlTarget())
	if err != nil {
		return nil, err
	}
	o.BypassGovernance = bypass
	res, err := h.Store.Delete(c.ctx, c.info, c.key, o)
	if err != nil && (!c.hasNothingToDelete(err, o.VersionID) || o.If.IfMatch != nil || !o.If.MatchModTime.IsZero() || o.If.MatchSize != nil) {
		return nil, err
	}
	p := &response{status: http.StatusNoContent}
	if res.DeleteMarker {
		p.set("X-Amz-Delete-Marker", "true")
	}
	return p.setIfNotEmpty("X-Amz-Version-Id", res.VersionID), nil
}

// isMissingObject reports whether err means that the key or version does not exist, which counts as
// success for a delete.
func isMissingObject(err error) bool {
	return errors.Is(err, object.ErrNoSuchKey) || errors.Is(err, object.ErrNoSuchVersion)
}

func (c *call) deleteConditions() (object.Conditions, error) {
	ifs := object.Conditions{IfMatch: parseETags(c.r.Header.Values("If-Match"))}
	var err error
	if ifs.MatchModTime, err = parseTimestamp("x-amz-if-match-last-modified-time", c.r.Header.Get("X-Amz-If-Match-Last-Modified-Time")); err != nil {
		return ifs, err
	}
	if v := c.r.Header.Get("X-Amz-If-Match-Size"); v != "" {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < 0 {
			return ifs, invalid("x-amz-if-match-size", v, "The size is not valid.")
		}
		ifs.MatchSize = &n
	}
	return ifs, nil
}

// bypass reports whether the request bypasses governance retention, and authorizes the bypass.
func (c *call) bypass(on target) (bool, error) {
	asked, err := c.bypassRequested()
	if !asked || err != nil {
		return false, err
	}
	return true, c.allow("s3:BypassGovernanceRetention", on)
}

// bypassRequested reports whether the request sets x-amz-bypass-governance-retention to true. The
// header is an error on a bucket without Object Lock, unless OpenBuckets applies.
func (c *call) bypassRequested() (bool, error) {
	if c.r.Header.Get("X-Amz-Bypass-Governance-Retention") != "" && !c.info.ObjectLock {
		if c.h.openBuckets() {
			return false, nil
		}
		return false, fail("InvalidArgument", "x-amz-bypass-governance-retention is only applicable to Object Lock enabled buckets. "+minioHint).
			with("ArgumentName", "x-amz-bypass-governance-retention")
	}
	return c.boolHeader("x-amz-bypass-governance-retention")
}

func (h *Handler) deleteObjects(c *call) (*response, error) {
	d, err := c.digests()
	if err != nil {
		return nil, err
	}
	if !d.checked() {
		return nil, fail("InvalidRequest", "Missing required header for this request: Content-MD5 OR x-amz-checksum-*")
	}
	doc, err := c.readDocument(maxDeleteBody)
	if err != nil {
		return nil, err
	}
	keys, quiet, err := parseDelete(doc)
	if err != nil {
		return nil, err
	}
	if _, err := c.bypassRequested(); err != nil {
		// The header is only validated here. Permission to bypass retention is checked for each key
		// below, because policies grant it on objects.
		return nil, err
	}
	type outcome struct {
		res object.DeleteResult
		err error
	}
	results := make([]outcome, len(keys))
	resolved := make([]string, len(keys)) // The response repeats the keys as they were sent.
	requests := make([]object.DeleteRequest, 0, len(keys))
	indexes := make([]int, 0, len(keys))
	for i, k := range keys {
		action := "s3:DeleteObject"
		if k.versionID != nil {
			action = "s3:DeleteObjectVersion"
		}
		if len(k.key) > object.MaxKeyLen {
			results[i].err = fail("KeyTooLongError", "")
			continue
		}
		key, err := c.resolveKey(&c.info, k.key)
		if err != nil {
			results[i].err = err
			continue
		}
		resolved[i] = key
		on := target{bucket: &c.info, key: key, version: versionOrEmpty(k.versionID), ifMatch: strings.Join(k.ifs.IfMatch, ",")}
		if results[i].err = c.allow(action, on); results[i].err != nil {
			continue
		}
		if hidden := c.hiddenKey(key); hidden != "" { // A delete marker hides that key too.
			if results[i].err = c.allow(action, target{bucket: on.bucket, key: hidden, version: on.version, ifMatch: on.ifMatch}); results[i].err != nil {
				continue
			}
		}
		bypass, err := c.bypass(on)
		if err != nil {
			results[i].err = err
			continue
		}
		requests = append(requests, object.DeleteRequest{Key: key, DeleteOptions: object.DeleteOptions{
			VersionID: k.versionID, If: k.ifs, Owner: c.newOwner(), BypassGovernance: bypass, KeepHiddenNull: h.minioMode(),
		}})
		indexes = append(indexes, i)
	}
	if len(requests) > 0 {
		outcomes, err := h.Store.DeleteMany(c.ctx, c.info, requests)
		if err != nil {
			return nil, err
		}
		for i := range outcomes {
			results[indexes[i]] = outcome{outcomes[i].DeleteResult, outcomes[i].Err}
		}
	}
	x := newXML("DeleteResult", 128+len(keys)*128)
	// Report a repeated key only once if the results are the same.
	told := make(map[string]bool, len(keys))
	for i := range keys {
		k, r := &keys[i], &results[i]
		if r.err != nil && !(c.hasNothingToDelete(r.err, k.versionID) && k.ifs.IfMatch == nil && k.ifs.MatchModTime.IsZero() && k.ifs.MatchSize == nil) {
			c.touched("DeleteObject", &c.info, cmp.Or(resolved[i], k.key), k.versionID, r.err)
			f := h.explain(c, r.err)
			if f.httpStatus() >= 500 {
				h.Logger.Error("delete failed", "request", c.rec.RequestID, "bucket", c.bucket, "key", k.key, "error", f)
			}
			x.open("Error")
			x.echo("Key", k.key)
			if k.versionID != nil {
				x.echo("VersionId", *k.versionID)
			}
			x.elem("Code", f.code)
			x.echo("Message", f.text())
			x.close("Error")
			continue
		}
		c.touched("DeleteObject", &c.info, cmp.Or(resolved[i], k.key), k.versionID, nil)
		if quiet || k.versionID == nil && !r.res.DeleteMarker && told[k.key] {
			continue
		}
		told[k.key] = k.versionID == nil
		x.open("Deleted")
		x.echo("Key", k.key)
		if k.versionID != nil {
			x.echo("VersionId", *k.versionID)
		}
		if r.res.DeleteMarker {
			x.bool("DeleteMarker", true)
			x.elemIfSet("DeleteMarkerVersionId", r.res.VersionID)
		}
		x.close("Deleted")
	}
	x.close("DeleteResult")
	return respond(x), nil
}
