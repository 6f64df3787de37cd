package auth

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
)

// maxPolicy bounds the base64 text of a POST policy.
const maxPolicy = 64 << 10

// PostPolicy is the result of verifying a POST form.
type PostPolicy struct {
	Identity   Identity
	Expiration time.Time // zero without a policy
	// MinLength and MaxLength bound the file, inclusively; MaxLength is -1 without a bound.
	MinLength, MaxLength int64
}

// CheckLength returns an error unless a file of n bytes is within content-length-range.
func (p *PostPolicy) CheckLength(n int64) error {
	switch {
	case n < p.MinLength:
		return reject("auth.CheckLength", ReasonEntityTooSmall, "Your proposed upload is smaller than the minimum allowed size")
	case p.MaxLength >= 0 && n > p.MaxLength:
		return reject("auth.CheckLength", ReasonEntityTooLarge, "Your proposed upload exceeds the maximum allowed size")
	}
	return nil
}

// VerifyPostPolicy verifies a browser's POST upload. It checks the policy's signature and
// expiration, and that every form field satisfies a condition.
//
// form contains the fields before the file, with lowercase names and with ${filename} in the key
// already replaced. The caller must reject repeated fields. bucket is the request's bucket. An
// unsigned form is anonymous. Every error is an *Error.
//
// Source: Amazon S3 API Reference, "Browser-Based Uploads Using POST".
func (v *Verifier) VerifyPostPolicy(ctx context.Context, bucket string, form map[string]string) (*PostPolicy, error) {
	const op = "auth.VerifyPostPolicy"
	policy, hasPolicy := form["policy"]
	signedV4 := has(form, "x-amz-signature", "x-amz-credential", "x-amz-algorithm")
	signedV2 := has(form, "signature", "awsaccesskeyid")
	switch {
	case !signedV4 && !signedV2: // An unsigned policy is ignored.
		return &PostPolicy{Identity: Identity{Anonymous: true}, MaxLength: -1}, nil
	case signedV4 && signedV2:
		return nil, reject(op, ReasonInvalidArgument, "Only one auth mechanism allowed")
	case !hasPolicy:
		return nil, missingFieldError("policy")
	case len(policy) > maxPolicy:
		return nil, reject(op, ReasonInvalidPolicyDocument, "Invalid Policy: it is too long.")
	}
	var id Identity
	var err *Error
	if signedV2 {
		id, err = v.postV2(ctx, form, policy)
		err = v.explainKey(err, form["awsaccesskeyid"])
	} else {
		id, err = v.postV4(ctx, form, policy)
		key, _, _ := parseCredential(form["x-amz-credential"])
		err = v.explainKey(err, key)
	}
	if err != nil {
		return nil, err
	}
	out := &PostPolicy{Identity: id}
	doc, err := parsePolicy(policy)
	if err != nil {
		return nil, err
	}
	if !v.cfg.Now().Before(doc.expiration) {
		return nil, reject(op, ReasonExpired, "Invalid according to Policy: Policy expired.")
	}
	if err := doc.evaluate(bucket, form, v.cfg.FormChecksums || v.cfg.FormChecksumsIf != nil && v.cfg.FormChecksumsIf()); err != nil {
		return nil, err
	}
	out.Expiration, out.MinLength, out.MaxLength = doc.expiration, doc.min, doc.max
	return out, nil
}

func has(form map[string]string, names ...string) bool {
	for _, n := range names {
		if _, ok := form[n]; ok {
			return true
		}
	}
	return false
}

func (v *Verifier) postV4(ctx context.Context, form map[string]string, policy string) (Identity, *Error) {
	const op = "auth.VerifyPostPolicy"
	for _, n := range []string{"X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Date", "X-Amz-Signature"} {
		if form[strings.ToLower(n)] == "" {
			return Identity{}, missingFieldError(n)
		}
	}
	if form["x-amz-algorithm"] != algorithmV4 {
		return Identity{}, reject(op, ReasonSignatureVersionNotSupported, "X-Amz-Algorithm only supports \""+algorithmV4+"\"")
	}
	key, s, ok := parseCredential(form["x-amz-credential"])
	if !ok {
		return Identity{}, reject(op, ReasonInvalidArgument, "The X-Amz-Credential field is mal-formed")
	}
	t, e := time.Parse(timeFormat, form["x-amz-date"])
	if e != nil || t.Format(dayFormat) != s.day {
		return Identity{}, reject(op, ReasonInvalidArgument, "The X-Amz-Date field is mal-formed or differs from the credential's date")
	}
	if err := v.checkScope(claim{scope: s}, "s3"); err != nil {
		return Identity{}, err
	}
	signer := KeyClaim{key, form["x-amz-security-token"]}
	by, err := v.findSigningKey(ctx, op, signer, s)
	if err != nil {
		return Identity{}, err
	}
	matches := func() bool { return sameSignature(signature(by.key, policy), form["x-amz-signature"]) }
	if !matches() && (!v.updateSigningKey(ctx, op, signer, s, &by) || !matches()) {
		return Identity{}, postMismatch(key, policy, form["x-amz-signature"])
	}
	by.onVerified()
	return by.id, v.checkToken(by.id, form["x-amz-security-token"])
}

