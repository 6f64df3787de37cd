package s3api

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// corsRules builds a CORSConfiguration document. Each argument is the content of one CORSRule.
func corsRules(rules ...string) string {
	return "<CORSConfiguration><CORSRule>" + strings.Join(rules, "</CORSRule><CORSRule>") + "</CORSRule></CORSConfiguration>"
}

// corsHeaders formats the CORS headers of a response, without the "Access-Control-" prefix.
func corsHeaders(h http.Header) string {
	var out []string
	for _, name := range []string{"Allow-Origin", "Allow-Credentials", "Allow-Methods", "Allow-Headers", "Expose-Headers", "Max-Age"} {
		if v, ok := h["Access-Control-"+name]; ok {
			out = append(out, name+": "+strings.Join(v, "|"))
		}
	}
	// TestResponsesOfBucketsWithRulesVaryByOrigin covers the responses without CORS headers.
	if v := h.Get("Vary"); out != nil && v != "Origin, Access-Control-Request-Headers, Access-Control-Request-Method" {
		out = append(out, fmt.Sprint("Vary: ", v))
	}
	return strings.Join(out, "; ")
}

// CORS responses must match those of AWS.
func TestCrossOriginRequests(t *testing.T) { onEveryStore(t, testOtherOrigins) }

func testOtherOrigins(t *testing.T, w *world) {
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/k", "body")
	const page, method, headers = "https://app.test:4200", "Access-Control-Request-Method", "Access-Control-Request-Headers"
	for _, c := range []struct {
		name  string
		rules string
		// Each step lists the method, target and request headers, followed by the expected status
		// with its error code, and the expected result of corsHeaders.
		steps [][]string
	}{
		{"none", "", [][]string{
			{"OPTIONS", "/bucket/k", "", "400 BadRequest", ""},
			{"OPTIONS", "/bucket/k", "Origin", page, method, "PUT", "403 AccessForbidden", ""},
			{"GET", "/bucket/k", "Origin", page, "200 ", ""},
		}},
		{"one origin, two methods, any header",
			corsRules("<AllowedOrigin>" + page +
				"</AllowedOrigin><AllowedMethod>GET</AllowedMethod><AllowedMethod>PUT</AllowedMethod>" +
				"<AllowedHeader>*</AllowedHeader><MaxAgeSeconds>3000</MaxAgeSeconds>"), [][]string{
				{"OPTIONS", "/bucket/k", "Referer", page, method, "PUT", "400 BadRequest", ""},
				// The preflight request specifies no method.
				{"OPTIONS", "/bucket/k", "Origin", page, "400 BadRequest", ""},
				{"OPTIONS", "/bucket/k", "Origin", page, method, "PATCH", "400 BadRequest", ""},
				{"OPTIONS", "/bucket/k", "Origin", page, method, "PUT", "200 ", "Allow-Origin: " + page + "; Allow-Credentials: true; Allow-Methods: GET, PUT; Max-Age: 3000"},
				{"OPTIONS", "/bucket", "Origin", page, method, "GET", headers, "X-Amz-Date,content-type", "200 ",
					"Allow-Origin: " + page +
						"; Allow-Credentials: true; Allow-Methods: GET, PUT; Allow-Headers: x-amz-date, " +
						"content-type; Max-Age: 3000"},
				{"OPTIONS", "/bucket/k", "Origin", "http://app.test:4200", method, "PUT", "403 AccessForbidden", ""},
				{"OPTIONS", "/bucket/k", "Origin", page, method, "DELETE", "403 AccessForbidden", ""},
				{"GET", "/bucket/k", "Origin", page, "200 ", "Allow-Origin: " + page + "; Allow-Credentials: true; Allow-Methods: GET, PUT; Max-Age: 3000"},
				{"HEAD", "/bucket/k", "Origin", page, "200 ", ""},
				{"GET", "/bucket/k", "Origin", "http://app.test:4200", "200 ", ""},
				{"GET", "/bucket/k", "", "200 ", ""},
				{"GET", "/bucket/missing", "Origin", page, "404 NoSuchKey", "Allow-Origin: " + page + "; Allow-Credentials: true; Allow-Methods: GET, PUT; Max-Age: 3000"},
			}},
		{"everybody", corsRules("<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod><ExposeHeader>x-amz-id-2</ExposeHeader><ExposeHeader>ETag</ExposeHeader>"), [][]string{
			{"OPTIONS", "/bucket/k", "Origin", "null", method, "GET", "200 ", "Allow-Origin: *; Allow-Methods: GET; Expose-Headers: x-amz-id-2, ETag"},
			// A rule without AllowedHeader allows no headers.
			{"OPTIONS", "/bucket/k", "Origin", page, method, "GET", headers, "x-amz-date", "403 AccessForbidden", ""},
			{"GET", "/bucket/k", "Origin", page, "200 ", "Allow-Origin: *; Allow-Methods: GET; Expose-Headers: x-amz-id-2, ETag"},
			// The preflight has already checked the request's headers.
			{"GET", "/bucket/k", "Origin", page, "X-Amz-Request-Payer", "requester", "200 ", "Allow-Origin: *; Allow-Methods: GET; Expose-Headers: x-amz-id-2, ETag"},
			// Access-Control-Request-* headers are evaluated even if the request is not a
			// preflight.
			{"GET", "/bucket/k", "Origin", page, headers, "x-amz-date", "200 ", ""},
			{"GET", "/bucket/k", "Origin", page, method, "PUT", "200 ", ""},
		}},
		{"patterns, of which the first rule that fits counts", corsRules(
			"<AllowedOrigin>https://*.example.test</AllowedOrigin><AllowedMethod>GET</AllowedMethod><AllowedHeader>x-AMZ-*</AllowedHeader><AllowedHeader>Range</AllowedHeader>",
			"<AllowedOrigin>http://b.test</AllowedOrigin><AllowedOrigin>*example.test</AllowedOrigin>"+
				"<AllowedMethod>GET</AllowedMethod><AllowedMethod>POST</AllowedMethod>"+
				"<MaxAgeSeconds>0</MaxAgeSeconds>"), [][]string{
			{"OPTIONS", "/bucket/k", "Origin", "https://a.example.test", method, "GET", headers,
				"x-amz-date, RANGE", "200 ",
				"Allow-Origin: https://a.example.test; Allow-Credentials: true; Allow-Methods: GET; " +
					"Allow-Headers: x-amz-date, range"},
			{"OPTIONS", "/bucket/k", "Origin", "https://example.test", method, "GET", "200 ", "Allow-Origin: https://example.test; Allow-Credentials: true; Allow-Methods: GET, POST; Max-Age: 0"},
			{"OPTIONS", "/bucket/k", "Origin", "https://a.example.test", method, "POST", "200 ", "Allow-Origin: https://a.example.test; Allow-Credentials: true; Allow-Methods: GET, POST; Max-Age: 0"},
			{"OPTIONS", "/bucket/k", "Origin", "https://a.example.test", method, "GET", headers, "if-match", "403 AccessForbidden", ""},
			{"OPTIONS", "/bucket/k", "Origin", "https://a.EXAMPLE.test", method, "GET", "403 AccessForbidden", ""},
			{"OPTIONS", "/bucket/k", "Origin", "https://a.example.test.evil", method, "GET", "403 AccessForbidden", ""},
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.rules == "" {
				w.want(204, "DELETE", "/bucket?cors", "")
			} else {
				w.want(200, "PUT", "/bucket?cors", c.rules)
			}
			for _, s := range c.steps {
				sent, want := s[2:len(s)-2], s[len(s)-2:]
				if sent[0] == "" {
					sent = nil
				}
				req := w.request(s[0], s[1], "", sent...)
				var a *answer
				if s[0] == "OPTIONS" {
					a = w.send(req)
				} else {
					a = w.signAs(testKey, req, "")
				}
				if got := fmt.Sprint(a.StatusCode, " ", a.code()); got != want[0] {
					t.Errorf("%q: %s, want %s: %s", s[:len(s)-2], got, want[0], a.body)
				}
				if got := corsHeaders(a.Header); got != want[1] {
					t.Errorf("%q:\ngot  %s\nwant %s", s[:len(s)-2], got, want[1])
				}
			}
		})
	}
}

