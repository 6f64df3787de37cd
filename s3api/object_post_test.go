package s3api

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/object"
)

// fields holds the fields of a POST form in order, as alternating names and values.
type fields []string

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// signed returns the form with a POST policy and a Signature Version 4 signature. The policy covers
// the bucket, the fields of f and the extra conditions.
func (f fields) signed(conditions ...string) fields { return f.signedFor(time.Hour, conditions...) }

func (f fields) signedFor(life time.Duration, conditions ...string) fields {
	now := time.Now().UTC()
	day := now.Format("20060102")
	f = append(slices.Clone(f), "x-amz-algorithm", "AWS4-HMAC-SHA256", "x-amz-credential", testKey+"/"+day+"/us-east-1/s3/aws4_request",
		"x-amz-date", now.Format("20060102T150405Z"))
	policy := f.policy(life, conditions)
	key := []byte("AWS4" + testSecret)
	for _, s := range []string{day, "us-east-1", "s3", "aws4_request"} {
		key = mac(key, s)
	}
	return append(f, "policy", policy, "x-amz-signature", hex.EncodeToString(mac(key, policy)))
}

// signedV2 is like signed, but uses Signature Version 2.
func (f fields) signedV2(conditions ...string) fields {
	policy := f.policy(time.Hour, conditions)
	h := hmac.New(sha1.New, []byte(testSecret))
	h.Write([]byte(policy))
	return append(slices.Clone(f), "AWSAccessKeyId", testKey, "policy", policy, "signature", base64.StdEncoding.EncodeToString(h.Sum(nil)))
}

func (f fields) policy(life time.Duration, conditions []string) string {
	conditions = append([]string{`{"bucket":"bucket"}`}, conditions...)
	for i := 0; i < len(f); i += 2 {
		value := strings.TrimSuffix(f[i+1], "${filename}")
		if !slices.ContainsFunc(conditions, func(c string) bool { return strings.Contains(strings.ToLower(c), `"$`+strings.ToLower(f[i])+`"`) }) {
			conditions = append(conditions, fmt.Sprintf(`["starts-with", "$%s", %q]`, f[i], value))
		}
	}
	doc := fmt.Sprintf(`{"expiration":%q,"conditions":[%s]}`, time.Now().Add(life).UTC().Format(time.RFC3339), strings.Join(conditions, ","))
	return base64.StdEncoding.EncodeToString([]byte(doc))
}

// without returns the form without the named fields.
func (f fields) without(names ...string) (kept fields) {
	for i := 0; i < len(f); i += 2 {
		if !slices.Contains(names, f[i]) {
			kept = append(kept, f[i], f[i+1])
		}
	}
	return kept
}

