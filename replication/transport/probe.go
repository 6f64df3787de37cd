package transport

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api"
)

// The protocols with which a destination receives versions.
const (
	Ostraka = "ostraka"
	MinIO   = "minio"
	S3      = "s3"
)

const probeTimeout = 30 * time.Second

// site is a bucket of a remote, with the properties that a probe has found.
type site struct {
	*remote.Bucket
	encrypts bool // the bucket has a default encryption
	noLock   bool // the bucket is known to have no Object Lock
	declared bool // the versioning state cannot be read, and the rule declares the bucket unversioned

	isOstraka bool
	// noReplicas is the reason why an Ostraka site does not accept replicas, or "".
	noReplicas string
	// identity and hasRules are known only for an Ostraka site that accepts replicas.
	identity string
	hasRules bool

	outdated     atomic.Bool // a response has contradicted the probe
	subresources sync.Map    // the subresources that a probe has shown to be supported
	// The flags below are set by the responses to transfers.
	needsEvenParts           atomic.Bool // all parts of an upload except the last must have the same size
	rejectsTags              atomic.Bool // an upload with tags fails
	rejectsConditionalPut    atomic.Bool // an upload with If-Match or If-None-Match fails although the condition holds
	rejectsConditionalDelete atomic.Bool // likewise for a deletion, which fewer stores support
	deniesReads              atomic.Bool // the credentials may not read objects
	keepsTags, ignoresTags   atomic.Bool
}

func (s *site) versioned() bool { return s.Versioning == object.Enabled }

// probe finds out which kind of store has a bucket, and how the bucket is configured. Only the
// permission to read its versioning state is required or, if the client assumes that the bucket is
// unversioned, the permission to list it.
func probe(ctx context.Context, client *remote.Client, name string) (*site, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	b, err := client.OpenBucket(ctx, name)
	if responseOf(err).Code == "AccessDenied" {
		return nil, errs.E(op, errs.Denied, errs.Public(err)+"; allow s3:GetBucketVersioning there or, if that is not possible "+
			"and the bucket is unversioned, add the rule with --unversioned-destination")
	} else if err != nil {
		return nil, err
	}
	s := &site{Bucket: b}
	resp, err := s.read(ctx, versioningRequest(http.Header{s3api.ReplicaProtocolHeader: {s3api.ReplicaProtocol}}))
	switch {
	case err == nil && resp.Header.Get(s3api.ReplicaProtocolHeader) == s3api.ReplicaProtocol:
		s.isOstraka, s.identity = true, resp.Header.Get(s3api.ReplicaBucketHeader)
		s.hasRules, s.noLock = resp.Header.Get(s3api.ReplicaSourceHeader) == "true", resp.Header.Get(s3api.ReplicaLockHeader) != "true"
	case err == nil && resp.Header.Get("Server") == "Ostraka":
		s.isOstraka, s.noReplicas = true, "upgrade it, then finalize the upgrade on that cluster"
	case errs.Is(err, errs.Unsupported):
		// If only the header is not implemented, this is an Ostraka site. The Server header would not
		// show that behind every proxy.
		if _, err = s.read(ctx, versioningRequest(nil)); err == nil {
			s.isOstraka, s.noReplicas = true, "upgrade it, then run `ostraka admin cluster finalize` there"
		} else if !errs.Is(err, errs.Unsupported) {
			return nil, err
		}
	case client.AssumeUnversioned && errs.Is(err, errs.Denied):
		s.declared, s.noLock, s.isOstraka = true, true, responseOf(err).Header.Get("Server") == "Ostraka"
		if err := s.checkReachable(ctx); err != nil {
			return nil, err
		}
	case err != nil:
		return nil, err
	}
	encryption, _, err := s.optionalDocument(ctx, "encryption", "ServerSideEncryptionConfiguration")
	s.encrypts = bytes.Contains(encryption, []byte("SSEAlgorithm>"))
	if err != nil || s.identity != "" {
		return s, err
	}
	lock, known, err := s.optionalDocument(ctx, "object-lock", "ObjectLockConfiguration")
	s.noLock = !s.versioned() || known && !bytes.Contains(lock, []byte(">Enabled<"))
	return s, err
}

// read sends a request that changes nothing, and repeats it if the remote asks to slow down.
func (s *site) read(ctx context.Context, r remote.Request) (resp *remote.Response, err error) {
	interrupted := new(retry.Pacer).Do(ctx, func() bool {
		resp, err = s.Do(ctx, r)
		return remote.IsThrottled(err)
	})
	return resp, cmp.Or(interrupted, err)
}

func versioningRequest(h http.Header) remote.Request {
	return remote.Request{Method: http.MethodGet, Query: url.Values{"versioning": {""}}, Header: h}
}

// optionalDocument returns a configuration of the bucket. known is false if the remote rejects the
// request.
func (s *site) optionalDocument(ctx context.Context, subresource, root string) (document []byte, known bool, err error) {
	document, err = s.Document(ctx, subresource, root)
	if errs.Is(err, errs.Denied) || errs.Is(err, errs.Invalid) {
		return nil, false, nil
	}
	return document, true, err
}

// checkReachable returns an error unless the bucket exists and the remote accepts the credentials.
func (s *site) checkReachable(ctx context.Context) error {
	r := versioningRequest(nil)
	if s.declared {
		r.Query = url.Values{"list-type": {"2"}, "max-keys": {"1"}}
	}
	if _, err := s.read(ctx, r); !errs.Is(err, errs.Unsupported) {
		return err
	}
	return nil
}

// protocolFor returns the protocol for the versions of source, or the reason why there is none.
func (s *site) protocolFor(storeID string, source *object.Bucket) (string, error) {
	mirror := source.Versioning == object.Unversioned
	var problem string
	switch {
	case s.identity != "" && s.identity == s3api.BucketIdentity(storeID, source):
		problem = "the destination is the source bucket itself"
	case mirror && s.hasRules: // The destination cannot tell plain requests from those of clients.
		problem = "the destination has replication rules of its own, which could copy objects in a loop: to prevent this, enable versioning on both buckets"
	case !mirror && s.noReplicas != "":
		problem = "the destination is an Ostraka cluster that does not support replication yet: " + s.noReplicas
	case !mirror && s.isOstraka && s.declared:
		problem = "an Ostraka destination of a versioned bucket must be versioned: allow s3:GetBucketVersioning there"
	case !mirror && s.isOstraka && !s.versioned():
		problem = "versioning is not enabled on the destination bucket: enable it there"
	case hasDefaultRetention(source) && s.noLock:
		problem = bucketNeedsLock
	case mirror:
		return S3, nil
	case s.isOstraka:
		return Ostraka, nil
	case s.MinIO && s.versioned():
		return MinIO, nil
	default:
		return S3, nil
	}
	s.outdated.Store(true) // The operator is likely to change the bucket now.
	return "", errs.E(op, errs.Precondition, problem)
}
