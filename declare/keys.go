package declare

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file applies access keys. Package iam records their revocations, and rejects a change that
// would undo one. The checks here turn such a change into a report.

// keyOwner is a user, or the root user of an account, whose keys are being applied.
type keyOwner struct {
	place
	thing string
	id    string // unique ID, or "" for the root user
	keys  []iam.AccessKey
	// isComplete is true if all of the owner's permissions were applied.
	isComplete bool
}

func (k *Key) declaresInactive() bool { return k.Inactive != nil && *k.Inactive }
func (k *Key) declaresActive() bool   { return k.Inactive != nil && !*k.Inactive }

// keys applies the declared access keys of a user, or of the account's root user if user is nil. It
// runs after the user's policies are applied, so that a key never has unintended permissions.
func (r *run) keys(p place, thing string, user *string, want []Key) {
	if len(want) == 0 || r.failed[thing] || !r.refresh() { // The user may be new.
		return
	}
	o := &keyOwner{place: p, thing: thing, keys: p.is.Keys, isComplete: !r.incomplete.has(thing)}
	if user != nil {
		u := get(p, &r.People.Users, *user)
		if u == nil {
			return // Creating the user failed.
		}
		o.id = u.ID
		o.keys = u.Keys
	}

	// A deleted key comes last, so that it does not take the place of its successor.
	var deleted []Key
	for _, k := range want {
		i := slices.IndexFunc(o.keys, func(is iam.AccessKey) bool { return is.ID == k.ID })
		switch err := iam.CheckKeyID(k.ID); {
		case err != nil:
			r.reject(k.Line, thing, "access key "+k.ID+": "+errs.Public(err))
		case r.IsRootKey != nil && r.IsRootKey(k.ID):
			r.reject(k.Line, thing, "access key "+k.ID+": it is one of the deployment's root keys")
		case i >= 0:
			r.updateKey(o, k, o.keys[i])
		case r.wasRevoked(k):
			deleted = append(deleted, k)
		default:
			r.addKey(o, k)
		}
	}
	for _, k := range deleted {
		r.addKey(o, k)
	}
}

// wasRevoked reports whether the declared secret of a key was revoked.
func (r *run) wasRevoked(k Key) bool {
	secret, err := r.Secrets(k.Secret)
	return err == nil && r.People.RevokedSecret(k.ID, secret).Ended()
}

func (r *run) addKey(o *keyOwner, k Key) {
	if k.Service != nil && !r.checkServiceAccount(o, k, nil) {
		return
	}
	change := "add access key " + k.ID
	secret, err := r.Secrets(k.Secret)
	if err != nil {
		r.note(k.Line, o.thing, change, err)
		return
	}

	revoked := r.People.RevokedSecret(k.ID, secret)
	key := iam.AccessKey{ID: k.ID, Inactive: k.declaresInactive() || revoked.Ended(), Service: revoked.Limit(k.Service)}
	switch {
	case revoked.Replaced:
		r.refuseReplacedSecret(o, k)
		return
	case revoked.Ended() && iam.CheckKeyLimit(o.keys, key) != nil:
		r.keepRevoked(o.thing, "access key "+k.ID+" was deleted, and is not recreated, because the limit of keys has been reached")
		return
	case !key.Inactive && !o.isComplete:
		r.withholdKey(o, k)
		return
	}
	if !r.do(k.Line, o.thing, change, func() error { return r.People.PutKey(r.ctx, o.is.ID, o.id, key, secret) }) {
		return
	}
	o.keys = append(slices.Clip(o.keys), key)
	if key.Inactive && !k.declaresInactive() {
		r.keepRevoked(o.thing, "access key "+k.ID+" was deleted, so it is recreated as inactive"+enableAdvice(k))
	}
	if key.Service != k.Service {
		r.keepExpiry(o, k)
	}
}