// request builds the request with which a browser submits the form and a file. The fields in behind
// are sent after the file.
func (f fields) request(w *world, target, file, name string, behind ...string) *http.Request {
	w.t.Helper()
	var b bytes.Buffer
	m := multipart.NewWriter(&b)
	write := func(list []string) {
		for i := 0; i < len(list); i += 2 {
			if err := m.WriteField(list[i], list[i+1]); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	write(f)
	part, err := m.CreateFormFile("file", name)
	if err != nil {
		w.t.Fatal(err)
	}
	io.WriteString(part, file)
	write(behind)
	m.Close()
	return w.request("POST", target, b.String(), "Content-Type", m.FormDataContentType())
}

func (f fields) post(w *world, file string, behind ...string) *answer {
	w.t.Helper()
	return w.send(f.request(w, "/bucket", file, "a.txt", behind...))
}

// Form uploads and their responses must match those of AWS.
func TestFormsUploadAFile(t *testing.T) { onEveryStore(t, testForms, withFormsV2) }

// withFormsV2 configures the endpoint to accept forms signed with Signature Version 2.
func withFormsV2(c *Config) {
	c.Verifier = auth.NewVerifier(auth.Config{Keys: testKeys{}, AnyRegion: true, PostV2: true})
}

func testForms(t *testing.T, w *world) {
	w.want(200, "PUT", "/bucket", "")
	long := strings.Repeat("ostraka ", 40<<10)
	for _, c := range []struct {
		name   string
		form   fields
		file   string
		behind []string
		key    string // path of the created object
		status int
		want   []string // expected response headers
		kept   []string // expected headers of the stored object
	}{
		{"plain", fields{"key", "k"}.signed(), "hello", nil, "k", 204,
			[]string{"Etag", `"5d41402abc4b2a76b9719d911017c592"`, "X-Amz-Checksum-Crc64nvme", "M3eFcAZSQlc=",
				"X-Amz-Checksum-Type", "FULL_OBJECT", "Location", w.server.URL + "/bucket/k", "Content-Type", ""},
			[]string{"Content-Type", "binary/octet-stream"}},
		{"long, with the button behind it, as in most pages", fields{"key", "long"}.signed(), long, []string{"submit", "Upload"}, "long", 204, nil, nil},
		{"with the name of the file", fields{"key", "up/${filename}", "x-amz-meta-name", "of ${filename}"}.signed(), "x", nil, "up/a.txt", 204, nil, []string{"X-Amz-Meta-Name", "of a.txt"}},
		{"with headers, whatever the case of their names",
			fields{"KEY", "h", "content-TYPE", "text/plain", "Cache-Control", "no-cache", "Expires",
				"Wed, 21 Oct 2065 07:28:00 GMT", "X-Amz-Meta-TEST-2", "two", "x-amz-storage-class", "STANDARD_IA", "acl",
				"private"}.signed(), "x", nil, "h", 204,
			nil, []string{"Content-Type", "text/plain", "Cache-Control", "no-cache", "Expires", "Wed, 21 Oct 2065 07:28:00 GMT", "X-Amz-Meta-Test-2", "two", "X-Amz-Storage-Class", "STANDARD_IA"}},
		{"with text outside ASCII",
			fields{"key", "—.pdf", "Content-Disposition", "filename=\"—é\"", "x-amz-meta-a", "Ä S3", "x-amz-meta-b",
				"\x00\x01", "success_action_status", "201"}.signed(`{"x-amz-meta-b":"\u0000\u0001"}`,
				`["starts-with","$x-amz-meta-b",""]`), "x", nil, "%E2%80%94.pdf", 201,
			[]string{"Location", w.server.URL + "/bucket/%E2%80%94.pdf"}, []string{"Content-Disposition", "filename=\" \xe9\"", "X-Amz-Meta-A", "=?UTF-8?Q?=C3=84_S3?=", "X-Amz-Meta-B", "=?UTF-8?B?AAE=?="}},
		{"with text that looks encoded", fields{"key", "e", "x-amz-meta-a", "=?UTF-8?B?YWJj?="}.signed(), "x", nil, "e", 204, nil, []string{"X-Amz-Meta-A", "=?UTF-8?B?YWJj?="}},
		{"with tags", fields{"key", "t", "tagging",
			"<Tagging><TagSet><Tag><Key>a b</Key><Value>1+2=3</Value></Tag><Tag><Key>c</Key>" +
				"<Value></Value></Tag></TagSet></Tagging>"}.signed(`["starts-with","$tagging",""]`), "x", nil, "t", 204,
			nil, []string{"X-Amz-Tagging-Count", "2"}},
		{"with a document of no tags", fields{"key", "t", "tagging", "<Other></Other>"}.signed(`["starts-with","$tagging",""]`), "x", nil, "t", 204, nil, []string{"X-Amz-Tagging-Count", ""}},
		{"with a checksum", fields{"key", "c", "x-amz-checksum-crc32c", "mnG7TA=="}.signed(), "hello", nil, "c", 204, []string{"X-Amz-Checksum-Crc32c", "mnG7TA==", "X-Amz-Checksum-Crc64nvme", ""}, nil},
		{"with a redirect", fields{"key", "a/b c", "success_action_redirect", "http://page.test/done?x=1#top"}.signed(), "hello", nil, "a/b%20c", 303,
			[]string{"Location", "http://page.test/done?x=1&bucket=bucket&key=a/b%20c&etag=%225d41402abc4b2a76b9719d911017c592%22#top"}, nil},
		{"with an invalid redirect", fields{"key", "k", "success_action_redirect", "/relative", "success_action_status", "200"}.signed(), "x", nil, "k", 200, nil, nil},
		{"that wants a status that there is not", fields{"key", "k", "success_action_status", "404"}.signed(), "x", nil, "k", 204, nil, nil},
		{"of version 2", fields{"key", "v2"}.signedV2(), "x", nil, "v2", 204, nil, nil},
		{"with ignored fields", fields{"key", "k", "x-ignore-me", "1", "whatever", "2"}.signed(), "", nil, "k", 204, nil, nil},
		{"with a range that fits", fields{"key", "r"}.signed(`["content-length-range", 5, "10"]`), "0123456789", []string{"submit", "x"}, "r", 204, nil, nil},
	} {
		a := c.form.post(w, c.file, c.behind...)
		if a.StatusCode != c.status {
			t.Errorf("%s: %d %s", c.name, a.StatusCode, a.body)
			continue
		}
		got := w.want(200, "GET", "/bucket/"+c.key, "")
		if got.body != c.file {
			t.Errorf("%s: the object has %d bytes of %d", c.name, len(got.body), len(c.file))
		}
		for i := 0; i < len(c.want); i += 2 {
			if v := a.Header.Get(c.want[i]); v != c.want[i+1] {
				t.Errorf("%s: the response has %s: %q, want %q", c.name, c.want[i], v, c.want[i+1])
			}
		}
		for i := 0; i < len(c.kept); i += 2 {
			if v := got.Header.Get(c.kept[i]); v != c.kept[i+1] {
				t.Errorf("%s: the object has %s: %q, want %q", c.name, c.kept[i], v, c.kept[i+1])
			}
		}
		if c.status == 201 && !strings.Contains(a.body, "<Bucket>bucket</Bucket><Key>—.pdf</Key><ETag>&quot;9dd4e461268c8034f5c8564e155c67a6&quot;</ETag></PostResponse>") {
			t.Errorf("%s: %s", c.name, a.body)
		}
	}
	w.want(200, "PUT", "/bucket?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	if a := (fields{"key", "k"}).signed().post(w, "x"); a.StatusCode != 204 || a.Header.Get("X-Amz-Version-Id") == "" {
		t.Errorf("in a bucket with versions: %d, %v", a.StatusCode, a.Header)
	}
	r := fields{"key", "vhost"}.signed().request(w, "/", "x", "a.txt")
	r.Host = "bucket.s3.example.test"
	if a := w.send(r); a.StatusCode != 204 || a.Header.Get("Location") != "http://bucket.s3.example.test/vhost" {
		t.Errorf("by the bucket's host: %d %v %s", a.StatusCode, a.Header, a.body)
	}
	r = fields{"key", "k"}.signed().request(w, "/bucket", "x", "a.txt")
	r.Header.Set("If-None-Match", "*")
	if a := w.send(r); a.StatusCode != 412 {
		t.Errorf("a failed condition: got status %d", a.StatusCode)
	}
	if a := (fields{"key", "k", "If-None-Match", "*"}).signed().post(w, "x"); a.StatusCode != 412 {
		t.Errorf("a failed condition in a field: got status %d", a.StatusCode)
	}
}

func TestInvalidFormsAreRejected(t *testing.T) { onEveryStore(t, testRefusedForms, withFormsV2) }

func testRefusedForms(t *testing.T, w *world) {
	w.want(200, "PUT", "/bucket", "")
	plain := fields{"key", "k"}
	redirect := fields{"key", "k", "success_action_redirect", "http://a.test/"}
	lacks := func(name string) string {
		return "<Message>Bucket POST must contain a field named '" + name + "'.  If it is specified, please check the order of the fields.</Message><ArgumentName>" + name + "</ArgumentName>"
	}
	failed := func(condition string) string {
		return "<Message>Invalid according to Policy: Policy Condition failed: " + condition + "</Message>"
	}
	for _, c := range []struct {
		name string
		form fields
		file string
		want string // status and code
		says string
	}{
		{"by nobody", plain, "x", "403 AccessDenied", "<Message>Access Denied</Message>"},
		{"with an unsigned policy", plain.signed().without("x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature"), "x", "403 AccessDenied", "<Message>Access Denied</Message>"},
		{"without key", fields{"acl", "private"}.signed(), "x", "400 InvalidArgument", lacks("key")},
		{"with an empty key", fields{"key", ""}.signed(), "x", "400 InvalidArgument", "User key must have a length greater than 0."},
		{"with a long key", fields{"key", strings.Repeat("k", 1025)}.signed(), "x", "400 KeyTooLongError", ""},
		{"without signature", plain.signed().without("x-amz-signature"), "x", "400 InvalidArgument", lacks("X-Amz-Signature")},
		{"without algorithm and credential", plain.signed().without("x-amz-algorithm", "x-amz-credential"), "x", "400 InvalidArgument", lacks("X-Amz-Algorithm")},
		{"of version 2 without signature", plain.signedV2().without("signature"), "x", "400 InvalidArgument", lacks("Signature")},
		{"of version 2 without a key", plain.signedV2().without("AWSAccessKeyId"), "x", "400 InvalidArgument", lacks("AWSAccessKeyId")},
		{"with an altered policy", append(plain.signed().without("policy"), "policy", "e30="), "x", "403 SignatureDoesNotMatch", "<StringToSign>e30=</StringToSign>"},
		{"too late", plain.signedFor(-time.Second), "x", "403 AccessDenied", "<Message>Invalid according to Policy: Policy expired.</Message>"},
		{"with a field that the policy does not have", append(plain.signed(), "x-amz-meta-a", "1"), "x", "403 AccessDenied", "Invalid according to Policy: Extra input fields: x-amz-meta-a"},
		{"for another value", redirect.signed(`["eq", "$success_action_redirect", "HTTP://a.test/"]`), "x", "403 AccessDenied", failed(`["eq", "$success_action_redirect", "HTTP://a.test/"]`)},
		{"for another beginning", redirect.signed(`["starts-with", "$success_action_redirect", "https:"]`), "x", "403 AccessDenied", failed(`["starts-with", "$success_action_redirect", "https:"]`)},
		{"with a condition on no field", redirect.signed(`["eq", "success_action_redirect", "http://a.test/"]`), "x", "403 AccessDenied", failed(`["eq", "success_action_redirect", "http://a.test/"]`)},
		{"with two conditions in one", plain.signed(`{"a":"b","c":"d"}`), "x", "400 InvalidPolicyDocument",
			"Invalid Policy: Invalid Simple-Condition: Simple-Conditions must have exactly one property specified."},
		{"with a file that is too large", plain.signed(`["content-length-range", 5, 10]`), "012345678901",
			"400 EntityTooLarge", "<Message>Your proposed upload exceeds the maximum allowed size</Message>" +
				"<ProposedSize>12</ProposedSize><MaxSizeAllowed>10</MaxSizeAllowed>"},
		{"with a file that is much too large", plain.signed(`["content-length-range", 5, 10]`),
			strings.Repeat("x", 200<<10), "400 EntityTooLarge",
			"<ProposedSize>204800</ProposedSize><MaxSizeAllowed>10</MaxSizeAllowed>"},
		{"with a file that is too small", plain.signed(`["content-length-range", 5, 10]`), "1",
			"400 EntityTooSmall", "<Message>Your proposed upload is smaller than the minimum allowed size</Message>" +
				"<ProposedSize>1</ProposedSize><MinSizeAllowed>5</MinSizeAllowed>"},
		{"with an invalid range", plain.signed(`["content-length-range", "test", "10"]`), "x", "403 AccessDenied", failed(`["content-length-range", "test", "10"]`)},
		{"with tags that are no XML", fields{"key", "k", "tagging", "not-xml"}.signed(), "x", "400 MalformedXML", ""},
		{"with tags in another document", fields{"key", "k", "tagging", "<Tags><Tag/></Tags>"}.signed(), "x", "400 MalformedXML", ""},
		{"with a storage class that there is not",
			fields{"key", "k", "x-amz-storage-class", "FakeClass"}.signed(), "x", "400 InvalidStorageClass",
			"<StorageClassRequested>FakeClass</StorageClassRequested>"},
		{"with a wrong checksum", fields{"key", "k", "x-amz-checksum-crc32c", "mnG7TA=="}.signed(), "x", "400 BadDigest", ""},
		{"with a wrong MD5", fields{"key", "k", "Content-MD5", "XUFAKrxLKna5cZ2REBfFkg=="}.signed(), "x", "400 BadDigest", ""},
		{"with a line in a header", fields{"key", "k", "Content-Type", "a\r\nb"}.signed(`["starts-with", "$Content-Type", ""]`), "x", "400 InvalidArgument", ""},
		{"with an unsupported field", fields{"key", "k", "x-amz-object-unheard-of", "/"}.signed(), "x", "501 NotImplemented", ""},
		{"with a field twice", append(plain.signed(), "KEY", "l"), "x", "400 MalformedPOSTRequest", "<Field>key</Field>"},
		{"with fields that are no UTF-8", append(plain.signed(), "x-ignore-a", "\xff"), "x", "400 MalformedPOSTRequest", ""},
		{"with too much data before the file", append(plain.signed(), "x-ignore-a", strings.Repeat("x", maxPreAuthBytes)), "x", "400 MaxPostPreDataLengthExceededError", ""},
		{"that grows by the name of its file", append(plain.signed(), "x-ignore-a", strings.Repeat("${filename}", 11000)), strings.Repeat("x", 10), "400 MaxPostPreDataLengthExceededError", ""},
	} {
		a := c.form.request(w, "/bucket", c.file, strings.Repeat("n", 12))
		got := w.send(a)
		if fmt.Sprint(got.StatusCode, " ", got.code()) != c.want || !strings.Contains(got.body, c.says) {
			t.Errorf("a form %s: %d %s\nwant %s, %s", c.name, got.StatusCode, got.body, c.want, c.says)
		}
	}
	for name, r := range map[string]*http.Request{
		"403 AccessDenied":       plain.signed().request(w, "/other", "x", "a"), // the policy is for another bucket
		"400 InvalidArgument":    plain.signed().request(w, "/bucket?X-Amz-Signature=1", "x", "a"),
		"501 NotImplemented":     plain.signed().request(w, "/bucket", "x", "a"),
		"412 PreconditionFailed": w.request("POST", "/bucket", "key=k&file=x", "Content-Type", "application/x-www-form-urlencoded"),
		"405 MethodNotAllowed":   plain.signed().request(w, "/bucket/k", "x", "a"),
	} {
		if strings.HasPrefix(name, "501") {
			// The form's policy does not cover request headers.
			r.Header.Set("X-Amz-Acl", "public-read")
		}
		if got := w.send(r); fmt.Sprint(got.StatusCode, " ", got.code()) != name {
			t.Errorf("%d %s, want %s", got.StatusCode, got.body, name)
		}
	}
	w.want(404, "GET", "/bucket/k", "")
}

// A form upload has the same permissions as a PUT by its signer. With temporary credentials, the
// form must include the session token.
func TestFormsAreAuthorizedAsTheirSigner(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Verifier = auth.NewVerifier(auth.Config{Keys: sessionKeys{}, AnyRegion: true}) })
	if a := w.send(w.request("PUT", "/bucket", "")); a.StatusCode != 403 {
		t.Fatal(a.StatusCode)
	}
	w.store.buckets["bucket"] = &fakeBucket{Bucket: object.Bucket{ID: 1, Name: "bucket", Owner: testAccount}, keys: map[string][]*fakeVersion{}}
	for _, c := range []struct {
		name string
		form fields
		want int
	}{
		{"with the token", fields{"key", "k", "x-amz-security-token", "token"}.signed(), 204},
		{"without", fields{"key", "k"}.signed(), 400},
		{"with another one", fields{"key", "k", "x-amz-security-token", "nekot"}.signed(), 400},
	} {
		if a := c.form.post(w, "x"); a.StatusCode != c.want {
			t.Errorf("%s: %d %s, want %d", c.name, a.StatusCode, a.body, c.want)
		}
	}
	w.store.buckets["bucket"].Owner = strings.Repeat("2", 64)
	if a := (fields{"key", "k", "x-amz-security-token", "token"}).signed().post(w, "x"); a.StatusCode != 403 || a.code() != "AccessDenied" {
		t.Errorf("into the bucket of another account: %d %s", a.StatusCode, a.body)
	}
}

