package policy

import (
	"encoding/base64"
	"encoding/json"
	"math/big"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"
)

// slowEvaluate is a reference evaluator that follows AWS's documentation literally. It reparses the
// policies for every request and compiles every pattern to a regular expression.
//
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_evaluation-logic_policy-eval-denyallow.html
func slowEvaluate(r *Request, keys map[string][]string) Outcome {
	s := &slowRequest{Request: r, context: slowContext(r, keys), names: slowNames(r.Principal)}
	p := r.Principal
	sameAccount := p.Account == r.Owner
	if r.Writer != "" {
		// AWS: "If the owners are different, the object owners must use an object ACL to grant
		// permissions."
		sameAccount = p.Account == r.Writer
	}

	if sameAccount && p.Type == Root && p.Boundary == nil && p.Session == nil && strings.HasSuffix(r.Action, "BucketPolicy") {
		return Allowed
	}
	// "If the enforcement code finds even one explicit deny that applies, the code returns a final
	// decision of Deny."
	for _, policies := range [][]*Policy{{r.Policy}, p.Identity, {p.Boundary}, p.Session} {
		if len(s.applying("Deny", policies)) > 0 {
			return ExplicitDeny
		}
	}
	// Collect how the resource policy's Allow statements name the principal.
	named := map[string]bool{}
	for _, st := range s.applying("Allow", []*Policy{r.Policy}) {
		if r.Writer != "" || r.Restricted && p.Account != r.Owner && p.Type != Service {
			break
		}
		for _, class := range s.speaksOf(st) {
			named[class] = true
		}
	}
	switch r.Listed {
	// An ACL acts like a resource policy that grants access to accounts or to everyone.
	case AllListed:
		named["self"] = true
	case AccountListed:
		named[s.names[p.CanonicalID]] = true
	}
	identityAllows := len(s.applying("Allow", p.Identity)) > 0
	if p.Type == FederatedUser && strings.HasSuffix(p.Issuer, ":root") {
		// The federated user was created by the root user, "which has full access".
		identityAllows = true
	}
	boundaryAllows := p.Boundary == nil || len(s.applying("Allow", []*Policy{p.Boundary})) > 0
	sessionAllows := len(s.applying("Allow", p.Session)) > 0
	if len(p.Session) == 0 {
		// "If there is no session policy, the code checks whether the principal is a role session."
		sessionAllows = p.Type != FederatedUser
	}
	isTrustPolicy := r.Policy != nil && r.Policy.Kind() == Trust || strings.HasPrefix(r.Action, "sts:AssumeRole")

	allowed := false
	switch {
	case p.Type == Anonymous || p.Type == WebIdentity || p.Type == Service:
		allowed = named["self"]
	case p.Type == Root && sameAccount && !isTrustPolicy:
		allowed = boundaryAllows && sessionAllows
	case p.Type == Root:
		allowed = named["self"] && boundaryAllows && sessionAllows
	case !sameAccount:
		trusted := identityAllows && boundaryAllows && sessionAllows
		trusting := len(named) > 0
		allowed = trusted && trusting
	case named["self"] && p.Type == User:
		allowed = sessionAllows
	case named["self"]:
		allowed = true // "Permissions granted directly to a session are not limited by an implicit deny"
	case isTrustPolicy:
		allowed = (named["issuer"] || named["account"] && identityAllows) && boundaryAllows && sessionAllows
	default:
		allowed = (identityAllows || named["issuer"]) && boundaryAllows && sessionAllows
	}
	if allowed {
		return Allowed
	}
	return ImplicitDeny
}

type slowRequest struct {
	*Request
	context map[string][]string // all condition keys, in lower case
	// maps each name for the principal to its class: self, issuer or account
	names map[string]string
}

func slowNames(p *Principal) map[string]string {
	m := map[string]string{}
	call := func(name, class string) {
		if name != "" {
			m[name] = class
		}
	}
	account := "account"
	if p.Type == Root {
		account = "self"
	}
	if p.Account != "" {
		call(p.Account, account)
		call("arn:aws:iam::"+p.Account+":root", account)
		call(p.CanonicalID, account)
	}
	switch p.Type {
	case User:
		call(p.ARN, "self")
		call(p.UniqueID, "self")
	case AssumedRole, FederatedUser:
		call(p.Issuer, "issuer")
		call(p.UniqueID, "issuer")
		call(p.ARN, "self")
	case WebIdentity:
		call("Federated "+p.ARN, "self")
	case Service:
		call("Service "+p.ARN, "self")
	}
	m["*"] = "self"
	return m
}

