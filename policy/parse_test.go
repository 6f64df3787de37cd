package policy

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

// statementOf returns a policy with a single statement that consists of the given JSON members.
func statementOf(members string) string {
	return `{"Version":"2012-10-17","Statement":[{` + members + `}]}`
}

// refusals lists invalid policies with the location that the error must name.
var refusals = []struct {
	source string
	cases  []refusal
}{
	{"recorded on AWS: PutBucketPolicy, CreateRole", []refusal{
		{Bucket, ``, "Policies must be valid JSON and the first byte must be '{'"},
		{Bucket, `invalid json`, "Policies must be valid JSON and the first byte must be '{'"},
		{Bucket, ` {}`, "Policies must be valid JSON and the first byte must be '{'"},
		{Bucket, `{}`, "Missing required field Statement"},
		{Trust, `{"`, "This policy contains invalid Json"},
		{Managed, ``, "This policy contains invalid Json"},
	}},
	{"where a text stops to be JSON", []refusal{
		{Bucket, "{\n\"Version\": \"2012-10-17\",\n}", "Policies must be valid JSON and the first byte must be '{': line 3: "},
		{Managed, "{\n\"Version\"", "This policy contains invalid Json: line 2: unexpected end"},
	}},
	{pageGrammar, []refusal{
		{Managed, `[]`, "must be an object"},
		{Managed, `"*"`, "must be an object"},
		{Managed, `{"Version":"2012-10-17"}`, "Missing required field Statement"},
		{Managed, `{"Version":"2012-10-17","Statement":[]}`, "Missing required field Statement"},
		{Managed, `{"Version":"2012-10-17","Statement":"*"}`, "Statement: must be an object or"},
		{Managed, `{"Version":"2012-10-17","Statement":[[]]}`, "Statement[0]: must be an object"},
		{Managed, `{"version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`, `unknown element "version"`},
		{Managed, `{"Version":"2012-10-17","Statements":{"Effect":"Allow","Action":"*","Resource":"*"}}`, `unknown element "Statements"`},
		{Managed, `{"Version":"2012-10-17","Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`, `"Version" appears twice`},
		{Managed, `{"Id":7,"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`, "Id: must be a string"},
		{Managed, statementOf(`"Effect":"Allow","Effect":"Allow","Action":"*","Resource":"*"`), `Statement[0]: "Effect" appears twice`},
		{Managed, statementOf(`"effect":"Allow","Action":"*","Resource":"*"`), `Statement[0]: unknown element "effect"`},
		{Managed, statementOf(`"Effect":"Allow","Action":"*","Resource":"*","Note":"x"`), `Statement[0]: unknown element "Note"`},
		{Managed, statementOf(`"Effect":"Allow","Action":"*","Resource":"*","Condition":[]`), "Statement[0].Condition: must be an object"},
		{Managed, statementOf(`"Effect":"Allow","Action":"*","Resource":"*","Condition":{"Bool":"true"}`), "Statement[0].Condition.Bool: must be an object"},
		{Managed, statementOf(`"Effect":"Allow","Action":["*",["*"]],"Resource":"*"`), "Statement[0].Action[1]: must be a string"},
		{Managed, statementOf(`"Effect":"Allow","Action":7,"Resource":"*"`), "Statement[0].Action: must be a string"},
		{Managed, statementOf(`"Effect":"Allow","Action":"*","Resource":null`), "Statement[0].Resource: must be a string"},
		{Managed, `{"Version":"2012-10-17","Statement":[[[[[[[[[[]]]]]]]]]]}`, "nested too deeply"},
	}},
	{"https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_version.html", []refusal{
		{Managed, `{"Version":"2010-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`, "Version: must be"},
		{Managed, `{"Version":"2012-10-18","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`, "Version: must be"},
		{Managed, `{"Version":20121017,"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`, "Version: must be"},
	}},
	{"https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_effect.html", []refusal{
		{Managed, statementOf(`"Action":"*","Resource":"*"`), "Missing required field Effect: Statement[0]"},
		{Managed, statementOf(`"Effect":"allow","Action":"*","Resource":"*"`), "Statement[0].Effect"},
		{Managed, statementOf(`"Effect":"DENY","Action":"*","Resource":"*"`), "Statement[0].Effect"},
		{Managed, statementOf(`"Effect":["Deny"],"Action":"*","Resource":"*"`), "Statement[0].Effect"},
	}},
	{"https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_sid.html", []refusal{
		{Managed, statementOf(`"Sid":"two words","Effect":"Allow","Action":"*","Resource":"*"`), "Statement[0].Sid"},
		{Managed, statementOf(`"Sid":"a-b","Effect":"Allow","Action":"*","Resource":"*"`), "alpha-numeric"},
		{Managed, statementOf(`"Sid":1,"Effect":"Allow","Action":"*","Resource":"*"`), "Statement[0].Sid: must be a string"},
		{Managed, statementOf(`"Sid":"a","Effect":"Allow","Action":"*","Resource":"*"},{"Sid":"a","Effect":"Deny","Action":"*","Resource":"*"`), `must be unique: Statement[1]: "a"`},
	}},
	{pageAction, []refusal{
		{Managed, statementOf(`"Effect":"Allow","Resource":"*"`), "must contain actions: Statement[0]"},
		{Managed, statementOf(`"Effect":"Allow","Action":[],"Resource":"*"`), "must contain actions: Statement[0]"},
		{Managed, statementOf(`"Effect":"Allow","Action":"*","NotAction":"iam:*","Resource":"*"`), "Action and NotAction are mutually exclusive"},
		{Managed, statementOf(`"Effect":"Allow","Action":"GetObject","Resource":"*"`), "has no service prefix"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:","Resource":"*"`), "must have the form"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:Get:Object","Resource":"*"`), "must have the form"},
		{Managed, statementOf(`"Effect":"Deny","Action":["s3:GetObject","s3:DeleteObjet"],"Resource":"*"`), `Statement[0].Action[1]: unknown action "s3:DeleteObjet"`},
		{Managed, statementOf(`"Effect":"Deny","Action":"s3:*Objet","Resource":"*"`), "unknown action"},
		{Managed, statementOf(`"Effect":"Deny","Action":"s4:DeleteObject","Resource":"*"`), "unknown service prefix"},
		{Managed, statementOf(`"Effect":"Deny","Action":"s33:DeleteObject","Resource":"*"`), "unknown service prefix"},
		{Managed, statementOf(`"Effect":"Deny","Action":"im:DeleteUser","Resource":"*"`), "unknown service prefix"},
		{Managed, statementOf(`"Effect":"Deny","Action":"s*:DeleteObject","Resource":"*"`), "unknown service prefix"},
		{Managed, statementOf(`"Effect":"Deny","Action":"","Resource":"*"`), "has no service prefix"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*${x}","Resource":"*"`), "contains a policy variable"},
		{Managed, statementOf(`"Effect":"Deny","NotAction":"s3:Get*${*}","Resource":"*"`), "contains a policy variable"},
		{Managed, statementOf(`"Effect":"Deny","Action":"admin:LaunchMissiles","Resource":"*"`), "unknown action"},
	}},
	{pageResource, []refusal{
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*"`), "must contain resources: Statement[0]"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":[]`), "must contain resources"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"*","NotResource":"*"`), "mutually exclusive"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"bucket/*"`), "ARN format"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":["*","arn:aws:s3"]`), "Statement[0].Resource[1]"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::"`), "empty resource part"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"urn:aws:s3:::b"`), "nor an ARN"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws-cn:s3:::b"`), "the partition"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s?:::b"`), "has a wildcard"},
		{Managed, statementOf(`"Effect":"Allow","Action":"admin:*","Resource":"arn:aws:admin:::store"`), "the partition"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s4:::b"`), "is unknown"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:us-east-1::bucket"`), "does not match any resource type"},
		{Managed, statementOf(`"Effect":"Allow","Action":"iam:*","Resource":"arn:aws:iam::111122223333:usr/ann"`), "does not match any resource type"},
		{Managed, statementOf(`"Effect":"Allow","Action":"iam:*","Resource":"arn:aws:iam:us-east-1:111122223333:user/ann"`), "does not match any resource type"},
	}},
	{pageVariables, []refusal{
		{Managed, `{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::home/${aws:username}/*"}}`, "require Version 2012-10-17"},
		{Managed, `{"Version":"2008-10-17","Statement":{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::home/${aws:username}/*"}}`, "require Version 2012-10-17"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3::${aws:PrincipalAccount}:b"`), "before its fifth colon"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::${aws:username"`), "closing brace"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::${}"`), "is empty"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::${aws: username}"`), "contains a space"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::${aws:username, none}"`), "single quotes"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::${aws:username, 'none}"`), "single quote"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::${aws:user}"`), `unknown condition key "aws:user"`},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::${aws:TagKeys}"`), "several values"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"*","Condition":{"NumericEquals":{"s3:max-keys":"${aws:username}"}}`), "only in strings and ARNs"},
		{Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"${aws:username}"}}`), "only in strings and ARNs"},
	}},
	{pageOperators, []refusal{
		{Managed, conditionOf("StringEqual", "aws:username", `"ann"`), `unknown condition operator "StringEqual"`},
		{Managed, conditionOf("stringEquals", "aws:username", `"ann"`), "unknown condition operator"},
		{Managed, conditionOf("ForSomeValues:StringEquals", "aws:username", `"ann"`), "unknown condition operator"},
		{Managed, conditionOf("StringEqualsIfExist", "aws:username", `"ann"`), "unknown condition operator"},
		{Managed, conditionOf("StringLikeIgnoreCase", "aws:username", `"ann"`), "unknown condition operator"},
		{Managed, conditionOf("NullIfExists", "aws:username", `"true"`), "takes no prefix or suffix"},
		{Managed, conditionOf("ForAnyValue:Null", "aws:username", `"true"`), "takes no prefix or suffix"},
		{Managed, conditionOf("Null", "aws:username", `"yes"`), "neither true nor false"},
		{Managed, conditionOf("Bool", "aws:SecureTransport", `"on"`), "neither true nor false"},
		{Managed, conditionOf("Bool", "aws:SecureTransport", `0`), "neither true nor false"},
		{Managed, conditionOf("NumericEquals", "s3:max-keys", `"ten"`), `"ten" is not a number`},
		{Managed, conditionOf("NumericEquals", "s3:max-keys", `"0x10"`), "is not a number"},
		{Managed, conditionOf("NumericEquals", "s3:max-keys", `"NaN"`), "is not a number"},
		{Managed, conditionOf("NumericEquals", "s3:max-keys", `""`), "is not a number"},
		{Managed, conditionOf("DateLessThan", "aws:CurrentTime", `"tomorrow"`), "neither an ISO 8601 date"},
		{Managed, conditionOf("DateLessThan", "aws:CurrentTime", `"2026-13-01"`), "neither an ISO 8601 date"},
		{Managed, conditionOf("DateLessThan", "aws:CurrentTime", `"2026-12-01T00:00:00"`), "neither an ISO 8601 date"},
		{Managed, conditionOf("IpAddress", "aws:SourceIp", `"203.0.113"`), "neither an IP address"},
		{Managed, conditionOf("IpAddress", "aws:SourceIp", `"203.0.113.0/33"`), "neither an IP address"},
		{Managed, conditionOf("IpAddress", "aws:SourceIp", `"203.0.113.*"`), "neither an IP address"},
		{Managed, conditionOf("BinaryEquals", "aws:username", `"%%%"`), "not base64"},
		{Managed, conditionOf("ArnLike", "aws:SourceArn", `"arn:aws:s3"`), "not an ARN with six parts"},
		{Managed, conditionOf("ArnEquals", "aws:PrincipalArn", `"ann"`), "not an ARN with six parts"},
	}},
	{"https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_condition.html", []refusal{
		{Managed, conditionOf("StringEquals", "aws:username", `[]`), "Statement[0].Condition.StringEquals.aws:username: must have at least one value"},
		{Managed, conditionOf("StringEquals", "aws:username", `null`), "must be strings"},
		{Managed, conditionOf("StringEquals", "aws:username", `{"a":"b"}`), "must be strings"},
		{Managed, conditionOf("StringEquals", "username", `"ann"`), "must have the form service:key"},
		{Managed, conditionOf("StringEquals", "aws:", `"ann"`), "must have the form service:key"},
		{Managed, conditionOf("StringEquals", "aws:usrname", `"ann"`), "unknown condition key"},
		{Managed, conditionOf("StringEquals", "s3:preffix", `"ann"`), "unknown condition key"},
		{Managed, conditionOf("StringEquals", "as:username", `"ann"`), "unknown condition key"},
		// Lowercasing this key shortens its UTF-8 encoding.
		{Managed, conditionOf("StringEquals", "KK:x", `"ann"`), "unknown condition key"},
		{Managed, conditionOf("StringEquals", "aws:PrincipalTags/a.b:c", `"ann"`), "unknown condition key"},
		{Managed, conditionOf("StringEquals", "aws:PrincipalTag/", `"ann"`), "must be followed by a tag key"},
		{Managed, conditionOf("StringEquals", "aws:PrincipalTag", `"ann"`), "unknown condition key"},
		{Managed, conditionOf("StringEquals", "aws:username", `"ann","AWS:UserName":"bob"`), "differing only in case"},
		{Managed, conditionOf("StringEquals", "aws:username", `"ann","aws:username":"bob"`), "appears twice"},
	}},
	{
		pagePrincipal,
		[]refusal{
			{Managed, statementOf(`"Effect":"Allow","Action":"*","Resource":"*","Principal":"*"`), "should not specify a principal: Statement[0].Principal"},
			{Session, statementOf(`"Effect":"Allow","Action":"*","Resource":"*","Principal":{"AWS":"*"}`), "should not specify a principal"},
			{UserInline, statementOf(`"Effect":"Allow","Action":"*","Resource":"*","NotPrincipal":"*"`), "should not specify a principal: Statement[0].NotPrincipal"},
			{Bucket, statementOf(`"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"`), "Missing required field Principal: Statement[0]"},
			{Trust, statementOf(`"Effect":"Allow","Action":"sts:AssumeRole"`), "Missing required field Principal: Statement[0]"},
			{Bucket, principalOf(`{}`), "cannot be empty"},
			{Bucket, principalOf(`"arn:aws:iam::111122223333:root"`), "must be * or an object"},
			{Bucket, principalOf(`{"AWS":[]}`), "must not be empty"},
			{Bucket, principalOf(`{"AWS":"arn:aws:iam::111122223333:user/*"}`), "contains a wildcard"},
			{Bucket, principalOf(`{"AWS":"arn:aws:sts::111122223333:assumed-role/reader/*"}`), "contains a wildcard"},
			{Bucket, principalOf(`{"AWS":"arn:aws:iam::111122223333:group/readers"}`), "cannot be a principal"},
			{Bucket, principalOf(`{"AWS":"arn:aws:iam::1111:root"}`), "Principal.AWS"},
			{Bucket, principalOf(`{"AWS":"ann"}`), "not an account ID"},
			{Bucket, principalOf(`{"AWS":"arn:aws:sts::111122223333:assumed-role/reader"}`), "cannot be a principal"},
			{Bucket, principalOf(`{"aws":"*"}`), "unknown principal type"},
			{Bucket, principalOf(`{"AWS":["*"],"AWS":["*"]}`), "appears twice"},
			{Bucket, principalOf(`{"CanonicalUser":"ann"}`), "a canonical user ID has"},
			{Bucket, principalOf(`{"Federated":"accounts.google.com"}`), "must be an identity provider"},
			{Bucket, principalOf(`{"Service":"*"}`), "is not a service name"},
			{Trust, statementOf(`"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"CanonicalUser":"` + canonical + `"}`), "a canonical user ID has"},
			{Trust, statementOf(`"Effect":"Allow","Action":"sts:AssumeRole","NotPrincipal":{"AWS":"111122223333"}`), "not allowed in a trust policy"},
			{Bucket, statementOf(`"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*","Principal":"*","NotPrincipal":"*"`), "mutually exclusive"},
			{
				Bucket,
				statementOf(`"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*","NotPrincipal":{"AWS":"111122223333"}`),
				"Allow with NotPrincipal is not allowed: Statement[0].NotPrincipal",
			},
		},
	},
	{"https://docs.aws.amazon.com/IAM/latest/UserGuide/access-analyzer-reference-policy-checks.html", []refusal{
		{Trust, statementOf(`"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"111122223333"},"Resource":"*"`), "prohibited field Resource"},
		{Trust, statementOf(`"Effect":"Allow","Action":"s3:GetObject","Principal":{"AWS":"111122223333"}`), "only specify STS"},
		{Trust, statementOf(`"Effect":"Allow","Action":"*","Principal":{"AWS":"111122223333"}`), "only specify STS"},
		{Trust, statementOf(`"Effect":"Allow","NotAction":"sts:AssumeRole","Principal":{"AWS":"111122223333"}`), "only specify STS"},
		{Bucket, bucketOf("iam:GetUser", "arn:aws:s3:::b"), "is not an S3 action"},
		{Bucket, bucketOf("ec2:RunInstances", "arn:aws:s3:::b"), "is not an S3 action"},
		{Bucket, bucketOf("s3:GetObjects", "arn:aws:s3:::b/*"), "Policy has invalid action: Statement[0].Action"},
		{Bucket, bucketOf("s3:GetObject", "arn:aws:iam::111122223333:user/ann"), "Policy has invalid resource: Statement[0].Resource"},
	}},
	{"https://docs.aws.amazon.com/AmazonS3/latest/userguide/security_iam_service-with-iam.html", []refusal{
		{Bucket, bucketOf("s3:GetObject", "arn:aws:s3:::b"), "does not apply to any resource"},
		{Bucket, bucketOf("s3:ListBucket", "arn:aws:s3:::b/*"), "does not apply to any resource"},
		{Bucket, bucketOf("s3:ListAllMyBuckets", "*"), "does not apply to any resource"},
		{Bucket, bucketOf("s3:GetObject", "arn:aws:s3:::other/*"), "neither the bucket nor an object in it"},
		{Bucket, bucketOf("s3:GetObject", "arn:aws:s3:::bb/*"), "neither the bucket nor an object in it"},
		{Bucket, bucketOf("s3:GetObject", "arn:aws:s3:::c*/*"), "neither the bucket nor an object in it"},
		{Bucket, bucketOf("s3:GetObject", "arn:aws:s3:eu-west-1::b/*"), "Policy has invalid resource"},
		{Bucket, `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*","Condition":{"StringEquals":{"s3:prefix":"a"}}}}`,
			"Conditions do not apply to combination of actions and resources in statement: Statement.Condition.StringEquals.s3:prefix"},
	}},
}

