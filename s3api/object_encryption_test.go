package s3api

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/origin"
	"github.com/ostraka/ostraka/object/sse"
)

// testKeyARN is the prefix of key ARNs in responses. It has no account ID, because the test
// endpoint has no accounts.
const testKeyARN = "arn:aws:kms:us-east-1::key/"

// encrypting returns a test endpoint with encryption enabled. The endpoint trusts proxy headers
// from loopback, so that a test can claim that the client used HTTPS.
func encrypting(t *testing.T) *world {
	t.Helper()
	ring := crypt.NewKeyring(crypt.NewKey())
	named := crypt.NewKeyring(crypt.NewKey())
	proxies, err := origin.Parse([]string{"127.0.0.0/8", "::1"})
	if err != nil {
		t.Fatal(err)
	}
	return newWorld(t, func(c *Config) {
		c.Store, c.Proxies = realStore(t), proxies
		c.Encryption = sse.New(sse.Config{Master: func(id string) (crypt.KMS, error) {
			switch id {
			case "":
				return ring, nil
			case "named", "alias/named", testKeyARN + "named":
				return named, nil
			case "away":
				return nil, errs.E("test", errs.Unavailable, "arn:aws:iam::1:user/store may not ask vault.lan")
			}
			return nil, errs.E("test", errs.NotFound, "there is no such key")
		}})
	})
}

// customer returns the SSE-C headers for a key, plus proxy headers that report an HTTPS connection.
func customer(prefix string, key byte) []string {
	raw := bytes.Repeat([]byte{key}, 32)
	sum := md5.Sum(raw)
	return []string{"X-Forwarded-Proto", "https", "X-Forwarded-For", "192.0.2.7", prefix + "server-side-encryption-customer-algorithm", "AES256",
		prefix + "server-side-encryption-customer-key", base64.StdEncoding.EncodeToString(raw),
		prefix + "server-side-encryption-customer-key-md5", base64.StdEncoding.EncodeToString(sum[:])}
}

func TestEncryptedObjectsReadAsPlainOnes(t *testing.T) {
	w := encrypting(t)
	w.want(200, "PUT", "/bkt", "")
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 1))
	for name, headers := range map[string][]string{
		"plain":    nil,
		"s3":       {"x-amz-server-side-encryption", "AES256"},
		"kms":      {"x-amz-server-side-encryption", "aws:kms"},
		"named":    {"x-amz-server-side-encryption", "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id", "named", "x-amz-server-side-encryption-context", "eyJhIjoiYiJ9"},
		"customer": customer("x-amz-", 1),
	} {
		for _, size := range []int{0, 1, 1000, 65000, 200_000} {
			body := make([]byte, size)
			for i := range body {
				body[i] = byte(rng.Uint32())
			}
			path := fmt.Sprintf("/bkt/%s/%d", name, size)
			put := w.want(200, "PUT", path, string(body), headers...)
			sum := md5.Sum(body)
			if is := strings.Trim(put.Header.Get("Etag"), `"`); (is == hex.EncodeToString(sum[:])) != (name == "plain" || name == "s3") || len(is) != 32 {
				t.Errorf("%s: ETag %s, the MD5 is %x", path, is, sum)
			}
			read := headers
			if name != "customer" {
				read = nil
			}
			got := w.want(200, "GET", path, "", read...)
			head := w.want(200, "HEAD", path, "", read...)
			if got.body != string(body) || got.ContentLength != int64(size) || head.ContentLength != int64(size) {
				t.Fatalf("seed %d: %s: %d bytes, want %d", seed, path, len(got.body), size)
			}
			for _, a := range []*answer{put, got, head} {
				told := []string{a.Header.Get("x-amz-server-side-encryption"), a.Header.Get("x-amz-server-side-encryption-aws-kms-key-id"), a.Header.Get("x-amz-server-side-encryption-customer-algorithm")}
				want := map[string][]string{"plain": {"", "", ""}, "s3": {"AES256", "", ""},
					"kms": {"aws:kms", testKeyARN + "aws/s3", ""}, "named": {"aws:kms", testKeyARN + "named", ""},
					"customer": {"", "", "AES256"}}[name]
				if fmt.Sprint(told) != fmt.Sprint(want) {
					t.Errorf("%s: got %q, want %q", path, told, want)
				}
			}
			for range 4 {
				if size == 0 {
					break
				}
				a := rng.IntN(size)
				b := a + rng.IntN(size-a)
				part := w.want(206, "GET", path, "", append([]string{"Range", fmt.Sprintf("bytes=%d-%d", a, b)}, read...)...)
				if part.body != string(body[a:b+1]) {
					t.Fatalf("seed %d: %s: bytes %d-%d differ", seed, path, a, b)
				}
			}
		}
	}
}

