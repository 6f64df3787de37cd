package declare

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// This file translates bucket policies. MinIO applies a bucket policy only to anonymous requests, so
// only statements for the principal * have an effect there. Unlike in a user's policy, the resource
// BUCKET/* never matches the bucket itself.
//
// `mc anonymous` edits a policy by removing the actions that it knows. If it saw the version actions
// that a policy implies, it would keep them, and versions would stay public after
// `mc anonymous set none`. Implied statements are therefore added only in MinIO mode, which hides
// them from GetBucketPolicy and derives them again at each PutBucketPolicy.

// impliedSid is the prefix of the IDs of implied statements.
const impliedSid = "ImpliedByMinIOMode"

// bucketRules selects the rules by which a bucket policy is translated.
type bucketRules uint8

const (
	currentRules bucketRules = iota
	// rulesOf060 are the rules of releases up to 0.6.0, which wrongly let an Allow on BUCKET/* list
	// the bucket. They serve only to recognize the policies that those releases stored.
	rulesOf060
	// rulesOfSilo are like currentRules, but allow deleteVersion only if the policy does.
	rulesOfSilo
)

// rulesFor returns the current rules for the policies of MinIO or, if silo is true, of Silo.
func rulesFor(silo bool) bucketRules {
	if silo {
		return rulesOfSilo
	}
	return currentRules
}

// TranslateMinIOBucketPolicy translates a bucket policy from a MinIO server. minioMode tells whether
// the store runs with --compat minio. The result is empty if no statement is left. notes describes
// each difference in meaning. It fails with errs.Invalid if the policy does not parse or a Deny
// cannot be expressed.
func TranslateMinIOBucketPolicy(bucket, text string, minioMode, silo bool) (translated string, notes []string, err error) {
	return rulesFor(silo).translate(bucket, text, minioMode)
}

func (rules bucketRules) translate(bucket, text string, minioMode bool) (translated string, notes []string, err error) {
	const op = "declare.TranslateMinIOBucketPolicy"
	t := translation{what: "the policy of bucket " + bucket, explicit: true, note: collectNotes(&notes)}
	t.bucketPolicy = rules != rulesOf060
	t.silo = rules == rulesOfSilo
	t.as060 = rules == rulesOf060
	from, ok := statementsOf(text)
	if !ok {
		return "", nil, errs.E(op, errs.Invalid, t.what+" cannot be parsed")
	}
	// A Deny for * would also lock out users. If only the Deny were limited to anonymous requests, an
	// Allow would give every user the access that the Deny withholds. So would an Allow that only
	// signed requests can satisfy.
	anonymousOnly := slices.ContainsFunc(from, func(s *yaml.Node) bool { return isDeny(s) && isForEveryone(s) || needsLimit(s) })
	if anonymousOnly {
		t.note("%s has a Deny or depends on the caller, so its statements got the condition aws:PrincipalType = Anonymous, "+
			"and do not affect users", t.what)
	}
	if anonymousOnly && !minioMode {
		t.note("without --compat minio, `mc anonymous set none` cannot revoke %s: use `aws s3api delete-bucket-policy` instead", t.what)
	}
	var all []*yaml.Node
	for _, s := range from {
		if !isForEveryone(s) {
			t.note("%s was imported without a statement for named principals; MinIO ignores such statements", t.what)
			continue
		}
		if !anonymousOnly {
			t.noteEveryone(s)
		}
		var list []*yaml.Node
		for _, x := range t.statement(s) {
			list = append(list, x)
			if rules == rulesOf060 && !isDeny(x) {
				list = append(list, impliedListing(x, actionsOf(x))...)
			}
		}
		if more := actionsOf(s).implied(t.silo); !isDeny(s) && !minioMode && len(more) > 0 {
			t.note("%s does not allow %s; MinIO grants these actions implicitly, but Ostraka grants them implicitly only with --compat minio", t.what, strings.Join(more, ", "))
		}
		for _, x := range list {
			switch x, err := fitToBucket(bucket, x); {
			case err != nil && isDeny(s):
				return "", notes, errs.E(op, errs.Invalid, t.what+" has an unsupported Deny statement: "+errs.Public(err))
			case err != nil:
				t.note("%s was imported without an unsupported statement: %s", t.what, errs.Public(err))
			case x != nil && anonymousOnly:
				all = append(all, limitToAnonymous(x))
			case x != nil:
				all = append(all, x)
			}
		}
	}
	if len(all) == 0 {
		return "", notes, nil
	}
	if minioMode && !t.silo && slices.ContainsFunc(all, impliesVersionDeletion) {
		t.noteVersionDeletion()
	}
	if translated = policyOf(all...); minioMode {
		translated = rules.withImplied(bucket, translated)
	}
	_, err = policy.ParseBucket(bucket, translated)
	return translated, notes, err
}

