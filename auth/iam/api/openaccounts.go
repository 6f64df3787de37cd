package api

import (
	"strings"

	"github.com/ostraka/ostraka/policy"
)

// With OpenAccounts, the API accepts the abbreviated ARNs that other object stores use. This grants
// no extra access: an ARN is expanded before authorization, so policies always see the full ARN.

// expandARN inserts the caller's account into an ARN that has none, such as arn:aws:iam:::role/app.
// https://docs.ceph.com/en/latest/radosgw/STS/
func (c *call) expandARN(arn string) string {
	const none = "arn:aws:iam:::"
	if rest, ok := strings.CutPrefix(arn, none); ok && c.h.openAccounts() {
		return "arn:aws:iam::" + c.home() + ":" + rest
	}
	return arn
}

// home returns the account that an ARN without an account ID refers to, which is normally the
// caller's. For an unsigned request, which is authenticated by a token, it is the operator account,
// so that no other account can direct such requests to its own roles.
func (c *call) home() string {
	if c.id.Anonymous {
		return c.store().Operator().ID
	}
	return c.account()
}

// accountsByID inserts account IDs into those IAM ARNs in a policy (principals and resources) that
// have an account name or no account. ARNs without an account get home, the account in which the
// policy applies.
func (c *call) accountsByID(home, text string) string {
	if !c.h.openAccounts() {
		return text
	}
	return policy.NumberAccounts(text, func(name string) string {
		if name == "" {
			return home
		}
		return c.store().AccountNamed(name)
	})
}