func (v *Verifier) postV2(ctx context.Context, form map[string]string, policy string) (Identity, *Error) {
	const op = "auth.VerifyPostPolicy"
	if !v.cfg.PostV2 {
		return Identity{}, reject(op, ReasonSignatureVersionNotSupported,
			"The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.")
	}
	for _, n := range []string{"AWSAccessKeyId", "Signature"} {
		if form[strings.ToLower(n)] == "" {
			return Identity{}, missingFieldError(n)
		}
	}
	key := form["awsaccesskeyid"]
	which, id, err := v.signedV2(ctx, op, KeyClaim{key, form["x-amz-security-token"]}, form["signature"], []string{policy})
	if err != nil {
		return Identity{}, err
	}
	if which < 0 {
		return Identity{}, postMismatch(key, policy, form["signature"])
	}
	return id, v.checkToken(id, form["x-amz-security-token"])
}

// missingFieldError returns the error for a missing form field.
func missingFieldError(field string) *Error {
	e := reject("auth.VerifyPostPolicy", ReasonInvalidArgument,
		"Bucket POST must contain a field named '"+field+"'.  If it is specified, please check the order of the fields.")
	e.Field = field
	return e
}

func postMismatch(key, policy, signature string) *Error {
	e := reject("auth.VerifyPostPolicy", ReasonSignatureDoesNotMatch,
		"The request signature we calculated does not match the signature you provided. Check your key and signing method.")
	e.AccessKeyID, e.StringToSign, e.SignatureProvided = key, policy, signature
	return e
}

// condition is one condition of a POST policy. It requires a form field to equal value or, if
// prefix is set, to start with it.
type condition struct {
	field, value string
	prefix       bool
	never        bool   // the condition names no field and always fails
	text         string // original text; if empty, describe generates it
}

func (c condition) holds(v string) bool {
	switch {
	case c.never:
		return false
	case c.prefix:
		return strings.HasPrefix(v, c.value)
	}
	return v == c.value
}

// policyDocument is a parsed POST policy.
type policyDocument struct {
	expiration time.Time
	conditions []condition
	min, max   int64 // max is -1 without a bound
}

