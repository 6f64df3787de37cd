package importer

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature"
)

const (
	refreshTimeout = 2 * time.Second
	// versionCost is the number of bytes that take about as long to copy as the overhead of a version.
	versionCost = 256 << 10
)

// status reports all imports. It reads only the control plane, so every process gives the same result.
func (s *service) status(r *http.Request) (*adminapi.ImportList, error) {
	ctx, cancel := context.WithTimeout(r.Context(), refreshTimeout)
	defer cancel()
	_ = s.Control.Refresh(ctx) // Without a leader, the last known progress is reported.
	return s.report(""), nil
}

// report describes the import from one remote, or all imports if only is empty.
func (s *service) report(only string) *adminapi.ImportList {
	state := s.Control.State()
	byRemote := map[string][]*record{}
	for name, r := range records.All(state) {
		if b, ok := state.Bucket(name); ok && b.ID == r.BucketID {
			r.Status.Name, r.Status.ReadOnly, r.Status.Closed = name, b.Config.ImportedFrom() != "", b.Config.Closed()
			if r.Status.ReadOnly {
				r.Status.Warnings = windowWarnings(&b)
			}
			byRemote[r.Remote] = append(byRemote[r.Remote], r)
		}
	}
	list := &adminapi.ImportList{Imports: []adminapi.Import{}}
	for name, j := range jobs.All(state) {
		if only == "" || name == only {
			list.Imports = append(list.Imports, describe(name, j, byRemote[name], time.Now()))
		}
	}
	return list
}

// addSettingNotes adds the notes about a bucket's settings to its status, the most important first.
func addSettingNotes(b *adminapi.ImportBucket, settings map[string]setting) {
	dropped, warnings, others := sortedNotes(settings)
	warnings = slices.Concat(b.Warnings, warnings)
	if b.Closed {
		warnings = slices.Insert(warnings, 0, "only the root user has access, because a protective setting could not be copied; "+
			"remove the cause, or configure the bucket yourself and run `ostraka admin import open "+b.Name+"`")
	}
	b.DroppedRules, b.Warnings, b.Notes = dropped, warnings, slices.Concat(dropped, warnings, b.Notes, others)
}

// describe combines a job and the records of its buckets.
func describe(name string, j *job, buckets []*record, now time.Time) adminapi.Import {
	x := adminapi.Import{
		Remote: name, State: j.State, Pass: j.Pass, PassStarted: j.PassStarted, NextPass: feature.OptionalTime(j.NextPass),
		Bandwidth: j.Bandwidth, Concurrency: j.Concurrency, AllBuckets: j.AllBuckets, Notes: j.Notes, Error: j.Error, Buckets: []adminapi.ImportBucket{},
		IdentityChanges: j.IdentityChanges, FinishFailed: feature.OptionalTime(j.FinishFailed),
	}
	var done, total, finish float64
	counted, measured := true, true
	for _, r := range buckets {
		b := r.Status
		active := j.running() && j.includes(b.Name) && !r.handedOver()
		switch {
		case active && r.Pass != j.Pass:
			b.State, b.Versions, b.Bytes, b.ProblemCount, b.Problems, b.Error = adminapi.BucketQueued, 0, 0, 0, nil, ""
		case !active && (b.State == adminapi.BucketQueued || b.State == adminapi.BucketCopying || b.State == adminapi.BucketComparing):
			b.State, b.Error = adminapi.BucketStopped, ""
		}
		if h := unconfirmedHold(j, r); h != nil {
			b.HeldDeletions = h.Missing
			b.HoldID = h.id(r.BucketID)
			b.SourceChanged = h.NewSource != ""
			b.Error = cmp.Or(b.Error, h.explain(name, b.Name))
		}
		if r.LateWrites != nil {
			b.LateWrites = r.LateWrites.Keys
			b.Warnings = append(b.Warnings, r.LateWrites.describe())
		}
		addSettingNotes(&b, r.Settings)
		x.Buckets = append(x.Buckets, b)
		if !r.handedOver() {
			finish, measured = finish+2*r.CompareSeconds, measured && r.CompareSeconds > 0
			x.ParallelFinish = x.ParallelFinish || len(r.Splits) > 0
		}
		if active {
			size, processed := float64(b.TotalBytes+versionCost*b.TotalVersions), float64(b.Bytes+versionCost*b.Versions)
			if j.State != adminapi.ImportCopying { // A finish lists the bucket twice.
				if b.State == adminapi.BucketComparing || b.State == adminapi.BucketVerified {
					processed += size
				}
				size *= 2
			}
			done, total, counted = done+min(processed, size), total+size, counted && b.Counted
		}
	}
	if counted && total > 0 {
		x.Progress = new(done / total)
		if done > 0 {
			x.Remaining = new(max(now.Sub(j.PassStarted).Seconds(), 0) * (total - done) / done)
		}
	}
	if measured && finish > 0 {
		x.FinishSeconds = &finish
	}
	return x
}