func slowContext(r *Request, keys map[string][]string) map[string][]string {
	m := map[string][]string{}
	for k, v := range keys {
		m[strings.ToLower(k)] = v
	}
	p := r.Principal
	set := func(k, v string) {
		delete(m, k)
		if v != "" {
			m[k] = []string{v}
		}
	}
	set("aws:principalarn", map[bool]string{true: p.Issuer, false: p.ARN}[p.Type == AssumedRole])
	set("aws:principalaccount", map[bool]string{true: "anonymous", false: p.Account}[p.Type == Anonymous])
	set("aws:principaltype", p.Type.String())
	set("aws:userid", map[bool]string{true: "anonymous", false: p.UserID}[p.Type == Anonymous])
	set("aws:username", p.UserName)
	set("aws:resourceaccount", r.Owner)
	set("s3:resourceaccount", r.Owner)
	set("aws:viaawsservice", "false")
	set("aws:principalisawsservice", "false")
	switch p.Type {
	case Anonymous:
		set("aws:principalisawsservice", "")
	case Service:
		set("aws:principalisawsservice", "true")
		set("aws:principalservicename", p.ARN)
		set("aws:principalservicenameslist", p.ARN)
	}
	for _, t := range p.Tags {
		set("aws:principaltag/"+strings.ToLower(t.Key), t.Value)
	}
	return m
}

type element = map[string]any

// applying returns the statements with this effect that apply to the request.
func (s *slowRequest) applying(effect string, policies []*Policy) (out []element) {
	for _, p := range policies {
		if p == nil {
			continue
		}
		var doc element
		if err := json.Unmarshal([]byte(p.String()), &doc); err != nil {
			panic(err)
		}
		for _, st := range slowList(doc["Statement"]) {
			st := st.(element)
			if st["Effect"] == effect && s.action(st) && s.resource(st) && s.conditions(st) && (!slowHas(st, "Principal") || len(s.speaksOf(st)) > 0) {
				out = append(out, st)
			}
		}
	}
	return out
}

func slowHas(st element, name string) bool { return st[name] != nil || st["Not"+name] != nil }

func slowList(v any) []any {
	if l, ok := v.([]any); ok {
		return l
	}
	return []any{v}
}

func (s *slowRequest) action(st element) bool {
	match := func(v any) bool {
		for _, pattern := range slowList(v) {
			if slowGlob("(?i)", pattern.(string)).MatchString(s.Action) {
				return true
			}
		}
		return false
	}
	if st["NotAction"] != nil {
		return !match(st["NotAction"]) && (st["Effect"] == "Deny" || !strings.HasPrefix(s.Action, "admin:"))
	}
	return match(st["Action"])
}

func (s *slowRequest) resource(st element) bool {
	match := func(v any) bool {
		for _, pattern := range slowList(v) {
			if pattern == "*" {
				return true
			}
			if p, ok := s.insert(pattern.(string)); ok && slowARN(p, s.Resource) {
				return true
			}
		}
		return false
	}
	switch {
	case st["NotResource"] != nil:
		return !match(st["NotResource"])
	case st["Resource"] != nil:
		return match(st["Resource"])
	}
	return true
}

// speaksOf returns the classes (self, issuer or account) under which the statement matches the
// principal.
func (s *slowRequest) speaksOf(st element) (classes []string) {
	values := func(v any) (all []string) {
		if v == "*" {
			return []string{"*"}
		}
		for class, list := range v.(element) {
			for _, one := range slowList(list) {
				name := one.(string)
				if class == "Federated" || class == "Service" {
					name = class + " " + name
				}
				all = append(all, name)
			}
		}
		return all
	}
	found := map[string]bool{}
	list := st["Principal"]
	if list == nil {
		list = st["NotPrincipal"]
	}
	if list == nil {
		return nil
	}
	everybody := false
	for _, v := range values(list) {
		if class := s.names[v]; class != "" {
			found[class] = true
		}
		everybody = everybody || v == "*"
	}
	if st["Principal"] != nil {
		for class := range found {
			classes = append(classes, class)
		}
		return classes
	}
	// NotPrincipal occurs only in a Deny. According to AWS, "you must also specify the account ARN
	// of the not-denied principal", and for a session also the role's ARN. NotPrincipal "will
	// always deny any IAM principal that has a permissions boundary policy attached".
	needed := map[PrincipalType][]string{User: {"self", "account"}, AssumedRole: {"self", "issuer", "account"}, FederatedUser: {"self", "issuer", "account"}}[s.Principal.Type]
	if needed == nil {
		needed = []string{"self"}
	}
	excepted := s.Principal.Boundary == nil
	for _, class := range needed {
		excepted = excepted && (found[class] || everybody)
	}
	if excepted {
		return nil
	}
	return []string{"self"}
}

func (s *slowRequest) conditions(st element) bool {
	block, _ := st["Condition"].(element)
	for operator, keys := range block {
		for key, values := range keys.(element) {
			if !s.condition(operator, strings.ToLower(key), slowList(values), st["Effect"] == "Allow" && st["Principal"] == nil) {
				return false
			}
		}
	}
	return true
}

// slowLists lists the multivalued condition keys that these tests use.
var slowLists = []string{"aws:tagkeys", "s3:requestobjecttagkeys"}

