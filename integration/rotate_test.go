package integration

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// rotated rotates the root credentials and returns the new ones.
func (s *server) rotated(by pair, args ...string) pair {
	s.t.Helper()
	out, stderr, err := s.operate(by, append([]string{"keys", "rotate"}, args...)...)
	if err != nil {
		s.t.Fatalf("keys rotate %q: %v\n%s", args, err, stderr)
	}
	return parsePair(s.t, out)
}

// follows waits until the drive stores the given credentials.
func (s *server) follows(drive int, want pair) {
	s.t.Helper()
	poll(s.t, time.Minute, 50*time.Millisecond, "the key file on the drive to be updated", func() error {
		out, _, err := s.ostraka("admin", "keys", s.dirs[drive])
		if err == nil && parsePair(s.t, out) != want {
			err = errors.New("it has other keys")
		}
		return err
	})
}

// Rotation revokes leaked root credentials permanently, either immediately or after a grace period.
// They stay revoked after restarts and after an offline drive returns.
func TestRootKeysAreReplaced(t *testing.T) {
	t.Parallel()
	s := newServer(t, 4)
	s.ownKeys()
	s.start()
	first := s.storedKeys()
	s.takeDrive(3)
	second := s.rotated(first, "--keep", "20s")
	for what, k := range map[string]pair{"the new keys": second, "the keys before, within their time": first} {
		if err := s.opens(k, false); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	if got := s.storedKeys(); got != second {
		t.Error("admin keys does not print the current keys")
	}
	poll(t, time.Minute, 100*time.Millisecond, "the previous keys to expire", func() error {
		if s.opens(first, false) == nil {
			return errors.New("they still work")
		}
		return nil
	})
	s.returnDrive(3)
	s.follows(3, second)
	third := s.rotated(second)
	if s.opens(second, false) == nil {
		t.Error("keys that were replaced without a grace period still work")
	}
	s.takeDrive(3)
	s.stop(20 * time.Second)
	// Simulate a drive that missed the rotation and still has the leaked credentials.
	leaked := `{"access_key":"` + first.access + `","secret_key":"` + first.secret + `"}`
	if err := os.WriteFile(filepath.Join(s.dirs[3]+".away", "root-keys.json"), []byte(leaked), 0o600); err != nil {
		t.Fatal(err)
	}
	s.returnDrive(3)
	s.start()
	if err := s.opens(third, false); err != nil {
		t.Errorf("the new keys after a restart: %v", err)
	}
	for _, k := range []pair{first, second} {
		if s.opens(k, false) == nil {
			t.Error("replaced keys work again after a restart")
		}
	}
	s.follows(3, third)

	// A user with write access to the drives can replace lost credentials.
	out, stderr, err := s.ostraka("admin", "keys", "replace", s.dirs[0])
	if err != nil {
		t.Fatalf("keys replace: %v\n%s", err, stderr)
	}
	fourth := parsePair(t, out)
	poll(t, time.Minute, 100*time.Millisecond, "the server to adopt the keys", func() error { return s.opens(fourth, false) })
	if s.opens(third, false) == nil {
		t.Error("the keys that were lost still work")
	}
	s.follows(1, fourth)
}

func TestRootKeysOnAQuarantinedDriveAreNotUsed(t *testing.T) {
	t.Parallel()
	s := newServer(t, 4)
	s.ownKeys()
	s.start()
	first := s.storedKeys()
	if _, stderr, err := s.operate(first, "drive", "quarantine", "1", "--yes"); err != nil {
		t.Fatalf("drive quarantine: %v\n%s", err, stderr)
	}
	if second := s.rotated(first); s.storedKeys() != second {
		t.Error("`admin keys` prints outdated keys")
	}
	out, stderr, err := s.ostraka("admin", "keys", "replace", s.dirs[0])
	if err != nil {
		t.Fatalf("keys replace: %v\n%s", err, stderr)
	}
	third := parsePair(t, out)

	// Release 0.7.0 has staged keys on such a drive.
	staged := filepath.Join(s.dirs[0], "new-root-keys.json")
	if err := os.WriteFile(staged, []byte(`{"access_key":"outdated","secret_key":"an outdated secret"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, stderr, err := s.operate(third, "drive", "release", "1"); err != nil {
		t.Fatalf("drive release: %v\n%s", err, stderr)
	}
	poll(t, time.Minute, 50*time.Millisecond, "the removal of the staged keys", func() error {
		if _, err := os.Stat(staged); err == nil {
			return errors.New("the file exists")
		}
		return nil
	})
	if s.storedKeys() != third {
		t.Error("the returning drive has changed the root keys")
	}
}

// Credentials from the configuration take precedence, and an attempt to rotate them explains where
// to change them.
func TestConfiguredKeysMustBeRotatedInTheSettings(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	_, stderr, err := s.operate(pair{accessKey, secretKey}, "keys", "rotate")
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 3 || !strings.Contains(stderr, "OSTRAKA_ROOT_ACCESS_KEY") {
		t.Errorf("%v, %s; want exit code 3 and the name of the setting", err, stderr)
	}
}

// A node that was offline during a rotation rejects the old credentials from its first response on.
func TestReturningNodeRejectsOldRootKeys(t *testing.T) {
	t.Parallel()
	first := newMember(t, "server", 1, nil, "z1")
	second, away := newMember(t, "server", 1, first, "z2"), newMember(t, "server", 1, first, "z3")
	for _, m := range []*member{first, second, away} {
		m.ownKeys()
		m.start()
	}
	first.threeVoters(second, away)
	for range 2 {
		former := first.storedKeys()
		away.kill()
		first.rotated(former)
		away.launch()
		poll(t, time.Minute, time.Millisecond, "the port", func() error {
			c, err := net.Dial("tcp", away.addr)
			if err == nil {
				c.Close()
			}
			return err
		})
		if away.opens(former, false) == nil { // The node delays the request until it can verify it.
			t.Error("the previous keys are still accepted")
		}
		away.waitReady()
	}
}

// A node that starts without a leader learns only later that its drive has missed a rotation.
func TestNodeThatCatchesUpLateDiscardsOutdatedStagedKeys(t *testing.T) {
	t.Parallel()
	first := newMember(t, "server", 1, nil, "z1")
	second := newMember(t, "server", 1, first, "z2")
	late := newMember(t, "server", 1, first, "z3")
	for _, m := range []*member{first, second, late} {
		m.ownKeys()
		m.start()
	}
	first.threeVoters(second, late)
	late.kill()
	if _, stderr, err := late.ostraka("admin", "keys", "replace", late.dirs[0]); err != nil {
		t.Fatalf("keys replace: %v\n%s", err, stderr)
	}
	current := first.rotated(first.storedKeys())
	first.kill()
	second.kill()

	late.launch()
	poll(t, time.Minute, 50*time.Millisecond, "the start without a leader", func() error {
		if !strings.Contains(late.log.String(), "root credentials may be out of date") {
			return errors.New("the node has not logged it")
		}
		return nil
	})
	first.launch()
	second.launch()
	poll(t, time.Minute, 50*time.Millisecond, "the removal of the staged keys", func() error {
		if _, err := os.Stat(filepath.Join(late.dirs[0], "new-root-keys.json")); err == nil {
			return errors.New("the file exists")
		}
		return nil
	})
	late.follows(0, current)
}

// given sets the server's root credentials through environment variables.
func (s *server) given(p pair) {
	s.ownKeys()
	s.env = append(s.env, "OSTRAKA_ROOT_ACCESS_KEY="+p.access, "OSTRAKA_ROOT_SECRET_KEY="+p.secret)
}

// After the configured credentials change, every gateway rejects the old ones, whether it has its
// own settings or queries the nodes.
func TestKeysReplacedInTheSettingsAreRejected(t *testing.T) {
	t.Parallel()
	leaked, next := pair{"leaked", "leaked-secret-of-the-settings"}, pair{"next", "next-secret-of-the-settings"}
	node := newMember(t, "server", 2, nil, "z1")
	forgotten, told, asks := newMember(t, "server", 1, node, "z2"), newMember(t, "gateway", 0, node, "z3"), newMember(t, "gateway", 0, node, "z4")
	asks.ownKeys()
	for _, m := range []*member{node, forgotten, told} {
		m.given(leaked)
		m.start()
	}
	asks.start()
	for name, m := range map[string]*member{"with settings": told, "without": asks} {
		if err := m.opens(leaked, false); err != nil {
			t.Errorf("the gateway %s rejects the configured keys: %v", name, err)
		}
	}
	restart := func(m *member) {
		t.Helper()
		m.stop(20 * time.Second)
		m.start()
	}
	node.given(next)
	told.given(next)
	restart(node)
	restart(told)
	check := func(when string) {
		t.Helper()
		for name, m := range map[string]*member{"with settings": told, "without": asks} {
			poll(t, 40*time.Second, 100*time.Millisecond, "the new keys to be accepted by the gateway "+name+when, func() error { return m.opens(next, false) })
			if m.opens(leaked, false) == nil {
				t.Errorf("the previous keys are still accepted by the gateway %s%s", name, when)
			}
		}
	}
	check("")
	restart(forgotten) // This node still has the old settings.
	check(", after another node started with the previous keys")

	// A gateway with its own credentials starts regardless of changes to the cluster's credentials.
	node.ownKeys()
	restart(node)
	third := node.rotated(next)
	restart(told)
	if err := told.opens(next, false); err != nil || told.opens(third, false) == nil {
		t.Errorf("the gateway must accept only the configured keys: %v", err)
	}
}

// The cluster secret and certificate authority are rotated without downtime.
func TestClusterSecretAndCARotation(t *testing.T) {
	t.Parallel()
	first := newMember(t, "server", 2, nil, "z1")
	first.start()
	second := newMember(t, "server", 1, first, "z2")
	second.start()
	gate := newMember(t, "gateway", 0, first, "z3")
	gate.start()
	first.complete(3)
	old := filepath.Join(t.TempDir(), "old")
	raw, err := os.ReadFile(first.secret)
	if err == nil {
		err = os.WriteFile(old, raw, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if out, _, err := first.ostraka("admin", "cluster", "rotate", "secret", "--file", filepath.Join(t.TempDir(), "missing", "secret")); err == nil || !strings.HasPrefix(out, "ostraka-") {
		t.Errorf("with an unwritable file, rotate printed %q, %v; want the secret and an error", out, err)
	}
	if _, stderr, err := first.ostraka("admin", "cluster", "rotate", "secret", "--file", first.secret); err != nil {
		t.Fatalf("rotate secret: %v\n%s", err, stderr)
	}
	if _, stderr, err := first.ostraka("admin", "cluster", "rotate", "authority", "--now"); err != nil {
		t.Fatalf("rotate authority: %v\n%s", err, stderr)
	}
	first.complete(3) // No member was locked out.
	first.makeBucket("after")
	gate.put("after", "k", []byte("by the gateway"))
	second.get("after", "k", []byte("by the gateway"))
	late := newMember(t, "gateway", 0, first, "z4")
	late.args = append(late.args[:len(late.args)-1], old)
	late.launch()
	if !late.proc.ExitsWithin(30 * time.Second) {
		t.Fatal("a node with the previous secret did not exit")
	}
	late.args = append(late.args[:len(late.args)-1], first.secret)
	late.start()
}