// updateKey applies the declaration of an existing key. It deactivates first, and activates last.
func (r *run) updateKey(o *keyOwner, k Key, is iam.AccessKey) {
	setStatus := func(inactive bool) bool {
		return r.do(k.Line, o.thing, "set the status of access key "+k.ID, func() error {
			return r.People.SwitchKey(r.ctx, o.is.ID, o.id, k.ID, inactive)
		})
	}
	if k.declaresInactive() && !is.Inactive {
		is.Inactive = setStatus(true)
	}
	hasRestrictions := k.Service == nil || r.updateServiceAccount(o, k, is.Service)
	hasSecret := r.updateSecret(o, k, is)

	// A release that ignores the revocations may have activated the key, such as during a rollback.
	revoked := r.People.RevokedKey(o.id, k.ID)
	if !is.Inactive && !k.declaresInactive() && (revoked.Deleted || revoked.Inactive) {
		is.Inactive = setStatus(true)
		if is.Inactive && !revoked.Deleted && k.Inactive == nil {
			r.keepRevoked(o.thing, "access key "+k.ID+" was active despite its revocation, so it is deactivated again"+enableAdvice(k))
		}
	}
	if !is.Inactive || k.declaresInactive() || !hasRestrictions || !hasSecret {
		return
	}

	switch {
	case revoked.Deleted:
		r.keepRevoked(o.thing, "access key "+k.ID+" was deleted, so it stays inactive"+enableAdvice(k))
	case !k.declaresActive():
	case r.Source == FromServerFile, r.isComplete(), r.Source == FromImport && revoked.Ended():
		r.keepRevoked(o.thing, "access key "+k.ID+" was deactivated, and stays inactive"+enableAdvice(k))
	case o.id == "" && is.Successor != "": // A root user's key cannot expire, so only its status revokes it.
		r.keepRevoked(o.thing, "access key "+k.ID+" was rotated to "+is.Successor+", so it stays inactive")
	case !o.isComplete:
		r.withholdKey(o, k)
	default:
		setStatus(false)
	}
}

// updateSecret applies the secret of an existing key. It reports false if the key has a secret that the
// file does not intend.
func (r *run) updateSecret(o *keyOwner, k Key, is iam.AccessKey) bool {
	secret, err := r.Secrets(k.Secret)
	switch {
	case err != nil && r.isSecretReplaced(k):
		if !r.isPruning() {
			r.reject(k.Line, o.thing, "the secret of access key "+k.ID+" was set after the export; "+
				"supply the current secret, or add --prune to remove the key")
		}
		return false
	case err != nil:
		if !r.isComplete() { // In a complete file, the secret is known to be unchanged.
			r.report.Notes = append(r.report.Notes, fmt.Sprintf(
				"%s: access key %s keeps its current secret, because the declared secret is unavailable: %s", o.thing, k.ID, errs.Public(err)))
		}
		return true
	case r.People.HasSecret(k.ID, secret):
		return true
	case r.People.RevokedSecret(k.ID, secret).Forbids(iam.Revoked{Inactive: is.Inactive}):
		r.refuseReplacedSecret(o, k)
		return false
	}
	return r.do(k.Line, o.thing, "update the secret of access key "+k.ID, func() error {
		return r.People.PutKey(r.ctx, o.is.ID, o.id, iam.AccessKey{ID: k.ID, Inactive: is.Inactive}, secret)
	})
}

// refuseReplacedSecret reports a declared secret that has been replaced. Only an operator who applies
// the file gets a failure, because the server would repeat its attempts in vain.
func (r *run) refuseReplacedSecret(o *keyOwner, k Key) {
	text := "the declared secret of access key " + k.ID + " was replaced, so it is not set again; declare the current secret or a new one"
	if r.Source == FromOperator {
		r.reject(k.Line, o.thing, text)
		return
	}
	r.keepRevoked(o.thing, text)
}

func (r *run) withholdKey(o *keyOwner, k Key) {
	r.reject(k.Line, o.thing, "access key "+k.ID+" is not activated: some of the user's policies, groups or tags could not be applied, "+
		"so the key could have more permissions than intended")
}

func (r *run) keepExpiry(o *keyOwner, k Key) {
	r.keepRevoked(o.thing, "access key "+k.ID+" keeps its expiry time, because a command has shortened it")
}

// keepRevoked reports a revocation that takes precedence over the file.
func (r *run) keepRevoked(thing, text string) {
	r.report.Notes = append(r.report.Notes, thing+": "+text)
	r.report.Revoked = append(r.report.Revoked, thing+": "+text)
}

func enableAdvice(k Key) string {
	return "; to activate it, run `ostraka admin access-key enable " + k.ID + "`"
}
