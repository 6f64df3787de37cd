package iam

import (
	"crypto/sha256"
	"encoding/base32"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/policy"
)

// Provided is a built-in managed policy. It is available in every account, under the same ARN as on
// AWS.
type Provided struct {
	ARN, Name, Description, Text string

	compiled *policy.Policy
}

// ProvidedPrefix is the ARN prefix of built-in policies.
const ProvidedPrefix = "arn:aws:iam::aws:policy/"

// allowAll returns a policy document that allows the given actions on all resources.
func allowAll(actions string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":` + actions + `,"Resource":"*"}]}`
}

// ProvidedPolicies returns the built-in policies, sorted by name. Each allows the part of its AWS
// counterpart that applies to an object store.
var ProvidedPolicies = sync.OnceValue(func() []*Provided {
	list := []*Provided{
		{Name: "AdministratorAccess", Description: "Provides full access to the account.", Text: allowAll(`"*"`)},
		{Name: "AmazonS3FullAccess", Description: "Provides full access to all buckets in the account.", Text: allowAll(`["s3:*","s3-object-lambda:*"]`)},
		{
			Name:        "AmazonS3ReadOnlyAccess",
			Description: "Provides read-only access to all buckets in the account.",
			Text:        allowAll(`["s3:Get*","s3:List*","s3:Describe*","s3-object-lambda:Get*","s3-object-lambda:List*"]`),
		},
		{Name: "IAMFullAccess", Description: "Provides full access to the account's users, groups, roles and policies.", Text: allowAll(`"iam:*"`)},
		{
			Name:        "IAMReadOnlyAccess",
			Description: "Provides read-only access to the account's users, groups, roles and policies.",
			Text:        allowAll(`["iam:GenerateCredentialReport","iam:GenerateServiceLastAccessedDetails","iam:Get*","iam:List*","iam:SimulateCustomPolicy","iam:SimulatePrincipalPolicy"]`),
		},
		{
			Name:        "IAMUserChangePassword",
			Description: "Allows users to change their own password.",
			Text: `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["iam:ChangePassword"],` +
				`"Resource":["arn:aws:iam::*:user/${aws:username}"]},{"Effect":"Allow",` +
				`"Action":["iam:GetAccountPasswordPolicy"],"Resource":"*"}]}`,
		},
		{Name: "PowerUserAccess", Description: "Provides full access, except for managing users, groups, roles and policies.",
			Text: `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","NotAction":["iam:*","organizations:*","account:*"],"Resource":"*"}]}`},
		{Name: "ReadOnlyAccess", Description: "Provides read-only access to the account.", Text: allowAll(`["s3:Get*","s3:List*","iam:Get*","iam:List*","iam:Simulate*"]`)},
	}
	for _, p := range list {
		p.ARN = ProvidedPrefix + p.Name
		c, err := policy.Parse(policy.Managed, p.Text)
		if err != nil {
			panic(err) // The texts are constants, and a test parses them.
		}
		p.compiled = c
	}
	return list
})

// firstProvided is the time at which AWS created the first of these policies.
var firstProvided = time.Date(2015, 2, 6, 18, 39, 46, 0, time.UTC)

// Managed returns the policy as a managed policy with one version.
func (p *Provided) Managed() *Managed {
	sum := sha256.Sum256([]byte(p.ARN))
	id := policyPrefix + base32.StdEncoding.EncodeToString(sum[:])[:17]
	return &Managed{
		Entity:      Entity{ID: id, Name: p.Name, Path: "/", Created: firstProvided},
		Description: p.Description,
		Versions:    []Version{{Number: 1, Text: p.Text, Created: firstProvided}},
		Default:     1, Last: 1,
		compiled: p.compiled,
	}
}

// provided returns the built-in policy with the given ARN, or nil.
func provided(arn string) *Provided {
	name, ok := strings.CutPrefix(arn, ProvidedPrefix)
	if !ok {
		return nil
	}
	for _, p := range ProvidedPolicies() {
		if p.Name == name {
			return p
		}
	}
	return nil
}
