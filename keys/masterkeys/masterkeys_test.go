package masterkeys

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// plane is a fake control plane with one collection. All processes see its current state.
type plane struct {
	documents map[string]cluster.Document
	last      uint64
	nodes     []cluster.Node
	alone     bool   // true if there is no leader
	before    func() // if set, simulates a concurrent change by another process
}

func newPlane(nodes ...byte) *plane {
	p := &plane{documents: map[string]cluster.Document{}}
	for _, n := range nodes {
		p.nodes = append(p.nodes, cluster.Node{ID: disk.ID{n}, Roles: cluster.RoleStorage})
	}
	return p
}

func (p *plane) Document(collection, key string) (cluster.Document, bool) {
	d, ok := p.documents[collection+"/"+key]
	return d, ok
}
func (p *plane) Nodes() []cluster.Node         { return p.nodes }
func (p *plane) HasLeader() bool               { return !p.alone }
func (p *plane) Refresh(context.Context) error { return nil }

func (p *plane) PutDocument(_ context.Context, d cluster.Document) (cluster.Document, error) {
	if f := p.before; f != nil {
		p.before = nil
		f()
	}
	if p.documents[d.Collection+"/"+d.Key].Revision != d.Revision {
		return d, errs.E("test", errs.Stale, "changed meanwhile")
	}
	p.last++
	d.Revision = p.last
	p.documents[d.Collection+"/"+d.Key] = d
	return d, nil
}

// holds reports whether the control plane contains a key in plaintext.
func (p *plane) holds(r *crypt.Keyring) bool {
	line := bytes.Fields(r.Encode())
	for _, d := range p.documents {
		if bytes.Contains(d.Value, line[len(line)-1]) {
			return true
		}
	}
	return false
}

// process is a simulated server process, with its Keys and two drive directories.
type process struct {
	*Keys
	dirs []string
	log  *bytes.Buffer
}

func (p *plane) process(t *testing.T, node byte, file string) *process {
	x := &process{dirs: []string{t.TempDir(), t.TempDir()}, log: new(bytes.Buffer)}
	x.Keys = p.again(x, node, file)
	return x
}

// again returns new Keys for process x, as if it had restarted.
func (p *plane) again(x *process, node byte, file string) *Keys {
	var id disk.ID
	if len(p.nodes) > 0 {
		id = disk.ID{node}
	}
	return New(Config{State: func() State { return p }, Control: p, Node: id, File: file, Dirs: func() []string { return x.dirs }, Logger: slog.New(slog.NewTextHandler(x.log, nil))})
}

func opened(t *testing.T, k *Keys) *crypt.Keyring {
	t.Helper()
	if err := k.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	ring, err := k.Ring()
	if err != nil {
		t.Fatal(err)
	}
	return ring
}

func same(a, b *crypt.Keyring) bool { return bytes.Equal(a.Encode(), b.Encode()) }

func TestKeysAreStoredOnEveryDriveByDefault(t *testing.T) {
	p := newPlane(1, 2)
	one := p.process(t, 1, "")
	ring := opened(t, one.Keys)
	two := p.process(t, 2, "")
	if !same(ring, opened(t, two.Keys)) {
		t.Error("a joining node has different keys")
	}
	for what, damage := range map[string]func(path string) error{
		"nothing":                          func(string) error { return nil },
		"no file":                          os.Remove,
		"an empty file":                    func(path string) error { return os.Truncate(path, 0) },
		"half a file":                      func(path string) error { return os.Truncate(path, 40) },
		"a file that other users can read": func(path string) error { return os.Chmod(path, 0o644) },
	} {
		path := filepath.Join(one.dirs[1], FileName)
		if err := damage(path); err != nil {
			t.Fatal(err)
		}
		if !same(ring, opened(t, p.again(one, 1, ""))) {
			t.Errorf("%s: the keys have changed", what)
		}
		raw, err := os.ReadFile(path)
		st, failed := os.Stat(path)
		if err := errors.Join(err, failed); err != nil || !bytes.Equal(raw, ring.Encode()) || st.Mode().Perm() != 0o600 {
			t.Errorf("%s: the drive's key file has %d bytes and the mode %v, %v; want the ring with mode 0600",
				what, len(raw), st.Mode(), err)
		}
	}
}

