package api

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
)

// detail is one entry in the result of getAccountAuthorizationDetails.
type detail struct {
	key string // sort key
	add func(*iamapi.GetAccountAuthorizationDetailsResponse) error
}

// getAccountAuthorizationDetails returns a page of all users, groups, roles and policies with their
// details. Built-in policies are included only if they are in use.
// https://docs.aws.amazon.com/IAM/latest/APIReference/API_GetAccountAuthorizationDetails.html
func getAccountAuthorizationDetails(c *call, q *iamapi.GetAccountAuthorizationDetailsRequest) (*iamapi.GetAccountAuthorizationDetailsResponse, error) {
	if err := c.allowAccount(); err != nil {
		return nil, err
	}
	var all []detail
	for _, of := range []struct {
		filter string
		list   func(window) ([]detail, error)
	}{{"User", c.userDetails}, {"Group", c.groupDetails}, {"Role", c.roleDetails}, {"LocalManagedPolicy", c.policyDetails}, {"AWSManagedPolicy", c.providedDetails}} {
		if len(q.Filter) > 0 && !slices.Contains(q.Filter, of.filter) {
			continue
		}
		list, err := of.list(newWindow(of.filter+" ", q.Marker, q.MaxItems))
		if err != nil {
			return nil, err
		}
		for _, d := range list {
			all = append(all, detail{of.filter + " " + d.key, d.add})
		}
	}
	slices.SortFunc(all, func(a, b detail) int { return strings.Compare(a.key, b.key) })
	part, truncated, next, err := pageBy(all, func(d detail) string { return d.key }, q.Marker, q.MaxItems)
	if err != nil {
		return nil, err
	}
	r := &iamapi.GetAccountAuthorizationDetailsResponse{UserDetailList: []iamapi.UserDetail{}, GroupDetailList: []iamapi.GroupDetail{},
		RoleDetailList: []iamapi.RoleDetail{}, Policies: []iamapi.ManagedPolicyDetail{}, IsTruncated: truncated, Marker: next}
	for _, d := range part {
		if err := d.add(r); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// detailedGrants returns an entity's inline and attached policies in the format of the details
// response.
func (c *call) detailedGrants(g *iam.Grants) (inline []iamapi.PolicyDetail, attached []iamapi.AttachedPolicy, err error) {
	inline, attached = []iamapi.PolicyDetail{}, []iamapi.AttachedPolicy{}
	for i := range g.Inline {
		inline = append(inline, iamapi.PolicyDetail{PolicyName: &g.Inline[i].Name, PolicyDocument: &g.Inline[i].Text})
	}
	has, err := c.attached(g)
	for _, p := range has {
		attached = append(attached, iamapi.AttachedPolicy{PolicyName: &p.Name, PolicyArn: &p.arn})
	}
	return inline, attached, err
}

func (c *call) userDetails(w window) (list []detail, err error) {
	all, err := readWindow(c, &c.store().Users.Book, w, nil)
	for _, u := range all {
		list = append(list, detail{strings.ToLower(u.Name), func(r *iamapi.GetAccountAuthorizationDetailsResponse) error {
			arn := iam.ARN(c.account(), "user", &u.Entity)
			d := iamapi.UserDetail{Path: &u.Path, UserName: &u.Name, UserId: &u.ID, Arn: &arn, CreateDate: &u.Created, GroupList: []string{},
				Disabled:            unlessZero(u.Disabled),
				PermissionsBoundary: c.boundary(u.Boundary), Tags: tagsOf(u.Tags)}
			in, err := c.groupsOf(u)
			if err != nil {
				return err
			}
			for _, g := range in {
				d.GroupList = append(d.GroupList, g.Name)
			}
			d.UserPolicyList, d.AttachedManagedPolicies, err = c.detailedGrants(&u.Grants)
			r.UserDetailList = append(r.UserDetailList, d)
			return err
		}})
	}
	return list, err
}

func (c *call) groupDetails(w window) (list []detail, err error) {
	all, err := readWindow(c, &c.store().Groups.Book, w, nil)
	for _, g := range all {
		list = append(list, detail{strings.ToLower(g.Name), func(r *iamapi.GetAccountAuthorizationDetailsResponse) (err error) {
			arn := iam.ARN(c.account(), "group", &g.Entity)
			d := iamapi.GroupDetail{Path: &g.Path, GroupName: &g.Name, GroupId: &g.ID, Arn: &arn, CreateDate: &g.Created, Disabled: unlessZero(g.Disabled)}
			d.GroupPolicyList, d.AttachedManagedPolicies, err = c.detailedGrants(&g.Grants)
			r.GroupDetailList = append(r.GroupDetailList, d)
			return err
		}})
	}
	return list, err
}

func (c *call) roleDetails(w window) (list []detail, err error) {
	all, err := readWindow(c, &c.store().Roles.Book, w, nil)
	for _, x := range all {
		list = append(list, detail{strings.ToLower(x.Name), func(r *iamapi.GetAccountAuthorizationDetailsResponse) (err error) {
			arn, trust := iam.ARN(c.account(), "role", &x.Entity), x.TrustText(c.store().NameNow)
			d := iamapi.RoleDetail{Path: &x.Path, RoleName: &x.Name, RoleId: &x.ID, Arn: &arn, CreateDate: &x.Created, AssumeRolePolicyDocument: &trust,
				InstanceProfileList: []iamapi.InstanceProfile{}, PermissionsBoundary: c.boundary(x.Boundary), Tags: tagsOf(x.Tags)}
			d.RolePolicyList, d.AttachedManagedPolicies, err = c.detailedGrants(&x.Grants)
			r.RoleDetailList = append(r.RoleDetailList, d)
			return err
		}})
	}
	return list, err
}

func (c *call) policyDetails(w window) ([]detail, error) {
	all, err := readWindow(c, &c.store().Policies, w, nil)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	var list []owned
	for _, m := range all {
		list = append(list, c.ownedBy(m))
	}
	return c.managedDetails(list, true)
}

func (c *call) providedDetails(w window) ([]detail, error) {
	if w.limit == 0 {
		return nil, nil
	}
	var list []owned
	for _, p := range iam.ProvidedPolicies() {
		list = append(list, owned{p.Managed(), p.ARN, p.ARN})
	}
	return c.managedDetails(list, false)
}

func (c *call) managedDetails(all []owned, unused bool) (list []detail, err error) {
	attached, bounding, err := c.store().Usage(c.account())
	for _, p := range all {
		if !unused && attached[p.ref]+bounding[p.ref] == 0 {
			continue
		}
		list = append(list, detail{p.key(), func(r *iamapi.GetAccountAuthorizationDetailsResponse) error {
			shown := detailedPolicy(p, attached[p.ref], bounding[p.ref])
			d := iamapi.ManagedPolicyDetail{PolicyName: shown.PolicyName, PolicyId: shown.PolicyId, Arn: shown.Arn, Path: shown.Path, DefaultVersionId: shown.DefaultVersionId,
				AttachmentCount: shown.AttachmentCount, PermissionsBoundaryUsageCount: shown.PermissionsBoundaryUsageCount, IsAttachable: true,
				Description: shown.Description, CreateDate: shown.CreateDate, UpdateDate: shown.UpdateDate}
			for i := range p.Versions {
				v := formatVersion(p, &p.Versions[i])
				v.Document = &p.Versions[i].Text
				d.PolicyVersionList = append(d.PolicyVersionList, *v)
			}
			r.Policies = append(r.Policies, d)
			return nil
		}})
	}
	return list, err
}
