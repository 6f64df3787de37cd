package object

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// quotaWorld is a Store with a controllable source of bucket usage.
type quotaWorld struct {
	*stack
	t       *testing.T
	silent  atomic.Bool
	asked   atomic.Int64
	account atomic.Int64 // the quota of each account
	now     atomic.Int64 // current time in Unix seconds
}

func newQuotaWorld(t *testing.T) *quotaWorld {
	w := &quotaWorld{t: t}
	w.now.Store(1e9)
	w.stack = newStack(t, stackOptions{tune: w.tune})
	return w
}

func (w *quotaWorld) tune(c *Config) {
	c.Now = func() time.Time { return time.Unix(w.now.Load(), 0) }
	c.AccountQuota = func(string) bucket.Quota { return bucket.Quota{Bytes: w.account.Load()} }
	c.Held = func(ctx context.Context) (*UsageReport, error) {
		w.asked.Add(1)
		if w.silent.Load() {
			return nil, errs.E("test", errs.Unavailable, "nobody leads")
		}
		all := make([]uint16, placement.Slices)
		for i := range all {
			all[i] = uint16(i)
		}
		// Wait until all committed writes have reached every drive.
		if err := w.Flush(ctx); err != nil {
			return nil, err
		}
		var most *metadata.UsageReply
		sum := func(r *metadata.UsageReply) (n int64) {
			for _, b := range r.Buckets {
				n += bytesOf(b.Usage, 1)
			}
			return n
		}
		for _, d := range w.set.Open() {
			r, err := d.Usage(ctx, &metadata.UsageRequest{Slices: all, Count: 1 << 20})
			if err != nil {
				return nil, err
			}
			if most == nil || sum(r) > sum(most) {
				most = r
			}
		}
		h := &UsageReport{Buckets: map[uint64]metadata.Usage{}}
		for _, b := range most.Buckets {
			h.Buckets[b.Bucket] = b.Usage
		}
		return h, nil
	}
}

func (w *quotaWorld) quota(name string, n int64) {
	w.t.Helper()
	if err := w.SetBucketConfig(w.t.Context(), name, bucket.QuotaDocument, bucket.Quota{Bytes: n}.Document()); err != nil {
		w.t.Fatal(err)
	}
}

// wants checks that err matches want. If want is nil, err must be nil.
func (w *quotaWorld) wants(what string, err error, want *Reason) {
	w.t.Helper()
	if want == nil && err != nil || want != nil && !errors.Is(err, want) {
		w.t.Errorf("%s: %v, want %v", what, err, want)
	}
}

func TestQuotaRejectsExcessWrites(t *testing.T) {
	ctx := t.Context()
	w := newQuotaWorld(t)
	w.bucketFor("bkt", Enabled)
	w.bucketFor("ckt", Unversioned)
	put := func(bucket, key string, n int) error {
		_, err := w.put(bucket, key, body(1, n), PutOptions{})
		return err
	}
	w.wants("without a quota", put("bkt", "k", 6000), nil)
	if n := w.asked.Load(); n > 0 {
		t.Errorf("without a quota, the drives were queried %d times, want 0", n)
	}
	w.quota("bkt", 10000)
	w.wants("beyond it", put("bkt", "k", 4001), ErrQuotaExceeded)
	w.wants("up to it", put("bkt", "k", 4000), nil)
	w.wants("an empty object in a full bucket", put("bkt", "e", 0), nil)
	w.wants("one byte more", put("bkt", "l", 1), ErrQuotaExceeded)
	w.wants("in another bucket", put("ckt", "k", 5000), nil)
	_, err := w.Copy(ctx, "ckt", "k", "bkt", "copy", CopyOptions{})
	w.wants("a copy", err, ErrQuotaExceeded)

	// A deletion frees quota immediately.
	list, err := w.ListVersions(ctx, "bkt", ListVersionsOptions{Limit: 10})
	w.wants("a listing", err, nil)
	for _, v := range list.Versions {
		if v.Size == 6000 {
			_, err = w.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: &v.VersionID})
			w.wants("a deletion", err, nil)
		}
	}
	_, err = w.Copy(ctx, "ckt", "k", "bkt", "copy", CopyOptions{})
	w.wants("a copy once there is free quota", err, nil)

	// The bucket now uses 9000 of its 10000 bytes. Uploaded parts count against the quota, and
	// completing the upload adds nothing.
	up, err := w.CreateUpload(ctx, "bkt", "up", UploadOptions{})
	w.wants("an upload", err, nil)
	part := func(n, size int) (PartInfo, error) {
		return w.PutPart(ctx, "bkt", "up", up.UploadID, n, bytes.NewReader(body(2, size)), PartOptions{Size: int64(size)})
	}
	one, err := part(1, 900)
	w.wants("a part", err, nil)
	_, err = part(2, 900)
	w.wants("a part without free quota", err, ErrQuotaExceeded)
	complete := func() error {
		_, err := w.CompleteUpload(ctx, "bkt", "up", up.UploadID, []CompletedPart{{Number: 1, ETag: one.ETag}}, CompleteOptions{})
		return err
	}
	w.quota("bkt", 9000)
	w.wants("a completion beyond the quota", complete(), ErrQuotaExceeded)
	w.quota("bkt", 9900)
	w.wants("a completion", complete(), nil)
	w.wants("a byte more than the completed object", put("bkt", "l", 1), ErrQuotaExceeded)

	w.quota("bkt", 0)
	w.account.Store(15000) // Together, the two buckets use 14900 bytes.
	w.wants("beyond the quota of the account", put("ckt", "l", 101), ErrAccountQuota)
	w.wants("up to that", put("ckt", "l", 100), nil)
}

