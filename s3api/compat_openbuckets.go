package s3api

import (
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/policy"
)

// With OpenBuckets, some requests that AWS rejects are handled as in other object stores, such as
// Ceph. This grants no extra access. Two more such behaviors are implemented outside this file:
// checksum fields in forms (auth.Config.FormChecksums) and additional conditional writes
// (writeConditions). docs/reference/s3-compatibility.md lists them all.

// openPolicyStatus handles GetBucketPolicyStatus, considering the ACL as well as the policy.
func (c *call) openPolicyStatus() *response {
	list := c.effectiveACL(c.info.Config.ACL(c.info.Owner))
	return policyStatus(c.info.Config.PolicyIsPublic() || list.IsPublic())
}

// accountsByID replaces account names in a policy, as in arn:aws:iam::research:root, with account
// IDs. Only IDs are stored, so an account that later reuses a name does not match. An empty
// account, as in arn:aws:iam:::user/ann, means the bucket owner.
func (c *call) accountsByID(text string) string {
	if !c.h.openBuckets() || c.h.Accounts == nil {
		return text
	}
	return policy.NumberAccounts(text, func(name string) string {
		if name == "" {
			return c.h.Accounts.AccountID(c.info.Owner)
		}
		return c.h.Accounts.AccountNamed(name)
	})
}

// findBucket looks up a bucket. The name may be prefixed with its owner's account name and a colon,
// as in research:images, or with only a colon.
// https://docs.ceph.com/en/latest/radosgw/multitenancy/
func (c *call) findBucket(named string) (bucket.Bucket, error) {
	account, name := c.accountAndBucket(named)
	b, err := c.h.Store.HeadBucket(c.ctx, name)
	if err == nil && account != "" && account != c.h.OwnerName(b.Owner) {
		return bucket.Bucket{}, fail("AccessDenied", "") // This does not reveal the owner.
	}
	return b, err
}

func (c *call) accountAndBucket(named string) (account, name string) {
	if account, name, found := strings.Cut(named, ":"); found && c.h.openBuckets() {
		return account, name
	}
	return "", named
}

// requestedChecksum returns the algorithm that a client asks the server to compute for an upload
// that carries no checksum. minio-go sends such requests. A result of checksum.None means that
// AWS's default algorithm applies.
func (c *call) requestedChecksum() (checksum.Algorithm, error) {
	v := c.r.Header.Get("X-Amz-Checksum-Algorithm")
	if v == "" || !c.h.openBuckets() || c.op.name != "PutObject" {
		return checksum.None, nil
	}
	a, err := checksum.Parse(v)
	if err != nil {
		return a, fail("InvalidRequest", "Value for x-amz-checksum-algorithm header is invalid.").because(err)
	}
	return a, nil
}
