package keys

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// rootDocument is the key of the only document in rootCollection.
const rootDocument = "root"

// rootPair is one pair of root access keys.
type rootPair struct {
	Access string `json:"access_key"`
	Secret string `json:"secret_key"`
	Until  int64  `json:"until,omitempty"` // The expiry in Unix seconds, or 0 if the pair does not expire.
}

func (p *rootPair) validAt(now time.Time) bool { return p.Until == 0 || now.Unix() < p.Until }

// rootPairs is the plaintext of rootDocument: the newest pair, followed by previous pairs that are
// still in their grace period.
type rootPairs struct {
	Pairs []rootPair `json:"pairs"`

	revision uint64
}

func (p *rootPairs) newest() rootkeys.Keys {
	return rootkeys.Keys{Access: p.Pairs[0].Access, Secret: p.Pairs[0].Secret}
}

// readPairs returns rootDocument, or nil if the root keys were never rotated.
func readPairs(st *cluster.State, master docstore.Keys) (*rootPairs, error) {
	stored, revision, err := rootCollection.Get(st, rootDocument)
	if stored == nil {
		return nil, err
	}
	raw, err := rootCollection.Secret.Open(master, rootDocument, stored)
	if err != nil {
		return nil, err
	}
	p := &rootPairs{revision: revision}
	if err := json.Unmarshal(raw, p); err != nil || len(p.Pairs) == 0 {
		return nil, &errs.Error{Op: "keys.RootKeys", Kind: errs.Corrupt, Msg: "the stored root keys are damaged", Err: err}
	}
	return p, nil
}

// StoredRootKeys returns the newest root keys in a control plane state. The result is zero if the
// state has none.
func StoredRootKeys(st *cluster.State, master docstore.Keys) (rootkeys.Keys, error) {
	pairs, err := readPairs(st, master)
	if err != nil {
		return rootkeys.Keys{}, err
	}
	if pairs != nil {
		return pairs.newest(), nil
	}
	return initialKeys(st, master)
}

// initialKeys returns the root keys that apply until the first rotation. They are stored in a field
// of the control plane state rather than in a document, because the first releases had no documents.
// The result is zero if there are none.
func initialKeys(st *cluster.State, master docstore.Keys) (rootkeys.Keys, error) {
	k, ok := st.RootKey()
	if !ok {
		return rootkeys.Keys{}, nil
	}
	secret, err := initialKeySecret.Open(master, k.ID, new([]byte(k.Secret)))
	return rootkeys.Keys{Access: k.ID, Secret: string(secret)}, err
}

// rootSource authenticates the root user.
type rootSource struct {
	given   rootkeys.Keys // From the settings. If set, no other root keys work.
	started rootkeys.Keys // From the drives or the state at startup. They work until the first rotation.

	state    func() *cluster.State
	master   docstore.Keys
	operator iam.Account

	cache atomic.Pointer[rootPairs]
}

// Secret implements auth.KeySource.
func (r *rootSource) Secret(_ context.Context, access string) (string, auth.Identity, bool) {
	id := auth.Identity{AccountID: r.operator.Canonical, Account: r.operator.ID, AccountName: "root", AccessKeyID: access, Root: true}
	if !r.given.IsZero() {
		return r.given.Secret, id, access == r.given.Access
	}
	pairs, err := r.pairs()
	if err != nil {
		return "", auth.Identity{}, false
	}
	if pairs == nil {
		k := r.started
		if k.IsZero() {
			k, _ = initialKeys(r.state(), r.master) // A gateway has no secret.
		}
		return k.Secret, id, access == k.Access && k.Secret != ""
	}
	now := time.Now()
	for i := range pairs.Pairs {
		if p := &pairs.Pairs[i]; p.Access == access && p.validAt(now) {
			return p.Secret, id, true
		}
	}
	return "", auth.Identity{}, false
}

// pairs returns the result of readPairs, which it caches until the document changes.
func (r *rootSource) pairs() (*rootPairs, error) {
	st := r.state()
	if p := r.cache.Load(); p != nil {
		if d, ok := st.Document(rootCollection.Name, rootDocument); ok && d.Revision == p.revision {
			return p, nil
		}
	}
	p, err := readPairs(st, r.master)
	if p != nil {
		r.cache.Store(p)
	}
	return p, err
}

// allKeys authenticates the root user, and the users and sessions of all accounts.
type allKeys struct {
	root *rootSource
	m    *Manager
}

// Secret implements auth.SessionKeySource.
func (k allKeys) Secret(ctx context.Context, c auth.KeyClaim) (string, auth.Identity, bool) {
	if secret, id, ok := k.root.Secret(ctx, c.AccessKeyID); ok {
		id.Origin = k.m.Root.originOf(rootkeys.Keys{Access: c.AccessKeyID, Secret: secret})
		return secret, id, true
	}
	return k.m.iam.Secret(ctx, c)
}
