package admin

import (
	"net/http"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// serveCallerUsage returns the usage of the buckets that the caller may list. It accepts any valid
// signature, because the figures are only totals of those buckets.
func (h *Handler) serveCallerUsage(w http.ResponseWriter, r *http.Request) {
	a, err := h.callerUsage(r)
	if err != nil {
		writeError(w, err)
		return
	}
	writeJSON(w, http.StatusOK, a)
}

func (h *Handler) callerUsage(r *http.Request) (*adminapi.Mine, error) {
	const op = "admin.mine"
	signed, err := h.Verifier.Verify(r)
	if err != nil {
		return nil, err
	}
	if signed.Identity.Anonymous {
		return nil, errs.E(op, errs.Denied, "the request must be signed, because the response depends on the caller's permissions")
	}
	if _, err := parameters(op, r); err != nil {
		return nil, err
	}
	u, err := h.Usage.Usage(r.Context(), false)
	if err != nil {
		return nil, err
	}
	from := h.Proxies.Client(r)
	ask := auth.AccessRequest{Identity: &signed.Identity, Action: "s3:ListBucket", Keys: auth.HTTPKeys{Request: r, Client: from, At: h.Now()}}
	a := &adminapi.Mine{Buckets: []adminapi.MyBucket{}}
	for i := range u.Buckets {
		b, there := h.Bucket(u.Buckets[i].Bucket)
		if !there {
			continue
		}
		ask.Bucket, ask.Resource = &b, auth.Resource{ARN: s3Prefix + b.Name, Owner: b.Owner}
		if err := auth.Decide(r.Context(), h.Decider, &ask); err == nil {
			usage := &u.Buckets[i]
			a.Buckets = append(a.Buckets, adminapi.MyBucket{
				Bucket:          b.Name,
				Objects:         usage.Objects,
				Bytes:           usage.Bytes,
				Quota:           b.Config.Quota().Bytes,
				Noncurrent:      usage.Noncurrent,
				NoncurrentBytes: usage.NoncurrentBytes,
				Uploads:         usage.Uploads,
				UploadBytes:     usage.UploadBytes,
			})
		} else if !errs.Is(err, errs.Denied) {
			return nil, err
		}
	}
	return a, nil
}
