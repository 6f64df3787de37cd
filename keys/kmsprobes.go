package keys

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/errs"
)

// probeCollection holds the ciphertext with which each Vault key is tested, by the key's name. The
// plaintext is random and protects nothing.
var probeCollection = &docstore.Collection[[]byte]{Name: "kms-probes", Noun: "KMS key test", Restore: docstore.Local}

// swapTimeout keeps a control plane without a leader from delaying the renewal of the Vault token.
const swapTimeout = 5 * time.Second

// probeStore implements kms.ProbeStore.
type probeStore struct {
	store docstore.Store
}

func (p probeStore) Load(key string) []byte {
	d, _ := p.store.Snapshot().Document(probeCollection.Name, key)
	return d.Value
}

func (p probeStore) Swap(ctx context.Context, key string, previous, probe []byte) error {
	ctx, cancel := context.WithTimeout(ctx, swapTimeout)
	defer cancel()
	return probeCollection.Update(ctx, p.store, key, func(stored *[]byte) (*[]byte, error) {
		if stored != nil && !bytes.Equal(*stored, previous) {
			return nil, errs.E("keys", errs.Precondition, "another node has just tested or accepted KMS key "+key+": try again")
		}
		return &probe, nil
	})
}

func (a api) acceptKMSKey(r *http.Request, q *adminapi.KMSKey) (*adminapi.KMSKey, error) {
	key := a.resolver.external(q.Name)
	if key == nil {
		return nil, errs.E("keys.acceptKMSKey", errs.NotFound, "KMS key "+q.Name+" is not listed in --kms-file")
	}
	if err := key.Accept(r.Context()); err != nil {
		return nil, err
	}
	a.c.Logger.Warn("an operator accepted a changed KMS key", "name", q.Name)
	return q, nil
}
