package policy

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func evaluatePrefix(t *testing.T, statements, key string, prefix bool) Outcome {
	t.Helper()
	x, err := Parse(Managed, `{"Version":"2012-10-17","Statement":[`+statements+`]}`)
	if err != nil {
		t.Fatalf("%s: %v", statements, err)
	}
	p := person("ann")
	p.Identity = []*Policy{x}
	return Evaluate(&Request{Principal: p, Action: "s3:GetObject", Resource: "arn:aws:s3:::b/" + key, Prefix: prefix, Owner: accountA}).Outcome
}

func onResource(effect, element, arn string) string {
	return fmt.Sprintf(`{"Effect":%q,"Action":"s3:*",%q:%q}`, effect, element, arn)
}

func TestPrefixRequests(t *testing.T) {
	const b = "arn:aws:s3:::b/"
	deny := func(element, arn string) string {
		return onResource("Allow", "Resource", "*") + "," + onResource("Deny", element, arn)
	}
	for _, c := range []struct {
		statements, prefix string
		want               Outcome
	}{
		{deny("Resource", b+"hr/*"), "", Undecided},
		{deny("Resource", b+"hr/*"), "h", Undecided},
		{deny("Resource", b+"hr/*"), "hr/2026", ExplicitDeny},
		{deny("Resource", b+"hr/*"), "hrx", Allowed},
		{deny("Resource", b+"*.key"), "public/", Undecided},
		{deny("Resource", b+"secret"), "secret", Undecided},
		{deny("Resource", b+"secret"), "secret/", Allowed},
		{deny("Resource", "arn:aws:s3:::b"), "", Allowed},
		{deny("Resource", "arn:*:s3:::other/*"), "", Allowed},
		{deny("Resource", "arn:*:s3:::b/hr/*"), "", Undecided},
		{deny("NotResource", b+"${aws:username}/*"), "ann/", Allowed},
		{deny("NotResource", b+"${aws:username}/*"), "an", Undecided},
		{deny("NotResource", b+"${aws:username}/*"), "bob/", ExplicitDeny},
		{onResource("Allow", "NotResource", b+"hr/*"), "", Undecided},
		{onResource("Allow", "NotResource", b+"hr/*"), "public/", Allowed},
		{onResource("Allow", "Resource", b+"?"), "", Undecided},
		{onResource("Allow", "Resource", b+"${*}"), "", Undecided},
	} {
		if got := evaluatePrefix(t, c.statements, c.prefix, true); got != c.want {
			t.Errorf("%s for the prefix %q: got %v, want %v", c.statements, c.prefix, got, c.want)
		}
	}
}

func TestPrefixDecisionHoldsForEveryKey(t *testing.T) {
	seed := rand.Uint64()
	rnd := rand.New(rand.NewPCG(seed, 0))
	word := func(letters string) (s string) {
		for range rnd.IntN(4) {
			s += string([]rune(letters)[rnd.IntN(len([]rune(letters)))])
		}
		return s
	}
	statement := func(effect string) string {
		return onResource(effect, []string{"Resource", "NotResource"}[rnd.IntN(2)], "arn:aws:s3:::b/"+word("aé*?")+[]string{"*", "a"}[rnd.IntN(2)])
	}
	for range 200 {
		statements, prefix := statement("Allow")+","+statement("Deny"), word("aé*")
		all := evaluatePrefix(t, statements, prefix, true)
		for i := 0; i < 10 && all != Undecided; i++ {
			key := prefix + word("aé*")
			if one := evaluatePrefix(t, statements, key, false); (one == Allowed) != (all == Allowed) {
				t.Fatalf("seed %d: %s: the prefix %q is %v, but the key %q is %v", seed, statements, prefix, all, key, one)
			}
		}
	}
}
