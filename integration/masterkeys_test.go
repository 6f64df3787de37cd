package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// masterKeys is the output of `admin keys list`.
type masterKeys struct {
	InUse    string   `json:"in_use"`
	Keys     []string `json:"keys"`
	OnDrives bool     `json:"on_drives"`
	Moving   []string `json:"moving"`
}

// master runs an `admin keys` command and returns the master keys that it lists.
func (s *server) master(args ...string) (k masterKeys) {
	s.t.Helper()
	out, stderr, err := s.ostraka(append([]string{"admin", "keys"}, append(args, "--json")...)...)
	if err == nil {
		err = json.Unmarshal([]byte(out), &k)
	}
	if err != nil || k.InUse == "" || !slices.Contains(k.Keys, k.InUse) {
		s.t.Fatalf("admin keys %q: %v, %+v\n%s", args, err, k, stderr)
	}
	return k
}

// exportMaster returns a backup of the master keys.
func (s *server) exportMaster() string {
	s.t.Helper()
	out, stderr, err := s.ostraka("admin", "keys", "export")
	if err != nil || !strings.HasPrefix(out, "ostraka-master-keys ") {
		s.t.Fatalf("admin keys export: %v\n%s", err, stderr)
	}
	return out
}

// keyTexts returns the keys in a key file, without their IDs.
func keyTexts(t *testing.T, file string) (keys []string) {
	t.Helper()
	for line := range strings.Lines(file) {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "key" {
			keys = append(keys, words[2])
		}
	}
	if len(keys) == 0 {
		t.Fatal("no keys were exported")
	}
	return keys
}

