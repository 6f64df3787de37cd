package iam

import (
	"context"
	"errors"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// usedEvery is the resolution of an access key's last-use time. Each update writes a document.
const usedEvery = time.Hour

// usedCollection returns the name of the collection that records an account's last-use times.
func usedCollection(account string) string { return "iam-used-" + account }

const usedDocument = "keys"

// passwordsDocument records the last password sign-in of each user, by unique ID.
const passwordsDocument = "passwords"

// signInsEvery is the resolution of a user's last sign-in time.
// https://docs.aws.amazon.com/IAM/latest/APIReference/API_User.html
const signInsEvery = 5 * time.Minute

// usedKeys maps access key IDs or user IDs to Unix times.
type usedKeys map[string]int64

// NoteUse persists the last-use times of the access keys that this process has seen. Call it
// periodically. It skips a key if its stored time is within an hour of its latest use.
func (s *Store) NoteUse(ctx context.Context) error {
	late := map[string]usedKeys{} // by account
	for id, o := range s.secrets.opened.Range {
		at := o.(openedSecret).used.Load()
		k, _, err := read[keySecret](s, s.docs.Snapshot(), keyCollection, id.(string))
		if err != nil || at == 0 || at-s.storedUseTimes(k.Account, usedDocument)[id.(string)] < int64(usedEvery/time.Second) {
			continue
		}
		if late[k.Account] == nil {
			late[k.Account] = usedKeys{}
		}
		late[k.Account][id.(string)] = at
	}
	var failed error
	for account, keys := range late {
		if err := s.noteUse(ctx, account, usedDocument, keys); err != nil && !errs.Is(err, errs.Stale) {
			// After a conflict with another process, the next call retries.
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// NoteSignIn records a password sign-in, unless the last one was recorded less than five minutes
// ago.
func (s *Store) NoteSignIn(ctx context.Context, account, user string) error {
	at := s.now().Unix()
	if at-s.storedUseTimes(account, passwordsDocument)[user] < int64(signInsEvery/time.Second) {
		return nil
	}
	for range tries {
		if err := s.noteUse(ctx, account, passwordsDocument, usedKeys{user: at}); !errs.Is(err, errs.Stale) {
			return err
		}
		if err := s.docs.Refresh(ctx); err != nil {
			return err
		}
	}
	return nil // Too many concurrent sign-ins; skip the update.
}

// SignedIn returns the time of a user's last password sign-in, or nil if there has been none.
func (s *Store) SignedIn(account, user string) *time.Time {
	at, ok := s.storedUseTimes(account, passwordsDocument)[user]
	if !ok {
		return nil
	}
	return new(time.Unix(at, 0).UTC())
}

// noteUse merges last-use times into an account's document, and drops the entries of deleted keys
// or users.
func (s *Store) noteUse(ctx context.Context, account, document string, keys usedKeys) error {
	from := s.docs.Snapshot()
	is, revision, err := read[usedKeys](s, from, usedCollection(account), document)
	if err != nil && !errs.Is(err, errs.NotFound) && !errs.Is(err, errs.Corrupt) {
		return err
	}
	next := usedKeys{}
	if is != nil {
		for id, at := range *is {
			_, there := from.Document(keyCollection, id)
			if document == passwordsDocument {
				_, there = from.Document(s.Users.entities(account), id)
			}
			if there {
				next[id] = at
			}
		}
	}
	for id, at := range keys {
		next[id] = max(at, next[id])
	}
	_, err = put(ctx, s, usedCollection(account), document, revision, &next)
	return err
}

func (s *Store) storedUseTimes(account, document string) usedKeys {
	if is, _, err := read[usedKeys](s, s.docs.Snapshot(), usedCollection(account), document); err == nil {
		return *is
	}
	return nil
}

// LastUsed returns the unique ID of an access key's owner ("" for the root user) and the time of
// its last use (zero if never). Use through another process can take an hour to appear.
func (s *Store) LastUsed(account, key string) (user string, at time.Time, err error) {
	k, _, err := read[keySecret](s, s.docs.Snapshot(), keyCollection, key)
	if err != nil || k.Account != account {
		return "", at, errs.E("iam", errs.NotFound, "the account has no access key "+key)
	}
	last := s.storedUseTimes(account, usedDocument)[key]
	if o, ok := s.secrets.opened.Load(key); ok {
		last = max(last, o.(openedSecret).used.Load())
	}
	if last != 0 {
		at = time.Unix(last, 0).UTC()
	}
	return k.User, at, nil
}
