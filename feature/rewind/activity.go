package rewind

import (
	"encoding/base64"
	"net/http"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

const (
	activityPageKeys = 1000
	// defaultActivityDays is the period that activity covers, unless the undo window is longer.
	defaultActivityDays = 30
)

// activity returns one page of the number of replaced and deleted versions per hour. It keeps no
// state, so the next page can come from any node.
func (s *service) activity(r *http.Request, signed *auth.Request) (*adminapi.RewindActivity, error) {
	ctx := r.Context()
	query := r.URL.Query()
	prefix := query.Get("prefix")
	if len(prefix) > object.MaxKeyLen {
		return nil, errLongPrefix
	}
	after, err := decodePosition(query.Get("after"))
	if err != nil {
		return nil, err
	}
	a, err := s.open(r, signed, query.Get("bucket"))
	if err == nil {
		err = a.allowList(ctx, prefix)
	}
	if err != nil {
		return nil, err
	}
	if a.bucket.Versioning == bucket.Unversioned {
		return nil, errs.E(op, errs.Precondition, "the bucket has never had versioning, so it has no replaced or deleted versions")
	}

	days := max(defaultActivityDays, int(a.bucket.Config.UndoWindow().Days))
	since := time.Now().AddDate(0, 0, -days).Truncate(time.Hour)
	if query.Has("since") {
		if since, err = time.Parse(time.RFC3339, query.Get("since")); err != nil {
			return nil, errs.E(op, errs.Invalid, `"since" must be a time such as 2026-03-01T14:00:00Z`)
		}
	}

	page := &adminapi.RewindActivity{Hours: []adminapi.ActivityHour{}}
	var mu sync.Mutex // guards page
	count := func(at time.Time, deleted bool) {
		h := adminapi.ActivityHour{Hour: at.UTC().Truncate(time.Hour), First: at.UTC()}
		if deleted {
			h.Deleted = 1
		} else {
			h.Replaced = 1
		}
		mu.Lock()
		defer mu.Unlock()
		page.Add(h)
	}
	activity := object.Activity{Since: since, Prefix: prefix, Count: count}
	next, err := activity.Page(ctx, s.Engine.Objects, *a.bucket, after, activityPageKeys)
	if err != nil {
		return nil, err
	}
	page.Next = base64.RawURLEncoding.EncodeToString([]byte(next))
	return page, nil
}
