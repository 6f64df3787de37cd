package declare

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api"
)

// shelf is an in-memory bucket store for the S3 handler. Its buckets are empty unless they are
// marked in full.
type shelf struct {
	s3api.Store
	all  []bucket.Bucket
	full map[string]bool
	puts int // number of changes made

	quotas map[string]int64 // quota per account
}

func (s *shelf) OfAccount(account string) int64 { return s.quotas[account] }

func (s *shelf) SetAccount(_ context.Context, account string, bytes int64) error {
	s.quotas[account] = bytes
	s.puts++
	return nil
}

func (s *shelf) SetBucket(ctx context.Context, name string, bytes int64) error {
	return s.SetBucketConfig(ctx, s.all[s.at(name)], bucket.QuotaDocument, bucket.Quota{Bytes: bytes}.Document())
}

func (s *shelf) at(name string) int {
	return slices.IndexFunc(s.all, func(b bucket.Bucket) bool { return b.Name == name })
}

func (s *shelf) HeadBucket(_ context.Context, name string) (bucket.Bucket, error) {
	if i := s.at(name); i >= 0 {
		return s.all[i], nil
	}
	return bucket.Bucket{}, object.ErrNoSuchBucket
}

func (s *shelf) CreateBucket(_ context.Context, name string, o object.CreateBucketOptions) (bucket.Bucket, error) {
	b := bucket.Bucket{ID: uint64(len(s.all) + 1), Name: name, Owner: o.Owner, Region: o.Region, Created: time.Unix(1e9, 0), Config: bucket.Parse(o.Documents)}
	s.all = append(s.all, b)
	s.puts++
	return b, nil
}

func (s *shelf) change(b bucket.Bucket, f func(*bucket.Bucket)) error {
	all := slices.Clone(s.all)
	f(&all[s.at(b.Name)])
	s.all = all
	s.puts++
	return nil
}

func (s *shelf) SetVersioning(_ context.Context, b bucket.Bucket, v bucket.Versioning) error {
	return s.change(b, func(b *bucket.Bucket) { b.Versioning = v })
}

func (s *shelf) SetBucketConfig(_ context.Context, b bucket.Bucket, document string, value []byte) error {
	return s.change(b, func(b *bucket.Bucket) {
		b.Config = b.Config.With(document, value)
		b.ObjectLock = b.ObjectLock || document == bucket.LockDocument
	})
}

func (s *shelf) ChangeBucketConfig(ctx context.Context, b bucket.Bucket, document string, change func(*bucket.Config) ([]byte, error)) error {
	value, err := change(s.all[s.at(b.Name)].Config)
	if err != nil {
		return err
	}
	return s.SetBucketConfig(ctx, b, document, value)
}

func (s *shelf) setCompression(ctx context.Context, name string, on bool) error {
	return s.SetBucketConfig(ctx, s.all[s.at(name)], bucket.CompressionDocument, map[bool][]byte{true: []byte("zstd")}[on])
}

func (s *shelf) setUndoWindow(ctx context.Context, name string, q bucket.UndoRequest) error {
	b := s.all[s.at(name)]
	return s.SetBucketConfig(ctx, b, bucket.UndoWindowDocument, b.Config.UndoWindow().Request(q, bucket.UndoTime{}).Document())
}

func (s *shelf) setIceberg(ctx context.Context, name string, on bool) error {
	b, state := s.all[s.at(name)], map[bool][]byte{true: []byte(bucket.IcebergEnabled)}[on]
	if why := b.Config.With(bucket.IcebergDocument, state).WarehouseConflict(); why != "" {
		return errs.E("shelf", errs.Precondition, why)
	}
	return s.SetBucketConfig(ctx, b, bucket.IcebergDocument, state)
}

// Has implements s3api.Targets: only targets named "hook" exist.
func (s *shelf) Has(arn, _ string) bool { return strings.HasSuffix(arn, ":hook") }

