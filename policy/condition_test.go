package policy

import (
	"fmt"
	"strings"
	"testing"
)

// The expected results of these cases were derived by a model from the documentation page cited
// above each group.

// conditionCase specifies whether a condition holds if the request has the values in have. If have
// is nil, the key is absent.
type conditionCase struct {
	operator, key string
	values        string // as written in the policy
	have          []string
	holds         bool
}

func has(values ...string) []string { return values }

var absent []string

const (
	pageCondition  = guide + "reference_policies_elements_condition.html"
	pageDateFormat = "https://www.w3.org/TR/NOTE-datetime"
	pageGlobalKeys = guide + "reference_policies_condition-keys.html"
)

var conditionCases = []struct {
	source string
	cases  []conditionCase
}{
	{pageOperators + "#Conditions_String", []conditionCase{
		{"StringEquals", "s3:prefix", `"home/"`, has("home/"), true},
		{"StringEquals", "s3:prefix", `"home/"`, has("Home/"), false},
		{"StringEquals", "s3:prefix", `"home/*"`, has("home/ann"), false},
		{"StringEquals", "s3:prefix", `"home/*"`, has("home/*"), true},
		{"StringEquals", "s3:prefix", `"home/?"`, has("home/a"), false},
		{"StringEquals", "s3:prefix", `["a","b"]`, has("b"), true},
		{"StringEquals", "s3:prefix", `["a","b"]`, has("ab"), false},
		{"StringEquals", "s3:prefix", `""`, has(""), true},
		{"StringEquals", "s3:prefix", `""`, absent, false},
		{"StringEquals", "s3:prefix", `"a"`, absent, false},
		{"StringEquals", "s3:max-keys", `10`, has("10"), true},
		{"StringEquals", "aws:SecureTransport", `true`, has("true"), true},
		{"StringNotEquals", "s3:prefix", `"a"`, has("b"), true},
		{"StringNotEquals", "s3:prefix", `"a"`, has("a"), false},
		{"StringNotEquals", "s3:prefix", `"a"`, has("A"), true},
		{"StringNotEquals", "s3:prefix", `["a","b"]`, has("b"), false},
		{"StringNotEquals", "s3:prefix", `["a","b"]`, has("c"), true},
		{"StringNotEquals", "s3:prefix", `"a"`, absent, true},
		{"StringEqualsIgnoreCase", "s3:x-amz-acl", `"Public-Read"`, has("public-READ"), true},
		{"StringEqualsIgnoreCase", "s3:x-amz-acl", `"public-read"`, has("public-read-write"), false},
		{"StringEqualsIgnoreCase", "s3:x-amz-acl", `"public-read-write"`, has("public-read"), false},
		{"StringEqualsIgnoreCase", "s3:prefix", `"ÄRGER"`, has("ärger"), true},
		{"StringEqualsIgnoreCase", "s3:prefix", `"kelvin"`, has("\u212aelvin"), true},
		{"StringEqualsIgnoreCase", "s3:x-amz-acl", `"private"`, absent, false},
		{"StringNotEqualsIgnoreCase", "s3:x-amz-acl", `"PRIVATE"`, has("private"), false},
		{"StringNotEqualsIgnoreCase", "s3:x-amz-acl", `"PRIVATE"`, has("public-read"), true},
		{"StringNotEqualsIgnoreCase", "s3:x-amz-acl", `"PRIVATE"`, absent, true},
		{"StringLike", "s3:prefix", `"home/*"`, has("home/ann/x"), true},
		{"StringLike", "s3:prefix", `"home/*"`, has("home/"), true},
		{"StringLike", "s3:prefix", `"home/*"`, has("home"), false},
		{"StringLike", "s3:prefix", `"home/*"`, has("HOME/ann"), false},
		{"StringLike", "s3:prefix", `"*/ann"`, has("home/ann"), true},
		{"StringLike", "s3:prefix", `"*/ann"`, has("home/anna"), false},
		{"StringLike", "s3:prefix", `"a?c"`, has("abc"), true},
		{"StringLike", "s3:prefix", `"a?c"`, has("ac"), false},
		{"StringLike", "s3:prefix", `"a?c"`, has("aéc"), true},
		{"StringLike", "s3:prefix", `"a??c"`, has("aéc"), false},
		{"StringLike", "s3:prefix", `"*a*b*"`, has("xxaxbx"), true},
		{"StringLike", "s3:prefix", `"*a*b*"`, has("xxbxax"), false},
		{"StringLike", "s3:prefix", `"*ab"`, has("aab"), true},
		{"StringLike", "s3:prefix", `"*abab"`, has("ababab"), true},
		{"StringLike", "s3:prefix", `"*"`, has(""), true},
		{"StringLike", "s3:prefix", `"*"`, absent, false},
		{"StringLike", "s3:prefix", `["","home/","home/ann/*"]`, has(""), true},
		{"StringLike", "s3:prefix", `["","home/","home/ann/*"]`, has("home/ann/a"), true},
		{"StringLike", "s3:prefix", `["","home/","home/ann/*"]`, has("home/bob/a"), false},
		{"StringNotLike", "s3:prefix", `"home/*"`, has("home/ann"), false},
		{"StringNotLike", "s3:prefix", `"home/*"`, has("tmp/ann"), true},
		{"StringNotLike", "s3:prefix", `["home/*","tmp/*"]`, has("tmp/ann"), false},
		{"StringNotLike", "s3:prefix", `"*"`, absent, true},
	}},
	{pageOperators + "#Conditions_Numeric", []conditionCase{
		{"NumericEquals", "s3:max-keys", `"10"`, has("10"), true},
		{"NumericEquals", "s3:max-keys", `10`, has("10.0"), true},
		{"NumericEquals", "s3:max-keys", `"10"`, has("010"), true},
		{"NumericEquals", "s3:max-keys", `[1,2]`, has("2"), true},
		{"NumericEquals", "s3:max-keys", `10`, has("ten"), false},
		{"NumericEquals", "s3:max-keys", `10`, has(""), false},
		{"NumericNotEquals", "s3:max-keys", `10`, has("11"), true},
		{"NumericNotEquals", "s3:max-keys", `10`, has("10"), false},
		{"NumericNotEquals", "s3:max-keys", `10`, absent, true},
		{"NumericLessThan", "s3:max-keys", `10`, has("9"), true},
		{"NumericLessThan", "s3:max-keys", `10`, has("10"), false},
		{"NumericLessThan", "s3:max-keys", `10`, has("100"), false},
		{"NumericLessThan", "s3:TlsVersion", `1.2`, has("1.1"), true},
		{"NumericLessThan", "s3:TlsVersion", `1.2`, has("1.3"), false},
		{"NumericLessThan", "s3:TlsVersion", `1.2`, absent, false},
		{"NumericLessThanEquals", "s3:max-keys", `"10"`, has("10"), true},
		{"NumericLessThanEquals", "s3:max-keys", `"10"`, has("11"), false},
		{"NumericLessThanEquals", "s3:max-keys", `"10"`, has("-5"), true},
		{"NumericGreaterThan", "s3:signatureAge", `600000`, has("600001"), true},
		{"NumericGreaterThan", "s3:signatureAge", `600000`, has("600000"), false},
		{"NumericGreaterThan", "s3:signatureAge", `600000`, has("70000"), false},
		{"NumericGreaterThan", "s3:max-keys", `10`, has("1" + strings.Repeat("0", 400)), true},
		{"NumericGreaterThanEquals", "s3:object-lock-remaining-retention-days", `"30"`, has("30"), true},
		{"NumericGreaterThanEquals", "s3:object-lock-remaining-retention-days", `"30"`, has("29"), false},
		{"NumericGreaterThanEquals", "s3:object-lock-remaining-retention-days", `"30"`, absent, false},
	}},
	{pageOperators + "#Conditions_Date", []conditionCase{
		{"DateEquals", "aws:CurrentTime", `"2026-12-01T00:00:00Z"`, has("2026-12-01T00:00:00Z"), true},
		{"DateEquals", "aws:CurrentTime", `"2026-12-01T01:00:00+01:00"`, has("2026-12-01T00:00:00Z"), true},
		{"DateEquals", "aws:CurrentTime", `"2026-12-01T00:00:00Z"`, has("2026-12-01T00:00:01Z"), false},
		{"DateNotEquals", "aws:CurrentTime", `"2026-12-01"`, has("2026-12-01T00:00:00Z"), false},
		{"DateNotEquals", "aws:CurrentTime", `"2026-12-01"`, has("2026-12-02T00:00:00Z"), true},
		{"DateNotEquals", "aws:TokenIssueTime", `"2026-12-01"`, absent, true},
		{"DateLessThan", "aws:CurrentTime", `"2026-12-24T00:00:00Z"`, has("2026-12-23T23:59:59Z"), true},
		{"DateLessThan", "aws:CurrentTime", `"2026-12-24T00:00:00Z"`, has("2026-12-24T00:00:00Z"), false},
		{"DateLessThanEquals", "aws:CurrentTime", `"2026-12-24T00:00:00Z"`, has("2026-12-24T00:00:00Z"), true},
		{"DateLessThanEquals", "aws:CurrentTime", `"9999-12-31T23:59:59Z"`, has("2026-12-24T00:00:00Z"), true},
		{"DateGreaterThan", "aws:TokenIssueTime", `"2020-01-01T00:00:01Z"`, has("2026-12-24T00:00:00Z"), true},
		{"DateGreaterThan", "aws:TokenIssueTime", `"2020-01-01T00:00:01Z"`, has("2020-01-01T00:00:01Z"), false},
		{"DateGreaterThan", "aws:TokenIssueTime", `"2020-01-01T00:00:01Z"`, absent, false},
		{"DateGreaterThanEquals", "aws:TokenIssueTime", `"2020-01-01T00:00:01Z"`, has("2020-01-01T00:00:01Z"), true},
		{"DateGreaterThan", "aws:EpochTime", `1766448000`, has("1766448001"), true},
		{"DateGreaterThan", "aws:EpochTime", `"1766448000"`, has("1766448000"), false},
		{"DateEquals", "aws:EpochTime", `"2025-12-23T00:00:00Z"`, has("1766448000"), true},
		{"DateEquals", "aws:CurrentTime", `1766448000`, has("2025-12-23T00:00:00Z"), true},
		{"DateLessThan", "aws:CurrentTime", `"2026-12-24"`, has("soon"), false},
	}},
	{pageDateFormat, []conditionCase{
		{"DateEquals", "aws:CurrentTime", `"2026"`, has("2026-01-01T00:00:00Z"), true},
		{"DateEquals", "aws:CurrentTime", `"2026-12"`, has("2026-12-01T00:00:00Z"), true},
		{"DateEquals", "aws:CurrentTime", `"2026-12-05"`, has("2026-12-05T00:00:00Z"), true},
		{"DateEquals", "aws:CurrentTime", `"2026-12-05T19:20+01:00"`, has("2026-12-05T18:20:00Z"), true},
		{"DateEquals", "aws:CurrentTime", `"2026-12-05T19:20Z"`, has("2026-12-05T19:20:00Z"), true},
		{"DateEquals", "aws:CurrentTime", `"2026-12-05T19:20:30.45Z"`, has("2026-12-05T19:20:30.450Z"), true},
		{"DateLessThan", "aws:CurrentTime", `"2026-12-05T19:20:30.45Z"`, has("2026-12-05T19:20:30Z"), true},
	}},
	{pageOperators + "#Conditions_Boolean", []conditionCase{
		{"Bool", "aws:SecureTransport", `"false"`, has("false"), true},
		{"Bool", "aws:SecureTransport", `false`, has("false"), true},
		{"Bool", "aws:SecureTransport", `"true"`, has("false"), false},
		{"Bool", "aws:SecureTransport", `"True"`, has("true"), true},
		{"Bool", "aws:MultiFactorAuthPresent", `"false"`, absent, false},
		{"Bool", "aws:MultiFactorAuthPresent", `"true"`, absent, false},
		{"Bool", "aws:MultiFactorAuthPresent", `["true","false"]`, has("false"), true},
		{"BoolIfExists", "aws:MultiFactorAuthPresent", `"false"`, absent, true},
		{"BoolIfExists", "aws:MultiFactorAuthPresent", `"false"`, has("true"), false},
	}},
	{pageOperators + "#Conditions_Binary", []conditionCase{
		{"BinaryEquals", "s3:prefix", `"QmluYXJ5VmFsdWVJbkJhc2U2NA=="`, has("BinaryValueInBase64"), true},
		{"BinaryEquals", "s3:prefix", `"QmluYXJ5VmFsdWVJbkJhc2U2NA=="`, has("binaryvalueinbase64"), false},
		{"BinaryEquals", "s3:prefix", `"AP8="`, has("\x00\xff"), true},
		{"BinaryEquals", "s3:prefix", `"Kg=="`, has("anything"), false},
		{"BinaryEquals", "s3:prefix", `"AP8="`, absent, false},
	}},
	{pageOperators + "#Conditions_IPAddress", []conditionCase{
		{"IpAddress", "aws:SourceIp", `"203.0.113.0/24"`, has("203.0.113.255"), true},
		{"IpAddress", "aws:SourceIp", `"203.0.113.0/24"`, has("203.0.114.0"), false},
		{"IpAddress", "aws:SourceIp", `"203.0.113.77/24"`, has("203.0.113.1"), true},
		{"IpAddress", "aws:SourceIp", `"203.0.113.7"`, has("203.0.113.7"), true},
		{"IpAddress", "aws:SourceIp", `"203.0.113.7"`, has("203.0.113.8"), false},
		{"IpAddress", "aws:SourceIp", `"0.0.0.0/0"`, has("203.0.113.8"), true},
		{"IpAddress", "aws:SourceIp", `"0.0.0.0/0"`, has("2001:db8::1"), false},
		{"IpAddress", "aws:SourceIp", `["203.0.113.0/24","2001:DB8:1234:5678::/64"]`, has("2001:db8:1234:5678::9"), true},
		{"IpAddress", "aws:SourceIp", `["203.0.113.0/24","2001:DB8:1234:5678::/64"]`, has("2001:db8:1234:5679::9"), false},
		{"IpAddress", "aws:SourceIp", `"2001:db8::1"`, has("2001:0db8:0:0:0:0:0:1"), true},
		{"IpAddress", "aws:SourceIp", `"203.0.113.0/24"`, has("::ffff:203.0.113.9"), true},
		{"IpAddress", "aws:SourceIp", `"::ffff:203.0.113.0/120"`, has("203.0.113.9"), true},
		{"IpAddress", "aws:SourceIp", `"203.0.113.0/24"`, has("not an address"), false},
		{"IpAddress", "aws:SourceIp", `"203.0.113.0/24"`, absent, false},
		{"NotIpAddress", "aws:SourceIp", `"203.0.113.0/24"`, has("203.0.113.9"), false},
		{"NotIpAddress", "aws:SourceIp", `"203.0.113.0/24"`, has("198.51.100.9"), true},
		{"NotIpAddress", "aws:SourceIp", `["203.0.113.0/24","198.51.100.0/24"]`, has("198.51.100.9"), false},
		{"NotIpAddress", "aws:SourceIp", `"203.0.113.0/24"`, absent, true},
	}},
	{pageOperators + "#Conditions_ARN", []conditionCase{
		{"ArnEquals", "aws:SourceArn", `"arn:aws:sns:eu-west-1:111122223333:topic"`, has("arn:aws:sns:eu-west-1:111122223333:topic"), true},
		{"ArnEquals", "aws:SourceArn", `"arn:aws:sns:*:111122223333:top?c"`, has("arn:aws:sns:eu-west-1:111122223333:topic"), true},
		{"ArnLike", "aws:SourceArn", `"arn:aws:sns:*:111122223333:TOPIC"`, has("arn:aws:sns:eu-west-1:111122223333:topic"), false},
		{"ArnLike", "aws:SourceArn", `"arn:aws:some:*:111122223333:finance/*"`, has("arn:aws:some:us-east-2:999999999999:store/abc:111122223333:finance/document.txt"), false},
		{"StringLike", "aws:SourceArn", `"arn:aws:some:*:111122223333:finance/*"`, has("arn:aws:some:us-east-2:999999999999:store/abc:111122223333:finance/document.txt"), true},
		{"ArnLike", "aws:SourceArn", `"arn:aws:some:*:*:finance/*"`, has("arn:aws:some:us-east-2:999999999999:finance/a:b:c"), true},
		{"ArnLike", "aws:SourceArn", `"arn:*:*:*:*:*"`, has("arn:aws:s3:::bucket"), true},
		{"ArnLike", "aws:SourceArn", `"arn:aws:s3:?::b"`, has("arn:aws:s3:::b"), false},
		{"ArnLike", "aws:SourceArn", `"*"`, has("arn:aws:s3:::bucket"), true},
		{"ArnLike", "aws:SourceArn", `"arn:aws:s3:::b"`, absent, false},
		{"ArnNotEquals", "aws:SourceArn", `"arn:aws:s3:::b"`, has("arn:aws:s3:::b"), false},
		{"ArnNotEquals", "aws:SourceArn", `"arn:aws:s3:::b"`, has("arn:aws:s3:::c"), true},
		{"ArnNotLike", "aws:SourceArn", `"arn:aws:s3:::b*"`, has("arn:aws:s3:::bb"), false},
		{"ArnNotLike", "aws:SourceArn", `"arn:aws:s3:::b*"`, absent, true},
	}},
	{pageOperators + "#Conditions_IfExists", []conditionCase{
		{"StringEqualsIfExists", "s3:prefix", `"a"`, absent, true},
		{"StringEqualsIfExists", "s3:prefix", `"a"`, has("a"), true},
		{"StringEqualsIfExists", "s3:prefix", `"a"`, has("b"), false},
		{"StringNotEqualsIfExists", "s3:prefix", `"a"`, absent, true},
		{"StringNotEqualsIfExists", "s3:prefix", `"a"`, has("a"), false},
		{"StringLikeIfExists", "s3:prefix", `"a*"`, absent, true},
		{"NumericLessThanIfExists", "s3:max-keys", `10`, absent, true},
		{"NumericLessThanIfExists", "s3:max-keys", `10`, has("11"), false},
		{"DateLessThanIfExists", "aws:TokenIssueTime", `"2026"`, absent, true},
		{"IpAddressIfExists", "aws:VpcSourceIp", `"10.0.0.0/8"`, absent, true},
		{"NotIpAddressIfExists", "aws:SourceIp", `"10.0.0.0/8"`, has("10.1.1.1"), false},
		{"ArnLikeIfExists", "aws:SourceArn", `"arn:aws:s3:::b"`, absent, true},
		{"BinaryEqualsIfExists", "s3:prefix", `"Kg=="`, absent, true},
		{"ForAnyValue:StringEqualsIfExists", "aws:TagKeys", `"a"`, absent, true},
		{"ForAnyValue:StringEqualsIfExists", "aws:TagKeys", `"a"`, has("b"), false},
	}},
	{pageOperators + "#Conditions_Null", []conditionCase{
		{"Null", "aws:TokenIssueTime", `"true"`, absent, true},
		{"Null", "aws:TokenIssueTime", `"true"`, has("2026-12-01T00:00:00Z"), false},
		{"Null", "aws:TokenIssueTime", `"false"`, has("2026-12-01T00:00:00Z"), true},
		{"Null", "aws:TokenIssueTime", `false`, absent, false},
		{"Null", "aws:TagKeys", `true`, absent, true},
		{"Null", "s3:x-amz-server-side-encryption", `"true"`, has("AES256"), false},
	}},
	{pageSets, []conditionCase{
		{"ForAllValues:StringEquals", "aws:TagKeys", `["ID","Message","Tags"]`, has("Message", "Tags"), true},
		{"ForAllValues:StringEquals", "aws:TagKeys", `["ID","Message","Tags"]`, has("Message", "UserName"), false},
		{"ForAllValues:StringEquals", "aws:TagKeys", `["ID","Message","Tags"]`, absent, true},
		{"ForAllValues:StringEquals", "aws:TagKeys", `["ID","Message","Tags"]`, has(""), false},
		{"ForAllValues:StringEquals", "s3:prefix", `"home/"`, has(""), false},
		{"ForAnyValue:StringNotEquals", "aws:TagKeys", `"ID"`, has(""), true},
		{"ForAnyValue:StringEquals", "aws:TagKeys", `["ID","PostDateTime"]`, has("UserName", "Message", "PostDateTime"), true},
		{"ForAnyValue:StringEquals", "aws:TagKeys", `["ID","PostDateTime"]`, has("UserName", "Message"), false},
		{"ForAnyValue:StringEquals", "aws:TagKeys", `["ID","PostDateTime"]`, absent, false},
		{"ForAnyValue:StringEquals", "aws:TagKeys", `["","PostDateTime"]`, has(""), true},
		{"ForAllValues:StringLike", "aws:TagKeys", `["cost-*","team"]`, has("cost-center", "team"), true},
		{"ForAllValues:StringLike", "aws:TagKeys", `["cost-*","team"]`, has("cost-center", "owner"), false},
		{"ForAllValues:StringNotEquals", "aws:TagKeys", `["secret"]`, has("team", "owner"), true},
		{"ForAllValues:StringNotEquals", "aws:TagKeys", `["secret"]`, has("team", "secret"), false},
		{"ForAllValues:StringNotEquals", "aws:TagKeys", `["secret"]`, absent, true},
		{"ForAnyValue:StringNotEquals", "aws:TagKeys", `["secret"]`, has("team", "secret"), true},
		{"ForAnyValue:StringNotEquals", "aws:TagKeys", `["secret"]`, has("secret"), false},
		{"ForAnyValue:StringNotEquals", "aws:TagKeys", `["secret"]`, absent, false},
		{"StringNotEquals", "aws:TagKeys", `"team"`, has("a", "team"), false},
		{"StringNotEquals", "aws:TagKeys", `"team"`, has("a", "b"), true},
		{"ForAnyValue:StringLike", "aws:TagKeys", `"t*"`, has("a", "team"), true},
		{"ForAnyValue:StringEqualsIgnoreCase", "aws:TagKeys", `"TEAM"`, has("a", "team"), true},
	}},
	{pageVariables, []conditionCase{
		{"StringEquals", "s3:prefix", `"${aws:username}"`, has("ann"), true},
		{"StringEquals", "s3:prefix", `"${aws:username}"`, has("bob"), false},
		{"StringEquals", "s3:prefix", `"${AWS:UserName}"`, has("ann"), true},
		{"StringLike", "s3:prefix", `"home/${aws:username}/*"`, has("home/ann/x"), true},
		{"StringLike", "s3:prefix", `"home/${aws:username}/*"`, has("home/anna/x"), false},
		{"StringLike", "s3:prefix", `"*/${aws:username}/*"`, has("ann/x/ann/y"), true},
		{"StringEquals", "s3:prefix", `"${*}${?}${$}"`, has("*?$"), true},
		{"StringLike", "s3:prefix", `"a${*}"`, has("a*"), true},
		{"StringLike", "s3:prefix", `"a${*}"`, has("ab"), false},
		{"StringLike", "s3:prefix", `"a${?}*"`, has("abc"), false},
		{"StringLike", "s3:prefix", `"${$}{aws:username}"`, has("${aws:username}"), true},
		{"StringEquals", "s3:prefix", `"${aws:PrincipalTag/team}"`, has("blue"), true},
		{"StringEquals", "s3:prefix", `"${aws:PrincipalTag/Team}"`, has("blue"), true},
		{"StringEquals", "s3:prefix", `"${aws:PrincipalTag/none}"`, has(""), false},
		{"StringLike", "s3:prefix", `"*${aws:PrincipalTag/none}"`, has("x"), false},
		{"StringNotEquals", "s3:prefix", `"${aws:PrincipalTag/none}"`, has("x"), true},
		{"StringNotLike", "s3:prefix", `"${aws:PrincipalTag/none}*"`, has("x"), true},
		{"StringEquals", "s3:prefix", `"${aws:PrincipalTag/none, 'all'}"`, has("all"), true},
		{"StringEquals", "s3:prefix", `"${aws:PrincipalTag/none, ''}"`, has(""), true},
		{"StringEquals", "s3:prefix", `"${aws:PrincipalTag/team, 'all'}"`, has("all"), false},
		{"StringLike", "s3:prefix", `"${aws:PrincipalTag/none, 'a*'}"`, has("abc"), false},
		{"StringEqualsIgnoreCase", "s3:prefix", `"HOME/${aws:username}"`, has("home/ANN"), true},
		{"ArnEquals", "aws:SourceArn", `"${aws:PrincipalArn}"`, has("arn:aws:iam::111122223333:user/ann"), true},
		{"ArnLike", "aws:SourceArn", `"arn:aws:s3:::${aws:username}-*"`, has("arn:aws:s3:::ann-logs"), true},
		{"ArnLike", "aws:SourceArn", `"arn:aws:s3:::${aws:username}-*"`, has("arn:aws:s3:::bob-logs"), false},
		{"Bool", "aws:SecureTransport", `"${aws:ViaAWSService}"`, has("false"), true},
	}},
	{pageGlobalKeys, []conditionCase{
		{"StringEquals", "aws:PrincipalAccount", `"111122223333"`, absent, true},
		{"StringEquals", "aws:PrincipalAccount", `"444455556666"`, absent, false},
		{"ArnEquals", "aws:PrincipalArn", `"arn:aws:iam::111122223333:user/ann"`, absent, true},
		{"StringEquals", "aws:PrincipalType", `"User"`, absent, true},
		{"StringEquals", "aws:userid", `"AIDAANNANNANNANNANNA"`, absent, true},
		{"StringLike", "aws:username", `"a*"`, absent, true},
		{"StringEquals", "aws:ResourceAccount", `"111122223333"`, absent, true},
		{"StringEquals", "s3:ResourceAccount", `"111122223333"`, absent, true},
		{"StringEquals", "aws:PrincipalTag/TEAM", `"blue"`, absent, true},
		{"Null", "aws:PrincipalTag/none", `true`, absent, true},
		{"Bool", "aws:PrincipalIsAWSService", `false`, absent, true},
		{"Bool", "aws:ViaAWSService", `true`, absent, false},
		{"StringNotEquals", "aws:PrincipalOrgID", `"o-a1b2c3d4e5"`, absent, true},
		{"StringEquals", "aws:SourceVpc", `"vpc-111bbb22"`, absent, false},
	}},
	{pageCondition, []conditionCase{
		{"StringEquals", "AWS:SOURCEip", `"203.0.113.9"`, absent, false},
		{"StringEquals", "aws:requesttag/Team", `"a"`, absent, false},
		{"StringEquals", "accounts.google.com:aud", `"app"`, has("app"), true},
		{"StringEquals", "ec2:InstanceType", `"t1.micro"`, absent, false},
	}},
}