func TestCustomerKeyIsRequiredAndValidated(t *testing.T) {
	w := encrypting(t)
	w.want(200, "PUT", "/bkt", "")
	w.want(200, "PUT", "/bkt/open", "text")
	mine, other := customer("x-amz-", 1), customer("x-amz-", 2)
	w.want(200, "PUT", "/bkt/k", "text", mine...)
	without := func(h []string, drop string) (out []string) {
		for i := 0; i < len(h); i += 2 {
			if !strings.HasSuffix(h[i], drop) {
				out = append(out, h[i], h[i+1])
			}
		}
		return out
	}
	const key = "x-amz-server-side-encryption-customer-key"
	for _, c := range []struct {
		what         string
		method, path string
		headers      []string
		status       int
		code         string
	}{
		{"no key", "GET", "/bkt/k", nil, 400, "InvalidRequest"},
		{"another key", "GET", "/bkt/k", other, 403, "AccessDenied"},
		{"a key of another length", "GET", "/bkt/k", append(without(without(mine, "-key"), "-md5"), key, "MTIz"), 403, "AccessDenied"},
		{"a key without its MD5", "GET", "/bkt/k", without(mine, "-md5"), 200, ""},
		{"a key for an unencrypted object", "GET", "/bkt/open", mine, 400, "InvalidRequest"},
		{"no key, attributes", "GET", "/bkt/k?attributes", []string{"x-amz-object-attributes", "ETag"}, 400, "InvalidRequest"},
		{"a key, attributes", "GET", "/bkt/k?attributes", append(mine[:len(mine):len(mine)], "x-amz-object-attributes", "ETag"), 200, ""},
		{"no HTTPS", "GET", "/bkt/k", without(mine, "Proto"), 400, "InvalidArgument"},
		{"no HTTPS", "PUT", "/bkt/x", without(mine, "Proto"), 400, "InvalidArgument"},
		{"no algorithm", "PUT", "/bkt/x", without(mine, "algorithm"), 400, "InvalidArgument"},
		{"no key", "PUT", "/bkt/x", without(mine, "-key"), 400, "InvalidArgument"},
		{"no MD5", "PUT", "/bkt/x", without(mine, "-md5"), 400, "InvalidArgument"},
		{"the MD5 of another key", "PUT", "/bkt/x", append(without(mine, "-md5"), key+"-md5", other[len(other)-1]), 400, "InvalidArgument"},
		{"another algorithm", "PUT", "/bkt/x", append(without(mine, "algorithm"), "x-amz-server-side-encryption-customer-algorithm", "AES192"), 400, "InvalidEncryptionAlgorithmError"},
		{"two encryptions", "PUT", "/bkt/x", append(mine[:len(mine):len(mine)], "x-amz-server-side-encryption", "AES256"), 400, "InvalidArgument"},
		{"two encryptions, one of them unknown", "PUT", "/bkt/x",
			append(without(mine, "algorithm"), "x-amz-server-side-encryption-customer-algorithm", "KMS",
				"x-amz-server-side-encryption", "AES256"), 400, "InvalidArgument"},
		{"no such encryption", "PUT", "/bkt/x", []string{"x-amz-server-side-encryption", "aes:kms"}, 400, "InvalidArgument"},
		{"two layers", "PUT", "/bkt/x", []string{"x-amz-server-side-encryption", "aws:kms:dsse"}, 501, "NotImplemented"},
		{"a named key without its method", "PUT", "/bkt/x", []string{"x-amz-server-side-encryption", "AES256", "x-amz-server-side-encryption-aws-kms-key-id", "named"}, 400, "InvalidArgument"},
		{"an unknown key", "PUT", "/bkt/x", []string{"x-amz-server-side-encryption", "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id", "gone"}, 400, "KMS.NotFoundException"},
		{"an unknown key", "POST", "/bkt/x?uploads", []string{"x-amz-server-side-encryption", "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id", "gone"}, 400, "KMS.NotFoundException"},
		{"an encryption for a read", "GET", "/bkt/open", []string{"x-amz-server-side-encryption", "AES256"}, 400, "InvalidArgument"},
	} {
		a := w.do(c.method, c.path, "", c.headers...)
		if a.StatusCode != c.status || a.code() != c.code {
			t.Errorf("%s: %s %s: %d %s, want %d %s: %s", c.what, c.method, c.path, a.StatusCode, a.code(), c.status, c.code, a.body)
		}
	}
	w.want(404, "GET", "/bkt/x", "")
	if a := w.want(503, "PUT", "/bkt/x", "x", "x-amz-server-side-encryption", "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id", "away"); strings.Contains(a.body, "vault.lan") {
		t.Errorf("the response reveals details of the KMS error: %s", a.body)
	}
	if a := w.do("HEAD", "/bkt/k", ""); a.StatusCode != 400 {
		t.Errorf("HEAD without the key: %d", a.StatusCode)
	}
}