// StoredBucketPolicy returns the text to store for a policy that a client sends in MinIO mode: the
// policy without the actions that only MinIO has and the values that trimAllow removes, followed by
// the statements that it implies on MinIO. The result may have no statements. An invalid policy stays
// invalid, for the caller to reject. current is the bucket's stored policy, or "".
func StoredBucketPolicy(bucket, text, current string, silo bool) (stored string, notes []string) {
	return rulesFor(silo).store(bucket, text, current)
}

func (rules bucketRules) store(bucket, text, current string) (stored string, notes []string) {
	if kept, ok := keepTranslation(bucket, text, current); ok {
		return rules.withImplied(bucket, kept), nil
	}
	t := translation{what: "the policy of bucket " + bucket, note: collectNotes(&notes)}
	text = ShownBucketPolicy(bucket, normalizeDocument(text)) // The text may come from an export.
	from, ok := statementsOf(text)
	if !ok {
		return text, nil
	}
	var kept []*yaml.Node
	changed := false
	for _, s := range from {
		if deniesUsers(s) {
			t.noteEveryone(s)
		}
		s, removed := trimAllow(bucket, s)
		if len(removed) > 0 {
			changed = true
			t.note("%s was stored without these values of an Allow statement, which grant nothing: %s", t.what, strings.Join(removed, ", "))
		}
		if s == nil {
			continue
		}
		actions := stringsOf(member(s, "Action"))
		known := slices.DeleteFunc(slices.Clone(actions), func(a string) bool { return isMinIOOnly(a) && !policy.KnownAction(a) })
		if len(known) == len(actions) {
			kept = append(kept, s)
			continue
		}
		changed = true
		t.note("%s was stored without these MinIO-specific actions: %s", t.what, strings.Join(missing(actions, known), ", "))
		if len(known) > 0 {
			kept = append(kept, with(s, "Action", listOf(known)))
		}
	}
	if changed {
		text = withStatements(text, kept)
	}
	return rules.withImplied(bucket, text), notes
}

// normalizeDocument removes leading white space and MinIO's empty elements from a policy, and renames
// the element ID to Id.
func normalizeDocument(text string) string {
	text = withoutEmptyElements(strings.TrimLeft(text, " \t\r\n"))
	document, err := fromJSON(text)
	if err != nil || member(document, "ID") == nil {
		return text
	}
	if id := member(document, "ID"); id.Value != "" && member(document, "Id") == nil {
		document = with(document, "Id", id)
	}
	return toJSON(with(document, "ID", nil), false)
}

