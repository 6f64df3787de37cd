package api

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// Managed policies, both customer managed and built-in.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/access_policies_managed-versioning.html

// owned is a managed policy with its ARN and the reference that documents use for it. See
// iam.Grants.
type owned struct {
	*iam.Managed
	arn, ref string
}

func (c *call) ownedBy(m *iam.Managed) owned {
	return owned{m, iam.ARN(c.account(), "policy", &m.Entity), m.ID}
}

// key returns the sort key. It includes the ID because an account's policy may have the same name
// as a built-in policy.
func (p owned) key() string { return strings.ToLower(p.Name) + " " + p.ID }

// refer resolves a policy reference. It returns an error of kind NotFound if the policy has been
// deleted.
func (c *call) refer(ref string) (owned, error) {
	if strings.HasPrefix(ref, iam.ProvidedPrefix) {
		return c.lookUp(ref)
	}
	m, err := c.store().Policies.ByID(c.account(), ref)
	if err != nil {
		return owned{}, err
	}
	return c.ownedBy(m), nil
}

// lookUp returns the managed policy with the given ARN.
func (c *call) lookUp(arn string) (owned, error) {
	for _, p := range iam.ProvidedPolicies() {
		if p.ARN == arn {
			return owned{p.Managed(), arn, arn}, nil
		}
	}
	account, kind, path, name, ok := iam.ParseARN(arn)
	if !ok || kind != "policy" {
		return owned{}, awsquery.ValidationError.Errorf("Invalid ARN:  Could not be parsed!")
	}
	if account == c.account() {
		m, err := c.store().Policies.Get(account, name)
		if err == nil && m.Path == path && m.Name == name {
			return c.ownedBy(m), nil
		} else if err != nil && !errs.Is(err, errs.NotFound) {
			return owned{}, err
		}
	}
	return owned{}, notFound(arn)
}

func notFound(arn string) error { return iamapi.NoSuchEntity.Errorf("Policy %s was not found.", arn) }

// allowPolicy authorizes the operation on a policy. m is nil if the policy does not exist.
func (c *call) allowPolicy(arn string, m *iam.Managed, more keys) error {
	all := keys{}
	if m != nil {
		all = resourceTags(m.Tags)
	}
	maps.Copy(all, more)
	return named(c, c.allow(arn, all), "policy", arn)
}

// managed returns the policy with the given ARN and authorizes the operation on it.
func (c *call) managed(arn string) (owned, error) {
	p, err := c.lookUp(arn)
	if asked := c.allowPolicy(arn, p.Managed, nil); asked != nil {
		return p, asked
	}
	return p, err
}

// changeManaged applies f to a policy of the account. more contains additional condition keys.
func (c *call) changeManaged(arn string, more keys, f func(*iam.Managed) error) (*iam.Managed, error) {
	p, err := c.lookUp(arn)
	if err != nil || p.ref == arn {
		if asked := c.allowPolicy(arn, nil, more); asked != nil || err != nil {
			return nil, cmp.Or(asked, err)
		}
		return nil, awsquery.AccessDenied.Errorf("Policy %s is built in and cannot be changed.", arn)
	}
	m, err := c.store().Policies.Change(c.ctx, c.account(), p.Name, func(m *iam.Managed) error {
		if m.ID != p.ID {
			return notFound(arn)
		}
		if err := c.allowPolicy(arn, m, more); err != nil {
			return err
		}
		return f(m)
	})
	if errs.Is(err, errs.NotFound) {
		err = notFound(arn)
	}
	return m, err
}

func versionID(number int) string { return "v" + strconv.Itoa(number) }

// version returns a version by its id, such as v2.
func version(p owned, id string) (*iam.Version, error) {
	for i := range p.Versions {
		if versionID(p.Versions[i].Number) == id {
			return &p.Versions[i], nil
		}
	}
	return nil, iamapi.NoSuchEntity.Errorf("Policy %s version %s does not exist or is not attachable.", p.arn, id)
}

// formatPolicy formats a policy for list responses. detailedPolicy adds the fields that GetPolicy
// returns.
func formatPolicy(p owned, attached, bounding int) iamapi.Policy {
	created, updated, id := p.Created, p.Updated(), versionID(p.Default)
	return iamapi.Policy{PolicyName: &p.Name, PolicyId: &p.ID, Arn: &p.arn, Path: &p.Path, DefaultVersionId: &id, AttachmentCount: &attached,
		PermissionsBoundaryUsageCount: &bounding, IsAttachable: true, CreateDate: &created, UpdateDate: &updated}
}

func detailedPolicy(p owned, attached, bounding int) *iamapi.Policy {
	shown := formatPolicy(p, attached, bounding)
	shown.Tags = tagsOf(p.Tags)
	if p.Description != "" {
		shown.Description = &p.Description
	}
	return &shown
}

