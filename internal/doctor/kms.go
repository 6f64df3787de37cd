package doctor

// KMSKeyChanged is the code of the finding about Vault keys that no longer decrypt their old data.
const KMSKeyChanged = "KMS_KEY_CHANGED"

// IfOldKey is the value of Branch.If for a KMS key that can be restored.
const IfOldKey = "old_key"

// ChangedKMSKeys returns the finding for the keys with the given names, if there are any.
func ChangedKMSKeys(names []string) []Finding {
	if len(names) == 0 {
		return nil
	}
	x := Finding{
		Code:     KMSKeyChanged,
		Severity: Error,
		Summary:  "A key in Vault has changed, so the objects that were written before cannot be decrypted.",
	}
	var accept []Step
	for _, name := range names {
		x.Details = append(x.Details, "key "+name+": objects that have been written since the change need the new key")
		accept = append(accept, admin("keys", "accept", name))
	}
	accept = append(accept, admin("heal", "start").saying("Find the objects that need the old key."))
	x.Branches = []Branch{
		branch(
			manual(Review, "Stop the writers. Download the objects that they have written since the change, and back up the new key."),
			manual(Review, "Restore the old key in Vault, or lower its min_decryption_version. Then upload those objects again."),
		).when(IfOldKey, "a backup or another Vault has the old key"),
		branch(accept...),
	}
	return []Finding{x}
}
