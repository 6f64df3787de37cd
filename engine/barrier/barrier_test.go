package barrier

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

const publicObjects = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::site/*"}]}`

var discard = slog.New(slog.DiscardHandler)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// store is a control plane on one drive. It records the drive after each write, as a power cut would
// leave it.
type store struct {
	metadata.KV
	fs      *vfs.MemFS
	set     *node.Set
	control *cluster.Control

	mu      sync.Mutex
	crashes []*vfs.MemFS
}

// Apply implements metadata.KV.
func (s *store) Apply(b *metadata.Batch, sync bool) error {
	err := s.KV.Apply(b, sync)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.crashes = append(s.crashes, s.fs.CrashClone(vfs.CrashCloneCfg{}))
	return err
}

func (s *store) takeCrashes() []*vfs.MemFS {
	s.mu.Lock()
	defer s.mu.Unlock()
	crashes := s.crashes
	s.crashes = nil
	return crashes
}

func openStore(t *testing.T, fs *vfs.MemFS, version uint64) *store {
	set, err := node.OpenSet(t.Context(), []string{"/d"}, node.Options{FS: fs, WatchEvery: -1})
	check(t, err)
	t.Cleanup(func() { check(t, set.Close(context.Background())) })

	copies := (&engine.Drives{Set: set}).Copies()
	s := &store{KV: copies[0].KV, fs: fs, set: set}
	copies[0].KV = s
	s.control, err = cluster.Open(t.Context(), cluster.Config{Drives: copies, Behind: cluster.Version - version, Logger: discard})
	check(t, err)
	t.Cleanup(func() { s.control.Close() })
	return s
}

// newStore creates a store whose bucket "site" has Object Lock and the given policy.
func newStore(t *testing.T, version uint64, policy string) *store {
	ctx := t.Context()
	fs := vfs.NewCrashableMem()
	check(t, fs.MkdirAll("/d", 0o755))
	root, err := fs.OpenDir("/")
	check(t, err)
	check(t, root.Sync())
	check(t, root.Close())

	s := openStore(t, fs, version)
	layout, err := placement.NewLayout([]placement.Drive{{Num: 1, ID: s.set.Founders()[0].Drive}}, erasure.Profile{Data: 1}, 3)
	check(t, err)
	check(t, s.control.Init(ctx, s.set.Cluster(), layout, cluster.Account{ID: "a"}, cluster.AccessKey{}))
	b, err := s.control.CreateBucket(ctx, bucket.Bucket{Name: "site", Owner: "a", Versioning: bucket.Enabled, ObjectLock: true})
	check(t, err)
	bindings := []bucket.Binding{{ARN: "arn:aws:iam::123456789012:user/bob", ID: "AIDABOB"}}
	check(t, s.control.SetBucketConfig(ctx, b.ID, bucket.PolicyDocument, bucket.EncodePolicy(policy, bindings)))
	return s
}

// pass runs the barrier until it passes or has an obstacle other than the election.
func (s *store) pass(t *testing.T, c Config) (obstacle Obstacle) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c.Control = s.control
	c.Logger = discard
	c.Report = func(o Obstacle) {
		if o.Cause != missingLeader().Cause {
			obstacle = o
			cancel()
		}
	}
	if err := New(c).Pass(ctx); (err == nil) != (obstacle.Cause == "") {
		t.Fatalf("Pass returned %v with the obstacle %+v", err, obstacle)
	}
	return obstacle
}

func wantCorrected(t *testing.T, s *cluster.State) {
	t.Helper()
	b, _ := s.Bucket("site")
	document := string(b.Config.Document(bucket.PolicyDocument))
	if strings.Contains(document, "s3:ListBucket") || !strings.Contains(document, "AIDABOB") {
		t.Errorf("want no listing and the same bindings in %q", document)
	}
}

func TestPowerCutAtEveryWriteLeavesNoUncorrectedPolicy(t *testing.T) {
	s := newStore(t, 6, declare.WithImpliedListing("site", publicObjects))
	s.takeCrashes()
	s.pass(t, Config{})

	crashes := s.takeCrashes()
	if len(crashes) < 2 {
		t.Fatalf("the barrier made %d writes, want at least 2", len(crashes))
	}
	for _, fs := range crashes {
		restarted := openStore(t, fs, upgrade.Version)
		restarted.pass(t, Config{})
		if got := restarted.control.State().Version; got != upgrade.Oldest {
			t.Errorf("the cluster version is %d, want %d", got, upgrade.Oldest)
		}
		wantCorrected(t, restarted.control.State())
	}
}

func TestPoliciesAreAlsoCorrectedWithoutTheBarrier(t *testing.T) {
	s := newStore(t, upgrade.Oldest, declare.WithImpliedListing("site", publicObjects))
	if !slices.ContainsFunc(s.control.State().Buckets(), needsCorrection) {
		t.Fatal("test setup: the policy is correct")
	}
	wantCorrected(t, CorrectState(s.control.State()))

	CorrectRemainingPolicies(t.Context(), s.control, discard)
	wantCorrected(t, s.control.State())
}

func TestObstaclesLeaveTheVersionUnchanged(t *testing.T) {
	replicas := strings.Replace(publicObjects, "s3:*", "s3:Replicate*", 1)
	oldNode := func(context.Context) []string { return []string{"node n2"} }
	for name, c := range map[string]struct {
		version   uint64
		policy    string
		lockAhead time.Duration
		config    Config
		want      string // part of the obstacle, or "" if there is none
	}{
		"old node":            {version: 7, config: Config{OldProcesses: oldNode, AcceptRisks: true}, want: "node n2"},
		"gateway":             {version: 7, config: Config{Gateway: true}, want: "only a storage node"},
		"replicas":            {version: 2, policy: replicas, want: "policy of bucket site"},
		"replicas, accepted":  {version: 2, policy: replicas, config: Config{AcceptRisks: true}},
		"replicas, denied":    {version: 2, policy: strings.Replace(replicas, "Allow", "Deny", 1)},
		"replicas, in effect": {version: 3, policy: replicas},
		"lock time":           {version: 5, lockAhead: 48 * time.Hour, want: "retentions in bucket site"},
		"lock time, accepted": {version: 5, lockAhead: 48 * time.Hour, config: Config{AcceptRisks: true}},
		"lock time, harmless": {version: 6, lockAhead: 48 * time.Hour},
		"lock time, correct":  {version: 5},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t, c.version, cmp.Or(c.policy, publicObjects))
			lockTime := fields.AppendFixed(nil, 1, uint64(time.Now().Add(c.lockAhead).UnixMilli()))
			_, err := s.control.PutDocument(t.Context(), cluster.Document{Collection: "lock", Key: "time", Value: lockTime})
			check(t, err)

			obstacle := s.pass(t, c.config)
			got := obstacle.Cause + strings.Join(obstacle.Affected, "; ")
			if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("the obstacle is %q, want %q", got, c.want)
			}
			if raised := !s.control.State().BelowOldest(); raised != (c.want == "") {
				t.Errorf("the cluster version is %d", s.control.State().Version)
			}
		})
	}
}