// parsePolicy parses a base64-encoded POST policy. Member names are case-sensitive, but form field
// names are not. Unknown members and operators are rejected.
func parsePolicy(text string) (policyDocument, *Error) {
	doc := policyDocument{max: -1}
	bad := func(what string) (policyDocument, *Error) {
		return policyDocument{}, reject("auth.parsePolicy", ReasonInvalidPolicyDocument, "Invalid Policy: "+what)
	}
	raw, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return bad("it is not base64.")
	}
	if err := jsonscan.Check(raw, jsonscan.MaxElements(maxPolicy)); err != nil {
		return bad(errs.Public(err) + ".")
	}
	// A map is used because json matches struct fields case-insensitively.
	var members map[string]json.RawMessage
	if err := json.Unmarshal(raw, &members); err != nil {
		return bad("Invalid JSON.")
	}
	for name := range members {
		if name != "expiration" && name != "conditions" {
			return bad("Unexpected member.")
		}
	}
	var expiration string
	if json.Unmarshal(members["expiration"], &expiration) != nil {
		return bad("Policy missing expiration.")
	}
	if doc.expiration, err = time.Parse(time.RFC3339, expiration); err != nil {
		return bad("Invalid 'expiration' value.")
	}
	var list []json.RawMessage
	if json.Unmarshal(members["conditions"], &list) != nil || list == nil {
		return bad("Policy missing conditions.")
	}
	for _, item := range list {
		var object map[string]json.RawMessage
		if json.Unmarshal(item, &object) == nil && object != nil {
			if len(object) != 1 {
				return bad("Invalid Simple-Condition: Simple-Conditions must have exactly one property specified.")
			}
			for name, v := range object {
				value, ok := jsonString(v)
				if !ok || name == "" {
					return bad("Simple-Conditions must have string values.")
				}
				doc.conditions = append(doc.conditions, condition{field: strings.ToLower(name), value: value})
			}
			continue
		}
		var array []json.RawMessage
		if json.Unmarshal(item, &array) != nil || len(array) != 3 {
			return bad("a condition must be an object or a list of three elements.")
		}
		operator, ok := jsonString(array[0])
		operator = strings.ToLower(operator)
		switch {
		case !ok:
			return bad("a condition has no operation.")
		case operator == "content-length-range":
			low, ok1 := jsonLength(array[1])
			high, ok2 := jsonLength(array[2])
			_, text1 := jsonString(array[1])
			_, text2 := jsonString(array[2])
			if text1 && !ok1 || text2 && !ok2 {
				// Numbers may be quoted. As on AWS, a non-numeric string matches no file.
				doc.conditions = append(doc.conditions, condition{never: true, text: `["content-length-range", ` + string(array[1]) + ", " + string(array[2]) + "]"})
				continue
			}
			if !ok1 || !ok2 || low > high {
				return bad("content-length-range requires a minimum and a maximum, in that order.")
			}
			// If there are several ranges, all of them apply.
			doc.min = max(doc.min, low)
			if doc.max < 0 || high < doc.max {
				doc.max = high
			}
		case operator == "eq", operator == "starts-with":
			field, ok1 := jsonString(array[1])
			value, ok2 := jsonString(array[2])
			if !ok1 || !ok2 || field == "" || field == "$" {
				return bad("an eq or starts-with condition requires a field name, such as $key, and a string value.")
			}
			name, dollar := strings.CutPrefix(field, "$")
			doc.conditions = append(doc.conditions, condition{field: strings.ToLower(name), value: value, prefix: operator == "starts-with", never: !dollar})
		default:
			return bad("a condition has an unknown operation.")
		}
	}
	return doc, nil
}

// jsonString decodes a JSON string. It rejects all other values, including null, which would
// otherwise decode as "".
func jsonString(raw json.RawMessage) (string, bool) {
	var s *string
	if json.Unmarshal(raw, &s) != nil || s == nil {
		return "", false
	}
	return *s, true
}

// jsonLength decodes a number of bytes, which some signers quote.
func jsonLength(raw json.RawMessage) (int64, bool) {
	text := string(raw)
	if s, ok := jsonString(raw); ok {
		text = s
	}
	n, err := strconv.ParseUint(text, 10, 63)
	return int64(n), err == nil
}

// evaluate checks that all conditions hold and that every field has a condition. If checksums is
// true, checksum fields need no condition.
func (d *policyDocument) evaluate(bucket string, form map[string]string, checksums bool) *Error {
	const op = "auth.VerifyPostPolicy"
	covered := make(map[string]bool, len(d.conditions))
	for _, c := range d.conditions {
		v := form[c.field]
		if c.field == "bucket" {
			v = bucket
		}
		if !c.holds(v) {
			return reject(op, ReasonPolicyConditionFailed, "Invalid according to Policy: Policy Condition failed: "+describe(c))
		}
		covered[c.field] = true
	}
	var extra []string
	if !covered["bucket"] {
		extra = append(extra, "bucket")
	}
	for name := range form {
		switch {
		case covered[name], strings.HasPrefix(name, "x-ignore-"), checksums && strings.HasPrefix(name, "x-amz-checksum-"):
		case slices.Contains([]string{"policy", "x-amz-signature", "signature", "awsaccesskeyid", "file", "bucket"}, name):
		default:
			extra = append(extra, name)
		}
	}
	if extra == nil {
		return nil
	}
	slices.Sort(extra)
	return reject(op, ReasonPolicyConditionFailed, "Invalid according to Policy: Extra input fields: "+strings.Join(extra, ", "))
}

// describe formats a condition in policy syntax, hiding any session token.
func describe(c condition) string {
	if c.text != "" {
		return c.text
	}
	operator, field, value := "eq", "$"+c.field, c.value
	if c.never {
		field = c.field
	}
	if c.prefix {
		operator = "starts-with"
	}
	if c.field == "x-amz-security-token" {
		value = "…"
	}
	return `["` + operator + `", "` + field + `", "` + value + `"]`
}
