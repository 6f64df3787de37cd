package iam

import (
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file provides auth.EvaluateBucket with information about bucket and object owners.

// AccountID implements auth.Accounts. It returns "" for a closed account, which makes its buckets
// inaccessible.
func (s *Store) AccountID(canonical string) string {
	a, err := s.Canonical(canonical)
	if err != nil || !a.Closed.IsZero() {
		return ""
	}
	return a.ID
}

// AccountNamed returns the ID of the open account with the given name, or "" if there is none.
func (s *Store) AccountNamed(name string) string {
	if a := s.index().named[name]; a != nil && a.Closed.IsZero() {
		return a.ID
	}
	return ""
}

// HasAccount reports whether an account, open or closed, has the given ID or canonical ID. An account
// that cannot be read counts as existing.
func (s *Store) HasAccount(id string) bool {
	if _, err := s.Canonical(id); err == nil {
		return true
	}
	_, err := s.Account(id)
	return !errs.Is(err, errs.NotFound)
}

// PublicAccessBlock implements auth.Accounts.
func (s *Store) PublicAccessBlock(canonical string) bucket.PublicAccessBlock {
	a, err := s.Canonical(canonical)
	if err != nil {
		return bucket.AllBlocked
	}
	if a.PublicAccess == nil {
		return bucket.PublicAccessBlock{}
	}
	return *a.PublicAccess
}
