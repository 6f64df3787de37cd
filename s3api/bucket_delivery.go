package s3api

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
)

// Delivery is an object that the server writes on behalf of a bucket's configuration: an access log
// or an inventory report.
type Delivery struct {
	Service string         // service principal, such as auth.LogDelivery
	Source  *bucket.Bucket // bucket that the object describes
	Target  string         // name of the destination bucket
	Owner   string         // if set, the account ID or canonical ID that must own Target
	Key     string
	Type    string // Content-Type
	Body    []byte
	Grants  []bucket.Grant // added to the owner's grant if ACLs are enabled
}

// Deliver writes d. As on AWS, the target bucket's policy or ACL must allow the service, so that
// permission to configure one bucket does not grant write access to another.
func (h *Handler) Deliver(ctx context.Context, d *Delivery) error {
	target, err := h.MayDeliver(ctx, d)
	if err != nil {
		return err
	}
	o := object.PutOptions{Size: int64(len(d.Body)), Owner: target.Owner, Headers: []metadata.Field{{Name: "content-type", Value: d.Type}}, Checksums: []checksum.Algorithm{checksum.Default}}
	if len(d.Grants) > 0 && target.Config.Ownership().ACLs() {
		list := bucket.PrivateACL(target.Owner)
		list.Grants = append(list.Grants, d.Grants...)
		o.ACL = list.Encode()
	}
	c := &call{h: h, ctx: ctx, r: &http.Request{Header: http.Header{}}, info: target, key: d.Key}
	if err := c.encrypt(&o); err != nil { // With no headers, the bucket's default applies.
		return err
	}
	// The body is already in memory, and more logs accumulate until it is written.
	_, err = h.Store.Put(budget.NoWait(ctx), target, d.Key, bytes.NewReader(d.Body), o)
	return err
}

// MayDeliver returns the target bucket of d, if it allows the service to write d.
func (h *Handler) MayDeliver(ctx context.Context, d *Delivery) (target bucket.Bucket, err error) {
	if target, err = h.Store.HeadBucket(ctx, d.Target); err != nil {
		return target, err
	}
	if h.Accounts == nil || d.Owner != "" && !h.owns(d.Owner, &target) {
		return target, auth.ErrDenied
	}
	who := policy.Principal{Type: policy.Service, ARN: d.Service}
	q := auth.AccessRequest{
		Action: "s3:PutObject", Resource: auth.Resource{ARN: bucketARN(target.Name) + "/" + d.Key, Owner: target.Owner}, Bucket: &target,
		Keys: deliveryKeys{d, h.Accounts.AccountID(d.Source.Owner), h.Now()},
	}
	if auth.EvaluateBucket(&q, &who, h.Accounts).Outcome != policy.Allowed {
		return target, auth.ErrDenied
	}
	return target, nil
}

// deliveryKeys provides the condition keys for a service principal.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/enable-server-access-logging.html#grant-log-delivery-permissions-bucket-policy
type deliveryKeys struct {
	d       *Delivery
	account string
	now     time.Time
}

// ConditionKey implements auth.ConditionKeys.
func (k deliveryKeys) ConditionKey(name string) (values []string, unread bool) {
	switch name {
	case "aws:SourceArn":
		return []string{bucketARN(k.d.Source.Name)}, false
	case "aws:SourceAccount":
		return []string{k.account}, false
	case "aws:SecureTransport": // Deliveries use only the cluster's internal network.
		return []string{"true"}, false
	case "aws:CurrentTime", "aws:EpochTime":
		return auth.HTTPKeys{At: k.now}.ConditionKey(name)
	case "s3:x-amz-acl":
		return []string{"bucket-owner-full-control"}, false
	}
	return nil, false
}
