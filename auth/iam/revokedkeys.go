package iam

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file stores the revocations of access keys and users, so that a state file, an import or a
// restore does not undo them. No request is decided by these records: the owner's document alone
// determines whether a key works. Releases that do not have the collection can therefore ignore it.
//
//	revoked-keys  AKIA…/FINGERPRINT  {"account":"123456789012","deleted":true}
//	revoked-keys  user:AIDA…/        {"account":"123456789012","inactive":true}
//	revoked-keys  password:ID/       {"account":"123456789012","deleted":true}
//
// The fingerprint is a keyed hash of the secret. If it is empty, the record applies to every secret.

// RevokedCollection is the document collection that stores the revocations.
const RevokedCollection = "revoked-keys"

// maxRevoked is the maximum number of records in a deployment.
const maxRevoked = 20_000

// userSubject precedes the unique ID of a user in a record's key. No access key ID has a colon.
const userSubject = "user:"

var revokedKeys = &docstore.Collection[Revoked]{
	Name:     RevokedCollection,
	Noun:     "revocation",
	Restore:  docstore.Portable,
	Preserve: func(live, _ []byte) []byte { return live },
	Label: func(key string, _ *Revoked) string {
		subject, _, _ := strings.Cut(key, "/")
		return subject
	},
}

// Revoked describes how a secret of an access key, or a user, was revoked.
type Revoked struct {
	Account  string `json:"account"`
	Replaced bool   `json:"replaced,omitempty"` // The key got another secret.
	Deleted  bool   `json:"deleted,omitempty"`  // A command deleted the key.
	Pruned   bool   `json:"pruned,omitempty"`   // A state file or an import removed the key.
	Inactive bool   `json:"inactive,omitempty"` // The key was deactivated, or the user disabled.
	// Expires is the time to which a command has shortened the key's life.
	Expires time.Time `json:"expires,omitzero"`
	// Generated is true if the server chose the secret, so that a state file is unlikely to have it.
	Generated bool `json:"generated,omitempty"`
}

// Ended reports whether the secret must not work again unless an operator requests that.
func (r Revoked) Ended() bool { return r.Replaced || r.Deleted || r.Inactive }

// Forbids reports whether a secret with the revocations r must not replace one with the revocations
// current. A deactivated secret may replace another one, because the key stays inactive.
func (r Revoked) Forbids(current Revoked) bool {
	return r.Replaced || r.Deleted || r.Inactive && !current.Inactive
}

// Limit returns a, or a copy of a that expires no later than r allows. a may be nil.
func (r Revoked) Limit(a *ServiceAccount) *ServiceAccount {
	if !isEarlier(r.Expires, expiryOf(a)) {
		return a
	}
	limited := *cmp.Or(a, new(ServiceAccount))
	limited.Expires = r.Expires
	return &limited
}

func (r *Revoked) add(other Revoked) {
	r.Replaced = r.Replaced || other.Replaced
	r.Deleted = r.Deleted || other.Deleted
	r.Pruned = r.Pruned || other.Pruned
	r.Inactive = r.Inactive || other.Inactive
	if isEarlier(other.Expires, r.Expires) {
		r.Expires = other.Expires
	}
	if r.Deleted { // The key returns inactive, and must work if an operator then enables it.
		r.Expires = time.Time{}
	}
}

// expiryOf returns the expiry time of a service account, which may be nil.
func expiryOf(a *ServiceAccount) time.Time {
	if a == nil {
		return time.Time{}
	}
	return a.Expires
}

// isEarlier compares two expiry times, of which the zero time means never.
func isEarlier(a, b time.Time) bool { return !a.IsZero() && (b.IsZero() || a.Before(b)) }

// subject is a user, a password, or one secret of an access key.
type subject struct {
	id        string
	secret    string
	ring      *crypt.Keyring // nil for a user or password, and if the secret cannot be read
	generated bool
}

func subjectOfUser(id string) subject { return subject{id: userSubject + id} }

// subjectOfPassword returns the subject for a password ID, which no state file can contain.
func subjectOfPassword(id string) subject { return subject{id: "password:" + id, generated: true} }

// subjectOfSecret returns the subject for the document of an access key's secret. keys may be nil.
func subjectOfSecret(d cluster.Document, keys docstore.Keys) subject {
	x := subject{id: d.Key}
	k, err := accessKeySecrets.Decode(d.Key, d.Value)
	if err != nil || keys == nil {
		return x
	}
	ring, err := keys()
	if err != nil || ring == nil {
		return x
	}
	if plain, err := ring.Open(k.Sealed, keyContext(d.Key)); err == nil {
		x.secret = string(plain)
		x.ring = ring
		x.generated = k.Set == 0
	}
	return x
}

// subjectOfKey returns the subject for the stored secret of a key. It reports false if there is no such
// secret, or if it belongs to another user.
func subjectOfKey(from docstore.Getter, keys docstore.Keys, user, id string) (subject, bool) {
	d, ok := from.Document(keyCollection, id)
	if !ok {
		return subject{}, false
	}
	if k, err := accessKeySecrets.Decode(id, d.Value); err == nil && k.User != user {
		return subject{}, false
	}
	return subjectOfSecret(d, keys), true
}

// recordsOfID returns the records of all secrets that the subject's key has had.
func (x subject) recordsOfID(from docstore.Reader) (list []cluster.Document) {
	prefix := x.id + "/"
	for d := range documentsFrom(from, RevokedCollection, prefix) {
		if !strings.HasPrefix(d.Key, prefix) {
			break
		}
		list = append(list, d)
	}
	return list
}

