package integration

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func wrappingKey(variable, fill string) string {
	return variable + "=test:" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat(fill, 32)))
}

func TestMinIOsKeyWrapsTheMasterKeys(t *testing.T) {
	t.Parallel()
	s := start(t, 1, "--shutdown-delay", "0s", "--encrypt-buckets")
	plain := s.env
	restart := func(variables ...string) {
		s.stop(time.Minute)
		s.env = slices.Concat(plain, variables)
		s.start()
	}
	restart(wrappingKey("MINIO_KMS_SECRET_KEY", "a"))
	out, _, _ := s.ostraka("doctor")
	wantText(t, out, "MASTER_KEYS_NOT_WRAPPED")

	file := filepath.Join(t.TempDir(), "master-keys")
	s.master("wrap", "--export", file)
	s.master("rotate", "--master")
	keys := keyTexts(t, s.exportMaster())
	restart(wrappingKey("MINIO_KMS_SECRET_KEY", "b"), wrappingKey("MINIO_KMS_SECRET_KEY_PREVIOUS", "a"))
	s.master("wrap", "--export", file)
	m := &member{server: s}
	m.makeBucket("payroll")
	m.put("payroll", "march", []byte("the salaries"))
	s.stop(time.Minute)
	if on := filesWith(t, s.dirs, keys[1]); len(on) > 0 {
		t.Errorf("the new master key is in %q", on)
	}

	for _, env := range [][]string{plain, slices.Concat(plain, []string{wrappingKey("MINIO_KMS_SECRET_KEY", "a")})} {
		wantText(t, refused(t, env, "server", "--address", s.addr, s.dirs[0]), "wrapped with MINIO_KMS_SECRET_KEY")
		wantText(t, refused(t, env, "salvage", "--to", t.TempDir(), s.dirs[0]), "wrapped with MINIO_KMS_SECRET_KEY")
	}
	salvaged := t.TempDir()
	s.adminEnv = []string{wrappingKey("MINIO_KMS_SECRET_KEY", "b")}
	if _, stderr, err := s.ostraka("salvage", "--to", salvaged, s.dirs[0]); err != nil || len(filesWith(t, []string{salvaged}, "the salaries")) != 1 {
		t.Errorf("salvage with the key has not written the object: %v\n%s", err, stderr)
	}

	s.env = plain
	s.args = append(s.args, "--master-key-file", file)
	s.start()
	if got := keyTexts(t, s.exportMaster()); !slices.Equal(got, keys) {
		t.Error("the exported file has opened the store with other keys")
	}
}

func TestDrainedDriveIsErasedAndADeadOneIsNot(t *testing.T) {
	t.Parallel()
	s := start(t, 5, "--profile", "2+1", "--shutdown-delay", "0s")
	m := &member{server: s}
	m.makeBucket(loadBucket)
	stock := putStock(t, newMinioStore(t, s, loadBucket), 10, 12)
	key := keyTexts(t, s.exportMaster())[0]
	s.waitHealthy(time.Minute)

	s.stop(time.Minute)
	dead := s.dirs[3]
	if err := os.Rename(dead, dead+".offline"); err != nil {
		t.Fatal(err)
	}
	s.start()
	s.runAdmin("drive", "drain", "4", "--dead", "--yes")
	s.awaitDrives(4)
	if err := os.Rename(dead+".offline", dead); err != nil {
		t.Fatal(err)
	}
	s.waitHealthy(time.Minute)

	drained := s.dirs[4]
	unrelated := filepath.Join(drained, "master-keys.txt")
	if err := os.WriteFile(unrelated, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s.runAdmin("drive", "drain", "5", "--yes")
	s.awaitDrives(3)
	awaitErasure(t, drained)

	s.stop(time.Minute)
	s.start()
	for key, body := range stock {
		m.get(loadBucket, key, body)
	}
	if on := filesWith(t, []string{drained}, key); len(on) > 0 || len(names(t, filepath.Join(drained, "meta"))) > 0 {
		t.Errorf("the drained drive still has a database, or the master key in %q", on)
	}
	if _, err := os.Stat(unrelated); err != nil {
		t.Errorf("an unrelated file was deleted: %v", err)
	}
	if len(filesWith(t, []string{dead}, key)) == 0 || len(names(t, filepath.Join(dead, "meta"))) == 0 {
		t.Error("the force-removed drive was erased")
	}
}

func TestClusterWrapsItsKeysAndErasesADrainedNode(t *testing.T) {
	t.Parallel()
	first := newMember(t, "server", 1, nil, "z1", "--expect", "3", "--profile", "1+1")
	all := []*member{first, newMember(t, "server", 1, first, "z2"), newMember(t, "server", 1, first, "z3")}
	for _, m := range all {
		m.env = append(m.env, wrappingKey("MINIO_KMS_SECRET_KEY", "a"))
		m.launch()
		poll(t, time.Minute, 50*time.Millisecond, "the cluster secret", func() error {
			_, err := os.Stat(first.secret)
			return err
		})
	}
	for _, m := range all {
		m.waitReady()
	}
	first.complete(3)
	key := keyTexts(t, first.exportMaster())[0]
	for _, m := range all {
		if on := filesWith(t, m.dirs, key); len(on) > 0 {
			t.Errorf("the master key is in %q", on)
		}
	}
	first.master("wrap", "--export", filepath.Join(t.TempDir(), "master-keys")) // Every node confirms the key.

	keyless := newMember(t, "server", 1, first, "z4")
	wantText(t, refused(t, keyless.env, slices.Concat([]string{"server", "--address", keyless.addr}, keyless.args, keyless.dirs)...),
		"wrapped with MINIO_KMS_SECRET_KEY")
	keyless.env = first.env
	keyless.start()

	first.runAdmin("node", "drain", "z3", "--yes")
	awaitErasure(t, all[2].dirs[0])
}

func awaitErasure(t *testing.T, dir string) {
	t.Helper()
	poll(t, 2*time.Minute, 100*time.Millisecond, "the drained drive to be erased", func() error {
		if identity, err := os.ReadFile(filepath.Join(dir, "ostraka.json")); !strings.Contains(string(identity), `"released":"erased"`) {
			return fmt.Errorf("the identity is %s (%v)", identity, err)
		}
		return nil
	})
}
