package bucket

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// CORSDocument is the name of the document that stores the bucket's CORS rules.
const CORSDocument = "cors"

// CORS lists the CORS rules of a bucket in evaluation order.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/ManageCorsUsing.html
type CORS []CORSRule

// MaxCORSRules is the maximum number of CORS rules per bucket.
const MaxCORSRules = 100

// CORSRule allows certain cross-origin requests.
type CORSRule struct {
	ID      string // optional
	Origins []string
	Methods []string
	Headers []string // allowed request headers, case-insensitive
	Expose  []string // response headers that the page may read
	MaxAge  *uint32  // seconds that a browser may cache the result; nil if unset
}

// Match returns the first rule that allows a request with the given origin, method and headers, and
// the rule's origin pattern that matched. It returns nil if no rule matches. Origin and header
// patterns may contain one * wildcard.
func (c CORS) Match(origin, method string, headers []string) (rule *CORSRule, as string) {
	for i := range c {
		r := &c[i]
		at := slices.IndexFunc(r.Origins, func(o string) bool { return fits(o, origin) })
		if at >= 0 && slices.Contains(r.Methods, method) && r.allow(headers) {
			return r, r.Origins[at]
		}
	}
	return nil, ""
}

func (r *CORSRule) allow(headers []string) bool {
	for _, h := range headers {
		h = strings.ToLower(h)
		if !slices.ContainsFunc(r.Headers, func(allowed string) bool { return fits(strings.ToLower(allowed), h) }) {
			return false
		}
	}
	return true
}

// fits reports whether s matches a pattern with at most one * wildcard.
func fits(pattern, s string) bool {
	before, behind, any := strings.Cut(pattern, "*")
	if !any {
		return pattern == s
	}
	return len(s) >= len(before)+len(behind) && strings.HasPrefix(s, before) && strings.HasSuffix(s, behind)
}

var corsFormat = fields.Format{Op: "bucket.DecodeCORS", Malformed: errs.Corrupt}

// maxCORSText limits the length of each string in a rule. S3 limits the whole document to this
// size, so valid strings are shorter.
const maxCORSText = 64 << 10

// Encode returns the stored form of the rules. Each rule is one occurrence of field 1, with these
// nested fields:
//
//	1  ID
//	2  allowed origin (repeated)
//	3  allowed method (repeated)
//	4  allowed header (repeated)
//	5  exposed header (repeated)
//	6  maximum age in seconds
func (c CORS) Encode() []byte {
	b := []byte{}
	for i := range c {
		b = fields.AppendMessage(b, 1, c[i].appendTo)
	}
	return b
}

func (r *CORSRule) appendTo(b []byte) []byte {
	b = fields.AppendString(b, 1, r.ID)
	for num, list := range [...][]string{2: r.Origins, 3: r.Methods, 4: r.Headers, 5: r.Expose} {
		for _, s := range list {
			b = fields.AppendAnyString(b, fields.Number(num), s)
		}
	}
	if r.MaxAge != nil {
		b = fields.AppendAnyUint(b, 6, uint64(*r.MaxAge))
	}
	return b
}

// DecodeCORS parses the output of CORS.Encode.
func DecodeCORS(b []byte) (CORS, error) {
	var c CORS
	f := fields.Read(&corsFormat, b)
	for f.Next() {
		if f.Num != 1 {
			f.Unknown()
			continue
		}
		if f.Room(len(c), MaxCORSRules) {
			c = append(c, CORSRule{})
			f.Message(c[len(c)-1].unmarshal)
		}
	}
	if err := f.Err(); err != nil {
		return nil, err
	}
	return c, nil
}

func (r *CORSRule) unmarshal(b []byte) error {
	f := fields.Read(&corsFormat, b)
	for f.Next() {
		switch f.Num {
		case 1:
			r.ID = f.String(maxCORSText)
		case 2:
			r.Origins = append(r.Origins, f.String(maxCORSText))
		case 3:
			r.Methods = append(r.Methods, f.String(maxCORSText))
		case 4:
			r.Headers = append(r.Headers, f.String(maxCORSText))
		case 5:
			r.Expose = append(r.Expose, f.String(maxCORSText))
		case 6:
			r.MaxAge = new(f.Uint32())
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// CORS returns the bucket's CORS rules. Without rules, no cross-origin browser request is allowed.
func (c *Config) CORS() CORS {
	if c == nil {
		return nil
	}
	return c.cors
}
