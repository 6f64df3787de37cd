package iam

import (
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/policy"
)

// PasswordPolicy contains an account's requirements for user passwords. A nil policy means AWS's
// default policy.
type PasswordPolicy struct {
	MinLength int  `json:"min_length"`
	Symbols   bool `json:"symbols,omitempty"`
	Numbers   bool `json:"numbers,omitempty"`
	Upper     bool `json:"upper,omitempty"`
	Lower     bool `json:"lower,omitempty"`
	// OwnChange lets users change their own password without an explicit permission.
	OwnChange  bool `json:"own_change,omitempty"`
	MaxAge     int  `json:"max_age,omitempty"`  // in days; 0 means no expiry
	Remember   int  `json:"remember,omitempty"` // number of passwords that cannot be reused
	HardExpiry bool `json:"hard_expiry,omitempty"`
}

// ownPassword is the policy that implements OwnChange.
var ownPassword = sync.OnceValue(func() *policy.Policy {
	p, err := policy.Parse(policy.Managed, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:ChangePassword",
		"Resource":["arn:aws:iam::*:user/${aws:username}","arn:aws:iam::*:user/*/${aws:username}"]},
		{"Effect":"Allow","Action":"iam:GetAccountPasswordPolicy","Resource":"*"}]}`)
	if err != nil {
		panic(err) // The text is a constant, and a test parses it.
	}
	return p
})

func (p *PasswordPolicy) remember() int {
	if p == nil {
		return 0
	}
	return p.Remember
}

// symbols lists the characters that AWS counts as symbols.
const symbols = "!@#$%^&*()_+-=[]{}|'"

// defaultLength and defaultKinds are the default policy's minimum length and number of character
// classes.
const defaultLength, defaultKinds = 8, 3

// Lacks returns AWS's description of the requirements that a password does not meet, or "" if the
// password is acceptable.
func (p *PasswordPolicy) Lacks(password string) string {
	length := defaultLength
	if p != nil {
		length = p.MinLength
	}
	var lacks []string
	if len([]rune(password)) < length {
		lacks = append(lacks, "Password should have a minimum length of "+strconv.Itoa(length))
	}
	var without []string
	for _, kind := range []struct {
		wanted bool
		of     string
		name   string
	}{
		{p == nil || p.Upper, "ABCDEFGHIJKLMNOPQRSTUVWXYZ", "uppercase letter"},
		{p == nil || p.Lower, "abcdefghijklmnopqrstuvwxyz", "lowercase letter"},
		{p == nil || p.Symbols, symbols, "symbol"},
		{p == nil || p.Numbers, "0123456789", "number"},
	} {
		if kind.wanted && !strings.ContainsAny(password, kind.of) {
			without = append(without, "Password should have at least one "+kind.name)
		}
	}
	if p != nil {
		lacks = append(lacks, without...)
	} else if more := len(without) - (4 - defaultKinds); more > 0 {
		lacks = append(lacks, "Password should meet "+strconv.Itoa(more)+" more of the following requirements: "+strings.Join(without, ", "))
	}
	return strings.Join(lacks, ", ")
}

// Expired reports whether a password is too old, and whether it can still be changed by its user.
func (p *PasswordPolicy) Expired(l *Login, now time.Time) (expired, change bool) {
	if p == nil || p.MaxAge == 0 || now.Sub(l.Changed) < time.Duration(p.MaxAge)*24*time.Hour {
		return false, true
	}
	return true, !p.HardExpiry
}
