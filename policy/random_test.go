package policy

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// writer generates random policies from a small vocabulary, so that they often match the requests.
type writer struct{ *rand.Rand }

func (w writer) pick(from ...string) string { return from[w.IntN(len(from))] }

// some picks one to three values from the arguments and returns them as a string or a list.
func (w writer) some(from ...string) any {
	if w.IntN(2) == 0 {
		return w.pick(from...)
	}
	var list []any
	for range 1 + w.IntN(3) {
		list = append(list, w.pick(from...))
	}
	return list
}

var (
	randomActions   = []string{"s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket", "s3:GetBucketPolicy"}
	randomResources = []string{"arn:aws:s3:::b", "arn:aws:s3:::b/k", "arn:aws:s3:::b/home/ann/k", "arn:aws:s3:::b/a:b", "arn:aws:s3:::bb/k"}
	randomPeople    = []string{"nobody", "root", "ann", "bob", "session", "federated", "federated root", "logging"}
	randomKeys      = map[string][]string{ // Each key maps to the values that a request can have.
		"s3:prefix": {"", "a", "ann", "home/ann", "A*"}, "s3:max-keys": {"1", "10", "1.5", "x"}, "s3:signatureAge": {"5", "500"},
		"aws:CurrentTime": {"2026-01-01T00:00:00Z", "2026-06-01T00:00:00Z"}, "aws:EpochTime": {"1767225600", "12"},
		"aws:SourceIp": {"192.0.2.9", "2001:db8::1", "::ffff:192.0.2.9"}, "aws:SecureTransport": {"true", "false"},
		"aws:SourceArn": {"arn:aws:s3:::b", "arn:aws:sns:eu-west-1:111122223333:b:c"}, "aws:TagKeys": {"a", "ann", "team"},
	}
)

// statement generates a random statement for a policy of the given kind.
func (w writer) statement(kind Kind) element {
	st := element{"Effect": w.pick("Allow", "Allow", "Deny")}
	not := func(name string) string {
		if w.IntN(6) == 0 {
			return "Not" + name
		}
		return name
	}
	st[not("Action")] = w.some(append([]string{"*", "s3:*", "s3:Get*", "S3:*object", "s3:?etObject"}, randomActions...)...)
	st[not("Resource")] = w.some("*", "arn:aws:s3:::b", "arn:aws:s3:::b/*", "arn:aws:s3:::b*", "arn:aws:s3:::*/k", "arn:aws:s3:::b/?",
		"arn:aws:s3:::b/home/${aws:username}/*", "arn:aws:s3:::b/${aws:username, 'k'}", "arn:*:s3:*:*:b/a:*", "arn:aws:s3:::*/${s3:prefix}/k")
	if kind == Bucket {
		// Sort the names, because the seed does not determine map iteration order.
		names := slices.Sorted(maps.Keys(named))
		names = slices.DeleteFunc(names, func(name string) bool { return strings.Contains(name, "google") || strings.Contains(name, "provider") })
		element := "Principal"
		if st["Effect"] == "Deny" {
			element = not(element)
		}
		st[element] = json.RawMessage(named[w.pick(names...)])
	}
	if w.IntN(2) == 0 {
		block := element{}
		for range 1 + w.IntN(2) {
			operator, key, values := w.condition()
			block[operator] = element{key: values}
		}
		st["Condition"] = block
	}
	return st
}

