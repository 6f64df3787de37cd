package s3api

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/decodeerr"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
	"github.com/ostraka/ostraka/internal/textenc"
	"github.com/ostraka/ostraka/policy"
)

// This file parses and validates lifecycle rules, using AWS's error messages.

const (
	// maxLifecycleElements limits a lifecycle file. It allows 24 elements for each of 1,000 rules.
	maxLifecycleElements = 24_000
	// maxRuleElements exceeds the children of a valid rule, which has at most two for each storage class.
	maxRuleElements = 32
)

// ReadLifecycle parses the contents of a lifecycle file: a LifecycleConfiguration in XML, or the
// JSON used by `aws s3api put-bucket-lifecycle-configuration` and
// `get-bucket-lifecycle-configuration`.
func ReadLifecycle(file string) (*bucket.Lifecycle, error) {
	const op = "s3api.ReadLifecycle"
	file, err := textenc.DecodeString(file)
	if err != nil {
		return nil, err
	}
	file = strings.TrimSpace(file)
	if strings.HasPrefix(file, "<") {
		if strings.Count(file, "<") > 2*maxLifecycleElements {
			return nil, errs.E(op, errs.Invalid, "the rules have more than "+strconv.Itoa(maxLifecycleElements)+" elements")
		}
		l, err := parseLifecycle(file)
		return l, errs.As(op, errs.Invalid, err)
	}
	text := []byte(file)
	if err := jsonscan.Check(text, maxLifecycleElements); err != nil {
		return nil, err
	}
	l := new(bucket.Lifecycle)
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(l); err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: "the rules must be XML, or JSON in the aws CLI's format: " + decodeerr.Text(err), Err: err}
	}
	if err := checkLifecycle(l); err != nil {
		text := err.text()
		if detail, ok := strings.CutPrefix(text, errXML.text()+". "); ok { // That message refers to XML, but the input is JSON.
			text = "the rules do not match the S3 schema: each rule needs a Status (Enabled or Disabled), a Filter ({} for all objects), " +
				"and an action with its days or date. " + detail
		}
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: text, Err: err}
	}
	return l, nil
}

// parseLifecycle reads a LifecycleConfiguration.
func parseLifecycle(doc string) (*bucket.Lifecycle, error) {
	root, err := parseXML(doc)
	if err != nil {
		return nil, err
	}
	return readLifecycleRules(root)
}

var errTooManyLifecycleRules = overLimit("A lifecycle configuration", bucket.MaxLifecycleRules, "rules")

// readLifecycleRules is like parseLifecycle, for a document that has been parsed as XML.
func readLifecycleRules(root *element) (*bucket.Lifecycle, error) {
	l := new(bucket.Lifecycle)
	if root.name != "LifecycleConfiguration" && root.name != "BucketLifecycleConfiguration" {
		return nil, malformed("The root element must be LifecycleConfiguration.")
	}
	if len(root.children) > bucket.MaxLifecycleRules {
		return nil, errTooManyLifecycleRules
	}
	if err := members(root, readers{"Rule*": func(e *element) error {
		l.Rules = append(l.Rules, bucket.LifecycleRule{})
		return lifecycleRule(e, &l.Rules[len(l.Rules)-1])
	}}); err != nil {
		return nil, err
	}
	if err := checkLifecycle(l); err != nil {
		return nil, err
	}
	return l, nil
}

// readers maps child element names to their parsers. A name that ends in * may be repeated.
type readers map[string]func(*element) error

func members(e *element, read readers) error {
	once := onceSet{}
	for i := range e.children {
		kid := &e.children[i]
		f := read[kid.name+"*"]
		if f == nil {
			if f = read[kid.name]; f == nil {
				return malformed("%.64s cannot contain the element %.64s.", e.name, kid.name)
			}
			if !once.first(kid) {
				return malformed("%.64s can contain the element %s only once.", e.name, kid.name)
			}
		}
		if err := f(kid); err != nil {
			return err
		}
	}
	if e.leaf() && e.trimmed() != "" {
		return malformed("%.64s cannot contain text.", e.name)
	}
	return nil
}

