package iam

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"math/big"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// AccountCollection is the document collection that stores accounts.
const AccountCollection = "iam-account"

// Account is a tenant with its own root user.
type Account struct {
	ID        string    `json:"id"`        // 12 digits
	Canonical string    `json:"canonical"` // 64 hex digits; identifies bucket and object owners
	Name      string    `json:"name"`
	Created   time.Time `json:"created,omitzero"`
	Alias     string    `json:"alias,omitempty"`
	// Keys are the root user's access keys. Those of the operator account are stored separately as
	// root keys.
	Keys []AccessKey `json:"keys,omitempty"`
	// PasswordPolicy contains the rules for user passwords. It is nil if none is set.
	PasswordPolicy *PasswordPolicy `json:"password_policy,omitempty"`
	// PublicAccess contains the Block Public Access settings for all buckets of the account. It is
	// nil if none are set.
	PublicAccess *bucket.PublicAccessBlock `json:"public_access_block,omitempty"`
	// ValidAfter revokes all temporary credentials of the account that were issued before this
	// time.
	ValidAfter time.Time `json:"valid_after,omitzero"`
	// Closed is the time at which the account was closed, or zero if it is open. A closed account
	// is denied all actions.
	Closed time.Time `json:"closed,omitzero"`
}

// accountIndex indexes accounts by canonical ID and by name. It is valid until any document
// changes.
type accountIndex struct {
	mark      any
	by, named map[string]*Account
}

// Operator returns the operator account. If its document cannot be read, the root user keeps
// working, but all public access is blocked and all sessions are rejected, because the account's
// blocks and revocations are unknown.
func (s *Store) Operator() *Account {
	from := s.docs.Snapshot()
	if _, changed := from.Document(AccountCollection, s.operator.ID); !changed {
		return &s.operator
	}
	a, _, err := read[Account](s, from, AccountCollection, s.operator.ID)
	if err != nil {
		closed := s.operator
		closed.PublicAccess, closed.ValidAfter = &bucket.AllBlocked, time.Unix(0, -1)
		return &closed
	}
	return a
}

// Account returns the account with the given 12-digit ID.
func (s *Store) Account(id string) (*Account, error) {
	if id == s.operator.ID {
		return s.Operator(), nil
	}
	a, _, err := read[Account](s, s.docs.Snapshot(), AccountCollection, id)
	if errs.Is(err, errs.NotFound) {
		err = errs.E("iam", errs.NotFound, "no such account: "+id)
	}
	return a, err
}

// Canonical returns the account with the given canonical ID.
func (s *Store) Canonical(id string) (*Account, error) {
	if id == s.operator.Canonical {
		return s.Operator(), nil
	}
	if a := s.index().by[id]; a != nil {
		return a, nil
	}
	return nil, errs.E("iam", errs.NotFound, "no account has this canonical user ID")
}

func (s *Store) index() *accountIndex {
	mark, index := s.docs.Snapshot().DocumentsMark(), s.accounts.Load()
	if index == nil || index.mark != mark {
		index = &accountIndex{mark: mark, by: map[string]*Account{}, named: map[string]*Account{}}
		for a, err := range s.Accounts() {
			if err == nil {
				index.by[a.Canonical], index.named[a.Name] = a, a
			}
		}
		s.accounts.Store(index)
	}
	return index
}

// OwnerName returns the name of the account with the given canonical ID, or the ID itself if there
// is no such account.
func (s *Store) OwnerName(canonical string) string {
	if a, err := s.Canonical(canonical); err == nil {
		return a.Name
	}
	return canonical
}

// Accounts returns the operator account, followed by the other accounts in ID order.
func (s *Store) Accounts() iter.Seq2[*Account, error] {
	return func(yield func(*Account, error) bool) {
		if !yield(s.Operator(), nil) {
			return
		}
		from := s.docs.Snapshot()
		for d := range from.Documents(AccountCollection) {
			if d.Key == s.operator.ID {
				continue
			}
			a, _, err := read[Account](s, from, AccountCollection, d.Key)
			if !yield(a, err) {
				return
			}
		}
	}
}

// maxAccountName is the maximum length of a new account's name, in characters.
const maxAccountName = 50

// CreateAccount adds an account. As on AWS, the name is a display name that may contain spaces and
// punctuation.
func (s *Store) CreateAccount(ctx context.Context, name string) (*Account, error) {
	isControl := func(c rune) bool { return c < ' ' || c == 0x7f }
	if name == "" || name != strings.TrimSpace(name) || utf8.RuneCountInString(name) > maxAccountName || strings.ContainsFunc(name, isControl) {
		return nil, errs.E("iam.CreateAccount", errs.Invalid,
			"an account name must have 1 to 50 characters, without control characters or surrounding spaces")
	}
	if err := s.docs.Refresh(ctx); err != nil {
		return nil, err
	}
	taken := func(by *Account) error {
		return errs.E("iam", errs.Exists, fmt.Sprintf("account %s already exists, with ID %s", name, by.ID))
	}
	for a, err := range s.Accounts() {
		if err == nil && a.Name == name {
			return nil, taken(a)
		}
	}
	canonical := make([]byte, 32)
	rand.Read(canonical)
	a := &Account{ID: newAccountID(), Canonical: hex.EncodeToString(canonical), Name: name, Created: s.now().UTC().Truncate(time.Second)}
	a, err := put(ctx, s, AccountCollection, a.ID, 0, a)
	if err != nil {
		return nil, err
	}
	// A concurrent request may have created an account with the same name. If that account was
	// stored first, delete the one just created.
	if err := s.docs.Refresh(ctx); err != nil {
		return nil, err
	}
	from := s.docs.Snapshot()
	_, mine, err := read[Account](s, from, AccountCollection, a.ID)
	if err != nil {
		return nil, err
	}
	for d := range from.Documents(AccountCollection) {
		if o, _, err := read[Account](s, from, AccountCollection, d.Key); err == nil && o.Name == name && d.Revision < mine {
			return nil, errors.Join(taken(o), s.docs.DeleteDocument(ctx, AccountCollection, a.ID, mine))
		}
	}
	return a, nil
}

// newAccountID returns a random 12-digit ID. It has no leading zero, which spreadsheets would drop.
func newAccountID() string {
	n, _ := rand.Int(rand.Reader, big.NewInt(9e11)) // never fails
	return n.Add(n, big.NewInt(1e11)).String()
}

// ChangeAccount applies f to a copy of an account and stores the result.
func (s *Store) ChangeAccount(ctx context.Context, id string, f func(*Account) error) (*Account, error) {
	for range tries {
		if err := s.docs.Refresh(ctx); err != nil {
			return nil, err
		}
		from := s.docs.Snapshot()
		is, err := s.Account(id)
		if err != nil {
			return nil, err
		}
		_, revision, err := read[Account](s, from, AccountCollection, id)
		if err != nil && !errs.Is(err, errs.NotFound) {
			// The operator account may have no document yet.
			return nil, err
		}
		next := *is
		next.Keys = append([]AccessKey(nil), is.Keys...)
		if err := f(&next); err != nil {
			return nil, err
		}
		var changed *Account
		err = s.changeCredentials(ctx, from, id, credentials{keys: is.Keys}, credentials{keys: next.Keys}, func() (err error) {
			changed, err = put(ctx, s, AccountCollection, id, revision, &next)
			return err
		})
		if !errs.Is(err, errs.Stale) {
			return changed, err
		}
	}
	return nil, errs.E("iam", errs.Stale, "the account was modified concurrently; try again")
}
