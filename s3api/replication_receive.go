package s3api

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file receives the versions that another Ostraka site replicates to this one.
//
// The requests need s3:ReplicateObject or s3:ReplicateDelete instead of the usual actions. A
// policy must name these explicitly (see policy.NeedsExplicitAllow). A Deny of the usual action still
// applies, and weakening a stored lock needs an Allow of the usual lock actions.

const (
	replicateObject = ReplicateObjectAction
	replicaSelector = "x-amz-replication-protocol"

	// maxReplicaHeaderBytes is how far a replica request may exceed Config.MaxHeaderBytes. The original
	// request may have reached that limit without a version description, tags and a lock.
	maxReplicaHeaderBytes = 8 << 10
)

var (
	replicaHeaders = []string{replicaSelector, "x-amz-replication-version"}
	// replicaAttributes lists the headers that describe a version's mutable attributes.
	replicaAttributes = slices.Concat(replicaHeaders,
		[]string{"x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date", "x-amz-object-lock-legal-hold"})
	newReplica = slices.Concat(replicaAttributes, bodyHeaders,
		[]string{"x-amz-tagging", "x-amz-storage-class", "x-amz-website-redirect-location", "x-amz-server-side-encryption"})
)

// replicaOperations extends the operation table. The rows have the names of the corresponding S3
// operations, so that logs, rate limits and condition keys treat them alike.
var replicaOperations = []operation{
	{name: "GetBucketVersioning", method: "GET", level: levelBucket, query: []string{"versioning"}, header: replicaSelector,
		headers: []string{replicaSelector, "x-amz-replication-prefix"}, action: "s3:GetBucketVersioning", handler: (*Handler).probeReplicaBucket},
	{name: "PutObject", method: "PUT", level: levelObject, header: replicaSelector,
		headers: newReplica, action: replicateObject, handler: forReplica("s3:PutObject", reportingServed((*Handler).putReplica))},
	{name: "DeleteObject", method: "DELETE", level: levelObject, header: replicaSelector,
		headers: replicaHeaders, action: ReplicateDeleteAction, handler: forReplica("s3:DeleteObject", reportingServed((*Handler).putReplicaMarker))},
	{name: "UpdateReplica", method: "PUT", level: levelObject, query: []string{ReplicaSubresource}, header: replicaSelector,
		headers: replicaAttributes, action: replicateObject, handler: forReplica("", reportingServed((*Handler).updateReplica))},
	{name: "CreateMultipartUpload", method: "POST", level: levelObject, query: []string{"uploads"}, header: replicaSelector,
		headers: newReplica, action: replicateObject, handler: forReplica("s3:PutObject", (*Handler).createReplicaUpload)},
	{name: "UploadPart", method: "PUT", level: levelObject, query: []string{"partNumber", "uploadId"}, header: replicaSelector,
		headers: slices.Concat(replicaHeaders, bodyHeaders), action: replicateObject, handler: forReplica("s3:PutObject", (*Handler).uploadPart)},
	{name: "ListParts", method: "GET", level: levelObject, query: []string{"uploadId"}, header: replicaSelector,
		params: []string{"part-number-marker", "max-parts"}, headers: replicaHeaders, action: replicateObject,
		handler: forReplica("s3:ListMultipartUploadParts", (*Handler).listParts)},
	{name: "AbortMultipartUpload", method: "DELETE", level: levelObject, query: []string{"uploadId"}, header: replicaSelector,
		headers: replicaHeaders, action: replicateObject, handler: forReplica("s3:AbortMultipartUpload", (*Handler).abortMultipartUpload)},
	{name: "CompleteMultipartUpload", method: "POST", level: levelObject, query: []string{"uploadId"}, header: replicaSelector,
		headers: slices.Concat(replicaAttributes, checksumHeaders, []string{"x-amz-checksum-type"}), action: replicateObject,
		handler: forReplica("s3:PutObject", reportingServed((*Handler).completeReplicaUpload))},
}

// replicaHeaderBytes returns how far the request may exceed the limit for headers.
func (c *call) replicaHeaderBytes() int {
	if c.r.Header.Get(ReplicaProtocolHeader) == "" {
		return 0
	}
	return maxReplicaHeaderBytes
}

// metaSize returns the bytes that a metadata value counts toward the limit. The sender of a replica
// must encode a value that a form has stored, such as one with a line break, which makes it longer.
func (c *call) metaSize(value string) int {
	if c.r.Header.Get(ReplicaProtocolHeader) == "" {
		return len(value)
	}
	return min(len(value), len(decodeWords(value)))
}

