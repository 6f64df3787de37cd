package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
)

// This file changes settings while one process is cut off from the leader, and checks that no request
// that starts after the acknowledgment acts on the old value. Requests to the object store have no
// freshness.Check, so only the fence protects them. HTTP requests depend on the revision check.

// The protections that a run can disable.
const (
	theFence         = "fence"
	theRevisionCheck = "revision check"
)

// unfencedCluster is a cluster whose drives ignore the fences that requests send.
type unfencedCluster struct{ engine.Cluster }

func (c unfencedCluster) All() engine.Found { return unfencedDrives{c.Cluster.All()} }

type unfencedDrives struct{ engine.Found }

func (all unfencedDrives) Shards(num uint16) (node.Drive, bool) {
	d, ok := all.Found.Shards(num)
	return unfencedDrive{d}, ok
}

type unfencedDrive struct{ node.Drive }

func (unfencedDrive) Fence(context.Context, *metadata.FenceRequest) error { return nil }

// settingsShapes lists clusters that can confirm a change while any one node is missing.
var settingsShapes = []shape{
	{erasure.Profile{Data: 2, Parity: 1}, []int{1, 1, 1}, 3, false},
	{erasure.Profile{Data: 2, Parity: 2}, []int{1, 1, 1, 1, 1}, 3, false},
}

// isolations lists the ways in which a process misses a change. A paused process exchanges nothing
// until its first request, and then still does not hear the leader.
var isolations = []string{"pause", "partial", "one-way"}

// settingChanges lists the changes. Each function prepares a bucket, calls trial.change, and checks
// requests through the isolated process.
var settingChanges = map[string]func(*trial){
	"versioning": (*trial).enableVersioning, "retention": (*trial).setRetention, "encryption": (*trial).setEncryption,
	"key": (*trial).revokeKey, "recreation": (*trial).recreateBucket,
}

// trial is one change of a setting during one isolation.
type trial struct {
	g                       *grid
	ctx                     context.Context
	isolation, bucket       string
	leader, changer, victim *server
}

// stateKeys is a key source with the root key and the keys in a process's control plane.
type stateKeys struct{ s *server }

// Secret implements auth.KeySource.
func (k stateKeys) Secret(ctx context.Context, id string) (string, auth.Identity, bool) {
	if k.s.raft != nil {
		if key, ok := k.s.raft.State().AccessKey(id); ok {
			return key.Secret, auth.Identity{AccountID: key.Account, AccessKeyID: id, Root: true}, true
		}
	}
	return rootKey{}.Secret(ctx, id)
}

// lacks reports whether the run has disabled a protection.
func (w *world) lacks(protection string) bool { return w.grid != nil && w.grid.without == protection }

// runTrials tries every change during each of the given isolations.
func (g *grid) runTrials(isolations []string) {
	defer g.end()
	if err := g.found(); err != nil {
		g.w.failf("failed to create the cluster: %v", err)
		return
	}
	for _, isolation := range isolations {
		for _, name := range []string{"versioning", "retention", "encryption", "key", "recreation"} {
			var leader *machine
			if !g.await("a leader", func() string {
				if leader = g.leader(nil); leader == nil {
					return "there is none"
				}
				return ""
			}) {
				return
			}
			rest := slices.DeleteFunc(g.all(), func(m *machine) bool { return m == leader })
			g.w.rng.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
			t := &trial{g: g, ctx: context.Background(), isolation: isolation, bucket: name + "-" + isolation,
				leader: leader.process(), victim: rest[0].process(), changer: []*machine{leader, rest[1]}[g.w.rng.IntN(2)].process()}
			g.w.tracef("%s: %s is isolated from %s", t.bucket, rest[0].name, leader.name)
			t.createBucket(name == "retention", "old")
			settingChanges[name](t)
			g.wires.edit(func() { clear(g.wires.lost) })
			sleep(5 * time.Second)
		}
	}
}

func (t *trial) failf(format string, args ...any) {
	t.g.w.failf("%s: %s", t.bucket, fmt.Sprintf(format, args...))
}

// must retries f after temporary errors, and fails the run if it never succeeds.
func (t *trial) must(what string, f func() error) {
	ctx, cancel := context.WithTimeout(t.ctx, time.Minute)
	defer cancel()
	if err := insist(ctx, f); err != nil {
		t.failf("failed to %s: %v", what, err)
	}
}

