package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// volumeName takes the place of a remote's name in the import of a volume. No remote can have it.
const volumeName = "MinIO volume"

// Volume is one attempt to import a source that does not change, while the server serves no clients. It
// is a finishing pass without a stored job, so the admin routes and the leader never run it.
type Volume struct {
	pass  *pass
	notes Notes
}

// NewVolume prepares an import of all buckets and identities of source. skip is called concurrently
// for each problem with a key, and reports whether the import can succeed despite it.
func NewVolume(c Config, source Source, skip func(bucket string, p *adminapi.KeyProblem) bool) *Volume {
	// A new pass number makes the pass start at the first key, in case the source has changed since the
	// last attempt. It copies only the versions that are missing.
	j := &job{State: adminapi.ImportFinishing, Pass: 1, Concurrency: defaultConcurrency, AllBuckets: true}
	for _, r := range records.All(c.Control.State()) {
		j.Pass = max(j.Pass, r.Pass+1)
	}
	p := newPass(&service{Config: c}, volumeName, j)
	p.source, p.skip = source, skip
	return &Volume{pass: p}
}

// Notes describes how an imported volume differs from its source.
type Notes struct {
	Losses []string // the items that were not imported, such as rules and users
	Others []string
}

// add adds a note after a prefix. It is a loss if losses contains it.
func (n *Notes) add(prefix, note string, losses []string) {
	if slices.Contains(losses, note) {
		n.Losses = append(n.Losses, prefix+note)
	} else {
		n.Others = append(n.Others, prefix+note)
	}
}

// Notes returns the notes of an import or a move that has succeeded.
func (v *Volume) Notes() Notes { return v.notes }

// Import copies and compares everything. The buckets stay read-only until ReleaseVolume.
func (v *Volume) Import(ctx context.Context) error {
	p := v.pass
	ctx = asVolumeImport(ctx)
	if err := v.copyIdentities(ctx); err != nil {
		return err
	}
	if err := cmp.Or(p.run(ctx), ctx.Err()); err != nil {
		return err
	}
	names, err := p.source.Buckets(ctx)
	if err != nil {
		return err
	}
	var failures []string
	kind := errs.Precondition
	for _, b := range p.buckets {
		_ = b.save(ctx) // A later attempt skips the copied objects, so it needs their notes. A full disk is reported below.
		r := b.snapshot()
		switch status := r.Status; {
		case status.Error != "":
			if failures = append(failures, b.name+": "+status.Error); errs.Is(b.failure, errs.Full) {
				kind = errs.Full
			}
		case status.ProblemCount > 0:
			first := status.Problems[0]
			failures = append(failures, fmt.Sprintf("%q: %s (problems in this bucket: %d)", b.name+"/"+first.Key, first.Problem, status.ProblemCount))
		case status.State != adminapi.BucketVerified:
			failures = append(failures, b.name+" was not compared")
		case !slices.Contains(names, b.name): // MinIO has deleted the bucket since an earlier attempt, so the pass has emptied it.
			if err := p.Objects.DeleteBucket(ctx, b.local); err != nil {
				return err
			}
			continue
		}
		v.addNotes(b)
	}
	if len(failures) > 0 {
		return errs.E(op, kind, strings.Join(failures[:min(len(failures), maxBucketNotes)], "; "))
	}
	return nil
}

// asVolumeImport returns the context for the changes that the import of a volume makes.
func asVolumeImport(ctx context.Context) context.Context {
	ctx = object.WithoutQuota(ctx) // An earlier attempt may have set the quotas.
	return object.ByImport(audit.WithCause(ctx, &audit.Entry{Action: "import", Principal: "server"}))
}

func (v *Volume) copyIdentities(ctx context.Context) error {
	report, err := v.pass.source.SyncIdentities(ctx, v.pass.Declared(), identityHost(""), false)
	if err != nil {
		return errs.E(op, errs.KindOf(err), "cannot copy the users and policies: "+adminapi.Explain(err))
	}
	for _, note := range report.Notes {
		v.notes.add("", note, report.Losses)
	}
	v.notes.Others = truncateList(v.notes.Others, "notes")
	return nil
}

// addNotes adds the notes about a bucket's settings and objects, each with the bucket's name.
func (v *Volume) addNotes(b *bucketPass) {
	r := b.snapshot()
	dropped, warnings, others := sortedNotes(r.Settings)
	losses := slices.Concat(dropped, b.losses)
	for _, note := range slices.Concat(dropped, warnings, r.Status.Notes, others) {
		v.notes.add(b.name+": ", note, losses)
	}
}

// Progress returns the current phase, and the fraction of it that is done, given the size of the source.
// It can be called while Import runs.
func (v *Volume) Progress(versions, bytes int64) (phase string, fraction float64) {
	done := map[string]int64{}
	for _, r := range records.All(v.pass.Control.State()) {
		if s := r.Status; r.Remote == volumeName && r.Pass == v.pass.job.Pass {
			if s.State == adminapi.BucketComparing || s.State == adminapi.BucketVerified {
				done[adminapi.BucketComparing] += s.Versions
			}
			done[adminapi.BucketCopying] += s.Bytes + versionCost*s.Versions
		}
	}
	if n, ok := done[adminapi.BucketComparing]; ok { // A comparison reads no data.
		return adminapi.BucketComparing, min(float64(n)/float64(max(versions, 1)), 1)
	}
	return adminapi.BucketCopying, min(float64(done[adminapi.BucketCopying])/float64(max(bytes+versionCost*versions, 1)), 1)
}

// ReleaseVolume hands the buckets of an imported volume over to clients. It can be repeated, and then
// changes nothing.
func ReleaseVolume(ctx context.Context, c Config) error {
	s, buckets := &service{Config: c}, readOnlyBuckets(c.Control.State(), volumeName)
	for _, b := range buckets {
		if err := s.release(ctx, volumeName, b, adminapi.BucketFinished); err != nil {
			return err
		}
	}
	if len(buckets) == 0 {
		return nil
	}
	return s.removeStatus(ctx, volumeName)
}
