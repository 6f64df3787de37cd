package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// configuredWith returns the configuration of a bucket as a string of name=value pairs.
func configuredWith(t testing.TB, s *State, name string) string {
	t.Helper()
	b, ok := s.Bucket(name)
	if !ok {
		t.Fatalf("there is no bucket %s", name)
	}
	if same, _ := s.BucketByID(b.ID); same.Config != b.Config {
		t.Errorf("%s has two configurations, by name and by id", name)
	}
	out := ""
	for _, k := range sortedKeys(b.Config.Documents()) {
		out += fmt.Sprintf("%s=%s ", k, b.Config.Document(k))
	}
	return out
}

// In a finalized cluster, bucket configurations are stored as documents, which are deleted together
// with the bucket.
func TestConfigurationsAreDocumentsOfTheirBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kvs := mem(3)
		k := openTest(t, true, kvs...)
		ctx := t.Context()
		made := map[string]bucket.Bucket{}
		for _, name := range []string{"aaa", "bbb"} {
			b, err := k.CreateBucket(ctx, bucket.Bucket{Name: name, Owner: "a", Config: bucket.Parse(map[string][]byte{placement.NoReduced: []byte("1")})})
			if err != nil {
				t.Fatal(err)
			}
			made[name] = b
		}
		set := func(name, document string, value []byte) {
			t.Helper()
			if err := k.SetBucketConfig(ctx, made[name].ID, document, value); err != nil {
				t.Fatalf("%s of %s: %v", document, name, err)
			}
		}
		set("aaa", "cors", []byte("c1"))
		set("aaa", "cors", []byte("c2"))
		set("aaa", "policy", []byte{})
		set("aaa", "lifecycle", []byte("l"))
		set("aaa", "lifecycle", nil)
		set("aaa", "lifecycle", nil)
		set("bbb", "cors", []byte("b"))
		// This setting is stored in the bucket record, where older builds read it.
		set("bbb", placement.NoReduced, nil)
		check := func(what string, s *State) {
			t.Helper()
			if got, want := configuredWith(t, s, "aaa"), "cors=c2 "+placement.NoReduced+"=1 policy= "; got != want {
				t.Errorf("%s: aaa has %q, want %q", what, got, want)
			}
			if got := configuredWith(t, s, "bbb"); got != "cors=b " {
				t.Errorf("%s: bbb has %q", what, got)
			}
			if n := len(contents(s)); n != 3 {
				t.Errorf("%s: %d documents, want 3: %v", what, n, contents(s))
			}
		}
		check("here", k.State())
		again, err := decodeState(k.State().encode())
		if err != nil {
			t.Fatal(err)
		}
		check("as it travels", again)
		if !bytes.Equal(again.encode(), k.State().encode()) {
			t.Error("a decoded state encodes differently")
		}
		k.Close()
		k = openTest(t, false, kvs...)
		check("after a start", k.State())

		epoch, err := k.BeginDeleteBucket(ctx, made["aaa"].ID)
		if err != nil {
			t.Fatal(err)
		}
		if err := k.FinishDeleteBucket(ctx, made["aaa"].ID, epoch); err != nil {
			t.Fatal(err)
		}
		if got := contents(k.State()); len(got) != 1 {
			t.Errorf("the bucket is deleted, but these documents remain: %v", got)
		}
		if err := k.SetBucketConfig(ctx, made["aaa"].ID, "cors", []byte("x")); !errs.Is(err, errs.NotFound) {
			t.Errorf("configuring a deleted bucket: %v", err)
		}
		if _, err := k.PutDocument(ctx, Document{Collection: bucketCollection, Key: configurationKey(made["aaa"].ID, "cors")}); !errs.Is(err, errs.NotFound) {
			t.Errorf("a document of a deleted bucket: %v", err)
		}
		if _, err := k.CreateBucket(ctx, bucket.Bucket{Name: "aaa", Owner: "b"}); err != nil {
			t.Fatal(err)
		}
		if got := configuredWith(t, k.State(), "aaa"); got != "" {
			t.Errorf("the recreated bucket has %q", got)
		}
		k.Close()
	})
}

