package policy

import (
	"slices"
	"strings"
)

// PrincipalType is the type of a caller.
type PrincipalType uint8

// Principal types.
const (
	Anonymous     PrincipalType = iota // an unsigned request
	Root                               // the root user of an account
	User                               // an IAM user, or a session of GetSessionToken
	AssumedRole                        // a session of a role
	FederatedUser                      // a session of GetFederationToken
	// WebIdentity is a caller that an identity provider has authenticated and that requests a role.
	// ARN is the provider's ARN or domain.
	WebIdentity
	Service // a service principal; ARN is its name, such as logging.s3.amazonaws.com
)

// String returns the value of aws:PrincipalType.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_variables.html#principaltable
func (t PrincipalType) String() string {
	switch t {
	case Root:
		return "Account"
	case User:
		return "User"
	case AssumedRole:
		return "AssumedRole"
	case FederatedUser:
		return "FederatedUser"
	case WebIdentity:
		return "WebIdentityUser"
	case Service:
		return "Service"
	}
	return "Anonymous"
}

// Principal is a caller with its policies. It is immutable and shared by all requests of an access
// key.
type Principal struct {
	Type        PrincipalType
	Account     string // 12-digit account ID, if any
	CanonicalID string // canonical id of the account
	ARN         string // of the user, the session, or the root user
	// Issuer is the ARN of a session's role, or of the user that created a federated session.
	Issuer string
	// UniqueID is the ID of the user or role, such as AIDACKCEVSQ6C2EXAMPLE. For a session, it is
	// the ID of Issuer.
	UniqueID string
	UserID   string // aws:userid
	UserName string // aws:username; only users have one
	Tags     []Tag  // aws:PrincipalTag/…

	// Identity contains the policies of the user and its groups, or of the role. A federated user
	// has those of Issuer.
	Identity []*Policy
	Boundary *Policy   // may be nil
	Session  []*Policy // session policies, if any
}

// Tag is a tag of a principal.
type Tag struct{ Key, Value string }

// reach describes how a policy's Principal element matches a caller. It determines which other
// policies must also allow the request.
type reach uint8

const (
	noMatch reach = iota
	// byAccount means that the element names the caller's account, which can delegate the
	// permission to its users and roles.
	byAccount
	// byIssuer means that the element names the session's role, or the user that created a
	// federated session. The permissions boundary and session policies still limit the grant.
	byIssuer
	// directly means that the element names the user or session itself, or is "*". Within an
	// account, only an explicit Deny can override the grant.
	directly
	reaches
)

// specKind is one of the ways to name a principal.
type specKind uint8

const (
	everybody    specKind = iota
	accountID             // 12 digits, or the ARN of the root user
	canonicalID           // CanonicalUser
	entityARN             // of a user or role
	sessionARN            // of a role's or federated session
	entityID              // the unique id of a user or role
	providerName          // Federated
	serviceName           // Service
)

// spec is one value of a Principal element.
type spec struct {
	kind  specKind
	value string
	// bound is the unique ID that the ARN had when the policy was stored, or "" if it is unbound.
	bound string
	end   int // source offset just after the value
}

// names returns how this Principal value matches the caller p, or noMatch.
func (s *spec) names(p *Principal) reach {
	switch s.kind {
	case everybody:
		return directly
	case accountID:
		if p.Account == s.value {
			if p.Type == Root {
				return directly
			}
			return byAccount
		}
	case canonicalID:
		if p.CanonicalID == s.value {
			if p.Type == Root {
				return directly
			}
			return byAccount
		}
	case entityARN, entityID:
		switch {
		case p.Type == User && s.isOf(p, p.ARN):
			return directly
		case (p.Type == AssumedRole || p.Type == FederatedUser) && s.isOf(p, p.Issuer):
			return byIssuer
		}
	case sessionARN:
		if (p.Type == AssumedRole || p.Type == FederatedUser) && p.ARN == s.value {
			return directly
		}
	case providerName:
		if p.Type == WebIdentity && p.ARN == s.value {
			return directly
		}
	case serviceName:
		if p.Type == Service && p.ARN == s.value {
			return directly
		}
	}
	return noMatch
}

// isOf reports whether s refers to the user or role of p, whose current ARN is arn. A unique ID
// takes precedence, so renaming an entity neither loses a permission nor evades a Deny.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/id_users_rename.html
func (s *spec) isOf(p *Principal, arn string) bool {
	switch {
	case s.kind == entityID:
		return s.value == p.UniqueID
	case s.bound != "":
		return s.bound == p.UniqueID
	}
	return s.value == arn
}

// principals is a parsed Principal or NotPrincipal element. NotPrincipal is allowed only in a Deny
// statement.
type principals struct {
	specs []spec
	not   bool
}

// reach returns how the element matches p.
func (e *principals) reach(p *Principal) (most reach) {
	if e.not {
		if e.excepts(p) {
			return noMatch
		}
		return directly
	}
	for i := range e.specs {
		most = max(most, e.specs[i].names(p))
	}
	return most
}

