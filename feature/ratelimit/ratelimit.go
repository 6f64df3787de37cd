// Package ratelimit stores the rate limits of accounts, users and buckets, provides their admin
// routes, and enforces them on the S3 requests of this process. Processes do not share allowances.
//
// A limit never applies to a successor with the same name. A bucket's limit is part of the bucket's
// configuration. The other limits are stored under IDs that are never reused, and the leader
// deletes them some time after their account or user.
package ratelimit

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// cleanupInterval is the time between searches for the limits of deleted accounts and users.
const cleanupInterval = 5 * time.Minute

type limit = declare.RateLimit

// collection stores the limits of accounts and users. The key is the account's canonical ID,
// followed by a slash and the unique ID for a user.
var collection = &docstore.Collection[limit]{Name: "rate-limit", Noun: "rate limit", Restore: docstore.Portable}

// Module returns the rate limit feature, whose limits e enforces.
func Module(env feature.Env, e *Enforcer) feature.Module {
	s := New(env)
	return feature.Module{
		Name: "ratelimit",
		Routes: []admin.Route{
			// Lists the rate limits.
			admin.Get("rate-limits", "admin:GetQuotas", s.list),
			// Sets or removes a rate limit.
			admin.Post("rate-limits/set", "admin:SetQuota", s.set),
		},
		Collections: docstore.Catalog{collection},
		Metrics:     []prometheus.Collector{e.rejected, e.delayed},
		Jobs: []feature.Job{func(ctx context.Context) {
			var orphans map[string]bool
			for retry.Sleep(ctx, cleanupInterval) {
				e.dropUnused()
				if env.Control.Leads() {
					orphans = s.deleteOrphans(ctx, orphans)
				}
			}
		}},
	}
}

// Service reads and changes rate limits. It implements declare.RateLimits.
type Service struct{ env feature.Env }

// New returns a Service.
func New(env feature.Env) *Service { return &Service{env} }

// key returns the key of a user's limit, or of the account's limit if user is "".
func (s *Service) key(account, user string) (string, error) {
	a, err := s.env.IAM.Account(account)
	if err != nil {
		return "", err
	}
	if user == "" {
		return a.Canonical, nil
	}
	u, err := s.env.IAM.Users.Get(a.ID, user)
	if err != nil {
		return "", err
	}
	return a.Canonical + "/" + u.ID, nil
}

// owner is the inverse of key. The user is nil for an account's limit.
func (s *Service) owner(key string) (a *iam.Account, u *iam.User, err error) {
	canonical, user, _ := strings.Cut(key, "/")
	if a, err = s.env.IAM.Canonical(canonical); err == nil && user != "" {
		u, err = s.env.IAM.Users.ByID(a.ID, user)
	}
	return a, u, err
}

// OfPrincipal returns the limit of a user, or of the account if user is "".
func (s *Service) OfPrincipal(account, user string) limit {
	if key, err := s.key(account, user); err == nil {
		if l, _, _ := collection.Get(s.env.Control.State(), key); l != nil {
			return *l
		}
	}
	return limit{}
}

// OfBucket returns the limit of a bucket.
func (*Service) OfBucket(b *bucket.Bucket) limit { return bucketLimit(b) }

func bucketLimit(b *bucket.Bucket) (l limit) {
	if document := b.Config.Document(bucket.RateLimitDocument); document != nil && json.Unmarshal(document, &l) != nil {
		return limit{}
	}
	return l
}

func validate(l limit) error {
	const op = "ratelimit.validate"
	switch {
	case l.Requests < 0 || l.Requests > declare.MaxRequestRate:
		return errs.E(op, errs.Invalid, fmt.Sprintf("requests per second must be from 1 to %d, or 0 for no limit", declare.MaxRequestRate))
	case l.Bytes != 0 && l.Bytes < declare.MinByteRate:
		return errs.E(op, errs.Invalid, "bytes per second must be at least 1KiB, or 0 for no limit")
	}
	return nil
}

