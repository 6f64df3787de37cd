package declare

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// translation converts one policy from MinIO's rules to AWS's. The result never allows more than
// the original: an Allow gains only what it implies on MinIO, and may become narrower or be dropped.
// A Deny may become wider. If a Deny cannot be expressed, the translation fails. It does not depend
// on where the policy comes from.
type translation struct {
	what string // name of the policy in notes
	// byTag replaces aws:username with the tag userTag, for users whose name differs from MinIO's.
	byTag bool
	// strict makes the translation fail if an Allow statement is unsupported.
	strict bool
	// explicit omits the statements that an Allow implies on MinIO.
	explicit bool
	// bucketPolicy applies MinIO's rules for bucket policies instead of those for users' policies.
	bucketPolicy bool
	// as060 omits the rules about tags, as releases up to 0.6.0 did.
	as060 bool
	// silo allows deleteVersion only if the policy does. A Deny is still widened as on MinIO.
	silo bool
	note func(format string, args ...any)
	// loss, if set, replaces note for a policy or statement that is dropped.
	loss func(format string, args ...any)
}

// noteLoss reports that a policy or statement is dropped.
func (t translation) noteLoss(format string, args ...any) {
	if t.loss == nil {
		t.note(format, args...)
		return
	}
	t.loss(format, args...)
}

// userTag is the tag that contains the name that a user had on MinIO.
const userTag = "minio-user"

// statementsOf returns the statements of a policy. It returns false if the policy does not parse.
func statementsOf(text string) ([]*yaml.Node, bool) {
	n, err := fromJSON(text)
	if err != nil || n.Kind != yaml.MappingNode {
		return nil, false
	}
	list := elements(member(n, "Statement"))
	return list, !slices.ContainsFunc(list, func(s *yaml.Node) bool { return s.Kind != yaml.MappingNode })
}

// translate returns the statements of the translated policy, or false if there can be none.
func (t translation) translate(text string) (all []*yaml.Node, ok bool) {
	from, ok := statementsOf(text)
	if !ok {
		t.noteLoss("%s cannot be parsed", t.what)
		return nil, false
	}
	gainsDeletion := false
	for _, s := range from {
		for _, x := range t.statement(s) {
			switch err := checkStatements(x); {
			case err == nil:
				all = append(all, x)
				gainsDeletion = gainsDeletion || impliesVersionDeletion(s) && actionsOf(x).covers(deleteVersion)
			case isDeny(s):
				t.noteLoss("%s cannot be imported, because it has an unsupported Deny statement: %s", t.what, errs.Public(err))
				return nil, false
			case t.strict:
				t.note("%s has an unsupported statement: %s", t.what, errs.Public(err))
				return nil, false
			default:
				t.noteLoss("%s was imported, but an unsupported statement was dropped: %s", t.what, errs.Public(err))
			}
		}
	}
	if gainsDeletion && !t.strict { // A strict translation is for a client, which expects MinIO's rules.
		t.noteVersionDeletion()
	}
	if len(all) == 0 && len(from) > 0 {
		t.note("%s allows nothing on Ostraka", t.what)
		return statementsOf(NothingAllowed)
	}
	if len(all) == 0 {
		t.note("%s has no statements", t.what)
	}
	return all, len(all) > 0
}

// statement returns the statements that replace s.
func (t translation) statement(s *yaml.Node) (out []*yaml.Node) {
	s, ok := t.conditions(s)
	if !ok {
		return nil
	}
	deny, all := isDeny(s), actionsOf(s)
	s3, admin := t.splitActions(all, deny)
	if admin { // MinIO ignores the resources of admin actions.
		out = append(out, newStatement(s, []string{"admin:*", "iam:*"}, []string{"*"}))
	}
	if same := equivalentAdminActions(all); len(same) > 0 && !deny && !admin {
		out = append(out, newStatement(s, same, []string{"*"}))
	}
	if len(s3.patterns) == 0 && !s3.not {
		return out
	}
	if member(s, "Resource") == nil && member(s, "NotResource") == nil {
		s = with(s, "Resource", str("*"))
	}
	if !deny {
		t.noteLosses(s, s3)
		if out = append(out, t.narrowAllow(s, s3)...); t.explicit {
			return out
		}
		return slices.Concat(out, impliedVersions(s, s3, t.silo), impliedListing(s, s3))
	}
	for _, a := range s3Names("ListBucketVersions GetObjectVersionAttributes PutBucketCORS") { // MinIO may still allow these.
		if slices.Contains(s3.alsoDenied(), a) {
			t.note("%s also denies %s on Ostraka, although MinIO might have allowed that action", t.what, a)
		}
	}
	denials := widenDeny(s, s3)
	if !t.as060 {
		denials = append(denials, deniedWithoutTags(denials)...)
	}
	return append(out, denials...)
}

