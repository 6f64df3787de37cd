package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/bandwidth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
)

const (
	concurrentBuckets  = 4
	outageTimeout      = 5 * time.Minute // how long a pass waits for a source that is offline
	checkpointInterval = 2 * time.Second
	countDelay         = 3 * time.Second // a pass that ends sooner needs no estimate
	minPause           = time.Minute     // between automatic passes
	maxJobNotes        = 1000
)

// pass is one run over the buckets of a remote.
type pass struct {
	*service
	remote  string
	job     *job
	source  Source             // If nil, run connects to the remote.
	url     string             // of the remote, once it is known
	slots   chan struct{}      // limits the keys that are processed at a time, across buckets
	listing chan struct{}      // limits the key ranges that are listed at a time, across buckets
	limiter *bandwidth.Limiter // nil if the bandwidth is unlimited
	buckets []*bucketPass
	// maxPostponed is the number of postponed keys that the pass remembers per bucket. If there are more, it
	// lists the bucket again.
	maxPostponed int
	// skip is set only for a Volume. It reports whether a problem with a key is tolerated.
	skip func(bucket string, p *adminapi.KeyProblem) bool

	mu     sync.Mutex // guards outage
	outage string     // why the pass is waiting for the source
}

func newPass(s *service, name string, j *job) *pass {
	slots := max(j.Concurrency, 1)
	return &pass{service: s, remote: name, job: j, slots: make(chan struct{}, slots), listing: make(chan struct{}, min(slots, maxRanges)),
		limiter: bandwidth.New(float64(j.Bandwidth)), maxPostponed: defaultMaxPostponed}
}

// runPass runs the current pass of a job and stores its outcome. An error means that the outcome was not
// stored.
func runPass(ctx context.Context, s *service, name string, j *job) error {
	ctx = audit.WithCause(ctx, &audit.Entry{Action: "import", Principal: "server"})
	if err := s.Control.Refresh(ctx); err != nil {
		return err
	}
	p := newPass(s, name, j)
	if j.State == adminapi.ImportReleasing {
		return p.releaseBuckets(ctx)
	}
	failure := p.run(object.ByImport(ctx))
	if err := ctx.Err(); err != nil {
		return err
	}
	pause, incomplete := minPause, 0
	for _, b := range p.buckets {
		if err := b.save(ctx); err != nil {
			return err
		}
		pause += time.Duration(4 * b.record.CompareSeconds * float64(time.Second)) // This limits the load of listings on the source.
		if status := &b.record.Status; status.Error != "" || status.ProblemCount > 0 && !j.Force {
			incomplete++
		}
	}
	text := ""
	if failure != nil {
		text = adminapi.Explain(failure)
	}
	if errors.Is(failure, errIdentitiesHeld) { // A hold has its own finding.
		s.failures.set(failureKey{remote: name}, "")
	} else {
		s.failures.set(failureKey{remote: name}, text)
	}
	state := adminapi.ImportWaiting
	if j.State == adminapi.ImportFinishing {
		if state = adminapi.ImportReleasing; failure != nil || incomplete > 0 {
			state = adminapi.ImportFailed
		}
	}
	// Commit point of a finish: once the state is "releasing", its buckets are handed over.
	err := s.updateJob(ctx, name, j.Pass, func(j *job) {
		if j.State, j.Error = state, text; state != adminapi.ImportReleasing {
			j.NextPass = time.Now().Add(pause).UTC()
		}
		if state == adminapi.ImportFailed {
			j.FinishFailed, j.FailedURL, j.IdentitiesDue = time.Now().UTC(), p.url, false
		}
	})
	if err != nil {
		return err
	}
	if failure != nil || incomplete > 0 {
		s.Logger.Warn("an import pass ended with problems; see `ostraka admin import status`", "remote", name, "buckets", incomplete, "err", text)
	}
	if state == adminapi.ImportReleasing {
		return p.releaseBuckets(ctx)
	}
	return nil
}

// run copies the identities and buckets and, for a finish, compares them. The result of each bucket is in
// its record. The returned error concerns the whole remote.
func (p *pass) run(ctx context.Context) error {
	if p.source == nil {
		client, err := p.Remotes.Connect(ctx, p.remote)
		if err != nil {
			return err
		}
		defer client.Close()
		client.OutageTimeout, client.OnOutage = outageTimeout, p.setOutage
		p.source, p.url = liveSource{client}, client.URL
	}
	// These failures do not keep the other buckets from being copied.
	failure := p.adoptNewBuckets(ctx)
	p.findBuckets()
	background, stop := context.WithCancel(ctx)
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer stop()
	helpers.Go(func() { p.saveProgress(background) })
	helpers.Go(func() { p.count(background) })

	failure = cmp.Or(p.copyIdentities(ctx), failure)
	p.eachBucket(func(b *bucketPass) { b.copy(ctx) })
	if p.job.State != adminapi.ImportFinishing || failure != nil {
		return failure
	}
	p.eachBucket(func(b *bucketPass) { b.verify(ctx) })
	if slices.ContainsFunc(p.buckets, func(b *bucketPass) bool { return !b.releasable() }) {
		return nil
	}
	for _, b := range p.buckets {
		if err := b.copyQuota(ctx); err != nil {
			return err
		}
	}
	return nil
}

