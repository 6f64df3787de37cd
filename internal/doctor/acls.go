package doctor

import "fmt"

// PublicACLsIgnored is the code of the finding about buckets whose public ACLs an upgrade has revoked.
const PublicACLsIgnored = "PUBLIC_ACLS_IGNORED"

// maxRevokedBuckets limits the buckets that the finding names.
const maxRevokedBuckets = 100

// RevokedACLs returns the finding for such buckets, or nothing if there are none.
func RevokedACLs(buckets []string) []Finding {
	if len(buckets) == 0 {
		return nil
	}

	x := Finding{
		Code:     PublicACLsIgnored,
		Severity: Warning,
		Summary:  "Since the upgrade, the public ACLs in some buckets no longer grant access, as on MinIO.",
		Branches: []Branch{
			branch(manual(Review, "To undo the change, run `aws s3api delete-public-access-block --bucket BUCKET`.")).
				when(IfUnintended, "the ACLs are meant to grant public access"),
			branch(manual(Review, "To confirm the change, run `aws s3api put-public-access-block --bucket BUCKET "+
				"--public-access-block-configuration IgnorePublicAcls=true`.")),
		},
	}
	for _, name := range buckets[:min(len(buckets), maxRevokedBuckets)] {
		x.Details = append(x.Details, "bucket "+name)
	}
	if more := len(buckets) - maxRevokedBuckets; more > 0 {
		x.Details = append(x.Details, fmt.Sprintf("further buckets, which appear when these are resolved: %d", more))
	}
	return []Finding{x}
}
