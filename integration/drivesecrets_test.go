package integration

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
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
		to := t.TempDir()
		before := fingerprint(t, s.dirs[0])
		wantText(t, refused(t, env, "salvage", "--to", to, s.dirs[0]), "wrapped with MINIO_KMS_SECRET_KEY")
		if !maps.Equal(before, fingerprint(t, s.dirs[0])) || len(names(t, to)) > 0 {
			t.Error("salvage without the key has changed the drive or its target")
		}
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

func TestWrappedStoreIsRestoredAndRepaired(t *testing.T) {
	t.Parallel()
	d := newRestoreDrill(t)
	s := newServer(t, 1, "--shutdown-delay", "0s", "--encrypt-buckets")
	keyless := s.env
	variable := wrappingKey("MINIO_KMS_SECRET_KEY", "a")
	s.env = slices.Concat(keyless, []string{variable})
	s.start()
	root := s.clientOf(rootPair)
	d.fill(root, "early", "")
	saved := filepath.Join(t.TempDir(), "backup")
	s.adminExit(0, "backup", "--file", saved)
	s.master("rotate", "--master")
	d.fill(root, "late", "")
	keys := keyTexts(t, s.exportMaster())
	verify := func(after string) {
		t.Helper()
		s.start()
		d.verify(root, "early", "late")
		s.stop(time.Minute)
		for _, key := range keys {
			if on := filesWith(t, s.dirs, key); len(on) > 0 {
				t.Errorf("after %s, a master key is in %q", after, on)
			}
		}
	}

	s.stop(time.Minute)
	d.loseControlPlane(s)
	s.adminExit(0, "restore", "--drive", s.dirs[0], saved)
	wantText(t, refused(t, keyless, "server", "--address", s.addr, s.dirs[0]), "MINIO_KMS_SECRET_KEY")
	verify("a restore")
	s.adminExit(0, "restore", "--drive", s.dirs[0], "--replace")
	verify("a restore without a backup")

	// The damaged log has a rotation, so the repair must take the control plane from the recovery file.
	s.start()
	active := s.master("rotate", "--master").InUse
	keys = keyTexts(t, s.exportMaster())
	s.stop(time.Minute)
	flipBytes(t, newestLog(t, s.dirs[0]), 200)
	keyFile := filepath.Join(s.dirs[0], "master-keys")
	before := fingerprint(t, keyFile)
	wantText(t, refused(t, keyless, "repair", "--yes", s.dirs[0]), "MINIO_KMS_SECRET_KEY")
	if !maps.Equal(before, fingerprint(t, keyFile)) {
		t.Error("a repair without the key has changed the master keys")
	}
	s.adminEnv = []string{variable}
	repairDrives(t, s)
	verify("a repair")
	s.start()
	if got := s.master("list").InUse; got != active {
		t.Errorf("after the repair, the master key %s is active, want %s", got, active)
	}
}

func TestDriveThatIsDrainedBeforeFinalizingIsReported(t *testing.T) {
	t.Parallel()
	s := newServer(t, 4, "--profile", "2+1", "--shutdown-delay", "0s")
	s.runs(previousRelease.binary(t))
	s.start()
	s.stop(time.Minute)
	s.runs(*exe)
	s.start()
	s.runAdmin("drive", "drain", "4", "--yes")
	s.awaitDrives(3)
	s.adminExit(0, "cluster", "finalize")
	s.stop(time.Minute)
	s.start()

	poll(t, time.Minute, 200*time.Millisecond, "the doctor to report the drive", func() error {
		if out, _, _ := s.ostraka("doctor"); !strings.Contains(out, "DRAINED_DRIVE_HAS_SECRETS") {
			return fmt.Errorf("it reports %s", out)
		}
		return nil
	})
	if _, err := os.Stat(filepath.Join(s.dirs[3], "master-keys")); err != nil {
		t.Errorf("the drive was erased without a record of its drain: %v", err)
	}
}

func TestRootKeysOnAFailedDriveAreNotUsed(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the command finds the server through /proc")
	}
	t.Parallel()
	s := newServer(t, 3, "--shutdown-delay", "0s")
	s.ownKeys()
	s.start()
	s.stop(time.Minute)
	for i, dir := range s.dirs { // Only the running server leads from one drive to the others.
		s.dirs[i] = filepath.Join(t.TempDir(), "drive")
		if err := os.Rename(dir, s.dirs[i]); err != nil {
			t.Fatal(err)
		}
	}
	failed := s.dirs[2]
	if err := os.Rename(filepath.Join(failed, "meta"), filepath.Join(t.TempDir(), "meta")); err != nil {
		t.Fatal(err)
	}
	s.dirs = s.dirs[:2]
	s.start()

	wantText(t, s.adminExit(3, "keys", failed), "running without the drive")
	wantText(t, s.adminExit(3, "keys", "replace", failed), "running without the drive")
	s.stop(time.Minute)
	wantText(t, s.adminExit(0, "keys", failed), "if the drive has missed a rotation")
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

func TestDrainNamesTheFilesOfMinIO(t *testing.T) {
	t.Parallel()
	s := onRecordedVolume(t, "2025-01-1")
	s.start()
	s.kill()
	converted := s.dirs[0]
	s.dirs = append(s.dirs, t.TempDir())
	s.start()
	s.rootAdmin(0, "drive", "add", s.dirs[1], "--force")

	remains := "MinIO's files remain in " + converted
	wantText(t, s.rootAdmin(0, "drive", "drain", "1", "--yes", "--wait"), remains, "delete-minio-files")
	poll(t, time.Minute, 200*time.Millisecond, "the finding about the drained disk", func() error {
		if out := s.doctorOfMinIOMode(); !strings.Contains(out, "drive 1 was erased, but "+remains) {
			return errors.New(out)
		}
		return nil
	})
}