// If the drives do not report usage, writes must be admitted, and they must not each wait for a new
// usage query.
func TestQuotaAdmitsWritesIfUsageIsUnknown(t *testing.T) {
	w := newQuotaWorld(t)
	w.bucketFor("bkt", Unversioned)
	w.quota("bkt", 10)
	w.silent.Store(true)
	for range 20 {
		_, err := w.put("bkt", "k", body(1, 100), PutOptions{})
		w.wants("while the drives are silent", err, nil)
	}
	w.silent.Store(false)
	w.now.Add(int64(quotaBackoff / time.Second))
	_, err := w.put("bkt", "k", body(1, 100), PutOptions{})
	w.wants("once they speak", err, ErrQuotaExceeded)
}

// A process that has started without a leader has no usage but the saved one.
func TestQuotaUsesTheSavedUsageUntilTheDrivesReport(t *testing.T) {
	w := newQuotaWorld(t)
	w.bucketFor("bkt", Unversioned)
	w.quota("bkt", 1000)
	b, err := w.HeadBucket(t.Context(), "bkt")
	errOf(t, err)
	saved := &UsageReport{Buckets: map[uint64]metadata.Usage{b.ID: {{Kind: metadata.UsageCurrent, Count: 1, Bytes: 850}}}}
	w.c.SavedUsage = func() *UsageReport { return saved }

	w.silent.Store(true)
	_, err = w.put("bkt", "first", body(1, 100), PutOptions{})
	w.wants("within the saved usage", err, nil)
	_, err = w.put("bkt", "second", body(1, 100), PutOptions{})
	w.wants("above the saved usage and the first write", err, ErrQuotaExceeded)

	w.silent.Store(false)
	_, err = w.put("bkt", "second", body(1, 100), PutOptions{})
	w.wants("once the drives report a lower usage", err, nil)
}

// Writes by another process must count against the quota once the cached usage expires, after
// maxUsageAge.
func TestQuotaCountsWritesOfOtherProcesses(t *testing.T) {
	w := newQuotaWorld(t)
	w.bucketFor("bkt", Unversioned)
	w.quota("bkt", 1000)
	other := w.gateway(w.meta, stackOptions{tune: w.tune})
	defer other.Close(t.Context())
	_, err := w.put("bkt", "k", body(1, 100), PutOptions{})
	w.wants("here", err, nil)
	_, err = other.Put(t.Context(), "bkt", "l", bytes.NewReader(body(1, 700)), PutOptions{Size: 700})
	w.wants("elsewhere", err, nil)
	w.now.Add(int64(maxUsageAge / time.Second))
	_, err = w.put("bkt", "m", body(1, 300), PutOptions{})
	w.wants("beyond the quota, counting writes by other processes", err, ErrQuotaExceeded)
}