// Before the cluster is finalized, bucket configurations are written in the format that older
// builds read. They must remain in effect after finalization.
func TestConfigurationsFromBeforeTheClusterWasFinalized(t *testing.T) {
	old := func(s *State, c ...*command) *State {
		t.Helper()
		for _, c := range c {
			var result any
			if s, result = s.apply(s.Applied+1, c); result != nil {
				if err, failed := result.(error); failed {
					t.Fatalf("change %d: %v", c.op, err)
				}
			}
		}
		return s
	}
	s := old(emptyState(), &command{op: opInit, layout: testLayout(t, 4)}, &command{op: opCreateBucket, bucket: bucket.Bucket{Name: "aaa"}},
		&command{op: opSetConfig, id: 1, document: "cors", value: []byte("old")})
	before := s.encode()
	s = old(s, &command{op: opFinalize, version: 1}, &command{op: opPutDocument, collection: bucketCollection, document: configurationKey(1, "policy"), value: []byte("new")})
	if got := configuredWith(t, s, "aaa"); got != "cors=old policy=new " {
		t.Errorf("the bucket has %q", got)
	}
	// A configuration is stored either in the bucket record or as a document, never both. A command
	// from a process with an outdated state that picks the wrong location is rejected.
	for what, c := range map[string]*command{
		"a document of what stands in the bucket": {op: opPutDocument, collection: bucketCollection, document: configurationKey(1, "cors"), value: []byte("x")},
		"a field of what is a document":           {op: opSetConfig, id: 1, document: "policy", value: []byte("x")},
	} {
		if _, result := s.apply(s.Applied+1, c); !errs.Is(result.(error), errs.Stale) {
			t.Errorf("%s: %v", what, result)
		}
	}
	for _, key := range []string{"1/cors", "cors", configurationKey(1, ""), "000000000000000A/cors"} {
		if _, result := s.apply(s.Applied+1, &command{op: opPutDocument, collection: bucketCollection, document: key, value: []byte("x")}); !errs.Is(result.(error), errs.Invalid) {
			t.Errorf("the key %q: %v", key, result)
		}
	}
	if s, err := decodeState(before); err != nil || configuredWith(t, s, "aaa") != "cors=old " {
		t.Errorf("decoding a state of an earlier release: %v", err)
	}
}

// When two callers change a configuration concurrently, the second caller's function runs again on
// the result of the first.
func TestConcurrentConfigurationChangesAreBothKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(3)...)
		ctx := t.Context()
		b, err := k.CreateBucket(ctx, bucket.Bucket{Name: "aaa", Owner: "a"})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"xy", "xyxy"} {
			// The first round creates the document; the second updates it.
			tries := 0
			err := k.ChangeBucketConfig(ctx, b.ID, "cors", func(is *bucket.Config) ([]byte, error) {
				had := string(is.Document("cors"))
				if tries++; tries == 1 {
					if err := k.SetBucketConfig(ctx, b.ID, "cors", []byte(had+"x")); err != nil {
						return nil, err
					}
				}
				return []byte(had + "y"), nil
			})
			is, _ := k.State().BucketByID(b.ID)
			if got := string(is.Config.Document("cors")); err != nil || got != want {
				t.Errorf("%q after %d tries, want %q: %v", got, tries, want, err)
			}
		}
		refused := errs.E("test", errs.Invalid, "no")
		if err := k.ChangeBucketConfig(ctx, b.ID, "cors", func(*bucket.Config) ([]byte, error) { return nil, refused }); !errors.Is(err, refused) {
			t.Errorf("an abandoned change: %v", err)
		}
	})
}

// A restore stores configurations inline. A change that was computed from an outdated value must not
// undo a newer one, such as the deletion of a public policy.
func TestAnOutdatedChangeOfAnInlineConfigurationIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(3)...)
		ctx := t.Context()
		for name, concurrent := range map[string][]byte{"replaced": []byte("new"), "deleted": nil} {
			b, err := k.CreateBucket(ctx, bucket.Bucket{Name: name, Owner: "a", Config: bucket.Parse(map[string][]byte{"cors": []byte("old")})})
			if err != nil {
				t.Fatal(err)
			}
			tries := 0
			err = k.ChangeBucketConfig(ctx, b.ID, "cors", func(current *bucket.Config) ([]byte, error) {
				if tries++; tries == 1 { // Earlier releases send this command without a revision.
					if _, err := k.submit(ctx, &command{op: opSetConfig, id: b.ID, document: "cors", value: concurrent}); err != nil {
						return nil, err
					}
				}
				return []byte(string(current.Document("cors")) + "+"), nil
			})
			if got, want := configuredWith(t, k.State(), name), "cors="+string(concurrent)+"+ "; err != nil || got != want {
				t.Errorf("%s: got %q and %v, want %q", name, got, err, want)
			}
		}
	})
}