func (w writer) condition() (operator, key string, values any) {
	set := w.pick("", "", "ForAllValues:", "ForAnyValue:")
	orAbsent := w.pick("", "", "IfExists")
	order := w.pick("Equals", "NotEquals", "LessThan", "LessThanEquals", "GreaterThan", "GreaterThanEquals")
	switch w.IntN(7) {
	case 0:
		return set + "Numeric" + order + orAbsent, w.pick("s3:max-keys", "s3:signatureAge"), w.some("1", "10", "1.5", "-2")
	case 1:
		return set + "Date" + order + orAbsent, w.pick("aws:CurrentTime", "aws:EpochTime"), w.some("2026", "2026-06-01T00:00:00Z", "12")
	case 2:
		return set + w.pick("IpAddress", "NotIpAddress") + orAbsent, "aws:SourceIp", w.some("192.0.2.0/24", "2001:db8::/32", "192.0.2.9", "0.0.0.0/0")
	case 3:
		return set + w.pick("ArnLike", "ArnEquals", "ArnNotLike", "ArnNotEquals") + orAbsent, "aws:SourceArn",
			w.some("arn:aws:s3:::b", "arn:aws:*:*:*:b*", "arn:aws:sns:*:b:c", "*", "arn:aws:s3:::${s3:prefix}")
	case 4:
		return "Null", w.pick("s3:prefix", "aws:TagKeys", "aws:username", "aws:SourceVpc"), w.some("true", "false")
	case 5:
		return set + "Bool" + orAbsent, "aws:SecureTransport", w.some("true", "false")
	}
	key = w.pick("s3:prefix", "aws:username", "aws:PrincipalType", "aws:TagKeys")
	text := w.pick("Equals", "NotEquals", "EqualsIgnoreCase", "NotEqualsIgnoreCase", "Like", "NotLike")
	return set + "String" + text + orAbsent, key, w.some("", "a", "ANN", "ann", "*a*", "a?n", "${aws:username}", "*${aws:username}", "${*}", "${aws:username, 'A*'}", "User")
}

func (w writer) policy(t *testing.T, kind Kind) *Policy {
	for range 100 {
		doc := element{"Version": "2012-10-17"}
		var list []any
		for range 1 + w.IntN(3) {
			list = append(list, w.statement(kind))
		}
		doc["Statement"] = list
		source, err := json.Marshal(doc)
		if err != nil {
			t.Fatal(err)
		}
		if p, err := parseAs(kind, string(source)); err == nil {
			return p
		} else if kind != Bucket || !strings.Contains(err.Error(), "apply") && !strings.Contains(err.Error(), "resource") {
			// Only a bucket policy can be invalid with this vocabulary.
			t.Fatalf("%s: %v", source, err)
		}
	}
	t.Fatal("none of 100 random bucket policies is valid")
	return nil
}

// request generates a random request with its principal, policies and condition keys.
func (w writer) request(t *testing.T) (*Request, someKeys) {
	p := people(w.pick(randomPeople...))
	if p.Type != Anonymous && p.Type != Root && p.Type != Service {
		for range w.IntN(3) {
			p.Identity = append(p.Identity, w.policy(t, Managed))
		}
		if w.IntN(3) == 0 {
			p.Boundary = w.policy(t, Managed)
		}
		if p.Type != User {
			for range w.IntN(3) {
				p.Session = append(p.Session, w.policy(t, Managed))
			}
		}
	}
	keys := someKeys{}
	for _, key := range []string{"s3:prefix", "s3:max-keys", "s3:signatureAge", "aws:CurrentTime", "aws:EpochTime", "aws:SourceIp", "aws:SecureTransport", "aws:SourceArn", "aws:TagKeys"} {
		if w.IntN(4) > 0 {
			keys[key] = []string{w.pick(randomKeys[key]...)}
		}
		if key == "aws:TagKeys" && w.IntN(2) == 0 {
			keys[key] = append(keys[key], w.pick(randomKeys[key]...))
		}
	}
	r := &Request{Principal: p, Action: w.pick(randomActions...), Resource: w.pick(randomResources...), Owner: w.pick(accountA, accountA, accountB), Keys: keys}
	if w.IntN(4) == 0 && strings.HasPrefix(r.Action, "s3:") && strings.Contains(r.Action, "Object") {
		r.Writer, r.Restricted = w.pick("", "", accountA, accountB), w.IntN(2) == 0
		if p.CanonicalID != "" {
			r.Listed = Listed(w.IntN(3))
		}
	}
	if w.IntN(3) > 0 {
		r.Policy = w.policy(t, Bucket)
	}
	return r, keys
}

func describe(r *Request) string {
	var b strings.Builder
	text, _ := json.MarshalIndent(struct {
		Who, Action, Resource, Owner string
		Keys                         any
	}{r.Principal.ARN, r.Action, r.Resource, r.Owner, r.Keys}, "", " ")
	b.Write(text)
	for name, list := range map[string][]*Policy{"bucket": {r.Policy}, "identity": r.Principal.Identity, "boundary": {r.Principal.Boundary}, "session": r.Principal.Session} {
		for _, p := range list {
			if p != nil {
				b.WriteString("\n" + name + ": " + p.String())
			}
		}
	}
	return b.String()
}

func rounds() uint64 {
	if testing.Short() {
		return 1000
	}
	return 10000
}