type refusal struct {
	kind   Kind
	policy string
	says   string
}

const canonical = "79a59df900b949e55d96a1e698fbacedfd6e09d98eacf8f8d5218e7cd47ef2be"

// These are the AWS documentation pages from which the cases are taken.
const (
	guide         = "https://docs.aws.amazon.com/IAM/latest/UserGuide/"
	pageGrammar   = guide + "reference_policies_grammar.html"
	pageAction    = guide + "reference_policies_elements_action.html"
	pageResource  = guide + "reference_policies_elements_resource.html"
	pagePrincipal = guide + "reference_policies_elements_principal.html"
	pageVariables = guide + "reference_policies_variables.html"
	pageOperators = guide + "reference_policies_elements_condition_operators.html"
	pageSets      = guide + "reference_policies_multi-value-conditions.html"
)

func conditionOf(operator, key, values string) string {
	return statementOf(`"Effect":"Allow","Action":"*","Resource":"*","Condition":{"` + operator + `":{"` + key + `":` + values + `}}`)
}

func principalOf(p string) string {
	return statementOf(`"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*","Principal":` + p)
}

func bucketOf(action, resource string) string {
	return statementOf(`"Effect":"Allow","Principal":"*","Action":"` + action + `","Resource":"` + resource + `"`)
}

