package iam

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/argon2"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// passwords returns the name of the collection that stores an account's password hashes. A password
// change is atomic because it takes effect when the user's document is updated to reference the new
// hash.
func passwords(account string) string { return passwordHashes.Name + account }

// passwordHash is the document of a password.
type passwordHash struct {
	User   string `json:"user"` // unique ID
	Sealed []byte `json:"hash"` // an argon value, encrypted with the master key
}

// argon is an Argon2id hash with its parameters.
type argon struct {
	Salt    []byte `json:"salt"`
	Sum     []byte `json:"sum"`
	Passes  uint32 `json:"passes"`
	Memory  uint32 `json:"memory"` // KiB
	Threads uint8  `json:"threads"`
}

// newArgon hashes a password with OWASP's minimum recommended parameters, because every sign-in
// pays the cost. https://cheatsheetseries.owasp.org/cheatsheets/Password_Storage_Cheat_Sheet.html
func newArgon(password string) *argon {
	a := &argon{Salt: make([]byte, 16), Passes: 2, Memory: 19 << 10, Threads: 1}
	rand.Read(a.Salt)
	a.Sum = a.hash(password)
	return a
}

// hashing limits the number of concurrent password hashes, each of which uses 19 MiB.
var hashing = make(chan struct{}, 2)

func (a *argon) hash(password string) []byte {
	hashing <- struct{}{}
	defer func() { <-hashing }()
	return argon2.IDKey([]byte(password), a.Salt, a.Passes, a.Memory, a.Threads, 32)
}

func (a *argon) fits(password string) bool {
	return subtle.ConstantTimeCompare(a.Sum, a.hash(password)) == 1
}

func passwordContext(user, id string) crypt.Context {
	return crypt.Context{"purpose": "password", "user": user, "id": id}
}

// KeepPassword stores a password for the user with the given unique ID, and returns a password ID
// for Login.Use. The password does not work until the user's document references that ID.
func (s *Store) KeepPassword(ctx context.Context, account, user, password string) (id string, err error) {
	if s.keyring == nil {
		return "", errs.E("iam", errs.Precondition, "a gateway cannot store secrets; send the request to a storage node")
	}
	ring, err := s.keyring()
	if err != nil {
		return "", err
	}
	id = rand.Text()
	raw, err := json.Marshal(newArgon(password))
	if err != nil {
		return "", errs.As("iam", errs.Internal, err)
	}
	_, err = put(ctx, s, passwords(account), id, 0, &passwordHash{User: user, Sealed: ring.Seal(raw, passwordContext(user, id))})
	return id, err
}

// ForgetPasswords deletes the hashes of passwords that are no longer in use. A failed deletion is
// only logged, because the leftover hash grants no access.
func (s *Store) ForgetPasswords(ctx context.Context, account string, ids []string) {
	for _, id := range ids {
		if d, ok := s.docs.Snapshot().Document(passwords(account), id); ok {
			if err := s.docs.DeleteDocument(ctx, passwords(account), id, d.Revision); err != nil {
				s.log.Warn("failed to delete the encrypted hash of a password that is no longer in use", "err", err)
			}
		}
	}
}

// isPassword reports whether password matches the hash with the given ID.
func (s *Store) isPassword(account, user, id, password string) (bool, error) {
	if s.keyring == nil {
		return false, errs.E("iam", errs.Precondition, "a gateway cannot verify passwords; send the request to a storage node")
	}
	kept, _, err := read[passwordHash](s, s.docs.Snapshot(), passwords(account), id)
	if err != nil {
		return false, err
	}
	ring, err := s.keyring()
	if err != nil {
		return false, err
	}
	raw, err := ring.Open(kept.Sealed, passwordContext(user, id))
	if err != nil {
		return false, err
	}
	a := new(argon)
	if err := json.Unmarshal(raw, a); err != nil || a.Passes == 0 || a.Threads == 0 || len(a.Sum) == 0 {
		return false, errs.E("iam", errs.Corrupt, "cannot parse the stored password hash")
	}
	return a.fits(password), nil
}

// Use sets the profile's password to id, as returned by KeepPassword, and retains as much password
// history as the policy requires. It returns the discarded IDs, for ForgetPasswords.
func (l *Login) Use(id string, p *PasswordPolicy, now time.Time) (gone []string) {
	all := l.Passwords()
	n := min(len(all), max(p.remember()-1, 0)) // The new password counts toward the history.
	l.Password, l.Earlier, l.Changed = id, all[:n:n], now.UTC().Truncate(time.Second)
	return all[n:]
}