// keysOf is a Decider that allows every request and records the condition keys of each action.
type keysOf struct {
	names []string
	seen  map[string]string
}

func (k keysOf) Decide(_ context.Context, r *auth.AccessRequest) error {
	var all []string
	for _, name := range k.names {
		v, _ := r.Keys.ConditionKey(name)
		all = append(all, strings.Join(v, ","))
	}
	k.seen[string(r.Action)] = r.Resource.ARN + " " + strings.Join(all, " ")
	return nil
}

// A form has the same condition keys as a PUT.
func TestConditionKeysReflectFormFields(t *testing.T) {
	keys := keysOf{[]string{"s3:x-amz-storage-class", "s3:RequestObjectTag/a", "s3:authType", "s3:x-amz-meta-x"}, map[string]string{}}
	w := newWorld(t, func(c *Config) { c.Decider = keys })
	w.want(200, "PUT", "/bucket", "")
	form := fields{"key", "a/k", "x-amz-storage-class", "STANDARD_IA", "tagging", "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"}
	if a := form.signed(`["starts-with", "$tagging", ""]`).post(w, "x"); a.StatusCode != 204 {
		t.Fatal(a.body)
	}
	const want = "arn:aws:s3:::bucket/a/k STANDARD_IA b POST "
	for _, action := range []string{"s3:PutObject", "s3:PutObjectTagging"} {
		if got := keys.seen[action]; got != want {
			t.Errorf("%s: %q, want %q", action, got, want)
		}
	}
}