// parseAs parses a policy of the given kind. A bucket policy is parsed for the bucket b.
func parseAs(kind Kind, source string) (*Policy, error) {
	if kind == Bucket {
		return ParseBucket("b", source)
	}
	return Parse(kind, source)
}

func TestInvalidPoliciesAreRejectedWithTheirLocation(t *testing.T) {
	for _, group := range refusals {
		for _, c := range group.cases {
			p, err := parseAs(c.kind, c.policy)
			var refused *Error
			switch {
			case err == nil:
				t.Errorf("%v policy %s\n  is accepted; want %q (%s)", p.Kind(), c.policy, c.says, group.source)
			case !strings.Contains(err.Error(), c.says):
				t.Errorf("%v policy %s\n  got  %v\n  want %s (%s)", c.kind, c.policy, err, c.says, group.source)
			case !errors.As(err, &refused) || refused.Code != kinds[c.kind].code || !errs.Is(err, errs.Invalid):
				t.Errorf("%v policy %s: %#v has another code or kind", c.kind, c.policy, err)
			}
		}
	}
}

// accepted lists additional policies that AWS accepts.
var accepted = []struct {
	source string
	kind   Kind
	cases  []string
}{
	{pageGrammar, Managed, []string{
		`{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`,
		`{"Version":"2008-10-17","Id":"cd3ad3d9-2776-4ef1-a904-4c229d1642ee","Statement":[{"Effect":"Deny","Action":["*"],"Resource":["*"]}]}`,
		"{\n\t\"Statement\" : [ {\"Resource\":\"*\", \"Action\":\"*\", \"Effect\":\"Allow\", \"Sid\":\"\"} ],\r\n\"Version\":\"2012-10-17\" }\n",
		statementOf(`"Effect":"Allow","Action":"*","Resource":"*","Condition":{}`),
		statementOf(`"Effect":"Allow","Action":"*","Resource":"*","Condition":{"StringEquals":{}}`),
		statementOf(`"Sid":"","Effect":"Allow","Action":"*","Resource":"*"},{"Sid":"","Effect":"Deny","Action":"iam:*","Resource":"*"`),
	}},
	{pageAction, Managed, []string{
		statementOf(`"Effect":"Allow","Action":["S3:GETOBJECT","iam:*AccessKey*","sts:AssumeRole","admin:*","s3:?etObject"],"Resource":"*"`),
		statementOf(`"Effect":"Allow","Action":["sqs:SendMessage","ec2:StartInstances","kms:Decrypt"],"Resource":"arn:aws:sqs:us-east-2:111122223333:queue1"`),
		// AWS accepts the names of unknown services.
		statementOf(`"Effect":"Allow","Action":["apigatway:PUT","newest-of-all:*"],"Resource":"arn:aws:apigatway:us-east-1::/restapis"`),
		statementOf(`"Effect":"Allow","Action":"admin:*","Resource":"arn:ostraka:admin:::store"`),
		statementOf(`"Effect":"Deny","NotAction":["iam:*","s3:Get*"],"NotResource":["arn:aws:s3:::a","arn:aws:s3:::a/*"]`),
	}},
	{pageResource, Managed, []string{
		statementOf(`"Effect":"Allow","Action":"iam:*","Resource":["arn:aws:iam::111122223333:user/accounting/*","arn:aws:iam::*:role/r?","arn:aws:iam::111122223333:*"]`),
		statementOf(`"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::b/*/test/*","arn:*:s3:::b","arn:aws:s3:*:*:b","arn:aws:s3:us-west-2:111122223333:accesspoint/ap"]`),
	}},
	{pageVariables, Managed, []string{
		statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::b-${aws:PrincipalTag/team, 'company-wide'}"`),
		statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::b/${*}${?}${$}/$x/${AWS:UserName}/*"`),
		`{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::b/$5"}}`,
	}},
	{guide + "id_roles_create_for-idp_oidc.html", Trust, []string{
		statementOf(`"Effect":"Allow","Principal":{"Federated":"arn:aws:iam::111122223333:oidc-provider/id.example.com/realms/main"},"Action":["sts:AssumeRoleWithWebIdentity","sts:TagSession"],
			"Condition":{"StringEquals":{"id.example.com/realms/main:aud":"app"},"StringLike":{"id.example.com/realms/main:sub":"repo:org/*"}}`),
		statementOf(`"Effect":"Allow","Principal":{"Federated":"accounts.google.com"},"Action":"sts:AssumeRoleWithWebIdentity"`),
		statementOf(`"Effect":"Allow","Principal":{"Service":["ecs.amazonaws.com","ec2.amazonaws.com"],"AWS":"111122223333"},"Action":"sts:*","Condition":{"StringEquals":{"sts:ExternalId":12345}}`),
		statementOf(`"Effect":"Allow","Principal":{"AWS":["AIDACKCEVSQ6C2EXAMPLE","arn:aws:iam::111122223333:role/path/r"]},"Action":"sts:AssumeRole"`),
	}},
	{"https://docs.aws.amazon.com/AmazonS3/latest/userguide/example-bucket-policies.html", Bucket, []string{
		statementOf(`"Sid":"any words are fine","Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:ListBucket"],"Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*"]`),
		bucketOf("s3:*", "arn:aws:s3:::b"),
		bucketOf("*", "*"),
		bucketOf("s3:GetObject", "arn:aws:s3:::*/*"),
		bucketOf("s3:ListBucket", "arn:aws:s3:::*"),
		bucketOf("s3:GetObject", "arn:aws:s3:::b*"),
		bucketOf("s3:GetObject", "arn:aws:s3:::b/home/${aws:username}/*"),
		principalOf(`{"CanonicalUser":"` + canonical + `","AWS":["111122223333","arn:aws:iam::444455556666:root"]}`),
	}},
}

