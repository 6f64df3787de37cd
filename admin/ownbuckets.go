package admin

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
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
	// Access is "public" if the bucket's policy or ACL lets the public make some request, "object_acls"
	// if only an object's own ACL can do that, and otherwise "private". It is omitted for a shared
	// bucket, and if the caller lacks s3:GetBucketPolicyStatus.
	Access string `json:"access,omitempty"`
	// AccountBlocksPublicPolicy is true if the account's Block Public Access settings reject or
	// restrict a public policy. It is omitted whenever `access` is.
	AccountBlocksPublicPolicy bool `json:"account_blocks_public_policy,omitempty"`
	// Folders lists the folders that the caller may list, if it may not list the top of the bucket.
	Folders []string `json:"folders,omitempty"`
}

// Policies provides the policies of identities, and the access settings of accounts.
type Policies interface {
	auth.Accounts
	Principal(id *auth.Identity) (*policy.Principal, error)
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
	principal, err := h.Policies.Principal(&signed.Identity)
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
			described := describeUsableBucket(&b, shared)
			described.Folders = auth.ListableFolders(r.Context(), h.Decider, &signed.Identity, principal, keys, &b)
			if !shared {
				h.describeAccess(r.Context(), &described, &signed.Identity, keys, &b)
			}
			usable = append(usable, described)
		}
	}
	slices.SortFunc(usable, func(a, b UsableBucket) int { return strings.Compare(a.Bucket, b.Bucket) })
	writeJSON(w, http.StatusOK, UsableBuckets{usable})
}

// describeUsableBucket returns the facts about a bucket that every user of it may see.
func describeUsableBucket(b *bucket.Bucket, shared bool) UsableBucket {
	return UsableBucket{
		Bucket:           b.Name,
		Created:          b.Created,
		Shared:           shared,
		ReadOnly:         b.Config.ImportedFrom() != "",
		Closed:           b.Config.Closed(),
		Paused:           !shared && b.Config.Paused() != "",
		Warehouse:        b.Config.IsWarehouse(),
		StrictUndoWindow: b.Config.UndoWindow().Strict,
		UndoWindowDays:   int(b.Config.UndoWindow().Days),
	}
}

// describeAccess adds the facts about public access to described, if the caller may see them.
func (h *Handler) describeAccess(ctx context.Context, described *UsableBucket, id *auth.Identity, keys auth.ConditionKeys, b *bucket.Bucket) {
	request := auth.AccessRequest{
		Identity: id,
		Action:   "s3:GetBucketPolicyStatus",
		Resource: auth.Resource{ARN: s3Prefix + b.Name, Owner: b.Owner},
		Bucket:   b,
		Keys:     keys,
	}
	if err := auth.Decide(ctx, h.Decider, &request); err != nil {
		return
	}

	block := h.Policies.PublicAccessBlock(b.Owner)
	described.Access = string(auth.ExposureOf(b, h.Policies))
	described.AccountBlocksPublicPolicy = block.BlockPublicPolicy || block.RestrictPublicBuckets
}
