package iam

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file revokes sessions and bearer tokens without relying on clocks.
//
//   - An account's tokens carry its epoch, which is compared for equality.
//   - The tokens of a user or role carry its generation, which is one more than its revocation
//     counter. A token from before cluster version 6 has none. It is judged by its time, and ends
//     when the counter first rises.

// maxIssueLead is how far in the future a token may have been issued. It equals the clock
// difference that signatures allow.
const maxIssueLead = 15 * time.Minute

var errRevoked = errs.E("iam", errs.Denied, "the session was revoked")

// revocations is the state from which the tokens of a user or role are judged.
type revocations struct {
	validAfter time.Time
	count      uint64
}

func (u *User) revocations() revocations { return revocations{u.ValidAfter, u.Revocations} }
func (r *Role) revocations() revocations { return revocations{r.ValidAfter, r.Revocations} }

// revocable is a user or role.
type revocable interface {
	revocations() revocations
	revocationFields() (validAfter *time.Time, count *uint64)
}

func (u *User) revocationFields() (*time.Time, *uint64) { return &u.ValidAfter, &u.Revocations }
func (r *Role) revocationFields() (*time.Time, *uint64) { return &r.ValidAfter, &r.Revocations }

// applyChange calls change on an entity. Whatever that does, it undoes no revocation, and a later
// ValidAfter also revokes the tokens that have a generation.
func applyChange[T any](entity *T, change func(*T) error) error {
	holder, ok := any(entity).(revocable)
	if !ok {
		return change(entity)
	}
	was := holder.revocations()
	if err := change(entity); err != nil {
		return err
	}

	validAfter, count := holder.revocationFields()
	*validAfter = later(*validAfter, was.validAfter)
	*count = max(*count, was.count)
	if *count == was.count && validAfter.After(was.validAfter) {
		*count = nextCount(was.count)
	}
	return nil
}

// nextCount raises a revocation counter by a random step. If a restore has brought back an older
// counter, steps of one would reach the generations of revoked tokens again, and revive them.
func nextCount(count uint64) uint64 { return count + 1 + uint64(rand.Uint32()) }

// revokes reports whether a token has been revoked.
func (r revocations) revokes(generation uint64, issued time.Time) bool {
	if generation != 0 {
		return generation != r.count+1
	}
	return r.count > 0 || issued.Before(r.validAfter)
}

// check returns an error if id is a session that has been revoked.
func (r revocations) check(id *auth.Identity) error {
	if x := id.Session; x != nil && r.revokes(x.Generation, x.Issued) {
		return errRevoked
	}
	return nil
}

// revocationsOf returns the state of the user or role with a unique ID. It is zero if there is
// none.
func (s *Store) revocationsOf(account, id string) revocations {
	if strings.HasPrefix(id, rolePrefix) {
		if r, err := s.Roles.ByID(account, id); err == nil {
			return r.revocations()
		}
	} else if u, err := s.Users.ByID(account, id); err == nil {
		return u.revocations()
	}
	return revocations{}
}

// Generation returns auth.Session.Generation for a new session of a user or role that has the given
// revocation counter. Take that counter from the document that has authorized the request.
func Generation(revocations uint64) uint64 {
	return revocations + 1
}

// currentGeneration returns the generation for a new token of the user or role with a unique ID, or
// 0 for the root user.
func (s *Store) currentGeneration(account, id string) uint64 {
	if id == "" {
		return 0
	}
	return Generation(s.revocationsOf(account, id).count)
}

// isFromFuture reports whether a fast clock has issued a token. It would otherwise outlive its
// duration.
func (s *Store) isFromFuture(issued time.Time) bool { return issued.After(s.now().Add(maxIssueLead)) }

// EndSessions revokes all temporary credentials of an account.
func (s *Store) EndSessions(ctx context.Context, account string) error {
	_, err := s.ChangeAccount(ctx, account, func(a *Account) error {
		a.startEpoch(s.now())
		return nil
	})
	return err
}