func TestValidPoliciesKeepTheirText(t *testing.T) {
	for _, group := range accepted {
		for _, source := range group.cases {
			p, err := parseAs(group.kind, source)
			if err != nil {
				t.Errorf("%s: %v (%s)", source, err, group.source)
				continue
			}
			if p.String() != source {
				t.Errorf("got %s\nwant %s", p, source)
			}
		}
	}
}

func TestLimitsCountAsAWSDoes(t *testing.T) {
	// long returns a policy of exactly n characters plus the given white space, which does not
	// count.
	long := func(n int, blanks string) string {
		p := `{"Id":"` + blanks + `x","Statement":{"Effect":"Allow",` + `"Action":"s3:*","Resource":"*"}}`
		return strings.Replace(p, "x", strings.Repeat("x", n-len(p)+len(blanks)+1), 1)
	}
	for kind, want := range map[Kind]int{Managed: 6144, UserInline: 2048, GroupInline: 5120, RoleInline: 10240, Session: 2048} {
		blanks := " \t  "
		if kind == Session {
			blanks = ""
		}
		p, err := Parse(kind, strings.ReplaceAll(long(want, blanks), "\t", " "))
		if err != nil || p.Size() != want || kind.MaxSize() != want {
			t.Errorf("%v policy of %d characters: %v", kind, want, err)
		}
		_, err = Parse(kind, long(want+1, ""))
		var refused *Error
		if !errors.As(err, &refused) || refused.Code != kinds[kind].tooLong {
			t.Errorf("%v policy of %d characters: got %v, want %s", kind, want+1, err, kinds[kind].tooLong)
		}
	}
	body := bucketOf("s3:GetObject", "arn:aws:s3:::b/*")
	if _, err := ParseBucket("b", body+strings.Repeat(" ", 20480-len(body))); err != nil {
		t.Error("a bucket policy of 20 KB is rejected:", err)
	}
	if _, err := ParseBucket("b", body+strings.Repeat(" ", 20481-len(body))); err == nil {
		t.Error("a bucket policy of more than 20 KB is accepted")
	}
	if _, err := Parse(Managed, long(200, "")+strings.Repeat("\n", maxSource)); err == nil {
		t.Error("a policy with unlimited white space is accepted")
	}
}

