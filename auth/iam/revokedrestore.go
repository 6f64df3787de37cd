package iam

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
)

// RestoreFilter keeps a restore from undoing the revocations of access keys, passwords and users.
type RestoreFilter struct {
	Saved docstore.Getter // the backup
	Keys  docstore.Keys   // the master keys of the deployment and the backup
	// KeepsExisting is true if the restore changes no existing user or account.
	KeepsExisting bool
}

// Restrict implements docstore.RestoreOptions.Restrict.
func (f RestoreFilter) Restrict(saved cluster.Document, live docstore.Reader) (value []byte, reasons []string) {
	users := Book[User]{kind: "user"}
	switch {
	case saved.Collection == keyCollection && f.isOutdatedSecret(saved, live):
		return nil, []string{"the backup's secret was replaced, so it is not restored"}
	case saved.Collection == keyCollection && f.KeepsExisting && isUnlisted(saved, live):
		return nil, []string{"its owner exists without this key; to recreate the key, use --overwrite"}
	case saved.Collection == RevokedCollection && f.isLifted(saved, live):
		return nil, nil
	case saved.Collection == AccountCollection:
		return restrictDocument(saved, live, func(next, is *Account) (reasons []string) {
			next.Keys, reasons = f.restrictKeys("", next.Keys, is.Keys, live)
			return reasons
		})
	case strings.HasPrefix(saved.Collection, users.entities("")) && !strings.HasPrefix(saved.Collection, users.names("")):
		return restrictDocument(saved, live, func(next, is *User) (reasons []string) {
			next.Keys, reasons = f.restrictKeys(next.ID, next.Keys, is.Keys, live)
			isDisabled := is.Disabled || is.ID == "" && subjectOfUser(next.ID).revoked(live).Ended()
			if isDisabled && !next.Disabled {
				next.Disabled = true
				reasons = append(reasons, "the user was disabled, and stays disabled")
			}
			password := next.credentials().password
			if password != is.credentials().password && subjectOfPassword(password).revoked(live).Ended() {
				next.Login = nil
				reasons = append(reasons, "the backup's password was changed or deleted, so the user has none; set a new one")
			}
			return reasons
		})
	}
	return saved.Value, nil
}

// RemovedKeys implements docstore.RestoreOptions.Removed. It lists the access keys that a user or an
// account loses if next replaces its current document.
func RemovedKeys(current, next cluster.Document) (removed []docstore.Step) {
	users := Book[User]{kind: "user"}
	if current.Collection != AccountCollection && !strings.HasPrefix(current.Collection, users.entities("")) {
		return nil
	}
	var before, after struct{ Keys []AccessKey }
	if json.Unmarshal(current.Value, &before) != nil {
		return nil
	}
	_ = json.Unmarshal(next.Value, &after) // A damaged document has no keys.
	for _, k := range before.Keys {
		if !slices.ContainsFunc(after.Keys, func(kept AccessKey) bool { return kept.ID == k.ID }) {
			removed = append(removed, docstore.Step{Action: docstore.Remove, Noun: "access key", Name: k.ID})
		}
	}
	return removed
}

// restrictDocument lets restrict change the saved entity. is is the zero value if live has no such entity.
func restrictDocument[T any](saved cluster.Document, live docstore.Reader, restrict func(next, is *T) []string) ([]byte, []string) {
	next := new(T)
	is := new(T)
	if json.Unmarshal(saved.Value, next) != nil {
		return saved.Value, nil // A damaged document grants nothing.
	}
	if d, ok := live.Document(saved.Collection, saved.Key); ok && json.Unmarshal(d.Value, is) != nil {
		is = new(T)
	}

	before, _ := json.Marshal(next) // A value that was decoded from JSON always marshals.
	reasons := restrict(next, is)
	after, _ := json.Marshal(next)
	if string(before) == string(after) {
		return saved.Value, reasons
	}
	return after, reasons
}

