package server

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/recovery/backup"
)

// restoreFixture is a store with one drive.
type restoreFixture struct {
	*stack
	t   *testing.T
	dir string
}

func newRestoreFixture(t *testing.T, set func(*config.Server)) *restoreFixture {
	dir := t.TempDir()
	return &restoreFixture{opened(t, set, dir), t, dir}
}

func (f *restoreFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *restoreFixture) backUp() *backup.Backup {
	file, err := f.backups().BackUp(f.t.Context())
	f.check(err)
	b, err := backup.Parse([]byte(file))
	f.check(err)
	return b
}

func (f *restoreFixture) fill(name string) bucket.Bucket {
	b, err := f.engine.Objects.CreateBucket(f.t.Context(), name, object.CreateBucketOptions{Owner: f.account()})
	f.check(err)
	_, err = f.engine.Objects.Put(f.t.Context(), b, "key", bytes.NewReader(make([]byte, 100_000)), object.PutOptions{Size: 100_000})
	f.check(err)
	return b
}

func (f *restoreFixture) lose() {
	f.check(f.close(f.t.Context()))
	forget(f.t, f.dir)
}

func (f *restoreFixture) restore(q backup.Request) {
	f.check(errors.Join(f.close(f.t.Context()), q.Stage(f.dir)))
	f.stack = opened(f.t, nil, f.dir)
}

func TestRestoreRefusesALayoutThatIsOlderThanADrive(t *testing.T) {
	for _, installed := range []bool{false, true} {
		f := newRestoreFixture(t, nil)
		saved, d := f.backUp(), f.drives.Open()[0]
		_, err := d.Wedge(t.Context(), &metadata.WedgeRequest{Drive: d.Num(), Transition: 1, Term: 1, Floor: metadata.Ballot{Counter: metadata.MaxCounter},
			Partitions: []uint32{7}, Epochs: []uint64{1}})
		if f.check(err); installed {
			f.check(d.InstallEpoch(t.Context(), &metadata.InstallEpochRequest{Drive: d.Num(), Transition: 1, Term: 1,
				Partitions: []uint32{7}, Epochs: []uint64{2}, Floors: make([]metadata.Ballot, 1)}))
		}
		f.lose()
		f.check(backup.WriteStaged(f.dir, saved))
		start := func() error {
			cfg := testConfig(f.dir)
			_, err := tryOpen(t, cfg)
			return err
		}
		if err := start(); !errs.Is(err, errs.Precondition) || !strings.Contains(err.Error(), "ostraka salvage") {
			t.Fatalf("installed %v: got %v, want a rejection that names salvage", installed, err)
		}
		f.check(backup.Taken([]string{f.dir}))
		if err := start(); !errs.Is(err, errs.Corrupt) {
			t.Errorf("after the rejection: got %v, want drives that still have no control plane", err)
		}
	}
}

func TestForgottenBucketSurvivesHealingAndReturnsWithANewerFile(t *testing.T) {
	f := newRestoreFixture(t, nil)
	f.fill("old")
	saved, forgotten := f.backUp(), f.fill("twice")
	f.lose()
	newer, err := backup.ReadRecovery(f.dir, disk.ID{})
	f.check(errors.Join(err, os.Truncate(filepath.Join(f.dir, backup.RecoveryName), 100)))

	f.restore(backup.Request{Backup: saved})
	if b, _ := f.control.Bucket("old"); !b.Config.Closed() || b.Config.Paused() == "" {
		t.Errorf("without a recovery file, a bucket has the settings %q; want it private and paused", b.Config.Documents())
	}
	a := metadata.Address{Kind: metadata.KindObject, Bucket: forgotten.ID, Key: []byte("key")}
	f.stopUpkeep()
	f.upkeepJobs.Wait()
	f.check(f.drives.Open()[0].AddRepair(t.Context(),
		metadata.RepairRow{Address: a, Partition: f.layout().PartitionOf(a.Bucket, a.Key), Positions: []uint8{0}}))
	f.check(f.engine.Healer.Pass(t.Context()))
	_, err = f.engine.Healer.Orphans(t.Context(), 0)
	f.check(err)
	f.fill("twice")

	f.restore(backup.Request{Backup: saved, Files: []*backup.Recovery{newer}, Replace: true})
	buckets := f.control.State().Buckets()
	if len(buckets) != 3 || buckets[2].ID != forgotten.ID {
		t.Fatalf("got the buckets %+v, want old, a renamed one, and the forgotten one", buckets)
	}
	for _, b := range buckets {
		o, err := f.engine.Objects.Get(t.Context(), b, "key", object.GetOptions{})
		f.check(err)
		_, err = o.WriteTo(new(bytes.Buffer))
		o.Close()
		f.check(err)
	}
}

