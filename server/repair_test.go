package server

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/recovery/repair"
	"github.com/ostraka/ostraka/recovery/salvage"
	"github.com/ostraka/ostraka/upkeep/health"
)

// runInVirtualTime is like t.Run, but runs f in a synctest bubble.
func runInVirtualTime(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// damagedStore is a standalone server whose files a test damages. It runs in virtual time.
type damagedStore struct {
	*testing.T
	rng     *rand.Rand
	cfg     *config.Server
	objects map[string]string // by request path
}

// newDamagedStore returns a stopped server with a user, and with objects in tables and in the log.
func newDamagedStore(t *testing.T, drives int, profile string, separateMetadata bool) *damagedStore {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	x := &damagedStore{T: t, rng: rand.New(rand.NewPCG(seed, 1)), cfg: testConfig(), objects: map[string]string{}}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // Some goroutines exit only after their timeouts.
	for range drives {
		x.cfg.Drives = append(x.cfg.Drives, t.TempDir())
		if separateMetadata {
			x.cfg.MetadataDirs = append(x.cfg.MetadataDirs, t.TempDir())
		}
	}
	x.cfg.AcceptMetadataRisk = true
	x.cfg.Profile = profile
	x.cfg.TestLayoutBits = 4
	x.cfg.RootAccessKey = accessKeyOf("root")
	x.cfg.RootSecretKey = siteSecret

	s := x.open()
	state := "buckets: {data: {}}\nusers:\n  reader: {keys: {" + accessKeyOf("reader") + ": 'env:SECRET'}, " +
		"inline: {p: {Version: 2012-10-17, Statement: [{Effect: Allow, Action: ['s3:*'], Resource: '*'}]}}}\n"
	applyState(t, s.stack, state, declare.Options{Secrets: func(declare.Reference) (string, error) { return siteSecret, nil }})
	x.fill(s, 120)
	mustClose(t, s.stack)
	s = x.open() // The start moves the log to tables and blob files.
	x.fill(s, 12)
	x.put(s, 2_200_000) // Its shards are files, not entries of packs.
	x.await("the store is healthy", func() bool { return s.engine.Healer.Status().State == health.StateHealthy })
	mustClose(t, s.stack)
	return x
}

func (x *damagedStore) open() replicationSite {
	x.Helper()
	s, err := tryOpen(x.T, x.cfg)
	mustSucceed(x.T, err)
	x.Cleanup(func() { mustClose(x.T, s) })
	return replicationSite{s, x.T}
}

func (x *damagedStore) fill(s replicationSite, n int) {
	for i := range n {
		x.put(s, []int{300, 300, 300, 300, 20_000, 150_000}[i%6])
	}
}

func (x *damagedStore) put(s replicationSite, size int) {
	body := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, x.rng.Uint64()))).Read(body) // It never fails.
	path := fmt.Sprintf("/data/%04d", len(x.objects))
	s.want(200, "root", "PUT", path, string(body))
	x.objects[path] = string(body)
}

func (x *damagedStore) await(condition string, holds func() bool) {
	x.Helper()
	for end := time.Now().Add(10 * time.Minute); !holds(); time.Sleep(time.Second) {
		if time.Now().After(end) {
			x.Fatalf("gave up waiting until %s", condition)
		}
	}
}

// files returns the files of a drive and its metadata directory that are not empty.
func (x *damagedStore) files(drive int) (paths []string) {
	roots := []string{x.cfg.Drives[drive]}
	if x.cfg.MetadataDirs != nil {
		roots = append(roots, x.cfg.MetadataDirs[drive])
	}
	for _, root := range roots {
		mustSucceed(x.T, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
			if err == nil && info.Mode().IsRegular() && info.Size() > 0 && !strings.Contains(path, "retired-") {
				paths = append(paths, path)
			}
			return err
		}))
	}
	return paths
}

// change modifies a file.
func (x *damagedStore) change(path string, modify func([]byte)) {
	b, err := os.ReadFile(path)
	mustSucceed(x.T, err)
	modify(b)
	mustSucceed(x.T, os.WriteFile(path, b, 0o600))
}

// damageTable destroys a block of records in the largest table of a drive. The server still starts.
func (x *damagedStore) damageTable(drive, at int) {
	var table string
	var size int64
	for _, path := range x.files(drive) {
		if info, err := os.Stat(path); err == nil && strings.HasSuffix(path, ".sst") && info.Size() > size {
			table = path
			size = info.Size()
		}
	}
	x.change(table, func(b []byte) { copy(b[at:], "destroyed") })
}