func TestCopiesBetweenEncryptions(t *testing.T) {
	w := encrypting(t)
	w.want(200, "PUT", "/bkt", "")
	one, two := customer("x-amz-", 1), customer("x-amz-", 2)
	w.want(200, "PUT", "/bkt/one", "text", one...)
	from := append(customer("x-amz-copy-source-", 1), "x-amz-copy-source", "/bkt/one")
	w.want(200, "PUT", "/bkt/open", "", from...)
	w.want(200, "PUT", "/bkt/two", "", append(from[:len(from):len(from)], two...)...)
	w.want(200, "PUT", "/bkt/s3", "", append(from[:len(from):len(from)], "x-amz-server-side-encryption", "AES256")...)
	// Copying the object onto itself changes its key.
	w.want(200, "PUT", "/bkt/one", "", append(from[:len(from):len(from)], two...)...)
	w.want(200, "PUT", "/bkt/bare", "text", one...)
	// Copying an object onto itself without a new key removes SSE-C.
	w.want(200, "PUT", "/bkt/bare", "", append(customer("x-amz-copy-source-", 1), "x-amz-copy-source", "/bkt/bare")...)
	for path, key := range map[string][]string{"open": nil, "two": two, "s3": nil, "one": two, "bare": nil} {
		if got := w.want(200, "GET", "/bkt/"+path, "", key...); got.body != "text" {
			t.Errorf("%s: %q", path, got.body)
		}
	}
	if a := w.do("PUT", "/bkt/x", "", "x-amz-copy-source", "/bkt/two"); a.code() != "InvalidRequest" {
		t.Errorf("a copy without the source's key: %s", a.body)
	}
	if a := w.do("PUT", "/bkt/x", "", from...); a.code() != "InvalidRequest" {
		t.Errorf("a copy with another key: %s", a.body)
	}
}

// The ETags of these encrypted objects are random, so an unchanged ETag shows that the copy did not
// rewrite the data.
func TestAnEncryptedObjectIsCopiedOntoItselfInPlace(t *testing.T) {
	w := encrypting(t)
	w.want(200, "PUT", "/bkt", "")
	kms := []string{"x-amz-server-side-encryption", "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id", "named"}
	one, two, from := customer("x-amz-", 1), customer("x-amz-", 2), customer("x-amz-copy-source-", 1)
	for name, x := range map[string]struct{ is, other, read, readOther, from []string }{
		"kms":      {is: kms, other: kms[:2]},
		"customer": {one, two, one, two, from},
	} {
		path := "/bkt/" + name
		before := w.want(200, "PUT", path, "text", x.is...).Header.Get("Etag")
		copied := append([]string{"x-amz-copy-source", path, "x-amz-metadata-directive", "REPLACE", "x-amz-meta-a", "b"}, x.from...)
		w.want(200, "PUT", path, "", slices.Concat(copied, x.is)...)
		if got := w.want(200, "GET", path, "", x.read...); got.body != "text" || got.Header.Get("Etag") != before || got.Header.Get("X-Amz-Meta-A") != "b" {
			t.Errorf("%s: %q, %v", name, got.body, got.Header)
		}
		w.want(200, "PUT", path, "", slices.Concat(copied, x.other)...)
		if got := w.want(200, "GET", path, "", x.readOther...); got.body != "text" || got.Header.Get("Etag") == before {
			t.Errorf("%s, with another key: %q, %v", name, got.body, got.Header)
		}
	}
}