// splitActions returns the S3 part of a statement's actions, and whether the statement must also
// cover all admin and IAM actions.
func (t translation) splitActions(all actionList, deny bool) (s3 actionList, admin bool) {
	s3.not = all.not
	var dropped, widened []string
	for _, p := range all.patterns {
		service, _, _ := strings.Cut(p, ":")
		switch {
		case p == "*":
			s3.patterns, admin = append(s3.patterns, "s3:*"), true
		case p == "admin:*":
			admin = true
		case service == "s3" || deny && service == "sts" && policy.KnownAction(p):
			s3.patterns = append(s3.patterns, p)
			if !policy.KnownAction(p) {
				dropped = append(dropped, p)
			}
		case deny && (service == "admin" || service == "kms" || strings.ContainsAny(service, "*?")):
			if widened = append(widened, p); service != "admin" && service != "kms" {
				s3.patterns = append(s3.patterns, p)
			}
		case adminEquivalents[p] == "":
			dropped = append(dropped, p)
		}
	}
	if all.not { // The statement covers some admin actions, unless it excludes all of them.
		return s3, deny && !admin
	}
	if slices.Sort(dropped); len(dropped) > 0 {
		verb := map[bool]string{true: "deny", false: "allow"}[deny]
		t.note("%s does not %s these MinIO-specific actions after the import: %s", t.what, verb, strings.Join(dropped, ", "))
	}
	if len(widened) > 0 && !admin {
		// Any remaining IAM action, or admin:ApplyState, would let the user remove the restriction.
		t.note("%s denies %s on MinIO; on Ostraka it denies all admin and IAM actions", t.what, strings.Join(widened, ", "))
	}
	return s3, admin || len(widened) > 0
}

// knownActions returns the patterns that match an action here.
func knownActions(patterns []string) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(p string) bool { return !policy.KnownAction(p) })
}

// widenDeny returns statements that deny at least what the Deny s, with the given actions, denies
// on MinIO. Applying it to its own result adds nothing.
func widenDeny(s *yaml.Node, actions actionList) (out []*yaml.Node) {
	more, resources := actions.alsoDenied(), stringsOf(member(s, "Resource"))
	if actions.not {
		exempt := slices.DeleteFunc(knownActions(actions.patterns), func(p string) bool {
			return slices.ContainsFunc(more, func(a string) bool { return matchesAction(p, a) })
		})
		for _, a := range spelledActions() {
			if !actions.covers(a) && !slices.Contains(more, a) && (actionList{exempt, true}).covers(a) {
				exempt = append(exempt, a)
			}
		}
		if len(exempt) == 0 {
			s = with(with(s, "NotAction", nil), "Action", str("s3:*"))
		} else {
			s = with(s, "NotAction", listOf(exempt))
		}
	} else if denied := append(knownActions(actions.patterns), more...); len(denied) > 0 {
		s = with(s, "Action", listOf(denied))
	} else {
		return nil
	}
	aclActions := slices.DeleteFunc(s3Names(objectACLActions), func(a string) bool { return !actionsOf(s).covers(a) })
	if not := member(s, "NotResource"); not != nil {
		return []*yaml.Node{with(s, "NotResource", listOf(atMost(stringsOf(not))))}
	}
	resources = atLeast(resources)
	out = append(out, with(s, "Resource", listOf(resources)))
	var objects []string // buckets that the statement covers without their objects, and those objects
	for _, r := range resources {
		if b := bucketsOf(r); b != "" && !strings.HasSuffix(b, "*") && !slices.Contains(resources, b+"/*") && !slices.Contains(objects, b) {
			objects = append(objects, b, b+"/*")
		}
	}
	if len(aclActions) > 0 && len(objects) > 0 {
		out = append(out, newStatement(s, aclActions, objects))
	}
	return out
}

