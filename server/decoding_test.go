package server

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/policy"
)

// shape is a document that is expensive to decode. In its text, the part between the bars is repeated.
// count is the largest number of repetitions that the endpoint's limits on elements admit, or 0 if the
// size is the only limit.
type shape struct {
	text  string
	count int
}

// endpoint is a route that decodes a body of at most limit bytes. wrap, if set, embeds a document in a body.
type endpoint struct {
	service, request string
	limit            int
	wrap             func(document string) string
	shapes           []shape
}

// bodies returns a shape with as many repetitions as are decoded, and with as many as fit. To save time, it
// omits the latter for all but the first shape of an endpoint with a large limit.
func (e *endpoint) bodies(s shape) []string {
	parts := strings.Split(s.text, "|")
	build := func(n int) string {
		document := parts[0] + strings.Repeat(parts[1], n) + parts[2]
		if e.wrap != nil {
			return e.wrap(document)
		}
		return document
	}
	fitting := (e.limit - len(build(0)) - 8) * 3 / (len(build(3)) - len(build(0)))
	switch {
	case s.count == 0:
		return []string{build(fitting)}
	case e.service == "parser" || e.limit > 2<<20 && s != e.shapes[0]:
		return []string{build(s.count)}
	}
	return []string{build(fitting), build(s.count)}
}

func inField(start string) func(string) string {
	return func(document string) string {
		var text strings.Builder
		e := json.NewEncoder(&text)
		e.SetEscapeHTML(false)
		_ = e.Encode(document)
		return start + text.String() + "}"
	}
}

func inForm(start string) func(string) string {
	return func(document string) string {
		return "Version=2010-05-08&Action=" + start + "=" + strings.ReplaceAll(document, " ", "+")
	}
}

// postForm returns a form with a policy and a valid signature of version 2.
func postForm(secret string) func(string) string {
	return func(document string) (form string) {
		policy := base64.StdEncoding.EncodeToString([]byte(document))
		mac := hmac.New(sha1.New, []byte(secret))
		mac.Write([]byte(policy))
		for _, field := range [][2]string{{"key", "k"}, {"AWSAccessKeyId", "rootaccess"}, {"policy", policy},
			{"signature", base64.StdEncoding.EncodeToString(mac.Sum(nil))}, {"file", ""}} {
			form += "--b\r\nContent-Disposition: form-data; name=\"" + field[0] + "\"\r\n\r\n" + field[1] + "\r\n"
		}
		return form + "--b--\r\n"
	}
}