// restrictKeys returns the saved keys of an owner whose current keys are listed in current.
func (f RestoreFilter) restrictKeys(user string, saved, current []AccessKey, live docstore.Reader) (keys []AccessKey, reasons []string) {
	existing := map[string]AccessKey{}
	for _, k := range current {
		existing[k.ID] = k
	}
	for _, k := range saved {
		var r Revoked
		if is, ok := existing[k.ID]; ok {
			r = Revoked{Inactive: is.Inactive, Expires: expiryOf(is.Service)}
			k.Reactivations = max(k.Reactivations, is.Reactivations) // Earlier sessions stay revoked.
			k.Successor = cmp.Or(is.Successor, k.Successor)
		} else {
			r = f.revokedKey(user, k.ID, live)
		}

		name := "access key " + k.ID
		if r.Replaced {
			reasons = append(reasons, name+" is not restored, because its secret was replaced")
			continue
		}
		if (r.Ended() || r.Pruned) && !k.Inactive {
			k.Inactive = true
			reason := " was revoked, so it is inactive; to activate it, run `ostraka admin access-key enable " + k.ID + "`"
			if k.Successor != "" {
				reason = " was rotated, so it stays inactive; delete it, and create another key for its owner"
			}
			reasons = append(reasons, name+reason)
		}
		if limited := r.Limit(k.Service); limited != k.Service {
			k.Service = limited
			reasons = append(reasons, name+" keeps its earlier expiry time")
		}
		keys = append(keys, k)
	}
	return keys, reasons
}

// revokedKey returns the revocations of a saved key that its owner no longer lists. The deployment can
// still have a secret for it, if a deletion or a restore was interrupted.
func (f RestoreFilter) revokedKey(user, id string, live docstore.Reader) (r Revoked) {
	for _, from := range []docstore.Getter{f.Saved, live} {
		x, ok := subjectOfKey(from, f.Keys, user, id)
		if !ok {
			continue
		}
		r.add(x.revoked(live))
		if x.ring == nil && len(x.recordsOfID(live)) > 0 { // The secret may become readable later.
			r.Inactive = true
		}
	}
	return r
}

// isOutdatedSecret reports whether a saved secret has been replaced.
func (f RestoreFilter) isOutdatedSecret(saved cluster.Document, live docstore.Reader) bool {
	x := subjectOfSecret(saved, f.Keys)
	r := x.revoked(live)
	d, ok := live.Document(keyCollection, saved.Key)
	if !ok {
		return r.Replaced
	}
	if is := subjectOfSecret(d, f.Keys); is.ring == nil || is.secret == x.secret {
		return is.ring == nil && r.Replaced
	}
	if r.Ended() || r.Pruned {
		return true
	}

	// Releases that record no revocations still record when they set a secret.
	was, errSaved := accessKeySecrets.Decode(saved.Key, saved.Value)
	is, errLive := accessKeySecrets.Decode(d.Key, d.Value)
	return errSaved == nil && errLive == nil && was.Account == is.Account && was.User == is.User && is.Set > was.Set
}

// isUnlisted reports whether the owner of a saved secret exists in the deployment without the key.
func isUnlisted(saved cluster.Document, live docstore.Reader) bool {
	k, err := accessKeySecrets.Decode(saved.Key, saved.Value)
	if err != nil {
		return false
	}
	d, ok := live.Document(AccountCollection, k.Account)
	if k.User != "" {
		users := Book[User]{kind: "user"}
		d, ok = live.Document(users.entities(k.Account), k.User)
	}
	var owner struct{ Keys []AccessKey }
	if !ok || json.Unmarshal(d.Value, &owner) != nil {
		return false
	}
	return !slices.ContainsFunc(owner.Keys, func(k AccessKey) bool { return k.ID == saved.Key })
}

// isLifted reports whether a saved record is about a user or secret that the deployment has. The
// deployment then has the current record too, or has lifted the revocation.
func (f RestoreFilter) isLifted(saved cluster.Document, live docstore.Reader) bool {
	if _, ok := live.Document(saved.Collection, saved.Key); ok {
		return false
	}
	id, _, _ := strings.Cut(saved.Key, "/")
	if user, ok := strings.CutPrefix(id, userSubject); ok {
		users := Book[User]{kind: "user"}
		d, ok := live.Document(users.entities(decodeRevoked(saved).Account), user)
		var u User
		return ok && json.Unmarshal(d.Value, &u) == nil && !u.Disabled
	}
	d, ok := live.Document(keyCollection, id)
	return ok && subjectOfSecret(d, f.Keys).matches(saved.Key)
}
