package masterkeys

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

var (
	firstKey    = config.WrappingKeys{Current: config.Secret(strings.Repeat("a", 32))}
	secondKey   = config.WrappingKeys{Current: config.Secret(strings.Repeat("b", 32))}
	changingKey = config.WrappingKeys{Current: secondKey.Current, Previous: firstKey.Current}
)

// restart gives x new Keys with the given wrapping keys.
func (p *plane) restart(x *process, node byte, keys config.WrappingKeys) *Keys {
	x.Keys = p.again(x, node, "")
	x.c.Wrapping = keys
	return x.Keys
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// stored returns the document and the key files of x as one text.
func (p *plane) stored(t *testing.T, x *process) []byte {
	t.Helper()
	d, _ := p.Document(Collection.Name, name)
	all := bytes.Clone(d.Value)
	for _, dir := range x.dirs {
		raw, err := os.ReadFile(filepath.Join(dir, FileName))
		mustSucceed(t, err)
		all = append(all, raw...)
	}
	return all
}

func (p *plane) wantPlaintext(t *testing.T, x *process, when string, want bool) {
	t.Helper()
	ring, err := x.Ring()
	mustSucceed(t, err)
	fields := bytes.Fields(ring.Encode())
	if got := bytes.Contains(p.stored(t, x), fields[len(fields)-1]); got != want {
		t.Errorf("%s: the newest key is stored in plaintext: %v, want %v", when, got, want)
	}
}

func TestNewStoreWrapsItsKeysAndKeepsThemWrapped(t *testing.T) {
	p := newPlane()
	x := p.process(t, 0, "")
	opened(t, p.restart(x, 0, firstKey))
	p.wantPlaintext(t, x, "a new store", false)
	_, err := x.Rotate(t.Context())
	mustSucceed(t, err)
	p.wantPlaintext(t, x, "after a rotation", false)
	mustSucceed(t, x.Import(t.Context(), crypt.NewKeyring(crypt.NewKey()), true))
	p.wantPlaintext(t, x, "after an import", false)

	ring := opened(t, x.Keys)
	clear(p.documents)
	if !same(ring, opened(t, p.restart(x, 0, firstKey))) {
		t.Error("the keys have changed after the loss of the control plane")
	}
	p.wantPlaintext(t, x, "after the loss of the control plane", false)
}

func TestMissingOrWrongWrappingKeyChangesNothing(t *testing.T) {
	p := newPlane()
	x := p.process(t, 0, "")
	ring := opened(t, p.restart(x, 0, firstKey))
	before := p.stored(t, x)
	for _, keys := range []config.WrappingKeys{{}, secondKey} {
		empty := newPlane()
		_, gatherErr := Gather([]State{p}, x.dirs, "", nil, keys)
		for i, err := range []error{
			gatherErr,
			p.restart(x, 0, keys).Have(),
			p.restart(x, 0, keys).Open(t.Context()),
			empty.restart(x, 0, keys).Open(t.Context()),
		} {
			if !errors.Is(err, ErrWrapped) || !strings.Contains(errs.Public(err), config.WrappingKeyVariable) {
				t.Errorf("call %d returned %v, want an error that names the variable", i, err)
			}
		}
		if !bytes.Equal(before, p.stored(t, x)) || len(empty.documents) > 0 {
			t.Fatal("the stored keys have changed")
		}
	}

	file := filepath.Join(t.TempDir(), "exported")
	mustSucceed(t, os.WriteFile(file, ring.Encode(), 0o600))
	if got, err := Gather([]State{p}, x.dirs, file, nil, secondKey); err != nil || !same(got, ring) {
		t.Errorf("Gather with an exported file: %v", err)
	}
	if !same(ring, opened(t, p.again(x, 0, file))) {
		t.Error("an exported file yields other keys")
	}
}

func TestWrappedFileIsReplacedOnlyIfItHasNoOtherKey(t *testing.T) {
	only := crypt.NewKeyring(crypt.NewKey())
	text := wrap(only, crypt.NewKey())
	path := filepath.Join(t.TempDir(), FileName)
	mustSucceed(t, os.WriteFile(path, []byte(text), 0o600))
	other := crypt.NewKeyring(crypt.NewKey())
	k := New(Config{})
	k.own.Store(other)
	if writeDriveFile(path, string(other.Encode())) == nil || k.removeDriveFile(path) == nil {
		t.Error("the only copy of a wrapped key was replaced or removed")
	}
	mustSucceed(t, writeDriveFile(path, string(only.Encode())))

	for i := range len(text) {
		damaged := []byte(text)
		damaged[i] ^= 1
		if _, err := listKeys(string(damaged)); err == nil {
			t.Errorf("damage at byte %d went undetected", i)
		}
	}
}

func TestExistingStoreIsWrappedOnlyOnRequest(t *testing.T) {
	p := newPlane(1, 2)
	one := p.process(t, 1, "")
	two := p.process(t, 2, "")
	ring := opened(t, one.Keys)
	start := func(first, second config.WrappingKeys) {
		t.Helper()
		opened(t, p.restart(two, 2, second))
		if !same(ring, opened(t, p.restart(one, 1, first))) {
			t.Fatal("the keys have changed")
		}
		one.c.Give = func(_ context.Context, _ disk.ID, keys []byte) error { return two.Take(keys) }
	}
	wantRejection := func(when string, exported *crypt.Keyring) {
		t.Helper()
		before := p.stored(t, one)
		if err := one.Wrap(t.Context(), exported); !errs.Is(err, errs.Precondition) || !bytes.Equal(before, p.stored(t, one)) {
			t.Errorf("%s: Wrap returned %v, want a failed precondition and no change", when, err)
		}
		if len(one.WrappingProblems()) != 1 {
			t.Errorf("%s: the problems are %q, want one", when, one.WrappingProblems())
		}
	}

	start(firstKey, config.WrappingKeys{})
	wantRejection("a node has no key", ring)
	start(firstKey, secondKey)
	wantRejection("a node has another key", ring)
	start(firstKey, firstKey)
	wantRejection("the export is incomplete", crypt.NewKeyring(crypt.NewKey()))
	one.c.Supports = upgrade.At(upgrade.Oldest)
	wantRejection("the upgrade is not finalized", ring)
	start(firstKey, firstKey)
	p.wantPlaintext(t, one, "before the request", true)
	mustSucceed(t, one.Wrap(t.Context(), ring))
	two.Follow(t.Context())
	p.wantPlaintext(t, two, "after the request", false)

	start(changingKey, firstKey)
	wantRejection("a node still has the old key", ring)
	_, err := one.Rotate(t.Context())
	mustSucceed(t, err)
	ring = opened(t, two.Keys) // The rotation has kept the key that all nodes have.
	start(changingKey, changingKey)
	mustSucceed(t, one.Wrap(t.Context(), ring))
	start(secondKey, secondKey)
	if problems := one.WrappingProblems(); len(problems) > 0 {
		t.Errorf("after the change of the key, the problems are %q", problems)
	}

	mustSucceed(t, one.Unwrap(t.Context()))
	start(config.WrappingKeys{}, config.WrappingKeys{})
	p.wantPlaintext(t, two, "after unwrapping", true)
}

func TestRecoveredDocumentStaysWrapped(t *testing.T) {
	p := newPlane()
	x := p.process(t, 0, "")
	ring, err := opened(t, p.restart(x, 0, firstKey)).Add(crypt.NewKey())
	mustSucceed(t, err)
	d, _ := p.Document(Collection.Name, name)
	d.Value = Redact(d.Value)
	p.documents[Collection.Name+"/"+name] = d

	if list, err := Complete(p, ring, secondKey); err != nil || len(list) > 0 {
		t.Errorf("without the wrapping key, Complete returned %d documents and %v; want no change", len(list), err)
	}
	list, err := Complete(p, ring, firstKey)
	mustSucceed(t, err)
	p.documents[Collection.Name+"/"+name] = list[0]
	if !same(ring, opened(t, p.restart(x, 0, firstKey))) {
		t.Error("the recovered document has other keys")
	}
	p.wantPlaintext(t, x, "after the recovery", false)
}

func TestRotationsSlowDownAsTheRingGrows(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		keys    int
		ago     time.Duration
		allowed bool
	}{
		{hourlyFromKeys - 1, 0, true},
		{hourlyFromKeys, time.Minute, false},
		{hourlyFromKeys, time.Hour, true},
		{dailyFromKeys, 23 * time.Hour, false},
		{dailyFromKeys, 24 * time.Hour, true},
		{dailyFromKeys, -1000 * time.Hour, true},
	} {
		if err := checkRotationRate(c.keys, now.Add(-c.ago), now); (err == nil) != c.allowed {
			t.Errorf("%+v: got %v", c, err)
		}
	}

	x := newPlane().process(t, 0, "")
	ring := opened(t, x.Keys)
	for range hourlyFromKeys {
		var err error
		ring, err = ring.Add(crypt.NewKey())
		mustSucceed(t, err)
	}
	mustSucceed(t, x.Import(t.Context(), ring, false))
	_, err := x.Rotate(t.Context())
	mustSucceed(t, err)
	if _, err := x.Rotate(t.Context()); !errs.Is(err, errs.Precondition) {
		t.Errorf("the second rotation returned %v, want a failed precondition", err)
	}
}