func TestPartsAreEncryptedAsTheirUpload(t *testing.T) {
	w := encrypting(t)
	w.want(200, "PUT", "/bkt", "")
	w.want(200, "PUT", "/bkt/source", "0123456789", customer("x-amz-", 9)...)
	mine := customer("x-amz-", 1)
	for name, headers := range map[string][]string{"s3": {"x-amz-server-side-encryption", "AES256"}, "customer": mine, "open": nil} {
		var key []string
		if name == "customer" {
			key = mine
		}
		up := w.want(200, "POST", "/bkt/"+name+"?uploads", "", headers...)
		_, id, _ := strings.Cut(up.body, "<UploadId>")
		id, _, _ = strings.Cut(id, "<")
		first := strings.Repeat("a", 5<<20)
		a := w.want(200, "PUT", "/bkt/"+name+"?partNumber=1&uploadId="+id, first, key...)
		source := append(customer("x-amz-copy-source-", 9), "x-amz-copy-source", "/bkt/source", "x-amz-copy-source-range", "bytes=2-4")
		b := w.want(200, "PUT", "/bkt/"+name+"?partNumber=2&uploadId="+id, "", append(source, key...)...)
		_, tag, _ := strings.Cut(b.body, "<ETag>")
		tag, _, _ = strings.Cut(tag, "<")
		wrong := customer("x-amz-", 2)
		if name == "customer" {
			if a := w.do("PUT", "/bkt/"+name+"?partNumber=3&uploadId="+id, "x"); a.code() != "InvalidRequest" {
				t.Errorf("a part without the key of its upload: %s", a.body)
			}
		}
		same := w.do("PUT", "/bkt/"+name+"?partNumber=3&uploadId="+id, "x", "x-amz-server-side-encryption", "AES256")
		if (same.StatusCode == 200) != (name == "s3") {
			t.Errorf("%s: a part that specifies AES256: %s", name, same.body)
		}
		if a := w.do("PUT", "/bkt/"+name+"?partNumber=3&uploadId="+id, "x", wrong...); a.code() != "InvalidRequest" {
			t.Errorf("%s: a part with another key: %s", name, a.body)
		}
		done := w.want(200, "POST", "/bkt/"+name+"?uploadId="+id, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+a.Header.Get("Etag")+
			"</ETag></Part><Part><PartNumber>2</PartNumber><ETag>"+tag+"</ETag></Part></CompleteMultipartUpload>")
		if told := done.Header.Get("x-amz-server-side-encryption"); told != map[string]string{"s3": "AES256"}[name] {
			t.Errorf("%s: the completion reports %q", name, told)
		}
		if got := w.want(200, "GET", "/bkt/"+name, "", key...); got.body != first+"234" {
			t.Errorf("%s: %d bytes", name, len(got.body))
		}
		if got := w.want(206, "GET", "/bkt/"+name, "", append([]string{"Range", "bytes=5242879-5242881"}, key...)...); got.body != "a23" {
			t.Errorf("%s: across the parts: %q", name, got.body)
		}
	}
	// Listing the parts of an SSE-C upload with checksums requires the key.
	_, id, _ := strings.Cut(w.want(200, "POST", "/bkt/sums?uploads", "", append([]string{"X-Amz-Checksum-Algorithm", "CRC32"}, mine...)...).body, "<UploadId>")
	id, _, _ = strings.Cut(id, "<")
	w.wantCode(400, "InvalidRequest", "GET", "/bkt/sums?uploadId="+id, "")
	if a := w.do("GET", "/bkt/sums?uploadId="+id, "", customer("x-amz-", 2)...); a.code() != "InvalidRequest" {
		t.Errorf("ListParts with a different key: got %d %s", a.StatusCode, a.body)
	}
	w.want(200, "GET", "/bkt/sums?uploadId="+id, "", mine...)
}

