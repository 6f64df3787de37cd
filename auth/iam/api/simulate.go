package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// The policy simulator. It uses the same evaluator as real requests.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/access_policies_testing-policies.html

// maxSimulated is the maximum number of action and resource combinations in one simulation.
const maxSimulated = 1000

// simulation contains the parsed inputs of a simulation request.
type simulation struct {
	caller    policy.Principal
	disabled  bool                      // whether the caller is a disabled user
	names     map[*policy.Policy]string // each policy's name in the response
	resource  *policy.Policy            // resource-based policy, or nil
	owner     string
	keys      keys
	resources []string
	closed    map[string]bool // the resources in buckets that only the root user can access
}

func simulateCustomPolicy(c *call, q *iamapi.SimulateCustomPolicyRequest) (*iamapi.SimulatePolicyResponse, error) {
	if err := c.allow("*", nil); err != nil {
		return nil, err
	}
	s := &simulation{names: map[*policy.Policy]string{}, caller: policy.Principal{Type: policy.User, Account: c.account(), CanonicalID: c.id.AccountID}}
	return s.run(c, q)
}

func simulatePrincipalPolicy(c *call, q *iamapi.SimulatePrincipalPolicyRequest) (*iamapi.SimulatePolicyResponse, error) {
	s, err := c.simulated(q.PolicySourceArn)
	if err != nil {
		return nil, err
	}
	if q.ResourcePolicy != nil && s.caller.Type == policy.AssumedRole {
		return nil, iamapi.InvalidInput.Errorf("Resource-based policies cannot be simulated for roles.")
	}
	return s.run(c, &iamapi.SimulateCustomPolicyRequest{
		PolicyInputList: q.PolicyInputList, PermissionsBoundaryPolicyInputList: q.PermissionsBoundaryPolicyInputList, ActionNames: q.ActionNames,
		ResourceArns: q.ResourceArns, ResourcePolicy: q.ResourcePolicy, ResourceOwner: q.ResourceOwner, CallerArn: q.CallerArn,
		ContextEntries: q.ContextEntries, ResourceHandlingOption: q.ResourceHandlingOption, MaxItems: q.MaxItems, Marker: q.Marker,
	})
}

// simulated authorizes the operation and returns a simulation with the policies of the user, group
// or role with the given ARN.
func (c *call) simulated(arn string) (*simulation, error) {
	if err := c.allow(arn, nil); err != nil {
		return nil, err
	}
	account, kind, _, name, ok := iam.ParseARN(arn)
	if !ok || kind != "user" && kind != "group" && kind != "role" {
		return nil, iamapi.InvalidInput.Errorf("Invalid Entity Arn: %s does not clearly define entity type and name.", arn)
	}
	s := &simulation{names: map[*policy.Policy]string{}, caller: policy.Principal{Type: policy.User, Account: c.account(), CanonicalID: c.id.AccountID}}
	missing := iamapi.NoSuchEntity.Errorf("The %s with name %s cannot be found.", kind, name)
	if account != c.account() {
		return nil, missing
	}
	p := &s.caller
	var err error
	switch kind {
	case "user":
		var u *iam.User
		if u, err = c.store().Users.Get(account, name); err == nil && c.arnOf(kind, &u.Entity) == arn {
			p.ARN, p.UserName, p.UniqueID, p.UserID, p.Tags = arn, u.Name, u.ID, u.ID, u.Tags
			var in []*iam.Group
			if in, err = c.groupsOf(u); err != nil {
				return nil, err
			}
			err = s.add(c, policy.UserInline, "user_"+u.Name, &u.Grants, u.Boundary)
			for _, g := range in {
				if !g.Disabled {
					err = cmp.Or(err, s.add(c, policy.GroupInline, "group_"+g.Name, &g.Grants, ""))
				}
			}
			s.disabled = u.Disabled
			return s, err
		}
	case "group":
		var g *iam.Group
		if g, err = c.store().Groups.Get(account, name); err == nil && c.arnOf(kind, &g.Entity) == arn {
			return s, s.add(c, policy.GroupInline, "group_"+g.Name, &g.Grants, "")
		}
	case "role":
		var r *iam.Role
		if r, err = c.store().Roles.Get(account, name); err == nil && c.arnOf(kind, &r.Entity) == arn {
			p.Type, p.Issuer, p.ARN, p.UniqueID, p.UserID, p.Tags = policy.AssumedRole, arn, "arn:aws:sts::"+account+":assumed-role/"+r.Name+"/simulated", r.ID, r.ID+":simulated", r.Tags
			return s, s.add(c, policy.RoleInline, "role_"+r.Name, &r.Grants, r.Boundary)
		}
	}
	if err != nil && !errs.Is(err, errs.NotFound) {
		return nil, err
	}
	return nil, missing
}