// sessionKeys is like testKeys, but all of its credentials are temporary.
type sessionKeys struct{ testKeys }

func (k sessionKeys) Secret(ctx context.Context, id string) (string, auth.Identity, bool) {
	secret, who, ok := k.testKeys.Secret(ctx, id)
	who.SessionToken = "token"
	return secret, who, ok
}

// FuzzFormData checks that the parts do not depend on how the body is split into reads.
func FuzzFormData(f *testing.F) {
	const head = "--b\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\nk\r\n--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"C:\\x\\y.txt\"\r\n\r\n"
	f.Add(head+"data\r\n--bc\r\n--b--\r\n", uint8(1))
	f.Add(head+"--b\r\n\r\n--b--", uint8(7))
	f.Add(head+"\r\r\n--b --\r\n--b \t\r\nContent-Disposition: form-data; name=a\r\n\r\n\r\n--b--\r\nmore", uint8(3))
	f.Fuzz(func(t *testing.T, body string, step uint8) {
		got, err := formParts(body, int(step)%64+1)
		if err != nil {
			return
		}
		if want := wholeParts(body); !slices.Equal(got, want) {
			t.Fatalf("%q has the parts %q, want %q", body, got, want)
		}
	})
}

// wholeParts is the reference parser. It splits a well-formed multipart body into the contents of
// its parts.
func wholeParts(body string) (parts []string) {
	for rest := strings.TrimPrefix(body, "--b"); !strings.HasPrefix(rest, "--"); {
		_, content, _ := strings.Cut(rest, "\r\n\r\n")
		content = "\r\n" + content // If the part is empty, this CRLF belongs to the next boundary.
		i := 0
		for !strings.HasPrefix(content[i:], "\r\n--b") || !endsPart([]byte(content[i+5:i+7])) {
			i++
		}
		parts = append(parts, content[min(i, 2):i])
		rest = content[i+5:]
	}
	return parts
}

