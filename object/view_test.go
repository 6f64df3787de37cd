package object

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
)

// viewStack is an undoStack whose bucket has had a strict window of seven days since the start.
type viewStack struct{ undoStack }

func newViewStack(t *testing.T) viewStack {
	s := viewStack{newUndoStack(t)}
	s.at(-time.Second) // The history is complete from the next second.
	s.request(bucket.UndoRequest{Days: 7, Strict: new(true)})
	s.at(0)
	return s
}

func (s viewStack) store(key, content string, o PutOptions) Info {
	info, err := s.put("bkt", key, []byte(content), o)
	errOf(s.t, err)
	return info
}

func (s viewStack) handle() Bucket {
	b, err := s.HeadBucket(s.t.Context(), "bkt")
	errOf(s.t, err)
	return b
}

// listPages returns the keys with their version IDs, and the folders. It requires that the marker of each
// truncated page is its last entry.
func (s viewStack) listPages(o ListOptions) (names []string) {
	for range 1000 {
		page, err := s.List(s.t.Context(), "bkt", o)
		errOf(s.t, err)
		entries := slices.Clone(page.Prefixes)
		for _, info := range page.Objects {
			entries = append(entries, info.Key)
			names = append(names, info.Key+" "+info.VersionID)
		}
		names = append(names, page.Prefixes...)
		if !page.Truncated {
			slices.Sort(names)
			return names
		}

		if len(entries) == 0 || len(entries) > o.Limit || page.Next != slices.Max(entries) {
			s.t.Fatalf("%+v: the page has the entries %q and the marker %q", o, entries, page.Next)
		}
		o.After = page.Next
	}
	s.t.Fatalf("%+v: the listing does not end", o)
	return nil
}

// pastObject is an object in the recorded past.
type pastObject struct{ versionID, content string }