// checkReplicaRequest returns an error unless the cluster accepts replicas, and the request is signed
// in its Authorization header, which covers all x-amz-* headers.
func (c *call) checkReplicaRequest() error {
	switch version := c.r.Header.Get(ReplicaProtocolHeader); {
	case c.auth.Identity.Anonymous || c.auth.Presigned || c.auth.V2:
		return fail("AccessDenied", "Replication requests must have an Authorization header with Signature Version 4.")
	case version != ReplicaProtocol:
		return fail("NotImplemented", "This version of the replication protocol is not implemented.").with("Header", replicaSelector)
	case c.info.Config.ReservesIcebergPrefix():
		return fail(object.ErrWarehouse.Name(), object.ErrWarehouse.Error()+".")
	}
	return nil
}

// forReplica adds the common checks to the handler of a replica request. usual is the action of the
// corresponding S3 request, or "" if there is none.
func forReplica(usual string, handler func(*Handler, *call) (*response, error)) func(*Handler, *call) (*response, error) {
	return func(h *Handler, c *call) (*response, error) {
		err := c.checkReplicaRequest()
		if err == nil && usual != "" {
			err = c.checkNotDenied(c.urlTarget(), usual)
		}
		if err != nil {
			return nil, err
		}
		if c.info.Versioning != object.Enabled {
			return nil, fail("InvalidBucketState", "Replication requires versioning to be enabled on the destination bucket.")
		}
		p, err := handler(h, c)
		if err != nil {
			return nil, err
		}
		return p.set(ReplicaProtocolHeader, ReplicaProtocol), nil
	}
}

// checkNotDenied returns an error if a Deny statement applies to one of the actions.
func (c *call) checkNotDenied(on target, actions ...string) error {
	for _, action := range actions {
		if err := c.allow(action, on); errors.Is(err, auth.ErrExplicitDeny) {
			return err
		}
	}
	return nil
}

func (h *Handler) probeReplicaBucket(c *call) (*response, error) {
	if err := c.checkReplicaRequest(); err != nil {
		return nil, err
	}
	p, err := h.getBucketVersioning(c)
	if err != nil {
		return nil, err
	}
	if keys, err := url.QueryUnescape(c.r.Header.Get(ReplicaPrefixHeader)); err != nil {
		return nil, invalid("x-amz-replication-prefix", c.r.Header.Get(ReplicaPrefixHeader), "The prefix must be URL-encoded.")
	} else if keys != "" {
		p.set(ReplicaMissingHeader, strings.Join(c.missingReplicaActions(keys), " "))
	}
	return p.set(ReplicaProtocolHeader, ReplicaProtocol).set(ReplicaBucketHeader, BucketIdentity(h.StoreID, &c.info)).
		set(ReplicaSourceHeader, strconv.FormatBool(c.info.Config.Replication() != nil)).
		set(ReplicaLockHeader, strconv.FormatBool(c.info.ObjectLock)), nil
}

// missingReplicaActions returns the replication actions that no policy allows for a key. It omits an
// action that is denied explicitly, because that may depend on headers that a probe does not have.
func (c *call) missingReplicaActions(key string) []string {
	return slices.DeleteFunc([]string{ReplicateObjectAction, ReplicateDeleteAction}, func(action string) bool {
		err := c.allow(action, target{bucket: &c.info, key: key})
		return !errors.Is(err, auth.ErrDenied) || errors.Is(err, auth.ErrExplicitDeny)
	})
}

// replica is the content of a replica request.
type replica struct {
	ReplicaVersion
	tags []metadata.Field
	lock object.Lock
}

