package transport

import (
	"context"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// maxCheckedCopies limits the keys that CheckMirrorCopies examines. A conflict in a later key appears
// as a failure in the status.
const maxCheckedCopies = 1000

// CheckMirrorCopies returns an error of kind Precondition if the copies that a mirror has made would
// conflict with the source's versions. That happens at an Ostraka site that stored them without
// versioning, because both then have the version ID null.
func (d *Destinations) CheckMirrorCopies(ctx context.Context, rule *bucket.ReplicationRule) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	client, err := d.connect(ctx, rule)
	if err != nil {
		return err
	}
	defer client.Close()

	s, err := probe(ctx, client, rule.Bucket)
	if err == nil && s.isOstraka {
		err = s.checkNoNullVersions(ctx, rule.Prefix)
	}
	if err != nil {
		return errs.E(op, errs.Precondition, "cannot replicate versions to "+rule.Destination()+": "+errs.Public(err))
	}
	return nil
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