func (s *shelf) DeleteBucket(_ context.Context, b bucket.Bucket) error {
	s.all = slices.Delete(slices.Clone(s.all), s.at(b.Name), s.at(b.Name)+1)
	s.puts++
	return nil
}

func (s *shelf) ListVersions(_ context.Context, b bucket.Bucket, _ object.ListVersionsOptions) (object.ListVersionsResult, error) {
	var r object.ListVersionsResult
	if s.full[b.Name] {
		r.Versions = []object.Info{{Key: "k", DeleteMarker: true, VersionID: "v"}}
	}
	return r, nil
}

// world is an in-memory deployment for tests.
type world struct {
	*Store
	t     *testing.T
	docs  *clustertest.Documents
	shelf *shelf
	env   map[Reference]config.Secret
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, docs: new(clustertest.Documents), shelf: &shelf{full: map[string]bool{}, quotas: map[string]int64{}}, env: map[Reference]config.Secret{"env:BUILD_SECRET": "a-secret-of-the-build"}}
	w.Store = storeOf(iamtest.New(w.docs, iam.Config{}), w.docs, w.shelf)
	return w
}

func storeOf(people *iam.Store, docs *clustertest.Documents, s *shelf) *Store {
	return &Store{
		People: people, IAM: api.New(api.Config{Store: people, Decider: people, Refresh: docs.Refresh}), Refresh: docs.Refresh,
		S3: s3api.New(s3api.Config{Store: s, Verifier: Sender{}, Decider: Everything{}, AnyRegion: true, Accounts: people, Targets: s,
			Replication: anyDestination{}}),
		Buckets: func() []bucket.Bucket { return s.all }, Quotas: s, RateLimits: bucketRateLimits{shelf: s}, SetCompression: s.setCompression,
		SetIceberg: s.setIceberg, SetUndoWindow: s.setUndoWindow,
		Draft: func() *Store {
			docs := docs.Clone()
			return storeOf(people.WithDocuments(documents{docs}), docs, &shelf{all: slices.Clone(s.all), full: s.full, quotas: maps.Clone(s.quotas)})
		},
	}
}

type anyDestination struct{}

func (anyDestination) CheckRule(context.Context, bucket.Bucket, *bucket.ReplicationRule) error {
	return nil
}

type documents struct{ *clustertest.Documents }

func (d documents) Snapshot() iam.Snapshot { return d.Now() }

// apply applies a state file and fails the test if any change fails.
func (w *world) apply(file string, o Options) *Report {
	w.t.Helper()
	o.Secrets = SecretsIn(w.env)
	r, err := w.Apply(w.t.Context(), parsed(w.t, []byte(file)), o)
	if err != nil || r.Failed > 0 {
		w.t.Fatalf("%v\n%s", err, lines(r))
	}
	return r
}