// readReplica parses the headers of a replica request, and authorizes its tags and lock. Unlike that
// of a new object, the retention may have expired.
func (c *call) readReplica() (r *replica, err error) {
	h := c.r.Header
	r = &replica{}
	if r.ReplicaVersion, err = parseReplicaVersion(h.Get(ReplicaVersionHeader)); err != nil {
		return nil, err
	}
	if r.Destination != "" && r.Destination != BucketIdentity(c.h.StoreID, &c.info) {
		return nil, fail("InvalidBucketState", "The destination bucket is not the one that the sender has probed.")
	}
	c.rec.VersionID = r.ID
	if r.tags, err = parseTaggingHeader(h.Get("X-Amz-Tagging")); err != nil {
		return nil, err
	}
	var actions []string
	if len(r.tags) > 0 {
		actions = append(actions, "s3:ReplicateTags", "s3:PutObjectTagging")
	}
	if mode, date := h.Get(lockModeHeader), h.Get(lockDateHeader); mode != "" || date != "" {
		r.lock.RetainMode = lockModes[mode]
		if r.lock.RetainUntil, err = time.Parse(time.RFC3339Nano, date); err != nil || r.lock.RetainMode == 0 || r.lock.RetainUntil.Unix() <= 0 {
			return nil, invalid("x-amz-object-lock-retain-until-date", date, "The retention must have a valid mode and a date in ISO 8601 format.")
		}
		actions = append(actions, "s3:PutObjectRetention")
	}
	switch hold := h.Get(lockHoldHeader); hold {
	case "":
	case "ON":
		r.lock.LegalHold, actions = true, append(actions, "s3:PutObjectLegalHold")
	case "OFF":
		r.lock.HoldOff = c.info.ObjectLock
	default:
		return nil, invalid("x-amz-object-lock-legal-hold", hold, "Legal Hold must be either of 'ON' or 'OFF'")
	}
	if r.lock.IsSet() && !c.info.ObjectLock {
		return nil, fail("InvalidRequest", "The version is locked, but the destination bucket does not have Object Lock enabled.")
	}
	return r, c.checkNotDenied(c.urlTarget(), actions...)
}

func (r *replica) origin() *object.Origin {
	return &object.Origin{VersionID: r.ID, ModTime: r.ModTime, ETag: r.ETag, Lock: r.lock, Replica: &r.Replica}
}

func (r *replica) response() *response { return (&response{}).set("X-Amz-Version-Id", r.ID) }

func (h *Handler) putReplica(c *call) (*response, error) {
	r, err := c.readReplica()
	if err != nil {
		return nil, err
	}
	o := object.PutOptions{Owner: c.info.Owner, Tags: r.tags, Origin: r.origin()}
	if o.Size, err = c.announcedSize(); err != nil {
		return nil, err
	}
	if o.Headers, o.Meta, o.Class, err = c.attributes(); err != nil {
		return nil, err
	}
	if err = c.encrypt(&o); err != nil {
		return nil, err
	}
	d, err := c.digests()
	if err != nil {
		return nil, err
	}
	if !d.checked() || r.ETag == "" {
		return nil, fail("InvalidRequest", "A replica upload must include an ETag. It must also have a Content-MD5 or x-amz-checksum-* header.")
	}
	if o.Verify, o.NoMD5 = d.verifySums(c), d.md5 == nil; d.algorithm != checksum.None {
		o.Checksums = []checksum.Algorithm{d.algorithm}
	}
	c.rec.ObjectSize = o.Size
	if _, err = h.Store.Put(c.ctx, c.info, c.key, c.auth.Body, o); errors.Is(err, object.ErrReplicaExists) {
		err = c.mergeReplica(r)
	}
	return r.response(), err
}

func (h *Handler) putReplicaMarker(c *call) (*response, error) {
	r, err := c.readReplica()
	if err != nil {
		return nil, err
	}
	_, err = h.Store.Delete(c.ctx, c.info, c.key, object.DeleteOptions{Owner: c.info.Owner, Origin: r.origin()})
	if errors.Is(err, object.ErrReplicaExists) {
		_, err = h.Store.Head(c.ctx, c.info, c.key, object.GetOptions{VersionID: &r.ID})
		if f, ok := errors.AsType[*object.Failure](err); ok && f.DeleteMarker {
			err = nil
		} else if err == nil {
			err = object.ErrReplicaConflict
		}
	}
	p := r.response().set("X-Amz-Delete-Marker", "true")
	p.status = http.StatusNoContent
	return p, err
}

// updateReplica merges the tags in the body, and the lock in the headers, into a version.
func (h *Handler) updateReplica(c *call) (*response, error) {
	r, err := c.readReplica()
	if err != nil {
		return nil, err
	}
	doc, err := c.readDocument(maxConfigBody)
	if err != nil {
		return nil, err
	}
	if r.tags, err = parseTagging(doc); err != nil {
		return nil, err
	}
	return r.response(), c.mergeReplica(r)
}

