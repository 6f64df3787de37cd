// Package feature defines the contract between the server and its feature modules.
//
// Each feature lives in a subpackage. Unless it acts only at startup or shutdown, it exports a
// function that returns a Module. The server lists these functions in modules.go; there is no
// registry. A feature package never imports the server. The JSON types of its routes are declared
// in package adminapi, so that clients can import them.
package feature

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// Module lists everything that a feature adds to the server.
type Module struct {
	// Name identifies the feature in error messages.
	Name string
	// Requires is the upgrade gate of the feature, which determines the cluster version that it needs.
	// Until the cluster supports it, the module's POST routes fail with errs.Precondition and its jobs
	// do not start. If nil, the module is always active.
	Requires *upgrade.Feature
	// Routes are the feature's admin API operations.
	Routes []admin.Route
	// Mounts are the HTTP APIs that the feature serves on the S3 address.
	Mounts []Mount
	// Collections are the control plane collections that the feature owns. Master key rotation and
	// restore work from these declarations.
	Collections docstore.Catalog
	// Jobs run in the background until the server stops.
	Jobs []Job
	// Metrics are added to the server's Prometheus registry.
	Metrics []prometheus.Collector
	// Findings, if set, returns the problems that this process reports to the doctor. It must not block
	// or read a drive. See docs/internals/findings.md.
	Findings func() []admin.Finding
	// Work, if set, samples the feature's unfinished work, so that the doctor can report stalls. It must
	// not block or read a drive.
	Work func() []doctor.Work
	// FailingTargets, if set, returns the external targets to which this process knows that delivery
	// fails. It must not block.
	FailingTargets func(ctx context.Context) []adminapi.FailingTarget
}

// Job is a background task. It must return promptly once ctx is done.
type Job func(ctx context.Context)

// Control is the part of the control plane that features use.
type Control interface {
	State() *cluster.State
	Changed() <-chan struct{}
	Leads() bool
	EnforceLimits(tenant func(canonical string) cluster.Tenant)
	Refresh(ctx context.Context) error
	PutDocument(ctx context.Context, d cluster.Document) (cluster.Document, error)
	DeleteDocument(ctx context.Context, collection, key string, revision uint64) error
	Transact(ctx context.Context, build func(*cluster.Transaction) error) error
}

// Env holds the parts of a running server that a feature can use.
type Env struct {
	Settings *config.Server // as of startup
	Control  Control
	Engine   *engine.Engine
	IAM      *iam.Store
	Budget   *budget.Budget // for request and response bodies; charge buffered ones to budget.Other
	Operator iam.Account    // the account that operates the store
	Logger   *slog.Logger
}

// IsGateway reports whether the process is a gateway, which has no drives and no secrets, and is
// never the leader.
func (e Env) IsGateway() bool { return e.Settings.Role == config.GatewayRole }

// ResolveAccount returns the ID of the account with the given ID or name. A string of 12 digits is
// always an ID, and is returned without checking that the account exists.
func (e Env) ResolveAccount(idOrName string) (string, error) {
	const op = "feature.ResolveAccount"
	if len(idOrName) == 12 && strings.Trim(idOrName, "0123456789") == "" {
		return idOrName, nil
	}
	id := ""
	for a, err := range e.IAM.Accounts() {
		switch {
		case err != nil:
			return "", err
		case a.Name != idOrName:
		case id != "": // Two nodes created the accounts concurrently.
			return "", errs.E(op, errs.Invalid, "several accounts are named "+idOrName+": specify the account ID")
		default:
			id = a.ID
		}
	}
	if id == "" {
		return "", errs.E(op, errs.NotFound, "account not found: "+idOrName)
	}
	return id, nil
}

// OptionalTime returns t in UTC for a JSON response, or nil if t is zero.
func OptionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return new(t.UTC())
}