// startEpoch revokes all tokens of the account. The epoch always rises, so that none recurs.
func (a *Account) startEpoch(now time.Time) {
	a.ValidAfter = later(now.UTC(), a.ValidAfter.Add(time.Nanosecond))
}

// WithoutSessions returns the documents of a control plane with the tokens of all accounts revoked.
// It is for a control plane that may have lost its latest revocations.
func WithoutSessions(documents []cluster.Document, clusterID [16]byte, now time.Time) []cluster.Document {
	documents = slices.Clone(documents)
	operator := OperatorAccount(clusterID)
	isOperator := func(d cluster.Document) bool { return d.Collection == AccountCollection && d.Key == operator.ID }
	if !slices.ContainsFunc(documents, isOperator) {
		value, _ := json.Marshal(operator) // An account without times always marshals.
		documents = append(documents, cluster.Document{Collection: AccountCollection, Key: operator.ID, Value: value})
	}

	for i := range documents {
		d := &documents[i]
		var a Account
		if d.Collection != AccountCollection || json.Unmarshal(d.Value, &a) != nil {
			continue // A damaged account accepts no token.
		}
		a.startEpoch(now)
		// If the clock is behind, the next epoch is the one that a lost revocation has already used.
		a.ValidAfter = a.ValidAfter.Add(rand.N(time.Second))
		d.Value, _ = json.Marshal(a) // A value that was decoded from JSON always marshals.
		d.Revision++
	}
	return documents
}

// EndSessionsOf revokes all existing temporary credentials of a user or role. Exactly one of user
// and role must be set.
func (s *Store) EndSessionsOf(ctx context.Context, account, user, role string) error {
	revoke := func(entity revocable) error {
		validAfter, count := entity.revocationFields()
		*validAfter = later(*validAfter, s.now().UTC())
		*count = nextCount(*count)
		return nil
	}

	if user != "" {
		_, err := s.Users.Change(ctx, account, user, func(u *User) error { return revoke(u) })
		return err
	}
	_, err := s.Roles.Change(ctx, account, role, func(r *Role) error { return revoke(r) })
	return err
}

// BindToEpoch records the current epoch of the account in id, for RevokedSince. Call it on the copy
// of an identity that is stored with a job.
func (s *Store) BindToEpoch(id *auth.Identity) {
	if a, err := s.Canonical(id.AccountID); err == nil {
		id.AccountEpoch = new(a.epoch())
	}
}

// revokedSince reports whether the account's sessions have been revoked since id was valid at the
// given time. The time counts only if id is not bound to an epoch.
func (a *Account) revokedSince(id *auth.Identity, since time.Time) bool {
	if id.AccountEpoch != nil {
		return *id.AccountEpoch != a.epoch()
	}
	return a.ValidAfter.After(since)
}

// keepRevocations returns a docstore.Collection.Preserve function, with which a restore undoes no
// revocation. fields returns the fields of a document that record them. count may be nil.
func keepRevocations[T any](fields func(*T) (validAfter *time.Time, count *uint64)) func(live, saved []byte) []byte {
	return func(live, saved []byte) []byte {
		is, next := new(T), new(T)
		if json.Unmarshal(live, is) != nil || json.Unmarshal(saved, next) != nil {
			return saved
		}
		liveTime, liveCount := fields(is)
		savedTime, savedCount := fields(next)
		keepsCount := liveCount == nil || restoredCount(*liveCount, *savedCount) == *savedCount
		if keepsCount && !liveTime.After(*savedTime) {
			return saved
		}
		*savedTime = later(*savedTime, *liveTime)
		if !keepsCount {
			*savedCount = restoredCount(*liveCount, *savedCount)
		}
		merged, err := json.Marshal(next)
		if err != nil {
			return live
		}
		return merged
	}
}

// restoredCount returns the revocation counter after a restore. The saved one can be higher only if
// an older backup was restored before. A revocation since then must end the saved generation too.
func restoredCount(live, saved uint64) uint64 {
	if live != 0 && saved > live {
		return saved + 1
	}
	return max(live, saved)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
