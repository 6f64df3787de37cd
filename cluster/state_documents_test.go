package cluster

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// contents returns the revision and value of each document in s, keyed by name.
func contents(s *State) map[string]string {
	out := map[string]string{}
	s.documents.tree.Root().Walk(func(name []byte, v any) bool {
		d := v.(*Document)
		out[string(name)] = fmt.Sprintf("%d %s", d.Revision, d.Value)
		return false
	})
	return out
}

func putDocument(t testing.TB, k *Control, collection, key, value string) Document {
	t.Helper()
	is, _ := k.State().Document(collection, key)
	d, err := k.PutDocument(context.Background(), Document{Collection: collection, Key: key, Revision: is.Revision, Value: []byte(value)})
	if err != nil {
		t.Fatalf("PutDocument(%s, %s): %v", collection, key, err)
	}
	return d
}

func TestDocumentChangeRequiresCurrentRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		k := openTest(t, true, mem(3)...)
		first := putDocument(t, k, "users", "ann", "1")
		if is, ok := k.State().Document("users", "ann"); !ok || is.Revision != first.Revision || string(is.Value) != "1" {
			t.Fatalf("stored %+v, read %+v", first, is)
		}
		for what, d := range map[string]Document{
			"one that exists already": {Collection: "users", Key: "ann", Value: []byte("x")},
			"an older revision":       {Collection: "users", Key: "ann", Revision: first.Revision - 1, Value: []byte("x")},
			"a missing document":      {Collection: "users", Key: "bob", Revision: first.Revision, Value: []byte("x")},
		} {
			if _, err := k.PutDocument(ctx, d); !errs.Is(err, errs.Stale) {
				t.Errorf("put over %s: %v", what, err)
			}
			if err := k.DeleteDocument(ctx, d.Collection, d.Key, d.Revision); !errs.Is(err, errs.Stale) {
				t.Errorf("delete of %s: %v", what, err)
			}
		}
		second := putDocument(t, k, "users", "ann", "")
		if is, ok := k.State().Document("users", "ann"); !ok || is.Revision == first.Revision || is.Value == nil || len(is.Value) != 0 {
			t.Errorf("an empty document is %+v, %v", is, ok)
		}
		if err := k.DeleteDocument(ctx, "users", "ann", second.Revision); err != nil {
			t.Fatal(err)
		}
		if _, ok := k.State().Document("users", "ann"); ok {
			t.Error("a deleted document still exists")
		}
		if again := putDocument(t, k, "users", "ann", "1"); again.Revision == first.Revision {
			t.Error("a recreated document has the revision of its predecessor")
		}
		putDocument(t, k, "users-of-old", "zoe", "")
		putDocument(t, k, "users", "a", "")
		putDocument(t, k, "user", "bob", "")
		var keys []string
		for d := range k.State().Documents("users") {
			keys = append(keys, d.Key)
		}
		if !slices.Equal(keys, []string{"a", "ann"}) {
			t.Errorf("the collection has %q", keys)
		}
		for range k.State().Documents("users") {
			break
		}
	})
}

func TestDocumentsHaveLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(1)...)
		for what, d := range map[string]Document{
			"no collection":              {Key: "k"},
			"a collection in upper case": {Collection: "Users", Key: "k"},
			"a long collection":          {Collection: strings.Repeat("c", maxCollection+1), Key: "k"},
			"no key":                     {Collection: "c"},
			"a long key":                 {Collection: "c", Key: strings.Repeat("k", maxDocumentKey+1)},
			"a zero byte":                {Collection: "c", Key: "a\x00b"},
			"no UTF-8":                   {Collection: "c", Key: "a\xff"},
			"a large value":              {Collection: "c", Key: "k", Value: make([]byte, MaxDocument+1)},
		} {
			if _, err := k.PutDocument(t.Context(), d); !errs.Is(err, errs.Invalid) {
				t.Errorf("%s: %v", what, err)
			}
		}
		putDocument(t, k, strings.Repeat("c", maxCollection), strings.Repeat("ä", maxDocumentKey/2), strings.Repeat("v", MaxDocument))

		// The limit on the total size of documents applies to every caller. At the limit, an
		// existing document can still shrink.
		s := k.State()
		full := *s
		full.documents.bytes = hardCapacity
		if _, result := full.apply(s.Applied+1, &command{op: opPutDocument, collection: "c", document: "k", value: []byte("v")}); !errs.Is(result.(error), errs.Invalid) {
			t.Errorf("a document beyond the total size limit returned %v, want Invalid", result)
		}
		for d := range full.Documents(strings.Repeat("c", maxCollection)) {
			if _, result := full.apply(s.Applied+1, &command{op: opPutDocument, collection: d.Collection, document: d.Key, epoch: d.Revision, value: []byte("v")}); asError(result) != nil {
				t.Errorf("shrinking a document at the limit failed: %v", result)
			}
		}
	})
}

