package rewind

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/s3api/s3access"
)

// This file authorizes each change of a rewind like the equivalent CopyObject or DeleteObject request of
// the caller, against the policies that are in effect at the time of the change.

// caller describes the request that started a rewind. It contains no secrets.
type caller struct {
	Identity   auth.Identity        `json:"identity"`
	Conditions s3access.SavedSender `json:"conditions"` // the sender's condition keys, and regionKey
}

const regionKey = "aws:RequestedRegion"

func (s *service) callerOf(r *http.Request, signed *auth.Request, b *bucket.Bucket) caller {
	from := s.Settings.Proxies.Client(r)
	sender := s3access.Sender{
		HTTP:   auth.HTTPKeys{Request: r, Client: from, At: time.Now()},
		Signed: signed,
	}
	c := caller{Identity: signed.Identity, Conditions: sender.Save()}
	c.Identity.SessionToken = ""
	s.IAM.BindToEpoch(&c.Identity)
	c.Conditions[regionKey] = []string{s3access.Region(b, s.Settings.Region)}
	return c
}

// value returns the value of one of the request's condition keys, or "".
func (c *caller) value(name string) string { return strings.Join(c.Conditions[name], ",") }

// access decides what a caller may do in one bucket.
type access struct {
	decider auth.Decider
	caller  caller
	bucket  *bucket.Bucket
}

// decider returns the Decider that gives a caller the same access as the S3 API does.
func (s *service) decider() auth.Decider {
	return auth.ModeDecider{Decider: s.IAM, IsMinIOMode: func() bool { return feature.MinIOMode(s.Control.State()) }}
}

// on describes an action on a key, or on the bucket if key is empty.
func (a *access) on(key string) *s3access.Request {
	return &s3access.Request{Sender: a.caller.Conditions, Region: a.caller.value(regionKey), Bucket: a.bucket, Key: key}
}

// allow authorizes an action.
func (a *access) allow(ctx context.Context, action auth.Action, r *s3access.Request) error {
	return denial(action, r.Decide(ctx, a.decider, &a.caller.Identity, action))
}

// allowSome authorizes an action that concerns no particular object or listing. It fails only if the
// action is denied regardless of their attributes.
func (a *access) allowSome(ctx context.Context, action auth.Action, key string) error {
	r := a.on(key).AccessRequest(&a.caller.Identity, action)
	r.Keys = unknownAttributes{r.Keys, a.bucket}
	err := auth.Decide(ctx, a.decider, &r)
	if errors.Is(err, auth.ErrUndecided) {
		return nil
	}
	return denial(action, err)
}

// denial returns the error for the result of a decision, or nil if the action is allowed.
func denial(action auth.Action, err error) error {
	if err == nil {
		return nil
	}
	return &errs.Error{Op: op, Kind: errs.Denied, Msg: "the permission " + string(action) + " is required", Err: err}
}

// unknownAttributes reports the condition keys of objects and listings as unread.
type unknownAttributes struct {
	auth.ConditionKeys
	bucket *bucket.Bucket
}

func (k unknownAttributes) ConditionKey(name string) (values []string, unread bool) {
	_, isBucketTag := k.bucket.Config.TagConditionKey(name)
	if isBucketTag || s3access.IsSenderKey(name) || !strings.HasPrefix(name, "s3:") {
		return k.ConditionKeys.ConditionKey(name)
	}
	return nil, true
}

// allowList authorizes reading the outcomes of a rewind, which reveal keys and version IDs.
func (a *access) allowList(ctx context.Context, prefix string) error {
	list := a.on("")
	list.Prefix = &prefix
	return a.allow(ctx, "s3:ListBucketVersions", list)
}

// allowAnyList rejects a caller who may not list the versions under any prefix.
func (a *access) allowAnyList(ctx context.Context) error {
	return a.allowSome(ctx, "s3:ListBucketVersions", "")
}

// allowControl authorizes starting and canceling a rewind. It keeps read-only users from doing either.
func (a *access) allowControl(ctx context.Context, prefix string) error {
	if err := a.allowList(ctx, prefix); err != nil {
		return err
	}
	return a.allowSome(ctx, "s3:PutObject", prefix+"*")
}

// allowChange implements object.Rewind.Authorize.
func (a *access) allowChange(ctx context.Context, key string, source, restored *object.Info) error {
	if source == nil {
		return a.allow(ctx, "s3:DeleteObject", a.on(key))
	}
	read := a.on(key)
	read.Object = source
	read.Version = source.VersionID
	write := a.on(key)
	write.Creates = true
	write.Params = a.copyHeaders(source, restored)

	err := cmp.Or(a.allow(ctx, "s3:GetObjectVersion", read), a.allow(ctx, "s3:PutObject", write))
	if len(source.Tags) > 0 {
		err = cmp.Or(err, a.allow(ctx, "s3:GetObjectVersionTagging", read), a.allow(ctx, "s3:PutObjectTagging", write))
	}
	if source.Annotations > 0 {
		err = cmp.Or(err, a.allow(ctx, "s3:GetObjectVersionAnnotation", read), a.allow(ctx, "s3:PutObjectAnnotation", write))
	}
	if len(restored.ACL) > 0 {
		write.Object = &object.Info{Owner: restored.Owner, ACL: restored.ACL} // A new object has no existing tags.
		err = cmp.Or(err, a.allow(ctx, "s3:PutObjectAcl", write))
	}
	return err
}

// copyHeaders returns the headers of a CopyObject request that creates restored from source.
func (a *access) copyHeaders(source, restored *object.Info) *s3access.Write {
	w := &s3access.Write{CopySource: a.bucket.Name + "/" + source.Key, StorageClass: restored.Class, Tags: restored.Tags}
	if len(restored.ACL) > 0 {
		if list, err := bucket.ParseACL(restored.Owner, restored.ACL); err != nil || list.IsPublic() {
			w.CannedACL = "public-read"
		}
	}

	encryption, _ := sse.Parse(restored.Encryption) // Damaged settings count as no encryption.
	if encryption == nil {
		return w
	}
	w.KMSKeyID = encryption.KeyID
	switch encryption.Method {
	case sse.S3:
		w.Encryption = bucket.AES256
	case sse.KMS:
		w.Encryption = bucket.AWSKMS
	case sse.Customer:
		w.CustomerAlgorithm = bucket.AES256
	}
	return w
}
