package transport

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// maxCheckedCopies limits the keys that CheckMirrorCopies examines. A conflict in a later key appears
// as a failure in the status.
const maxCheckedCopies = 1000

// maxClockLead limits MirrorCopies.ClockLead, because the source's writes stop for that long.
const maxClockLead = 9 * time.Second

// MirrorCopies describes how a destination will order the source's versions against a mirror's copies.
type MirrorCopies struct {
	// MayHideVersions means that the destination orders versions by their origin, and not by their arrival.
	MayHideVersions bool
	// ClockLead is how long after the mirror's last request a new version can still sort below its copy.
	// It is zero at Ostraka, where the source numbers a key's versions above the copy instead.
	ClockLead time.Duration
}

// CheckMirrorCopies returns an error of kind Precondition if the copies that a mirror has made would
// conflict with the source's versions. That happens at an Ostraka site that stored them without
// versioning, because both then have the version ID null, and at MinIO if its clock is far ahead.
func (d *Destinations) CheckMirrorCopies(ctx context.Context, rule *bucket.ReplicationRule) (copies MirrorCopies, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	client, err := d.connect(ctx, rule)
	if err != nil {
		return copies, err
	}
	defer client.Close()

	s, err := probe(ctx, client, rule.Bucket)
	switch {
	case err != nil:
	case s.isOstraka:
		copies.MayHideVersions = true
		err = s.checkNoNullVersions(ctx, rule.Prefix)
	case s.MinIO && s.versioned():
		copies.MayHideVersions = true
		copies.ClockLead, err = s.clockLead(ctx)
	}
	if err != nil {
		return copies, errs.E(op, errs.Precondition, "cannot replicate versions to "+rule.Destination()+": "+errs.Public(err))
	}
	return copies, nil
}

// clockLead returns an upper bound for how far the destination's clock is ahead, or zero.
func (s *site) clockLead(ctx context.Context) (time.Duration, error) {
	sent := time.Now()
	resp, err := s.read(ctx, versioningRequest(nil))
	if err != nil {
		return 0, err
	}
	date, _ := http.ParseTime(resp.Header.Get("Date")) // Without it, only the check of each delivery remains.
	lead := max(date.Add(time.Second).Sub(sent), 0)    // The header omits fractions of a second.
	if lead > maxClockLead {
		return 0, errs.E(op, errs.Precondition, "its clock is about "+lead.Truncate(time.Second).String()+" ahead, "+
			"so the mirror's copies would hide newer versions: synchronize the clocks, wait for that long, and try again")
	}
	return lead, nil
}

func (s *site) checkNoNullVersions(ctx context.Context, prefix string) error {
	checked := 0
	for versions, err := range s.Keys(ctx, prefix) {
		if err != nil {
			return err
		}
		if checked == maxCheckedCopies || !strings.HasPrefix(versions[0].Key, prefix) {
			break
		}
		if slices.ContainsFunc(versions, func(v remote.Version) bool { return v.ID == object.NullVersion }) {
			return errs.E(op, errs.Precondition, "it has objects that were stored without versioning, which can conflict with "+
				"this bucket's versions: back up to a new bucket with versioning, and then remove this rule")
		}
		checked++
	}
	return nil
}