func decodingEndpoints(secret string) []endpoint {
	const (
		kib, mib = 1 << 10, 1 << 20
		numbers  = `{"Statement":{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::lake","Condition":{"NumericEquals":{"s3:max-keys":[|1,|1]}}}}`
		catalog  = "POST /_iceberg/v1/lake/namespaces"
		filter   = "<Status>Enabled</Status><Filter><And>|<Tag><Key>k</Key><Value/></Tag>|</And></Filter>"
	)
	anyXML := []shape{{"<a>|<a/>|</a>", 16_000}, {"<a>|" + strings.Repeat("x", 4200) + "<!---->|</a>", 0}, {"<a>|&lt;\r|</a>", 0}}
	largeXML := func(shapes ...shape) []shape { return append(shapes, shape{"<a>|<a/>|</a>", 199_000}, anyXML[1]) }
	return []endpoint{
		{"s3", "PUT /lake?tagging", 64 * kib, nil, anyXML},
		{"s3", "PUT /lake?cors", 64 * kib, nil, []shape{{"<CORSConfiguration><CORSRule>|<AllowedOrigin>*</AllowedOrigin>|</CORSRule></CORSConfiguration>", 0}}},
		{"s3", "POST /lake?delete", 4 * mib, nil, largeXML()},
		{"s3", "POST /lake/k?uploadId=x", 8 * mib, nil, largeXML()},
		{"s3", "PUT /lake?lifecycle", 4 * mib, nil, []shape{{"<LifecycleConfiguration>|<Rule/>|</LifecycleConfiguration>", 199_000},
			{"<LifecycleConfiguration><Rule>|<Transition><StorageClass/></Transition>|</Rule></LifecycleConfiguration>", 99_000},
			{"<LifecycleConfiguration><Rule>" + filter + "</Rule></LifecycleConfiguration>", 66_000}}},
		{"s3", "PUT /lake?replication", 4 * mib, nil, []shape{{"<ReplicationConfiguration>|<Rule><Prefix/><Status>Enabled</Status><Destination>" +
			"<Bucket>arn:aws:s3:::r/bkt</Bucket></Destination></Rule>|</ReplicationConfiguration>", 0}}},
		{"s3", "PUT /lake?notification", 4 * mib, nil, []shape{{"<NotificationConfiguration>|<QueueConfiguration><Queue>arn:aws:sqs:us-east-1:123456789012:q" +
			"</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration>|</NotificationConfiguration>", 0}}},
		{"s3", "PUT /lake?policy", 64 * kib, nil, []shape{{numbers, 10_000}}},
		// Routes parse a policy several times in a row, so the parser rows measure one pass.
		{"parser", "PUT /lake?policy", 64 * kib, nil, []shape{{numbers, 2000}}},
		{"form", "POST /lake", 64 * kib, postForm(secret), []shape{{`{"expiration":"2100-01-01T00:00:00Z","conditions":[|1,|1]}`, 4000}}},
		{"s3", "PUT /v20180820/configuration/publicAccessBlock", 8 * kib, nil, []shape{{"<PublicAccessBlockConfiguration>|<a/>|", 0}}},
		{"iam", "POST /", mib, inForm("CreatePolicy&PolicyName=p&PolicyDocument"), []shape{{numbers, 16_000}}},
		{"iam", "POST /", mib, inForm("SimulateCustomPolicy&ActionNames.member.1=s3:GetObject&PolicyInputList.member.1"), []shape{{numbers, 3000}}},
		{"iam", "POST /", mib, inForm("TagUser&x"), []shape{{"|&a=|", 9900}}},
		{"s3", "PUT /minio/admin/v3/add-canned-policy?name=p", 128 * kib, nil, []shape{{numbers, 3000}}}, // just above the limit
		{"parser", "PUT /minio/admin/v3/add-canned-policy?name=p", 128 * kib, nil, []shape{{numbers, 2990}}},
		{"s3", "PUT /minio/admin/v3/update-group-members", 128 * kib, nil, []shape{{`{"members":[|"",|0]}`, 6000}}},
		{"s3", "POST " + adminapi.BasePath + "iceberg/enable", 64 * kib, nil, []shape{{`{"x":[|{"":0},|0]}`, 2000}, {`{"bucket":"|` + "\xff" + `|"}`, 0}}},
		{"s3", "POST " + adminapi.BasePath + "compare", mib, nil, []shape{{`{"extra_keys":[|"",|""]}`, 34_000}}},
		{"s3", "POST " + adminapi.BasePath + "lifecycle/try", 2 * mib, inField(`{"bucket":"lake","rules":`), []shape{{`{"Rules":[|{},|{}]}`, 11_900},
			{`{"Rules":[|0,|0]}`, 23_900}, {"<a>|<a/>|</a>", 47_000}}},
		{adminapi.SecretsRegion, "POST " + adminapi.BasePath + "state/apply", 16 * mib, nil, []shape{{`{"file":"x","remove":[|"",|""]}`, 520_000}}},
		{adminapi.SecretsRegion, "POST " + adminapi.BasePath + "state/apply", 16 * mib, inField(`{"dry_run":true,"file":`), []shape{
			{"x: {|a,|a}", 149_000}, {"policies:\n p:\n  document:\n   Statement:\n|   - a\n|", 299_000},
			{"x: &a [" + strings.Repeat("a,", 1000) + "a]\npolicies: {p: {document: {Statement: [|*a,|a]}}}", 100_000},
			{"x: &a " + strings.Repeat("a", 64*kib) + "\npolicies: {p: {document: {Statement: [|*a,|a]}}}", 10_000}}},
		{"s3", catalog, 4 * mib, nil, []shape{{`{"namespace":[|"",|""]}`, 131_000}}},
		{"s3", catalog + "/n/tables", 4 * mib, nil, []shape{{`{"partition-spec":{"fields":[|{},|{}]}}`, 65_000},
			{`{"name":"x","schema":{"fields":[|{"":0},|0]}}`, 65_000}}},
		{"s3", catalog + "/n/tables/t", 16 * mib, nil, []shape{{`{"updates":[|{},|{}]}`, 19_999},
			{`{"updates":[|{"action":"remove-statistics","snapshot-id":1},|{}]}`, 349_000},
			{`{"updates":[{"action":"remove-snapshots","snapshot-ids":[|1,|1]},{}]}`, 1_000_000},
			{`{"updates":[{"action":"add-spec","spec":{"fields":[{"name":"|xxxxxxxx|"}]}},{}]}`, 0}}},
	}
}