func TestDrainedDriveWithAnUnknownKeyIsNotCopied(t *testing.T) {
	x := newPlane().process(t, 0, "")
	opened(t, x.Keys)
	drained := x.dirs[1]
	x.dirs = x.dirs[:1]
	x.Follow(t.Context())
	mustSucceed(t, x.CheckCopied(t.Context(), drained, nil))

	mustSucceed(t, os.Remove(filepath.Join(x.dirs[0], FileName)))
	if x.CheckCopied(t.Context(), drained, nil) == nil {
		t.Error("the check passes although the remaining drive has no key file")
	}
	x.Follow(t.Context())
	mustSucceed(t, x.CheckCopied(t.Context(), drained, nil))
	mustSucceed(t, os.WriteFile(filepath.Join(drained, FileName), crypt.NewKeyring(crypt.NewKey()).Encode(), 0o600))
	if x.CheckCopied(t.Context(), drained, nil) == nil {
		t.Error("the check passes although only the drained drive has a key")
	}
}

func TestDrainedNodeWaitsUntilTheOtherNodesHaveStoredEveryKey(t *testing.T) {
	p := newPlane(1, 2, 3)
	one := p.process(t, 1, "")
	two := p.process(t, 2, "")
	opened(t, one.Keys)
	opened(t, two.Keys)
	_, err := one.Rotate(t.Context())
	mustSucceed(t, err)
	drained := one.dirs[0]
	one.dirs = nil
	one.c.Give = func(_ context.Context, node disk.ID, query []byte) error {
		if node != (disk.ID{2}) {
			return errs.E("test", errs.Unavailable, "offline")
		}
		return two.Take(query)
	}

	if err := one.CheckCopied(t.Context(), drained, []disk.ID{{2}}); !strings.Contains(errs.Public(err), two.dirs[0]) {
		t.Errorf("got %v, want an error that names the outdated drive", err)
	}
	two.Follow(t.Context())
	mustSucceed(t, one.CheckCopied(t.Context(), drained, []disk.ID{{2}}))
	if one.CheckCopied(t.Context(), drained, []disk.ID{{2}, {3}}) == nil {
		t.Error("the check passes although a node does not respond")
	}
}

