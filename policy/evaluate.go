package policy

import "strings"

// Request is the input of an authorization decision. Evaluate does not retain it.
type Request struct {
	Principal *Principal
	Action    string // such as s3:GetObject
	// Resource is the ARN of the action's target. Account-level actions use the service's wildcard
	// ARN, such as arn:aws:s3:::*. If it is empty, the request is denied, because a Deny for the
	// resource could not be matched.
	Resource string
	// Prefix extends the request to all ARNs that start with Resource. The outcome is Allowed only
	// if it would be for each of them, and Undecided if it may differ between them.
	Prefix bool
	// Owner is the ID of the account that owns the resource, in the same format as
	// Principal.Account. If it is empty, the request is denied. For admin actions it must be the
	// operator account; using the caller's account would make every root user an operator.
	Owner string
	// Policy is the bucket policy or the role's trust policy, or nil if there is none. A role
	// cannot be assumed without one, so a simulation must supply a policy that trusts the account.
	Policy *Policy
	// Listed specifies whether the bucket or object ACL grants the action, and to which grantee. An
	// ACL grant applies in addition to Policy.
	Listed Listed
	// Writer is the ID of the account that owns the object, if that differs from the bucket's
	// Owner. If it is set, Policy can only deny.
	Writer string
	// Restricted prevents Policy from allowing access to principals outside the Owner account, as
	// RestrictPublicBuckets requires.
	Restricted bool
	// WithoutOpenAllows ignores each Allow for the principal * that MinIO would apply only to
	// anonymous requests.
	WithoutOpenAllows bool
	Keys              Keys // if nil, only keys derived from Request and Principal are present
}

// Listed identifies the grantee to which an ACL grants an action. The grant acts like an Allow
// statement for that grantee in the resource's policy.
type Listed uint8

// Results of an ACL lookup.
const (
	NotListed     Listed = iota
	AccountListed        // the principal's account, which can delegate to its users and roles
	AllListed            // all users, or all authenticated users if the principal is one
)

// Outcome is the result of an evaluation.
type Outcome uint8

// Outcomes. Only Allowed grants access.
const (
	ImplicitDeny Outcome = iota // nothing allows it
	ExplicitDeny                // a statement denies it
	Undecided                   // depends on a condition key that has not been read yet
	Allowed
)

// String returns the name that SimulatePrincipalPolicy uses for the outcome.
func (o Outcome) String() string {
	return [...]string{"implicitDeny", "explicitDeny", "undecided", "allowed"}[o]
}

// Source is a type of policy that applies to a request.
type Source uint8

// Policy sources.
const (
	NoPolicy       Source = iota // no policy decided, as when the root user is allowed by default
	IdentityBased                // of the user, its groups, or the role
	ResourceBased                // of the bucket or of the role that is to be assumed
	BoundaryPolicy               // the permissions boundary
	SessionPolicy                // passed when the credentials were issued
)

// String returns a human-readable name for the source.
func (s Source) String() string {
	return [...]string{"no policy", "an identity-based policy", "the resource-based policy", "the permissions boundary", "a session policy"}[s]
}

// Decision is an outcome with its reason.
type Decision struct {
	Outcome Outcome
	// Source is the type of policy that contains the deciding statement. For ImplicitDeny, it is
	// the type that is missing an Allow.
	Source Source
	// Policy and Statement identify the deciding statement. Policy is nil if there is none.
	Policy    *Policy
	Statement int
	// HiddenBy is the address of a proxy, if the request was denied only because that proxy hides
	// the client's address.
	HiddenBy string
}

// truth is a three-valued logic value. maybe means that the result depends on an unread condition
// key. AND is min, and OR is max.
type truth uint8

const (
	no truth = iota
	maybe
	yes
)

func is(b bool) truth {
	if b {
		return yes
	}
	return no
}

func (t truth) not() truth { return yes - t }

// evaluation is the state of one evaluation.
type evaluation struct {
	*Request
	action int // index in actions
	work   int // steps of matching so far; see maxWork

	metHidden   bool  // A statement has needed the client's address, which is hidden.
	ifHidden    truth // the result of comparing a hidden address; see assume
	favorClient bool  // A hidden address takes the results that allow, to explain a denial.
}

