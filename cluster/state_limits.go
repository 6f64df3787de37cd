package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
)

// Account limits keep one tenant from filling the control plane. The process that receives a
// request checks the limits before it proposes the change. When the command is applied, only
// hardCapacity is checked. Concurrent requests at different processes can therefore exceed a limit
// by the size of the changes in flight.
//
// A change is checked only if its context carries a Charge and it grows the state. Deletions,
// revocations, restores and the cluster's own bookkeeping carry no Charge.

// Capacities of the control plane in bytes, as measured by State.UsedBytes. Each constant is the
// size up to which one class of changes is accepted. More important changes have a higher capacity,
// so they still succeed when less important ones are rejected.
//
// The lowest capacity is above MaxDocumentsBytes, the limit that applied before account limits
// existed. A cluster that filled up under that limit therefore accepts changes again once it is
// finalized. A state of the highest capacity must fit into a backup.
const (
	// oversizedCapacity applies if a change can take access away (Charge.Restricts) and the account
	// is more than restrictingGrace bytes above its limit.
	oversizedCapacity = MaxDocumentsBytes + 16<<20
	// TenantCapacity applies to ordinary changes of tenant accounts.
	TenantCapacity = MaxDocumentsBytes + 32<<20
	// operatorCapacity applies to ordinary changes of the operator's account.
	operatorCapacity = MaxDocumentsBytes + 48<<20
	// restrictingCapacity applies to all other changes that can take access away.
	restrictingCapacity = MaxDocumentsBytes + 64<<20
	// hardCapacity applies to every change. All nodes must agree on it, so changing it requires a
	// new cluster version.
	hardCapacity = MaxDocumentsBytes + 80<<20

	// restrictingGrace is the number of bytes by which an account can exceed its limit before
	// oversizedCapacity applies to it.
	restrictingGrace = 4 << 20
)

// Built-in account limits.
const (
	DefaultAccountBytes   = 32 << 20
	DefaultAccountBuckets = 10000 // the default quota of AWS
)

// LimitsCollection is the document collection that stores Limits as JSON. The key is an account's
// canonical user ID, or DefaultLimitsKey for the defaults of all accounts.
const (
	LimitsCollection = "account-limits"
	DefaultLimitsKey = "default"
)

// Limits are the limits of an account. A zero field inherits the default.
type Limits struct {
	Bytes   int64 `json:"bytes,omitempty"`
	Buckets int64 `json:"buckets,omitempty"`
}

// Limits returns the effective limits of an account, with defaults filled in. The key is the
// account's canonical user ID, or DefaultLimitsKey.
func (s *State) Limits(key string) Limits {
	limits := Limits{Bytes: DefaultAccountBytes, Buckets: DefaultAccountBuckets}
	for _, key := range []string{DefaultLimitsKey, key} {
		var stored Limits
		if d, ok := s.Document(LimitsCollection, key); ok && json.Unmarshal(d.Value, &stored) == nil {
			limits = Limits{Bytes: cmp.Or(stored.Bytes, limits.Bytes), Buckets: cmp.Or(stored.Buckets, limits.Buckets)}
		}
	}
	return limits
}

// Tenant identifies an account for the purpose of tracking its usage and limits.
type Tenant struct {
	ID        string // 12-digit account ID
	Canonical string
	Operator  bool // The operator's account has no limits of its own.
}

// Charge attributes the changes of a request to an account.
type Charge struct {
	Owner string // canonical user ID of the account
	// Restricts marks a change that can take access away, such as a policy with a Deny statement.
	// It is accepted even if the account is above its limit.
	Restricts bool
}

type chargeKey struct{}

// WithCharge returns a context whose changes to the control plane are subject to account limits.
func WithCharge(ctx context.Context, c Charge) context.Context {
	return context.WithValue(ctx, chargeKey{}, c)
}

// LimitError reports that a change exceeds a limit. It wraps an error of kind Full.
type LimitError struct {
	Buckets bool // The limit is the number of buckets.
	message string
}

func (e *LimitError) Error() string { return e.Unwrap().Error() }
func (e *LimitError) Unwrap() error { return errs.E("cluster.limits", errs.Full, e.message) }