// Errors have CORS headers, even if they occur before the bucket lookup.
func TestErrorResponsesHaveCORSHeaders(t *testing.T) {
	w := newWorld(t)
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket?cors", corsRules("<AllowedOrigin>http://page.test</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>"))
	const want = "Allow-Origin: http://page.test; Allow-Credentials: true; Allow-Methods: PUT"
	for name, a := range map[string]*answer{
		"anonymous":            w.send(w.request("PUT", "/bucket/k", "x", "Origin", "http://page.test")),
		"wrong signature":      w.send(w.request("PUT", "/bucket/k?X-Amz-Signature=1&X-Amz-Algorithm=2&X-Amz-Credential=3", "x", "Origin", "http://page.test")),
		"another account":      w.doAs(otherKey, "PUT", "/bucket/k", "x", "Origin", "http://page.test"),
		"by the bucket's host": w.send(w.request("PUT", "/k", "x", "Host", "bucket.s3.example.test", "Origin", "http://page.test")),
	} {
		if got := corsHeaders(a.Header); a.StatusCode < 400 || got != want {
			t.Errorf("%s: %d, %s", name, a.StatusCode, got)
		}
	}
	if a := w.do("PUT", "/missing/k", "x", "Origin", "http://page.test"); a.code() != "NoSuchBucket" || corsHeaders(a.Header) != "" {
		t.Errorf("a missing bucket: got %s, %s", a.code(), corsHeaders(a.Header))
	}
	w.store.fail = func(string) error { return errs.E("x", errs.Unavailable, "") }
	a := w.send(w.request("OPTIONS", "/bucket/k", "", "Origin", "http://page.test", "Access-Control-Request-Method", "PUT"))
	if a.StatusCode != 503 {
		t.Errorf("the rules cannot be read, and a preflight gets %d", a.StatusCode)
	}
}