func (s *slowRequest) condition(operator, key string, values []any, strict bool) bool {
	have := s.context[key]
	if operator == "Null" {
		for _, v := range values {
			if slowString(v) == map[bool]string{true: "true", false: "false"}[len(have) == 0] {
				return true
			}
		}
		return false
	}
	set, base, isSet := strings.Cut(operator, ":")
	if !isSet {
		set, base = "", operator
	}
	if strings.HasSuffix(base, "IfExists") {
		if len(have) == 0 {
			return true
		}
		base = strings.TrimSuffix(base, "IfExists")
	}
	positive := strings.Replace(base, "Not", "", 1)
	negated := positive != base
	one := func(request string) bool {
		// one reports whether a request value matches any policy value, or none if the operator is
		// negated.
		for _, v := range values {
			if s.compare(positive, request, slowString(v)) {
				return !negated
			}
		}
		return negated
	}
	count := 0
	for _, v := range have {
		if one(v) {
			count++
		}
	}
	switch {
	case set == "ForAllValues":
		return count == len(have)
	case set == "ForAnyValue":
		return count > 0
	case len(have) == 0:
		return negated
	case slices.Contains(slowLists, key) && !negated && strict:
		return false
	case negated:
		return count == len(have)
	}
	return count > 0
}

func slowString(v any) string {
	switch v := v.(type) {
	case string:
		return v
	default:
		b, _ := json.Marshal(v)
		return string(b)
	}
}

// compare applies an operator that is not negated.
func (s *slowRequest) compare(operator, request, policy string) bool {
	order := func(kind string, sign int) bool {
		switch strings.TrimPrefix(operator, kind) {
		case "Equals":
			return sign == 0
		case "LessThan":
			return sign < 0
		case "LessThanEquals":
			return sign <= 0
		case "GreaterThan":
			return sign > 0
		case "GreaterThanEquals":
			return sign >= 0
		}
		panic(operator)
	}
	switch {
	case strings.HasPrefix(operator, "Numeric"):
		a, ok1 := new(big.Rat).SetString(request)
		b, ok2 := new(big.Rat).SetString(policy)
		return ok1 && ok2 && order("Numeric", a.Cmp(b))
	case strings.HasPrefix(operator, "Date"):
		a, ok1 := slowDate(request)
		b, ok2 := slowDate(policy)
		return ok1 && ok2 && order("Date", a.Compare(b))
	case operator == "IpAddress":
		if !strings.Contains(policy, "/") {
			return net.ParseIP(policy).Equal(net.ParseIP(request))
		}
		_, n, err := net.ParseCIDR(policy)
		ip := net.ParseIP(request)
		return err == nil && ip != nil && n.Contains(ip)
	case operator == "BinaryEquals":
		b, err := base64.StdEncoding.DecodeString(policy)
		return err == nil && string(b) == request
	}
	p, ok := s.insert(policy)
	if !ok {
		return false
	}
	switch operator {
	case "StringEquals":
		return slowLiteral(p) == request
	case "StringEqualsIgnoreCase", "Bool":
		return strings.EqualFold(slowLiteral(p), request)
	case "StringLike":
		return slowGlob("", p).MatchString(request)
	case "ArnEquals", "ArnLike":
		return p == "*" || slowARN(p, request)
	}
	panic(operator)
}

// Wildcard characters in a variable's value must match literally, so they are temporarily replaced
// with private-use characters.
var (
	slowShield   = strings.NewReplacer("*", "\ue000", "?", "\ue001")
	slowUnshield = strings.NewReplacer("\ue000", "*", "\ue001", "?")
)

func slowLiteral(s string) string { return slowUnshield.Replace(s) }

var slowVariable = regexp.MustCompile(`\$\{([^},]*)(?:, *'([^']*)')?\}`)

// insert substitutes the policy variables in text. ok is false if a variable has neither a value
// nor a default.
func (s *slowRequest) insert(text string) (out string, ok bool) {
	ok = true
	out = slowVariable.ReplaceAllStringFunc(text, func(v string) string {
		m := slowVariable.FindStringSubmatch(v)
		if len(m[1]) == 1 {
			return slowShield.Replace(m[1])
		}
		if have := s.context[strings.ToLower(m[1])]; len(have) == 1 {
			return slowShield.Replace(have[0])
		}
		ok = ok && strings.Contains(v, "'")
		return slowShield.Replace(m[2])
	})
	return out, ok
}

func slowGlob(flags, pattern string) *regexp.Regexp {
	e := regexp.QuoteMeta(pattern)
	e = strings.ReplaceAll(strings.ReplaceAll(e, `\*`, `.*`), `\?`, `.`)
	return regexp.MustCompile("(?s)" + flags + "^" + slowLiteral(strings.NewReplacer("\ue000", `\*`, "\ue001", `\?`).Replace(e)) + "$")
}

// slowARN matches each of the six ARN components separately.
func slowARN(pattern, arn string) bool {
	a, b := strings.SplitN(pattern, ":", 6), strings.SplitN(arn, ":", 6)
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if !slowGlob("", a[i]).MatchString(b[i]) {
			return false
		}
	}
	return true
}

func slowDate(s string) (time.Time, bool) {
	for _, form := range []string{"2006", "2006-01", "2006-01-02", "2006-01-02T15:04Z07:00", time.RFC3339} {
		if t, err := time.Parse(form, s); err == nil {
			return t, true
		}
	}
	n, ok := new(big.Int).SetString(s, 10)
	if !ok {
		return time.Time{}, false
	}
	return time.Unix(n.Int64(), 0), true
}