func (w *world) export() string {
	w.t.Helper()
	file, err := w.Export(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	return string(file)
}

func lines(r *Report) string {
	var b strings.Builder
	for _, c := range r.Changes {
		b.WriteString(c.String() + "\n")
	}
	return b.String()
}

func TestAStateIsAppliedOnce(t *testing.T) {
	w, file := newWorld(t), string(read(t, example))
	before := w.docs.Now()
	dry := w.apply(file, Options{DryRun: true})
	if w.shelf.puts > 0 || w.docs.Now() != before {
		t.Fatal("a dry run changed something")
	}
	done := w.apply(file, Options{})
	if lines(dry) != lines(done) {
		t.Errorf("the dry run reported\n%s\nand the real run reported\n%s", lines(dry), lines(done))
	}
	for _, want := range []string{"line 24: user ann: create\n", "account research, bucket measurements: create\n"} {
		if !strings.Contains(lines(done), want) {
			t.Errorf("%q is missing in\n%s", want, lines(done))
		}
	}
	mark, puts := w.docs.Now(), w.shelf.puts
	if again := w.apply(file, Options{}); len(again.Changes) > 0 || w.docs.Now() != mark || w.shelf.puts != puts {
		t.Errorf("the second time changed\n%s", lines(again))
	}
}

func TestExportedStateRecreatesTheSameState(t *testing.T) {
	w := newWorld(t)
	w.apply(string(read(t, example)), Options{})
	file := w.export()
	if strings.Contains(file, iamtest.Operator) || strings.Contains(file, "a-secret") {
		t.Errorf("the export contains an ID or a secret:\n%s", file)
	}
	other := newWorld(t)
	other.env = map[Reference]config.Secret{"env:SECRET_AKIABUILD00000000001": "a-secret-of-the-build"}
	other.apply(file, Options{})
	if again := other.export(); again != file {
		t.Errorf("the other store exports\n%s\nwant\n%s", again, file)
	}
	if r := w.apply(file, Options{}); len(r.Changes) > 0 {
		t.Errorf("applying the cluster's own export changed it:\n%s", lines(r))
	}
}

func TestUndeclaredResourcesAreKept(t *testing.T) {
	w := newWorld(t)
	w.apply("users: {ann: {policies: [ReadOnlyAccess], tags: {a: b}}, bob: {}}\nbuckets: {one-bucket: {versioning: enabled}, two-bucket: {}, full-bucket: {}}\ngroups: {g: {}}\n", Options{})
	w.shelf.full["full-bucket"] = true
	if r := w.apply("users: {ann: {tags: {a: c}}}\nbuckets: {one-bucket: {}}\n", Options{}); lines(r) != "line 1: user ann: set tags\n" {
		t.Errorf("want only ann's tags to change, got\n%s", lines(r))
	}
	const less = "users: {ann: {}}\nbuckets: {one-bucket: {}}\n"
	r := w.apply(less, Options{DryRun: true, Prune: true})
	want := []Removal{{Thing: "user bob"}, {Thing: "bucket two-bucket"}, {Thing: "bucket full-bucket", Stays: "it contains objects"}}
	if len(r.Changes) > 0 || !slices.Equal(r.Removals, want) {
		t.Errorf("the removals are %v, want %v (the changes are %s)", r.Removals, want, lines(r))
	}
	w.apply(less, Options{Remove: []string{"user bob", "bucket full-bucket", "group g"}})
	if w.shelf.at("two-bucket") < 0 || w.shelf.at("full-bucket") < 0 {
		t.Error("a bucket was deleted although it has objects or was not selected")
	}
	if _, err := w.People.Users.Get(iamtest.Operator, "bob"); !errs.Is(err, errs.NotFound) {
		t.Errorf("reading bob returned %v, want NotFound", err)
	}
	if _, err := w.People.Groups.Get(iamtest.Operator, "g"); err != nil {
		t.Errorf("a group was deleted although the file has no groups section: %v", err)
	}
}

func TestInterruptedRunIsFinishedByTheNext(t *testing.T) {
	file := string(read(t, example))
	whole := newWorld(t)
	whole.apply(file, Options{})
	want := whole.export()
	for stop := 1; ; stop += 3 {
		w, n := newWorld(t), 0
		w.docs.Before = func(cluster.Document) error {
			if n++; n == stop {
				return errs.E("test", errs.Unavailable, "there is no leader")
			}
			return nil
		}
		r, err := w.Apply(t.Context(), parsed(t, []byte(file)), Options{Secrets: SecretsIn(w.env)})
		if n < stop {
			return // A failure has been injected at every change.
		}
		if err == nil && r.Failed == 0 && stop < 3 {
			t.Fatalf("change %d failed, but the report shows no failure:\n%s", stop, lines(r))
		}
		w.apply(file, Options{})
		if got := w.export(); got != want {
			t.Fatalf("after change %d failed, the next run produced\n%s\nwant\n%s", stop, got, want)
		}
	}
}

func TestRejectedChangesReportTheirLineAndTheRestIsApplied(t *testing.T) {
	w := newWorld(t)
	r, err := w.Apply(
		t.Context(),
		parsed(t, []byte("users:\n  'a b': {}\n  ann: {policies: [nothing]}\n  bob: {keys: {AKIABOB: 'env:MISSING'}}\nbuckets:\n  Bad: {}\n  good: {}\n")),
		Options{Secrets: SecretsIn(nil)},
	)
	if err != nil || r.Failed != 4 || w.shelf.at("good") < 0 {
		t.Errorf("%v\n%s", err, lines(r))
	}
	for _, want := range []string{"line 2: user a b: create: ", "line 3: user ann: cannot apply: unknown policy nothing\n",
		"line 4: user bob: add access key AKIABOB: the environment variable MISSING is not set\n", "line 6: bucket Bad: cannot apply: invalid bucket name\n"} {
		if !strings.Contains(lines(r), want) {
			t.Errorf("%q is missing in\n%s", want, lines(r))
		}
	}
}

func TestBucketThatIsBeingDeletedDoesNotCountAsApplied(t *testing.T) {
	const file = "buckets:\n  vanishing: {}\n"
	w := newWorld(t)
	w.apply(file, Options{})
	w.shelf.all[0].Deleting = true

	for _, dryRun := range []bool{true, false} {
		r, err := w.Apply(t.Context(), parsed(t, []byte(file)), Options{DryRun: dryRun})
		if err != nil {
			t.Fatal(err)
		}
		if r.Failed != 1 || !strings.Contains(lines(r), "is being deleted") {
			t.Errorf("dry run %t: got %d failures, want one that names the deletion\n%s", dryRun, r.Failed, lines(r))
		}
	}
}

func TestAnAllowOfAnUnknownActionCanBeDeclaredAndExported(t *testing.T) {
	w := newWorld(t)
	w.apply("policies: {p: {document: {Version: 2012-10-17, Statement: {Effect: Allow, Action: 's3:HeadBucket', Resource: '*'}}}}", Options{})
	if got := w.export(); !strings.Contains(got, "s3:HeadBucket") {
		t.Errorf("the exported state lacks the policy:\n%s", got)
	}
}

func TestTheImpliedListingOfAnOldExportIsNotApplied(t *testing.T) {
	w := newWorld(t)
	file := "buckets: {bkt: {public-access-block: none, policy: '" + sentTo060 + addedBy060 + "]}'}}"
	w.apply(file, Options{})
	if stored := w.shelf.all[0].Config.Policy().String(); anonymousMay(t, stored, "s3:ListBucket bkt") {
		t.Errorf("anyone can list the bucket:\n%s", stored)
	}
	if again := w.apply(file, Options{}); len(again.Changes) > 0 {
		t.Errorf("the second run changed\n%s", lines(again))
	}
}

func TestSenderRejectsExternalRequests(t *testing.T) {
	r, err := http.NewRequestWithContext(t.Context(), "GET", "http://inside/", nil)
	if err != nil {
		t.Fatal(err)
	}
	if signed, err := (Sender{}).Verify(r); err == nil || signed != nil {
		t.Errorf("an external request was verified as %+v, want an error", signed)
	}
}

func TestAccessKeysFollowTheFile(t *testing.T) {
	w := newWorld(t)
	w.env = map[Reference]config.Secret{"env:A": "the-first-secret", "env:B": "the-second-secret"}
	user := func() *iam.User {
		u, err := w.People.Users.Get(iamtest.Operator, "ann")
		if err != nil {
			t.Fatal(err)
		}
		return u
	}
	w.apply("users: {ann: {keys: {short: 'env:A', AKIAEXAMPLE000000001: 'env:A'}}}", Options{})
	if r := w.apply("users: {ann: {keys: {short: 'env:B'}}}", Options{}); lines(r) != "line 1: user ann: update the secret of access key short\n" || !w.People.HasSecret("short", "the-second-secret") {
		t.Errorf("want only the secret to be updated, got\n%s", lines(r))
	}
	if r := w.apply("users: {ann: {keys: {short: {secret: 'env:GONE', inactive: yes}}}}", Options{}); len(r.Notes) != 1 || !user().Keys[0].Inactive || !w.People.HasSecret("short", "the-second-secret") {
		t.Errorf("a key whose secret is unavailable is %+v, want it inactive with its old secret; changes:\n%s%v",
			user().Keys, lines(r), r.Notes)
	}
	const none = "users: {ann: {keys: {}}}"
	r := w.apply(none, Options{DryRun: true, Prune: true})
	if len(r.Removals) != 2 || r.Removals[0].Thing != "user ann, access key short" {
		t.Errorf("the removals are %v, want both of ann's keys", r.Removals)
	}
	if w.apply(none, Options{Remove: []string{r.Removals[0].Thing}}); len(user().Keys) != 1 || w.People.HasSecret("short", "the-second-secret") {
		t.Errorf("the keys are %+v, want one", user().Keys)
	}

	w.IsRootKey = func(id string) bool { return id == "admin" }
	r, err := w.Apply(t.Context(), parsed(t, []byte("users: {ann: {keys: {admin: 'env:A'}}, bob: {keys: {AKIAEXAMPLE000000001: 'env:A'}}}")), Options{Secrets: SecretsIn(w.env)})
	if err != nil || r.Failed != 2 {
		t.Errorf("assigning other users' keys must fail twice, got\n%s%v", lines(r), err)
	}
}

func TestUserIsCreatedWithItsPermissionsBoundary(t *testing.T) {
	w := newWorld(t)
	const file = "policies: {limits: {document: {Version: 2012-10-17, Statement: {Effect: Allow, Action: 's3:*', Resource: '*'}}}}\nusers: {ann: {boundary: limits, policies: [AdministratorAccess]}}\n"
	w.docs.Before = func(d cluster.Document) error {
		if strings.HasPrefix(d.Collection, "iam-user-"+iamtest.Operator) && !strings.Contains(string(d.Value), `"boundary":"ANPA`) {
			t.Errorf("a user without its boundary is written: %s", d.Value)
		}
		return nil
	}
	w.apply(file, Options{})
	w.docs.Before = nil
	if r := w.apply("users: {ann: {boundary: none}}", Options{}); lines(r) != "line 1: user ann: remove the permissions boundary\n" {
		t.Errorf("want only the boundary to be removed, got\n%s", lines(r))
	}
}

func TestNoKeyIsCreatedIfAPolicyOfItsUserFails(t *testing.T) {
	const policy = "policies: {limits: {document: {Version: 2012-10-17, Statement: {Effect: Allow, Action: 's3:*', Resource: '*'}}}}\n"
	// The update fails, because it names an account that does not exist.
	update := strings.Replace(policy, "'*'", "'arn:aws:iam::{account missing}:root'", 1)
	for _, c := range []struct {
		stored, declared string // fields of the user
		wantKey          bool
	}{
		{declared: "boundary: limits"},
		{declared: "boundary: 'arn:aws:iam::{account}:policy/limits'"},
		{declared: "policies: [LIMITS]"},
		{declared: "groups: [STAFF]"},
		{stored: "boundary: limits"},
		{stored: "policies: [limits]"},
		{stored: "groups: [staff]"},
		{stored: "policies: [limits]", declared: "policies: [ReadOnlyAccess]", wantKey: true},
	} {
		w := newWorld(t)
		w.apply(strings.Replace(policy, "limits", "Limits", 1)+"groups: {staff: {policies: [limits]}}\nusers: {ann: {"+c.stored+"}}", Options{})
		file := update + "users: {ann: {keys: {KEY1: 'env:BUILD_SECRET'}, " + c.declared + "}}"
		dry := w.try(file, Options{DryRun: true})
		r := w.try(file, Options{})
		if got := w.People.HasSecret("KEY1", "a-secret-of-the-build"); got != c.wantKey || r.Failed == 0 {
			t.Errorf("%+v: key created = %t, after %d failed changes:\n%s", c, got, r.Failed, lines(r))
		}
		if lines(dry) != lines(r) {
			t.Errorf("%+v: the dry run reported\n%swant\n%s", c, lines(dry), lines(r))
		}
	}
}