// unreadable returns the objects that a user cannot read. It fails if one has the wrong contents.
func (x *damagedStore) unreadable(s replicationSite, user string) (paths []string) {
	x.Helper()
	for path, body := range x.objects {
		r := httptest.NewRequest("GET", "http://localhost"+path, nil)
		r.RequestURI = path
		keys := auth.Credentials{AccessKeyID: accessKeyOf(user), Secret: siteSecret}
		mustSucceed(x.T, auth.SignRequest(r, keys, "us-east-1", "s3", auth.HashPayload(nil), time.Now()))
		w := httptest.NewRecorder()
		aborted := serveUntilAborted(s.handler, w, r)
		switch got := w.Body.String(); {
		case w.Code != 200 || aborted && len(got) < len(body) && strings.HasPrefix(body, got):
			paths = append(paths, path)
		case got != body:
			x.Fatalf("%s has the wrong contents", path)
		}
	}
	return paths
}

// serveUntilAborted reports whether h has aborted its response, as it does at a damaged block in the
// middle of an object.
func serveUntilAborted(h http.Handler, w http.ResponseWriter, r *http.Request) (aborted bool) {
	defer func() {
		p := recover()
		if aborted = p == http.ErrAbortHandler; p != nil && !aborted {
			panic(p)
		}
	}()
	h.ServeHTTP(w, r)
	return false
}

// metadataPlacements returns the values of separateMetadata that a test covers. A short test covers one.
func metadataPlacements() []bool {
	if testing.Short() {
		return []bool{rand.IntN(2) == 0}
	}
	return []bool{false, true}
}

// scrub runs a scrub of all drives, and waits until it has ended or found damaged records.
func (x *damagedStore) scrub(s replicationSite) {
	began := time.Now()
	time.Sleep(time.Second) // A scrub can take no virtual time.
	s.engine.Healer.StartScrub(0)
	x.await("the scrub ends", func() bool {
		isRunning := func(scrub health.ScrubStatus) bool {
			d, open := s.drives.Local(scrub.Drive)
			return open && len(d.Identity().Rebuilds) == 0 && !scrub.LastDone.After(began)
		}
		// A drive examines new damage after a second.
		return time.Since(began) > 3*time.Second && !slices.ContainsFunc(s.engine.Healer.Scrubs(), isRunning)
	})
}

// awaitRedundancy waits until all drives are intact, and all old databases are removed.
func (x *damagedStore) awaitRedundancy(s replicationSite) {
	x.Helper()
	defer func() {
		x.Logf("the status is %v, and the damaged drives are %v", s.engine.Healer.Status().Why, s.drives.Damaged())
	}()
	x.await("full redundancy returns", func() bool {
		isUnfinished := func(d *disk.Drive) bool { return len(d.OldDatabases()) > 0 || d.Damage() != disk.DatabaseDamage{} }
		open := s.drives.Open()
		return len(open) == len(x.cfg.Drives) && !slices.ContainsFunc(open, isUnfinished) && s.engine.Healer.Status().State == health.StateHealthy
	})
}

func (x *damagedStore) repair(drives []string, confirm error) (result *repair.Result, plan string, err error) {
	result, err = repair.Databases(x.Context(), repair.Request{Drives: drives, MetadataDirs: x.cfg.MetadataDirs, Confirm: func(lines []string) error {
		plan = strings.Join(lines, "\n")
		return confirm
	}})
	return result, plan, err
}

func TestDamagedRecordsAreRebuiltInPlace(t *testing.T) {
	for _, separateMetadata := range metadataPlacements() {
		runInVirtualTime(t, fmt.Sprint("metadata directories ", separateMetadata), func(t *testing.T) {
			x := newDamagedStore(t, 3, "2+1", separateMetadata)
			x.damageTable(0, 100)
			s := x.open()
			x.scrub(s)
			x.await("the drive is replaced", func() bool { return s.control.State().Retired(1) })
			x.awaitRedundancy(s)
			for _, job := range s.engine.Healer.Status().Jobs {
				if job.Kind == health.KindRebuild && job.Bytes > 400_000 {
					t.Errorf("the rebuild has copied %d bytes, want only those of the small objects", job.Bytes)
				}
			}
			mustClose(t, s.stack)

			x.cfg.Drives[1] = t.TempDir() // The disk is not mounted.
			if bad := x.unreadable(x.open(), "reader"); len(bad) > 0 {
				t.Errorf("%d objects are unreadable without another drive", len(bad))
			}
		})
	}
}

func TestRepairOfASingleDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 1, "", false)
		x.damageTable(0, 100)
		s := x.open()
		before := x.unreadable(s, "reader")
		x.await("the doctor advises the repair", func() bool {
			return slices.ContainsFunc(s.stack.admin.Findings(t.Context()), func(f admin.Finding) bool {
				steps := f.Branches[len(f.Branches)-1].Steps
				return f.Code == doctor.DatabaseDamaged && len(steps) == 3 && steps[1].Shell() == "ostraka repair "+x.cfg.Drives[0]
			})
		})
		if _, _, err := x.repair(x.cfg.Drives, nil); !errs.Is(err, errs.Precondition) || len(before) == 0 || len(before) > 60 {
			t.Fatalf("%d objects are unreadable, and a repair beside the server returned %v, want a few and a refusal", len(before), err)
		}
		mustClose(t, s.stack)

		stopped, err := salvage.Examine(t.Context(), x.cfg.Drives, nil)
		mustSucceed(t, err)
		if !slices.Equal(stopped.Repair, x.cfg.Drives) {
			t.Errorf("the doctor advises a repair of %v, want %v", stopped.Repair, x.cfg.Drives)
		}
		declined := errors.New("declined")
		if _, plan, err := x.repair(x.cfg.Drives, declined); !errors.Is(err, declined) || !strings.Contains(plan, `keys up to "data/00`) {
			t.Fatalf("got %v and the plan\n%s\nwant the range of lost keys", err, plan)
		}
		result, _, err := x.repair(x.cfg.Drives, nil)
		mustSucceed(t, err)
		if result.Loss != 1 {
			t.Fatalf("got %+v, want the loss 1", result)
		}

		s = x.open()
		after := x.unreadable(s, "reader")
		var unrecorded []string
		for _, e := range x.listLost(s, false) {
			if e.State == "unrecorded" {
				unrecorded = append(unrecorded, "/data/"+e.Key)
			}
		}
		slices.Sort(after)
		slices.Sort(unrecorded)
		if len(after) > len(before) || !slices.Equal(after, unrecorded) {
			t.Errorf("the unreadable objects are %v, and the unrecorded ones %v, want the same, and at most %d", after, unrecorded, len(before))
		}
		s.want(200, "reader", "PUT", after[0], "new")
		if len(s.drives.Open()[0].OldDatabases()) != 1 {
			t.Error("the old database was not kept")
		}
		s.admin(200, "root", "lost/release", map[string]uint64{"id": result.Loss})
		x.awaitRedundancy(s)
	})
}

func TestRepairMergesTheDamagedDrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 3, "2+1", false)
		x.damageTable(0, 100)
		x.damageTable(1, 100)
		if _, _, err := x.repair(x.cfg.Drives[:2], nil); !errs.Is(err, errs.Precondition) || !strings.Contains(err.Error(), "drive 3 is offline") {
			t.Fatalf("a repair without drive 3 returned %v, want a refusal", err)
		}
		result, _, err := x.repair(x.cfg.Drives, nil)
		mustSucceed(t, err)
		if len(result.Drives) != 2 {
			t.Fatalf("got %+v, want two repaired drives", result)
		}

		x.cfg.Drives[2] = t.TempDir() // Only this drive had the damaged records.
		if bad := x.unreadable(x.open(), "reader"); len(bad) > 0 {
			t.Errorf("%d objects are unreadable from the repaired drives", len(bad))
		}
	})
}

func TestRepairCompletesALostControlPlaneFromTheRecoveryFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 1, "", false)
		for _, path := range x.files(0) {
			if strings.HasSuffix(path, ".log") {
				x.change(path, func(b []byte) { clear(b[:min(len(b), 4096)]) })
			}
			if strings.HasSuffix(path, ".sst") {
				x.change(path, func(b []byte) { clear(b[len(b)/8 : len(b)-2000]) })
			}
		}
		_, plan, err := x.repair(x.cfg.Drives, nil)
		mustSucceed(t, err)
		if !strings.Contains(plan, "revoked ones might return") {
			t.Errorf("the plan does not warn of the control plane:\n%s", plan)
		}
		s := x.open()
		s.want(200, "root", "PUT", "/data/new", "new")
		if bad := x.unreadable(s, "root"); len(bad) == len(x.objects) {
			t.Error("all objects are unreadable")
		}
	})
}

func TestAttachGetsPastADamagedBlobFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 1, "", false)
		live := x.cfg.Drives[0]
		old := t.TempDir()
		mustSucceed(t, os.CopyFS(old, os.DirFS(live)))
		for _, path := range x.files(0) {
			if info, err := os.Stat(path); err == nil && strings.HasSuffix(path, ".blob") && info.Size() > 200_000 {
				x.change(path, func(b []byte) { copy(b[len(b)*3/4:], "destroyed") })
				x.change(old+strings.TrimPrefix(path, live), func(b []byte) { copy(b[len(b)/4:], "destroyed") })
			}
		}
		s := x.open()
		if bad := x.unreadable(s, "reader"); len(bad) == 0 {
			t.Fatal("the damage has cost no object")
		}

		s.admin(200, "root", "drives/attach", adminapi.AttachRequest{Path: old})
		if bad := x.unreadable(s, "reader"); len(bad) > 0 {
			t.Errorf("the objects %v are still unreadable", bad)
		}
	})
}
