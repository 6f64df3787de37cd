package policy

import "testing"

// sourceIP provides only the key aws:SourceIp.
type sourceIP string

func (s sourceIP) ConditionKey(name string) (values []string, unread bool) {
	if name == sourceIPKey {
		return []string{string(s)}, false
	}
	return nil, false
}

func TestAHiddenAddressMatchesNoAllowAndEveryDeny(t *testing.T) {
	const proxy = "10.0.0.1"
	decide := func(statements string, prefix bool) Decision {
		t.Helper()
		p, err := Parse(Managed, `{"Version":"2012-10-17","Statement":[`+statements+`]}`)
		if err != nil {
			t.Fatal(err)
		}
		return Evaluate(&Request{
			Principal: &Principal{Type: User, Account: "1", UserName: "ann", Identity: []*Policy{p}},
			Action:    "s3:GetObject",
			Resource:  "arn:aws:s3:::b/" + proxy + "/k",
			Prefix:    prefix,
			Owner:     "1",
			Keys:      sourceIP(HiddenBehind(proxy)),
		})
	}
	const (
		allow    = `{"Effect":"Allow","Action":"s3:GetObject",`
		deny     = `{"Effect":"Deny","Action":"s3:GetObject",`
		allowAll = allow + `"Resource":"*"},`
	)
	when := func(condition string) string { return `"Resource":"*","Condition":{` + condition + `}}` }

	for _, rest := range []string{
		when(`"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}`),
		when(`"NotIpAddress":{"aws:sourceip":"192.0.2.0/24"}`),
		when(`"IpAddressIfExists":{"aws:SourceIp":"10.0.0.0/8"}`),
		when(`"NotIpAddressIfExists":{"aws:SourceIp":"10.0.0.0/8"}`),
		when(`"ForAllValues:IpAddress":{"aws:SourceIp":"10.0.0.0/8"}`),
		when(`"ForAnyValue:NotIpAddress":{"aws:SourceIp":"10.0.0.0/8"}`),
		when(`"StringLike":{"aws:SourceIp":"*.1"}`),
		when(`"StringNotEquals":{"aws:SourceIp":"192.0.2.1"}`),
		when(`"StringEquals":{"aws:username":"${aws:SourceIp, 'ann'}"}`),
		when(`"StringNotEquals":{"aws:username":"${aws:SourceIp}"}`),
		`"Resource":"arn:aws:s3:::b/${aws:SourceIp}/*"}`,
		`"NotResource":"arn:aws:s3:::b/${aws:SourceIp}/*"}`,
	} {
		for _, prefix := range []bool{false, true} {
			if d := decide(allow+rest, prefix); d.Outcome != ImplicitDeny || d.HiddenBy != proxy {
				t.Errorf("an Allow with %s gives %+v, want an implicit denial due to the proxy", rest, d)
			}
			if d := decide(allowAll+deny+rest, prefix); d.Outcome != ExplicitDeny || d.HiddenBy != proxy {
				t.Errorf("a Deny with %s gives %+v, want an explicit denial due to the proxy", rest, d)
			}
		}
	}

	// These decisions are the same for every address.
	const internal = `"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}`
	const forBob = internal + `,"StringEquals":{"aws:username":"bob"}`
	for statements, want := range map[string]Outcome{
		allow + when(`"Null":{"aws:SourceIp":"true"}`):            ImplicitDeny,
		allowAll + deny + when(`"Null":{"aws:SourceIp":"false"}`): ExplicitDeny,
		allow + when(forBob):                                     ImplicitDeny,
		allowAll + deny + when(forBob):                           Allowed,
		allow + when(internal) + "," + allow + `"Resource":"*"}`: Allowed,
	} {
		if d := decide(statements, false); d.Outcome != want || d.HiddenBy != "" {
			t.Errorf("%s gives %+v, want %v regardless of the proxy", statements, d, want)
		}
	}
}
