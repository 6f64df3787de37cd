package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// These tests add, drain and rebalance the drives of a standalone server.

// restartWithNewPaths restarts the server with n more empty directories, and returns them.
func (s *server) restartWithNewPaths(n int) (paths []string) {
	s.t.Helper()
	s.stop(time.Minute)
	for range n {
		path := filepath.Join(filepath.Dir(s.dirs[0]), fmt.Sprint("d", len(s.dirs)+1))
		if err := os.Mkdir(path, 0o755); err != nil {
			s.t.Fatal(err)
		}
		s.dirs = append(s.dirs, path)
		paths = append(paths, path)
	}
	s.start()
	return paths
}

// awaitDrives waits until no plan is open, and the layout has n drives that all have partitions.
func (s *server) awaitDrives(n int) {
	s.t.Helper()
	s.awaitLayout(fmt.Sprint("a finished plan with ", n, " drives"), func(l layoutState) bool {
		isUnused := func(d struct{ Places int }) bool { return d.Places == 0 }
		return l.Plan == nil && len(l.Drives) == n && !slices.ContainsFunc(l.Drives, isUnused)
	})
}

// awaitParity waits until the server reports that it tolerates the loss of a drive.
func (s *server) awaitParity() {
	s.t.Helper()
	poll(s.t, 10*time.Minute, 500*time.Millisecond, "all objects to have parity", func() error {
		out, _, _ := s.ostraka("admin", "info", "--json")
		var info struct {
			Redundancy struct {
				MayLose int `json:"may_lose"`
			}
		}
		if err := json.Unmarshal([]byte(out), &info); err != nil || info.Redundancy.MayLose < 1 {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}

// withoutEachDrive restarts the server without each of its drives in turn, and calls check.
func (s *server) withoutEachDrive(check func()) {
	s.t.Helper()
	for i := range s.dirs {
		s.stop(time.Minute)
		s.takeDrive(i)
		s.start()
		check()
		s.returnDrive(i)
	}
}

// growingVolume is a converted MinIO volume under load.
type growingVolume struct {
	*server
	load     *load
	original []string   // the contents before the load
	kills    *rand.Rand // chooses when the server is killed; nil if it never is
}

func newGrowingVolume(t *testing.T) *growingVolume {
	s := onRecordedVolume(t, "2025-01-1")
	s.args = append(s.args, loadArgs...)
	s.withTestLimits()
	s.adminEnv = []string{"OSTRAKA_ACCESS_KEY=" + volumeUser, "OSTRAKA_SECRET_KEY=" + volumePassword}
	s.start()
	s.asMinIORoot().bucket(loadBucket, false, false)
	v := &growingVolume{server: s, original: s.contents()}

	client := func(int) store {
		options := &minio.Options{Region: region, Transport: ownTransport(t), MaxRetries: 1}
		options.Creds = credentials.NewStaticV4(volumeUser, volumePassword, "")
		core, err := minio.NewCore(s.addr, options)
		if err != nil {
			t.Fatal(err)
		}
		return wholes{&minioStore{core, loadBucket}}
	}
	v.load = newLoadOf(t, s, 121, client)
	v.load.check = []store{client(0)}
	v.load.resume()
	v.load.advance(60, 5*time.Minute)
	return v
}

// killAndRestart kills the server after a random time of at most limit, if the test has kills.
func (v *growingVolume) killAndRestart(limit time.Duration) {
	v.t.Helper()
	if v.kills != nil {
		time.Sleep(time.Duration(v.kills.Int64N(int64(limit))))
		v.kill()
		v.start()
	}
}

func (v *growingVolume) addDrives(n int) {
	v.t.Helper()
	v.load.pause()
	paths := v.restartWithNewPaths(n)
	v.load.resume()
	for _, path := range paths {
		if v.kills == nil {
			v.adminExit(0, "drive", "add", path)
			continue
		}
		var adding sync.WaitGroup
		adding.Go(func() { _, _, _ = v.ostraka("admin", "drive", "add", path) }) // The kill may interrupt it.
		v.killAndRestart(500 * time.Millisecond)
		adding.Wait()
		if _, stderr, err := v.ostraka("admin", "drive", "add", path); err != nil {
			wantText(v.t, stderr, "is already drive")
		}
	}
}

func (v *growingVolume) finishPlan(drives int) {
	v.t.Helper()
	for range 3 {
		v.killAndRestart(3 * time.Second)
	}
	v.awaitDrives(drives)
}

// replaceFailedDisk exchanges the disk at s.dirs[i] for an empty one, and replaces its drive.
func (v *growingVolume) replaceFailedDisk(i int) {
	v.t.Helper()
	if err := errors.Join(os.Rename(v.dirs[i], v.dirs[i]+".failed"), os.Mkdir(v.dirs[i], 0o755)); err != nil {
		v.t.Fatal(err)
	}
	v.runAdmin("drive", "replace", v.dirs[i], "--yes", "--no-wait")
}

// grow takes the volume to 2+1 on three drives, adds a fourth, and drains the first.
func (v *growingVolume) grow() {
	v.addDrives(2)
	v.applyPlan(3, "--profile", "2+1")
	v.finishPlan(3)
	v.killAndRestart(3 * time.Second)
	v.awaitParity()

	v.addDrives(1)
	v.applyPlan(4)
	if v.kills != nil {
		time.Sleep(time.Duration(v.kills.Int64N(int64(time.Second))))
		v.replaceFailedDisk(1 + v.kills.IntN(3))
	}
	v.finishPlan(4)

	v.runAdmin("drive", "drain", "1", "--yes")
	v.finishPlan(3)
	v.load.advance(60, 5*time.Minute)
	v.load.pause()
}

// verify checks that everything is readable without the first disk and any other one.
func (v *growingVolume) verify() {
	v.waitHealthy(10 * time.Minute)
	v.stop(time.Minute)
	v.dirs = v.dirs[1:]
	v.start()
	v.withoutEachDrive(func() {
		v.load.verifyAll()
		got := v.contents()
		for _, line := range v.original {
			if !slices.Contains(got, line) {
				v.t.Errorf("the converted contents lack %s", line)
			}
		}
	})
}

func TestConvertedVolumeGrowsUnderLoad(t *testing.T) {
	parallelUnlessLong(t)
	v := newGrowingVolume(t)
	v.grow()
	t.Logf("%d requests", v.load.ops.Load())
	if failures := v.load.takeFailures(); len(failures) > 0 {
		t.Errorf("%d requests failed, and the first is %v", len(failures), failures[0])
	}
	v.verify()
}

func TestConvertedVolumeGrowsDespiteKillsAndAFailedDrive(t *testing.T) {
	needLong(t, "it restarts the server 20 times")
	v := newGrowingVolume(t)
	v.kills = random(121)
	v.grow()
	v.verify()
}

// A drain could move the only copy to such a path, where its disk would later hide it.
func TestUnmountedPathIsAddedOnlyWithForce(t *testing.T) {
	t.Parallel()
	needMounts(t)
	s := newServer(t, 1, "--shutdown-delay", "0s")
	s.onTmpfs(t, 0, 512<<20)
	s.start()
	paths := s.restartWithNewPaths(2)

	wantText(t, s.adminExit(3, "drive", "add", paths[0]), "is the new disk mounted?")
	if files := names(t, paths[0]); len(files) > 0 {
		t.Errorf("the rejected request has created %q", files)
	}
	s.onTmpfs(t, 1, 512<<20)
	s.adminExit(0, "drive", "add", paths[0])

	s.adminExit(3, "drive", "add", paths[1])
	s.adminExit(0, "drive", "add", paths[1], "--force")
}

func TestStandaloneServerDrainsAnUnfinishedReplacement(t *testing.T) {
	t.Parallel()
	s := start(t, 4, "--profile", "2+1", "--shutdown-delay", "0s")
	m := &member{server: s}
	m.makeBucket(loadBucket)
	stock := putStock(t, newMinioStore(t, s, loadBucket), 20, 12)
	s.waitHealthy(time.Minute)
	path := s.restartWithNewPaths(1)[0]

	s.adminExit(0, "heal", "limit", "64KiB")
	s.takeDrive(0)
	s.runAdmin("drive", "replace", path, "--old", "1", "--yes", "--no-wait")
	s.runAdmin("drive", "drain", "5", "--yes")
	if n, err := s.replacements(); n != 1 {
		t.Fatalf("%d replacements are unfinished (%v), want 1", n, err)
	}
	s.adminExit(0, "heal", "limit", "off")
	s.awaitDrives(3)
	s.waitHealthy(5 * time.Minute)

	s.dirs = s.dirs[1:4]
	s.withoutEachDrive(func() {
		for key, body := range stock {
			m.get(loadBucket, key, body)
		}
	})
}

// After its first drive has left, a server must have everything that it needs on the added drives.
func TestGrownServerSurvivesWithoutItsFirstDrive(t *testing.T) {
	t.Parallel()
	_, metadata := metadataDirs(t, 2)
	spare := t.TempDir()
	s := start(t, 1, "--shutdown-delay", "0s", "--spare", spare, "--spare-after", "1h")
	m := &member{server: s}
	body := randomBody(1, 300_000)
	m.makeBucket("photos")
	m.put("photos", "k", body)
	(&runbookOperator{t: t, s: s}).createStrictBucket("vault")
	backup := filepath.Join(t.TempDir(), "backup")
	s.adminExit(0, "backup", "--file", backup, "--server-drive", s.dirs[0])

	s.args = append(s.args, metadata)
	for _, path := range s.restartWithNewPaths(3) {
		s.adminExit(0, "drive", "add", path)
	}
	wantText(t, s.adminExit(3, "layout", "plan", "--profile", "2+1"), acceptRisk)
	s.args = append(s.args, acceptRisk)
	s.restartWithNewPaths(0)
	s.applyPlan(4, "--profile", "2+1", "--drain-drive", "1")
	s.awaitDrives(3)
	s.awaitParity()
	s.stop(time.Minute)
	all := s.dirs

	t.Log("a start with too few paths says so")
	s.dirs = all[:1]
	s.failsToStart("add their paths to the command line")
	s.dirs = all[1:2]
	s.launch()
	s.says("the command line has too few paths")
	poll(t, time.Minute, 100*time.Millisecond, "the readiness check to name the cause", func() error {
		if err := s.probe("/-/ready"); err == nil || !strings.Contains(err.Error(), "too few paths") {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
	s.stop(time.Minute)
	s.dirs = all[1:]

	t.Log("salvage and repair read the added drives")
	target := t.TempDir()
	lines, _ := salvage(t, 0, append([]string{"--to", target, metadata}, s.dirs[1:]...)...)
	i := slices.IndexFunc(lines, func(l salvageLine) bool { return l.Key == "k" })
	if i < 0 || !bytes.Equal(readSalvaged(t, target, lines[i]), body) {
		t.Errorf("salvage did not copy the object: %+v", lines)
	}
	if out, stderr, err := s.ostraka(append([]string{"repair", "--yes", metadata}, s.dirs...)...); err != nil {
		t.Errorf("repair: %v\n%s%s", err, out, stderr)
	}

	t.Log("a backup from the time of the first drive is restored")
	s.adminExit(0, "restore", "--drive", s.dirs[0], "--replace", backup)
	s.args = append(s.args, "--spare-after", "1s")
	s.start()
	m.get("photos", "k", body)
	wantText(t, s.adminExit(0, "undo-window", "list"), "vault")
	s.adminExit(0, "backup", "--file", backup+"2", "--server-drive", s.dirs[2])

	t.Log("the hot spare replaces an added drive")
	s.waitHealthy(5 * time.Minute)
	s.takeDrive(0)
	s.says("replacing a failed drive with a hot spare")
	s.waitHealthy(5 * time.Minute)

	t.Log("the server becomes a cluster")
	s.stop(time.Minute)
	s.dirs = []string{all[2], all[3], spare}
	s.args = []string{metadata, acceptRisk, "--shutdown-delay", "0s", "--node-address", freeAddress(t), "--gossip-address", freeAddress(t),
		"--cluster-secret-file", filepath.Join(t.TempDir(), "secret")}
	s.start()
	m.put("photos", "later", body)
	s.withoutEachDrive(func() { m.get("photos", "k", body) })
}