func (t *trial) put(s *server, content string) (object.Info, error) {
	return s.store.Put(t.ctx, t.bucket, "k", strings.NewReader(content), object.PutOptions{Size: int64(len(content))})
}

func (t *trial) createBucket(lock bool, content string) {
	t.must("create the bucket", func() error {
		_, err := t.changer.store.CreateBucket(t.ctx, t.bucket, object.CreateBucketOptions{Owner: rootAccount, ObjectLock: lock})
		if errors.Is(err, object.ErrBucketOwned) {
			return nil
		}
		return err
	})
	t.must("fill the bucket", func() error {
		_, err := t.put(t.changer, content)
		return err
	})
}

// change isolates the victim, and returns as soon as the change that f makes is acknowledged.
func (t *trial) change(f func() error) {
	t.must("refresh the victim", func() error { return t.victim.raft.Refresh(t.ctx) })
	wires, victim, leader := t.g.wires, t.victim.member.m.num, t.leader.member.m.num
	cutLeader := func() {
		clear(wires.lost)
		wires.lost[[2]int{leader, victim}], wires.lost[[2]int{victim, leader}] = true, t.isolation != "one-way"
	}
	if t.isolation == "pause" {
		machines := t.g.all()
		wires.edit(func() {
			for _, m := range machines {
				wires.lost[[2]int{m.num, victim}], wires.lost[[2]int{victim, m.num}] = m.num != victim, m.num != victim
			}
		})
		defer wires.edit(cutLeader)
	} else {
		wires.edit(cutLeader)
	}
	sleep(time.Duration(t.g.w.rng.IntN(6000)) * time.Millisecond)
	t.must("change the setting", f)
	if t.leader.raft.State().HasUnconfirmedSettings() {
		t.failf("the change is unconfirmed, although only one node is missing")
	}
}

// request sends HTTP requests through the victim until the status is not 503.
func (t *trial) request(access, method, path string) (response *httptest.ResponseRecorder) {
	t.must(method+" "+path, func() error {
		req := httptest.NewRequestWithContext(t.ctx, method, "http://sim.test"+path, nil)
		req.RequestURI = req.URL.RequestURI()
		response = httptest.NewRecorder()
		if err := auth.SignRequest(req, auth.Credentials{AccessKeyID: access, Secret: rootSecret}, "us-east-1", "s3", auth.HashPayload(nil), t.victim.now()); err != nil {
			return err
		}
		if t.victim.handler.ServeHTTP(response, req); response.Code == http.StatusServiceUnavailable {
			return errs.E("sim", errs.Unavailable, response.Body.String())
		}
		return nil
	})
	return response
}

func (t *trial) enableVersioning() {
	t.change(func() error { return t.changer.store.SetVersioning(t.ctx, t.bucket, object.Enabled) })
	t.must("overwrite the object", func() error {
		_, err := t.put(t.victim, "new")
		return err
	})
	t.must("read the earlier version", func() error {
		o, err := t.changer.store.Get(t.ctx, t.bucket, "k", object.GetOptions{VersionID: new(object.NullVersion)})
		if err != nil {
			return err
		}
		defer o.Close()
		var content bytes.Buffer
		if _, err = o.WriteTo(&content); err == nil && content.String() != "old" {
			t.failf("outdated settings: an overwrite has destroyed the earlier data")
		}
		return err
	})
}

func (t *trial) setRetention() {
	t.change(func() error {
		return t.changer.store.SetBucketConfig(t.ctx, t.bucket, bucket.LockDocument, bucket.Retention{Mode: bucket.Compliance, Days: 1}.Encode())
	})
	t.must("write an object", func() error {
		info, err := t.put(t.victim, "new")
		if err == nil && info.RetainMode != bucket.Compliance {
			t.failf("outdated settings: a new version has no retention")
		}
		return err
	})
}