// excepts reports whether a Deny with this NotPrincipal element exempts p. The account, the user or
// role, and the session must all be listed. A principal with a permissions boundary is never
// exempt.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_notprincipal.html
// https://docs.aws.amazon.com/IAM/latest/UserGuide/access_policies_boundaries.html
func (e *principals) excepts(p *Principal) bool {
	if p.Boundary != nil {
		return false
	}
	var named [reaches]bool
	for i := range e.specs {
		if e.specs[i].kind == everybody {
			return true
		}
		named[e.specs[i].names(p)] = true
	}
	switch p.Type {
	case User:
		return named[byAccount] && named[directly]
	case AssumedRole, FederatedUser:
		return named[byAccount] && named[byIssuer] && named[directly]
	}
	return named[directly]
}

// parseSpec parses one value of a Principal element. The only wildcard allowed is a lone "*".
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_principal.html
func parseSpec(kind Kind, class, value string) (spec, string) {
	bad := func(why string) (spec, string) { return spec{}, quote(value) + " " + why }
	switch class {
	case "AWS":
		switch {
		case value == "*":
			return spec{kind: everybody}, ""
		case digits(value, 12):
			return spec{kind: accountID, value: value}, ""
		case strings.ContainsAny(value, "*?"):
			return bad("contains a wildcard; the only wildcard principal is a single *")
		case uniqueID(value):
			return spec{kind: entityID, value: value}, ""
		}
		f := strings.SplitN(value, ":", 6)
		if len(f) != 6 || f[0] != "arn" || f[1] != "aws" || f[3] != "" || !digits(f[4], 12) {
			return bad("is not an account ID or the ARN of a user, role or session")
		}
		what, name, _ := strings.Cut(f[5], "/")
		switch {
		case f[2] == "iam" && f[5] == "root":
			return spec{kind: accountID, value: f[4]}, ""
		case f[2] == "iam" && (what == "user" || what == "role") && name != "":
			return spec{kind: entityARN, value: value}, ""
		case f[2] == "sts" && what == "federated-user" && name != "",
			f[2] == "sts" && what == "assumed-role" && strings.Contains(strings.Trim(name, "/"), "/"):
			return spec{kind: sessionARN, value: value}, ""
		}
		return bad("cannot be a principal")
	case "CanonicalUser":
		if kind != Bucket || len(value) != 64 || strings.Trim(value, "0123456789abcdef") != "" {
			return bad("is not allowed: a canonical user ID has 64 hexadecimal digits and is valid only in a bucket policy")
		}
		return spec{kind: canonicalID, value: value}, ""
	case "Federated":
		provider := strings.HasPrefix(value, "arn:aws:iam::") && strings.Contains(value, "-provider/") || strings.Contains(value, ".")
		if kind != Trust || !provider || strings.ContainsAny(value, "*? ") {
			return bad("is not allowed: a federated principal must be an identity provider in a role's trust policy")
		}
		return spec{kind: providerName, value: value}, ""
	case "Service":
		if strings.ContainsAny(value, "*? ") || !strings.Contains(value, ".") {
			return bad("is not a service name, such as logging.s3.amazonaws.com")
		}
		return spec{kind: serviceName, value: value}, ""
	}
	return spec{}, "unknown principal type " + quote(class) + "; use AWS, CanonicalUser, Federated or Service"
}

func digits(s string, n int) bool { return len(s) == n && strings.Trim(s, "0123456789") == "" }

// uniqueID reports whether s is the unique ID of a user or role. AWS shows this ID in place of a
// deleted entity's ARN.
func uniqueID(s string) bool {
	return len(s) >= 16 && len(s) <= 128 && (strings.HasPrefix(s, "AIDA") || strings.HasPrefix(s, "AROA")) &&
		strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") == ""
}

// Bind returns a copy of the policy in which every user and role is bound to the unique ID that id
// returns for its ARN, so that an entity that later reuses the name does not match. If id returns
// "", the entity does not exist and the policy is rejected, as on AWS.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_identifiers.html#identifiers-unique-ids
func (p *Policy) Bind(id func(arn string) string) (*Policy, error) {
	bound := *p
	bound.statements = slices.Clone(p.statements)
	for i := range bound.statements {
		s := &bound.statements[i]
		if s.principals == nil {
			continue
		}
		e := principals{specs: slices.Clone(s.principals.specs), not: s.principals.not}
		for j := range e.specs {
			if one := &e.specs[j]; one.kind == entityARN {
				if one.bound = id(one.value); one.bound == "" {
					return nil, reject(kinds[p.kind].code, "Invalid principal in policy: cannot find "+quote(one.value))
				}
			}
		}
		s.principals = &e
	}
	return &bound, nil
}

// Named returns the policy's text with the ARN of each bound user and role replaced by its current
// ARN. The now function returns the current ARN, given the stored ARN and the unique ID.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/id_users_rename.html
func (p *Policy) Named(now func(arn, id string) string) string {
	text := p.source
	for i := range slices.Backward(p.statements) { // Edit backward to keep the offsets valid.
		if p.statements[i].principals == nil {
			continue
		}
		for _, s := range slices.Backward(p.statements[i].principals.specs) {
			before, written := strings.CutSuffix(text[:s.end], quote(s.value))
			if s.bound != "" && written {
				// written is false if the source uses escapes, which no ARN needs.
				text = before + quote(now(s.value, s.bound)) + text[s.end:]
			}
		}
	}
	return text
}
