package miniovolume

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// This file reads what Silo, a fork of MinIO, adds to a volume. It follows Silo's documentation, mainly
// https://silo.pgsty.com/blog/design/iam-revocations/, which names the fields but not their encoding.
//
// Silo replaces a deleted identity with a deletion record, and then removes its keys, policy attachments
// and memberships. That cleanup can fail, so a user or group that is created again keeps the time of the
// deletion, and the older grants stay revoked.

const (
	// siloCORSField is in the settings of every bucket that Silo has saved since its release of 2026-09-03.
	siloCORSField = "CorsConfigXML"
	// siloFields lists the fields that Silo adds to identities, like identityKind.fields.
	siloFields = "deleted revokedbefore membergrants"

	// consoleReadOnly is a built-in policy of Silo, which is not stored.
	consoleReadOnly       = "consolereadonly"
	consoleReadOnlyPolicy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",` +
		`"Action":["s3:GetBucketLocation","s3:GetObject","s3:ListBucket"],"Resource":["arn:aws:s3:::*"]}]}`
)

// IsSilo reports whether Inspect has found that Silo has used the volume.
func (v *Volume) IsSilo() bool { return v.isSilo.Load() }

// hasCORSField reports whether a bucket's settings have siloCORSField, which may be empty.
func hasCORSField(settings []byte) bool {
	d := &decoder{rest: bytes.TrimPrefix(settings, []byte(bucketSettingsHeader))}
	for field := range d.fields() {
		if field == siloCORSField {
			return true
		}
	}
	return false
}

// history holds the fields that siloFields lists.
type history struct {
	Deleted       bool
	RevokedBefore time.Time            // when an earlier user or group of this name was deleted
	MemberGrants  map[string]time.Time // when each member was added to a group
}

// identityFile is a stored user, service account, group, policy or policy attachment.
type identityFile struct {
	data []byte
	history
	// hasKnownHistory is false if Silo's fields have an unexpected format. They then count as unknown.
	hasKnownHistory bool
}

func parseIdentityFile(data []byte) *identityFile {
	f := &identityFile{data: data}
	var fields map[string]json.RawMessage
	if json.Unmarshal(data, &fields) != nil {
		return f // exportMembers reports the file.
	}
	// Each field is decoded separately, so that a malformed one cannot hide a deletion.
	f.hasKnownHistory = true
	for name, value := range fields {
		field, _ := json.Marshal(map[string]json.RawMessage{name: value}) // The value is valid JSON.
		if json.Unmarshal(field, &f.history) != nil {
			f.hasKnownHistory = false
		}
	}
	return f
}

func (f *identityFile) isFromSilo() bool {
	return f.Deleted || !f.RevokedBefore.IsZero() || len(f.MemberGrants) > 0
}

// revokes reports whether a grant from the given time, which is zero if it is unknown, belongs to a
// deleted predecessor of the user or group f. f may be nil.
func (f *identityFile) revokes(granted time.Time) bool {
	return f != nil && !f.RevokedBefore.IsZero() && !granted.After(f.RevokedBefore)
}

// identityFiles holds the files below Identities by their key.
type identityFiles map[string]*identityFile

func (files identityFiles) user(name string) *identityFile {
	return files["users/"+name+"/identity.json"]
}

func (files identityFiles) group(name string) *identityFile {
	return files["groups/"+name+"/members.json"]
}

// usesConsoleReadOnly reports whether consoleReadOnly is attached, although the volume does not define it.
func (files identityFiles) usesConsoleReadOnly() bool {
	stored := files["policies/"+consoleReadOnly+"/policy.json"]
	return (stored == nil || stored.Deleted) && files.isAttached(consoleReadOnly)
}

// isAttached reports whether a policy is attached to an identity.
func (files identityFiles) isAttached(policy string) bool {
	for key, f := range files {
		var attachment struct{ Policy string }
		if !strings.HasPrefix(key, "policydb/") || f.Deleted || json.Unmarshal(f.data, &attachment) != nil {
			continue
		}
		for name := range strings.SplitSeq(attachment.Policy, ",") {
			if strings.TrimSpace(name) == policy {
				return true
			}
		}
	}
	return false
}

// removeRevoked removes the service accounts, policy attachments and memberships of deleted users and
// groups. It calls removed for those whose user or group exists again.
func (files identityFiles) removeRevoked(removed func(key, text string)) {
	const reason = "not converted, because it is not known to be newer than the deletion of an earlier user or group of the same name"
	for _, key := range slices.Sorted(maps.Keys(files)) {
		f := files[key]
		if f.Deleted {
			continue
		}
		if strings.HasPrefix(key, "groups/") {
			for _, member := range files.removeRevokedMembers(f) {
				removed(key, fmt.Sprintf("the membership of %q was %s", member, reason))
			}
			continue
		}
		switch owner, granted := files.ownerOf(key); {
		case owner != nil && owner.Deleted:
			delete(files, key)
		case owner.revokes(granted):
			delete(files, key)
			removed(key, "it was "+reason)
		}
	}
}

// ownerOf returns the user or group of a service account or a policy attachment, and the time of the
// grant. For other files, it returns nil.
func (files identityFiles) ownerOf(key string) (owner *identityFile, granted time.Time) {
	data := files[key].data
	var attachment struct{ UpdatedAt time.Time }
	_ = json.Unmarshal(data, &attachment) // The time is then unknown.
	if name, ok := strings.CutPrefix(key, "policydb/users/"); ok {
		return files.user(strings.TrimSuffix(name, ".json")), attachment.UpdatedAt
	}
	if name, ok := strings.CutPrefix(key, "policydb/groups/"); ok {
		return files.group(strings.TrimSuffix(name, ".json")), attachment.UpdatedAt
	}
	var stored identity
	if !strings.HasPrefix(key, "service-accounts/") || json.Unmarshal(data, &stored) != nil {
		return nil, time.Time{}
	}

	// An edit renews UpdatedAt, but not the claim, which is the parent's RevokedBefore at the key's creation.
	var claims struct{ SiloParentRevocation time.Time }
	if decodeClaims(stored.Credentials.SessionToken, &claims) {
		granted = claims.SiloParentRevocation.Add(time.Nanosecond)
	}
	return files.user(stored.Credentials.ParentUser), granted
}

// removeRevokedMembers removes the members that were added before they or the group were deleted, and
// returns those that exist again.
func (files identityFiles) removeRevokedMembers(group *identityFile) (removed []string) {
	var fields map[string]json.RawMessage
	var stored struct{ Members []string }
	if json.Unmarshal(group.data, &fields) != nil || json.Unmarshal(group.data, &stored) != nil {
		return nil
	}
	var kept []string
	for _, member := range stored.Members {
		user := files.user(member)
		switch granted := group.MemberGrants[member]; {
		case user != nil && user.Deleted:
		case group.revokes(granted) || user.revokes(granted):
			removed = append(removed, member)
		default:
			kept = append(kept, member)
		}
	}
	if len(kept) < len(stored.Members) {
		maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool { return strings.EqualFold(name, "members") })
		fields["members"], _ = json.Marshal(kept) // Strings and valid JSON can always be encoded.
		group.data, _ = json.Marshal(fields)
	}
	return removed
}