// malformed returns errXML with a further sentence that names the element at fault.
func malformed(format string, args ...any) *failure {
	return fail("MalformedXML", errXML.text()+". "+fmt.Sprintf(format, args...)).because(errXML)
}

// value returns a parser for an element that contains only text.
func value[T any](to **T, read func(string) (T, error)) func(*element) error {
	return func(e *element) error {
		v, err := read(e.text)
		if err != nil || !e.leaf() {
			return malformed("The element %s has an invalid value.", e.name)
		}
		*to = &v
		return nil
	}
}

func plainText(s string) (string, error) { return s, nil }

func number(s string) (int, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(s), 10, 32)
	return int(n), err
}

func long(s string) (int64, error) { return strconv.ParseInt(strings.TrimSpace(s), 10, 64) }

func date(s string) (bucket.Date, error) { return bucket.ParseDate(strings.TrimSpace(s)) }

func parseBool(s string) (bool, error) { return xmlBool(&element{text: s}) }

func lifecycleRule(e *element, r *bucket.LifecycleRule) error {
	if len(e.children) > maxRuleElements {
		return overLimit("A lifecycle rule", maxRuleElements, "elements")
	}
	var id, status *string
	err := members(e, readers{
		"ID":     value(&id, plainText),
		"Status": value(&status, plainText),
		"Prefix": value(&r.Prefix, plainText),
		"Filter": func(e *element) error {
			r.Filter = new(bucket.LifecycleFilter)
			return lifecycleFilter(e, r.Filter)
		},
		"Expiration": func(e *element) error {
			x := new(bucket.LifecycleExpiration)
			r.Expiration = x
			return members(e, readers{"Days": value(&x.Days, number), "Date": value(&x.Date, date), "ExpiredObjectDeleteMarker": value(&x.ExpiredObjectDeleteMarker, parseBool)})
		},
		"Transition*": func(e *element) error {
			var x bucket.LifecycleTransition
			var class *string
			err := members(e, readers{"Days": value(&x.Days, number), "Date": value(&x.Date, date), "StorageClass": value(&class, plainText)})
			if err != nil {
				return err
			}
			if class == nil {
				return malformed("Transition requires StorageClass.")
			}
			x.StorageClass = *class
			r.Transitions = append(r.Transitions, x)
			return nil
		},
		"NoncurrentVersionExpiration": func(e *element) error {
			x := new(bucket.NoncurrentExpiration)
			r.NoncurrentVersionExpiration = x
			return noncurrent(e, &x.NoncurrentDays, &x.NewerNoncurrentVersions, nil)
		},
		"NoncurrentVersionTransition*": func(e *element) error {
			var x bucket.NoncurrentTransition
			err := noncurrent(e, &x.NoncurrentDays, &x.NewerNoncurrentVersions, &x.StorageClass)
			r.NoncurrentVersionTransitions = append(r.NoncurrentVersionTransitions, x)
			return err
		},
		"AbortIncompleteMultipartUpload": func(e *element) error {
			var days *int
			if err := members(e, readers{"DaysAfterInitiation": value(&days, number)}); err != nil {
				return err
			}
			if days == nil {
				return malformed("AbortIncompleteMultipartUpload requires DaysAfterInitiation.")
			}
			r.AbortIncompleteMultipartUpload = &bucket.AbortIncompleteMultipart{DaysAfterInitiation: *days}
			return nil
		},
	})
	if id != nil {
		r.ID = strings.TrimSpace(*id)
	}
	if status != nil {
		r.Status = strings.TrimSpace(*status)
	}
	return err
}

func noncurrent(e *element, to *int, newer **int, class *string) error {
	var days *int
	var name *string
	read := readers{"NoncurrentDays": value(&days, number), "NewerNoncurrentVersions": value(newer, number)}
	if class != nil {
		read["StorageClass"] = value(&name, plainText)
	}
	switch err := members(e, read); {
	case err != nil:
		return err
	case days == nil:
		return malformed("%s requires NoncurrentDays.", e.name)
	case class != nil && name == nil:
		return malformed("%s requires StorageClass.", e.name)
	}
	if *to = *days; class != nil {
		*class = *name
	}
	return nil
}

