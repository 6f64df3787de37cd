package declare

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// This file adds to a translation what an Allow implies on MinIO, and reports what it implies there
// but not here.

// NothingAllowed is a policy without effect: every caller may use its only action anyway.
const NothingAllowed = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:GetCallerIdentity","Resource":"*"}]}`

// MinIOPolicies returns MinIO's built-in policies by name, in MinIO's form.
func MinIOPolicies() map[string]string {
	allow := func(actions string) string {
		return `{"Effect":"Allow","Action":["` + strings.Join(strings.Fields(actions), `","`) + `"],"Resource":["arn:aws:s3:::*"]}`
	}
	document := func(statements string) string { return `{"Version":"2012-10-17","Statement":[` + statements + `]}` }
	return map[string]string{
		"readwrite":    document(allow("s3:*")),
		"readonly":     document(allow("s3:GetBucketLocation s3:GetObject")),
		"writeonly":    document(allow("s3:PutObject")),
		"consoleAdmin": document(`{"Effect":"Allow","Action":["admin:*"]},{"Effect":"Allow","Action":["kms:*"]},` + allow("s3:*")),
		"diagnostics": document(allow("admin:Profiling admin:ServerTrace admin:ConsoleLog admin:ServerInfo admin:TopLocksInfo " +
			"admin:OBDInfo admin:BandwidthMonitor admin:Prometheus")),
	}
}

// TranslateMinIOPolicy translates an identity-based policy that a MinIO client sends. what names the
// policy in the notes, which describe each difference in meaning. Unlike an import, it fails with
// errs.Invalid instead of dropping an unsupported statement or a misspelled action.
// silo selects the rules of Silo, a fork of MinIO.
func TranslateMinIOPolicy(what, text string, silo bool) (translated string, notes []string, err error) {
	const op = "declare.TranslateMinIOPolicy"
	if text, err = normalizeElements(what, text); err != nil {
		return "", nil, err
	}
	from, _ := statementsOf(text) // translate reports a syntax error.
	for _, s := range from {
		if effect := member(s, "Effect"); effect == nil || effect.Value != "Allow" && effect.Value != "Deny" {
			return "", nil, errs.E(op, errs.Invalid, what+" has a statement whose Effect is not Allow or Deny")
		}
		actions := actionsOf(s).patterns
		if len(actions) == 0 {
			return "", nil, errs.E(op, errs.Invalid, what+" has a statement without an Action")
		}
		for _, a := range actions {
			service, _, _ := strings.Cut(a, ":")
			if !slices.Contains([]string{"*", "admin", "kms", "sts"}, service) && !isMinIOOnly(a) && !(service == "s3" && policy.KnownAction(a)) {
				return "", nil, errs.E(op, errs.Invalid, fmt.Sprintf("%s has the action %q, which does not exist on MinIO", what, a))
			}
			if service == "s3" && member(s, "Resource") == nil && member(s, "NotResource") == nil {
				return "", nil, errs.E(op, errs.Invalid, what+" has a statement with S3 actions but without a Resource")
			}
		}
	}
	t := translation{what: what, strict: true, silo: silo, note: collectNotes(&notes)}
	statements, ok := t.translate(text)
	if !ok {
		return "", nil, errs.E(op, errs.Invalid, strings.Join(notes, "; "))
	}
	return policyOf(statements...), notes, checkStatements(statements...)
}

// TranslateMinIOSessionPolicy is like TranslateMinIOPolicy for the policy of temporary credentials.
// It returns one policy for each statement, because a translation can exceed the size limit of a
// single session policy.
func TranslateMinIOSessionPolicy(text string, silo bool) (policies []string, err error) {
	translated, _, err := TranslateMinIOPolicy("the session policy", text, silo)
	if err != nil {
		return nil, err
	}

	statements, _ := statementsOf(translated) // A translation always parses, and has a statement.
	for _, s := range statements {
		policies = append(policies, policyOf(s))
	}
	return policies, nil
}

// statementElements lists the elements that a statement of an identity-based policy can have.
var statementElements = strings.Fields("Sid Effect Principal Action NotAction Resource NotResource Condition")