// mergeReplica merges the attributes of r into the stored version. It fails with NoSuchVersion if
// there is none.
func (c *call) mergeReplica(r *replica) error {
	content, err := c.h.Store.Head(c.ctx, c.info, c.key, object.GetOptions{VersionID: &r.ID})
	stored := &content.Info
	switch f, _ := errors.AsType[*object.Failure](err); {
	case f != nil && f.DeleteMarker:
		return object.ErrReplicaConflict
	case isMissingObject(err), errors.Is(err, object.ErrInvalidVersionID): // An imported ID is invalid until its key has one.
		return fail("NoSuchVersion", "").with("Key", c.key)
	case err != nil:
		return err
	case stored.ETag != r.ETag || !stored.ModTime.Equal(r.ModTime):
		return object.ErrReplicaConflict
	}
	// An attribute that has never changed at the source cannot remove anything here.
	var actions []string
	if !slices.Equal(stored.Tags, r.tags) && (r.Stamps.Tags != 0 || len(r.tags) > 0) {
		actions = append(actions, "s3:ReplicateTags", "s3:PutObjectTagging", "s3:PutObjectVersionTagging")
	}
	c.tags, c.bodyRead = r.tags, true
	on := target{bucket: &c.info, key: c.key, version: r.ID, object: stored}
	if err := c.checkNotDenied(on, actions...); err != nil {
		return err
	}
	u := object.ReplicaUpdate{Tags: r.tags, Lock: r.lock, Stamps: r.Stamps}
	if c.info.ObjectLock { // Only the commit can tell whether the update weakens the lock.
		u.BypassDenied = c.requireActions(on, "Shortening GOVERNANCE retention", "s3:PutObjectRetention", "s3:BypassGovernanceRetention")
		on.releasesHold = true
		u.ReleaseDenied = c.requireActions(on, "Removing a legal hold", "s3:PutObjectLegalHold")
	}
	_, err = c.h.Store.UpdateReplica(c.ctx, c.info, c.key, r.ID, u)
	return err
}

// requireActions returns an error that names all actions of a change, unless all of them are allowed.
func (c *call) requireActions(on target, change string, actions ...string) error {
	for _, action := range actions {
		if err := c.allow(action, on); errors.Is(err, auth.ErrDenied) {
			return fail("AccessDenied", change+" at the destination requires "+strings.Join(actions, " and ")+".")
		} else if err != nil {
			return err
		}
	}
	return nil
}

// createReplicaUpload starts an upload. Its lock is only validated here, and set by the completion.
func (h *Handler) createReplicaUpload(c *call) (*response, error) {
	r, err := c.readReplica()
	if err != nil {
		return nil, err
	}
	o := object.UploadOptions{Owner: c.info.Owner, Tags: r.tags}
	if o.Headers, o.Meta, o.Class, err = c.attributes(); err != nil {
		return nil, err
	}
	if o.ChecksumAlgorithm, o.ChecksumType, err = c.uploadChecksum(); err != nil {
		return nil, err
	}
	if o.Encryption, err = c.encryptUpload(); err != nil {
		return nil, err
	}
	up, err := h.Store.CreateUpload(c.ctx, c.info, c.key, o)
	if err != nil {
		return nil, err
	}
	x := newXML("InitiateMultipartUploadResult", 128)
	x.elem("UploadId", up.UploadID)
	x.close("InitiateMultipartUploadResult")
	return respond(x), nil
}

// completeReplicaUpload commits an upload as a replica. The tags date from the start of the upload,
// and a repeated completion keeps the lock of the first attempt. The version therefore gets no change
// stamps, and the sender must update it afterwards if it has any.
func (h *Handler) completeReplicaUpload(c *call) (*response, error) {
	r, err := c.readReplica()
	if err != nil {
		return nil, err
	}
	r.Stamps = object.Stamps{}
	o := object.CompleteOptions{Origin: r.origin(), Check: c.completionCheck(nil)}
	if o.Checksum, err = c.objectChecksum(); err != nil {
		return nil, err
	}
	if v := c.r.Header.Get("X-Amz-Checksum-Type"); v != "" {
		if o.ChecksumType, err = checksum.ParseType(v); err != nil {
			return nil, fail("InvalidRequest", "Value for x-amz-checksum-type header is invalid.").because(err)
		}
	}
	doc, err := c.readBody(maxCompleteBody)
	if err != nil {
		return nil, err
	}
	parts, err := parseComplete(doc)
	if err != nil {
		return nil, err
	}
	id := c.query.get("uploadId")
	info, err := h.Store.CompleteUpload(c.ctx, c.info, c.key, id, parts, o)
	if c.rec.ObjectSize = info.Size; errors.Is(err, object.ErrReplicaExists) {
		if err = c.mergeReplica(r); err == nil {
			err = h.Store.AbortUpload(c.ctx, c.info, c.key, id)
		}
	}
	return r.response(), err
}