func (c *call) arnOf(kind string, e *iam.Entity) string { return iam.ARN(c.account(), kind, e) }

// add adds the policies of a user, group or role to the simulation.
func (s *simulation) add(c *call, kind policy.Kind, holder string, g *iam.Grants, boundary string) error {
	for _, p := range g.Inline {
		x, err := policy.ParseLenient(kind, p.Text)
		if err != nil {
			return err
		}
		s.caller.Identity, s.names[x] = append(s.caller.Identity, x), holder+"_"+p.Name
	}
	attached, err := c.attached(g)
	if err != nil {
		return err
	}
	for _, p := range attached {
		x, err := policy.ParseLenient(policy.Managed, p.Text())
		if err != nil {
			return err
		}
		s.caller.Identity, s.names[x] = append(s.caller.Identity, x), p.Name
	}
	if boundary == "" {
		return nil
	}
	p, err := c.refer(boundary)
	if err != nil {
		return err
	}
	s.caller.Boundary, err = policy.ParseLenient(policy.Managed, p.Text())
	s.names[s.caller.Boundary] = p.Name
	return err
}

// inputs parses the policies of a list in the request.
func (s *simulation) inputs(c *call, name string, texts []string) (all []*policy.Policy, err error) {
	for i, text := range texts {
		// The console relies on this check to validate a policy before saving it.
		x, err := c.parsePolicy(policy.Managed, text)
		if err != nil {
			return nil, iamapi.InvalidInput.Errorf("%s item %d: %s", name, i+1, errs.Public(err))
		}
		all, s.names[x] = append(all, x), fmt.Sprintf("%s.%d", name, i+1)
	}
	return all, nil
}

// read adds the request's parameters to the simulation.
func (s *simulation) read(c *call, q *iamapi.SimulateCustomPolicyRequest) error {
	more, err := s.inputs(c, "PolicyInputList", q.PolicyInputList)
	if err != nil {
		return err
	}
	s.caller.Identity = append(s.caller.Identity, more...)
	switch boundary, err := s.inputs(c, "PermissionsBoundaryPolicyInputList", q.PermissionsBoundaryPolicyInputList); {
	case err != nil:
		return err
	case len(boundary) > 1:
		return iamapi.InvalidInput.Errorf("Only one permissions boundary is allowed.")
	case len(boundary) == 1:
		s.caller.Boundary = boundary[0]
	}
	if err := s.call(c, q.CallerArn); err != nil {
		return err
	}
	if s.owner = s.caller.Account; q.ResourceOwner != nil {
		s.owner = strings.TrimSuffix(strings.TrimPrefix(*q.ResourceOwner, "arn:aws:iam::"), ":root")
	}
	if s.resources = q.ResourceArns; len(s.resources) == 0 {
		s.resources = []string{"*"}
	}
	if len(s.resources)*len(q.ActionNames) > maxSimulated {
		return iamapi.InvalidInput.Errorf("A simulation can include at most %d combinations of action and resource.", maxSimulated)
	}
	s.closed = map[string]bool{}
	for _, arn := range s.resources {
		if path, isS3 := strings.CutPrefix(arn, "arn:aws:s3:::"); isS3 && c.h.Bucket != nil {
			name, _, _ := strings.Cut(path, "/")
			b, ok := c.h.Bucket(name)
			s.closed[arn] = ok && b.Owner == c.id.AccountID && b.Config.Closed() // Reveal nothing about other accounts.
		}
	}
	s.context(q.ContextEntries)
	if q.ResourcePolicy == nil {
		return nil
	}
	if s.caller.ARN == "" {
		return iamapi.InvalidInput.Errorf("CallerArn is required if ResourcePolicy is specified.")
	}
	kind := policy.Bucket
	if slices.ContainsFunc(q.ActionNames, func(name string) bool { return strings.HasPrefix(strings.ToLower(name), "sts:") }) {
		kind = policy.Trust
	}
	if s.resource, err = policy.Parse(kind, *q.ResourcePolicy); err != nil {
		return iamapi.InvalidInput.Errorf("ResourcePolicy: %s", errs.Public(err))
	}
	s.names[s.resource] = "ResourcePolicy"
	return nil
}

