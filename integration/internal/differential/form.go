package differential

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// A form is the body of a PostObject request. Its file is the request's body.
type form struct {
	fields    map[string]string
	condition string // a further condition of the policy, in JSON
	fileName  string // the parameter of the file's Content-Disposition
	hasSubmit bool   // a field follows the file
}

func (f *form) clone() *form {
	if f == nil {
		return nil
	}
	clone := *f
	clone.fields = maps.Clone(f.fields)
	return &clone
}

func (f *form) encode(r request, s signer) string {
	fields := maps.Clone(f.fields)
	if r.user != anonymous {
		fields["x-amz-algorithm"] = algorithm
		fields["x-amz-credential"] = s.credential()
		fields["x-amz-date"] = s.timestamp()

		conditions := fmt.Sprintf(`["eq","$bucket",%q]`, r.bucket)
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			conditions += fmt.Sprintf(`,["eq",%q,%q]`, "$"+name, fields[name])
		}
		if f.condition != "" {
			conditions += "," + f.condition
		}
		policy := fmt.Sprintf(`{"expiration":%q,"conditions":[%s]}`, isoDate(nextWeek), conditions)
		fields["policy"] = base64.StdEncoding.EncodeToString([]byte(policy))
		fields["x-amz-signature"] = s.sign(fields["policy"])
	}

	var b strings.Builder
	writePart := func(name, parameter, value string) {
		fmt.Fprintf(&b, "--edge\r\nContent-Disposition: form-data; name=%q%s\r\n\r\n%s\r\n", name, parameter, value)
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		writePart(name, "", fields[name])
	}
	writePart("file", f.fileName, r.body)
	if f.hasSubmit {
		writePart("submit", "", "Upload")
	}
	return b.String() + "--edge--\r\n"
}

func setField(name string, values ...string) change {
	return func(r *request) { r.form.fields[name] = values[0] }
}

func setCondition(condition string) change {
	return func(r *request) { r.form.condition = condition }
}

var formVariations = slices.Concat(
	each("status", setField, "success_action_status", "200", "201", ""),
	each("acl", setField, "acl", "private", "public-read", ""),
	[]variation{
		{"meta:plain", setField("x-amz-meta-a", "b c")},
		{"meta:utf-8", setField("x-amz-meta-a", "caf\u00e9")},
		{"cache", setField("Cache-Control", "no-cache")},
		{"tags:document", setField("tagging", tagsDocument)},
		{"tags:header", setField("x-amz-tagging", "a=b")},
		{"bucket-field", func(r *request) { r.form.fields["bucket"] = r.bucket }},
		{"own-field", setField("name", "x")},
		{"success-redirect", setField("success_action_redirect", "http://app.invalid/done")},
		{"no-file-name", func(r *request) { r.form.fileName = "" }},
		{"after-file", func(r *request) { r.form.hasSubmit = true }},
		{"policy:length", setCondition(`["content-length-range",1,10]`)},
		{"policy:length-as-text", setCondition(`["content-length-range","0","1000"]`)},
		{"policy:absent-field", setCondition(`["starts-with","$x-amz-meta-z",""]`)},
		{"policy:other-key", setCondition(`["starts-with","$key","other/"]`)},
		{"empty-token", setField("x-amz-security-token", "")},
		{"type:", setField("Content-Type", "")},
		{"type:none", func(r *request) { delete(r.form.fields, "Content-Type") }},
	},
)

func (c *comparison) postObject() {
	p := c.pickPlace(0.2)
	if strings.ContainsFunc(p.key, unicode.IsControl) || strings.HasSuffix(p.key, "/") {
		p.key = "in/e"
	}

	r := newRequest("POST", place{bucket: p.bucket})
	r.header.Set("Content-Type", "multipart/form-data; boundary=edge")
	r.body = c.pickData(p)
	r.form = &form{
		fields:   map[string]string{"key": p.key, "Content-Type": "text/plain"},
		fileName: `; filename="f.txt"`,
	}
	c.compare(c.vary(newWrite("PostObject", r, p), formVariations))
}
