package iam_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/errs"
)

// setPassword sets a user's password in the same way as the login profile operations.
func setPassword(t *testing.T, s *iam.Store, name, password string, p *iam.PasswordPolicy, at time.Time) *iam.User {
	t.Helper()
	u, err := s.Users.Get(account, name)
	if err != nil {
		t.Fatal(err)
	}
	id, err := s.KeepPassword(t.Context(), account, u.ID, password)
	if err != nil {
		t.Fatal(err)
	}
	var gone []string
	u, err = s.Users.Change(t.Context(), account, name, func(u *iam.User) error {
		if u.Login == nil {
			u.Login = new(iam.Login)
		}
		gone = u.Login.Use(id, p, at)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	s.ForgetPasswords(t.Context(), account, gone)
	return u
}

func TestPasswordHashIsBoundToItsUser(t *testing.T) {
	docs, now := new(clustertest.Documents), time.Unix(1e9, 0)
	s := iamtest.New(docs, iam.Config{Now: func() time.Time { return now }})
	for _, name := range []string{"ann", "bob", "cat"} {
		if _, err := s.Users.Create(t.Context(), account, newUser(name)); err != nil {
			t.Fatal(err)
		}
	}
	setPassword(t, s, "ann", "open sesame", nil, now)
	setPassword(t, s, "bob", "another one", nil, now)
	if u, err := s.CheckPassword(account, "Ann", "open sesame"); err != nil || u.Name != "ann" {
		t.Errorf("the right password: %v, %v", u, err)
	}
	for _, try := range [][3]string{
		{account, "ann", "another one"}, {account, "ann", ""}, {account, "cat", ""}, {account, "nobody", "open sesame"}, {"999999999999", "ann", "open sesame"},
	} {
		if u, err := s.CheckPassword(try[0], try[1], try[2]); !errs.Is(err, errs.Denied) || u != nil {
			t.Errorf("%q: %v, %v", try, u, err)
		}
	}

	// A hash copied to another user does not work, because its encryption is bound to the user.
	for d := range docs.Now().Documents("secret-iam-password-" + account) {
		if strings.Contains(string(d.Value), "salt") || strings.Contains(string(d.Value), "sesame") {
			t.Errorf("a password hash is stored unencrypted: %s", d.Value)
		}
	}
	bob, _ := s.Users.Get(account, "bob")
	if _, err := s.Users.Change(t.Context(), account, "ann", func(u *iam.User) error { u.Login.Password = bob.Login.Password; return nil }); err != nil {
		t.Fatal(err)
	}
	if u, err := s.CheckPassword(account, "ann", "another one"); err == nil {
		t.Errorf("another user's password signs in as %v", u)
	}
}

func TestPasswordGuessingIsRateLimited(t *testing.T) {
	now := time.Unix(1e9, 0)
	s := iamtest.New(new(clustertest.Documents), iam.Config{Now: func() time.Time { return now }})
	for _, name := range []string{"ann", "bob"} {
		if _, err := s.Users.Create(t.Context(), account, newUser(name)); err != nil {
			t.Fatal(err)
		}
		setPassword(t, s, name, "open sesame", nil, now)
	}
	for i := range 10 {
		for _, name := range []string{"ann", "nobody"} {
			if _, err := s.CheckPassword(account, name, fmt.Sprint(i)); !errs.Is(err, errs.Denied) {
				t.Fatalf("guess %d for %s returned %v, want Denied", i, name, err)
			}
		}
	}
	if _, err := s.CheckPassword(account, "Nobody", "open sesame"); !errs.Is(err, errs.Busy) {
		t.Errorf("the eleventh attempt for a missing user returned %v, want Busy as for an existing one", err)
	}
	if _, err := s.CheckPassword(account, "ann", "open sesame"); !errs.Is(err, errs.Busy) {
		t.Errorf("the eleventh attempt in a row returned %v, want Busy", err)
	}
	if _, err := s.CheckPassword(account, "bob", "open sesame"); err != nil {
		t.Errorf("another user: %v", err)
	}
	now = now.Add(time.Minute)
	if _, err := s.CheckPassword(account, "ann", "open sesame"); err != nil {
		t.Errorf("a minute later: %v", err)
	}
	if _, err := s.CheckPassword(account, "ann", "wrong"); !errs.Is(err, errs.Denied) {
		t.Errorf("a wrong password after a correct one returned %v, want Denied", err)
	}
}

func TestPasswordReuseIsPrevented(t *testing.T) {
	now := time.Unix(1e9, 0)
	docs := new(clustertest.Documents)
	s := iamtest.New(docs, iam.Config{})
	if _, err := s.Users.Create(t.Context(), account, newUser("ann")); err != nil {
		t.Fatal(err)
	}
	three := &iam.PasswordPolicy{Remember: 3}
	for _, password := range []string{"one", "two", "three", "four"} {
		setPassword(t, s, "ann", password, three, now)
	}
	u, _ := s.Users.Get(account, "ann")
	for password, want := range map[string]bool{"one": false, "two": true, "three": true, "four": true, "five": false} {
		if got, err := s.Reused(account, u, password, three); err != nil || got != want {
			t.Errorf("%s: reused %v, %v; want %v", password, got, err, want)
		}
	}
	if got, err := s.Reused(account, u, "four", nil); got || err != nil {
		t.Errorf("without a policy: %v, %v", got, err)
	}
	kept := 0
	for range docs.Now().Documents("secret-iam-password-" + account) {
		kept++
	}
	if kept != 3 {
		t.Errorf("%d hashes are stored, want 3", kept)
	}
}

func TestPasswordRequirements(t *testing.T) {
	strict := &iam.PasswordPolicy{MinLength: 10, Symbols: true, Numbers: true, Upper: true, Lower: true}
	for _, c := range []struct {
		policy         *iam.PasswordPolicy
		password, want string
	}{
		{nil, "Abcdefg1", ""},
		{nil, "abc-efg1", ""},
		{nil, "Abcdef1", "minimum length of 8"},
		{nil, "abcdefg1", "meet 1 more of the following requirements: Password should have at least one uppercase letter, Password should have at least one symbol"},
		{nil, "abcdefgh", "meet 2 more"},
		{&iam.PasswordPolicy{MinLength: 6}, "aaaaaa", ""},
		{strict, "Abcdefg-12", ""},
		{strict, "Äbcdefg-12", "uppercase letter"},
		{strict, "Abcdefgh12", "one symbol"},
		{strict, "Abcdefg-ab", "one number"},
		{strict, "ABCDEFG-12", "lowercase letter"},
		{strict, "Abcdef-12", "minimum length of 10"},
	} {
		if got := c.policy.Lacks(c.password); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%q lacks %q, want %q", c.password, got, c.want)
		}
	}
}

func TestPasswordsExpire(t *testing.T) {
	set := time.Unix(1e9, 0)
	l := &iam.Login{Changed: set}
	for _, c := range []struct {
		policy          *iam.PasswordPolicy
		days            int
		expired, change bool
	}{
		{nil, 1000, false, true},
		{&iam.PasswordPolicy{}, 1000, false, true},
		{&iam.PasswordPolicy{MaxAge: 30, HardExpiry: true}, 29, false, true},
		{&iam.PasswordPolicy{MaxAge: 30}, 30, true, true},
		{&iam.PasswordPolicy{MaxAge: 30, HardExpiry: true}, 30, true, false},
	} {
		if expired, change := c.policy.Expired(l, set.AddDate(0, 0, c.days)); expired != c.expired || change != c.change {
			t.Errorf("%+v after %d days: unexpected result: expired %v, may change %v", c.policy, c.days, expired, change)
		}
	}
}