// grant is a partial authorization result. If the request is allowed, by identifies the statement
// that allows it. Otherwise by names the type of policy that lacks an Allow.
type grant struct {
	allowed truth
	by      Decision
}

func missing(s Source) grant { return grant{by: Decision{Source: s}} }

// byRule returns a grant that allows the request by a built-in rule rather than by a policy
// statement.
func byRule() grant { return grant{allowed: yes, by: Decision{Outcome: Allowed}} }

func either(a, b grant) grant {
	if b.allowed > a.allowed {
		return b
	}
	return a
}

func both(a, b grant) grant {
	if b.allowed < a.allowed {
		return b
	}
	return a
}

// findings contains the result for each policy source.
type findings struct {
	denied   grant
	identity grant
	boundary grant
	session  grant
	resource [reaches]grant // indexed by how the statement matches the principal
}

// Evaluate decides a request according to AWS's policy evaluation logic. It is a pure function and
// does not allocate unless Keys does.
//
// Within an account:
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_evaluation-logic_policy-eval-denyallow.html
//
// Between accounts:
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_evaluation-logic-cross-account.html
func Evaluate(r *Request) Decision {
	action, known := actionByName[r.Action]
	if !known || r.Owner == "" || r.Resource == "" || r.Principal == nil {
		return Decision{}
	}

	q := evaluation{Request: r, action: action}
	d := q.decide()
	if q.metHidden && d.Outcome.denies() {
		favorable := evaluation{Request: r, action: action, favorClient: true}
		if !favorable.decide().Outcome.denies() {
			values, _ := r.Keys.ConditionKey(sourceIPKey)
			d.HiddenBy = LastKnownAddress(values[0])
		}
	}
	return d
}

func (o Outcome) denies() bool { return o == ImplicitDeny || o == ExplicitDeny }

func (q *evaluation) decide() Decision {
	r := q.Request
	p := r.Principal
	own := p.Account == r.Owner
	if r.Writer != "" {
		own = p.Account == r.Writer
	}
	if own && p.Type == Root && p.Boundary == nil && len(p.Session) == 0 && rootAlwaysAllowed(r.Action) {
		return Decision{Outcome: Allowed}
	}

	// An explicit Deny in any policy is final.
	f := q.read()
	if f.denied.allowed == yes {
		return f.denied.by
	}
	if q.work > maxWork { // Matching was aborted, so a Deny may have been missed.
		return Decision{}
	}
	g := f.grant(p, own, r.Policy != nil && r.Policy.kind == Trust || assumesRole(r.Action))
	if g.allowed == maybe || g.allowed == yes && f.denied.allowed == maybe {
		return Decision{Outcome: Undecided}
	}
	return g.by
}

// rootAlwaysAllowed reports whether the root user can perform action on its buckets regardless of
// their policies, which prevents a permanent lockout.
// https://docs.aws.amazon.com/AmazonS3/latest/API/API_DeleteBucketPolicy.html
func rootAlwaysAllowed(action string) bool {
	return action == "s3:GetBucketPolicy" || action == "s3:PutBucketPolicy" || action == "s3:DeleteBucketPolicy"
}

// assumesRole reports whether action must be allowed by a trust policy, regardless of the
// principal's own policies.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/id_roles_terms-and-concepts.html
func assumesRole(action string) bool {
	return action == "sts:AssumeRole" || action == "sts:AssumeRoleWithSAML" || action == "sts:AssumeRoleWithWebIdentity"
}

// grant combines the policies that allow the request with those that limit it. own is true if the
// principal and resource are in the same account. trust is true if the resource is a role being
// assumed.
func (f *findings) grant(p *Principal, own, trust bool) grant {
	direct, byRole, account := f.resource[directly], f.resource[byIssuer], f.resource[byAccount]
	switch p.Type {
	case Root:
		all := f.within(p, byRule()) // Session policies can restrict a root session.
		if own && !trust {
			return all
		}
		return both(direct, all)
	case User, AssumedRole, FederatedUser:
	default:
		return direct // Other principals have no policies of their own.
	}
	entity := f.identity
	if p.Type == FederatedUser && strings.HasSuffix(p.Issuer, ":root") {
		entity = byRule()
	}
	if p.Type == User && len(p.Session) > 0 {
		// A resource policy names the user rather than this session, so the session policies still
		// limit its grant.
		direct = both(direct, f.session)
	}
	switch {
	case !own: // both accounts have to allow it
		return both(f.within(p, entity), either(either(direct, byRole), account))
	case trust: // an identity-based policy alone is not enough to assume a role
		return either(direct, f.within(p, either(byRole, both(entity, account))))
	}
	// A grant to the user or session is limited only by a Deny. A grant to the role is also limited
	// by the boundary and session policies.
	return either(f.within(p, either(entity, byRole)), direct)
}

