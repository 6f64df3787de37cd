package clock

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
)

// admissions holds a document for each bucket that admits replicas from the future, by bucket ID. A
// restore must not open such an exception again.
var admissions = &docstore.Collection[admission]{Name: "replica-admissions", Noun: "admission of replicas", Restore: docstore.Local}

// lastYear is the last year that the numbers of versions can represent with room to rise.
const lastYear = 2200

type admission struct {
	UpTo    time.Time `json:"up_to"`
	Granted time.Time `json:"granted"`
	Expires time.Time `json:"expires"`
}

// isValid reports whether a is in effect. One that a fast clock has granted would last too long.
func (a *admission) isValid(now time.Time) bool {
	return a != nil && now.Before(a.Expires) && !wallclock.IsFuture(a.Granted, now)
}

func keyOf(bucket uint64) string { return strconv.FormatUint(bucket, 10) }

// validAdmission returns the admission of a bucket, or nil. A damaged one admits nothing.
func validAdmission(state *cluster.State, bucket uint64, now time.Time) *admission {
	if a, _, _ := admissions.Get(state, keyOf(bucket)); a.isValid(now) {
		return a
	}
	return nil
}

// AdmitsReplicas returns the function for object.Config.AdmitsReplicas.
func AdmitsReplicas(state func() *cluster.State) func(bucket uint64, now time.Time) time.Time {
	return func(bucket uint64, now time.Time) time.Time {
		if a := validAdmission(state(), bucket, now); a != nil {
			return a.UpTo
		}
		return time.Time{}
	}
}

func listAdmissions(state *cluster.State, now time.Time) []adminapi.Admission {
	list := []adminapi.Admission{}
	for _, b := range state.Buckets() {
		if a := validAdmission(state, b.ID, now); a != nil {
			list = append(list, adminapi.Admission{Bucket: b.Name, UpTo: a.UpTo, Expires: a.Expires})
		}
	}
	return list
}

func (s service) admitReplicas(r *http.Request, q *adminapi.AdmitReplicasRequest) (*adminapi.Clock, error) {
	const op = "clock.admitReplicas"
	ctx, now := r.Context(), time.Now().UTC()
	switch {
	case q.Seconds < 0 || q.Seconds > int64(admin.MaxAdmission/time.Second):
		return nil, errs.E(op, errs.Invalid, "an admission can last up to seven days")
	case q.Seconds > 0 && (!q.UpTo.After(now) || q.UpTo.Year() > lastYear):
		return nil, errs.E(op, errs.Invalid, "the latest date to admit must be in the future, and not after the year 2200")
	}
	if err := s.checkClock(op); err != nil {
		return nil, err
	}
	if err := s.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	b, err := s.Engine.Objects.HeadBucket(ctx, q.Bucket)
	if err != nil {
		return nil, err
	}

	next := new(admission) // The zero value has expired at any time.
	if q.Seconds > 0 {
		next = &admission{UpTo: q.UpTo.UTC(), Granted: now, Expires: now.Add(time.Duration(q.Seconds) * time.Second)}
	}
	err = admissions.Update(ctx, docstore.On(s.Control), keyOf(b.ID), func(*admission) (*admission, error) { return next, nil })
	if err == nil {
		err = s.cluster.ConfirmSettings(ctx)
	}
	if err != nil {
		return nil, err
	}
	s.removeExpired(ctx, now)
	return s.status(r)
}

// removeExpired deletes the admissions that are not in effect. After an error, the next call does
// so.
func (s service) removeExpired(ctx context.Context, now time.Time) {
	for d := range s.Control.State().Documents(admissions.Name) {
		if a, _ := admissions.Decode(d.Key, d.Value); !a.isValid(now) {
			_ = s.Control.DeleteDocument(ctx, admissions.Name, d.Key, d.Revision)
		}
	}
}
