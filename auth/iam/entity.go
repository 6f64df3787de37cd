package iam

import (
	"crypto/rand"
	"strings"
	"time"

	"github.com/ostraka/ostraka/policy"
)

// Entity contains the fields common to all named IAM entities. Like the other types in this file,
// it is stored as JSON.
type Entity struct {
	ID      string       `json:"id"` // unique and never reused, such as AIDA…
	Name    string       `json:"name"`
	Path    string       `json:"path"` // begins and ends with a slash
	Created time.Time    `json:"created"`
	Tags    []policy.Tag `json:"tags,omitempty"`
}

// Inline is a policy that is part of a user, group or role.
type Inline struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// Grants are the identity-based policies of a user, group or role.
type Grants struct {
	Inline []Inline `json:"inline,omitempty"` // ascending by name
	// Attached lists the attached managed policies in attachment order, by unique ID or, for
	// built-in policies, by ARN.
	Attached []string `json:"attached,omitempty"`

	compiled []*policy.Policy // parsed Inline policies; nil for an unparsable one
}

// Bounds contains the permissions boundary of a user or role, as a reference like those in
// Grants.Attached. It is empty if there is no boundary.
type Bounds struct {
	Boundary string `json:"boundary,omitempty"`
	Proposed string `json:"proposed,omitempty"` // next boundary, not yet in effect
}

// AccessKey is an access key's entry in its owner's document. The key works only while the entry
// exists.
type AccessKey struct {
	ID       string    `json:"id"`
	Inactive bool      `json:"inactive,omitempty"`
	Created  time.Time `json:"created"`
	// Service is set if the key is a service account.
	Service *ServiceAccount `json:"service,omitempty"`
	// Reactivations is counted by Store.SetKeyStatus.
	Reactivations uint32 `json:"reactivations,omitempty"`
	// Successor is the ID of the key to which this one was rotated. It does not affect authentication.
	Successor string `json:"successor,omitempty"`
}

// User is an IAM user.
type User struct {
	Entity
	Grants
	Bounds
	Groups []string    `json:"groups,omitempty"` // unique IDs
	Keys   []AccessKey `json:"keys,omitempty"`
	Login  *Login      `json:"login,omitempty"`
	// Disabled suspends all credentials of the user, including its service accounts and sessions.
	Disabled bool `json:"disabled,omitempty"`
	// ValidAfter revokes temporary credentials that were issued before this time.
	ValidAfter time.Time `json:"valid_after,omitzero"`
	// Revocations rises whenever they are revoked. See revocation.go.
	Revocations uint64 `json:"revocations,omitempty"`
}

// Login is the login profile of a user. The hashes of its passwords are secret documents; see
// KeepPassword.
type Login struct {
	Created       time.Time `json:"created"`
	ResetRequired bool      `json:"reset_required,omitempty"`
	Password      string    `json:"password"` // password ID
	Changed       time.Time `json:"changed"`  // when it was set
	// Earlier lists the IDs of previous passwords that cannot be reused, newest first.
	Earlier []string `json:"earlier,omitempty"`
}

// Group is an IAM group. Membership is stored in the users' documents.
type Group struct {
	Entity
	Grants
	// Disabled suspends the group's policies, including their Deny statements.
	Disabled bool `json:"disabled,omitempty"`
}

// Role is an IAM role.
type Role struct {
	Entity
	Grants
	Bounds
	Description string        `json:"description,omitempty"`
	Trust       string        `json:"trust"` // trust policy
	TrustBound  []Binding     `json:"trust_bound,omitempty"`
	MaxSession  time.Duration `json:"max_session"`
	ValidAfter  time.Time     `json:"valid_after,omitzero"`
	Revocations uint64        `json:"revocations,omitempty"` // as in User

	trust *policy.Policy
}

// Binding is a user or role in a resource-based policy, with its unique ID at the time the policy
// was stored.
type Binding struct {
	ARN string `json:"arn"`
	ID  string `json:"id"`
}

// Managed is a managed policy of an account.
type Managed struct {
	Entity
	Description string    `json:"description,omitempty"`
	Versions    []Version `json:"versions"` // ascending by number; at most five
	Default     int       `json:"default"`  // number of the default version
	Last        int       `json:"last"`     // last version number assigned
	// Deleting is set to a random token while a deletion is in progress; see DeletePolicy.
	Deleting string `json:"deleting,omitempty"`

	compiled *policy.Policy
}