// narrowAllow returns statements that allow at most what the Allow s, with the given actions,
// allows on MinIO.
func (t translation) narrowAllow(s *yaml.Node, actions actionList) []*yaml.Node {
	resources, not := atMost(stringsOf(member(s, "Resource"))), member(s, "NotResource")
	wholeBuckets := not == nil && !slices.ContainsFunc(resources, func(r string) bool { return bucketsOf(r) == "" })
	if t.bucketPolicy { // The policy has only one bucket, which BUCKET/* does not match.
		wholeBuckets = not == nil && slices.ContainsFunc(resources, func(r string) bool { return !strings.Contains(r, "/") })
	}
	less := actions.notAllowed(wholeBuckets)
	if t.silo && !actions.not {
		less = slices.DeleteFunc(less, func(a string) bool { return a == deleteVersion })
	}
	if named := slices.DeleteFunc(slices.Clone(less), func(a string) bool { return actions.not || !slices.Contains(actions.patterns, a) }); len(named) > 0 {
		t.note("%s does not allow %s on Ostraka. Listing these actions granted nothing on MinIO either, because MinIO authorizes those requests with other actions",
			t.what, strings.Join(named, ", "))
	}
	for _, a := range notAllowedWithoutTags(s, actions) {
		if !t.as060 && !slices.Contains(less, a) {
			less = append(less, a)
		}
	}
	if not != nil {
		s = with(s, "NotResource", listOf(atLeast(stringsOf(not))))
	} else {
		s = with(s, "Resource", listOf(resources))
	}
	// NotAction is much shorter than a list, but it must be limited to S3 by the resources.
	onlyS3 := not == nil && !slices.ContainsFunc(resources, func(r string) bool { return !strings.HasPrefix(r, s3ARN) })
	excluded := less
	if actions.not {
		excluded = append(knownActions(actions.patterns), less...)
	}
	// NotAction cannot grant the replication actions.
	replicates := slices.ContainsFunc(actions.patterns, func(p string) bool { return strings.Contains(strings.ToLower(p), "replicate") })
	if onlyS3 && len(excluded) > 0 && (actions.not || slices.Contains(actions.patterns, "s3:*") && !replicates) {
		return []*yaml.Node{with(with(s, "Action", nil), "NotAction", listOf(excluded))}
	}
	allowed := knownActions(actions.expand(less))
	if len(allowed) == 0 {
		return nil
	}
	return []*yaml.Node{with(with(s, "NotAction", nil), "Action", listOf(allowed))}
}

// conditions returns a copy of s with translated variables and conditions. If a condition has
// another meaning here, a Deny loses that condition, and an Allow is dropped (ok is false).
func (t translation) conditions(s *yaml.Node) (_ *yaml.Node, ok bool) {
	username := "aws:username"
	if t.byTag {
		username = "aws:PrincipalTag/" + userTag
	}
	// On MinIO, aws:userid is the user's name too.
	variables := strings.NewReplacer("${aws:username}", "${"+username+"}", "${aws:userid}", "${"+username+"}")
	s, _ = fromJSON(toJSON(s, false)) // s was read from JSON, so this cannot fail.
	eachString(s, variables.Replace)
	s = with(s, "Sid", nil) // MinIO accepts any text and duplicates. AWS's rules do not.
	all := member(s, "Condition")
	if all == nil || all.Kind != yaml.MappingNode {
		return s, true
	}
	operators := mapping()
	for i := 0; i+1 < len(all.Content); i += 2 {
		operator, block, keys := all.Content[i].Value, all.Content[i+1], mapping()
		if block.Kind != yaml.MappingNode {
			return s, true // The parser rejects it.
		}
		for j := 0; j+1 < len(block.Content); j += 2 {
			key, values := block.Content[j].Value, block.Content[j+1]
			switch {
			case strings.EqualFold(key, "aws:username") || strings.EqualFold(key, "aws:userid"):
				keys.add(username, values)
			case operator == "Null" && policy.IsAlwaysSetByMinIO(key) && len(elements(values)) == 1:
				if !strings.EqualFold(stringsOf(values)[0], "false") {
					t.note("%s: dropped a statement that had no effect on MinIO. The statement applies only if the condition key %s is missing, but MinIO always sets that key", t.what, key)
					return nil, false
				}
			case !meansSomethingElse(operator, key, stringsOf(values)):
				keys.add(key, values)
			case isDeny(s):
				t.note("%s denies more on Ostraka: the condition %s on %s was removed from a Deny statement, because MinIO and Ostraka evaluate that condition differently", t.what, operator, key)
			default:
				t.noteLoss("%s: dropped an Allow statement, because MinIO and Ostraka evaluate its condition %s on %s differently",
					t.what, operator, key)
				return nil, false
			}
		}
		if len(keys.Content) > 0 {
			operators.add(operator, keys.Node)
		}
	}
	if len(operators.Content) == 0 {
		return with(s, "Condition", nil), true
	}
	return with(s, "Condition", operators.Node), true
}

