package doctor

// KeyHasFullAccess is the code of the finding about the ordinary access keys of the user that stands
// for MinIO's root user.
const KeyHasFullAccess = "KEY_HAS_FULL_ACCESS"

// UserKey is an access key ID with the name of its user.
type UserKey struct{ User, ID string }

// UnrestrictedRootKeys returns the finding for these keys, or nothing if there are none.
func UnrestrictedRootKeys(keys []UserKey) []Finding {
	if len(keys) == 0 {
		return nil
	}
	finding := Finding{
		Code:     KeyHasFullAccess,
		Severity: Warning,
		Summary:  "An access key that may have replaced a restricted service account of MinIO's root user has full access.",
		Branches: []Branch{
			branch(manual(Review, "Give the key's clients a user of their own, such as with `ostraka admin app-key USER BUCKET`. "+
				"Then run `ostraka admin access-key disable KEY`.")),
		},
	}
	for _, key := range keys {
		finding.Details = append(finding.Details, "access key "+key.ID+" of the user "+key.User)
	}
	return []Finding{finding}
}
