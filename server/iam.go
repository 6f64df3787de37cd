package server

import (
	"context"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/migration/compat"
)

// iamDocuments adapts the control plane to iam.Documents.
type iamDocuments struct{ *controlplane.Control }

// Snapshot implements iam.Documents.
func (d iamDocuments) Snapshot() iam.Snapshot { return d.State() }

// PutDocument implements iam.Documents. Account-wide changes, such as closing an account or
// blocking public access, are in effect on all reachable gateways when it returns.
func (d iamDocuments) PutDocument(ctx context.Context, x cluster.Document) (cluster.Document, error) {
	x, err := d.Control.PutDocument(ctx, x)
	if err == nil && x.Collection == iam.AccountCollection {
		d.SyncGateways(ctx)
	}
	return x, err
}

// openIAM opens the IAM store.
func (s *stack) openIAM(cfg *config.Server, log *slog.Logger) {
	c := iam.Config{Documents: iamDocuments{s.control}, Operator: s.operatorAccount(), Logger: log}
	if cfg.Role != config.GatewayRole {
		c.Keyring, c.KeySince, c.RootSecrets = s.keys.MasterKeys, s.keys.Master.Since, s.keys.RootSecrets
	}
	s.iam = iam.New(c)
}

// operatorAccount returns the operator's account.
func (s *stack) operatorAccount() iam.Account {
	return iam.OperatorAccount(s.drives.Cluster())
}

// minioRootUsers returns the users that stand for MinIO's root user.
func (s *stack) minioRootUsers() compat.RootUsers {
	return compat.RootUsers{IAM: s.iam, RootKey: s.keys.Root.AccessKey}
}

// creationTime returns when the cluster's first node joined or, in a standalone server, when the
// oldest drive was formatted. It returns the zero time if neither is known.
func creationTime(st *cluster.State, drives *engine.Drives) (first time.Time) {
	earlier := func(t time.Time) {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t.UTC().Truncate(time.Second)
		}
	}
	for _, n := range st.Nodes() {
		earlier(time.Unix(0, n.Since))
	}
	if first.IsZero() {
		for _, d := range drives.Open() {
			earlier(d.Identity().Created)
		}
	}
	return first
}