// Version is a version of a managed policy.
type Version struct {
	Number  int       `json:"number"`
	Text    string    `json:"text"`
	Created time.Time `json:"created"`
	// Source is the MinIO policy from which Text was translated, if any. It is only for display.
	Source string `json:"source,omitempty"`
}

// Provider is an OpenID Connect identity provider. Its name is its URL without https:// or http://.
type Provider struct {
	Entity
	Plain   bool     `json:"plain,omitempty"`   // its URL begins with http://
	Clients []string `json:"clients,omitempty"` // allowed audiences
	// Thumbprints lists the hex SHA-1 hashes of certificates that are trusted in addition to the
	// system's CAs.
	Thumbprints []string `json:"thumbprints,omitempty"`
}

// Issuer returns the provider's URL as it appears in tokens.
func (p *Provider) Issuer() string {
	if p.Plain {
		return "http://" + p.Name
	}
	return "https://" + p.Name
}

// The prefixes of unique ids.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_identifiers.html#identifiers-prefixes
const (
	userPrefix     = "AIDA"
	groupPrefix    = "AGPA"
	rolePrefix     = "AROA"
	policyPrefix   = "ANPA"
	providerPrefix = "APRV" // not used by AWS
	KeyPrefix      = "AKIA" // prefix of long-lived access keys
	SessionPrefix  = "ASIA" // prefix of temporary access keys
)

// NewID returns a random unique ID: the prefix followed by 17 base32 characters.
func NewID(prefix string) string { return prefix + rand.Text()[:17] }

// NewKeyID returns a random access key ID of 20 characters, including the prefix.
func NewKeyID(prefix string) string { return prefix + rand.Text()[:16] }

// compile parses the inline policies. It is called once, when the document is decoded.

func (g *Grants) compile(kind policy.Kind) {
	for _, p := range g.Inline {
		c, _ := policy.ParseLenient(kind, p.Text) // If c is nil, addPolicies denies all access.
		g.compiled = append(g.compiled, c)
	}
}

func (u *User) compile()  { u.Grants.compile(policy.UserInline) }
func (g *Group) compile() { g.Grants.compile(policy.GroupInline) }

func (r *Role) compile() {
	r.Grants.compile(policy.RoleInline)
	if p, err := policy.Parse(policy.Trust, r.Trust); err == nil {
		r.trust, _ = p.Bind(bindings(r.TrustBound))
	}
}

// TrustPolicy returns the role's parsed trust policy. If it is nil, the role cannot be assumed.
func (r *Role) TrustPolicy() *policy.Policy { return r.trust }

// TrustText returns the text of the trust policy, with each principal's ARN replaced by its current
// one. The now function looks up the current ARN; see Store.NameNow.
func (r *Role) TrustText(now func(arn, id string) string) string {
	if r.trust == nil {
		return r.Trust
	}
	return r.trust.Named(now)
}

func (m *Managed) compile() {
	m.compiled, _ = policy.ParseLenient(policy.Long, m.Text())
}

func (*Provider) compile() {}

// Version returns the version with the given number, or nil.
func (m *Managed) Version(number int) *Version {
	for i := range m.Versions {
		if m.Versions[i].Number == number {
			return &m.Versions[i]
		}
	}
	return nil
}

// bindings returns a lookup function for policy.Bind that uses the stored bindings. Other ARNs map
// to an ID that matches no entity.
func bindings(list []Binding) func(arn string) string {
	return func(arn string) string {
		for _, b := range list {
			if b.ARN == arn {
				return b.ID
			}
		}
		return "-"
	}
}

// ARN returns the ARN of an IAM entity. kind is user, group, role or policy.
func ARN(account, kind string, e *Entity) string {
	return "arn:aws:iam::" + account + ":" + kind + e.Path + e.Name
}

// RootARN returns the ARN of an account's root user.
func RootARN(account string) string { return "arn:aws:iam::" + account + ":root" }

// ParseARN parses the ARN of a user, group, role or policy. It does not check that the entity
// exists.
func ParseARN(arn string) (account, kind, path, name string, ok bool) {
	rest, ok := strings.CutPrefix(arn, "arn:aws:iam::")
	account, rest, ok2 := strings.Cut(rest, ":")
	kind, rest, ok3 := strings.Cut(rest, "/")
	i := strings.LastIndexByte(rest, '/')
	return account, kind, "/" + rest[:i+1], rest[i+1:], ok && ok2 && ok3 && rest[i+1:] != ""
}
