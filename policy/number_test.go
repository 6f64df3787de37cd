package policy

import "testing"

func TestAccountsOfPrincipalsAreNamedByTheirIDs(t *testing.T) {
	id := func(name string) string {
		return map[string]string{"": "444444444444", "research": "111111111111", "sales": "222222222222"}[name]
	}
	for _, c := range []struct{ name, is, want string }{
		{"the root user", `{"Statement":{"Principal":{"AWS":"arn:aws:iam::research:root"}}}`, `{"Statement":{"Principal":{"AWS":"arn:aws:iam::111111111111:root"}}}`},
		{"several, in lists", `{"Statement":[{"Principal":{"AWS":["arn:aws:iam::sales:user/a", "arn:aws:iam::research:role/r"]}},{"NotPrincipal":{"AWS":"arn:aws:iam::sales:root"}}]}`,
			`{"Statement":[{"Principal":{"AWS":["arn:aws:iam::222222222222:user/a", "arn:aws:iam::111111111111:role/r"]}},{"NotPrincipal":{"AWS":"arn:aws:iam::222222222222:root"}}]}`},
		{"no account, in the policy of a role", `{"Statement":{"Principal":{"AWS":["arn:aws:iam:::user/a"],"Federated":"arn:aws:iam:::oidc-provider/idp.example"}}}`,
			`{"Statement":{"Principal":{"AWS":["arn:aws:iam::444444444444:user/a"],"Federated":"arn:aws:iam::444444444444:oidc-provider/idp.example"}}}`},
		{"a session of a role", `{"Statement":{"Principal":{"AWS":"arn:aws:iam:::assumed-role/r/s"}}}`, `{"Statement":{"Principal":{"AWS":"arn:aws:sts::444444444444:assumed-role/r/s"}}}`},
		{"resources without account", `{"Statement":[{"Resource":["arn:aws:iam:::role/*","arn:aws:s3:::b"]},{"Principal":{"AWS":"arn:aws:iam:::root"},"NotResource":"arn:aws:iam:::user/a"}]}`,
			`{"Statement":[{"Resource":["arn:aws:iam::444444444444:role/*","arn:aws:s3:::b"]},{"Principal":{"AWS":"arn:aws:iam::444444444444:root"},"NotResource":"arn:aws:iam::444444444444:user/a"}]}`},
		{"an unknown account", `{"Statement":{"Principal":{"AWS":"arn:aws:iam::nobody:root"}}}`, ""},
		{"an ID, a wildcard, and a value that is not an ARN", `{"Statement":{"Principal":{"AWS":["arn:aws:iam::333333333333:root","*","sales",1,{"AWS":"arn:aws:iam::sales:root"}]}}}`, ""},
		{"a name elsewhere in the policy", `{"Statement":{"Resource":"arn:aws:iam::sales:root","Sid":"arn:aws:iam::sales:root"}}`, ""},
		{"no JSON", `{"Statement":`, ""},
		{"no object", `[]`, ""},
	} {
		if c.want == "" {
			c.want = c.is
		}
		if got := NumberAccounts(c.is, id); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
