package auth

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/policy"
)

// Identity identifies the signer of a request. The zero value has no access. Anonymous is set for
// unsigned requests.
type Identity struct {
	AccountID   string // canonical ID of the account, 64 hex digits
	Account     string // 12-digit account ID; may be empty
	AccountName string
	AccessKeyID string
	// UserARN is the ARN of the user or assumed role; "" for an account's root.
	UserARN   string
	UserName  string
	UniqueID  string // of the user or role, such as AIDA…; "" for an account's root
	Root      bool   // the account's root user; Session may restrict it
	Anonymous bool
	// ServiceAccount is true if the access key is a service account, whose own policy may restrict
	// the user's permissions.
	ServiceAccount bool `json:",omitempty"`
	// SessionToken is the secret token of temporary credentials. Requests must carry exactly this
	// token, or no token if it is empty.
	SessionToken string
	Session      *Session // nil for long-lived credentials
	// Origin is the secret that signed the request, or that created the session. It is nil if an identity
	// provider authenticated the caller.
	Origin *Origin `json:",omitempty"`
	// AccountEpoch, if set, identifies the last revocation of the account's sessions. Only the
	// identities that are stored with jobs have it.
	AccountEpoch *int64 `json:",omitempty"`
	// Revisions, if set, has the revisions of the documents by which a node has confirmed the identity
	// to this gateway. It is a pointer so that identities are comparable.
	Revisions *[]uint64 `json:"-"`
}

// Session contains the attributes of temporary credentials.
type Session struct {
	Type     policy.PrincipalType // Root or User (GetSessionToken), AssumedRole, FederatedUser
	Name     string               // of the session or the federated user
	Issued   time.Time
	Expires  time.Time
	Policies []string     // inline session policies
	Managed  []string     // managed session policies: unique IDs, or ARNs of built-in policies
	Tags     []policy.Tag // of the session
	// Transitive lists the keys of Tags that chained role sessions inherit.
	Transitive []string
	Source     string // the source identity
	MFA        bool
	Provider   string // ARN of the identity provider that authenticated the caller, if any
	Subject    string // the provider's identifier for the caller
	Audience   string // audience of a web identity token
	Login      string // the LDAP user name, as the directory stores it
	// By identifies the access key or password that created the session, if any. Revoking that
	// credential also ends the session.
	By string
	// Origin, if set, ends the session when it is revoked. Set it to the Origin of the caller who requests
	// the session. Unlike By, it can belong to another user than the session does.
	Origin *Origin `json:",omitempty"`
	// Generation, if not 0, is one more than the revocation counter of the user or role when the
	// session was issued.
	Generation uint64 `json:",omitempty"`
}

// String names the identity for logs; it holds no secret.
func (i Identity) String() string {
	switch {
	case i.Anonymous:
		return "anonymous"
	case i.UserARN != "":
		return i.UserARN
	}
	return i.AccountName + "/" + i.AccessKeyID
}

// GoString keeps the session token out of %#v.
func (i Identity) GoString() string { return "auth.Identity{" + i.String() + "}" }

// KeySource finds the secret of an access key.
type KeySource interface {
	// Secret returns the secret and identity of an active access key. ok is false if the key is
	// unknown, disabled or expired. It is called concurrently, once per request, and must not block
	// on the network. accessKeyID comes from an unverified request.
	Secret(ctx context.Context, accessKeyID string) (secret string, id Identity, ok bool)
}

// Credentials sign requests.
type Credentials struct {
	AccessKeyID  string
	Secret       string
	SessionToken string // "" for long-lived keys
}

// String hides the secret.
func (c Credentials) String() string { return c.AccessKeyID }

// GoString hides the secret.
func (c Credentials) GoString() string { return "auth.Credentials{" + c.AccessKeyID + "}" }