// normalizeElements rewrites a policy as MinIO reads it: element names can have any case, and
// Principal is ignored. It rejects repeated elements and unknown elements of a statement, because
// they may contain a restriction. It returns a policy that does not parse unchanged.
func normalizeElements(what, text string) (string, error) {
	normalize := func(n *yaml.Node, names []string, allowOthers bool) error {
		const op = "declare.TranslateMinIOPolicy"
		seen := map[int]bool{}
		for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
			name := n.Content[i].Value
			switch j := slices.IndexFunc(names, func(known string) bool { return strings.EqualFold(known, name) }); {
			case j < 0 && !allowOthers:
				return errs.E(op, errs.Invalid, fmt.Sprintf("%s has a statement with the unknown element %q", what, name))
			case seen[j]:
				return errs.E(op, errs.Invalid, fmt.Sprintf("%s repeats the element %s", what, names[j]))
			case j >= 0:
				seen[j], n.Content[i] = true, str(names[j])
			}
		}
		return nil
	}
	n, err := fromJSON(text)
	if err != nil {
		return text, nil
	}
	if err := normalize(n, []string{"Statement"}, true); err != nil {
		return "", err
	}
	for _, s := range elements(member(n, "Statement")) {
		if err := normalize(s, statementElements, false); err != nil {
			return "", err
		}
		if member(s, "Principal") != nil {
			*s = *with(s, "Principal", nil)
		}
	}
	return toJSON(n, false), nil
}

// IsBlankMinIOPolicy reports whether the policy in a request for a service account is absent, or has
// neither a version nor statements. MinIO then gives the account all permissions of its parent.
func IsBlankMinIOPolicy(text []byte) bool {
	isBlank, _ := parseBlankPolicy(text)
	return isBlank
}

// InheritsOnMinIO reports whether a service account with this stored policy has all permissions of its
// parent. Unlike in a request, an empty list of statements denies everything.
func InheritsOnMinIO(text []byte) bool {
	isBlank, hasList := parseBlankPolicy(text)
	return isBlank && !hasList
}

// parseBlankPolicy returns IsBlankMinIOPolicy, and whether the policy has a list of statements.
func parseBlankPolicy(text []byte) (isBlank, hasList bool) {
	var p struct {
		Version   string
		Statement []json.RawMessage
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields() // A misspelled element must not lift all restrictions.
	isBlank = len(text) == 0 || d.Decode(&p) == nil && p.Version == "" && len(p.Statement) == 0
	return isBlank, p.Statement != nil
}

// collectNotes returns a function that adds a note to a list, unless the list contains it.
func collectNotes(list *[]string) func(format string, args ...any) {
	return func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !slices.Contains(*list, text) {
			*list = append(*list, text)
		}
	}
}

// isMinIOOnly reports whether action is one of the S3 actions that MinIO has but AWS lacks.
func isMinIOOnly(action string) bool {
	return slices.Contains(s3Names("HeadBucket ForceDeleteBucket ListenNotification ListenBucketNotification PutObjectFanOut "+
		"DeleteBucketCors ResetBucketReplicationState"), action)
}

// adminEquivalents maps MinIO's read-only admin actions to the actions for the same requests here.
// Actions that change identities have no safe equivalent, because IAM divides them differently.
var adminEquivalents = map[string]string{
	"admin:ServerInfo":       "admin:GetInfo",
	"admin:Profiling":        "admin:GetProfile",
	"admin:DataUsageInfo":    "admin:GetUsage",
	"admin:GetBucketQuota":   "admin:GetQuotas",
	"admin:ListUsers":        "iam:ListUsers iam:ListAttachedUserPolicies iam:ListGroupsForUser",
	"admin:GetUser":          "iam:GetUser iam:ListAttachedUserPolicies iam:ListGroupsForUser",
	"admin:ListGroups":       "iam:ListGroups",
	"admin:GetGroup":         "iam:GetGroup iam:ListAttachedGroupPolicies",
	"admin:GetPolicy":        "iam:GetPolicy iam:GetPolicyVersion",
	"admin:ListUserPolicies": "iam:ListPolicies iam:GetPolicyVersion",
}