// The first policy and its expected positions come from a SimulatePrincipalPolicy response from
// AWS.
func TestStatementPositions(t *testing.T) {
	p, err := Parse(Managed, `{"Version": "2012-10-17", "Statement": {"Sid": "", "Effect": "Allow", "Action": "s3:PutObject", "Resource": "*"}}`)
	if err != nil {
		t.Fatal(err)
	}
	if start, end := p.Position(0); start != (Position{1, 41}) || end != (Position{1, 113}) {
		t.Errorf("the statement spans %v to %v, want 1:41 to 1:113", start, end)
	}
	p, err = Parse(Managed, "{\"Id\":\"é\",\"Statement\":[\n {\"Effect\":\"Allow\",\"Action\":\"*\",\"Resource\":\"*\"},\n\t{\"Sid\":\"b\",\"Effect\":\"Deny\",\n\"Action\":\"*\",\"Resource\":\"*\"}]}")
	if err != nil {
		t.Fatal(err)
	}
	if start, end := p.Position(1); start != (Position{3, 2}) || end != (Position{4, 29}) || p.Sid(1) != "b" || p.Statements() != 2 {
		t.Errorf("got %v to %v", start, end)
	}
}

func FuzzParse(f *testing.F) {
	for _, group := range refusals {
		for _, c := range group.cases {
			f.Add(byte(c.kind), c.policy)
		}
	}
	for _, group := range accepted {
		for _, source := range group.cases {
			f.Add(byte(group.kind), source)
		}
	}
	f.Fuzz(func(t *testing.T, kind byte, source string) {
		k := Kind(kind % byte(kindCount))
		p, err := parseAs(k, source)
		if err != nil {
			var refused *Error
			if !errors.As(err, &refused) || refused.Code == "" {
				t.Fatalf("the error has no code: %v", err)
			}
			return
		}
		if p.String() != source {
			t.Fatal("String differs from the source")
		}
		again, err := parseAs(k, p.String())
		if err != nil || !reflect.DeepEqual(p, again) {
			t.Fatalf("parsing the result of String gives a different policy: %v", err)
		}
		for i := range p.Statements() {
			if start, end := p.Position(i); start == end {
				t.Fatalf("statement %d has no position", i)
			}
		}
	})
}
