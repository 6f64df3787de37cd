// Package replication runs the replication sender, and provides the admin routes and metrics of bucket
// replication.
//
// Package replication/replicate decides what to send, and package transport sends it. This package ensures
// that nothing is sent to a destination that the operator has not granted.
package replication

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/replication/transport"
)

const (
	op = "replication"

	checkTimeout = 15 * time.Second // for checking the destination of a new rule
)

// Service is the replication feature of one process.
type Service struct {
	env       feature.Env
	grants    remote.Grants
	transport *transport.Destinations
	sender    *replicate.Sender // nil on a gateway
	process   string            // identifies this process, and thus its clock, in the tokens of wait
}

// New returns the Service.
func New(env feature.Env, destinations *transport.Destinations) *Service {
	s := &Service{env: env, grants: remote.Grants{Env: env, Cache: new(remote.GrantCache)},
		transport: destinations, process: rand.Text()}
	if !env.IsGateway() {
		s.sender = env.Engine.NewSender(s)
		s.sender.EnableVerification(copyVerifier{s}, &storedRecords{control: env.Control})
	}
	return s
}

// Module returns the feature. If named is false, its metrics do not reveal the names of buckets.
func (s *Service) Module(named bool) feature.Module {
	const get, put = "s3:GetReplicationConfiguration", "s3:PutReplicationConfiguration"
	m := feature.Module{
		Name: "replication",
		Routes: []admin.Route{
			// Reports rules and backlogs. With `bucket`, it waits up to five seconds for a new scan.
			// Otherwise, it returns the previous scan's results.
			// The state is unknown before the first scan, and if the destination was deleted or replaced.
			admin.Get("replication", "admin:GetReplication", s.list, "bucket").OrOnBucket(get),
			// Waits up to ten seconds for a bucket's changes to be replicated. Fails with 412 if a change
			// failed, or if the destination was deleted, was replaced, or is missing replicas or copies.
			admin.Post("replication/wait", "admin:GetReplication", s.wait).OrOnBucket(get),
			// Adds or replaces a rule. If the caller has admin:GrantRemote, it also grants the rule's prefix
			// to the bucket. Fails with 412 if the destination cannot be used.
			// With `create_destination`, it first creates the destination bucket, with versioning.
			// A replaced rule keeps `replicas`, `drop_tags` and `unversioned_destination` if they are omitted.
			admin.Post("replication/add", "admin:SetReplication", s.add).OrOnBucket(put),
			// Removes rules. Without `force`, it fails with 412 if changes are or may be pending.
			admin.Post("replication/remove", "admin:SetReplication", s.remove).OrOnBucket(put),
			// Enables the versioning of a mirrored bucket, and replaces its rules with versioned ones that
			// send all objects again. It also needs admin:GrantRemote and s3:PutBucketVersioning. Writes to
			// the bucket get 503 during the replacement. Fails with 412, and changes nothing, if a
			// destination cannot receive versions or if changes stay pending for ten seconds.
			// At Ostraka and MinIO, the mirror first sends the existing objects. If that takes longer, the
			// request fails with 412, and the mirror continues.
			admin.Post("replication/enable-versioning", "admin:SetReplication", s.enableVersioning),
			// Sends a bucket's objects again. Without `forget_withheld`, the versions of keys with a withheld
			// deletion fail.
			admin.Post("replication/resync", "admin:SetReplication", s.resync).OrOnBucket(put),
			// Retries the changes that have failed. With `keep`, it resolves conflicts instead.
			admin.Post("replication/retry", "admin:SetReplication", s.retry).OrOnBucket(put),
			// Starts a comparison of the whole bucket with its destinations, without waiting for the
			// maintenance window. The status shows the result.
			admin.Post("replication/verify", "admin:SetReplication", copyVerifier{s}.verify).OrOnBucket(put),
			// Declares that a destination removes copies by its own rules, or withdraws the declaration.
			// Objects of at least that age are no longer verified, or reported as missing.
			admin.Post("replication/declare-expiry", "admin:SetReplication", copyVerifier{s}.declareExpiry).OrOnBucket(put),
		},
		Collections: docstore.Catalog{verifications},
	}
	for i, route := range m.Routes {
		if s.sender != nil {
			m.Routes[i] = route.OnLeader() // Only the leader scans continuously, which the watermark requires.
		} else {
			m.Routes[i] = route.Guard(func() error {
				return errs.E(op, errs.Unavailable, "the gateway cannot reach the leader: try again, or send the request to a storage node")
			})
		}
	}
	if s.sender != nil {
		m.Jobs, m.Metrics = []feature.Job{s.sender.Run, s.transport.Run, s.resumeStaged}, []prometheus.Collector{newCollector(s, named)}
		m.FailingTargets = s.failingTargets
		m.Work = s.work
		m.Findings = copyVerifier{s}.findings
	}
	return m
}

