package admin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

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
	keys := auth.HTTPKeys{Request: r, Client: from, At: h.Now()}
	usable := []adminapi.UsableBucket{}
	for _, b := range h.AllBuckets() {
		shared := b.Owner != signed.Identity.AccountID
		if b.Deleting || shared && (b.Config.PolicyIsPublic() || b.Config.ACL(b.Owner).IsPublic()) {
			continue
		}
		if auth.CanUseBucket(r.Context(), h.Decider, &signed.Identity, keys, &b) {
			described := describeUsableBucket(&b, shared)
			described.Folders = auth.ListableFolders(r.Context(), h.Decider, &signed.Identity, principal, keys, &b)
			if !shared && h.mayOnBucket(r.Context(), &signed.Identity, "s3:GetBucketPolicyStatus", keys, &b) {
				described.Access = string(auth.ExposureOf(&b, h.Policies))
				block := h.Policies.PublicAccessBlock(b.Owner)
				described.AccountBlocksPublicPolicy = block.BlockPublicPolicy || block.RestrictPublicBuckets
			}
			if h.mayOnBucket(r.Context(), &signed.Identity, "s3:DeleteBucket", keys, &b) {
				described.SettingsDigest = settingsDigest(&b)
			}
			usable = append(usable, described)
		}
	}
	slices.SortFunc(usable, func(a, b adminapi.UsableBucket) int { return strings.Compare(a.Bucket, b.Bucket) })
	writeJSON(w, http.StatusOK, adminapi.UsableBuckets{Buckets: usable})
}

// describeUsableBucket returns the facts about a bucket that every user of it may see.
func describeUsableBucket(b *bucket.Bucket, shared bool) adminapi.UsableBucket {
	return adminapi.UsableBucket{
		Bucket:              b.Name,
		Created:             b.Created,
		Shared:              shared,
		ReadOnly:            b.Config.ImportedFrom() != "",
		Closed:              b.Config.Closed(),
		Paused:              !shared && b.Config.Paused() != "",
		Warehouse:           b.Config.IsWarehouse(),
		VersioningSuspended: b.Versioning == bucket.Suspended,
		StrictUndoWindow:    b.Config.UndoWindow().Strict,
		UndoWindowDays:      int(b.Config.UndoWindow().Days),
	}
}

// mayOnBucket reports whether the caller may perform an action on a bucket.
func (h *Handler) mayOnBucket(ctx context.Context, id *auth.Identity, action auth.Action, keys auth.ConditionKeys, b *bucket.Bucket) bool {
	request := auth.AccessRequest{
		Identity: id,
		Action:   action,
		Resource: auth.Resource{ARN: s3Prefix + b.Name, Owner: b.Owner},
		Bucket:   b,
		Keys:     keys,
	}
	return auth.Decide(ctx, h.Decider, &request) == nil
}

// settingsDigest returns a hash of a bucket's settings. It omits the documents that the server
// maintains, such as the progress of replication.
func settingsDigest(b *bucket.Bucket) string {
	hash := sha256.New()
	fmt.Fprintln(hash, b.Versioning, b.ObjectLock)
	for _, d := range bucket.Declarations() {
		if document := b.Config.Document(d.Name); document != nil && d.WhyNotInState == "" {
			fmt.Fprintln(hash, d.Name, len(document))
			hash.Write(document)
		}
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}