func TestKeysMoveFromKeyFilesToTheDrivesWithoutPlaintext(t *testing.T) {
	p := newPlane(1, 2)
	file := filepath.Join(t.TempDir(), "keys")
	one := p.process(t, 1, file)
	two := p.process(t, 2, file)
	one.c.Wrapping = firstKey
	one.c.Give = func(_ context.Context, _ disk.ID, keys []byte) error { return two.Take(keys) }
	ring := opened(t, one.Keys)
	opened(t, two.Keys)

	if err := one.Import(t.Context(), ring, true); !strings.Contains(errs.Public(err), "keys wrap") || p.holds(ring) {
		t.Errorf("moving the keys in plaintext returned %v, want a rejection that names the command", err)
	}
	if one.Wrap(t.Context(), ring) == nil {
		t.Error("the keys were wrapped although a node has no wrapping key")
	}
	two.c.Wrapping = firstKey
	if one.Wrap(t.Context(), crypt.NewKeyring(crypt.NewKey())) == nil {
		t.Error("the keys were wrapped without an export")
	}
	mustSucceed(t, one.Wrap(t.Context(), ring))

	for i, x := range []*process{one, two} {
		if !same(ring, opened(t, p.restart(x, byte(i+1), firstKey))) {
			t.Error("the keys have changed")
		}
		p.wantPlaintext(t, x, "after the move", false)
	}
}

func TestNodesOfANewClusterWithDifferentWrappingKeys(t *testing.T) {
	var noKey config.WrappingKeys
	unusable := config.WrappingKeys{Problem: config.WrappingKeyVariable + " is malformed"}
	for name, c := range map[string]struct {
		creator, joiner config.WrappingKeys
		wantError       string
		wantProblem     string
	}{
		"the same key":          {creator: firstKey, joiner: firstKey},
		"a joiner without one":  {creator: firstKey, joiner: noKey, wantError: "is not set"},
		"another key":           {creator: firstKey, joiner: secondKey, wantError: "has another value"},
		"an unusable key":       {creator: firstKey, joiner: unusable, wantError: "is malformed"},
		"the previous key":      {creator: firstKey, joiner: changingKey, wantProblem: "still wrapped"},
		"a creator without one": {creator: noKey, joiner: firstKey, wantProblem: "plaintext"},
		"no usable key":         {creator: noKey, joiner: unusable, wantProblem: "is malformed"},
	} {
		p := newPlane(1, 2)
		creator := p.process(t, 1, "")
		joiner := p.process(t, 2, "")
		ring := opened(t, p.restart(creator, 1, c.creator))
		err := p.restart(joiner, 2, c.joiner).Open(t.Context())
		if (err == nil) != (c.wantError == "") || err != nil && !strings.Contains(errs.Public(err), c.wantError) {
			t.Errorf("%s: the joining node got %v, want %q", name, err, c.wantError)
		}
		problems := strings.Join(joiner.WrappingProblems(), "; ")
		if err == nil && ((problems == "") != (c.wantProblem == "") || !strings.Contains(problems, c.wantProblem)) {
			t.Errorf("%s: the problems are %q, want %q", name, problems, c.wantProblem)
		}

		// The way out is the same for all of them.
		opened(t, p.restart(joiner, 2, firstKey))
		opened(t, p.restart(creator, 1, firstKey))
		creator.c.Give = func(_ context.Context, _ disk.ID, keys []byte) error { return joiner.Take(keys) }
		mustSucceed(t, creator.Wrap(t.Context(), ring))
		joiner.Follow(t.Context())
		p.wantPlaintext(t, joiner, name, false)
	}
}
