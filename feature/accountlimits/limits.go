// Package accountlimits provides the admin routes and metrics for per-account limits on the control
// plane. Package cluster measures the usage and enforces the limits.
package accountlimits

import (
	"context"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
)

// Collection stores the limits that the operator has set.
var Collection = &docstore.Collection[cluster.Limits]{Name: cluster.LimitsCollection, Noun: "account limit", Restore: docstore.Portable}

// Module returns the account limits feature. If perAccount is false, the metrics are public, so they
// name no accounts.
func Module(env feature.Env, perAccount bool) feature.Module {
	s := service{env}
	Enforce(env)
	return feature.Module{
		Name: "accountlimits",
		Routes: []admin.Route{
			// Returns the account limits and their usage.
			admin.Get("accounts/limits", "admin:GetQuotas", s.list),
			// Changes the limits of one account, or the defaults.
			admin.Post("accounts/limits/set", "admin:SetQuota", s.set),
		},
		Collections: docstore.Catalog{Collection},
		Findings:    s.findings,
		Metrics:     []prometheus.Collector{collector{s, perAccount}},
	}
}

// Enforce turns on the limits in env.Control, for the accounts of env.IAM.
func Enforce(env feature.Env) { env.Control.EnforceLimits(service{env}.tenant) }

// Remove deletes the limits of the account with the given canonical ID, if it has any.
func Remove(ctx context.Context, env feature.Env, canonical string) error {
	_, err := Collection.Delete(ctx, docstore.On(env.Control), canonical)
	return err
}

type service struct{ feature.Env }

// tenant returns the account with a canonical ID. An unknown owner gets the default limits.
func (s service) tenant(canonical string) cluster.Tenant {
	a, err := s.IAM.Canonical(canonical)
	if err != nil {
		return cluster.Tenant{Canonical: canonical}
	}
	return s.tenantOf(a)
}

func (s service) tenantOf(a *iam.Account) cluster.Tenant {
	return cluster.Tenant{ID: a.ID, Canonical: a.Canonical, Operator: a.Canonical == s.Operator.Canonical}
}

func (s service) list(*http.Request) (*adminapi.Limits, error) { return s.report(), nil }

func (s service) findings() []doctor.Finding {
	state := s.Control.State()
	return doctor.ControlPlaneUsage(state.UsedBytes(), cluster.TenantCapacity)
}

// report returns the usage and limits of all accounts. It omits accounts whose documents are
// damaged, so that the other accounts stay visible.
func (s service) report() *adminapi.Limits {
	state := s.Control.State()
	defaults := state.Limits(cluster.DefaultLimitsKey)
	report := &adminapi.Limits{
		Enforced: true, UsedBytes: state.UsedBytes(), CapacityBytes: cluster.TenantCapacity,
		DefaultBytes: defaults.Bytes, DefaultBuckets: defaults.Buckets,
	}
	for a, err := range s.IAM.Accounts() {
		if err != nil {
			continue
		}
		tenant := s.tenantOf(a)
		usage := state.AccountUsage(tenant)
		entry := adminapi.AccountLimits{Account: a.ID, Name: a.Name, Bytes: usage.Bytes, Buckets: usage.Buckets}
		if !tenant.Operator {
			limits := state.Limits(a.Canonical)
			entry.MaxBytes, entry.MaxBuckets = limits.Bytes, limits.Buckets
		}
		report.Accounts = append(report.Accounts, entry)
	}
	return report
}

func (s service) set(r *http.Request, q *adminapi.LimitsRequest) (*adminapi.Limits, error) {
	const op = "accountlimits.set"
	switch {
	case q.Default == (q.Account != ""):
		return nil, errs.E(op, errs.Invalid, "specify either an account or --default")
	case q.MaxBytes == nil && q.MaxBuckets == nil:
		return nil, errs.E(op, errs.Invalid, "specify a limit on bytes, on buckets, or both")
	case q.MaxBuckets != nil && *q.MaxBuckets < 0:
		return nil, errs.E(op, errs.Invalid, "the limit on buckets must not be negative")
	}
	key, err := s.key(r.Context(), q)
	if err != nil {
		return nil, err
	}
	err = Collection.Update(r.Context(), docstore.On(s.Control), key, func(l *cluster.Limits) (*cluster.Limits, error) {
		if l == nil {
			l = new(cluster.Limits)
		}
		if q.MaxBytes != nil {
			l.Bytes = int64(*q.MaxBytes)
		}
		if q.MaxBuckets != nil {
			l.Buckets = *q.MaxBuckets
		}
		return l, nil
	})
	if err != nil {
		return nil, err
	}
	return s.report(), nil
}

// key returns the key of the document that a request changes.
func (s service) key(ctx context.Context, q *adminapi.LimitsRequest) (string, error) {
	if q.Default {
		return cluster.DefaultLimitsKey, nil
	}
	if err := s.Control.Refresh(ctx); err != nil {
		return "", err
	}
	id, err := s.ResolveAccount(q.Account)
	if err != nil {
		return "", err
	}
	a, err := s.IAM.Account(id)
	if err != nil {
		return "", err
	}
	if s.tenantOf(a).Operator {
		return "", errs.E("accountlimits.set", errs.Invalid, "limits cannot be set on the operator's account")
	}
	return a.Canonical, nil
}