// IsEmptyBucketPolicy reports whether a policy has a version but no statements, which makes a bucket
// private on MinIO. A policy with an unknown element is not empty, because Statement may be misspelled.
func IsEmptyBucketPolicy(text string) bool {
	var p struct {
		Version, ID string
		Statement   []json.RawMessage
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode(&p) == nil && json.Valid([]byte(text)) && p.Version == "2012-10-17" && len(p.Statement) == 0
}

// keepTranslation recognizes the original of a converted or imported policy, which setup jobs send
// again at every start. If it were stored as it is, its Deny for * would lock out all users, so the
// bucket keeps the translation. Valid statements for named principals are taken from the sent policy.
// The result has no implied statements.
func keepTranslation(bucket, sent, current string) (text string, ok bool) {
	from, _ := statementsOf(sent)
	if current == "" || !slices.ContainsFunc(from, needsLimit) {
		return "", false
	}
	shown := ShownBucketPolicy(bucket, current)
	existing, _ := statementsOf(shown)
	kept := slices.DeleteFunc(existing, func(s *yaml.Node) bool { return !isForEveryone(s) })
	if !isTranslationOf(bucket, sent, kept) {
		return "", false
	}
	kept = append(kept, forNamedPrincipals(bucket, from)...)
	if merged := policyOf(kept...); normalForm(merged) != normalForm(shown) {
		shown = merged
	}
	return shown, true
}

// forNamedPrincipals returns the valid statements that are not for the principal *.
func forNamedPrincipals(bucket string, statements []*yaml.Node) (named []*yaml.Node) {
	for _, s := range statements {
		if _, err := policy.ParseBucket(bucket, policyOf(s)); err == nil && !isForEveryone(s) {
			named = append(named, s)
		}
	}
	return named
}

// isTranslationOf reports whether statements are a translation of the original policy: today's from
// MinIO or Silo, that of 0.6.0, or the latter after the correction that ReviewBucketPolicy proposes.
func isTranslationOf(bucket, original string, statements []*yaml.Node) bool {
	current, _, _ := currentRules.translate(bucket, original, false) // A failed translation matches no valid policy.
	fromSilo, _, _ := rulesOfSilo.translate(bucket, original, false)
	earlier, _, _ := rulesOf060.translate(bucket, original, false)
	corrected, _ := statementsOf(earlier)
	corrected = slices.DeleteFunc(corrected, isUnmarkedListing(bucket, corrected))

	want := normalForm(SortPolicyValues(policyOf(statements...)))
	return want != "" && slices.ContainsFunc([]string{current, fromSilo, earlier, policyOf(corrected...)}, func(text string) bool {
		return normalForm(SortPolicyValues(text)) == want
	})
}

// ShownBucketPolicy returns a stored policy without the statements that StoredBucketPolicy added, in
// this release or an earlier one. It hides them only if they follow from the other statements.
func ShownBucketPolicy(bucket, stored string) string {
	sent, added, ok := cutImplied(stored)
	if !ok {
		return stored
	}
	from, _ := statementsOf(sent)
	// The statements of 0.6.0 include the current ones.
	derived := formsOf(append(rulesOf060.implied(bucket, from), rulesOfSilo.implied(bucket, from)...))
	if slices.ContainsFunc(added, func(s *yaml.Node) bool { return !isMarked(s) || !derived[formOf(s)] }) {
		return stored
	}
	return sent
}

// cutImplied splits a policy into its text before withImplied, and the statements that were appended.
// It returns false if the policy has no such statements.
func cutImplied(stored string) (sent string, added []*yaml.Node, ok bool) {
	start := strings.Index(stored, `,{"Sid":"`+impliedSid)
	end := endOfStatements(stored)
	if start < 0 || end < start {
		return "", nil, false
	}
	added, ok = statementsOf(`{"Statement":[` + stored[start+1:end] + `]}`)
	return stored[:start] + stored[end:], added, ok
}

// isMarked reports whether a statement has the ID of an implied statement.
func isMarked(s *yaml.Node) bool {
	sid := member(s, "Sid")
	return sid != nil && strings.HasPrefix(sid.Value, impliedSid)
}

// formOf returns the normal form of one statement.
func formOf(s *yaml.Node) string { return normalForm(policyOf(s)) }

func formsOf(statements []*yaml.Node) map[string]bool {
	forms := map[string]bool{}
	for _, s := range statements {
		forms[formOf(s)] = true
	}
	return forms
}

// implied returns the statements that those of a bucket policy imply on MinIO.
func (rules bucketRules) implied(bucket string, from []*yaml.Node) (all []*yaml.Node) {
	for _, s := range from {
		if !isForEveryone(s) {
			continue
		}
		actions := actionsOf(s)
		list := impliedVersions(s, actions, rules == rulesOfSilo)
		if isDeny(s) {
			list = slices.DeleteFunc(widenDeny(s, actions), func(x *yaml.Node) bool { return formOf(x) == formOf(s) })
		} else if rules == rulesOf060 {
			list = append(list, impliedListing(s, actions)...)
		}
		all = append(all, fitAll(bucket, list)...)
	}
	return all
}

// fitAll applies fitToBucket to derived statements. It drops a statement whose condition keys do not
// apply to the derived actions.
func fitAll(bucket string, derived []*yaml.Node) (all []*yaml.Node) {
	for _, s := range derived {
		if fitted, _ := fitToBucket(bucket, s); fitted != nil {
			all = append(all, fitted)
		}
	}
	return all
}

// withImplied appends the statements that a valid policy implies on MinIO, and leaves the rest of
// its text unchanged.
func (rules bucketRules) withImplied(bucket, text string) string {
	if _, err := policy.ParseBucket(bucket, text); err != nil {
		return text
	}
	from, _ := statementsOf(text) // The policy is valid.
	added := rules.implied(bucket, from)
	if len(added) > 0 && endOfStatements(text) < 0 { // Statement is a single object.
		text = policyOf(from...)
	}
	return appendMarked(text, added)
}

// appendMarked appends statements to a policy's list, with the IDs of implied statements.
func appendMarked(text string, statements []*yaml.Node) string {
	if len(statements) == 0 {
		return text
	}
	var added strings.Builder
	for i, s := range statements {
		added.WriteString(`,{"Sid":"` + impliedSid + strconv.Itoa(i+1) + `",` + toJSON(with(s, "Sid", nil), false)[1:])
	}
	end := endOfStatements(text)
	return text[:end] + added.String() + text[end:]
}

// endOfStatements returns the offset of the bracket that closes the list of statements, or -1.
func endOfStatements(text string) int {
	d := json.NewDecoder(strings.NewReader(text))
	if _, err := d.Token(); err != nil {
		return -1
	}
	for d.More() {
		name, err := d.Token()
		if err != nil || d.Decode(new(json.RawMessage)) != nil {
			break
		}
		if end := int(d.InputOffset()) - 1; name == "Statement" && text[end] == ']' {
			return end
		}
	}
	return -1
}

// isForEveryone reports whether a statement has the principal *.
func isForEveryone(s *yaml.Node) bool {
	p := member(s, "Principal")
	return p != nil && (p.Value == "*" || slices.Contains(stringsOf(member(p, "AWS")), "*"))
}

// deniesUsers reports whether s is a Deny for * that also applies to signed requests.
func deniesUsers(s *yaml.Node) bool {
	return isDeny(s) && isForEveryone(s) && !isLimitedToAnonymous(s)
}

// noteEveryone reports that a statement for the principal * is not limited to anonymous requests.
func (t translation) noteEveryone(s *yaml.Node) {
	if isDeny(s) {
		t.note("%s has a Deny for * (the wildcard principal): MinIO applies it only to anonymous requests, but Ostraka also applies it to all users, including the root user", t.what)
	} else {
		t.note("%s allows anonymous requests; unlike MinIO, Ostraka grants the same access to signed requests", t.what)
	}
}

// fitToBucket returns s for the principal *, without the resources and actions that cannot apply to
// the bucket. AWS rejects those, whereas MinIO ignores them. It returns nil if nothing is left.
func fitToBucket(bucket string, s *yaml.Node) (*yaml.Node, error) {
	everyone := mapping()
	everyone.add("AWS", listOf([]string{"*"}))
	s = with(s, "Principal", everyone.Node)
	check := func(x *yaml.Node) error {
		_, err := policy.ParseBucket(bucket, policyOf(x))
		return err
	}
	if check(s) == nil {
		return s, nil
	}
	for _, name := range []string{"Resource", "Action"} {
		if member(s, name) == nil {
			continue
		}
		probe := with(s, "Condition", nil)
		if name == "Resource" {
			probe = with(with(probe, "NotAction", nil), "Action", str("s3:*"))
		}
		// A value with a variable may be invalid instead of irrelevant, so check rejects it below.
		values := slices.DeleteFunc(stringsOf(member(s, name)), func(v string) bool {
			return !strings.Contains(v, "${") && check(with(probe, name, str(v))) != nil
		})
		if len(values) == 0 {
			return nil, nil
		}
		s = with(s, name, listOf(values))
	}
	if err := check(s); err != nil {
		return nil, err
	}
	return s, nil
}