// The test counts all allocations of a request, which is more than its peak. It must not run in parallel.
func TestDecodingIsBounded(t *testing.T) {
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector changes what allocates")
	}
	var secret string
	s := opened(t, func(c *config.Server) {
		setRootKeys(c)
		c.SigV2 = true
		c.Compat, secret = config.CompatMinIO, string(c.RootSecretKey)
	}, t.TempDir())
	send := func(service, request, body string) (allocated int, w *httptest.ResponseRecorder) {
		method, target, _ := strings.Cut(request, " ")
		r, region := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+target, strings.NewReader(body)), "us-east-1"
		r.RequestURI, w = target, httptest.NewRecorder()
		sum := md5.Sum([]byte(body))
		r.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
		switch service {
		case "form":
			r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		case "iam":
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		case adminapi.SecretsRegion:
			service, region = "s3", service
		}
		if strings.HasPrefix(target, api.PublicAccessPath) {
			r.Header.Set(api.AccountHeader, s.operatorAccount().ID)
		}
		if service != "form" {
			keys := auth.Credentials{AccessKeyID: "rootaccess", Secret: secret}
			mustSucceed(t, auth.SignRequest(r, keys, region, service, auth.HashPayload([]byte(body)), time.Now()))
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if service == "parser" {
			_, err := policy.ParseLenient(policy.Long, body)
			mustSucceed(t, err)
		} else {
			s.handler.ServeHTTP(w, r)
		}
		runtime.ReadMemStats(&after)
		return int(after.TotalAlloc - before.TotalAlloc), w
	}
	for _, setup := range [][2]string{
		{"PUT /lake", ""}, {"POST " + adminapi.BasePath + "iceberg/enable", `{"bucket":"lake"}`},
		{"POST /_iceberg/v1/lake/namespaces", `{"namespace":["n"]}`}, {"POST /_iceberg/v1/lake/namespaces/n/tables", `{"name":"t","schema":{"fields":[]}}`},
	} {
		if _, w := send("s3", setup[0], setup[1]); w.Code != http.StatusOK {
			t.Fatalf("%s: %d %s", setup[0], w.Code, w.Body)
		}
	}
	for _, e := range decodingEndpoints(secret) {
		for _, shape := range e.shapes {
			for _, body := range e.bodies(shape) {
				allocated, w := send(e.service, e.request, body)
				bound := 10*e.limit + 1<<20
				for retries := 3; allocated > bound && retries > 0; retries-- { // Background jobs allocate too.
					allocated, _ = send(e.service, e.request, body)
				}
				// These statuses would mean that the request has not reached the decoder.
				missed := w.Code > http.StatusBadRequest && w.Code != http.StatusConflict
				report := t.Logf
				if allocated > bound || missed {
					report = t.Errorf
				}
				report("%3d%% of the bound: %s, %d bytes of %.50q: %d %.200q", 100*allocated/bound,
					e.request, len(body), shape.text, w.Code, w.Body)
			}
		}
	}
}