func TestCORSRulesAreStored(t *testing.T) { onEveryStore(t, testCORSRules) }

func testCORSRules(t *testing.T, w *world) {
	w.want(200, "PUT", "/bucket", "")
	if a := w.want(404, "GET", "/bucket?cors", ""); a.code() != "NoSuchCORSConfiguration" || !strings.Contains(a.body, "<BucketName>bucket</BucketName>") {
		t.Errorf("without rules: %s", a.body)
	}
	const first = "<ID>one</ID><AllowedMethod>GET</AllowedMethod><AllowedMethod>HEAD</AllowedMethod><AllowedOrigin></AllowedOrigin><AllowedOrigin>http://t.test:80</AllowedOrigin>" +
		"<AllowedHeader>x-AMZ-Date</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>3000</MaxAgeSeconds>"
	const second = "<AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin>"
	doc := corsRules(first, second)
	w.want(200, "PUT", "/bucket?cors", doc, "Content-Md5", contentMD5(doc))
	for _, bad := range []struct{ doc, code, message string }{
		{corsRules(second + "<AllowedMethod>PATCH</AllowedMethod>"), "InvalidRequest", "Found unsupported HTTP method in CORS config. Unsupported method is PATCH"},
		{corsRules("<AllowedMethod>get</AllowedMethod><AllowedOrigin>*</AllowedOrigin>"), "InvalidRequest", "Unsupported method is get"},
		{corsRules(second + "<AllowedOrigin>*a*.test</AllowedOrigin>"), "InvalidRequest", "AllowedOrigin \"*a*.test\" can not have more than one wildcard."},
		{corsRules(second + "<AllowedHeader>x-*-*</AllowedHeader>"), "InvalidRequest", "AllowedHeader \"x-*-*\" can not have more than one wildcard."},
		{corsRules(second + "<ExposeHeader>*</ExposeHeader>"), "InvalidRequest", "ExposeHeader \"*\" contains wildcard. We currently do not support wildcard for ExposeHeader."},
		{corsRules(second + "<ExposeHeader>a&#13;b</ExposeHeader>"), "InvalidRequest", "contains invalid character."},
		{corsRules(strings.Split(strings.Repeat(second+"|", 101), "|")[:101]...), "InvalidRequest", "The number of CORS rules should not exceed allowed limit of 100 rules."},
		{"<CORSConfiguration/>", "MalformedXML", ""},
		{"<CORSConfiguration><Rule>" + second + "</Rule></CORSConfiguration>", "MalformedXML", ""},
		{"<CORS><CORSRule>" + second + "</CORSRule></CORS>", "MalformedXML", ""},
		{corsRules("<AllowedMethod>GET</AllowedMethod>"), "MalformedXML", ""},
		{corsRules("<AllowedOrigin>*</AllowedOrigin>"), "MalformedXML", ""},
		{corsRules(second + "<MaxAgeSeconds>-1</MaxAgeSeconds>"), "MalformedXML", ""},
		{corsRules(second + "<MaxAgeSeconds>1</MaxAgeSeconds><MaxAgeSeconds>2</MaxAgeSeconds>"), "MalformedXML", ""},
		{corsRules(second + "<ID>" + strings.Repeat("x", 256) + "</ID>"), "MalformedXML", ""},
		{corsRules(second + "<AllowedHeaders>*</AllowedHeaders>"), "MalformedXML", ""},
	} {
		if a := w.want(400, "PUT", "/bucket?cors", bad.doc); a.code() != bad.code || !strings.Contains(a.body, bad.message) {
			t.Errorf("%.200s: %s", bad.doc, a.body)
		}
	}
	if a := w.want(200, "GET", "/bucket?cors", ""); !strings.HasSuffix(a.body, strings.TrimPrefix(doc, "<CORSConfiguration")) {
		t.Errorf("got  %s\nwant %s", a.body, doc)
	}
	if a := w.doAs(otherKey, "GET", "/bucket?cors", ""); a.StatusCode != 403 {
		t.Errorf("another account reads the rules: %d", a.StatusCode)
	}
	for range 2 {
		w.want(204, "DELETE", "/bucket?cors", "")
	}
	w.want(404, "GET", "/bucket?cors", "")
}