func TestStrictWindowChargesEveryRecordToTheQuota(t *testing.T) {
	ctx := t.Context()
	w := newQuotaWorld(t)
	w.bucketFor("bkt", Enabled)
	w.quota("bkt", 3*strictRecordCharge)
	setWindow := func(strict bool) {
		window := bucket.UndoWindow{Days: 7, Strict: strict}
		errOf(t, w.SetBucketConfig(ctx, "bkt", bucket.UndoWindowDocument, window.Document()))
	}
	putEmpty := func(key string) error { return errorOf(w.put("bkt", key, nil, PutOptions{})) }
	wantMarker := func(key string, want bool) {
		t.Helper()
		if result, err := w.Delete(ctx, "bkt", key, DeleteOptions{}); err != nil || result.DeleteMarker != want {
			t.Errorf("deleting %s returned %+v and %v, want a marker: %t", key, result, err, want)
		}
	}
	replicateMarker := func(id string, offset time.Duration) error {
		at := w.c.Now().Add(offset)
		origin := &Origin{VersionID: id, ModTime: at, Replica: &Replica{Seq: uint64(at.UnixNano())}}
		return errorOf(w.Delete(ctx, "bkt", "b", DeleteOptions{Origin: origin}))
	}

	setWindow(true)
	w.wants("the first object", putEmpty("a"), nil)
	wantMarker("missing", true)
	w.wants("an upload", errorOf(w.CreateUpload(ctx, "bkt", "u", UploadOptions{})), nil)
	w.wants("an empty object at the quota", putEmpty("b"), nil)

	wantMarker("missing", false)
	wantMarker("another", false)
	w.wants("an empty object over the quota", putEmpty("c"), ErrQuotaExceeded)
	w.wants("an upload over the quota", errorOf(w.CreateUpload(ctx, "bkt", "u", UploadOptions{})), ErrQuotaExceeded)
	wantMarker("a", true)
	wantMarker("a", false)
	w.wants("a replicated marker below an object", replicateMarker("older", -time.Minute), ErrQuotaExceeded)
	w.wants("a replicated deletion", replicateMarker("newer", time.Minute), nil)
	if page, err := w.ListVersions(ctx, "bkt", ListVersionsOptions{Limit: 10}); err != nil || len(page.Versions) != 5 {
		t.Errorf("got %d versions and the error %v, want 2 objects and 3 markers", len(page.Versions), err)
	}

	setWindow(false)
	wantMarker("another", true)
	w.wants("an object under an ordinary window", putEmpty("c"), nil)
}

func TestQuotaIsFullWhileTheRejectedWriteDoesNotFit(t *testing.T) {
	w := newQuotaWorld(t)
	w.bucketFor("bkt", Unversioned)
	put := func(key string, n int, want *Reason) {
		t.Helper()
		_, err := w.put("bkt", key, body(1, n), PutOptions{})
		w.wants("writing "+key, err, want)
	}
	expect := func(when string, want ...string) {
		t.Helper()
		var got []string
		for _, q := range w.FullQuotas() {
			got = append(got, fmt.Sprint(q.Bucket, " ", q.OfAccount))
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%s: the full quotas are %q, want %q", when, got, want)
		}
	}

	w.quota("bkt", 1000)
	w.queryUsage(t.Context(), time.Minute) // A write waits only a second for the first report.
	put("first", 900, nil)
	expect("before a rejection")
	put("backup", 500, ErrQuotaExceeded)
	put("lock", 10, nil)
	expect("after a smaller write", "bkt false")
	w.now.Add(25 * 3600)
	expect("until the next daily backup", "bkt false")
	w.now.Add(2 * 3600)
	expect("when the client has given up")

	put("backup", 500, ErrQuotaExceeded)
	w.quota("bkt", 5000)
	expect("after the quota was raised")
	w.quota("bkt", 1000)
	expect("after it was lowered without a write")

	w.quota("bkt", 0)
	w.account.Store(1000)
	put("backup", 500, ErrAccountQuota)
	expect("at the account's quota", "bkt true")
	if _, err := w.Delete(t.Context(), "bkt", "first", DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.queryUsage(t.Context(), time.Minute)
	expect("after a deletion")
}

func TestQuotaStaysFullAfterTheRejectedUploadIsAborted(t *testing.T) {
	w := newQuotaWorld(t)
	ctx := t.Context()
	w.bucketFor("bkt", Unversioned)
	w.quota("bkt", 1000)
	w.queryUsage(ctx, time.Minute) // A write waits only a second for the first report.
	up, err := w.CreateUpload(ctx, "bkt", "backup", UploadOptions{})
	w.wants("starting the upload", err, nil)
	for i, want := range []*Reason{nil, nil, ErrQuotaExceeded} {
		_, err := w.PutPart(ctx, "bkt", "backup", up.UploadID, i+1, bytes.NewReader(body(1, 400)), PartOptions{Size: 400})
		w.wants("a part", err, want)
	}
	_, err = w.put("bkt", "log", body(1, 300), PutOptions{})
	w.wants("a smaller write", err, ErrQuotaExceeded)
	w.wants("aborting the upload", w.AbortUpload(ctx, "bkt", "backup", up.UploadID), nil)

	w.queryUsage(ctx, time.Minute)
	if got := w.FullQuotas(); len(got) != 1 {
		t.Fatalf("after the abort, the full quotas are %v, want that of the bucket", got)
	}
	w.quota("bkt", 1200)
	if got := w.FullQuotas(); len(got) != 0 {
		t.Fatalf("with room for the upload, the full quotas are %v, want none", got)
	}
}
