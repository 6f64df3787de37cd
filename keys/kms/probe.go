package kms

import (
	"bytes"
	"context"
	"net/http"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// A probe is a ciphertext with which a Vault key is tested. If it stops decrypting, Vault has lost
// the key that stored objects need. Only Key.Accept replaces such a probe.

// These are the encryption contexts of probes. Neither is ever the context of an object.
var (
	probeContext = crypt.Context{"purpose": "health check"}
	wrongContext = crypt.Context{"purpose": "health check with a wrong context"}
)

// ProbeStore stores the probe of each key for all nodes and across restarts.
type ProbeStore interface {
	// Load returns the probe of a key, or nil.
	Load(key string) []byte
	// Swap stores a probe, unless the stored one differs from previous, which may be nil.
	Swap(ctx context.Context, key string, previous, probe []byte) error
}

// noStore leaves the probes in memory.
type noStore struct{}

func (noStore) Load(string) []byte                                 { return nil }
func (noStore) Swap(context.Context, string, []byte, []byte) error { return nil }

// UseProbeStore makes the service store its probes. Call it before the first Check.
func (s *Service) UseProbeStore(store ProbeStore) { s.probes = store }

// ChangedKeys returns the names of the keys whose probe no longer decrypts, in ascending order.
func (s *Service) ChangedKeys() (names []string) {
	for _, name := range s.Names() {
		if s.keys[name].changed.Load() {
			names = append(names, name)
		}
	}
	return names
}

// Accept replaces the probe of a changed key, so that Vault's current key counts as the right one.
// The error is of kind Precondition if the key has not changed.
func (k *Key) Accept(ctx context.Context) error {
	if _, isVault := k.s.wire.(*Vault); !isVault {
		return errs.E("kms.Accept", errs.Precondition, "only Vault keys are tested for changes")
	}
	return k.withProbe(ctx, func(stored []byte) error {
		if err := k.testProbe(ctx, stored); err != nil {
			return err
		}
		if !k.changed.Load() {
			return errs.E("kms.Accept", errs.Precondition, "KMS key "+k.name+" has not changed, so there is nothing to accept")
		}
		probe, err := k.Wrap(ctx, crypt.NewKey(), probeContext)
		if err != nil {
			return err
		}
		if err := k.s.probes.Swap(ctx, k.name, stored, probe); err != nil {
			return err
		}
		k.probe = probe
		k.changed.Store(false)
		return nil
	})
}

// test verifies that a Vault key decrypts its probe, and updates changed and ignoresAAD.
func (k *Key) test(ctx context.Context) error {
	return k.withProbe(ctx, func(stored []byte) error { return k.testProbe(ctx, stored) })
}

// withProbe calls f with exclusive access to the probe. The stored probe, if any, becomes k.probe.
func (k *Key) withProbe(ctx context.Context, f func(stored []byte) error) error {
	select {
	case k.probeTurn <- struct{}{}:
		defer func() { <-k.probeTurn }()
	case <-ctx.Done():
		return errs.Wrap("kms", ctx.Err())
	}
	stored := k.s.probes.Load(k.name)
	if stored != nil {
		k.probe = stored
	}
	return f(stored)
}

// testProbe encrypts as rarely as possible, because Vault recreates a deleted key when it is asked
// to encrypt.
func (k *Key) testProbe(ctx context.Context, stored []byte) error {
	decrypt := func(c crypt.Context) error {
		_, err := k.s.call(ctx, k.s.wire.data, func() (*http.Request, error) { return k.s.wire.unwrap(k.name, k.probe, c) })
		return err
	}
	needsProbe := k.probe == nil
	if !needsProbe {
		err := decrypt(probeContext)
		if errs.Is(err, errs.Corrupt) {
			// The probe may be from a Vault version that ignored associated data.
			err = decrypt(nil)
			needsProbe = err == nil
		}
		if err != nil && !errs.Is(err, errs.Corrupt) {
			return k.failed(err)
		}
		k.changed.Store(err != nil)
	}
	if needsProbe {
		probe, err := k.Wrap(ctx, crypt.NewKey(), probeContext)
		if err != nil {
			return err
		}
		k.probe = probe
	}
	if !bytes.Equal(k.probe, stored) {
		_ = k.s.probes.Swap(ctx, k.name, stored, k.probe) // The next test tries again.
	}

	if k.changed.Load() || bytes.Equal(k.probe, k.aadProbe) {
		return nil
	}
	err := decrypt(wrongContext)
	if err != nil && !errs.Is(err, errs.Corrupt) {
		return k.failed(err)
	}
	k.ignoresAAD.Store(err == nil)
	k.aadProbe = k.probe
	return nil
}
