package admin

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// UsableBuckets is the response of GET /-/admin/v1/buckets/mine.
type UsableBuckets struct {
	Buckets []UsableBucket `json:"buckets"` // sorted by name
}

// UsableBucket is a bucket that the caller can use.
type UsableBucket struct {
	Bucket  string    `json:"bucket"`
	Created time.Time `json:"created"`
	Shared  bool      `json:"shared,omitempty"` // true if another account owns the bucket
	// ReadOnly is true while the bucket rejects writes because it is being imported.
	ReadOnly bool `json:"read_only,omitempty"`
	// Closed is true if a restore or an import has limited access to the root user of the owner.
	Closed bool `json:"closed,omitempty"`
	// Paused is true if replication and lifecycle rules are paused. It is omitted for a shared bucket.
	Paused    bool `json:"paused,omitempty"`
	Warehouse bool `json:"warehouse,omitempty"` // true if the bucket has an Iceberg catalog
	// StrictUndoWindow is true if the bucket keeps its delete markers, so that undeleting needs a copy.
	StrictUndoWindow bool `json:"strict_undo_window,omitempty"`
	UndoWindowDays   int  `json:"undo_window_days,omitempty"` // the length of the undo window, strict or not
}

// serveUsableBuckets lists the buckets that the caller can use. It accepts any valid signature. It
// omits the public buckets of other accounts, so that one account cannot enumerate another's.
func (h *Handler) serveUsableBuckets(w http.ResponseWriter, r *http.Request) {
	const op = "admin.serveUsableBuckets"
	signed, err := h.Verifier.Verify(r)
	if err == nil && signed.Identity.Anonymous {
		err = errs.E(op, errs.Denied, "the request must be signed, because the response depends on the caller's permissions")
	}
	if err == nil {
		_, err = parameters(op, r)
	}
	if err != nil {
		writeError(w, err)
		return
	}
	from := h.Proxies.Client(r)
	keys := auth.HTTPKeys{Request: r, Addr: from.Addr, HTTPS: from.HTTPS, At: h.Now()}
	usable := []UsableBucket{}
	for _, b := range h.AllBuckets() {
		shared := b.Owner != signed.Identity.AccountID
		if b.Deleting || shared && (b.Config.PolicyIsPublic() || b.Config.ACL(b.Owner).IsPublic()) {
			continue
		}
		if auth.CanUseBucket(r.Context(), h.Decider, &signed.Identity, keys, &b) {
			usable = append(usable, UsableBucket{Bucket: b.Name, Created: b.Created, Shared: shared,
				ReadOnly: b.Config.ImportedFrom() != "", Closed: b.Config.Closed(),
				Paused: !shared && b.Config.Paused() != "", Warehouse: b.Config.IsWarehouse(),
				StrictUndoWindow: b.Config.UndoWindow().Strict, UndoWindowDays: int(b.Config.UndoWindow().Days)})
		}
	}
	slices.SortFunc(usable, func(a, b UsableBucket) int { return strings.Compare(a.Bucket, b.Bucket) })
	writeJSON(w, http.StatusOK, UsableBuckets{usable})
}
