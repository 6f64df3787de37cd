//go:build linux || darwin

package simulation

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/shardtest"
)

const (
	// stepGrace is the age at which garbage and orphans are collected, and the interval of the
	// collectors.
	stepGrace = 3 * time.Second
	// collectionTime covers the startup sweep, an orphan's way to a hole, and the removal of
	// tombstones and old databases.
	collectionTime = 4 * stepGrace
	// faultPatience limits a wait for work that a fault may block. Other waits take up to
	// recoveryPatience.
	faultPatience    = 3 * time.Second
	recoveryPatience = 15 * time.Minute
)

// stepTrial is a run of a command on a standalone server, with at most one fault.
type stepTrial struct {
	simSite
	suite    *stepSuite
	injector *stepInjector
	machine  *simMachine
	// mustSucceed is true if no fault can affect the command anymore.
	mustSucceed bool
	// metadataDirs are passed to the server at its next start.
	metadataDirs []string
}

func newStepTrial(s *stepSuite, fault stepFault) *stepTrial {
	x := &stepTrial{suite: s, mustSucceed: fault.kind == ""}
	x.root = s.root
	x.rng = rand.New(rand.NewPCG(s.seed, fault.hash(s.seed)))
	x.profile = s.command.profile
	x.injector = &stepInjector{dir: x.path(""), fault: fault, crash: x.crash}
	x.configure = func(cfg *config.Server) {
		cfg.TestLayoutBits = 1
		cfg.TestGrace = stepGrace
		cfg.TestOrphanAge = stepGrace
		cfg.TestMinPartSize = 1
		cfg.MetadataDirs = x.metadataDirs
		cfg.AcceptMetadataRisk = true
		if s.command.configure != nil {
			s.command.configure(cfg)
		}
	}
	return x
}

// path returns the path of a disk, or of the directory with all disks.
func (x *stepTrial) path(disk string) string { return filepath.Join(x.root, "n1", disk) }

// prepare creates the store of all trials.
func (x *stepTrial) prepare() {
	x.machine = x.addMachine(x.profile.N())
	for _, step := range x.suite.command.prepare {
		if !x.failed() {
			step(x)
		}
	}
	x.stop(x.machine)
	x.suite.store = captureStore(x.path(""))
	if *flagStepSave != "" {
		x.suite.store.restore(*flagStepSave)
	}
}

// run runs the command with the fault, and repeats it as the manual advises. Once garbage
// collection has had its chance to destroy data and the fault has ended, everything must be
// readable.
func (x *stepTrial) run() {
	command := x.suite.command
	check(os.RemoveAll(x.path("")))
	x.suite.store.restore(x.path(""))
	time.Sleep(time.Until(x.suite.store.captured.Add(time.Hour)))
	x.began = time.Now()
	x.machine = x.addMachine(x.profile.N() + command.addedDisks)
	x.fs.remount(x.path(""), x.rng)
	if command.online {
		x.serve()
	}

	x.injector.record(func() { command.run(x) })
	if x.powerFailed.Load() {
		x.restorePower()
	}
	if x.injector.fault.kind == lastingError {
		x.tracef("repeating the command during the fault")
		command.run(x)
		if x.serve() {
			time.Sleep(collectionTime)
		}
		x.stop(x.machine)
		x.injector.lift()
	}

	x.tracef("repeating the command after the fault")
	x.mustSucceed = true
	if !command.run(x) || !x.serve() {
		x.failf("the command or the server fails although the fault has ended")
		return
	}
	x.collectGarbage()
	if command.restoresParity {
		x.fs.fail(x.machine.paths[len(x.machine.paths)-1])
	}
	x.checkContents()
}

// crash cuts the power. Until the command has ended, the disks are at another path, so that it
// cannot change them through package os either.
func (x *stepTrial) crash() {
	x.cutPower(x.machine)
	for _, dir := range x.mountPoints() {
		x.fs.fail(dir)
	}
	check(os.Rename(x.path(""), x.path("")+".off"))
	x.powerFailed.Store(true)
	x.tracef("power cut")
}

func (x *stepTrial) restorePower() {
	x.stop(x.machine)
	synctest.Wait()
	check(os.RemoveAll(x.path("")))
	check(os.Rename(x.path("")+".off", x.path("")))
	x.remountAll()
	x.powerFailed.Store(false)
}

func (x *stepTrial) mountPoints() []string { return append([]string{x.path("")}, x.machine.paths...) }

// remountAll ends the access of all earlier processes, and discards some of their unsynced data.
func (x *stepTrial) remountAll() {
	synctest.Wait()
	for _, dir := range x.mountPoints() {
		x.fs.remount(dir, x.rng)
	}
}

// serve starts the server unless it is running, and reports whether it runs.
func (x *stepTrial) serve() bool {
	x.start(x.machine)
	return x.machine.running() && !x.powerFailed.Load()
}

// ostraka runs a command line, and reports whether it has succeeded.
func (x *stepTrial) ostraka(args ...string) bool {
	code, stdout, stderr := x.command(x.machine, args...)
	x.tracef("ostraka %s: exit code %d: %s%s", strings.Join(args, " "), code, stdout, stderr)
	return code == 0
}

