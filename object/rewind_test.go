package object

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object/transformtest"
)

// rewindStack has the bucket "bkt" and a clock that advances with every reading.
type rewindStack struct {
	*stack
	ticks atomic.Int64
}

func newRewindStack(t *testing.T, v Versioning) *rewindStack {
	s := &rewindStack{}
	s.ticks.Store(time.Now().UnixNano())
	s.stack = newStack(t, stackOptions{tune: func(c *Config) { c.Now = s.tick }})
	s.bucketFor("bkt", v)
	return s
}

func (s *rewindStack) tick() time.Time { return time.Unix(0, s.ticks.Add(1000)) }

func (s *rewindStack) write(key string, data []byte, o PutOptions) Info {
	s.t.Helper()
	info, err := s.put("bkt", key, data, o)
	errOf(s.t, err)
	return info
}

func (s *rewindStack) remove(key string, versionID *string) {
	s.t.Helper()
	_, err := s.Delete(s.t.Context(), "bkt", key, DeleteOptions{VersionID: versionID})
	errOf(s.t, err)
}

// rewindTo returns a rewind that starts now and is allowed every change.
func (s *rewindStack) rewindTo(to time.Time) *Rewind {
	return &Rewind{
		To: to, Started: s.tick(), Authorize: func(string, *Info, *Info) error { return nil },
		Form: func(*Info) ([]Transform, bool, error) { return nil, false, nil },
	}
}

// run runs a rewind in pages of three keys, and returns the result of each key.
func (s *rewindStack) run(r *Rewind) map[string]RewindResult {
	s.t.Helper()
	results := map[string]RewindResult{}
	for after := ""; ; {
		page, err := r.Page(s.t.Context(), s.Store, bucketOf(s.stack), after, 3)
		if err != nil {
			s.t.Errorf("the page after %q: %v", after, err)
		}
		for _, result := range page.Results {
			results[result.Key] = result
		}
		if after = page.Next; after == "" {
			return results
		}
	}
}

func (s *rewindStack) expect(r *Rewind, want map[string]RewindOutcome) {
	s.t.Helper()
	results := s.run(r)
	if !maps.EqualFunc(results, want, func(got RewindResult, want RewindOutcome) bool { return got.Outcome == want }) {
		s.t.Fatalf("got the results %+v, want the outcomes %v", results, want)
	}
}

// contents describes the current objects.
func (s *rewindStack) contents() map[string]string {
	s.t.Helper()
	list, err := s.List(s.t.Context(), "bkt", ListOptions{Limit: MaxListKeys})
	errOf(s.t, err)
	all := map[string]string{}
	for _, o := range list.Objects {
		i, data, err := s.get("bkt", o.Key, GetOptions{Invert: opener(transformtest.Key)})
		errOf(s.t, err)
		sum := checksum.CRC32.New()
		sum.Write(data)
		all[o.Key] = fmt.Sprint(len(data), sum.Sum(nil), i.ETag, i.PartCount, i.Class, i.Headers, i.Meta, i.Tags, i.Encryption)
	}
	return all
}

func (s *rewindStack) versions() []Info {
	s.t.Helper()
	list, err := s.ListVersions(s.t.Context(), "bkt", ListVersionsOptions{Limit: MaxListKeys})
	errOf(s.t, err)
	return list.Versions
}

func TestRewindReturnsToEveryEarlierState(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	s := newRewindStack(t, Enabled)
	var times []time.Time
	var states []map[string]string
	for round := range 12 {
		for range 4 {
			if key := fmt.Sprint("k", rnd.IntN(8)); rnd.IntN(3) == 0 {
				s.remove(key, nil)
			} else {
				s.write(key, body(rnd.Uint64(), []int{0, 100, 5000}[rnd.IntN(3)]), PutOptions{Tags: tagged(fmt.Sprint(round))})
			}
		}
		// A rewind to the latest of these times undoes the rewind that follows it.
		times, states = append(times, s.tick()), append(states, s.contents())
		i, before := rnd.IntN(len(times)), s.versions()
		r := s.rewindTo(times[i])
		r.DeleteNewer, r.DryRun = true, true
		planned := s.run(r)
		if n := len(s.versions()); n != len(before) {
			t.Fatalf("a dry run changed the number of versions from %d to %d", len(before), n)
		}
		r.DryRun = false
		var done map[string]RewindResult
		if n := s.shardsOf(func() { done = s.run(r) }); n != 0 || !maps.Equal(done, planned) {
			t.Fatalf("round %d: wrote %d shards with the results %+v, want none and %+v", round, n, done, planned)
		}
		if got := s.contents(); !maps.Equal(got, states[i]) {
			t.Fatalf("round %d: got %v, want the state of round %d, %v", round, got, i, states[i])
		}
		after := s.versions()
		for _, v := range before {
			if !slices.ContainsFunc(after, func(o Info) bool { return o.Key == v.Key && o.VersionID == v.VersionID }) {
				t.Fatalf("round %d: version %s of %s was removed", round, v.VersionID, v.Key)
			}
		}
		// A repetition reports the same changes, and a new rewind finds nothing to do.
		if again := s.run(r); !maps.Equal(again, done) {
			t.Fatalf("round %d: a repetition has the results %+v, want %+v", round, again, done)
		}
		r.Started = s.tick()
		for key, result := range s.run(r) {
			if result.Outcome != RewindUnchanged || len(s.versions()) != len(after) {
				t.Fatalf("round %d: a second rewind has the result %+v for %s, want no change", round, result, key)
			}
		}
	}
}

