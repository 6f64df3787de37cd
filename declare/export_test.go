package declare

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/bucket"
)

// copyThroughExport applies file to a new store, and returns a second store that is created from
// the export of the first. The export must not change the first store.
func copyThroughExport(t *testing.T, file string) *world {
	t.Helper()
	source, target := newWorld(t), newWorld(t)
	source.apply(file, Options{})
	exported := source.export()
	if strings.Contains(exported, iamtest.Operator) {
		t.Errorf("the export contains an account ID:\n%s", exported)
	}
	if r := source.apply(exported, Options{}); len(r.Changes) > 0 {
		t.Errorf("the export changed its own store:\n%s", lines(r))
	}
	target.apply(exported, Options{})
	return target
}

func TestExportKeepsABoundaryNamedNone(t *testing.T) {
	w := copyThroughExport(t, `
policies:
  none: {path: /limits/, document: {Version: 2012-10-17, Statement: {Effect: Deny, Action: '*', Resource: '*'}}}
users:
  ann: {boundary: 'arn:aws:iam::{account}:policy/limits/none', policies: [AdministratorAccess]}
accounts:
  'team {a}':
    policies: {none: {document: {Version: 2012-10-17, Statement: {Effect: Deny, Action: '*', Resource: '*'}}}}
    users: {bob: {boundary: 'arn:aws:iam::{account}:policy/none'}}
`)
	boundary, err := w.People.Policies.Get(iamtest.Operator, "none")
	if err != nil {
		t.Fatal(err)
	}
	if u, err := w.People.Users.Get(iamtest.Operator, "ann"); err != nil || u.Boundary != boundary.ID {
		t.Errorf("user ann = %+v, %v; want the boundary %s", u, err, boundary.ID)
	}
}

func TestExportKeepsRepeatedValues(t *testing.T) {
	thumbprint := strings.Repeat("ab", 20)
	thumbprints := "thumbprints: [" + thumbprint + ", " + thumbprint + "]"
	file := copyThroughExport(t, `
buckets: {site: {cors: [{origins: ['*'], methods: [GET, GET]}]}}
oidc-providers: {'https://id.example.net': {`+thumbprints+`}}
`).export()
	for _, want := range []string{"methods: [GET, GET]", thumbprints} {
		if !strings.Contains(file, want) {
			t.Errorf("the export does not contain %q:\n%s", want, file)
		}
	}
}

func TestExportKeepsValuesThatLookLikePlaceholders(t *testing.T) {
	w := copyThroughExport(t, `
alias: '{literal none}'
policies:
  p:
    document:
      Version: 2012-10-17
      Statement:
        Effect: Deny
        Action: '*'
        Resource: '*'
        Condition:
          StringEquals:
            s3:prefix: ['{literal account}', '{literal literal canonical}', 'arn:aws:iam::{literal account x}:root', '{literal}', '{account}']
accounts: {'{account}': {}}
buckets:
  site:
    ownership: ObjectWriter
    acl: [{account: '{literal account}', permission: READ}]
    website: {IndexDocument: {Suffix: '{literal account}'}}
`)
	if alias := w.People.Operator().Alias; alias != "none" {
		t.Errorf("the alias is %q, want none", alias)
	}
	p, err := w.People.Policies.Get(iamtest.Operator, "p")
	w.must(err)
	want := `["{account}","{literal canonical}","arn:aws:iam::{account x}:root","{literal}","` + iamtest.Operator + `"]`
	if !strings.Contains(p.Text(), want) {
		t.Errorf("the policy is %s, want the values %s", p.Text(), want)
	}
	site := w.Buckets()[0]
	if website := site.Config.Document(bucket.WebsiteDocument); !strings.Contains(string(website), "{account}") {
		t.Errorf("the website is %s, want the index document {account}", website)
	}
	if grants := site.Config.ACL(site.Owner).Grants; len(grants) != 1 || grants[0].Account == site.Owner {
		t.Errorf("the grants are %+v, want one for the other account", grants)
	}
}

func TestMinIOPoliciesHaveNoPlaceholders(t *testing.T) {
	w := newWorld(t)
	statement := stmt("Deny", "Action", "s3:ListBucket", "Resource", s3ARN+"bkt", "Condition", `{"StringEquals":{"s3:prefix":["{account}"]}}`)
	w.importFrom(newFakeMinIO(t, map[string]string{
		"policies.json":      `{"p":` + policyText(statement) + `}`,
		"users.json":         `{"ann":{"secretKey":"secret-of-ann","status":"enabled"}}`,
		"user_mappings.json": `{"ann":{"policy":"p"}}`,
	}), false)
	p, err := w.People.Policies.Get(iamtest.Operator, "p")
	w.must(err)
	if !strings.Contains(p.Text(), `"{account}"`) {
		t.Errorf("the policy is %s, want the prefix {account}", p.Text())
	}
}
