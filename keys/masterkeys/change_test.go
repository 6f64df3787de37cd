package masterkeys

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// join connects processes so that they can send each other keys.
func join(list ...*process) {
	for _, x := range list {
		x.c.Give = func(_ context.Context, node disk.ID, keys []byte) error {
			for _, y := range list {
				if y.c.Node == node {
					return y.Take(keys)
				}
			}
			return errs.E("test", errs.Unavailable, "it is away")
		}
	}
}

func TestRotatedKeyIsUsedOnceAllNodesHaveIt(t *testing.T) {
	for _, apart := range []bool{false, true} {
		p := newPlane(1, 2)
		var list []*process
		var before *crypt.Keyring
		for i := range 2 {
			file := ""
			if apart {
				file = filepath.Join(t.TempDir(), "keys")
				if before != nil {
					if err := os.WriteFile(file, before.Encode(), 0o600); err != nil {
						t.Fatal(err)
					}
				}
			}
			x := p.process(t, byte(i+1), file)
			before = opened(t, x.Keys)
			list = append(list, x)
		}
		sealed := before.Seal([]byte("secret"), nil)
		one, two := list[0], list[1]
		told := false
		one.c.Tell = func(context.Context) {
			told = true
			if ring, err := two.Ring(); err != nil || ring.InUse() != before.InUse() || len(ring.IDs()) != 2 {
				t.Errorf("when the other nodes are notified, the keys are %v, %v; want two, with the old one active", ring.IDs(), err)
			}
		}
		if apart { // The second node is offline.
			join(one)
			if _, err := one.Rotate(t.Context()); !errs.Is(err, errs.Precondition) || !strings.Contains(errs.Public(err), disk.ID{2}.String()) {
				t.Errorf("a rotation with a missing node returned %v, want Precondition with the node's ID", err)
			}
			if ring, err := one.Ring(); err != nil || ring.InUse() != before.InUse() {
				t.Errorf("after the failed rotation, the ring is %v, %v; want the old key active", ring, err)
			}
			join(list...)
		}
		id, err := one.Rotate(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if told == apart {
			t.Errorf("key file = %v: the other nodes were notified: %v, want it only without a key file", apart, told)
		}
		for i, x := range list {
			for _, k := range []*Keys{x.Keys, p.again(x, byte(i+1), x.c.File)} {
				ring := opened(t, k)
				if ring.InUse() != id || !slices.Equal(ring.IDs(), []crypt.KeyID{before.InUse(), id}) {
					t.Errorf("key file = %v: node %d has %v and uses %v, want %v", apart, i+1, ring.IDs(), ring.InUse(), id)
				}
				if since := time.Since(k.Since()); since < 0 || since > time.Hour {
					t.Errorf("key file = %v: node %d reports a key age of %v, want less than an hour", apart, i+1, since)
				}
				if got, err := ring.Open(sealed, nil); err != nil || string(got) != "secret" {
					t.Errorf("key file = %v: decrypting an earlier secret: %v", apart, err)
				}
			}
			if p.holds(before) == apart {
				t.Errorf("key file = %v: wrong location of the keys (want them in the control plane: %v)", apart, !apart)
			}
		}
	}
}

func TestImportedKeysDecryptTheirData(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	for _, name := range []string{"", file} {
		p := newPlane()
		x := p.process(t, 0, name)
		ring := opened(t, x.Keys)
		other := crypt.NewKeyring(crypt.NewKey())
		sealed := other.Seal([]byte("secret"), nil)
		var m *crypt.MissingKeyError
		if _, err := ring.Open(sealed, nil); !errors.As(err, &m) {
			t.Fatal(err)
		}
		for range 2 {
			if err := x.Import(t.Context(), other, false); err != nil {
				t.Fatal(err)
			}
		}
		again := opened(t, p.again(x, 0, name))
		if _, err := again.Open(sealed, nil); err != nil || again.InUse() != ring.InUse() || len(again.IDs()) != 2 {
			t.Errorf("%q: decrypting returned %v with the keys %v, want both keys", name, err, again.IDs())
		}
	}
}

func TestImportsLeaveHalfOfTheRingForRotationsAndRestores(t *testing.T) {
	newRing := func(keys int) *crypt.Keyring {
		ring := crypt.NewKeyring(crypt.NewKey())
		for range keys - 1 {
			var err error
			if ring, err = ring.Add(crypt.NewKey()); err != nil {
				t.Fatal(err)
			}
		}
		return ring
	}
	x := newPlane().process(t, 0, "")
	opened(t, x.Keys)
	imported := newRing(crypt.MaxKeysAfterImport - 1)
	if err := x.Import(t.Context(), imported, false); err != nil {
		t.Fatalf("filling half of the ring: %v", err)
	}
	if err := x.Import(t.Context(), newRing(1), false); !errs.Is(err, errs.Invalid) {
		t.Errorf("importing one more key: got %v, want Invalid", err)
	}

	deny := func() error { return errs.E("test", errs.Denied, "no proof") }
	if err := x.Restore(t.Context(), imported, deny); err != nil {
		t.Errorf("restoring keys that the ring has: %v", err)
	}
	if err := x.Restore(t.Context(), newRing(1), deny); !errs.Is(err, errs.Denied) {
		t.Errorf("restoring one more key without a proof: got %v, want Denied", err)
	}
	if err := x.Restore(t.Context(), newRing(3), func() error { return nil }); err != nil {
		t.Errorf("restoring three keys: %v", err)
	}
	if _, err := x.Rotate(t.Context()); err != nil {
		t.Errorf("rotating: %v", err)
	}
	if err := x.Import(t.Context(), imported, true); err != nil {
		t.Errorf("importing keys that the ring has: %v", err)
	}
	if status, err := x.Status(); err != nil || len(status.Keys) != crypt.MaxKeysAfterImport+4 {
		t.Errorf("the ring has %d keys (%v), want %d", len(status.Keys), err, crypt.MaxKeysAfterImport+4)
	}
}

func TestKeysReturnToTheDrives(t *testing.T) {
	p := newPlane()
	file := filepath.Join(t.TempDir(), "keys")
	x := p.process(t, 0, file)
	ring := opened(t, x.Keys)
	if err := x.Import(t.Context(), ring, true); err != nil {
		t.Fatal(err)
	}
	x.Follow(t.Context())
	if !p.holds(ring) {
		t.Fatal("the control plane has no keys")
	}
	if _, err := x.Rotate(t.Context()); err != nil {
		// Rotation must work while the process still uses its key file.
		t.Fatal(err)
	}
	x.Follow(t.Context())
	if x.log.Len() > 0 && strings.Contains(x.log.String(), "level=ERROR") {
		t.Errorf("the log has errors:\n%s", x.log)
	}
	ring = opened(t, p.again(x, 0, ""))
	if raw, err := os.ReadFile(filepath.Join(x.dirs[0], FileName)); err != nil || !bytes.Equal(raw, ring.Encode()) {
		t.Errorf("the drive's key file has %d bytes, %v; want the current ring", len(raw), err)
	}
}

func TestRotationUsesAManuallyAddedKey(t *testing.T) {
	p := newPlane()
	file := filepath.Join(t.TempDir(), "keys")
	x := p.process(t, 0, file)
	ring, key := opened(t, x.Keys), crypt.NewKey()
	if err := os.WriteFile(file, must(ring.Add(key)).Encode(), 0o600); err != nil {
		t.Fatal(err)
	}
	if id, err := x.Rotate(t.Context()); err != nil || id != key.ID() {
		t.Errorf("%v is in use, want %v, %v", id, key.ID(), err)
	}
}