// within returns the grant g, restricted by the principal's permissions boundary and session
// policies.
func (f *findings) within(p *Principal, g grant) grant {
	if p.Boundary != nil {
		g = both(g, f.boundary)
	}
	// A federated user without session policies has no permissions of its own.
	if len(p.Session) > 0 || p.Type == FederatedUser {
		g = both(g, f.session)
	}
	return g
}

// read evaluates every policy that applies to the request, and returns the result for each type of
// policy.
func (q *evaluation) read() findings {
	f := findings{identity: missing(IdentityBased), boundary: missing(BoundaryPolicy), session: missing(SessionPolicy)}
	for i := range f.resource {
		f.resource[i] = missing(ResourceBased)
	}
	p := q.Principal
	q.readPolicy(&f, ResourceBased, q.Policy)
	if q.Writer != "" || q.Restricted && p.Account != q.Owner && p.Type != Service {
		for i := range f.resource {
			f.resource[i] = missing(ResourceBased)
		}
	}
	switch list := (grant{allowed: yes, by: Decision{Outcome: Allowed, Source: ResourceBased}}); {
	case q.Listed == AllListed, q.Listed == AccountListed && p.Type == Root:
		f.resource[directly] = list
	case q.Listed == AccountListed:
		f.resource[byAccount] = list
	}
	for _, x := range p.Identity {
		q.readPolicy(&f, IdentityBased, x)
	}
	q.readPolicy(&f, BoundaryPolicy, p.Boundary)
	for _, x := range p.Session {
		q.readPolicy(&f, SessionPolicy, x)
	}
	return f
}

func (q *evaluation) readPolicy(f *findings, source Source, x *Policy) {
	if x == nil {
		return
	}
	for i := range x.statements {
		s := &x.statements[i]
		spoken := s.matchPrincipal(q, source)
		if spoken == noMatch {
			continue
		}
		var to *grant
		switch source {
		case IdentityBased:
			to = &f.identity
		case BoundaryPolicy:
			to = &f.boundary
		case SessionPolicy:
			to = &f.session
		default:
			to = &f.resource[spoken]
		}
		outcome := Allowed
		if s.deny {
			to, outcome = &f.denied, ExplicitDeny
		}
		if to.allowed == yes {
			continue // A second match changes nothing.
		}
		if t := s.covers(q); t > to.allowed {
			*to = grant{allowed: t, by: Decision{Outcome: outcome, Source: source, Policy: x, Statement: i}}
		}
	}
}

// matchPrincipal returns how the statement matches the principal, or noMatch if it does not apply
// to the action.
func (s *statement) matchPrincipal(q *evaluation, source Source) reach {
	if !s.actions.has(q.action) {
		return noMatch
	}
	if inPlace := (s.principals != nil) == (source == ResourceBased); !inPlace && !s.deny {
		// A resource-based policy used as identity-based, or the reverse, grants nothing.
		return noMatch
	}
	if s.principals == nil {
		return directly
	}
	if q.WithoutOpenAllows && s.isOpenAllow() {
		return noMatch
	}
	return s.principals.reach(q.Principal)
}

// covers reports whether the request matches the statement's resources and conditions.
func (s *statement) covers(q *evaluation) truth {
	q.assume(s, s.but)
	t := is(len(s.resources) == 0)
	for i := range s.resources {
		if q.Prefix {
			t = max(t, s.resources[i].matchPrefix(q))
		} else {
			t = max(t, s.resources[i].match(q))
		}
		if t == yes {
			break
		}
	}
	if s.but {
		t = t.not()
	}
	strict := !s.deny && s.principals == nil // as in AWS's simulator for identity-based policies
	for i := range s.conditions {
		if t == no {
			break
		}
		q.assume(s, s.conditions[i].negated)
		t = min(t, s.conditions[i].holds(q, strict))
	}
	return t
}