// FuzzCORS checks that accepted rules survive encoding and decoding, and that a rule matches only
// origins that fit its pattern.
func FuzzCORS(f *testing.F) {
	f.Add(
		corsRules(
			"<ID>i</ID><AllowedMethod>GET</AllowedMethod><AllowedOrigin>http://*.t</AllowedOrigin><AllowedHeader>x-*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>0</MaxAgeSeconds>",
		),
		"http://a.t",
		"x-a",
	)
	f.Add(corsRules("<AllowedMethod>PUT</AllowedMethod><AllowedOrigin/>"), "", "")
	f.Fuzz(func(t *testing.T, doc, origin, header string) {
		rules, err := parseCORS(doc)
		if err != nil {
			return
		}
		again, err := bucket.DecodeCORS(rules.Encode())
		if err != nil || !reflect.DeepEqual(rules, again) {
			t.Fatalf("%+v was decoded as %+v, %v", rules, again, err)
		}
		rule, as := rules.Match(origin, "GET", []string{header})
		if rule == nil {
			return
		}
		before, behind, any := strings.Cut(as, "*")
		if !strings.HasPrefix(origin, before) || !strings.HasSuffix(origin, behind) || !any && origin != as || len(rule.Headers) == 0 {
			t.Fatalf("%q with %q is allowed by %+v", origin, header, rule)
		}
	})
}
