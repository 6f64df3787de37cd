package s3api

import (
	"strings"

	"github.com/ostraka/ostraka/bucket"
)

// checkExpectedOwner returns an error if the header specifies an account that does not own b. MinIO
// mode ignores an ID that belongs to no account, because applications send their AWS account's ID.
func (c *call) checkExpectedOwner(header string, b *bucket.Bucket) error {
	want := c.r.Header.Get(header)
	if want == "" || c.isOwner(want, b) {
		return nil
	}

	isForeign := !isAccountID(want) || c.h.Accounts != nil && !c.h.Accounts.HasAccount(strings.ToLower(want))
	if isForeign && c.h.minioMode() {
		return nil
	}
	return fail("AccessDenied", "Access Denied. The account in "+strings.ToLower(header)+" does not own the bucket.")
}