func TestRepeatedRestoreKeepsALossThatWasAcceptedInBetween(t *testing.T) {
	// With the profile 4+2, retiring three drives loses data, and leaves three for the control plane's voters.
	ctx, dirs := t.Context(), []string{t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()}
	f := &restoreFixture{opened(t, nil, dirs...), t, dirs[0]}
	saved := f.backUp()
	f.fill("photos")
	missed := backup.Extract(f.control.State())
	f.check(f.close(ctx))
	forget(t, dirs...)
	for _, dir := range dirs {
		f.check(os.RemoveAll(filepath.Join(dir, backup.RecoveryName)))
	}
	restore := func(q backup.Request) {
		f.check(errors.Join(f.close(ctx), q.Stage(f.dir)))
		f.stack = opened(t, nil, dirs...)
		f.stopUpkeep()
		f.upkeepJobs.Wait()
	}
	restore(backup.Request{Backup: saved})
	for num := uint16(4); num <= 6; num++ {
		_, err := f.control.BeginReplace(ctx, num, placement.Drive{ID: disk.NewID()}, dirs[num-1])
		f.check(err)
	}
	loss, _ := f.control.State().PendingLoss()
	f.check(f.control.Cluster().AcceptLoss(ctx, loss.Number))

	restore(backup.Request{Backup: saved, Files: []*backup.Recovery{missed}, Replace: true})
	s := f.control.State()
	if b, ok := s.Bucket("photos"); !ok || !strings.Contains(b.Config.Paused(), "data loss") || !s.HoldsShards(0) {
		t.Errorf("got the buckets %+v and the losses %+v; want the missed bucket, paused by a loss that holds shards", s.Buckets(), s.Losses())
	}
}

func TestRestoreClosesTheBucketsOfAnAccountWhoseUsersHaveChanged(t *testing.T) {
	f := newRestoreFixture(t, nil)
	f.fill("photos")
	account := f.iam.Operator().ID
	_, err := f.iam.Users.Create(t.Context(), account, &iam.User{Entity: iam.Entity{Name: "ann", Path: "/"}})
	f.check(err)
	saved := f.backUp()
	_, err = f.iam.Users.Change(t.Context(), account, "ann", func(u *iam.User) error { u.Disabled = true; return nil })
	f.check(err)
	f.lose()
	f.restore(backup.Request{Backup: saved})
	if b, _ := f.control.Bucket("photos"); !b.Config.Closed() || !strings.Contains(b.Config.Paused(), "users") {
		t.Errorf("got the settings %q, want a bucket that is private because of its users", b.Config.Documents())
	}
}