// SetPrincipal sets the limit of a user, or of the account if user is "". The zero limit removes it.
func (s *Service) SetPrincipal(ctx context.Context, account, user string, l limit) error {
	if err := cmp.Or(validate(l), s.env.Control.Refresh(ctx)); err != nil {
		return err
	}
	key, err := s.key(account, user)
	if err != nil {
		return err
	}
	if l == (limit{}) {
		_, err = collection.Delete(ctx, docstore.On(s.env.Control), key)
		return err
	}
	return collection.Set(ctx, docstore.On(s.env.Control), key, &l)
}

// SetBucket sets the limit of a bucket. The zero limit removes it.
func (s *Service) SetBucket(ctx context.Context, name string, l limit) error {
	if err := validate(l); err != nil {
		return err
	}
	b, err := s.env.Engine.Objects.HeadBucket(ctx, name)
	if err != nil {
		return err
	}
	var document []byte
	if l != (limit{}) {
		if document, err = json.Marshal(l); err != nil {
			return errs.As("ratelimit.SetBucket", errs.Internal, err)
		}
	}
	return s.env.Engine.Objects.SetBucketConfig(ctx, b, bucket.RateLimitDocument, document)
}

// list returns the limits of buckets, and then those of accounts and their users.
func (s *Service) list(*http.Request) (*adminapi.RateLimitList, error) {
	state, list := s.env.Control.State(), []adminapi.RateLimit{}
	for _, b := range state.Buckets() {
		if l := bucketLimit(&b); l != (limit{}) && !b.Deleting {
			list = append(list, adminapi.RateLimit{Bucket: b.Name, Requests: l.Requests, Bytes: l.Bytes})
		}
	}
	for key, l := range collection.All(state) {
		a, u, err := s.owner(key)
		if err != nil {
			continue // The account or user was deleted.
		}
		entry := adminapi.RateLimit{Account: a.ID, Name: a.Name, Requests: l.Requests, Bytes: l.Bytes}
		if u != nil {
			entry.User = u.Name
		}
		list = append(list, entry)
	}
	return &adminapi.RateLimitList{Limits: list}, nil
}

func (s *Service) set(r *http.Request, q *adminapi.RateLimitRequest) (*adminapi.RateLimitList, error) {
	const op = "ratelimit.set"
	switch {
	case (q.Bucket == "") == (q.Account == "" && q.User == ""):
		return nil, errs.E(op, errs.Invalid, "specify a bucket, an account or a user; a bucket cannot be combined with an account or user")
	case q.Requests == nil && q.Bytes == nil:
		return nil, errs.E(op, errs.Invalid, "specify requests per second, bytes per second, or both")
	}
	if err := s.change(r.Context(), q); err != nil {
		return nil, err
	}
	return s.list(r)
}

func (s *Service) change(ctx context.Context, q *adminapi.RateLimitRequest) error {
	if err := s.env.Control.Refresh(ctx); err != nil {
		return err
	}
	changed := func(l limit) limit {
		if q.Requests != nil {
			l.Requests = *q.Requests
		}
		if q.Bytes != nil {
			l.Bytes = int64(*q.Bytes)
		}
		return l
	}
	if q.Bucket != "" {
		b, err := s.env.Engine.Objects.HeadBucket(ctx, q.Bucket)
		if err != nil {
			return err
		}
		return s.SetBucket(ctx, b.Name, changed(bucketLimit(&b)))
	}
	account, err := s.env.ResolveAccount(cmp.Or(q.Account, s.env.Operator.ID))
	if err != nil {
		return err
	}
	return s.SetPrincipal(ctx, account, q.User, changed(s.OfPrincipal(account, q.User)))
}

// deleteOrphans deletes the limits whose account or user does not exist now and did not exist at
// the previous call, which returned suspects. The delay lets a restore write a limit before its
// user.
func (s *Service) deleteOrphans(ctx context.Context, suspects map[string]bool) map[string]bool {
	orphans := map[string]bool{}
	for key := range collection.All(s.env.Control.State()) {
		if _, _, err := s.owner(key); !errs.Is(err, errs.NotFound) {
			continue
		}
		if orphans[key] = true; !suspects[key] {
			continue
		}
		if _, err := collection.Delete(ctx, docstore.On(s.env.Control), key); err != nil && ctx.Err() == nil {
			s.env.Logger.Warn("failed to delete the rate limit of a deleted account or user; will retry", "err", err)
		}
	}
	return orphans
}