func TestRewindSharesEveryKindOfData(t *testing.T) {
	s := newRewindStack(t, Unversioned)
	ctx := t.Context()
	s.write("null", body(1, 9000), PutOptions{})
	errOf(t, s.SetVersioning(ctx, "bkt", Enabled))
	s.write("empty", nil, PutOptions{})
	s.write("chunks", body(2, 600_000), PutOptions{Meta: tagged("meta"), Headers: []metadata.Field{{Name: RedirectHeader, Value: "/x"}}})
	s.write("encrypted", body(3, 9000), PutOptions{Transforms: encrypting(1024), Encryption: []byte("settings"), DrawnETag: true})
	s.write("compressed", body(4, 9000), PutOptions{Transforms: both(1024), Class: ClassReduced})
	s.upload(s.Named, "bkt", "multipart", UploadOptions{Tags: tagged("parts")}, 9000, 10, 5000)
	s.importInOrder("bkt", sourceHistory())
	annotated := s.write("annotated", body(5, 9000), PutOptions{})
	_, err := s.annotate("annotated", "note", "text", AnnotationOptions{})
	errOf(t, err)
	want, old, to := s.contents(), s.versions(), s.tick()
	outcomes := map[string]RewindOutcome{}
	for key := range want {
		s.write(key, body(6, 20), PutOptions{})
		s.remove(key, nil)
		outcomes[key] = RewindRestored
	}
	if n := s.shardsOf(func() { s.expect(s.rewindTo(to), outcomes) }); n != 0 {
		t.Errorf("the rewind wrote %d shards, want none", n)
	}
	for _, v := range old { // The restored versions must outlive their sources.
		s.remove(v.Key, &v.VersionID)
	}
	if got := s.contents(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	current := versionIDOf(&s.versionsAt(t, "bkt", "annotated")[0])
	if got := s.annotations("annotated", current, nil); current == annotated.VersionID || got["note"] != "text" {
		t.Errorf("the restored version %s has the annotations %v, want the original note", current, got)
	}
}

func TestRewindCopiesDataThatCannotBeShared(t *testing.T) {
	s := newRewindStack(t, Unversioned)
	ctx := t.Context()
	data, sums := body(1, 12_000), []checksum.Algorithm{checksum.CRC64NVME}
	s.write("appended", data[:7000], PutOptions{Tags: tagged("kept"), Checksums: sums})
	s.write("appended", data[7000:], PutOptions{Append: new(int64(7000)), Checksums: sums})
	errOf(t, s.SetVersioning(ctx, "bkt", Enabled))
	s.write("crowded", data, PutOptions{Tags: tagged("kept")})
	for range maxSharers - 1 {
		_, err := s.Copy(ctx, "bkt", "crowded", "bkt", "crowded", CopyOptions{ReplaceMeta: true})
		errOf(t, err)
	}
	to := s.tick()
	s.remove("appended", nil)
	s.remove("crowded", nil)
	r, versions := s.rewindTo(to), len(s.versions())
	for range 2 {
		results := s.run(r)
		for _, key := range []string{"appended", "crowded"} {
			info, got, err := s.get("bkt", key, GetOptions{})
			if x := results[key]; x.Outcome != RewindRestored || !x.Copied || err != nil || !bytes.Equal(got, data) || len(info.Tags) != 1 {
				t.Errorf("%s: result %+v, %d bytes, tags %v, %v; want a complete copy", key, x, len(got), info.Tags, err)
			}
		}
	}
	if got := len(s.versions()); got != versions+2 {
		t.Errorf("got %d versions, want %d", got, versions+2)
	}
}

func TestRewindNeverOverwritesLaterWrites(t *testing.T) {
	s := newRewindStack(t, Enabled)
	s.write("before", body(1, 10), PutOptions{})
	s.write("during", body(1, 10), PutOptions{})
	s.write("deleted", body(1, 10), PutOptions{})
	to := s.tick()
	for _, key := range []string{"before", "during", "deleted", "new"} {
		s.write(key, body(2, 10), PutOptions{})
	}
	r := s.rewindTo(to)
	r.DeleteNewer = true
	s.write("before", []byte("later"), PutOptions{})
	s.remove("deleted", nil)
	// Authorize runs between the read of a key and the write.
	r.Authorize = func(key string, _, _ *Info) error {
		_, err := s.put("bkt", key, []byte("later"), PutOptions{})
		return err
	}
	s.expect(r, map[string]RewindOutcome{"before": RewindSkipped, "during": RewindSkipped, "deleted": RewindSkipped, "new": RewindSkipped})
	for _, key := range []string{"before", "during", "new"} {
		if _, got, err := s.get("bkt", key, GetOptions{}); string(got) != "later" {
			t.Errorf("%s: got %q, %v, want the later write", key, got, err)
		}
	}
}

func TestConcurrentRewindsAddEachVersionOnce(t *testing.T) {
	s := newRewindStack(t, Enabled)
	s.write("old", body(1, 5000), PutOptions{})
	to := s.tick()
	s.write("old", body(2, 10), PutOptions{})
	s.write("new", body(3, 10), PutOptions{})
	r := s.rewindTo(to)
	r.DeleteNewer = true
	// No write starts until both runs have examined both keys.
	var examined, runs sync.WaitGroup
	var calls atomic.Int32
	examined.Add(4)
	r.Authorize = func(string, *Info, *Info) error {
		if calls.Add(1) <= 4 {
			examined.Done()
		}
		examined.Wait()
		return nil
	}
	for range 2 {
		runs.Go(func() { s.run(r) })
	}
	runs.Wait()
	s.expect(r, map[string]RewindOutcome{"old": RewindRestored, "new": RewindDeleted})
	if got := s.versions(); len(got) != 5 {
		t.Errorf("got %d versions, want 5: %+v", len(got), got)
	}
}

func TestRewindDeletesKeysWithoutAVersionOnlyOnRequest(t *testing.T) {
	s := newRewindStack(t, Enabled)
	expired := s.write("dir/expired", body(1, 10), PutOptions{})
	s.write("dir/same", body(1, 10), PutOptions{})
	s.remove("dir/absent", nil)
	boundary := s.write("dir/new", body(1, 10), PutOptions{})
	for _, key := range []string{"dir/expired", "dir/absent", "other"} {
		s.write(key, body(2, 10), PutOptions{})
	}
	s.remove("dir/expired", &expired.VersionID)
	r := s.rewindTo(boundary.ModTime)
	r.Prefix = "dir/"
	want := map[string]RewindOutcome{
		"dir/expired": RewindNoVersion, "dir/new": RewindNoVersion, "dir/same": RewindUnchanged, "dir/absent": RewindDeleted,
	}
	s.expect(r, want)
	r.DeleteNewer, want["dir/expired"], want["dir/new"] = true, RewindDeleted, RewindDeleted
	s.expect(r, want)
	if got := slices.Sorted(maps.Keys(s.contents())); !slices.Equal(got, []string{"dir/same", "other"}) {
		t.Errorf("got the keys %q, want dir/same and other", got)
	}
}

func TestRewindDatesReplicasByTheirArrival(t *testing.T) {
	s := newRewindStack(t, Enabled)
	replica := func(id, data string, modified time.Time) {
		above := s.versionsAt(t, "bkt", "k")[0].Seq + 1
		s.write("k", []byte(data), PutOptions{Origin: &Origin{VersionID: id, ModTime: modified, Replica: &Replica{Seq: above}}})
	}
	first := s.write("k", []byte("first"), PutOptions{})
	replica("good", "good", s.tick())
	to := s.tick()
	replica("backdated", "bad", first.ModTime.Add(time.Microsecond))
	s.expect(s.rewindTo(to), map[string]RewindOutcome{"k": RewindRestored})
	if _, got, err := s.get("bkt", "k", GetOptions{}); string(got) != "good" {
		t.Errorf("got %q, %v, want the replica that was current at that time", got, err)
	}

	r := s.rewindTo(to)
	replica("delayed", "later", r.Started.Add(-time.Microsecond))
	s.expect(r, map[string]RewindOutcome{"k": RewindSkipped})
}

func TestRewindByOriginalAndArrivalTimes(t *testing.T) {
	const same, restored, deleted, none, ambiguous = RewindUnchanged, RewindRestored, RewindDeleted, RewindNoVersion, RewindFailed
	s := newRewindStack(t, Enabled)
	seq := uint64(0)
	replica := func(key, id string, modified time.Time) {
		seq++
		s.write(key, []byte(id), PutOptions{Origin: &Origin{VersionID: id, ModTime: modified, Replica: &Replica{Seq: seq}}})
	}
	replica("prompt", "good", s.tick())
	replica("ahead", "good", s.tick())
	replica("ahead", "fast-clock", s.tick().Add(time.Minute))
	before, to := s.tick(), s.tick()
	replica("intact", "good", before)
	replica("damaged", "good", before)
	for _, key := range []string{"damaged", "prompt", "new"} {
		replica(key, "bad", s.tick())
	}
	for _, c := range []struct {
		times                               RewindTimes
		deleteNewer                         bool
		intact, damaged, prompt, new, early RewindOutcome
	}{
		{RewindByArrival, true, deleted, deleted, restored, deleted, same},
		{RewindByOriginal, true, same, restored, restored, deleted, restored},
		{RewindByBoth, true, ambiguous, ambiguous, restored, deleted, ambiguous},
		{RewindByBoth, false, same, ambiguous, restored, none, ambiguous},
	} {
		r := s.rewindTo(to)
		r.Times, r.DeleteNewer, r.DryRun = c.times, c.deleteNewer, true
		s.expect(r, map[string]RewindOutcome{"intact": c.intact, "damaged": c.damaged, "prompt": c.prompt, "new": c.new, "ahead": c.early})
	}
	r, count := s.rewindTo(to), len(s.versions())
	r.Times, r.CheckTimes = RewindByBoth, true
	if got := s.run(r)["damaged"].Err; !errors.Is(got, ErrAmbiguousTimes) || len(s.versions()) != count {
		t.Errorf("the check returned %v and left %d versions, want ErrAmbiguousTimes and %d", got, len(s.versions()), count)
	}
}

func TestRewindIsAnOrdinaryWrite(t *testing.T) {
	s := newRewindStack(t, Enabled)
	s.write("k", body(1, 5000), PutOptions{Lock: Lock{LegalHold: true}})
	to := s.tick()
	s.write("k", body(2, 10), PutOptions{Lock: Lock{LegalHold: true}})
	r, denied := s.rewindTo(to), errors.New("denied")
	r.Authorize = func(string, *Info, *Info) error { return denied }
	if got := s.run(r)["k"]; got.Outcome != RewindFailed || !errors.Is(got.Err, denied) || len(s.versions()) != 2 {
		t.Errorf("without permission: got %+v and %d versions, want a failure and 2", got, len(s.versions()))
	}

	s.replicate("bkt", "copy", bucket.ReplicationRule{})
	b := s.tell(t, "bkt")
	s.expect(s.rewindTo(to), map[string]RewindOutcome{"k": RewindRestored})
	if events := s.events(t, b, "k"); len(events) != 1 || events[0].Name != "ObjectCreated:Copy" {
		t.Errorf("got the events %+v, want one for a copy", events)
	}
	if info, _, err := s.get("bkt", "k", GetOptions{}); err != nil || info.Replication != ReplicationPending || info.LegalHold {
		t.Errorf("got %+v, %v, want a version that waits for replication and has no legal hold", info, err)
	}
}

func TestRewindRequiresAWritableVersionedBucket(t *testing.T) {
	s := newRewindStack(t, Suspended)
	ctx := t.Context()
	s.write("k", body(1, 10), PutOptions{})
	to := s.tick()
	page := func() error {
		_, err := s.rewindTo(to).Page(ctx, s.Store, bucketOf(s.stack), "", 10)
		return err
	}
	if err := page(); !errors.Is(err, ErrNotVersioned) {
		t.Errorf("with versioning suspended: got %v, want %v", err, ErrNotVersioned)
	}
	errOf(t, s.SetVersioning(ctx, "bkt", Enabled))
	errOf(t, s.SetBucketConfig(ctx, "bkt", bucket.ImportDocument, []byte("remote")))
	if err := page(); !errors.Is(err, ErrReadOnly) {
		t.Errorf("during an import: got %v, want %v", err, ErrReadOnly)
	}
}

func TestRewindKeepsOnlyTheACLsThatTheBucketAllows(t *testing.T) {
	public := (&bucket.ACL{Grants: []bucket.Grant{{Group: bucket.AllUsers, Permission: bucket.Read}}}).Encode()
	for _, c := range []struct {
		ownership bucket.Ownership
		block     bool
		owner     string
		acl       []byte
	}{
		{bucket.ObjectWriter, false, "writer", public},
		{bucket.ObjectWriter, true, "writer", nil},
		{bucket.BucketOwnerEnforced, false, "owner", nil},
	} {
		b := Bucket{Owner: "owner"}
		b.Config = b.Config.With(bucket.OwnershipDocument, c.ownership.Encode())
		got := (&Rewind{BlockPublicACLs: c.block}).attributesFor(&b, &metadata.Version{Owner: "writer", ACL: public})
		if got.Owner != c.owner || !bytes.Equal(got.ACL, c.acl) {
			t.Errorf("%+v: got the owner %q and the ACL %q", c, got.Owner, got.ACL)
		}
	}
}