func TestReturningDriveGetsTheKeyFile(t *testing.T) {
	p := newPlane()
	x := p.process(t, 0, "")
	away := x.dirs[1]
	x.dirs = x.dirs[:1]
	ring := opened(t, x.Keys)
	x.dirs = append(slices.Clone(x.dirs), away)
	x.Follow(t.Context())
	if got, err := load(filepath.Join(away, FileName)); err != nil || got == nil || !same(got, ring) {
		t.Errorf("the returned drive has keys: %v, %v; want the current ring; log:\n%s", got != nil, err, x.log)
	}
}

// A drive has a key that the control plane lacks, as can happen after the control plane is restored
// from a backup. Opening the keys must keep that key.
func TestKeysThatOnlyADriveHasAreKept(t *testing.T) {
	p := newPlane()
	x := p.process(t, 0, "")
	ring, newer := opened(t, x.Keys), crypt.NewKeyring(crypt.NewKey())
	if err := os.WriteFile(filepath.Join(x.dirs[1], FileName), newer.Encode(), 0o600); err != nil {
		t.Fatal(err)
	}
	got := opened(t, p.again(x, 0, ""))
	if got.InUse() != ring.InUse() || !slices.Equal(got.IDs(), append(ring.IDs(), newer.InUse())) {
		t.Errorf("the ring has %v and uses %v, want the added key and the old one active", got.IDs(), got.InUse())
	}
	for _, dir := range x.dirs {
		if raw, err := os.ReadFile(filepath.Join(dir, FileName)); err != nil || !bytes.Equal(raw, got.Encode()) {
			t.Errorf("a drive's key file has %d bytes, %v; want the current ring", len(raw), err)
		}
	}
}

func TestOnlyOneOfTwoConcurrentNodesGeneratesKeys(t *testing.T) {
	for _, file := range []bool{false, true} {
		p := newPlane(1, 2)
		name := func() string {
			if !file {
				return ""
			}
			return filepath.Join(t.TempDir(), "keys")
		}
		one, two := p.process(t, 1, name()), p.process(t, 2, name())
		var first *crypt.Keyring
		p.before = func() { first = opened(t, one.Keys) }
		err := two.Open(t.Context())
		ring, failed := two.Ring()
		if !file {
			if err != nil || failed != nil || !same(first, ring) {
				t.Errorf("the second node has different keys: %v, %v", err, failed)
			}
			continue
		}
		var m *crypt.MissingKeyError
		if !errors.As(err, &m) || m.ID != first.InUse() {
			t.Errorf("the second node with its own key file returned %v, want the first node's key to be missing", err)
		}
		if _, err := os.Stat(two.c.File); !os.IsNotExist(err) {
			t.Errorf("the second node's unused key file was not removed: %v", err)
		}
		if err := os.WriteFile(two.c.File, first.Encode(), 0o600); err != nil {
			t.Fatal(err)
		}
		if !same(first, opened(t, two.Keys)) {
			t.Error("with a copy of the file, the node has different keys")
		}
	}
}