// formatVersion formats a policy version without its document.
func formatVersion(p owned, v *iam.Version) *iamapi.PolicyVersion {
	id, created := versionID(v.Number), v.Created
	return &iamapi.PolicyVersion{VersionId: &id, IsDefaultVersion: v.Number == p.Default, CreateDate: &created}
}

// addVersion validates a policy document and adds it to m as a new version.
func (c *call) addVersion(m *iam.Managed, text string, setDefault bool) (*iam.Version, error) {
	text = c.accountsByID(c.account(), text)
	kind := policy.Managed
	if c.h.longPolicies {
		kind = policy.Long
	}
	if _, err := c.parsePolicy(kind, text); err != nil {
		return nil, err
	}
	v, err := m.AddVersionOfKind(kind, text, setDefault, c.h.Now())
	if err == nil {
		v.Source = c.policySource
	}
	return v, err
}

func createPolicy(c *call, q *iamapi.CreatePolicyRequest) (*iamapi.CreatePolicyResponse, error) {
	m := &iam.Managed{Entity: iam.Entity{Name: q.PolicyName, Path: "/"}}
	if q.Path != nil {
		m.Path = *q.Path
	}
	if q.Description != nil {
		m.Description = *q.Description
	}
	if err := c.allowCreate(iam.ARN(c.account(), "policy", &m.Entity), "iam:TagPolicy", q.Tags, nil); err != nil {
		return nil, err
	}
	if err := checkQuota(c.store().Policies.Count(c.account()), maxPolicies, "PoliciesPerAccount"); err != nil {
		return nil, err
	}
	var err error
	if m.Tags, err = newTags(nil, q.Tags); err != nil {
		return nil, err
	}
	if _, err = c.addVersion(m, q.PolicyDocument, true); err != nil {
		return nil, err
	}
	made, err := c.store().Policies.Create(c.ctx, c.account(), m)
	if errs.Is(err, errs.Exists) {
		return nil, iamapi.EntityAlreadyExists.Errorf("A policy called %s already exists. Duplicate names are not allowed.", q.PolicyName)
	} else if err != nil {
		return nil, err
	}
	return &iamapi.CreatePolicyResponse{Policy: detailedPolicy(c.ownedBy(made), 0, 0)}, nil
}

func getPolicy(c *call, q *iamapi.GetPolicyRequest) (*iamapi.GetPolicyResponse, error) {
	p, err := c.managed(q.PolicyArn)
	if err != nil {
		return nil, err
	}
	attached, bounding, err := c.store().Usage(c.account())
	if err != nil {
		return nil, err
	}
	return &iamapi.GetPolicyResponse{Policy: detailedPolicy(p, attached[p.ref], bounding[p.ref])}, nil
}

func listPolicies(c *call, q *iamapi.ListPoliciesRequest) (*iamapi.ListPoliciesResponse, error) {
	if err := c.allow("arn:aws:iam::"+c.account()+":policy/", nil); err != nil {
		return nil, err
	}
	attached, bounding, err := c.store().Usage(c.account())
	if err != nil {
		return nil, err
	}
	scope := "All"
	if q.Scope != nil {
		scope = *q.Scope
	}
	keep := func(path, ref string) bool {
		as := attached[ref]
		if q.PolicyUsageFilter != nil && *q.PolicyUsageFilter == "PermissionsBoundary" {
			as = bounding[ref]
		} else if q.PolicyUsageFilter == nil {
			as += bounding[ref]
		}
		return hasPath(path, q.PathPrefix) && (as > 0 || !q.OnlyAttached && q.PolicyUsageFilter == nil)
	}
	var all []owned
	if scope != "AWS" {
		w := newWindow("", q.Marker, q.MaxItems)
		own, err := readWindow(c, &c.store().Policies, w, func(m *iam.Managed) bool { return keep(m.Path, m.ID) })
		if err != nil {
			return nil, err
		}
		for _, m := range own {
			all = append(all, c.ownedBy(m))
		}
	}
	if scope != "Local" {
		for _, p := range iam.ProvidedPolicies() {
			if m := p.Managed(); keep(m.Path, p.ARN) {
				all = append(all, owned{m, p.ARN, p.ARN})
			}
		}
	}
	slices.SortFunc(all, func(a, b owned) int { return strings.Compare(a.key(), b.key()) })
	part, truncated, next, err := pageBy(all, owned.key, q.Marker, q.MaxItems)
	if err != nil {
		return nil, err
	}
	r := &iamapi.ListPoliciesResponse{Policies: []iamapi.Policy{}, IsTruncated: truncated, Marker: next}
	for _, p := range part {
		r.Policies = append(r.Policies, formatPolicy(p, attached[p.ref], bounding[p.ref]))
	}
	return r, nil
}