// Passwords returns the IDs of the profile's current and previous passwords, newest first.
func (l *Login) Passwords() []string {
	if l == nil || l.Password == "" {
		return nil
	}
	return append([]string{l.Password}, l.Earlier...)
}

// Reused reports whether the policy's password history forbids password for a user.
func (s *Store) Reused(account string, u *User, password string, p *PasswordPolicy) (bool, error) {
	ids := u.Login.Passwords()
	for _, id := range ids[:min(len(ids), p.remember())] {
		if is, err := s.isPassword(account, u.ID, id, password); is || err != nil {
			return is, err
		}
	}
	return false, nil
}

// Failed sign-ins are rate limited: the constant guesses is the burst size, after which one attempt
// is allowed per guessEvery.
const (
	guesses     = 10
	guessEvery  = 30 * time.Second
	maxGuessing = 100000
)

// guessing counts failed sign-ins per user in this process.
type guessing struct {
	mu     sync.Mutex // guards the fields below
	failed map[string]failures
	// running holds the attempts that have begun, but whose result is not known yet. See BeginSignIn.
	running map[string]*runningAttempts
}

type failures struct {
	count int
	last  time.Time
}

// may reports whether a sign-in attempt is allowed. The attempt counts as failed until pass is
// called.
func (g *guessing) may(user string, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.charge(user, now)
}

// charge implements may. The caller must hold g.mu.
func (g *guessing) charge(user string, now time.Time) bool {
	f, known := g.failed[user]
	if f.remaining(now) >= guesses || !known && !g.reserveEntry(now) {
		return false
	}
	g.failed[user] = failures{f.remaining(now) + 1, now}
	return true
}

// remaining returns the number of failures that still count against the limit.
func (f failures) remaining(now time.Time) int {
	return max(0, f.count-int(now.Sub(f.last)/guessEvery))
}

// reserveEntry reports whether another user can be tracked. If the table is full, it evicts the
// users with the fewest failures. It never evicts a blocked user, so that failures under other
// names cannot lift a block. The caller must hold g.mu.
func (g *guessing) reserveEntry(now time.Time) bool {
	if g.failed == nil {
		g.failed = map[string]failures{}
	}
	if len(g.failed) < maxGuessing {
		return true
	}
	const target = maxGuessing * 9 / 10 // Evicting many users at a time keeps scans rare.
	for count := 0; count < guesses && len(g.failed) > target; count++ {
		for user, f := range g.failed {
			if f.remaining(now) <= count && (count == 0 || len(g.failed) > target) {
				delete(g.failed, user)
			}
		}
	}
	return len(g.failed) < maxGuessing
}

func (g *guessing) pass(user string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.failed, user)
}

// RecordSignIn records a successful sign-in and resets the rate limit.
func (s *Store) RecordSignIn(user string) { s.guessing.pass(user) }

// dummyPassword is a dummy hash that is checked for nonexistent users, so that timing does not
// reveal whether a user exists.
var dummyPassword = sync.OnceValue(func() *argon { return newArgon(rand.Text()) })

// CheckPassword returns the named user if the password is correct. Any wrong credential results in
// the same Denied error, and too many failures result in a Busy error. The caller must check
// Login.ResetRequired and PasswordPolicy.Expired.
func (s *Store) CheckPassword(account, name, password string) (*User, error) {
	const op = "iam.CheckPassword"
	denied := errs.E(op, errs.Denied, "the account, user name or password is incorrect")
	busy := errs.E(op, errs.Busy, "too many failed sign-in attempts; try again in a minute")
	var u *User
	a, err := s.Account(account)
	if err == nil && a.Closed.IsZero() {
		if u, err = s.Users.Get(account, name); err != nil && !errs.Is(err, errs.NotFound) {
			return nil, err
		}
	}
	if err != nil || u == nil || u.Login == nil {
		// Rate-limit nonexistent users too, or the limit would reveal which users exist.
		guess := sha256.Sum256([]byte(account + "/" + strings.ToLower(name)))
		if !s.guessing.may(string(guess[:]), s.now()) {
			return nil, busy
		}
		dummyPassword().fits(password)
		return nil, denied
	}
	if !s.guessing.may(u.ID, s.now()) {
		s.log.Warn("sign-in blocked: too many failed attempts for this user", "account", account, "user", u.Name)
		return nil, busy
	}
	is, err := s.isPassword(account, u.ID, u.Login.Password, password)
	if err != nil {
		return nil, err
	}
	if !is {
		s.log.Warn("sign-in failed: incorrect password", "account", account, "user", u.Name)
		return nil, denied
	}
	s.guessing.pass(u.ID)
	return u, nil
}