func equivalentAdminActions(l actionList) (actions []string) {
	for _, p := range l.patterns {
		if !l.not {
			actions = append(actions, strings.Fields(adminEquivalents[p])...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(actions)))
}

// versionActions lists pairs of actions. On MinIO, an Allow of the first also allows the requests
// for which AWS checks the second.
var versionActions = [][2]string{
	{"s3:GetObject", "s3:GetObjectVersion"},
	{"s3:GetObjectVersion", "s3:GetObject"},
	{"s3:DeleteObject", "s3:DeleteObjectVersion"},
	{"s3:ListBucket", "s3:ListBucketVersions"},
	{"s3:GetObjectTagging", "s3:GetObjectVersionTagging"},
	{"s3:PutObjectTagging", "s3:PutObjectVersionTagging"},
	{"s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging"},
}

// deleteVersion is the action that erases a version. MinIO decides such a request by s3:DeleteObject.
// Silo, a fork of MinIO, follows AWS since its release of 2026-09-03 (its advisory SN-2026-010).
const deleteVersion = "s3:DeleteObjectVersion"

// implied returns the version actions that an Allow of l implies on MinIO, or on Silo, but does not
// cover. An action that NotAction excludes is never implied.
func (l actionList) implied(silo bool) (more []string) {
	for _, pair := range versionActions {
		if silo && pair[1] == deleteVersion {
			continue
		}
		if !l.not && l.covers(pair[0]) && !l.covers(pair[1]) {
			more = append(more, pair[1])
		}
	}
	return more
}

// impliesVersionDeletion reports whether s is an Allow that gains deleteVersion under MinIO's rules.
func impliesVersionDeletion(s *yaml.Node) bool {
	return !isDeny(s) && slices.Contains(actionsOf(s).implied(false), deleteVersion)
}

// noteVersionDeletion reports that the translation has gained deleteVersion. A source does not always
// show that it is Silo.
func (t translation) noteVersionDeletion() {
	remedy := "add a Deny of that action to the policy"
	if t.bucketPolicy {
		remedy = "remove s3:DeleteObject from the policy, or add a Deny of " + deleteVersion + ", which also applies to users"
	}
	t.note("%s now allows %s (erasing versions), which s3:DeleteObject implies on MinIO, but not on Silo. To take it away, %s",
		t.what, deleteVersion, remedy)
}

// impliedVersions returns the statement that allows the version actions that the Allow s implies.
func impliedVersions(s *yaml.Node, actions actionList, silo bool) []*yaml.Node {
	more := actions.implied(silo)
	if len(more) == 0 {
		return nil
	}
	x := newStatement(s, more, atMost(stringsOf(member(s, "Resource"))))
	if not := member(s, "NotResource"); not != nil {
		x = with(with(x, "Resource", nil), "NotResource", listOf(atLeast(stringsOf(not))))
	}
	return []*yaml.Node{x}
}

// listingActions are the only actions on a bucket that the resource BUCKET/* allows here. On MinIO,
// it also allows deleting the bucket and changing its settings, which its authors rarely intend.
const listingActions = "ListBucket ListBucketVersions ListBucketMultipartUploads GetBucketLocation"

// impliedBuckets returns the buckets that the resources of s match only under MinIO's rules.
func impliedBuckets(s *yaml.Node) []string {
	resources := stringsOf(member(s, "Resource"))
	return atLeast(resources)[len(resources):]
}

// impliedListing returns the statement that allows listing the buckets that the Allow s names only
// as BUCKET/*. MinIO allows that only in users' policies.
func impliedListing(s *yaml.Node, actions actionList) []*yaml.Node {
	buckets, candidates := impliedBuckets(s), s3Names(listingActions)
	if slices.Contains(buckets, s3ARN+"*") {
		candidates = append(candidates, "s3:ListAllMyBuckets")
	}
	more := actions.implied(false) // Silo differs only in an action on objects.
	less := actions.notAllowed(true)
	allowed := slices.DeleteFunc(candidates, func(a string) bool {
		return !actions.covers(a) && !slices.Contains(more, a) || slices.Contains(less, a)
	})
	if len(buckets) == 0 || len(allowed) == 0 {
		return nil
	}
	return []*yaml.Node{newStatement(s, allowed, buckets)}
}

// noteLosses reports the requests that the Allow s allows on MinIO, but its translation does not.
func (t translation) noteLosses(s *yaml.Node, actions actionList) {
	settings := slices.ContainsFunc(policy.BucketActions(), func(a string) bool {
		return actions.covers(a) && !slices.Contains(s3Names(listingActions), a)
	})
	if buckets := impliedBuckets(s); len(buckets) > 0 && settings && !t.bucketPolicy {
		t.note("%s applies only to the objects in %s. It does not allow creating, deleting or configuring the bucket, or reading bucket settings; "+
			"to allow that, add the bucket as a resource", t.what, strings.Join(buckets, ", "))
	}
	// MinIO checks ACL requests against the bucket. Here they need the bucket and all of its objects.
	resources := stringsOf(member(s, "Resource"))
	anyBucket := slices.ContainsFunc(resources, func(r string) bool { return bucketsOf(r) != "" && !(t.bucketPolicy && strings.Contains(r, "/")) })
	whole := !slices.ContainsFunc(resources, func(r string) bool {
		b := bucketsOf(r)
		return !slices.Contains(resources, b) || !strings.HasSuffix(b, "*") && !slices.Contains(resources, b+"/*")
	})
	for _, verb := range []string{"s3:Get", "s3:Put"} {
		if anyBucket && actions.covers(verb+"BucketPolicy") && !(whole && actions.covers(verb+"BucketAcl") && actions.covers(verb+"ObjectAcl")) {
			t.note("%s allows fewer ACL requests than on MinIO, where the action %sBucketPolicy also covers ACL requests", t.what, verb)
		}
	}
	for _, pair := range versionActions {
		if actions.not && actions.covers(pair[0]) && !actions.covers(pair[1]) {
			t.note("%s does not allow %s on Ostraka, because the policy's NotAction excludes that action", t.what, pair[1])
		}
	}
}
