package doctor

import "fmt"

// These are the codes of the findings about bucket policies that come from MinIO.
const (
	PolicyAllowsListing = "POLICY_ALLOWS_LISTING"
	PolicyDeniesUsers   = "POLICY_DENIES_USERS"
)

// IfUnintended is the value of Branch.If for a policy whose effect the operator does not intend.
const IfUnintended = "unintended"

// maxPolicyCorrections limits the policies that a finding shows.
const maxPolicyCorrections = 10

// PolicyCorrection is the corrected policy of a bucket, as JSON.
type PolicyCorrection struct{ Bucket, Policy string }

// ListableBuckets returns the finding for buckets whose policy has a statement for listing that a
// conversion or an import may have added.
func ListableBuckets(corrections []PolicyCorrection) []Finding {
	return correctPolicies(corrections, Finding{
		Code:     PolicyAllowsListing,
		Severity: Warning,
		Summary:  "A bucket policy lets anyone list the bucket, which MinIO may not have allowed.",
		Branches: []Branch{
			branch(storeCorrection()).when(IfUnintended, "only the objects are meant to be public"),
			branch(manual(Review, `To confirm the listing, add a statement ID, such as "Sid": "PublicListing", to the statement of the `+
				"bucket's current policy that the corrected policy omits. Then store that policy.")),
		},
	})
}

// PoliciesThatDenyUsers returns the finding for buckets whose policy has a Deny for all principals.
func PoliciesThatDenyUsers(corrections []PolicyCorrection) []Finding {
	return correctPolicies(corrections, Finding{
		Code:     PolicyDeniesUsers,
		Severity: Info,
		Summary:  "A bucket policy has a Deny for *, which also applies to users. MinIO applies it only to anonymous requests.",
		Branches: []Branch{
			branch(storeCorrection()).when(IfUnintended, "the Deny is meant only for anonymous requests"),
			branch(manual(Review, "Keep the policy.")),
		},
	})
}

func storeCorrection() Step {
	return manual(Review, "Save the corrected policy as policy.json, and run "+
		"`aws s3api put-bucket-policy --bucket BUCKET --policy file://policy.json`.")
}

// correctPolicies returns x with the corrections as its details, or nothing if there are none.
func correctPolicies(corrections []PolicyCorrection, x Finding) []Finding {
	if len(corrections) == 0 {
		return nil
	}
	for _, c := range corrections[:min(len(corrections), maxPolicyCorrections)] {
		x.Details = append(x.Details, fmt.Sprintf("bucket %s, corrected policy: %s", c.Bucket, c.Policy))
	}
	if more := len(corrections) - maxPolicyCorrections; more > 0 {
		x.Details = append(x.Details, fmt.Sprintf("further buckets, which appear when these are resolved: %d", more))
	}
	return []Finding{x}
}