func lifecycleFilter(e *element, f *bucket.LifecycleFilter) error {
	tag := func(e *element) (*policy.Tag, error) {
		t, err := parseTag(e)
		if err != nil {
			err = malformed("Tag requires one Key and one Value.")
		}
		return &policy.Tag{Key: t.Name, Value: t.Value}, err
	}
	return members(e, readers{
		"Prefix": value(&f.Prefix, plainText), "ObjectSizeGreaterThan": value(&f.ObjectSizeGreaterThan, long), "ObjectSizeLessThan": value(&f.ObjectSizeLessThan, long),
		"Tag": func(e *element) (err error) {
			f.Tag, err = tag(e)
			return err
		},
		"And": func(e *element) error {
			a := new(bucket.LifecycleAnd)
			f.And = a
			return members(e, readers{
				"Prefix": value(&a.Prefix, plainText), "ObjectSizeGreaterThan": value(&a.ObjectSizeGreaterThan, long), "ObjectSizeLessThan": value(&a.ObjectSizeLessThan, long),
				"Tag*": func(e *element) error {
					t, err := tag(e)
					a.Tags = append(a.Tags, *t)
					return err
				},
			})
		},
	})
}

// maxRuleID is the maximum length of a lifecycle rule's ID, in characters.
const maxRuleID = 255

// checkLifecycle applies AWS's validation, and generates IDs for rules that have none.
func checkLifecycle(l *bucket.Lifecycle) *failure {
	if len(l.Rules) == 0 {
		return malformed("At least one Rule is required.")
	}
	if len(l.Rules) > bucket.MaxLifecycleRules {
		return errTooManyLifecycleRules
	}
	if l.MinimumSize != "" && l.MinimumSize != bucket.AllClasses128K && l.MinimumSize != bucket.VariesByClass {
		return fail("InvalidRequest", "Invalid TransitionDefaultMinimumObjectSize found: "+l.MinimumSize)
	}
	ids := map[string]bool{}
	for i := range l.Rules {
		r := &l.Rules[i]
		if err := checkRule(r); err != nil {
			return err
		}
		switch old := l.Rules[0].Filter == nil; {
		case old && r.Filter != nil:
			return fail("InvalidRequest", "Filter element can only be used in Lifecycle V2.")
		case !old && r.Filter == nil:
			return fail("InvalidRequest", "Base level prefix cannot be used in Lifecycle V2, prefixes are only supported in the Filter.")
		}
		if r.ID == "" {
			var b [36]byte
			rand.Read(b[:])
			r.ID = base64.StdEncoding.EncodeToString(b[:])
		}
		if ids[r.ID] {
			return invalid("ID", r.ID, "Rule ID must be unique. Found same ID for more than one rule")
		}
		ids[r.ID] = true
	}
	if l.Rules[0].Filter == nil {
		return checkPrefixes(l.Rules)
	}
	return nil
}

// checkPrefixes rejects legacy rules that have overlapping prefixes and the same action.
func checkPrefixes(rules []bucket.LifecycleRule) *failure {
	kinds := func(r *bucket.LifecycleRule) (list []string) {
		for _, k := range []struct {
			name string
			has  bool
		}{{"Expiration", r.Expiration != nil}, {"Transition", r.Transitions != nil}, {"NoncurrentVersionExpiration", r.NoncurrentVersionExpiration != nil},
			{"NoncurrentVersionTransition", r.NoncurrentVersionTransitions != nil}, {"AbortIncompleteMultipartUpload", r.AbortIncompleteMultipartUpload != nil}} {
			if k.has && r.Status == bucket.RuleEnabled {
				list = append(list, k.name)
			}
		}
		return list
	}
	at := map[string][]string{} // prefixes by action
	for i := range rules {
		p := *rules[i].Prefix
		for _, k := range kinds(&rules[i]) {
			for _, other := range at[k] {
				if strings.HasPrefix(p, other) || strings.HasPrefix(other, p) {
					return fail("InvalidRequest", fmt.Sprintf("Found overlapping prefixes '%s' and '%s' for same action type '%s'", other, p, k))
				}
			}
			at[k] = append(at[k], p)
		}
	}
	return nil
}

