package sim

import (
	"bytes"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/faultfs"
	"github.com/ostraka/ostraka/internal/shardtest"
	"github.com/ostraka/ostraka/object"
)

// On a working disk, a failed open or a read that fails twice looks like a bad sector, which a store
// without parity cannot reconstruct. This file decides when the fault read-eio explains such a loss.

// maxReadDelay is the longest time before a drive reads a bad sector again.
const maxReadDelay = 5 * time.Minute

// failedRead is a range of a file that the fault read-eio has failed to read.
type failedRead struct {
	path     string
	from, to int64
	at       time.Time
}

func failedReadOf(c *faultfs.Call) failedRead {
	r := failedRead{path: c.Path, to: math.MaxInt64, at: time.Now()}
	if c.Op == faultfs.Read {
		r.from = c.Offset
		r.to = c.Offset + int64(len(c.Data))
	}
	return r
}

// affects reports whether the read is recent, and has covered a part of the shard.
func (r *failedRead) affects(s shardtest.Shard) bool {
	return time.Since(r.at) < maxReadDelay && r.path == s.Path && r.from < s.Offset+s.Length && s.Offset < r.to
}

// hasFailedToRead reports whether a recent read of one of the key's shards has failed.
func (d *simDrive) hasFailedToRead(key string) bool {
	d.mu.Lock()
	failed := slices.Clone(d.failedReads)
	d.mu.Unlock()
	if len(failed) == 0 {
		return false
	}

	image := d.durableCopy()
	drive := must(disk.OpenReadOnly(image, d.dir, disk.Options{}))
	defer func() { must(0, drive.Close()) }()
	return slices.ContainsFunc(shardtest.Shards(image, d.dir), func(s shardtest.Shard) bool {
		if !slices.ContainsFunc(failed, func(r failedRead) bool { return r.affects(s) }) {
			return false
		}
		row := must(drive.ShardRow(s.ID.Data, s.ID.Chunk))
		return row != nil && string(row.Address.Key) == key
	})
}

// reportsBadSector reports whether the fault read-eio explains a reported loss of the key.
func (w *world) reportsBadSector(key string, code int, answer *httptest.ResponseRecorder) bool {
	if w.profile.Parity > 0 || !reportsLoss(code, answer) {
		return false
	}
	explained := slices.ContainsFunc(w.drives, func(d *simDrive) bool { return d.hasFailedToRead(key) })
	w.countIf(explained, "bad sector reported")
	return explained
}

func TestAGetWithoutParityMayReportALossOnlySoonAfterAReadErrorOfItsKey(t *testing.T) {
	left := bubble(t, func() {
		const seed = 1
		w := newWorldOf(seed, rand.New(rand.NewPCG(seed, 3)), erasure.Profile{Data: 1}, 1, false)
		w.cache = -1
		w.raft = false
		defer w.bury()
		defer w.shutDown()
		if !w.boot() {
			t.Fatal(w.problems)
		}
		s := w.cur
		must(s.store.CreateBucket(s.ctx, plainBucket, object.CreateBucketOptions{Owner: rootAccount}))
		put := func(key string) *session {
			v := w.values.single(chunkSize/2, 0)
			o := object.PutOptions{Size: int64(len(v.body)), Owner: rootAccount}
			must(s.store.Put(s.ctx, plainBucket, key, bytes.NewReader(v.body), o))
			return w.session(&client{w: w, rng: w.rng}, plainBucket, key)
		}
		o := put("k")

		undo := w.fault(options{faults: []string{"read-eio"}})
		for i := 0; i < 200 && w.faults["bad sector reported"] < 3; i++ {
			o.httpGet()
		}
		undo()
		if len(w.problems) > 0 || w.faults["bad sector reported"] == 0 {
			t.Errorf("got the problems %q and %d reported losses, want none and some", w.problems, w.faults["bad sector reported"])
		}

		// No read of the other key has failed. A failed open would affect every key in the pack.
		d := w.drives[0]
		d.mu.Lock()
		d.failedReads = slices.DeleteFunc(d.failedReads, func(r failedRead) bool { return r.to == math.MaxInt64 })
		d.mu.Unlock()
		sleep(time.Minute)
		earlier := shardtest.Shards(d.medium().fs, d.dir)
		other := put("other")
		for _, shard := range shardtest.Shards(d.medium().fs, d.dir) {
			if !slices.ContainsFunc(earlier, func(e shardtest.Shard) bool { return e.ID == shard.ID }) {
				must(0, shard.Flip(erasure.Align))
			}
		}
		other.httpGet()
		if len(w.problems) != 1 || !strings.Contains(w.problems[0], "unexpected status 500") {
			t.Errorf("got the problems %q, want only the loss of the other key", w.problems)
		}

		sleep(maxReadDelay)
		if code, _ := o.http(http.MethodGet, name(plainBucket, "k"), nil, nil); code != http.StatusOK {
			t.Errorf("got the status %d after the read errors have ended, want 200", code)
		}
		wreck(t, d)
		o.httpGet()
		if len(w.problems) != 2 || !strings.Contains(w.problems[1], "unexpected status 500") {
			t.Errorf("got the problems %q, want also the loss long after the read errors", w.problems)
		}
	})
	if left != "" {
		t.Error(left)
	}
}
