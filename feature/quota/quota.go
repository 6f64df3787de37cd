// Package quota stores the quotas of buckets and accounts, provides their admin routes, and reports
// those that reject writes. Package object enforces them.
package quota

import (
	"context"
	"net/http"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// Module returns the quota feature.
func Module(env feature.Env) feature.Module {
	s := New(env)
	return feature.Module{
		Name:     "quota",
		Findings: s.findings,
		Routes: []admin.Route{
			// Lists the bucket quotas, and then the account quotas.
			admin.Get("quotas", "admin:GetQuotas", s.list),
			// Sets or removes a quota.
			admin.Post("quotas/set", "admin:SetQuota", s.set),
		},
		Collections: docstore.Catalog{Collection, savedUsage},
		Jobs:        []feature.Job{s.keepUsageSaved},
	}
}

// Service reads and changes quotas for the admin API and the declared state.
type Service struct {
	env      feature.Env
	accounts *Accounts
}

// New returns a Service.
func New(env feature.Env) *Service { return &Service{env, NewAccounts(env.Control)} }

// OfAccount returns the quota of the account with the given ID in bytes, or zero if it has none.
func (s *Service) OfAccount(id string) int64 {
	a, err := s.env.IAM.Account(id)
	if err != nil {
		return 0
	}
	return s.accounts.Get(a.Canonical).Bytes
}

// SetBucket sets the quota of a bucket; zero bytes removes it. It fails with errs.NotFound if the
// bucket does not exist.
func (s *Service) SetBucket(ctx context.Context, name string, bytes int64) error {
	b, err := s.env.Engine.Objects.HeadBucket(ctx, name)
	if err != nil {
		return err
	}
	return s.env.Engine.Objects.SetBucketConfig(ctx, b, bucket.QuotaDocument, bucket.Quota{Bytes: bytes}.Document())
}

// SetAccount is like SetBucket for the account with the given ID.
func (s *Service) SetAccount(ctx context.Context, id string, bytes int64) error {
	a, err := s.env.IAM.Account(id)
	if err != nil {
		return err
	}
	return s.accounts.Set(ctx, a.Canonical, bytes)
}

// list returns all quotas with their usage. Bucket quotas come before account quotas.
func (s *Service) list(r *http.Request) (*adminapi.QuotaList, error) {
	byBucket, byOwner := map[string]int64{}, map[string]int64{}
	usage, known := s.env.Engine.Objects.KnownUsage(r.Context())
	for _, u := range usage.Buckets {
		b, _ := s.env.Control.State().Bucket(u.Bucket)
		records := u.Versions + u.DeleteMarkers + u.Uploads
		bytes := u.Bytes + u.UploadBytes + records*object.RecordCharge(&b)
		byBucket[u.Bucket] = bytes
		byOwner[u.Owner] += bytes
	}
	used := func(n int64) *int64 {
		if !known {
			return nil
		}
		return &n
	}
	list := []adminapi.Quota{}
	for _, b := range s.env.Control.State().Buckets() {
		if quota := b.Config.Quota(); quota.Bytes > 0 {
			list = append(list, adminapi.Quota{Bucket: b.Name, Bytes: quota.Bytes, Used: used(byBucket[b.Name])})
		}
	}
	for a, err := range s.env.IAM.Accounts() {
		if err != nil {
			return nil, err
		}
		if quota := s.accounts.Get(a.Canonical); quota.Bytes > 0 {
			list = append(list, adminapi.Quota{Account: a.ID, Name: a.Name, Bytes: quota.Bytes, Used: used(byOwner[a.Canonical])})
		}
	}
	return &adminapi.QuotaList{Quotas: list}, nil
}

func (s *Service) set(r *http.Request, q *adminapi.QuotaRequest) (*adminapi.QuotaList, error) {
	const op = "quota.set"
	var err error
	switch {
	case (q.Bucket == "") == (q.Account == ""):
		return nil, errs.E(op, errs.Invalid, "specify either a bucket or an account")
	case q.Bytes == nil || *q.Bytes < 0:
		return nil, errs.E(op, errs.Invalid, `quota_bytes is missing or negative: specify a number of bytes, or a size such as "10GiB"; 0 removes the quota`)
	case q.Bucket != "":
		err = s.SetBucket(r.Context(), q.Bucket, int64(*q.Bytes))
	default:
		var id string
		if id, err = s.env.ResolveAccount(q.Account); err == nil {
			err = s.SetAccount(r.Context(), id, int64(*q.Bytes))
		}
	}
	if err != nil {
		return nil, err
	}
	return s.list(r)
}
