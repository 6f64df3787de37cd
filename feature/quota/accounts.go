package quota

import (
	"context"
	"sync/atomic"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
)

// Collection stores the quotas of accounts, keyed by canonical ID. A bucket's quota is part of the
// bucket's configuration, and is deleted with it.
var Collection = &docstore.Collection[[]byte]{Name: "account-quota", Noun: "account quota", Restore: docstore.Portable}

// Accounts reads and stores the quotas of accounts. It is safe for concurrent use.
type Accounts struct {
	control feature.Control
	cache   atomic.Pointer[snapshot]
}

// snapshot holds the parsed quotas. It is valid until any document of the control plane changes.
type snapshot struct {
	mark    any
	byOwner map[string]bucket.Quota
}

// NewAccounts returns the account quotas that are stored in the control plane.
func NewAccounts(control feature.Control) *Accounts { return &Accounts{control: control} }

// Get returns the quota of the account whose canonical ID is owner. The quota applies to the total
// size of all the account's buckets.
func (a *Accounts) Get(owner string) bucket.Quota {
	st := a.control.State()
	mark, cached := st.DocumentsMark(), a.cache.Load()
	if cached == nil || cached.mark != mark {
		cached = &snapshot{mark, map[string]bucket.Quota{}}
		for d := range st.Documents(Collection.Name) {
			if quota, err := bucket.ParseQuota(d.Value); err == nil {
				cached.byOwner[d.Key] = quota
			}
		}
		a.cache.Store(cached)
	}
	return cached.byOwner[owner]
}

// Set stores the quota of the account whose canonical ID is owner. If bytes is zero, the quota is
// removed.
func (a *Accounts) Set(ctx context.Context, owner string, bytes int64) error {
	const op = "quota.Set"
	if bytes > 0 {
		return errs.Wrap(op, Collection.Set(ctx, docstore.On(a.control), owner, new(bucket.Quota{Bytes: bytes}.Document())))
	}
	_, err := Collection.Delete(ctx, docstore.On(a.control), owner)
	return errs.Wrap(op, err)
}