func asError(result any) error {
	err, _ := result.(error)
	return err
}

// Until the cluster is finalized, it must not write anything that builds without document support
// cannot read.
func TestNothingNewIsWrittenBeforeTheClusterIsFinalized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kvs := mem(3)
		k := openTest(t, false, kvs...)
		k.config.Behind = Version
		if err := k.Init(t.Context(), [16]byte{9}, testLayout(t, 3), Account{ID: "a"}, testKey); err != nil {
			t.Fatal(err)
		}
		create(t, k, "bucket")
		before := k.State().Applied
		if _, err := k.PutDocument(t.Context(), Document{Collection: "c", Key: "k"}); !errs.Is(err, errs.Precondition) || !strings.Contains(errs.Public(err), "ostraka admin cluster finalize") {
			t.Errorf("a document before finalize: %v", err)
		}
		if err := k.DeleteDocument(t.Context(), "c", "k", 1); !errs.Is(err, errs.Precondition) {
			t.Errorf("its deletion: %v", err)
		}
		k.Close()
		for _, kv := range kvs {
			if s, err := readCopy(kv); err != nil || !s.AtVersionZero() || s.Applied < before {
				t.Errorf("a copy: %+v, %v", s, err)
			}
			for key, v := range kv.rows {
				if kind := key[1]; !strings.ContainsRune("CDLSNV", rune(kind)) {
					t.Errorf("found the row %q, which older builds do not support", key)
				} else if body, _ := verifyChecksum([]byte(key), v); kind == rowCopy {
					err := eachField(body, func(f field) (bool, error) { return f.num < fieldDocuments || f.num >= 40, nil })
					if err != nil {
						t.Errorf("the copy: %v", err)
					}
				}
			}
		}
		k = openTest(t, false, kvs...)
		if err := k.Finalize(t.Context()); err != nil || k.State().AtVersionZero() {
			t.Fatalf("finalize: %v", err)
		}
		putDocument(t, k, "c", "k", "v")
		if err := k.Finalize(t.Context()); err != nil {
			t.Errorf("again: %v", err)
		}
		// A build without document support must reject the base record of a finalized state, which
		// it reads first, even if the state has no documents.
		for _, s := range []*State{k.State(), {Version: 1, documents: noDocuments(), bucketsByName: emptyState().bucketsByName, results: newRetainedResults()}} {
			err := eachField(s.encodeBase(), func(f field) (bool, error) { return f.num < fieldDocuments || f.num >= 40, nil })
			if !errs.Is(err, errs.Unsupported) {
				t.Errorf("an older build would read a finalized state: %v", err)
			}
		}
	})
}

func TestAStateOfALaterVersionIsNotRead(t *testing.T) {
	s := emptyState()
	s.Version = Version + 1
	if _, err := decodeState(s.encode()); !errs.Is(err, errs.Unsupported) {
		t.Errorf("a state: %v", err)
	}
	if _, err := decodeCommand((&command{op: opFinalize, version: Version + 1}).encode()); !errs.Is(err, errs.Unsupported) {
		t.Errorf("a command: %v", err)
	}
}

// counted is a memKV that counts the bytes written to it.
type counted struct {
	*memKV
	bytes int
}

func (c *counted) Apply(b *metadata.Batch, sync bool) error {
	c.mu.Lock()
	for _, o := range b.Ops {
		c.bytes += len(o.Key) + len(o.Value)
	}
	c.mu.Unlock()
	return c.memKV.Apply(b, sync)
}

// The number of bytes written for one document change must not depend on the number of documents.
func TestAChangeCostsTheSameAmongManyDocuments(t *testing.T) {
	const changes = 2 * defaultSnapshotAfter
	cost := func(n int) (written int) {
		synctest.Test(t, func(t *testing.T) {
			kv := &counted{memKV: newMemKV()}
			k := openOn(t, kv)
			defer k.Close()
			for i := range n {
				putDocument(t, k, "users", fmt.Sprint(i), strings.Repeat("p", 1000))
			}
			time.Sleep(5 * time.Minute) // Wait for a Raft snapshot.
			kv.mu.Lock()
			before := kv.bytes
			kv.mu.Unlock()
			for i := range changes {
				putDocument(t, k, "users", fmt.Sprint(i%10), strings.Repeat("q", 1000))
			}
			time.Sleep(5 * time.Minute)
			kv.mu.Lock()
			written = kv.bytes - before
			kv.mu.Unlock()
		})
		return written
	}
	few, many := cost(10), cost(3000)
	if many > few+few/4 {
		t.Errorf("%d changes write %d bytes among 10 documents, and %d among 3000", changes, few, many)
	}
}