// wantedListing returns the result that listPages must have for a recorded state.
func wantedListing(state map[string]pastObject, o ListOptions) (names []string) {
	for key, object := range state {
		rest, ok := strings.CutPrefix(key, o.Prefix)
		folder, _, nested := strings.Cut(rest, "/")
		switch {
		case !ok:
		case nested && o.Delimiter != "":
			names = append(names, o.Prefix+folder+"/")
		default:
			names = append(names, key+" "+object.versionID)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func TestViewEqualsTheRecordedPast(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	s := newViewStack(t)
	keys := []string{"a", "a/", "a/x", "a/y/1", "a/y/2", "a/z", "b", "c/1", "c/2", "d", "e/1", "f"}

	const rounds = 12
	var past []map[string]pastObject // The state at the start of each hour.
	state := map[string]pastObject{}
	for hour := range time.Duration(rounds) {
		past = append(past, maps.Clone(state))
		s.at(hour * time.Hour) // A change at the view's exact time is not in the view.
		for i := range 6 {
			key := keys[random.IntN(len(keys))]
			content := strings.Repeat(fmt.Sprint(hour, i), 1+random.IntN(2)*3000)
			switch random.IntN(5) {
			case 0, 1:
				errOf(t, errorOf(s.Delete(t.Context(), "bkt", key, DeleteOptions{})))
				delete(state, key)
			case 2: // A replica claims to be old, and may or may not become current.
				origin := s.replica(time.Duration(random.Int64N(int64(hour*time.Hour + time.Second))))
				origin.VersionID = fmt.Sprintf("replica%d.%d", int(hour), i)
				if info := s.store(key, content, PutOptions{Origin: origin}); info.IsLatest {
					state[key] = pastObject{info.VersionID, content}
				}
			default:
				state[key] = pastObject{s.store(key, content, PutOptions{}).VersionID, content}
			}
		}
	}
	s.at(rounds * time.Hour)

	for hour, want := range past {
		at := s.start.Add(time.Duration(hour) * time.Hour)
		for _, key := range keys {
			info, content, err := s.get("bkt", key, GetOptions{At: at})
			if err != nil && !errors.Is(err, ErrNoSuchKey) || (pastObject{info.VersionID, string(content)}) != want[key] {
				t.Errorf("hour %d: %s has the version %q and the error %v, want %q", hour, key, info.VersionID, err, want[key].versionID)
			}
		}
		for _, o := range []ListOptions{{}, {Delimiter: "/"}, {Prefix: "a/", Delimiter: "/"}} {
			o.At = at
			o.Limit = 1 + random.IntN(5)
			if got := s.listPages(o); !slices.Equal(got, wantedListing(want, o)) {
				t.Errorf("hour %d, %+v:\ngot  %q\nwant %q", hour, o, got, wantedListing(want, o))
			}
		}
	}
}

func TestViewSearchesLongHistoriesAndLargeFolders(t *testing.T) {
	s := newViewStack(t)
	old := s.store("z/old", "old", PutOptions{})
	s.at(time.Hour)
	for i := range firstFolderScan + 4 {
		for _, key := range []string{fmt.Sprint("key", i), fmt.Sprint("new/", i), fmt.Sprint("z/", i), "z/old"} {
			s.store(key, "new", PutOptions{})
		}
	}
	at := s.start.Add(time.Minute)
	if got := s.listPages(ListOptions{At: at, Delimiter: "/", Limit: 2}); !slices.Equal(got, []string{"z/"}) {
		t.Errorf("got %q, want only z/", got)
	}
	if info, content, err := s.get("bkt", "z/old", GetOptions{At: at}); info.VersionID != old.VersionID || string(content) != "old" {
		t.Errorf("got %q and the error %v, want the oldest version", content, err)
	}
}

func TestViewSearchesMostlyDeletedFoldersUntilTheRequestEnds(t *testing.T) {
	s := newViewStack(t)
	var deletions []DeleteRequest
	for i := range 4 * (firstFolderScan + 4) {
		deletions = append(deletions, DeleteRequest{Key: fmt.Sprintf("%c/%02d", 'a'+i%4, i)})
	}
	errOf(t, errorOf(s.DeleteMany(t.Context(), "bkt", deletions)))
	state := map[string]pastObject{}
	for _, key := range []string{"b/kept", "c/kept"} {
		state[key] = pastObject{versionID: s.store(key, "old", PutOptions{}).VersionID}
	}
	s.at(time.Hour)
	s.store("b/kept", "new", PutOptions{})
	at := s.start.Add(time.Minute)

	for _, o := range []ListOptions{{}, {Delimiter: "/"}, {Prefix: "b/", Delimiter: "/"}} {
		o.At = at
		for _, o.Limit = range []int{1, 2, 3, MaxListKeys} {
			if got, want := s.listPages(o), wantedListing(state, o); !slices.Equal(got, want) {
				t.Errorf("%+v: got %q, want %q", o, got, want)
			}
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	gateway := s.watched(func(string) { cancel() })
	if page, err := gateway.List(ctx, s.handle(), ListOptions{At: at, Delimiter: "/", Limit: 1}); !errs.Is(err, errs.Canceled) {
		t.Errorf("a canceled search returned %+v and the error %v", page, err)
	}
}

func TestViewIsRefusedOutsideItsRange(t *testing.T) {
	s := newViewStack(t)
	s.store("k", "x", PutOptions{})
	check := func(at time.Duration, wantMessage string) {
		t.Helper()
		when := s.start.Add(at)
		_, _, _, partsErr := s.PartsAt(t.Context(), s.handle(), "k", when, 0, 1)
		for _, err := range []error{
			partsErr,
			errorOf(s.Head(t.Context(), "bkt", "k", GetOptions{At: when})),
			errorOf(s.List(t.Context(), "bkt", ListOptions{At: when, Limit: 10})),
			errorOf(s.Copy(t.Context(), "bkt", "k", "bkt", "copy", CopyOptions{SourceAt: when})),
		} {
			refused := errors.Is(err, ErrViewUnavailable) && strings.Contains(errs.Public(err), wantMessage)
			if wantMessage == "" && err != nil || wantMessage != "" && !refused {
				t.Errorf("view at %v: got %v, want the message %q", at, err, wantMessage)
			}
		}
	}
	date := func(d time.Duration) string { return s.start.Add(d).UTC().Format(time.RFC3339) }

	check(0, "becomes available at "+date(ViewDelay))
	s.at(time.Hour)
	valid := "between " + date(0) + " and " + date(time.Hour-ViewDelay)
	check(-time.Second, valid)
	check(time.Hour-ViewDelay, "")
	check(time.Hour-ViewDelay+time.Second, valid)

	s.at(10 * fullDay)
	check(3*fullDay, "")
	check(3*fullDay-time.Second, "between "+date(3*fullDay))
	s.request(bucket.UndoRequest{Days: 30})
	check(3*fullDay, "between "+date(3*fullDay+time.Second))

	s.request(bucket.UndoRequest{Days: 2, Immediately: true})
	s.clocksAt(10*fullDay, 9*fullDay) // Versions may have been released before the wall clock was set back.
	check(8*fullDay-time.Second, "between "+date(8*fullDay))

	s.setClock(10*fullDay, wallclock.Status{Lead: -2 * time.Hour})
	if err := s.CheckView(t.Context(), s.handle(), s.start.Add(9*fullDay)); !errors.Is(err, ErrWrongClock) {
		t.Errorf("with a slow clock: got %v, want %v", err, ErrWrongClock)
	}
	s.at(10 * fullDay)
	s.request(bucket.UndoRequest{Days: 2, Strict: new(false), Immediately: true})
	check(9*fullDay, "no strict undo window")
}

// watchedReplicas calls a function before each read of a record or its versions, each scan and each
// Prepare.
type watchedReplicas struct {
	replicas
	before func(call string)
}

func (r watchedReplicas) Replica(num uint16) (metadata.Replica, bool) {
	d, ok := r.Shards(num)
	return watchedDrive{d, r.before}, ok
}

type watchedDrive struct {
	node.Drive
	before func(call string)
}

func (d watchedDrive) Read(ctx context.Context, m *metadata.ReadRequest) (*metadata.ReadReply, error) {
	if len(m.Query.Seqs) > 0 {
		d.before("read version")
	} else {
		d.before("read")
	}
	return d.Drive.Read(ctx, m)
}

func (d watchedDrive) Prepare(ctx context.Context, m *metadata.PrepareRequest) (*metadata.PrepareReply, error) {
	d.before("prepare")
	return d.Drive.Prepare(ctx, m)
}

func (d watchedDrive) Versions(ctx context.Context, m *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	d.before("versions")
	return d.Drive.Versions(ctx, m)
}

func (d watchedDrive) Scan(ctx context.Context, m *metadata.ScanRequest) (*metadata.ScanReply, error) {
	d.before("scan")
	return d.Drive.Scan(ctx, m)
}

// watched returns a second gateway with the same clocks, which calls before as watchedReplicas does.
func (s viewStack) watched(before func(call string)) *Store {
	meta := metadata.NewClient(metadata.ClientConfig{Replicas: watchedReplicas{replicas{s: s.stack}, before}})
	c := s.c
	c.Meta = meta
	gateway := New(c)
	s.t.Cleanup(func() { errOf(s.t, errors.Join(gateway.Close(context.Background()), meta.Close(context.Background()))) })
	return gateway
}

func TestViewFailsIfTheWindowPassesDuringTheRequest(t *testing.T) {
	s := newViewStack(t)
	s.store("same", "old", PutOptions{})
	s.store("changed", "old", PutOptions{})
	s.at(time.Hour)
	s.store("changed", "new", PutOptions{})
	at := s.start.Add(time.Minute)

	for call, key := range map[string]string{"read": "same", "versions": "changed", "read version": "changed", "scan": ""} {
		s.setClock(time.Hour, wallclock.Status{})
		gateway := s.watched(func(now string) {
			if now == call {
				s.setClock(8*fullDay, wallclock.Status{})
			}
		})
		var err error
		if key == "" {
			_, err = gateway.List(t.Context(), s.handle(), ListOptions{At: at, Limit: 10})
		} else {
			_, err = gateway.Head(t.Context(), s.handle(), key, GetOptions{At: at})
		}
		if !errors.Is(err, ErrViewUnavailable) {
			t.Errorf("the window passed during %q: got %v, want %v", call, err, ErrViewUnavailable)
		}
	}
}

func TestViewOmitsAWriteThatWaitedForItsRound(t *testing.T) {
	ctx := t.Context()
	put := func(s viewStack, gateway *Store, origin *Origin) error {
		return errorOf(gateway.Put(ctx, s.handle(), "k", strings.NewReader("new"), PutOptions{Size: 3, Origin: origin}))
	}
	complete := func(s viewStack, gateway *Store, origin *Origin) error {
		id, parts := s.openUpload(t, "bkt")
		return errorOf(gateway.CompleteUpload(ctx, s.handle(), "k", id, parts, CompleteOptions{Origin: origin}))
	}
	for name, write := range map[string]func(s viewStack, gateway *Store, imported *Origin) error{
		"PUT":             func(s viewStack, gateway *Store, _ *Origin) error { return put(s, gateway, nil) },
		"replica":         func(s viewStack, gateway *Store, _ *Origin) error { return put(s, gateway, s.replica(time.Minute)) },
		"import":          put,
		"upload":          func(s viewStack, gateway *Store, _ *Origin) error { return complete(s, gateway, nil) },
		"imported upload": complete,
		"delete": func(s viewStack, gateway *Store, _ *Origin) error {
			return errorOf(gateway.Delete(ctx, s.handle(), "k", DeleteOptions{}))
		},
	} {
		s := newViewStack(t)
		old := s.store("k", "old", PutOptions{}).VersionID
		s.at(time.Minute)
		stall := sync.OnceFunc(func() { s.setClock(time.Hour, wallclock.Status{}) })
		gateway := s.watched(func(call string) {
			if call == "prepare" {
				stall()
			}
		})
		errOf(t, write(s, gateway, &Origin{VersionID: "imported", Older: old, ModTime: s.start}))
		s.setClock(2*time.Hour, wallclock.Status{})

		for at, wantOld := range map[time.Duration]bool{time.Hour: true, time.Hour + time.Second: false} {
			info, _, err := s.get("bkt", "k", GetOptions{At: s.start.Add(at)})
			if err != nil && !errors.Is(err, ErrNoSuchKey) || (info.VersionID == old) != wantOld {
				t.Errorf("%s, view at %v: got the version %q and the error %v; the old version is %q", name, at, info.VersionID, err, old)
			}
		}
	}
}

func TestViewReadsNoVersionsOfUnchangedKeys(t *testing.T) {
	s := newViewStack(t)
	for _, key := range []string{"k", "k", "folder/k", "deleted"} {
		s.store(key, "old", PutOptions{})
	}
	errOf(t, errorOf(s.Delete(t.Context(), "bkt", "deleted", DeleteOptions{})))
	s.at(time.Hour)
	s.store("created", "new", PutOptions{})

	var extra atomic.Int32
	gateway := s.watched(func(call string) {
		if call == "versions" || call == "read version" {
			extra.Add(1)
		}
	})
	at := s.start.Add(time.Minute)
	errOf(t, errorOf(gateway.Head(t.Context(), s.handle(), "k", GetOptions{At: at})))
	page, err := gateway.List(t.Context(), s.handle(), ListOptions{At: at, Delimiter: "/", Limit: 10})
	if err != nil || len(page.Objects) != 1 || len(page.Prefixes) != 1 || extra.Load() != 0 {
		t.Errorf("got %+v and the error %v after %d extra reads, want k and folder/ after none", page, err, extra.Load())
	}
}