func deletePolicy(c *call, q *iamapi.DeletePolicyRequest) error {
	p, err := c.lookUp(q.PolicyArn)
	if err != nil || p.ref == p.arn {
		// The policy is missing or built in, and changeManaged returns the right error for each
		// case.
		_, err := c.changeManaged(q.PolicyArn, nil, nil)
		return err
	}
	err = c.store().DeletePolicy(c.ctx, c.account(), p.Name, func(m *iam.Managed) error {
		if err := c.allowPolicy(p.arn, m, nil); err != nil {
			return err
		}
		if len(m.Versions) > 1 {
			return iamapi.DeleteConflict.Errorf("This policy has more than one version. Before you delete a policy, you must delete the policy's versions. " +
				"The default version is deleted with the policy.")
		}
		return nil
	})
	switch errs.KindOf(err) {
	case errs.NotFound:
		return notFound(p.arn)
	case errs.Precondition:
		return iamapi.DeleteConflict.Errorf("%s", errs.Public(err))
	}
	return err
}

func createPolicyVersion(c *call, q *iamapi.CreatePolicyVersionRequest) (*iamapi.CreatePolicyVersionResponse, error) {
	number := 0
	m, err := c.changeManaged(q.PolicyArn, nil, func(m *iam.Managed) error {
		v, err := c.addVersion(m, q.PolicyDocument, q.SetAsDefault)
		if err == nil {
			number = v.Number
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &iamapi.CreatePolicyVersionResponse{PolicyVersion: formatVersion(c.ownedBy(m), m.Version(number))}, nil
}

func getPolicyVersion(c *call, q *iamapi.GetPolicyVersionRequest) (*iamapi.GetPolicyVersionResponse, error) {
	p, err := c.managed(q.PolicyArn)
	if err != nil {
		return nil, err
	}
	v, err := version(p, q.VersionId)
	if err != nil {
		return nil, err
	}
	shown := formatVersion(p, v)
	shown.Document = &v.Text
	return &iamapi.GetPolicyVersionResponse{PolicyVersion: shown}, nil
}

func listPolicyVersions(c *call, q *iamapi.ListPolicyVersionsRequest) (*iamapi.ListPolicyVersionsResponse, error) {
	p, err := c.managed(q.PolicyArn)
	if err != nil {
		return nil, err
	}
	latest := slices.Clone(p.Versions) // newest first
	slices.Reverse(latest)
	part, truncated, next, err := pageBy(latest, func(v iam.Version) string { return fmt.Sprintf("%020d", p.Last-v.Number) }, q.Marker, q.MaxItems)
	if err != nil {
		return nil, err
	}
	r := &iamapi.ListPolicyVersionsResponse{Versions: []iamapi.PolicyVersion{}, IsTruncated: truncated, Marker: next}
	for i := range part {
		r.Versions = append(r.Versions, *formatVersion(p, &part[i]))
	}
	return r, nil
}

func setDefaultPolicyVersion(c *call, q *iamapi.SetDefaultPolicyVersionRequest) error {
	_, err := c.changeManaged(q.PolicyArn, nil, func(m *iam.Managed) error {
		v, err := version(c.ownedBy(m), q.VersionId)
		if err == nil {
			m.Default = v.Number
		}
		return err
	})
	return err
}

func deletePolicyVersion(c *call, q *iamapi.DeletePolicyVersionRequest) error {
	_, err := c.changeManaged(q.PolicyArn, nil, func(m *iam.Managed) error {
		v, err := version(c.ownedBy(m), q.VersionId)
		if err != nil {
			return err
		}
		if v.Number == m.Default {
			return iamapi.DeleteConflict.Errorf("Cannot delete the default version of a policy.")
		}
		m.DropVersion(v.Number)
		return nil
	})
	return err
}

func tagPolicy(c *call, q *iamapi.TagPolicyRequest) error {
	_, err := c.changeManaged(q.PolicyArn, requestTags(q.Tags), func(m *iam.Managed) (err error) {
		m.Tags, err = newTags(m.Tags, q.Tags)
		return err
	})
	return err
}

func untagPolicy(c *call, q *iamapi.UntagPolicyRequest) error {
	_, err := c.changeManaged(q.PolicyArn, keys{"aws:TagKeys": q.TagKeys}, func(m *iam.Managed) error {
		m.Tags = withoutTags(m.Tags, q.TagKeys)
		return nil
	})
	return err
}

func listPolicyTags(c *call, q *iamapi.ListPolicyTagsRequest) (*iamapi.ListPolicyTagsResponse, error) {
	p, err := c.managed(q.PolicyArn)
	if err != nil {
		return nil, err
	}
	part, truncated, next, err := tagPage(p.Tags, q.Marker, q.MaxItems)
	return &iamapi.ListPolicyTagsResponse{Tags: part, IsTruncated: truncated, Marker: next}, err
}