// await reports whether a condition comes to hold while the server is running.
func (x *stepTrial) await(holds func() bool) bool {
	for start := time.Now(); time.Since(start) < recoveryPatience; time.Sleep(time.Second + time.Since(start)/4) {
		synctest.Wait()
		if x.powerFailed.Load() || !x.machine.running() {
			return false
		}
		if holds() {
			return true
		}
		if !x.mustSucceed && x.injector.hasStruck() && time.Since(start) > faultPatience {
			return false
		}
	}
	return false
}

func (x *stepTrial) isHealthy() bool {
	var status adminapi.HealStatus
	_, body, err := x.request(x.machine, http.MethodGet, "-/admin/v1/heal", nil)
	return err == nil && json.Unmarshal(body, &status) == nil && status.State == "healthy"
}

// identity returns the identity of the drive at path, or the zero value. It causes no steps.
func (x *stepTrial) identity(path string) disk.Identity {
	if id := disk.Inspect(x.fs.real, disk.ResolvePath(path)).Identity; id != nil {
		return *id
	}
	return disk.Identity{}
}

func (x *stepTrial) shards() (all []shardtest.Shard) {
	for _, path := range x.machine.paths {
		all = append(all, shardtest.Shards(x.fs.real, disk.ResolvePath(path))...)
	}
	return all
}

// countShards counts the different shards in files and packs. If healing has rewritten a shard
// before a drive could adopt it, the older copy stays until its pack is compacted.
func (x *stepTrial) countShards() int {
	ids := map[erasure.ShardID]bool{}
	for _, shard := range x.shards() {
		ids[shard.ID] = true
	}
	return len(ids)
}

// collectGarbage waits until the store is healthy, and has neither old databases nor unused shards.
func (x *stepTrial) collectGarbage() {
	if release := x.suite.command.release; release != nil {
		release(x)
	}
	time.Sleep(collectionTime)
	if x.injector.fault.kind == "" {
		time.Sleep(time.Minute)
		x.suite.shards = x.countShards()
	}

	hasOldDatabase := func(path string) bool { return len(x.identity(path).OldDatabases) > 0 }
	hasEnded := func() bool {
		return !slices.ContainsFunc(x.machine.paths, hasOldDatabase) && x.countShards() <= x.suite.shards && x.isHealthy()
	}
	if !x.await(hasEnded) {
		x.checkContents() // A loss is the more important problem.
		x.ostraka("doctor")
		x.failf("healing or garbage collection does not end; there are %d shards, want %d", x.countShards(), x.suite.shards)
	}
}

// checkContents compares the store with its expected contents. If those are not known yet, it
// records them.
func (x *stepTrial) checkContents() {
	got := x.readEverything()
	if x.suite.contents == nil {
		x.suite.contents = got
	}
	if len(x.suite.contents) != x.suite.command.versions {
		x.failf("the store has %d versions, want %d", len(x.suite.contents), x.suite.command.versions)
	}
	for path, want := range x.suite.contents {
		if got[path] != want {
			x.failf("data is lost: %s is %q, want %q", path, got[path], want)
		}
	}
	if len(got) > len(x.suite.contents) {
		x.failf("deleted or duplicate versions have appeared: %v", got)
	}
}

// readEverything returns the size and checksum of each version, by its path in a request.
func (x *stepTrial) readEverything() map[string]string {
	var buckets struct {
		Names []string `xml:"Buckets>Bucket>Name"`
	}
	x.decode(http.MethodGet, "", &buckets)

	contents := map[string]string{}
	for _, bucket := range buckets.Names {
		var listing struct {
			Version []struct {
				Key      string
				ID       string `xml:"VersionId"`
				IsLatest bool
			}
		}
		x.decode(http.MethodGet, bucket+"?versions", &listing)
		for _, v := range listing.Version {
			path := bucket + "/" + v.Key + "?versionId=" + v.ID
			response, body, err := x.request(x.machine, http.MethodGet, path, nil)
			if err != nil || response.StatusCode != http.StatusOK {
				x.failf("data is lost: %s is unreadable: %v", path, err)
			}
			contents[path] = fmt.Sprint(len(body), crc32.ChecksumIEEE(body), v.IsLatest)
		}
	}
	return contents
}

// send sends an S3 request that must succeed, and returns the header and body of the response.
func (x *stepTrial) send(method, path string, body []byte, header ...string) (http.Header, []byte) {
	response, data, err := x.request(x.machine, method, path, body, header...)
	if err != nil {
		x.failf("%s /%s: %v", method, path, err)
		return nil, nil
	}
	return response.Header, data
}

// decode sends an S3 request without a body, and decodes its response into result.
func (x *stepTrial) decode(method, path string, result any, header ...string) {
	_, data := x.send(method, path, nil, header...)
	if err := xml.Unmarshal(data, result); err != nil {
		x.failf("%s /%s: %v", method, path, err)
	}
}
