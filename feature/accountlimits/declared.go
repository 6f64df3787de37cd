package accountlimits

import (
	"context"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature"
)

// Declared implements declare.AccountLimits.
type Declared struct{ Env feature.Env }

func (d Declared) keyOf(a *iam.Account) string {
	if a.Canonical == d.Env.Operator.Canonical {
		return cluster.DefaultLimitsKey
	}
	return a.Canonical
}

// Of returns the limits that the operator has set for an account.
func (d Declared) Of(a *iam.Account) declare.Limits {
	stored, _, _ := Collection.Get(d.Env.Control.State(), d.keyOf(a)) // A damaged document sets no limits.
	if stored == nil {
		return declare.Limits{}
	}
	return declare.Limits(*stored)
}

// Set replaces the limits of an account.
func (d Declared) Set(ctx context.Context, a *iam.Account, l declare.Limits) error {
	return Collection.Set(ctx, docstore.On(d.Env.Control), d.keyOf(a), new(cluster.Limits(l)))
}