// call changes the simulated caller to the user with the given ARN. The simulated policies stay the
// same.
func (s *simulation) call(c *call, arn *string) error {
	if arn == nil || *arn == s.caller.ARN {
		return nil
	}
	account, kind, _, name, ok := iam.ParseARN(*arn)
	if !ok || kind != "user" {
		return iamapi.InvalidInput.Errorf("CallerArn is not the ARN of a user.")
	}
	p := &s.caller
	p.Type, p.ARN, p.UserName, p.Issuer, p.UniqueID, p.UserID, p.Tags = policy.User, *arn, name, "", "", "", nil
	if account != p.Account {
		p.Account, p.CanonicalID = account, ""
	} else if u, err := c.store().Users.Get(account, name); err == nil {
		p.UniqueID, p.UserID, p.Tags = u.ID, u.ID, u.Tags
	}
	return nil
}

// context reads the request's context entries. Some of them set attributes of the caller.
func (s *simulation) context(entries []iamapi.ContextEntry) {
	s.keys = keys{}
	for _, e := range entries {
		if e.ContextKeyName == nil || len(e.ContextKeyValues) == 0 {
			continue
		}
		name, value := *e.ContextKeyName, e.ContextKeyValues[0]
		switch lower := strings.ToLower(name); {
		case lower == "aws:username":
			s.caller.UserName = value
		case lower == "aws:userid":
			s.caller.UserID = value
		case strings.HasPrefix(lower, "aws:principaltag/"):
			tag := policy.Tag{Key: name[len("aws:PrincipalTag/"):], Value: value}
			s.caller.Tags = append([]policy.Tag{tag}, s.caller.Tags...) // The first match wins.
		}
		s.keys[name] = e.ContextKeyValues
	}
}

// ConditionKey implements policy.Keys.
func (k keys) ConditionKey(name string) (values []string, unread bool) {
	for have, v := range k {
		if strings.EqualFold(have, name) {
			return v, false
		}
	}
	return nil, false
}

func (s *simulation) run(c *call, q *iamapi.SimulateCustomPolicyRequest) (*iamapi.SimulatePolicyResponse, error) {
	if err := s.read(c, q); err != nil {
		return nil, err
	}
	var names []string
	for _, name := range q.ActionNames {
		spelled, problem := policy.FindAction(name)
		if problem != "" {
			return nil, iamapi.InvalidInput.Errorf("Invalid Action Name: %s", problem)
		}
		names = append(names, spelled)
	}
	numbered := make([]int, len(names))
	for i := range numbered {
		numbered[i] = i
	}
	part, truncated, next, err := pageBy(numbered, func(i int) string { return fmt.Sprintf("%04d", i) }, q.Marker, q.MaxItems)
	if err != nil {
		return nil, err
	}
	r := &iamapi.SimulatePolicyResponse{EvaluationResults: []iamapi.EvaluationResult{}, IsTruncated: truncated, Marker: next}
	for _, i := range part {
		if err := c.ctx.Err(); err != nil { // Evaluating a crafted policy can be slow.
			return nil, err
		}
		r.EvaluationResults = append(r.EvaluationResults, s.action(names[i]))
	}
	return r, nil
}

// action evaluates one action on every resource. The overall result is the most restrictive
// decision.
func (s *simulation) action(name string) iamapi.EvaluationResult {
	var each []iamapi.ResourceSpecificResult
	for _, arn := range s.resources {
		each = append(each, s.decide(name, arn))
	}
	least := each[0]
	for _, r := range each[1:] {
		if weight[r.EvalResourceDecision] > weight[least.EvalResourceDecision] {
			least = r
		}
	}
	all := iamapi.EvaluationResult{
		EvalActionName: name, EvalResourceName: &s.resources[0], EvalDecision: least.EvalResourceDecision, MatchedStatements: least.MatchedStatements,
		MissingContextValues: least.MissingContextValues, PermissionsBoundaryDecisionDetail: least.PermissionsBoundaryDecisionDetail,
	}
	if len(s.resources) > 1 {
		all.EvalResourceName = new("*")
	}
	if s.resources[0] != "*" {
		all.ResourceSpecificResults, all.EvalDecisionDetails = each, map[string]string{}
	}
	return all
}