// matches reports whether the record with the given key is about the subject.
func (x subject) matches(key string) bool {
	_, fingerprint, _ := strings.Cut(key, "/")
	return fingerprint == "" || x.ring != nil && x.ring.HasFingerprint([]byte(x.secret), keyContext(x.id), fingerprint)
}

// records returns the subject's records. There can be one for each master key.
func (x subject) records(from docstore.Reader) []cluster.Document {
	return slices.DeleteFunc(x.recordsOfID(from), func(d cluster.Document) bool { return !x.matches(d.Key) })
}

// revoked combines the subject's records.
func (x subject) revoked(from docstore.Reader) (r Revoked) {
	for _, d := range x.records(from) {
		r.add(decodeRevoked(d))
	}
	return r
}

// decodeRevoked returns the value of a record. A damaged record counts as a deletion.
func decodeRevoked(d cluster.Document) Revoked {
	r, err := revokedKeys.Decode(d.Key, d.Value)
	if err != nil {
		return Revoked{Deleted: true}
	}
	return *r
}

// RevokedSecret returns the revocations of a secret that an access key has or had.
func (s *Store) RevokedSecret(id, secret string) Revoked {
	return s.subjectOfGiven(id, secret).revoked(s.docs.Snapshot())
}

// RevokedKey returns the revocations of an access key's current secret. user is as for GiveKey.
func (s *Store) RevokedKey(user, id string) Revoked {
	from := s.docs.Snapshot()
	x, ok := subjectOfKey(from, s.keyring, user, id)
	if !ok {
		return Revoked{}
	}
	return x.revoked(from)
}

// RevokedUser returns the revocations of the user with the given unique ID.
func (s *Store) RevokedUser(id string) Revoked { return subjectOfUser(id).revoked(s.docs.Snapshot()) }

func (s *Store) subjectOfGiven(id, secret string) subject {
	x := subject{id: id, secret: secret}
	if s.keyring != nil {
		x.ring, _ = s.keyring() // Without master keys, no secret can be stored either.
	}
	return x
}

// remember adds r to the subject's record. It always writes, so that a concurrent call of lift fails.
func (s *Store) remember(ctx context.Context, account string, x subject, r Revoked) error {
	key := x.id + "/"
	if x.ring != nil {
		key += x.ring.Fingerprint([]byte(x.secret), keyContext(x.id))
	} else if r.Replaced { // The record applies to every secret, so it must remain possible to lift it.
		r = Revoked{Deleted: true}
	}
	r.Account = account
	r.Generated = x.generated

	// The limits of the account must not prevent a revocation.
	ctx = cluster.WithCharge(ctx, cluster.Charge{Owner: s.operator.Canonical, Restricts: true})
	store := docstore.Store{Writer: s.docs, Snapshot: func() docstore.Reader { return s.docs.Snapshot() }}
	err := revokedKeys.Update(ctx, store, key, func(current *Revoked) (*Revoked, error) {
		next := r
		if current != nil {
			next.add(*current)
		}
		return &next, nil
	})
	switch {
	case errs.Is(err, errs.Corrupt): // The damaged record counts as a deletion.
		return nil
	case errs.Is(err, errs.Full):
		s.log.Error("cannot record a revocation, so a state file or a restore can undo it", "subject", x.id, "err", err)
		return nil
	case err == nil:
		s.trimRevoked(ctx, maxRevoked)
	}
	return err
}

// lift applies clearFields to records that were read before the access was granted again. If that
// fails, the record remains, which never grants access.
func (s *Store) lift(ctx context.Context, records []cluster.Document, clearFields func(*Revoked)) {
	for _, d := range records {
		was := decodeRevoked(d)
		next := was
		clearFields(&next)

		var err error
		switch {
		case !next.Ended() && !next.Pruned && next.Expires.IsZero():
			err = s.docs.DeleteDocument(ctx, RevokedCollection, d.Key, d.Revision)
		case next != was:
			_, err = revokedKeys.Put(ctx, s.docs, d.Key, d.Revision, &next)
		}
		if err != nil && !errs.Is(err, errs.Stale) {
			s.log.Warn("failed to remove the record of a revocation that was lifted", "err", err)
		}
	}
}

// trimRevoked removes records while there are more than limit. Concurrent calls may choose the same
// record, so each call can remove several.
func (s *Store) trimRevoked(ctx context.Context, limit int) {
	for range tries {
		all := slices.Collect(s.docs.Snapshot().Documents(RevokedCollection))
		if len(all) <= limit {
			return
		}
		s.lift(ctx, []cluster.Document{leastNeeded(all)}, func(r *Revoked) { *r = Revoked{} })
	}
}

// leastNeeded chooses an old record of the account with the most records, so that one tenant cannot
// displace those of others. It prefers a generated secret. It reorders all, which must not be empty.
func leastNeeded(all []cluster.Document) cluster.Document {
	slices.SortFunc(all, func(a, b cluster.Document) int { return cmp.Compare(a.Revision, b.Revision) })
	byAccount := map[string][]cluster.Document{}
	var largest []cluster.Document
	for _, d := range all {
		account := decodeRevoked(d).Account
		byAccount[account] = append(byAccount[account], d)
		if len(byAccount[account]) > len(largest) {
			largest = byAccount[account]
		}
	}

	older := largest[:(len(largest)+1)/2]
	generated := slices.IndexFunc(older, func(d cluster.Document) bool { return decodeRevoked(d).Generated })
	return older[max(0, generated)]
}