// someKeys holds the condition keys of a test request under their documented names.
type someKeys map[string][]string

func (k someKeys) ConditionKey(name string) (values []string, unread bool) { return k[name], false }

// person returns a user principal with the unique ID and the tag that the test cases refer to.
func person(name string) *Principal {
	return &Principal{
		Type: User, Account: accountA, CanonicalID: canonical, ARN: "arn:aws:iam::" + accountA + ":user/" + name,
		UniqueID: "AIDAANNANNANNANNANNA", UserID: "AIDAANNANNANNANNANNA", UserName: name, Tags: []Tag{{"team", "blue"}},
	}
}

const (
	accountA = "111122223333"
	accountB = "444455556666"
)

// Each condition is evaluated twice: in an Allow statement, and in a Deny statement that follows an
// unconditional Allow.
func TestConditionsHoldAsDocumented(t *testing.T) {
	for _, group := range conditionCases {
		for _, c := range group.cases {
			condition := fmt.Sprintf(`"Condition":{%q:{%q:%s}}`, c.operator, c.key, c.values)
			allow, err := Parse(Managed, statementOf(`"Effect":"Allow","Action":"*","Resource":"*",`+condition))
			if err != nil {
				t.Errorf("%v (%s)", err, group.source)
				continue
			}
			deny, _ := Parse(Managed, statementOf(`"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"*","Resource":"*",`+condition))
			ann := person("ann")
			r := &Request{Principal: ann, Action: "s3:GetObject", Resource: "arn:aws:s3:::b/k", Owner: accountA, Keys: someKeys{c.key: c.have}}
			want := map[bool][2]Outcome{true: {Allowed, ExplicitDeny}, false: {ImplicitDeny, Allowed}}[c.holds]
			for i, p := range []*Policy{allow, deny} {
				ann.Identity = []*Policy{p}
				if got := Evaluate(r); got.Outcome != want[i] {
					t.Errorf("%s with %q: got %v, want %v (%s)", condition, c.have, got.Outcome, want[i], group.source)
				}
				if slow := slowEvaluate(r, someKeys{c.key: c.have}); slow != want[i] {
					t.Errorf("%s with %q: the reference evaluator returned %v, want %v (%s)",
						condition, c.have, slow, want[i], group.source)
				}
			}
		}
	}
}

