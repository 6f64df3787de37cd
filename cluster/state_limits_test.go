package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

var testTenant = Tenant{ID: "123456789012", Canonical: "tenant"}

// openLimited returns a control plane with the given default limits, and a context that is charged
// to testTenant.
func openLimited(t *testing.T, limits string) (*Control, context.Context) {
	k := openTest(t, true, mem(1)...)
	k.EnforceLimits(func(string) Tenant { return testTenant })
	putDocument(t, k, LimitsCollection, DefaultLimitsKey, limits)
	return k, WithCharge(t.Context(), Charge{Owner: testTenant.Canonical})
}

func putUser(ctx context.Context, k *Control, key string, size int) error {
	d, _ := k.State().Document("iam-user-"+testTenant.ID, key)
	_, err := k.PutDocument(ctx, Document{Collection: "iam-user-" + testTenant.ID, Key: key, Revision: d.Revision, Value: make([]byte, size)})
	return err
}

func TestAccountLimitsRejectOnlyGrowth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, charged := openLimited(t, `{"bytes":5000}`)
		restricting := WithCharge(t.Context(), Charge{Owner: testTenant.Canonical, Restricts: true})
		b, err := k.CreateBucket(charged, bucket.Bucket{Name: "b", Owner: testTenant.Canonical})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct { // The steps run in this order.
			name     string
			err      error
			rejected bool
		}{
			{"a document within the limit", putUser(charged, k, "a", 3000), false},
			{"a document beyond the limit", putUser(charged, k, "b", 3000), true},
			{"bucket configuration beyond the limit", k.SetBucketConfig(charged, b.ID, "x", make([]byte, 3000)), true},
			{"an uncharged change", putUser(t.Context(), k, "b", 9000), false},
			{"one more byte", putUser(charged, k, "a", 3001), true},
			{"the same size", putUser(charged, k, "a", 3000), false},
			{"a smaller document", putUser(charged, k, "a", 2000), false},
			{"a restricting document", putUser(restricting, k, "a", 3000), false},
			{"restricting bucket configuration", k.SetBucketConfig(restricting, b.ID, "x", make([]byte, 3000)), false},
			{"removing bucket configuration", k.SetBucketConfig(charged, b.ID, "x", nil), false},
		} {
			if errs.Is(c.err, errs.Full) != c.rejected || !c.rejected && c.err != nil {
				t.Errorf("%s: got %v, want rejected = %v", c.name, c.err, c.rejected)
			}
		}
		putDocument(t, k, LimitsCollection, testTenant.Canonical, `{"bytes":50000}`)
		if err := putUser(charged, k, "c", 3000); err != nil {
			t.Errorf("after raising the account's limit: %v", err)
		}
	})
}

func TestConcurrentRequestsReachTheBucketLimitExactly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, ctx := openLimited(t, `{"buckets":5}`)
		var created atomic.Int64
		var all sync.WaitGroup
		for i := range 20 {
			all.Go(func() {
				_, err := k.CreateBucket(ctx, bucket.Bucket{Name: fmt.Sprint("b", i), Owner: testTenant.Canonical})
				if limit := new(LimitError); err == nil {
					created.Add(1)
				} else if !errors.As(err, &limit) || !limit.Buckets {
					t.Errorf("got %v, want the bucket limit", err)
				}
			})
		}
		all.Wait()
		if n := created.Load(); n != 5 {
			t.Fatalf("created %d buckets, want 5", n)
		}
		if _, err := k.CreateBucket(ctx, k.State().Buckets()[0]); !errs.Is(err, errs.Exists) {
			t.Errorf("creating an existing bucket at the limit: got %v, want Exists", err)
		}
	})
}

func TestOldLogsReplayWithTheLowerCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, false, mem(1)...)
		k.config.Behind = Version - 2
		if err := k.Init(t.Context(), [16]byte{9}, testLayout(t, 1), Account{ID: "a"}, testKey); err != nil {
			t.Fatal(err)
		}
		k.EnforceLimits(func(string) Tenant { return testTenant })
		putDocument(t, k, LimitsCollection, DefaultLimitsKey, `{"bytes":1}`)
		ctx := WithCharge(t.Context(), Charge{Owner: testTenant.Canonical})
		applyWhenFull := func() error {
			full := *k.State()
			full.documents.bytes = MaxDocumentsBytes
			_, result := full.apply(full.Applied+1, &command{op: opPutDocument, collection: "c", document: "k", value: []byte("v")})
			return asError(result)
		}
		if full := applyWhenFull(); !errs.Is(full, errs.Invalid) {
			t.Errorf("version 2: got %v, want the capacity of that version", full)
		}
		if err := k.Finalize(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err, full := putUser(ctx, k, "b", 100), applyWhenFull(); !errs.Is(err, errs.Full) || full != nil {
			t.Errorf("finalized: got %v and %v, want the account limit and a reserve", err, full)
		}
	})
}

func TestCapacityIsReservedForMoreImportantChanges(t *testing.T) {
	oversized, operator := Tenant{ID: "999999999999"}, Tenant{Operator: true}
	changes := []struct {
		tenant    Tenant
		restricts bool
	}{{oversized, true}, {testTenant, false}, {operator, false}, {testTenant, true}}
	for rejected, used := range []int{MaxDocumentsBytes, oversizedCapacity, TenantCapacity, operatorCapacity, restrictingCapacity} {
		s := emptyState()
		s.documents.bytes, s.documents.usage = used, ledger{}.add(oversized.ID, Usage{Bytes: int64(used)})
		for i, c := range changes {
			if err := s.checkLimits(c.tenant, c.restricts, Usage{Bytes: 1}, Usage{}); (err != nil) != (i < rejected) {
				t.Errorf("%d MiB used, %+v: got %v, want rejected = %v", used>>20, c, err, i < rejected)
			}
		}
	}
}

func TestAccountUsageSurvivesEncodingAndReturnsToZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, ctx := openLimited(t, `{}`)
		empty := k.State().UsedBytes()
		b, err := k.CreateBucket(ctx, bucket.Bucket{Name: "b", Owner: testTenant.Canonical, Config: bucket.Parse(map[string][]byte{"x": {1}})})
		if err = errors.Join(err, k.SetBucketConfig(ctx, b.ID, "y", make([]byte, 1000)), putUser(ctx, k, "a", 5), putUser(ctx, k, "a", 2000)); err != nil {
			t.Fatal(err)
		}
		live := k.State().AccountUsage(testTenant)
		decoded, err := DecodeState(k.State().Encode())
		if err != nil {
			t.Fatal(err)
		}
		if got := decoded.AccountUsage(testTenant); got != live || live.Buckets != 1 || live.Bytes < 3000 || live.Bytes > 3500 {
			t.Errorf("usage is %+v, and %+v after decoding; want one bucket and a little over 3000 bytes", live, got)
		}
		epoch, err := k.BeginDeleteBucket(ctx, b.ID)
		d, _ := k.State().Document("iam-user-"+testTenant.ID, "a")
		if err = errors.Join(err, k.FinishDeleteBucket(ctx, b.ID, epoch), k.DeleteDocument(ctx, d.Collection, d.Key, d.Revision)); err != nil {
			t.Fatal(err)
		}
		if got, used := k.State().AccountUsage(testTenant), k.State().UsedBytes(); got != (Usage{}) || used != empty {
			t.Errorf("after deleting everything: usage %+v and %d bytes in total, want none and %d", got, used, empty)
		}
	})
}