func TestRandomPoliciesMatchTheReferenceEvaluator(t *testing.T) {
	seen := map[Outcome]int{}
	for seed := range rounds() {
		w := writer{rand.New(rand.NewPCG(seed, 1))}
		r, keys := w.request(t)
		got, want := Evaluate(r), slowEvaluate(r, keys)
		seen[got.Outcome]++
		if got.Outcome != want {
			t.Fatalf("seed %d: got %v by %v, want %v\n%s", seed, got.Outcome, got.Source, want, describe(r))
		}
	}
	for _, o := range []Outcome{Allowed, ImplicitDeny, ExplicitDeny} {
		if seen[o] < int(rounds()/20) {
			t.Errorf("only %d requests are %v", seen[o], o)
		}
	}
}

// unreadKeys reports one key as unread.
type unreadKeys struct {
	someKeys
	unread string
}

func (k unreadKeys) ConditionKey(name string) ([]string, bool) {
	if name == k.unread {
		return nil, true
	}
	return k.someKeys.ConditionKey(name)
}

// If Evaluate reaches a decision while a condition key is still unread, the decision must hold for
// every value of that key. Evaluate must reach a decision if no policy uses the key.
func TestEarlyDecisionsHoldForAllKeyValues(t *testing.T) {
	early, late := 0, 0
	for seed := range rounds() / 2 {
		w := writer{rand.New(rand.NewPCG(seed, 2))}
		r, keys := w.request(t)
		r.Keys = unreadKeys{keys, "s3:prefix"}
		got := Evaluate(r)
		if got.Outcome == Undecided {
			if late++; !strings.Contains(describe(r), "s3:prefix") {
				t.Fatalf("seed %d: undecided without a reason\n%s", seed, describe(r))
			}
			continue
		}
		early++
		r.Keys = keys
		for _, value := range append([]string{"-"}, randomKeys["s3:prefix"]...) {
			if keys["s3:prefix"] = []string{value}; value == "-" {
				delete(keys, "s3:prefix")
			}
			if then := Evaluate(r); (then.Outcome == Allowed) != (got.Outcome == Allowed) {
				t.Fatalf("seed %d: %v before s3:prefix is read, and %v once it is %q\n%s", seed, got.Outcome, then.Outcome, value, describe(r))
			}
		}
	}
	if early == 0 || late == 0 {
		t.Errorf("%d requests were decided early and %d late, want some of each", early, late)
	}
}

// A wildcard pattern must match the same strings and ARNs as the equivalent regular expression.
func TestWildcardsMatchAsARegularExpression(t *testing.T) {
	for seed := range rounds() * 3 {
		w := writer{rand.New(rand.NewPCG(seed, 3))}
		word := func(letters string, most int) string {
			var b strings.Builder
			for range w.IntN(most) {
				b.WriteString(w.pick(strings.Split(letters, "")...))
			}
			return b.String()
		}
		comparePatterns(t, word("aabé:**?", 9), word("aaabé:", 9))
		comparePatterns(t, "a:b:*:"+word("ab:**?", 12), "a:b:"+word("aab:", 14))
	}
}

func FuzzPattern(f *testing.F) {
	f.Add("a*b?c", "aXbYc")
	f.Add("arn:aws:s3:*:*:b/*", "arn:aws:s3:::b/k:1")
	f.Fuzz(func(t *testing.T, pattern, text string) {
		if utf8.ValidString(pattern) && utf8.ValidString(text) && len(pattern) < 200 && !strings.ContainsAny(pattern+text, "\ue000\ue001") {
			comparePatterns(t, pattern, text)
		}
	})
}

func comparePatterns(t *testing.T, pattern, s string) {
	p, _ := compile(pattern, syntax{wildcards: true})
	want := slowGlob("", pattern).MatchString(s)
	if got := matchParts(p.parts, nil, s, 0, false, new(int)); got != want {
		t.Fatalf("%q and %q: got %v, want %v", pattern, s, got, want)
	}
	if got := overlaps(p, text(s)); got != want {
		t.Fatalf("%q overlaps %q: got %v, want %v", pattern, s, got, want)
	}
	if strings.Count(pattern, ":") >= arnColons {
		if got, want := matchParts(p.parts, nil, s, arnColons, false, new(int)), slowARN(pattern, s); got != want {
			t.Fatalf("as ARNs %q and %q: got %v, want %v", pattern, s, got, want)
		}
	}
}