func checkRule(r *bucket.LifecycleRule) *failure {
	m := r.Match()
	sized := m.Larger != nil || m.Smaller != nil
	positive := func(n int, name, action string) *failure {
		if n > 0 {
			return nil
		}
		return invalid(name, strconv.Itoa(n), "'"+name+"' for "+action+" action must be a positive integer")
	}
	switch {
	case r.Status != bucket.RuleEnabled && r.Status != bucket.RuleDisabled:
		return malformed("Status must be Enabled or Disabled.")
	case (r.Prefix == nil) == (r.Filter == nil):
		return malformed("Rule requires either Filter or Prefix.")
	case len([]rune(r.ID)) > maxRuleID:
		return invalid("ID", r.ID, "ID length should not exceed allowed limit of "+strconv.Itoa(maxRuleID))
	case r.Expiration == nil && r.Transitions == nil && r.NoncurrentVersionExpiration == nil && r.NoncurrentVersionTransitions == nil && r.AbortIncompleteMultipartUpload == nil:
		return fail("InvalidRequest", "At least one action needs to be specified in a rule")
	}
	if err := checkFilter(r.Filter, &m); err != nil {
		return err
	}
	if x := r.Expiration; x != nil {
		if count(x.Days != nil, x.Date != nil, x.ExpiredObjectDeleteMarker != nil) != 1 {
			return malformed("Expiration requires exactly one of Days, Date and ExpiredObjectDeleteMarker.")
		}
		switch {
		case x.Days != nil:
			if err := positive(*x.Days, "Days", "Expiration"); err != nil {
				return err
			}
		case x.Date != nil:
			if err := checkMidnight(x.Date); err != nil {
				return err
			}
		case m.Tags != nil:
			return fail("InvalidRequest", "ExpiredObjectDeleteMarker cannot be specified with Tags.")
		case sized:
			return fail("InvalidRequest", "ExpiredObjectDeleteMarker cannot be specified with Object Size.")
		}
	}
	if a := r.AbortIncompleteMultipartUpload; a != nil {
		if m.Tags != nil {
			return fail("InvalidRequest", "AbortIncompleteMultipartUpload cannot be specified with Tags.")
		}
		if sized {
			return fail("InvalidRequest", "AbortIncompleteMultipartUpload cannot be specified with Object Size.")
		}
		if err := positive(a.DaysAfterInitiation, "DaysAfterInitiation", "AbortIncompleteMultipartUpload"); err != nil {
			return err
		}
	}
	if x := r.NoncurrentVersionExpiration; x != nil {
		if err := positive(x.NoncurrentDays, "NoncurrentDays", "NoncurrentVersionExpiration"); err != nil {
			return err
		}
		if err := checkNewer(r, x.NewerNoncurrentVersions, "NoncurrentVersionExpiration"); err != nil {
			return err
		}
	}
	return checkTransitions(r, "(prefix="+m.Prefix+")")
}

func checkNewer(r *bucket.LifecycleRule, n *int, action string) *failure {
	switch {
	case n == nil:
		return nil
	case r.Filter == nil:
		return fail("InvalidRequest", "NewerNoncurrentVersions element can only be used in Lifecycle V2.")
	case *n < 1:
		return invalid("NewerNoncurrentVersions", strconv.Itoa(*n), "'NewerNoncurrentVersions' for "+action+" action must be a positive integer")
	}
	return nil
}

func count(all ...bool) (n int) {
	for _, is := range all {
		if is {
			n++
		}
	}
	return n
}

func checkMidnight(d *bucket.Date) *failure {
	if !d.Equal(d.Truncate(24 * time.Hour)) {
		return invalid("Date", d.Format(time.RFC3339), "'Date' must be at midnight GMT")
	}
	return nil
}

const maxLifecycleSize = 1_099_511_627_776_000