// formParts parses a multipart body that arrives in reads of step bytes.
func formParts(body string, step int) (parts []string, err error) {
	f, err := newFormReader(pieces{strings.NewReader(body), step}, int64(len(body)), "multipart/form-data; boundary=b")
	if err != nil {
		return nil, err
	}
	for {
		_, err := f.next()
		if err == io.EOF {
			return parts, nil
		}
		if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(f)
		if err != nil {
			return nil, err
		}
		parts = append(parts, string(data))
	}
}

type pieces struct {
	io.Reader
	step int
}

func (p pieces) Read(b []byte) (int, error) { return p.Reader.Read(b[:min(len(b), p.step)]) }

func TestFormFileNames(t *testing.T) {
	for sent, want := range map[string]formPart{
		`; filename="a b.txt"`: {name: "file", file: "a b.txt", named: true},
		// Some browsers send the full path.
		`; filename="C:\dir\ü.txt"`:      {name: "file", file: "ü.txt", named: true},
		`; filename="/tmp/x/"`:           {name: "file", named: true},
		`; filename=""`:                  {name: "file", named: true},
		`; filename*=UTF-8''%E2%82%AC.t`: {name: "file", file: "€.t", named: true},
		``:                               {name: "file"},
	} {
		body := "--b\r\ncontent-disposition: form-data; name=\"file\"" + sent + "\r\nContent-Type: text/plain\r\n\r\n\r\n--b--\r\n"
		f, err := newFormReader(strings.NewReader(body), int64(len(body)), "multipart/form-data; boundary=b")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := f.next(); err != nil || got != want {
			t.Errorf("%s: %+v, %v", sent, got, err)
		}
	}
}

func TestFormFileSizeIsEstimated(t *testing.T) {
	for _, tail := range []string{"--\r\n", "--"} {
		data := strings.Repeat("x", 100<<10)
		body := "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"" + url.PathEscape("ü") + "\"\r\n\r\n" + data + "\r\n--b" + tail
		f, err := newFormReader(strings.NewReader(body), int64(len(body)), `multipart/form-data; boundary="b"`)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.next(); err != nil {
			t.Fatal(err)
		}
		if got, want := f.rest(), int64(len(data)+len(tail)-4); got != want {
			t.Errorf("%q: %d bytes, want %d", tail, got, want)
		}
		if got, err := io.ReadAll(f); err != nil || string(got) != data {
			t.Errorf("%q: %d bytes, %v", tail, len(got), err)
		}
	}
}