// findBuckets sets p.buckets.
func (p *pass) findBuckets() {
	state := p.Control.State()
	for _, b := range readOnlyBuckets(state, p.remote) {
		if isImporting(state, p.remote, &b) && p.job.includes(b.Name) {
			p.buckets = append(p.buckets, newBucketPass(p, b, recordOf(state, p.remote, &b)))
		}
	}
}

func (p *pass) setOutage(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.outage = ""; cause != nil {
		p.outage = "waiting for the remote: " + errs.Public(cause)
	}
	p.failures.set(failureKey{remote: p.remote}, p.outage)
}

func (p *pass) currentOutage() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.outage
}

func (p *pass) eachBucket(f func(*bucketPass)) {
	parallel.For(len(p.buckets), concurrentBuckets, func(i int) { f(p.buckets[i]) })
}

// adoptNewBuckets adds the buckets that were created at the source since the import of all buckets started.
func (p *pass) adoptNewBuckets(ctx context.Context) (failure error) {
	if !p.job.AllBuckets || len(p.job.Finish) > 0 {
		return nil
	}
	client := p.source
	if _, live := client.(liveSource); live {
		// While the source is offline, the buckets' passes wait for it and report that.
		impatient, err := p.connect(ctx, p.remote)
		if err != nil {
			return err
		}
		defer impatient.Close()
		if client = impatient; p.job.State == adminapi.ImportFinishing {
			impatient.OutageTimeout = outageTimeout // A finish must not miss a bucket.
		}
	}
	names, err := p.unfinishedBuckets(ctx, client, p.remote)
	if errs.Is(err, errs.Unavailable) && p.job.State == adminapi.ImportCopying {
		return nil
	} else if err != nil {
		return err
	}
	for _, name := range names {
		state := p.Control.State()
		if b, ok := state.Bucket(name); ok && isImporting(state, p.remote, &b) {
			continue
		}
		_, err := p.checkBucket(ctx, client, p.remote, name)
		if err == nil {
			err = p.adopt(ctx, p.remote, name)
		}
		failure = cmp.Or(failure, err)
	}
	return failure
}

// importIdentities copies the identities of a MinIO source, or only checks them. It returns notes about the
// items that are lost, and the changes. host is job.IdentityHost.
func (s *service) importIdentities(ctx context.Context, source Source, host string, dryRun bool) (notes, changes []string, err error) {
	report, err := source.SyncIdentities(ctx, s.Declared(), host, dryRun)
	for _, change := range report.Changes {
		changes = append(changes, change.String())
	}
	return truncateList(report.Notes, "notes"), truncateList(changes, "changes"), err
}

func truncateList(list []string, noun string) []string {
	if len(list) > maxJobNotes {
		return append(list[:maxJobNotes], fmt.Sprintf("%d more %s are omitted", len(list)-maxJobNotes, noun))
	}
	return list
}

func (p *pass) copyIdentities(ctx context.Context) error {
	if !p.job.IdentitiesDue || p.job.SkipIdentities {
		return nil
	}
	host := cmp.Or(p.job.IdentityHost, identityHost(p.url))
	var notes, changes []string
	err := p.checkOtherBuckets(ctx, p.source, p.remote, nil)
	if err == nil {
		err = p.checkIdentityChanges(ctx)
	}
	if err == nil {
		notes, changes, err = p.importIdentities(ctx, p.source, host, false)
	}
	if errors.Is(err, errIdentitiesHeld) {
		return err
	} else if err != nil {
		return errs.E(op, errs.KindOf(err), "cannot copy the users and policies: "+adminapi.Explain(err))
	}
	return p.updateJob(ctx, p.remote, p.job.Pass, func(j *job) {
		if j.Notes, j.IdentitiesDue, j.IdentityHost = notes, false, host; j.State == adminapi.ImportFinishing {
			j.IdentityChanges = changes
		}
	})
}

// saveProgress stores the records that have changed, until ctx is done.
func (p *pass) saveProgress(ctx context.Context) {
	for retry.Sleep(ctx, checkpointInterval) {
		for _, b := range p.buckets {
			_ = b.save(ctx) // The next attempt stores newer progress.
		}
	}
}

// count measures the buckets whose size is not known yet, so that the remaining time can be estimated.
func (p *pass) count(ctx context.Context) {
	if p.remote == volumeName || !retry.Sleep(ctx, countDelay) { // The size of a volume is known.
		return
	}
	for _, b := range p.buckets {
		b.count(ctx)
	}
}

// releaseBuckets hands over the buckets of a successful finish.
func (p *pass) releaseBuckets(ctx context.Context) error {
	state := p.Control.State()
	for _, b := range state.Buckets() {
		r := recordOf(state, p.remote, &b)
		if r == nil || r.handedOver() || r.Pass != p.job.Pass || !p.job.includes(b.Name) {
			continue
		}
		outcome := adminapi.BucketReleased
		if r.Status.State == adminapi.BucketVerified {
			outcome = adminapi.BucketFinished
		}
		if err := p.markForRecheck(ctx, b.Name); err != nil {
			return err
		}
		if err := p.release(ctx, p.remote, b, outcome); err != nil {
			return err
		}
	}
	left := len(readOnlyBuckets(p.Control.State(), p.remote))
	return p.updateJob(ctx, p.remote, p.job.Pass, func(j *job) {
		j.RecheckAt = time.Now().Add(p.recheckDelay()).UTC()
		if j.State = adminapi.ImportFinished; left > 0 {
			j.State, j.NextPass = adminapi.ImportWaiting, time.Now().Add(minPause).UTC()
		}
	})
}