// Without a set operator, a multivalued key never satisfies an Allow in an identity-based policy,
// even with one value. A Deny still applies.
func TestMultivaluedKeysNeedASetOperator(t *testing.T) {
	for operator, want := range map[string]Outcome{"StringEquals": ImplicitDeny, "StringLike": ImplicitDeny, "ForAnyValue:StringEquals": Allowed, "ForAllValues:StringEquals": Allowed} {
		condition := fmt.Sprintf(`"Condition":{%q:{"aws:TagKeys":"team"}}`, operator)
		for effect, want := range map[string]Outcome{"Allow": want, "Deny": ExplicitDeny} {
			p, err := Parse(Managed, statementOf(`"Effect":"`+effect+`","Action":"*","Resource":"*",`+condition))
			if err != nil {
				t.Fatal(err)
			}
			ann := person("ann")
			ann.Identity = []*Policy{p}
			r := &Request{Principal: ann, Action: "s3:PutObject", Resource: "arn:aws:s3:::b/k", Owner: accountA, Keys: someKeys{"aws:TagKeys": has("team")}}
			if got := Evaluate(r).Outcome; got != want {
				t.Errorf("%s by %s: %v, want %v", effect, operator, got, want)
			}
		}
	}
}

// Keys are looked up by their documented names, regardless of the policy's spelling.
func TestConditionKeysUseTheirDocumentedNames(t *testing.T) {
	for _, name := range []string{
		"aws:SecureTransport", "aws:CurrentTime", "aws:EpochTime", "aws:SourceIp", "aws:UserAgent", "aws:Referer", "aws:TokenIssueTime",
		"aws:RequestTag/Team", "aws:TagKeys", "s3:VersionId", "s3:prefix", "s3:delimiter", "s3:max-keys", "s3:x-amz-acl", "s3:x-amz-copy-source",
		"s3:x-amz-metadata-directive", "s3:x-amz-storage-class", "s3:x-amz-content-sha256", "s3:x-amz-server-side-encryption",
		"s3:ExistingObjectTag/Team", "s3:RequestObjectTag/Team", "s3:RequestObjectTagKeys", "s3:signatureversion", "s3:authType", "sts:ExternalId",
	} {
		service, rest, _ := strings.Cut(name, ":")
		key, tag, tagged := strings.Cut(rest, "/")
		spelled := strings.ToUpper(service) + ":" + strings.ToUpper(key)
		if tagged {
			spelled += "/" + tag
		}
		if k, problem := findKey(spelled); problem != "" || k.name != name {
			t.Errorf("%s: got %+v %s", spelled, k, problem)
		}
	}
}
