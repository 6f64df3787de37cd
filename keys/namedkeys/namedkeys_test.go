package namedkeys

import (
	"errors"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestRotatedKeyUnwrapsEarlierDataKeys(t *testing.T) {
	p := &clustertest.Documents{}
	master := crypt.NewKeyring(crypt.NewKey())
	fresh := func() *Keys {
		return New(Config{
			Store: docstore.Store{Writer: p, Snapshot: func() docstore.Reader { return p.Now() }}, Master: func() (*crypt.Keyring, error) { return master, nil },
			External: func(name string) bool { return name == "ledger" }, Now: time.Now,
		})
	}
	k, ctx := fresh(), t.Context()
	for name, want := range map[string]errs.Kind{"": errs.Invalid, "a b": errs.Invalid, "aws/s3": errs.Invalid, "alias/x": errs.Invalid, "ledger": errs.Exists, "payroll/2026": 0} {
		if err := k.Create(ctx, name); want == 0 && err != nil || want != 0 && !errs.Is(err, want) {
			t.Errorf("%q: %v", name, err)
		}
	}
	if err := errors.Join(k.Create(ctx, "payroll"), k.Create(ctx, "other")); err != nil {
		t.Fatal(err)
	}
	if err := k.Create(ctx, "payroll"); !errs.Is(err, errs.Exists) {
		t.Errorf("creating a duplicate name returned %v, want Exists", err)
	}
	ring, err := k.Ring("payroll")
	if err != nil {
		t.Fatal(err)
	}
	key := crypt.NewKey()
	wrapped, _ := ring.Wrap(ctx, key, nil)
	if again, err := k.Ring("payroll"); again != ring || err != nil {
		t.Errorf("Ring returned a new ring although nothing changed: %v", err)
	}
	if err := k.Rotate(ctx, "payroll"); err != nil {
		t.Fatal(err)
	}
	old := master.InUse()
	next := crypt.NewKey()
	master, _ = master.Add(next)
	master, _ = master.Use(next.ID())
	for _, want := range []int{3, 0} {
		if done, err := (docstore.Catalog{Collection}).Reencrypt(ctx, p, p.Now().Documents(Collection.Name), master); err != nil || done != want {
			t.Errorf("re-encrypted an unexpected number of keys: %d, %v", done, err)
		}
	}
	master = crypt.NewKeyring(next) // Drop the previous master key.
	for _, k := range []*Keys{k, fresh()} {
		now, err := k.Ring("payroll")
		if err != nil || now.InUse() == ring.InUse() || old == next.ID() {
			t.Fatalf("after the rotation: %v; want a new active key", err)
		}
		if got, err := now.Unwrap(ctx, wrapped, nil); err != nil || got.ID() != key.ID() {
			t.Errorf("unwrapping an earlier data key: %v", err)
		}
		if list := k.List(); len(list) != 3 || list[1].Name != "payroll" || list[1].Keys != 2 || list[1].Rotated.IsZero() {
			t.Errorf("%+v", list)
		}
	}
	if _, err := k.Ring("gone"); !errs.Is(err, errs.NotFound) {
		t.Errorf("a missing key returned %v, want NotFound", err)
	}
}

func TestNamesOfAKey(t *testing.T) {
	for id, want := range map[string]string{
		"": "", "alias/aws/s3": "", "arn:aws:kms:us-east-1:123456789012:alias/aws/s3": "", "payroll": "payroll", "alias/payroll": "payroll",
		"arn:aws:kms:eu-west-1:123456789012:key/payroll": "payroll", "arn:aws:kms:::alias/a/b": "a/b",
	} {
		if got := Name(id); got != want {
			t.Errorf("%q is %q, want %q", id, got, want)
		}
	}
}
