package transport

import (
	"context"
	"net/http"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/s3api"
)

// Identify implements replicate.Destinations. It sends one request if the destination has been probed
// before, and has not changed.
func (d *Destinations) Identify(ctx context.Context, _ object.Bucket, rule *bucket.ReplicationRule) (replicate.Identity, error) {
	e := d.entryFor(rule)
	if e.lastRevision.Load() == d.Remotes.Revision(rule.Remote) {
		if s := e.last.Load(); s != nil {
			found, err := s.ping(ctx)
			if err == nil && found.ID == s.identity {
				return found, nil
			}
			// Other failures, such as a redirection to another region, need a new probe.
			if errs.Is(err, errs.Unavailable) || errs.Is(err, errs.NotFound) || errs.Is(err, errs.Denied) && !rule.UnversionedDestination {
				return replicate.Identity{}, probeError(err)
			}
		}
	}
	s, err := d.cachedSite(ctx, rule, 0)
	if err != nil {
		return replicate.Identity{}, probeError(err)
	}
	return replicate.Identity{ID: s.identity, HasRules: s.hasRules}, nil
}

// ping checks with one request that the bucket exists and accepts the credentials.
func (s *site) ping(ctx context.Context) (replicate.Identity, error) {
	if s.declared {
		return replicate.Identity{}, s.checkReachable(ctx)
	}
	resp, err := s.Do(ctx, versioningRequest(http.Header{s3api.ReplicaProtocolHeader: {s3api.ReplicaProtocol}}))
	switch {
	case errs.Is(err, errs.Unsupported):
		return replicate.Identity{}, nil
	case err != nil, resp.Header.Get(s3api.ReplicaProtocolHeader) != s3api.ReplicaProtocol:
		return replicate.Identity{}, err
	}
	return replicate.Identity{ID: resp.Header.Get(s3api.ReplicaBucketHeader), HasRules: resp.Header.Get(s3api.ReplicaSourceHeader) == "true"}, nil
}

// probeFailure is the error of a probe, with a message that callers may show.
type probeFailure struct {
	message  string
	rejected bool
}

func (e *probeFailure) Error() string { return e.message }

// Is reports whether target is replicate.ErrRejected, and the remote has rejected the credentials.
func (e *probeFailure) Is(target error) bool { return e.rejected && target == replicate.ErrRejected }

// probeError converts an error into the form that replicate.Destinations.Identify returns.
func probeError(err error) error {
	response := responseOf(err)
	if response.Code == "NoSuchBucket" {
		return replicate.ErrNoBucket
	}
	// AWS responds to these tokens with the status 400.
	hasBadToken := response.Code == "ExpiredToken" || response.Code == "InvalidToken" || response.Code == "TokenRefreshRequired"
	return &probeFailure{message: errs.Public(err), rejected: hasBadToken || errs.Is(err, errs.Denied)}
}
