package policy

import (
	"fmt"
	"strings"
	"testing"
)

// The cases follow
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/access-control-block-public-access.html.
func TestAPolicyIsPublicUnlessFixedValuesLimitIt(t *testing.T) {
	for _, c := range []struct {
		name, statement string
		public          bool
	}{
		{"everyone may read", `"Effect":"Allow","Principal":"*"`, true},
		{"everyone among other principals", `"Effect":"Allow","Principal":{"AWS":["111111111111","*"]}`, true},
		{"an account may read", `"Effect":"Allow","Principal":{"AWS":"111111111111"}`, false},
		{"a service may read", `"Effect":"Allow","Principal":{"Service":"cloudtrail.amazonaws.com"}`, false},
		{"everyone is denied", `"Effect":"Deny","Principal":"*"`, false},
		{"from one network", `"Effect":"Allow","Principal":"*","Condition":{"IpAddress":{"aws:SourceIp":"203.0.113.0/24"}}`, false},
		{"from half the internet", `"Effect":"Allow","Principal":"*","Condition":{"IpAddress":{"aws:SourceIp":["203.0.113.0/24","0.0.0.0/1"]}}`, true},
		{"from a large network of IPv6", `"Effect":"Allow","Principal":"*","Condition":{"IpAddress":{"aws:SourceIp":"2001::/16"}}`, true},
		{"from a network of IPv6", `"Effect":"Allow","Principal":"*","Condition":{"IpAddress":{"aws:SourceIp":"2001:db8::/32"}}`, false},
		{"from everywhere but one network", `"Effect":"Allow","Principal":"*","Condition":{"NotIpAddress":{"aws:SourceIp":"203.0.113.0/24"}}`, true},
		{"from a VPC of any name", `"Effect":"Allow","Principal":"*","Condition":{"StringLike":{"aws:SourceVpc":"vpc-*"}}`, true},
		{"from one VPC", `"Effect":"Allow","Principal":"*","Condition":{"StringEquals":{"aws:SourceVpc":"vpc-91237329"}}`, false},
		{"from one VPC, or from none", `"Effect":"Allow","Principal":"*","Condition":{"StringEqualsIfExists":{"aws:SourceVpc":"vpc-91237329"}}`, true},
		{"a value from a variable", `"Effect":"Allow","Principal":"*","Condition":{"StringEquals":{"aws:SourceAccount":"${aws:PrincipalAccount}"}}`, true},
		{"any role of an account", `"Effect":"Allow","Principal":"*","Condition":{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::111111111111:role/*"}}`, true},
		{"any access point of an account", `"Effect":"Allow","Principal":"*","Condition":{"StringLike":{"s3:DataAccessPointArn":"arn:aws:s3:us-west-2:111111111111:accesspoint/*"}}`, false},
		{"any access point", `"Effect":"Allow","Principal":"*","Condition":{"StringLike":{"s3:DataAccessPointArn":"arn:aws:s3:us-west-2:*:accesspoint/*"}}`, true},
		{"a condition that all callers meet", `"Effect":"Allow","Principal":"*","Condition":{"Bool":{"aws:SecureTransport":"true"}}`, true},
		{"a KMS key ID, which any caller can send", `"Effect":"Allow","Principal":"*","Condition":{"StringEquals":{"s3:x-amz-server-side-encryption-aws-kms-key-id":"k"}}`, true},
		{"one user ID", `"Effect":"Allow","Principal":"*","Condition":{"StringEquals":{"aws:userid":"AIDAEXAMPLE"}}`, false},
		{"the anonymous user ID", `"Effect":"Allow","Principal":"*","Condition":{"StringEquals":{"aws:userid":["AIDAEXAMPLE","anonymous"]}}`, true},
		{"the anonymous account", `"Effect":"Allow","Principal":"*","Condition":{"StringEqualsIgnoreCase":{"aws:PrincipalAccount":"ANONYMOUS"}}`, true},
		{"anonymous with a set operator", `"Effect":"Allow","Principal":"*","Condition":{"ForAnyValue:StringLike":{"aws:userid":"anonymous"}}`, true},
		{"anonymous from one network", `"Effect":"Allow","Principal":"*","Condition":{"StringEquals":{"aws:userid":"anonymous"},"IpAddress":{"aws:SourceIp":"203.0.113.0/24"}}`, false},
		{"by a referer, which any client can send", `"Effect":"Allow","Principal":"*","Condition":{"StringEquals":{"aws:Referer":"https://example.com"}}`, true},
	} {
		p, err := Parse(Bucket, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"111111111111"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"},{`+
			c.statement+`,"Action":["s3:GetObject","s3:PutObject"],"Resource":"arn:aws:s3:::b/*"}]}`)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		} else if p.Public() != c.public {
			t.Errorf("%s: public is %v, want %v", c.name, p.Public(), c.public)
		}
	}
}

func TestManyBroadNetworksMakeAPolicyPublic(t *testing.T) {
	// from returns a statement for the /8 networks from first to last, with further conditions.
	from := func(first, last int, more string) string {
		nets := []string{`"10.0.0.0/8"`, `"172.16.0.0/12"`, `"2001:db8::/32"`, fmt.Sprintf(`"%d.1.0.0/16"`, first)}
		for i := first; i <= last; i++ {
			nets = append(nets, fmt.Sprintf(`"%d.0.0.0/8"`, i))
		}
		return `{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*",` +
			`"Condition":{"IpAddress":{"aws:SourceIp":[` + strings.Join(nets, ",") + `]}` + more + `}}`
	}
	for name, c := range map[string]struct {
		statements string
		public     bool
	}{
		"the whole internet":       {from(0, 255, ""), true},
		"sixteen networks":         {from(11, 26, ""), false},
		"the same networks twice":  {from(11, 26, "") + "," + from(11, 26, ""), false},
		"seventeen, in two lists":  {from(11, 20, "") + "," + from(21, 27, ""), true},
		"also limited to accounts": {from(0, 255, `,"StringEquals":{"aws:PrincipalAccount":"111111111111"}`), false},
	} {
		p, err := Parse(Bucket, `{"Version":"2012-10-17","Statement":[`+c.statements+`]}`)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if p.Public() != c.public {
			t.Errorf("%s: public is %v, want %v", name, p.Public(), c.public)
		}
	}
}