func TestRecoveryFileOfADataDriveHasNoCredentials(t *testing.T) {
	ssd := t.TempDir()
	withSSD := func(c *config.Server) { c.MetadataDirs, c.AcceptMetadataRisk = []string{ssd}, true }
	f := newRestoreFixture(t, withSSD)
	f.fill("photos")
	for _, collection := range []string{"secret-future", "future"} {
		_, err := f.control.PutDocument(t.Context(), cluster.Document{Collection: collection, Key: "k", Value: []byte("value of " + collection)})
		f.check(err)
	}
	root, _ := f.control.State().RootKey()
	home := f.drives.Open()[0].MetadataPath()
	f.check(f.close(t.Context()))
	for _, dir := range []string{f.dir, home} {
		raw, err := os.ReadFile(filepath.Join(dir, backup.RecoveryName))
		f.check(err)
		for text, want := range map[string]bool{"photos": true, "value of future": true, "value of secret": false,
			"ostraka-master-keys": false, root.Secret: dir == home} {
			if got := bytes.Contains(raw, []byte(text)); got != want {
				t.Errorf("the file in %s contains %q: %v, want %v", dir, text, got, want)
			}
		}
	}
}

func TestFailedRecoveryFileIsReportedAndBlocksNoChange(t *testing.T) {
	f := newRestoreFixture(t, nil)
	f.check(f.close(t.Context()))
	f.check(os.MkdirAll(filepath.Join(f.dir, backup.RecoveryName+".new", "obstacle"), 0o700))
	f.stack = opened(t, nil, f.dir)
	f.fill("photos")
	for end := time.Now().Add(time.Minute); len(f.recorder.Warnings()) == 0; f.recorder.Await(f.control.State().Applied + 1) {
		if time.Now().After(end) {
			t.Fatal("the failed write is not reported")
		}
	}
}

// The recovery files are from just before a new epoch was published.
func TestRestoreTakesOverAReplacementOnlyIfItsEpochHasServedNoWrite(t *testing.T) {
	for _, served := range []bool{false, true} {
		ctx, dirs := t.Context(), []string{t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()}
		f := &restoreFixture{opened(t, nil, dirs...), t, dirs[0]}
		b := f.fill("photos")
		f.stopUpkeep()
		f.upkeepJobs.Wait()
		r, err := f.control.BeginReplace(ctx, 4, placement.Drive{ID: disk.NewID()}, dirs[3])
		f.check(err)
		file := backup.Extract(f.control.State()).Encode()
		term, err := f.control.TakeOver(ctx, r.ID)
		f.check(err)
		partitions, floor := []uint32{f.layout().PartitionOf(b.ID, []byte("key"))}, metadata.Ballot{}
		for _, d := range f.drives.Open() {
			floor.Counter = max(floor.Counter, d.Ceiling()+1)
		}
		for _, d := range f.drives.Open()[:3] {
			_, err := d.Wedge(ctx, &metadata.WedgeRequest{Drive: d.Num(), Transition: r.ID, Term: term, Floor: floor,
				Partitions: partitions, Epochs: []uint64{1}})
			f.check(errors.Join(err, d.InstallEpoch(ctx, &metadata.InstallEpochRequest{Drive: d.Num(), Transition: r.ID, Term: term,
				Partitions: partitions, Epochs: []uint64{2}, Floors: []metadata.Ballot{floor}})))
		}
		if served {
			f.check(f.control.PublishSwap(ctx, r.ID, term, partitions))
			_, err = f.engine.Objects.Put(ctx, b, "key", strings.NewReader("new"), object.PutOptions{Size: 3})
			f.check(err)
		}
		f.check(f.close(ctx))
		forget(t, dirs...)
		for _, dir := range dirs {
			f.check(os.WriteFile(filepath.Join(dir, backup.RecoveryName), file, 0o600))
		}
		f.check(new(backup.Request).Stage(f.dir))
		cfg := testConfig(dirs...)
		s, err := tryOpen(t, cfg)
		if err == nil {
			if list := s.control.Replacements(); len(list) != 1 || list[0].Term <= term {
				t.Errorf("got the replacements %+v, want one with a term above %d", list, term)
			}
			f.check(s.close(ctx))
		}
		if served && !errs.Is(err, errs.Precondition) || !served && err != nil {
			t.Errorf("served %v: got %v", served, err)
		}
	}
}