func TestABucketsDefaultEncryption(t *testing.T) {
	w := encrypting(t)
	w.want(200, "PUT", "/bkt", "")
	rule := func(inner string) string {
		return "<ServerSideEncryptionConfiguration><Rule>" + inner + "</Rule></ServerSideEncryptionConfiguration>"
	}
	apply := func(inner string) string {
		return "<ApplyServerSideEncryptionByDefault>" + inner + "</ApplyServerSideEncryptionByDefault>"
	}
	if a := w.do("GET", "/bkt?encryption", ""); a.code() != "ServerSideEncryptionConfigurationNotFoundError" {
		t.Errorf("a new bucket: %s", a.body)
	}
	for doc, code := range map[string]string{
		"<ServerSideEncryptionConfiguration/>":          "MalformedXML",
		rule("<Else/>"):                                 "MalformedXML",
		rule(apply("<SSEAlgorithm>AES</SSEAlgorithm>")): "MalformedXML",
		rule(apply("<SSEAlgorithm>AES256</SSEAlgorithm><KMSMasterKeyID>k</KMSMasterKeyID>")):             "InvalidArgument",
		rule(apply("<SSEAlgorithm>aws:kms:dsse</SSEAlgorithm>")):                                         "NotImplemented",
		rule("<BlockedEncryptionTypes><EncryptionType>AES256</EncryptionType></BlockedEncryptionTypes>"): "MalformedXML",
	} {
		if a := w.do("PUT", "/bkt?encryption", doc); a.code() != code {
			t.Errorf("%s: %s, want %s", doc, a.body, code)
		}
	}
	w.want(200, "PUT", "/bkt/before", "text")
	w.want(200, "PUT", "/bkt?encryption", rule(apply("<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>named</KMSMasterKeyID>")+"<BucketKeyEnabled>true</BucketKeyEnabled>"+
		"<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>"))
	if a := w.want(200, "GET", "/bkt?encryption", ""); !strings.Contains(a.body, "<KMSMasterKeyID>named</KMSMasterKeyID>") || !strings.Contains(a.body, "<EncryptionType>SSE-C</EncryptionType>") {
		t.Error(a.body)
	}
	a := w.want(200, "PUT", "/bkt/k", "text")
	if a.Header.Get("x-amz-server-side-encryption-aws-kms-key-id") != testKeyARN+"named" || a.Header.Get("x-amz-server-side-encryption-bucket-key-enabled") != "true" {
		t.Errorf("%v", a.Header)
	}
	asked := []string{"x-amz-server-side-encryption", "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id", "named"}
	if a := w.want(200, "PUT", "/bkt/asked", "text", asked...); a.Header.Get("x-amz-server-side-encryption-bucket-key-enabled") != "true" {
		t.Errorf("a request that specifies the method got no bucket key: %v", a.Header)
	}
	if a := w.want(
		200,
		"PUT",
		"/bkt/asked",
		"text",
		append(asked, "x-amz-server-side-encryption-bucket-key-enabled", "false")...); a.Header.Get(
		"x-amz-server-side-encryption-bucket-key-enabled",
	) == "true" {
		t.Errorf("a request that disables the bucket key has one: %v", a.Header)
	}
	if a := w.want(200, "PUT", "/bkt/own", "text", "x-amz-server-side-encryption", "AES256"); a.Header.Get("x-amz-server-side-encryption") != "AES256" {
		t.Errorf("a request for a different encryption got %v", a.Header)
	}
	// Copying the object onto itself applies the default encryption.
	w.want(200, "PUT", "/bkt/before", "", "x-amz-copy-source", "/bkt/before")
	for path, method := range map[string]string{"k": "aws:kms", "own": "AES256", "before": "aws:kms"} {
		if a := w.want(200, "GET", "/bkt/"+path, ""); a.body != "text" || a.Header.Get("x-amz-server-side-encryption") != method {
			t.Errorf("%s: %q, %v", path, a.body, a.Header)
		}
	}
	if a := w.do("PUT", "/bkt/x", "text", customer("x-amz-", 1)...); a.StatusCode != http.StatusForbidden {
		t.Errorf("SSE-C in a bucket that blocks it: got %s", a.body)
	}
	w.want(204, "DELETE", "/bkt?encryption", "")
	if a := w.want(200, "PUT", "/bkt/after", "text"); a.Header.Get("x-amz-server-side-encryption") != "" {
		t.Errorf("%v", a.Header)
	}
}

// Some clients copy an object with the key ID that the server returned for the source.
func TestReturnedKeyAliasIsAccepted(t *testing.T) {
	w := encrypting(t)
	w.want(200, "PUT", "/bkt", "")
	id := w.want(200, "PUT", "/bkt/a", "x", sseHeader, "aws:kms", sseKey, "alias/named").Header.Get(sseKey)
	w.want(200, "PUT", "/bkt/b", "", "x-amz-copy-source", "/bkt/a", sseHeader, "aws:kms", sseKey, id)

	if got := w.want(200, "HEAD", "/bkt/b", "").Header.Get(sseKey); got != testKeyARN+"named" {
		t.Errorf("the key ID is %q, want its ARN", got)
	}
}