func TestKeyFileKeepsTheKeysOffTheDrives(t *testing.T) {
	p := newPlane()
	file := filepath.Join(t.TempDir(), "keys")
	x := p.process(t, 0, file)
	ring := opened(t, x.Keys)
	if p.holds(ring) {
		t.Error("the control plane stores the key, want it only in the key file")
	}
	for _, dir := range x.dirs {
		if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) > 0 {
			t.Errorf("a drive has the files %q, want none", left)
		}
	}
	if !same(ring, opened(t, p.again(x, 0, file))) {
		t.Error("the keys differ after a restart")
	}
	good := string(ring.Encode())
	for what, text := range map[string]string{
		"as an editor of Windows saves it": "\ufeff" + strings.ReplaceAll(good, "\n", "\r\n"),
		"with another key":                 string(must(ring.Add(crypt.NewKey())).Encode()),
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := opened(t, p.again(x, 0, file)); got.InUse() != ring.InUse() {
			t.Errorf("%s: another key is in use", what)
		}
	}
	for what, text := range map[string]string{
		"truncated":        good[:len(good)/2],
		"empty":            "",
		"of another store": string(crypt.NewKeyring(crypt.NewKey()).Encode()),
		"gone":             "-",
	} {
		err := os.WriteFile(file, []byte(text), 0o600)
		if text == "-" {
			err = os.Remove(file)
		}
		if err != nil {
			t.Fatal(err)
		}
		err = p.again(x, 0, file).Open(t.Context())
		if err == nil || !strings.Contains(errs.Public(err), file) {
			t.Errorf("a file that is %s: %v", what, err)
		}
		if raw, _ := os.ReadFile(file); text != "-" && string(raw) != text || text == "-" && raw != nil {
			t.Errorf("a file that is %s was changed", what)
		}
	}
	var m *crypt.MissingKeyError
	if err := p.again(x, 0, "").Open(t.Context()); !errors.As(err, &m) || m.ID != ring.InUse() || !strings.Contains(err.Error(), m.ID.String()) {
		t.Errorf("a start without the file returned %v, want an error with the missing key's ID", err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestKeysMoveIntoFilesOnceEveryNodeHasOne(t *testing.T) {
	p := newPlane(1, 2)
	one, two := p.process(t, 1, ""), p.process(t, 2, "")
	ring := opened(t, one.Keys)
	opened(t, two.Keys)
	file := filepath.Join(t.TempDir(), "keys")
	if err := p.again(one, 1, file).Open(t.Context()); err == nil || !strings.Contains(errs.Public(err), "copy "+FileName) {
		t.Errorf("a missing file returned %v, want advice to copy it", err)
	}
	if err := os.WriteFile(file, ring.Encode(), 0o600); err != nil {
		t.Fatal(err)
	}
	one.Keys = p.again(one, 1, file)
	if !same(ring, opened(t, one.Keys)) || !p.holds(ring) {
		t.Error("the keys moved before the second node has them")
	}
	if !same(ring, opened(t, p.again(two, 2, ""))) {
		t.Error("the second node starts with different keys")
	}
	if !same(ring, opened(t, p.again(two, 2, file))) || p.holds(ring) {
		t.Error("the control plane has the keys although all nodes have the file")
	}
	one.Follow(t.Context())
	for _, dir := range append(one.dirs, two.dirs...) {
		if _, err := os.Stat(filepath.Join(dir, FileName)); !os.IsNotExist(err) {
			t.Errorf("a drive still has the keys: %v", err)
		}
	}
	if got, err := one.Ring(); err != nil || !same(got, ring) {
		t.Errorf("the node that kept running has different keys: %v", err)
	}
}

func TestKeysOfDrivesOutliveTheControlPlane(t *testing.T) {
	p := newPlane()
	x := p.process(t, 0, "")
	ring := opened(t, x.Keys)
	clear(p.documents)
	if !same(ring, opened(t, p.again(x, 0, ""))) {
		t.Error("new keys replaced those on the drives")
	}
	clear(p.documents)
	for _, dir := range x.dirs {
		if err := os.Truncate(filepath.Join(dir, FileName), 30); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.again(x, 0, "").Open(t.Context()); err == nil || len(p.documents) > 0 {
		t.Errorf("with corrupt key files, Open returned %v, want an error and no new keys", err)
	}
}

// A drive has a key that the restored control plane lacks, and the node opens its keys before there
// is a leader. The key must stay on the drives, and must be added to the keyring once there is a
// leader.
func TestKeysThatOnlyADriveHasWaitForALeader(t *testing.T) {
	p := newPlane(1)
	x := p.process(t, 1, "")
	opened(t, x.Keys)
	backup := maps.Clone(p.documents)
	newest, err := x.Rotate(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	x.Follow(t.Context())
	p.documents, p.alone = backup, true
	x.Keys = p.again(x, 1, "")
	for _, leads := range []bool{false, true} {
		p.alone = !leads
		if ring := opened(t, x.Keys); slices.Contains(ring.IDs(), newest) != leads {
			t.Errorf("leader = %v: the ring has %v; want the drive's key %v only with a leader", leads, ring.IDs(), newest)
		}
		for _, dir := range x.dirs {
			if on, err := load(filepath.Join(dir, FileName)); err != nil || !slices.Contains(on.IDs(), newest) {
				t.Fatalf("leader = %v: the newest key is lost: %v, %v", leads, on, err)
			}
		}
	}
}

// After a restore, keys that are newer than the backup exist only on the drives. They must not be
// lost when the master keys are moved from the drives to a key file.
func TestNoKeyIsLostWhenKeysLeaveTheDrives(t *testing.T) {
	for _, apart := range []bool{false, true} {
		// If apart is true, the keys were already in a key file when the backup was taken.
		p := newPlane()
		file := filepath.Join(t.TempDir(), "keys")
		was := ""
		if apart {
			was = file
		}
		x := p.process(t, 0, was)
		old := opened(t, x.Keys)
		back := maps.Clone(p.documents)
		if apart {
			if err := x.Import(t.Context(), old, true); err != nil {
				t.Fatal(err)
			}
			x.Keys = p.again(x, 0, "")
			opened(t, x.Keys)
		}
		newest, err := x.Rotate(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		x.Follow(t.Context())
		p.documents = back
		if err := os.WriteFile(file, old.Encode(), 0o600); err != nil {
			t.Fatal(err)
		}
		err = p.again(x, 0, file).Open(t.Context())
		var m *crypt.MissingKeyError
		if !apart && (!errors.As(err, &m) || m.ID != newest) || apart && (err != nil || !strings.Contains(x.log.String(), "keys import")) {
			t.Errorf("key file = %v: a start with a file that lacks the newest key: unexpected result %v\n%s", apart, err, x.log)
		}
		on, err := load(filepath.Join(x.dirs[0], FileName))
		if err != nil || on == nil || !slices.Contains(on.IDs(), newest) {
			t.Fatalf("key file = %v: the newest key is lost: %v, %v", apart, on, err)
		}
		if !apart {
			continue
		}
		x.Keys = p.again(x, 0, file)
		opened(t, x.Keys)
		if err := x.Import(t.Context(), on, false); err != nil {
			t.Fatal(err)
		}
		x.Follow(t.Context())
		if ring, err := x.Ring(); err != nil || !slices.Contains(ring.IDs(), newest) {
			t.Errorf("the ring is %v, %v; want it to include the newest key", ring, err)
		}
		if _, err := os.Stat(filepath.Join(x.dirs[0], FileName)); !os.IsNotExist(err) {
			t.Errorf("the drive has keys although a separate key file is used: %v", err)
		}
	}
}

func TestCheckFileReportsAFileThatWouldPreventARestart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	x := newPlane().process(t, 0, file)
	ring := opened(t, x.Keys)
	for want, content := range map[string][]byte{
		"":               ring.Encode(),
		"is missing,":    nil,
		"is damaged":     ring.Encode()[:40],
		"is missing key": crypt.NewKeyring(crypt.NewKey()).Encode(),
	} {
		err := os.RemoveAll(file)
		if content != nil {
			err = os.WriteFile(file, content, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := x.CheckFile(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("CheckFile = %v, want %q", err, want)
		}
	}
}

func TestUnreadableKeyFileOnADriveIsKept(t *testing.T) {
	for _, file := range []string{"", filepath.Join(t.TempDir(), "keys")} {
		p := newPlane()
		x := p.process(t, 0, file)
		opened(t, x.Keys)
		path := filepath.Join(x.dirs[1], FileName)
		if err := errors.Join(os.RemoveAll(path), os.Symlink(FileName, path)); err != nil { // Even root cannot read it.
			t.Fatal(err)
		}
		opened(t, p.again(x, 0, file))
		if _, err := os.Readlink(path); err != nil || !strings.Contains(x.log.String(), "move it away") {
			t.Errorf("key file %q: %v, want the drive's file unchanged, and advice in the log:\n%s", file, err, x.log)
		}
	}
}

// The read that recovers the drives' keys can fail although the next one succeeds.
func TestDriveFileWithAnUnknownKeyIsNotOverwritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	only := crypt.NewKeyring(crypt.NewKey())
	if err := writeDriveFile(path, string(only.Encode())); err != nil {
		t.Fatal(err)
	}
	err := writeDriveFile(path, string(crypt.NewKeyring(crypt.NewKey()).Encode()))
	if err == nil || !same(must(load(path)), only) {
		t.Errorf("writing other keys returned %v, want an error and an unchanged file", err)
	}
}

// The drives' key files are deleted once a process has a key file.
func TestKeyFileOfADriveIsRejectedAsTheSeparateFile(t *testing.T) {
	p := newPlane()
	x := p.process(t, 1, "")
	onDrive := filepath.Join(x.dirs[1], FileName)
	wantRejected := func(file string) {
		t.Helper()
		if err := p.again(x, 1, file).Open(t.Context()); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "outside the drives") {
			t.Fatalf("%s: got %v, want the advice to use a file outside the drives", file, err)
		}
	}

	wantRejected(onDrive)
	if len(p.documents) > 0 {
		t.Fatal("the rejected first start has created keys")
	}

	ring := opened(t, x.Keys)
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(onDrive, link); err != nil {
		t.Fatal(err)
	}
	wantRejected(onDrive)
	wantRejected(link)
	if !same(opened(t, p.again(x, 1, "")), ring) || !same(must(load(onDrive)), ring) {
		t.Error("the rejected starts have changed the keys")
	}
}