// checkLimits returns a *LimitError if account t has no capacity left for a change. The argument
// growth is the usage that the change adds. The argument pending is the usage of the account's
// changes that are still in flight.
func (s *State) checkLimits(t Tenant, restricts bool, growth, pending Usage) error {
	const remedy = " or ask the operator to raise the limit (ostraka admin account limits set)."
	limits := s.Limits(t.Canonical)
	after := s.AccountUsage(t).plus(pending).plus(growth)
	capacity := int64(TenantCapacity)
	switch {
	case restricts && !t.Operator && after.Bytes > limits.Bytes+restrictingGrace:
		capacity = oversizedCapacity
	case restricts:
		capacity = restrictingCapacity
	case t.Operator:
		capacity = operatorCapacity
	case growth.Buckets > 0 && after.Buckets > limits.Buckets:
		problem := fmt.Sprintf("The account has reached its limit of %d buckets. ", limits.Buckets)
		return &LimitError{Buckets: true, message: problem + "Delete a bucket" + remedy}
	case after.Bytes > limits.Bytes:
		problem := fmt.Sprintf("The account's IAM and bucket configuration would exceed its limit of %d bytes. ", limits.Bytes)
		return &LimitError{message: problem + "Delete unused policies, users or buckets," + remedy}
	}

	if s.UsedBytes()+pending.Bytes+growth.Bytes > capacity {
		return &LimitError{message: "The cluster has no space for more IAM and bucket configuration. " +
			"Delete unused policies, users or buckets, or contact the operator."}
	}
	return nil
}

// admission tracks the changes that count against account limits (see Charge) while they are in
// flight in this process.
type admission struct {
	mu             sync.Mutex
	tenant         func(canonical string) Tenant
	pending        map[string]Usage // by canonical ID
	changeFinished chan struct{}    // closed and replaced when a change completes
}

// EnforceLimits turns on account limits. The tenant function looks up an account by its canonical
// user ID.
func (c *Control) EnforceLimits(tenant func(canonical string) Tenant) {
	a := &c.admission
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tenant = tenant
	a.pending = map[string]Usage{}
	a.changeFinished = make(chan struct{})
}

// admitGrowth checks a change against the limits of the account that the Charge in ctx identifies.
// On success it returns a function, which the caller must call when the change has completed.
func (c *Control) admitGrowth(ctx context.Context, growth Usage) (done func(), err error) {
	charge, charged := ctx.Value(chargeKey{}).(Charge)
	if !charged || growth.Bytes <= 0 {
		return func() {}, nil
	}
	refreshed := false
	for {
		done, wait, err := c.admission.reserve(c.State, charge, growth)
		switch {
		case err == nil:
			return done, nil
		case wait != nil:
			// Wait for a pending change, then check again. The pending change may still fail. It
			// may also have been counted twice, if the state already includes it.
			select {
			case <-wait:
			case <-ctx.Done():
				return nil, errs.Wrap("cluster.admitGrowth", ctx.Err())
			}
		case refreshed:
			return nil, err
		default: // Another process may have raised the limit or freed space.
			if err := c.Refresh(ctx); err != nil {
				return nil, err
			}
			refreshed = true
		}
	}
}

// reserve adds the given growth to the account's pending usage if the limits allow it. Otherwise it
// returns an error. If the account has other changes pending, the error comes with a channel that
// is closed when a pending change completes.
func (a *admission) reserve(state func() *State, charge Charge,
	growth Usage) (done func(), wait <-chan struct{}, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.tenant == nil {
		return func() {}, nil, nil
	}

	pending, busy := a.pending[charge.Owner]
	if err := state().checkLimits(a.tenant(charge.Owner), charge.Restricts, growth, pending); err != nil {
		if busy {
			wait = a.changeFinished
		}
		return nil, wait, err
	}

	a.pending[charge.Owner] = pending.plus(growth)
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.pending[charge.Owner] = a.pending[charge.Owner].minus(growth)
		if a.pending[charge.Owner] == (Usage{}) {
			delete(a.pending, charge.Owner)
		}
		close(a.changeFinished)
		a.changeFinished = make(chan struct{})
	}, nil, nil
}
