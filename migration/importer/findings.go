package importer

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
)

// reportAfter is how long an import must fail before the doctor reports it.
const reportAfter = time.Minute

// failureKey identifies the import of a bucket or, if bucket is empty, the import from a remote as a whole.
type failureKey struct{ remote, bucket string }

type failure struct {
	since time.Time
	cause string
}

// failureLog remembers across passes which imports cannot proceed. The zero value is ready for concurrent
// use.
type failureLog struct {
	mu      sync.Mutex // guards failing
	failing map[failureKey]failure
}

// set records the cause of a failure. An empty cause ends the failure.
func (l *failureLog) set(key failureKey, cause string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cause == "" {
		delete(l.failing, key)
		return
	}
	if l.failing == nil {
		l.failing = map[failureKey]failure{}
	}
	// The failure of a bucket continues an outage of the remote that the pass has waited for.
	since := cmp.Or(l.failing[key].since, l.failing[failureKey{remote: key.remote}].since, time.Now())
	l.failing[key] = failure{since: since, cause: cause}
}

// lasting forgets the failures for which relevant returns false. It returns the causes of the others that
// have lasted for reportAfter, by remote.
func (l *failureLog) lasting(relevant func(failureKey) bool) map[string][]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.failing, func(key failureKey, _ failure) bool { return !relevant(key) })
	causes := map[string][]string{}
	for key, f := range l.failing {
		if time.Since(f.since) < reportAfter {
			continue
		}
		if key.bucket != "" {
			f.cause = "bucket " + key.bucket + ": " + f.cause
		}
		causes[key.remote] = append(causes[key.remote], f.cause)
	}
	return causes
}

// findings returns the imports that need an operator. Only the leader reports those in progress,
// because it runs the passes.
func (s *service) findings() (list []admin.Finding) {
	state := s.Control.State()
	leads := s.Control.Leads()
	isActive := func(remoteName string) bool {
		j, _, _ := jobs.Get(state, remoteName) // A damaged job does not run.
		return leads && j != nil && j.State != adminapi.ImportCanceled && j.State != adminapi.ImportFinished
	}
	for _, x := range s.holds() {
		switch {
		case !isActive(x.remote):
		case x.NewSource != "":
			list = append(list, doctor.ChangedImportSource(x.remote, x.bucket, x.Missing, x.Copies))
		default:
			list = append(list, doctor.HeldImportDeletions(x.remote, x.bucket, x.Missing, x.Copies))
		}
	}
	for name, r := range records.All(state) {
		if b, exists := state.Bucket(name); leads && r.LateWrites != nil && exists && b.ID == r.BucketID {
			list = append(list, doctor.LateImportWrites(r.Remote, name, r.LateWrites.describe()))
		}
	}
	causes := s.failures.lasting(func(key failureKey) bool {
		b, _ := state.Bucket(key.bucket)
		return isActive(key.remote) && (key.bucket == "" || isImporting(state, key.remote, &b))
	})
	for _, name := range slices.Sorted(maps.Keys(causes)) {
		slices.Sort(causes[name])
		list = append(list, doctor.FailingImport(name, causes[name]))
	}
	return append(list, protectionFindings(state.Buckets())...)
}