func checkFilter(f *bucket.LifecycleFilter, m *bucket.Match) *failure {
	if f == nil {
		return nil
	}
	if count(f.Prefix != nil, f.Tag != nil, f.ObjectSizeGreaterThan != nil, f.ObjectSizeLessThan != nil, f.And != nil) > 1 {
		return malformed("Filter can contain only one of Prefix, Tag, ObjectSizeGreaterThan, ObjectSizeLessThan and And.")
	}
	if a := f.And; a != nil && count(a.Prefix != nil, a.ObjectSizeGreaterThan != nil, a.ObjectSizeLessThan != nil)+len(a.Tags) < 2 {
		return malformed("And requires at least two conditions.")
	}
	for i, t := range m.Tags {
		if t.Key == "" || !validTagText(t.Key, maxTagKey) || !validTagText(t.Value, maxTagValue) {
			return fail("InvalidTag", "The TagKey or the TagValue you have provided is invalid").withText("TagKey", t.Key)
		}
		if slices.ContainsFunc(m.Tags[:i], func(o policy.Tag) bool { return o.Key == t.Key }) {
			return fail("InvalidRequest", "Duplicate Tag Keys are not allowed.")
		}
	}
	switch {
	case m.Larger != nil && (*m.Larger < 0 || *m.Larger > maxLifecycleSize):
		return fail("InvalidRequest", "'ObjectSizeGreaterThan' should be between 0 and "+strconv.Itoa(maxLifecycleSize)+".")
	case m.Smaller != nil && (*m.Smaller < 1 || *m.Smaller > maxLifecycleSize):
		return fail("InvalidRequest", "'ObjectSizeLessThan' should be between 1 and "+strconv.Itoa(maxLifecycleSize)+".")
	case m.Larger != nil && m.Smaller != nil && *m.Smaller <= *m.Larger:
		return fail("InvalidRequest", "'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'.")
	}
	return nil
}

func checkTransitions(r *bucket.LifecycleRule, filter string) *failure {
	classes := map[string]bool{}
	check := func(action, name, class string, days int) *failure {
		switch {
		case !slices.Contains(bucket.TransitionClasses(), class):
			return malformed("StorageClass must be one of %s.", strings.Join(bucket.TransitionClasses(), ", "))
		case classes[action+class]:
			return fail("InvalidRequest", "'StorageClass' must be different for '"+action+"' actions in same 'Rule' with filter '"+filter+"'")
		case days < 0:
			return invalid(name, strconv.Itoa(days), "'"+name+"' in "+action+" action must be nonnegative")
		}
		classes[action+class] = true
		return nil
	}
	x := r.Expiration
	if x == nil {
		x = new(bucket.LifecycleExpiration)
	}
	days, dates := x.Days != nil, x.Date != nil
	for _, t := range r.Transitions {
		n := 0
		switch {
		case (t.Days == nil) == (t.Date == nil):
			return malformed("Transition requires either Days or Date.")
		case t.Days != nil:
			n, days = *t.Days, true
		default:
			dates = true
			if err := checkMidnight(t.Date); err != nil {
				return err
			}
		}
		if err := check("Transition", "Days", t.StorageClass, n); err != nil {
			return err
		}
		switch {
		case days && dates:
			return fail("InvalidRequest", "Found mixed 'Date' and 'Days' based Expiration and Transition actions in lifecycle rule for filter '"+filter+"'")
		case x.Days != nil && *x.Days <= n, x.Date != nil && !x.Date.After(t.Date.Time):
			name := "Days"
			if x.Date != nil {
				name = "Date"
			}
			return invalid(name, "", fmt.Sprintf("'%s' in the Expiration action for filter '%s' must be greater than '%s' in the Transition action", name, filter, name))
		}
	}
	for _, t := range r.NoncurrentVersionTransitions {
		if err := check("NoncurrentVersionTransition", "NoncurrentDays", t.StorageClass, t.NoncurrentDays); err != nil {
			return err
		}
		if err := checkNewer(r, t.NewerNoncurrentVersions, "NoncurrentVersionTransition"); err != nil {
			return err
		}
		if e := r.NoncurrentVersionExpiration; e != nil && e.NoncurrentDays <= t.NoncurrentDays {
			return invalid("NoncurrentDays", strconv.Itoa(e.NoncurrentDays), "'NoncurrentDays' in the NoncurrentVersionExpiration action for filter '"+filter+
				"' must be greater than 'NoncurrentDays' in the NoncurrentVersionTransition action")
		}
	}
	return nil
}