// filesWith returns the files under dirs that contain text.
func filesWith(t *testing.T, dirs []string, text string) (names []string) {
	t.Helper()
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			raw, err := os.ReadFile(path)
			if bytes.Contains(raw, []byte(text)) {
				names = append(names, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return names
}

// Master keys survive lost drives and crashes. A drive that was offline receives the keys that it
// missed.
func TestMasterKeysAreStoredOnDrives(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	first := s.master("list")
	if !first.OnDrives || len(first.Keys) != 1 {
		t.Errorf("a new store has %+v", first)
	}
	s.takeDrive(3)
	second := s.master("rotate", "--master")
	s.kill()
	if second.InUse == first.InUse || !slices.Equal(second.Keys, []string{first.InUse, second.InUse}) {
		t.Errorf("%+v became %+v", first, second)
	}
	s.start()
	if got := s.master("list"); !slices.Equal(got.Keys, second.Keys) || got.InUse != second.InUse {
		t.Errorf("after a kill the store has %+v, want %+v", got, second)
	}
	keys := s.exportMaster()
	s.returnDrive(3)
	if err := os.Remove(filepath.Join(s.dirs[0], "master-keys")); err != nil {
		t.Fatal(err)
	}
	s.stop(20 * time.Second)
	s.start()
	for _, dir := range s.dirs {
		poll(t, time.Minute, 50*time.Millisecond, "the file on "+dir, func() error {
			raw, err := os.ReadFile(filepath.Join(dir, "master-keys"))
			if st, failed := os.Stat(filepath.Join(dir, "master-keys")); err == nil && (failed != nil || st.Mode().Perm() != 0o600 || string(raw) != keys) {
				err = fmt.Errorf("%d bytes, mode %v", len(raw), st.Mode())
			}
			return err
		})
	}
	for _, key := range keyTexts(t, keys) {
		if strings.Contains(s.log.String(), key) {
			t.Error("the log has a master key")
		}
	}
}

// With --master-key-file, no drive stores a key, the server does not start without the file, and a
// hand-edited file is accepted.
func TestMasterKeysAreStoredInASeparateFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "master-keys")
	s := start(t, 2, "--master-key-file", file)
	first := s.master("list")
	second := s.master("rotate", "--master")
	keys := s.exportMaster()
	for _, key := range keyTexts(t, keys) {
		if on := filesWith(t, s.dirs, key); len(on) > 0 {
			t.Errorf("a master key is in %q", on)
		}
	}
	s.stop(20 * time.Second)
	without := append([]string{"server", "--address", s.addr}, s.dirs...)
	if out := refused(t, s.env, without...); !strings.Contains(out, second.InUse) || !strings.Contains(out, "--master-key-file") {
		t.Errorf("a start without the file says\n%s", out)
	}
	with := append([]string{"server", "--address", s.addr, "--master-key-file", file}, s.dirs...)
	lines := strings.SplitAfter(keys, "\n")
	for what, text := range map[string]string{
		"gone":             "",
		"truncated":        keys[:len(keys)-20],
		"without a key":    strings.Join(append(slices.Clone(lines[:1]), "use "+first.InUse+"\n", lines[2]), ""),
		"changed by a key": strings.Replace(keys, keyTexts(t, keys)[0], strings.Repeat("A", 43), 1),
	} {
		err := os.WriteFile(file, []byte(text), 0o600)
		if text == "" {
			err = os.Remove(file)
		}
		if err != nil {
			t.Fatal(err)
		}
		out := refused(t, s.env, with...)
		if !strings.Contains(out, file) || (what == "gone" || what == "without a key") && !strings.Contains(out, second.InUse) {
			t.Errorf("with a file that is %s the start says\n%s", what, out)
		}
	}
	if err := os.WriteFile(file, []byte("\ufeff"+strings.ReplaceAll(keys, "\n", "\r\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	s.start()
	if got := s.master("list"); got.InUse != second.InUse || got.OnDrives {
		t.Errorf("with a file of Windows the store has %+v, want %+v", got, second)
	}

	// Move the keys back onto the drives.
	s.master("import", "--to-drives")
	s.stop(20 * time.Second)
	s.args = nil
	s.start()
	if got := s.master("list"); !got.OnDrives || got.InUse != second.InUse {
		t.Errorf("back on the drives the store has %+v, want %+v", got, second)
	}
}

// All nodes have the same master keys. Gateways neither hold nor forward them. The keys move into
// files once every node has a key file.
func TestAClusterHasOneRingOfMasterKeys(t *testing.T) {
	t.Parallel()
	all := formCluster(t)
	gateway := newMember(t, "gateway", 0, all[0], "z4")
	gateway.start()
	same := func(want masterKeys) {
		t.Helper()
		for _, m := range all {
			poll(t, time.Minute, 50*time.Millisecond, "the node to follow", func() error {
				if got := m.master("list"); got.InUse != want.InUse || !slices.Equal(got.Keys, want.Keys) {
					return fmt.Errorf("%+v, want %+v", got, want)
				}
				return nil
			})
		}
	}
	same(all[1].master("list"))
	same(all[2].master("rotate", "--master"))
	same(gateway.master("rotate", "--master")) // forwarded to a node
	if _, stderr, err := gateway.ostraka("admin", "keys", "export"); err == nil || !strings.Contains(stderr, "send the request to a storage node") {
		t.Errorf("a gateway exports master keys: %v, %s", err, stderr)
	}
	keys := all[0].exportMaster()
	for i, m := range all {
		file := filepath.Join(t.TempDir(), "master-keys")
		if err := os.WriteFile(file, []byte(keys), 0o600); err != nil {
			t.Fatal(err)
		}
		m.onlyDrives()
		m.args = append(m.args, "--master-key-file", file)
		m.stop(30 * time.Second)
		m.start()
		m.complete(4)
		poll(t, time.Minute, 50*time.Millisecond, "the keys to move once all nodes have files", func() error {
			if got := m.master("list"); got.OnDrives != (i < len(all)-1) {
				return fmt.Errorf("after %d nodes they are %+v", i+1, got)
			}
			return nil
		})
	}
	same(all[0].master("rotate", "--master"))
	newest := keyTexts(t, all[1].exportMaster())
	for _, m := range all {
		if on := filesWith(t, m.dirs, newest[len(newest)-1]); len(on) > 0 {
			t.Errorf("a master key that was made apart from the drives is in %q", on)
		}
		poll(t, time.Minute, 50*time.Millisecond, "the files to go", func() error {
			if _, err := os.Stat(filepath.Join(m.dirs[0], "master-keys")); !os.IsNotExist(err) {
				return errors.New("the file still exists")
			}
			return nil
		})
	}
	for _, key := range newest {
		if gateway.remembers(key) {
			t.Error("a gateway has a master key")
		}
	}
}
