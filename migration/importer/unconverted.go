package importer

import (
	"net/http"
	"slices"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
)

// protectionFindings reports the buckets that have been handed over with paused replication rules, or
// without a protection that they had at their source.
func protectionFindings(buckets []bucket.Bucket) (list []admin.Finding) {
	var unstarted []string
	othersPaused := false
	unconverted := map[string][]string{}
	for _, b := range buckets {
		handedOver := b.Config.ImportedFrom() == ""
		// If a recovery has paused the bucket too, its finding has the safe order of steps.
		if handedOver && b.Config.Paused() == bucket.PausedByMigration {
			unstarted = append(unstarted, b.Name)
		} else if b.Config.Paused() != "" {
			othersPaused = true
		}
		if notes := b.Config.Migration().Unconverted; handedOver && len(notes) > 0 {
			unconverted[b.Name] = notes
		}
	}
	if len(unstarted) > 0 {
		list = append(list, doctor.UnstartedReplication(unstarted, othersPaused))
	}
	if len(unconverted) > 0 {
		list = append(list, doctor.UnconvertedProtections(unconverted))
	}
	return list
}

// acknowledge ends the finding about the unconverted protections of some buckets, and returns these.
func (s *service) acknowledge(r *http.Request, q *adminapi.ImportAcknowledgeRequest) (*adminapi.UnconvertedList, error) {
	ctx := r.Context()
	if q.All == (len(q.Buckets) > 0) {
		return nil, errs.E(op, errs.Invalid, "specify either bucket names or --all")
	}
	if err := s.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	state := s.Control.State()
	for _, name := range q.Buckets {
		b, exists := state.Bucket(name)
		if !exists {
			return nil, errs.E(op, errs.NotFound, "no such bucket: "+name)
		}
		if b.Config.ImportedFrom() != "" {
			return nil, errs.E(op, errs.Precondition, "the bucket "+name+" is still being imported: run `ostraka admin import finish` first")
		}
	}

	result := &adminapi.UnconvertedList{Buckets: []adminapi.UnconvertedBucket{}}
	for _, b := range state.Buckets() {
		notes := b.Config.Migration().Unconverted
		selected := q.All || slices.Contains(q.Buckets, b.Name)
		if !selected || len(notes) == 0 || b.Config.ImportedFrom() != "" {
			continue
		}
		if err := s.Objects.SetBucketConfig(ctx, b, bucket.MigrationDocument, nil); err != nil {
			return nil, err
		}
		s.Logger.Info("an operator acknowledged the protections that were not converted", "bucket", b.Name)
		result.Buckets = append(result.Buckets, adminapi.UnconvertedBucket{Bucket: b.Name, Protections: notes})
	}
	return result, nil
}