// Documents must survive a random sequence of changes, compactions, snapshots, crashes and
// restarts, both in the state copies on the drives and in the voters' Raft storage.
func TestDocumentsSurviveStartsFromCopiesAndFromSnapshots(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	kvs := mem(3)
	want := map[string]string{}
	rounds := 6
	if testing.Short() {
		rounds = 3
	}
	for round := range rounds {
		synctest.Test(t, func(t *testing.T) {
			k := openTest(t, round == 0, kvs...)
			defer k.Close()
			if !maps.Equal(contents(k.State()), want) {
				t.Fatalf("round %d starts with %d documents, want the previous %d", round, len(contents(k.State())), len(want))
			}
			for range rnd.IntN(700) {
				key := fmt.Sprint(rnd.IntN(200))
				if is, ok := k.State().Document("c", key); ok && rnd.IntN(3) == 0 {
					if err := k.DeleteDocument(t.Context(), "c", key, is.Revision); err != nil {
						t.Fatal(err)
					}
				} else {
					putDocument(t, k, "c", key, fmt.Sprint(rnd.Uint64()))
				}
			}
			if rnd.IntN(2) == 0 {
				time.Sleep(5 * time.Minute) // Wait for a Raft snapshot.
			}
			want = contents(k.State())
			for num := uint16(1); num <= 3; num++ {
				k.mu.Lock()
				v := k.voters[num]
				k.mu.Unlock()
				if rnd.IntN(2) == 0 {
					_ = v.raft.Snapshot().Error() // This fails if there are no new entries.
				}
			}
			k.awaitCopies(k.State().Applied)
		})
		for i, kv := range kvs {
			kvs[i] = kv.crash()
			if s, err := readCopy(kvs[i]); err != nil || !maps.Equal(contents(s), want) {
				t.Fatalf("the copy on drive %d: %v", i+1, err)
			}
			store, err := openStorage(kvs[i], func(error, <-chan error) {})
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range store.snapshots {
				at, body, err := store.Open(m.ID)
				if err != nil {
					t.Fatal(err)
				}
				var b bytes.Buffer
				if n, err := b.ReadFrom(body); err != nil || n != at.Size {
					t.Fatalf("%d bytes of %d, %v", n, at.Size, err)
				}
				if s, err := decodeState(b.Bytes()); err != nil || s.Applied > m.Index {
					t.Fatalf("the snapshot at %d: %v", m.Index, err)
				}
			}
		}
		if round%2 == 1 { // Delete the state copies, so that only the voters have the documents.
			for _, kv := range kvs {
				for _, rows := range []map[string][]byte{kv.rows, kv.synced} {
					maps.DeleteFunc(rows, func(k string, _ []byte) bool { return strings.ContainsRune("CDO", rune(k[1])) })
				}
			}
			synctest.Test(t, func(t *testing.T) {
				k := openTest(t, false, kvs...)
				defer k.Close()
				time.Sleep(time.Minute)
				if !maps.Equal(contents(k.State()), want) {
					t.Fatalf("round %d: the voters have %d documents, not %d", round, len(contents(k.State())), len(want))
				}
			})
		}
	}
}

// A joining process must receive all documents even if they do not fit into one message.
func TestANewProcessLearnsManyDocuments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "a", "b", "c")
		defer func() { stopAll(list) }()
		for i := range 35 {
			putDocument(t, list[0].Control, "c", fmt.Sprint(i), strings.Repeat(fmt.Sprint(i%10), 1000))
		}
		putDocument(t, list[0].Control, "d", "last", "")
		want := contents(list[0].State())
		if raw := list[1].fetchState(t.Context(), list[0].self()); len(raw) < 35_000 {
			t.Errorf("%d bytes of state", len(raw))
		} else if s, err := decodeState(raw); err != nil || !maps.Equal(contents(s), want) {
			t.Errorf("the state of another process: %v", err)
		}
		gateway := join(t, f, 9, "", 0)
		list = append(list, gateway)
		settled(t)
		if !maps.Equal(contents(gateway.State()), want) {
			t.Errorf("a new process has %d documents, want %d", len(contents(gateway.State())), len(want))
		}
	})
}