func (t *trial) setEncryption() {
	t.change(func() error {
		return t.changer.store.SetBucketConfig(t.ctx, t.bucket, bucket.EncryptionDocument, (&bucket.Encryption{Algorithm: bucket.AES256}).Encode())
	})
	t.must("write an object", func() error {
		b, _ := t.victim.control.Bucket(t.bucket) // A writer encrypts as this revision specifies.
		_, err := t.victim.store.Store.Put(t.ctx, b, "k", strings.NewReader("new"), object.PutOptions{Size: 3})
		if err == nil && b.Config.Encryption() == nil {
			t.failf("outdated settings: a new object is not encrypted")
		}
		return err
	})
}

func (t *trial) revokeKey() {
	key := cluster.AccessKey{ID: "AK" + strings.ToUpper(t.isolation), Secret: rootSecret, Account: rootAccount}
	t.must("create the key", func() error { return t.changer.raft.PutAccessKey(t.ctx, key) })
	t.change(func() error { return t.changer.raft.DeleteAccessKey(t.ctx, key.ID) })
	path := "/" + t.bucket
	requests := [][2]string{{"GET", path + "/k"}, {"DELETE", path + "/k"}, {"GET", path + "?list-type=2"}, {"GET", "/"}, {"HEAD", path}}
	for _, i := range t.g.w.rng.Perm(len(requests)) { // Only the first one finds the old state.
		if r := t.request(key.ID, requests[i][0], requests[i][1]); r.Code != http.StatusForbidden {
			t.failf("outdated settings: %v with a deleted key has the status %d", requests[i], r.Code)
		}
	}
	if r := t.request(rootAccess, "GET", path+"/k"); r.Body.String() != "old" {
		t.failf("outdated settings: a denied request has changed the object: %d %s", r.Code, r.Body)
	}
}

func (t *trial) recreateBucket() {
	t.change(func() error {
		_, err := t.changer.store.Delete(t.ctx, t.bucket, "k", object.DeleteOptions{})
		if err == nil {
			err = t.changer.store.DeleteBucket(t.ctx, t.bucket)
		}
		if err != nil && !errors.Is(err, object.ErrNoSuchBucket) {
			return err
		}
		t.createBucket(false, "new")
		return nil
	})
	requests := [][2]string{{"/k", "new"}, {"?list-type=2", "<Key>k</Key>"}}
	for _, i := range t.g.w.rng.Perm(len(requests)) {
		if r := t.request(rootAccess, "GET", "/"+t.bucket+requests[i][0]); r.Code != http.StatusOK || !strings.Contains(r.Body.String(), requests[i][1]) {
			t.failf("outdated settings: GET %s misses the new bucket's object: %d %s", requests[i][0], r.Code, r.Body)
		}
	}
}

// playTrials runs the trials of one seed without the given protection, and returns the problems.
func playTrials(t *testing.T, seed uint64, without string, isolations []string) (problems []string) {
	t.Helper()
	if raceEnabled {
		t.Skip("a simulated cluster is too slow under the race detector")
	}
	left := bubble(t, func() {
		w := newGrid(seed, *flagTrace, options{cluster: true, shape: &settingsShapes[seed%2]})
		w.grid.without = without
		w.grid.runTrials(isolations)
		w.bury()
		if problems = w.problems; *flagTrace {
			fmt.Print(w.trace.String())
		}
	})
	if left != "" {
		problems = append(problems, left)
	}
	return problems
}

// Even seeds have three storage nodes, and odd ones have five. For more runs, use -runs and -from.
func TestClusterActsOnCurrentSettings(t *testing.T) {
	skipIfShort(t)
	from, runs := *flagFrom, max(*flagRuns, 2)
	if *flagSeed != 0 {
		from, runs = *flagSeed, 1
	}
	for seed := from; seed < from+uint64(runs); seed++ {
		for _, problem := range playTrials(t, seed, "", isolations) {
			t.Errorf("seed %d: %s", seed, problem)
		}
	}
}

func TestSettingsTrialsDetectAMissingProtection(t *testing.T) {
	for without, changes := range map[string][]string{theFence: {"versioning", "retention", "encryption"}, theRevisionCheck: {"key", "recreation"}} {
		const seed = 2
		problems := playTrials(t, seed, without, []string{"pause"})
		for _, change := range changes {
			if !slices.ContainsFunc(problems, func(p string) bool { return strings.Contains(p, change+"-pause: outdated settings") }) {
				t.Errorf("seed %d: without the %s, the trial of %s has passed; problems: %q", seed, without, change, problems)
			}
		}
	}
}