var weight = map[string]int{policy.Allowed.String(): 0, policy.ImplicitDeny.String(): 1, policy.ExplicitDeny.String(): 2}

func (s *simulation) decide(action, arn string) iamapi.ResourceSpecificResult {
	r := policy.Request{Principal: &s.caller, Action: action, Resource: arn, Owner: s.owner, Policy: s.resource, Keys: s.keys}
	if f := strings.SplitN(arn, ":", 6); len(f) == 6 && f[4] != "" && f[4] != "aws" {
		r.Owner = f[4]
	}
	if r.Policy == nil && strings.HasPrefix(action, "sts:AssumeRole") {
		r.Policy = openRole(r.Owner) // Test only the caller's policies.
	}
	d := policy.Evaluate(&r)
	if s.disabled || s.closed[arn] {
		d.Outcome = policy.ExplicitDeny
	}
	result := iamapi.ResourceSpecificResult{
		EvalResourceName: arn, EvalResourceDecision: d.Outcome.String(), MatchedStatements: []iamapi.Statement{}, MissingContextValues: append([]string{}, policy.MissingKeys(&r)...),
	}
	for _, m := range policy.Matches(&r) {
		if name := s.names[m.Policy]; name != "" && m.Deny == (d.Outcome == policy.ExplicitDeny) && d.Outcome != policy.ImplicitDeny && (m.Deny || m.Source != policy.BoundaryPolicy) {
			result.MatchedStatements = append(result.MatchedStatements, formatMatch(m, name))
		}
	}
	if s.caller.Boundary != nil {
		alone := s.caller
		alone.Identity, alone.Boundary = []*policy.Policy{s.caller.Boundary}, nil
		r.Principal, r.Policy = &alone, nil
		if strings.HasPrefix(action, "sts:AssumeRole") {
			r.Policy = openRole(r.Owner)
		}
		result.PermissionsBoundaryDecisionDetail = &iamapi.PermissionsBoundaryDecisionDetail{AllowedByPermissionsBoundary: policy.Evaluate(&r).Outcome == policy.Allowed}
	}
	return result
}

// openRole returns a trust policy that trusts a whole account.
func openRole(account string) *policy.Policy {
	p, _ := policy.Parse(policy.Trust, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"`+account+`"},"Action":"sts:*"}]}`)
	return p // nil for an invalid account, so the role cannot be assumed
}

func formatMatch(m policy.Match, name string) iamapi.Statement {
	start, end := m.Policy.Position(m.Statement)
	at := func(p policy.Position) *iamapi.Position { return &iamapi.Position{Line: &p.Line, Column: &p.Column} }
	kind := "IAM Policy"
	if m.Source == policy.ResourceBased {
		kind = "Resource Policy"
	}
	return iamapi.Statement{SourcePolicyId: &name, SourcePolicyType: &kind, StartPosition: at(start), EndPosition: at(end)}
}

func getContextKeysForCustomPolicy(c *call, q *iamapi.GetContextKeysForCustomPolicyRequest) (*iamapi.GetContextKeysForPolicyResponse, error) {
	if err := c.allow("*", nil); err != nil {
		return nil, err
	}
	return contextKeys(c, &simulation{names: map[*policy.Policy]string{}}, q.PolicyInputList)
}

func getContextKeysForPrincipalPolicy(c *call, q *iamapi.GetContextKeysForPrincipalPolicyRequest) (*iamapi.GetContextKeysForPolicyResponse, error) {
	s, err := c.simulated(q.PolicySourceArn)
	if err != nil {
		return nil, err
	}
	return contextKeys(c, s, q.PolicyInputList)
}

// contextKeys returns the condition keys that the policies use.
func contextKeys(c *call, s *simulation, more []string) (*iamapi.GetContextKeysForPolicyResponse, error) {
	if _, err := s.inputs(c, "PolicyInputList", more); err != nil {
		return nil, err
	}
	all := []string{}
	for x := range s.names {
		all = append(all, x.ContextKeys()...)
	}
	slices.Sort(all)
	return &iamapi.GetContextKeysForPolicyResponse{ContextKeyNames: slices.Compact(all)}, nil
}