// Open implements replicate.Destinations. A revoked grant stops the transfers, but keeps the backlog.
func (s *Service) Open(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (replicate.Destination, error) {
	if err := s.grants.Check(&source, rule.Remote, rule.Bucket, rule.Prefix); err != nil {
		return nil, err
	}
	d, err := s.transport.Open(ctx, source, rule)
	if err != nil {
		return nil, err
	}
	return grantedDestination{d, s.grants}, nil
}

// grantedDestination rejects the versions that the grant does not cover. They may have been marked
// under a wider rule and grant. Deletions need no check, because they are dropped with their rule.
type grantedDestination struct {
	replicate.Destination
	grants remote.Grants
}

func (d grantedDestination) Send(ctx context.Context, t *replicate.Transfer) (note string, err error) {
	if !strings.HasPrefix(t.Key, t.Rule.Prefix) {
		if err := d.grants.Check(&t.Source, t.Rule.Remote, t.Rule.Bucket, t.Key); err != nil {
			return "", replicate.Permanent(errs.Public(err))
		}
	}
	return d.Destination.Send(ctx, t)
}

// KeepsVersions reports whether the rule's destination stores replicas under the IDs of their sources.
func (s *Service) KeepsVersions(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (bool, error) {
	protocol, err := s.transport.Check(ctx, source, rule)
	return protocol != transport.S3, err
}

// Identify implements replicate.Destinations. A destination without a grant is not contacted.
func (s *Service) Identify(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (replicate.Identity, error) {
	if err := s.grants.Check(&source, rule.Remote, rule.Bucket, rule.Prefix); err != nil {
		return replicate.Identity{}, err
	}
	return s.transport.Identify(ctx, source, rule)
}

// CheckRule implements s3api.ReplicationChecker. A gateway has no credentials for remotes, so it checks
// only the grant.
func (s *Service) CheckRule(ctx context.Context, source bucket.Bucket, rule *bucket.ReplicationRule) error {
	if err := s.env.Control.Refresh(ctx); err != nil {
		return err
	}
	err := s.grants.Check(&source, rule.Remote, rule.Bucket, rule.Prefix)
	if err != nil || s.env.IsGateway() || slices.Contains(source.Config.Replication().Destinations(), rule.Destination()) {
		return err
	}
	return withoutAddress(s.checkDestination(ctx, source, rule))
}

// withoutAddress removes the remote's address from an error for a caller who is not an operator.
func withoutAddress(err error) error {
	if err == nil {
		return nil
	}
	return errs.E(op, errs.KindOf(err), remote.WithoutAddress(errs.Public(err)))
}

// checkDestination returns an error of kind Precondition if the rule's destination cannot be used now.
func (s *Service) checkDestination(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) error {
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	_, err := s.transport.Check(limited, source, rule)
	if err != nil && limited.Err() != nil {
		return errs.E(op, errs.Precondition, "cannot replicate to "+rule.Destination()+": the remote does not respond")
	}
	return err
}

// Declared returns the s3api.ReplicationChecker for the declared state. Only an operator can apply a
// state, so a declared rule grants its destination to its bucket. The destination is not contacted,
// because two sites may start with the same file at the same time.
func Declared(env feature.Env) DeclaredChecker { return DeclaredChecker{remote.Grants{Env: env}} }

// DeclaredChecker is the result of Declared.
type DeclaredChecker struct{ grants remote.Grants }

// CheckRule implements s3api.ReplicationChecker. It checks that the destination can be granted.
func (d DeclaredChecker) CheckRule(_ context.Context, source bucket.Bucket, rule *bucket.ReplicationRule) error {
	if err := d.grants.RequireOpenAccount(&source); err != nil {
		return err
	}
	return d.grants.RequireRemote(rule.Remote)
}

// StoreRules stores the declared rules together with their grants. Package s3api calls it instead of
// ChangeBucketConfig.
func (d DeclaredChecker) StoreRules(ctx context.Context, source bucket.Bucket, granted []bucket.ReplicationRule,
	change func(*bucket.Config) ([]byte, error),
) error {
	// A closed account can only keep or narrow its rules, and gets no grant.
	if declare.IsRemovingRules(ctx) || d.grants.AccountOf(&source) == "" {
		granted = nil
	}
	return d.grants.ChangeRules(ctx, source, granted, change)
}

// Guard returns the check that protects the remotes that rules use. With a different store behind the
// same name, the watermark would claim that it has objects that it never received.
func Guard(env feature.Env) remote.Guard {
	return func(name string, removing bool) error {
		for _, b := range env.Control.State().Buckets() {
			uses := func(destination string) bool { return strings.HasPrefix(destination, name+"/") }
			if !slices.ContainsFunc(b.Config.Replication().Destinations(), uses) {
				continue
			}
			advice := "remove the rule with `ostraka admin replication remove` first"
			if !removing {
				advice += ", and add it again with --existing after changing the URL"
			}
			return errs.E(op, errs.Precondition, "the bucket "+b.Name+" replicates to the remote: "+advice)
		}
		return nil
	}
}