// meansSomethingElse reports whether a condition can have different results on MinIO and here.
func meansSomethingElse(operator, key string, values []string) bool {
	if !policy.IsAlwaysSetByMinIO(key) {
		return strings.EqualFold(key, "aws:principaltype")
	}
	return operator == "Null" || strings.HasSuffix(operator, "IfExists") || strings.HasPrefix(operator, "For") ||
		slices.ContainsFunc(values, func(v string) bool { return strings.Trim(v, "*") == "" })
}

// mentionsUsername reports whether a policy of MinIO depends on the user's name.
func mentionsUsername(text string) bool {
	text = strings.ToLower(meaning(text))
	return strings.Contains(text, "aws:username") || strings.Contains(text, "aws:userid")
}

// denies reports whether a policy denies anything. A policy that does not parse may do so.
func denies(text string) bool {
	list, ok := statementsOf(text)
	return !ok || slices.ContainsFunc(list, isDeny)
}

func isDeny(s *yaml.Node) bool {
	effect := member(s, "Effect")
	return effect != nil && strings.EqualFold(effect.Value, "Deny")
}

func actionsOf(s *yaml.Node) actionList {
	if not := member(s, "NotAction"); not != nil && len(elements(member(s, "Action"))) == 0 {
		return actionList{stringsOf(not), true}
	}
	return actionList{patterns: stringsOf(member(s, "Action"))}
}

// expiry returns a statement that denies everything from the given time on.
func expiry(at string) *yaml.Node {
	s, _ := fromJSON(fmt.Sprintf(`{"Effect":"Deny","Action":"*","Resource":"*",`+
		`"Condition":{"DateGreaterThanEquals":{"aws:CurrentTime":%q}}}`, at)) // This is always valid JSON.
	return s
}

// newStatement returns a statement with the effect and the conditions of like.
func newStatement(like *yaml.Node, actions, resources []string) *yaml.Node {
	s := with(mapping().Node, "Effect", member(like, "Effect"))
	return with(with(with(s, "Action", listOf(actions)), "Resource", listOf(resources)), "Condition", member(like, "Condition"))
}

// policyOf returns the policy with the given statements, as JSON.
func policyOf(statements ...*yaml.Node) string {
	w := mapping()
	w.add("Version", str("2012-10-17"))
	w.add("Statement", &yaml.Node{Kind: yaml.SequenceNode, Content: statements})
	return toJSON(w.Node, false)
}

// checkStatements returns an error if IAM would reject a managed policy with these statements.
func checkStatements(statements ...*yaml.Node) error {
	_, err := policy.Parse(policy.Long, policyOf(statements...))
	return err
}

// member returns the value of a name in a mapping, or nil.
func member(n *yaml.Node, name string) *yaml.Node {
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return n.Content[i+1]
		}
	}
	return nil
}

// with returns a copy of the mapping n in which name has the given value. nil removes the name.
func with(n *yaml.Node, name string, value *yaml.Node) *yaml.Node {
	w := mapping()
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value != name {
			w.add(n.Content[i].Value, n.Content[i+1])
		} else if value != nil {
			w.add(name, value)
			value = nil
		}
	}
	if value != nil {
		w.add(name, value)
	}
	return w.Node
}

// elements returns the entries of a list. A single value counts as a list of one, and nil as empty.
func elements(n *yaml.Node) []*yaml.Node {
	switch {
	case n == nil:
		return nil
	case n.Kind == yaml.SequenceNode:
		return n.Content
	}
	return []*yaml.Node{n}
}

func stringsOf(n *yaml.Node) (values []string) {
	for _, x := range elements(n) {
		values = append(values, x.Value)
	}
	return values
}

func listOf(values []string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode}
	for _, v := range values {
		n.Content = append(n.Content, str(v))
	}
	return n
}
