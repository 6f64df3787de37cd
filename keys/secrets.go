package keys

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// The secrets of the cluster itself are the root access keys, digests of the root keys that
// processes were given, and the trust state by which nodes authenticate each other. They are stored
// as plaintext until the master keys exist, and were before cluster version 2. The leader then
// encrypts them, so that a drive reveals nothing if the master keys are kept elsewhere.

// encryptedPrefix starts an encrypted value. No plaintext value starts with it.
const encryptedPrefix = "sealed:"

// clusterSecret declares a value that is encrypted as a whole. If withID is set, the ciphertext is
// also bound to the key under which it is stored.
func clusterSecret(purpose string, withID bool) *docstore.Secret[[]byte] {
	return &docstore.Secret[[]byte]{
		Field: func(value *[]byte) *[]byte { return value }, Prefix: encryptedPrefix,
		Context: func(key string, _ *[]byte) crypt.Context {
			if withID {
				return crypt.Context{"purpose": purpose, "id": key}
			}
			return crypt.Context{"purpose": purpose}
		},
	}
}

// These secrets are fields of the control plane state, not documents.
var (
	trustSecret      = clusterSecret("trust", false)
	initialKeySecret = clusterSecret("root-key", true)
)

var (
	// rootCollection holds one document, rootDocument, once the root keys have been rotated. A restore
	// adopts the backup's root keys only on request, through Root.Replace.
	rootCollection = &docstore.Collection[[]byte]{
		Name: cluster.SecretCollection + "keys", Noun: "root access keys", Secret: clusterSecret("root-keys", false), Restore: docstore.Local,
	}
	// givenCollection holds the digests described in given.go.
	givenCollection = &docstore.Collection[[]byte]{
		Name: cluster.SecretCollection + "given", Noun: "root key digest", Secret: clusterSecret("given-keys", true), Restore: docstore.Local,
	}
)

// encrypt returns the stored form of a cluster secret. If the cluster cannot encrypt secrets yet,
// encrypt returns the plaintext, and reencryptClusterSecrets encrypts it later.
func (m *Manager) encrypt(s *docstore.Secret[[]byte], key string, plaintext []byte) (stored []byte) {
	ring, err := m.MasterKeys()
	if err != nil {
		return plaintext
	}
	s.Seal(ring, key, &stored, plaintext)
	return stored
}

// EncryptTrust returns the stored form of the cluster's trust state.
func (m *Manager) EncryptTrust(plaintext []byte) []byte { return m.encrypt(trustSecret, "", plaintext) }

// DecryptTrust reverses EncryptTrust.
func (m *Manager) DecryptTrust(stored []byte) ([]byte, error) {
	return trustSecret.Open(m.MasterKeys, "", &stored)
}

// DecryptTrustWith is like Manager.DecryptTrust for a process that has no control plane yet. ring may be nil.
func DecryptTrustWith(ring *crypt.Keyring, stored []byte) ([]byte, error) {
	masterKeys := func() (*crypt.Keyring, error) {
		if ring == nil {
			return nil, errs.E("keys.DecryptTrustWith", errs.Precondition, "no master key was found on the drives or in --master-key-file")
		}
		return ring, nil
	}
	return trustSecret.Open(masterKeys, "", &stored)
}

// Reencrypt encrypts the secrets of the cluster, and those in the given collections, with the
// active master key. It returns how many it rewrote, and may be repeated after an error.
func (m *Manager) Reencrypt(ctx context.Context, collections docstore.Catalog) (int, error) {
	ring, err := m.MasterKeys()
	if err != nil {
		return 0, err
	}
	own, ownErr := m.reencryptClusterSecrets(ctx, ring)
	others := slices.DeleteFunc(slices.Clone(collections), func(c docstore.Declaration) bool { return c == rootCollection || c == givenCollection })
	done, err := others.Reencrypt(ctx, m.c.Control, m.c.Control.State().AllDocuments(), ring)
	return own + done, errors.Join(err, ownErr)
}

// reencryptClusterSecrets encrypts the cluster secrets that are plaintext, or that a previous
// master key protects. It is cheap if there is nothing to do.
func (m *Manager) reencryptClusterSecrets(ctx context.Context, ring *crypt.Keyring) (done int, failed error) {
	control := m.c.Control
	st := control.State()
	rewrite := func(s *docstore.Secret[[]byte], key string, value []byte, put func([]byte) error) {
		changed, err := s.Reseal(ring, key, &value)
		if changed {
			if err = put(value); err == nil {
				done++
			}
		}
		failed = errors.Join(failed, err)
	}
	trust, revision := st.Trust()
	rewrite(trustSecret, "", trust, func(value []byte) error { return control.PutTrust(ctx, value, revision) })
	if k, ok := st.RootKey(); ok {
		rewrite(initialKeySecret, k.ID, []byte(k.Secret), func(value []byte) error {
			k.Secret = string(value)
			return control.PutAccessKey(ctx, k)
		})
	}
	for _, c := range []*docstore.Collection[[]byte]{rootCollection, givenCollection} {
		n, err := docstore.Catalog{c}.Reencrypt(ctx, control, st.Documents(c.Name), ring)
		done, failed = done+n, errors.Join(failed, err)
	}
	return done, failed
}

// reencryptEvery is how often all collections are searched for secrets that are encrypted with a
// previous master key. The search is repeated because a node that learns of a rotation late may
// still write such secrets.
const reencryptEvery = time.Hour

// reencryptSchedule is the state of reencryptIfDue.
type reencryptSchedule struct {
	active crypt.KeyID // The active master key at the last complete pass.
	next   time.Time
}

// reencryptIfDue re-encrypts secrets with the active master key. Every call checks the cluster's
// own secrets. All collections are checked only after a rotation, and once per reencryptEvery.
func (m *Manager) reencryptIfDue(ctx context.Context, collections docstore.Catalog, s *reencryptSchedule) {
	ring, err := m.MasterKeys()
	if err != nil {
		return
	}
	var done int
	if s.active == ring.InUse() && time.Now().Before(s.next) {
		done, err = m.reencryptClusterSecrets(ctx, ring)
	} else if done, err = m.Reencrypt(ctx, collections); !errs.Is(err, errs.Stale) {
		s.active, s.next = ring.InUse(), time.Now().Add(reencryptEvery)
	}
	if done > 0 {
		m.c.Logger.Info("re-encrypted secrets with the active master key", "master_key", ring.InUse(), "secrets", done)
	}
	if err != nil && !errs.Is(err, errs.Stale) && ctx.Err() == nil {
		m.c.Logger.Warn("failed to re-encrypt some secrets with the active master key; will retry", "err", err)
	}
}
