package s3api

import (
	"bufio"
	"errors"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"github.com/ostraka/ostraka/policy"
)

// modelRow is a line of testdata/operations.txt. It describes one operation of AWS's S3 API model.
type modelRow struct {
	name, method, uri string
	params, headers   []string
}

func model(t *testing.T) []modelRow {
	t.Helper()
	f, err := os.Open("testdata/operations.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var rows []modelRow
	list := func(s string) []string {
		if s == "-" {
			return nil
		}
		return strings.Split(s, ",")
	}
	sc := bufio.NewScanner(f)
	sc.Buffer(nil, 1<<20)
	for sc.Scan() {
		if strings.HasPrefix(sc.Text(), "#") {
			continue
		}
		p := strings.Fields(sc.Text())
		rows = append(rows, modelRow{p[0], p[1], p[2], list(p[3]), list(p[4])})
	}
	if len(rows) < 100 {
		t.Fatalf("%d operations in the model, want all", len(rows))
	}
	return rows
}

// target builds the request target and the headers that invoke the operation.
func (m *modelRow) target() (string, http.Header) {
	path, query, _ := strings.Cut(m.uri, "?")
	path = strings.Replace(strings.Replace(path, "{Bucket}", "bucket", 1), "{Key+}", "key", 1)
	q := []string{}
	if query != "" {
		q = strings.Split(query, "&")
	}
	for _, p := range m.params {
		if name, required := strings.CutSuffix(p, "!"); required {
			q = append(q, name+"=1")
		}
	}
	if m.name == "ListDirectoryBuckets" {
		q = append(q, "x-id=ListDirectoryBuckets")
	}
	h := http.Header{}
	for _, n := range m.headers {
		if name, required := strings.CutSuffix(n, "!"); required {
			h.Set(name, "bucket/source")
		}
	}
	return path + "?" + strings.Join(q, "&"), h
}

func levelOf(path string) level {
	switch {
	case path == "/":
		return levelService
	case strings.Contains(path[1:], "/"):
		return levelObject
	}
	return levelBucket
}

// shared maps old operation names in the API model to new names. The requests of each pair are
// indistinguishable.
var shared = map[string]string{
	"GetBucketLifecycle": "GetBucketLifecycleConfiguration", "PutBucketLifecycle": "PutBucketLifecycleConfiguration",
	"GetBucketNotification": "GetBucketNotificationConfiguration", "PutBucketNotification": "PutBucketNotificationConfiguration",
}

func TestEveryOperationOfTheModelIsARow(t *testing.T) {
	table := newTable(operations)
	for _, m := range model(t) {
		i := slices.IndexFunc(operations, func(o operation) bool { return o.name == m.name })
		if i < 0 {
			t.Errorf("%s is not in the table", m.name)
			continue
		}
		target, h := m.target()
		u, err := url.Parse(target)
		if err != nil {
			t.Fatal(err)
		}
		q, err := parseQuery(u.RawQuery)
		if err != nil {
			t.Fatal(err)
		}
		got := table.find(m.method, levelOf(u.Path), q, h)
		if got == nil || got.name != m.name && shared[got.name] != m.name {
			t.Errorf("%s %s is found as %v, want %s", m.method, target, got, m.name)
		}
	}
	for i := range operations {
		if o := &operations[i]; o.action == "" && o.name != "DeleteObjects" && o.identify == nil {
			t.Errorf("%s authorizes nothing", o.name)
		}
	}
}

// If this test fails after an upgrade of the SDK, add the operation to the table and to
// testdata/operations.txt. Without a row, its requests would be served as another operation.
func TestEveryOperationOfTheSDKIsARow(t *testing.T) {
	rows := model(t)
	found := 0
	for method := range reflect.TypeFor[*s3.Client]().Methods() {
		// An operation's parameters are the client, a context, its input and options.
		if method.Type.NumIn() != 4 || method.Type.In(2).String() != "*s3."+method.Name+"Input" {
			continue
		}
		found++
		if !slices.ContainsFunc(operations, func(o operation) bool { return o.name == method.Name }) {
			t.Errorf("%s is not in the table", method.Name)
		}
		if !slices.ContainsFunc(rows, func(m modelRow) bool { return m.name == method.Name }) {
			t.Errorf("%s is not in testdata/operations.txt", method.Name)
		}
	}
	if found < 100 {
		t.Errorf("found %d operations in the SDK, want all", found)
	}
}

// An unknown action is denied to every caller, even to the root user.
func TestPoliciesCanGrantEveryOperation(t *testing.T) {
	for _, o := range slices.Concat(operations, replicaOperations) {
		for _, action := range []string{o.action, o.versionAction} {
			if action != "" && !policy.KnownAction(action) {
				t.Errorf("%s needs %s, which no policy can grant", o.name, action)
			}
		}
	}
}

func TestNewerOperationsThroughTheSDK(t *testing.T) {
	w := newWorld(t, withPeople(people{}))
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/k", "text")
	client := s3.New(s3.Options{
		BaseEndpoint: &w.server.URL,
		Region:       "us-east-1",
		UsePathStyle: true,
		HTTPClient:   w.client,
		Credentials:  credentials.NewStaticCredentialsProvider(testKey, testSecret, ""),
	})
	wantUnsupported := func(what string, err error) {
		t.Helper()
		if e, ok := errors.AsType[smithy.APIError](err); !ok || e.ErrorCode() != "NotImplemented" {
			t.Errorf("%s: got %v, want NotImplemented", what, err)
		}
	}
	name := new("bucket")
	setDefault := func(class types.BucketDefaultStorageClass) error {
		_, err := client.PutBucketDefaultStorageClass(t.Context(), &s3.PutBucketDefaultStorageClassInput{
			Bucket: name, DefaultStorageClassConfiguration: &types.DefaultStorageClassConfiguration{DefaultStorageClass: class},
		})
		return err
	}

	if err := setDefault(types.BucketDefaultStorageClassStandard); err != nil {
		t.Error(err)
	}
	wantUnsupported("another default storage class", setDefault(types.BucketDefaultStorageClassIntelligentTiering))
	got, err := client.GetBucketDefaultStorageClass(t.Context(), &s3.GetBucketDefaultStorageClassInput{Bucket: name})
	if err != nil || got.DefaultStorageClassConfiguration.DefaultStorageClass != types.BucketDefaultStorageClassStandard {
		t.Errorf("got the default storage class %+v, %v", got, err)
	}

	_, err = client.GetPart(t.Context(), &s3.GetPartInput{Bucket: name, Key: new("k"), UploadId: new("id"), PartNumber: new(int32(1))})
	wantUnsupported("GetPart", err)
	_, err = client.RenameObject(t.Context(), &s3.RenameObjectInput{Bucket: name, Key: new("l"), RenameSource: new("bucket/k")})
	wantUnsupported("RenameObject", err)
	_, err = client.PutObject(t.Context(), &s3.PutObjectInput{Bucket: name, Key: new("l"), ObjectLockEventHold: "ON"})
	wantUnsupported("an event hold", err)

	w.want(200, "GET", "/bucket/k?part=1", "") // Without an upload ID, this is the client's own parameter.
	w.wantCode(400, "InvalidArgument", "PUT", "/bucket?notification", "<NotificationConfiguration><QueueConfiguration>"+
		"<Queue>arn:aws:sqs:us-east-1:111111111111:q</Queue><Event>s3:MultipartUpload:*</Event></QueueConfiguration></NotificationConfiguration>")
}

func TestOperationsWithoutHandlerReturnNotImplemented(t *testing.T) {
	w := newWorld(t)
	w.want(200, "PUT", "/bucket", "")
	n := 0
	for _, m := range model(t) {
		i := slices.IndexFunc(operations, func(o operation) bool { return o.name == m.name })
		if i < 0 || operations[i].handler != nil || m.name == "WriteGetObjectResponse" {
			continue
		}
		n++
		target, h := m.target()
		var headers []string
		for k := range h {
			headers = append(headers, k, h.Get(k))
		}
		a := w.do(m.method, target, "", headers...)
		if a.StatusCode != 501 || a.code() != "NotImplemented" {
			t.Errorf("%s: %d %s, want 501 NotImplemented", m.name, a.StatusCode, a.body)
		}
		if a := w.doAs(otherKey, m.method, target, "", headers...); a.StatusCode != 403 && !strings.HasPrefix(m.name, "List") {
			t.Errorf("%s by an anonymous client: %d, want 403", m.name, a.StatusCode)
		}
	}
	if n < 3 {
		t.Errorf("%d rows tried", n)
	}
}

// If an implemented operation does not support a header of the S3 API, it must reject the header
// instead of ignoring it.
func TestNothingIsAcceptedAndIgnored(t *testing.T) {
	table := newTable(operations)
	for _, m := range model(t) {
		i := slices.IndexFunc(operations, func(o operation) bool { return o.name == m.name })
		if i < 0 || operations[i].handler == nil {
			continue
		}
		target, h := m.target()
		u, _ := url.Parse(target)
		q, _ := parseQuery(u.RawQuery)
		r := table.find(m.method, levelOf(u.Path), q, h)
		if err := r.check(q, h); err != nil {
			t.Errorf("%s with the model's parameters is rejected: %v", m.name, err)
		}
		for _, p := range m.params {
			p = strings.TrimSuffix(p, "!")
			if err := r.check(append(slices.Clone(q), param{p, "1"}), h); err != nil {
				t.Errorf("%s does not accept its parameter %s", m.name, p)
			}
		}
		for _, p := range []string{"tagging", "acl", "versions", "torrent", "x-amz-unknown"} {
			if slices.Contains(operations[i].query, p) {
				continue
			}
			if err := r.check(append(slices.Clone(q), param{p, ""}), h); err == nil {
				t.Errorf("%s ignores the parameter %s", m.name, p)
			}
		}
		for _, p := range []string{"v", "utm_source", "id", "Expires", "x-own"} {
			if err := r.check(append(slices.Clone(q), param{p, "1"}), h); err != nil {
				t.Errorf("%s rejects the custom parameter %s: %v", m.name, p, err)
			}
		}
		for _, name := range []string{
			"X-Amz-Server-Side-Encryption", "X-Amz-Server-Side-Encryption-Customer-Key", "X-Amz-Object-Lock-Mode", "X-Amz-Tagging",
			"X-Amz-Website-Redirect-Location", "X-Amz-Grant-Read", "X-Amz-Mfa", "X-Amz-Write-Offset-Bytes", "X-Amz-Object-Unheard-Of", "X-Minio-Extract",
		} {
			writes := slices.Contains([]string{"PutObject", "CopyObject", "CreateMultipartUpload"}, m.name)
			if (name == "X-Amz-Tagging" || name == "X-Amz-Website-Redirect-Location" || name == "X-Amz-Object-Lock-Mode") && writes ||
				name == "X-Amz-Grant-Read" && (writes || slices.Contains([]string{"CreateBucket", "PutBucketAcl", "PutObjectAcl"}, m.name)) ||
				name == "X-Amz-Write-Offset-Bytes" && m.name == "PutObject" ||
				name == "X-Amz-Mfa" && m.name == "PutBucketVersioning" {
				// The handler itself reports that MFA delete is not supported.
				continue
			}
			if strings.Contains(name, "Encryption") && r.headers[strings.ToLower(name)] {
				continue // These headers are tested in object_encryption_test.go.
			}
			with := h.Clone()
			with.Set(name, "x")
			if err := r.check(q, with); err == nil {
				t.Errorf("%s ignores the header %s", m.name, name)
			}
		}
	}
}

func TestUnknownSubresourcesDoNotChangeTheObject(t *testing.T) {
	w := newWorld(t)
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/k?v=1", "text")
	for _, method := range []string{"PUT", "DELETE"} {
		for _, target := range []string{"/bucket/k?unheardOf", "/bucket/k?unheardOf=&name=n", "/bucket?unheardOf"} {
			w.wantCode(501, "NotImplemented", method, target, "other")
		}
	}
	if a := w.want(200, "GET", "/bucket/k?unheardOf", ""); a.body != "text" {
		t.Errorf("the object is %q", a.body)
	}
	w.want(204, "DELETE", "/bucket/k?v=1", "")
}

func TestUnknownMethodsAreNotAllowed(t *testing.T) {
	w := newWorld(t)
	for _, c := range []struct{ method, target, kind string }{
		{"PUT", "/", "SERVICE"}, {"PATCH", "/bucket", "BUCKET"}, {"POST", "/bucket/key", "OBJECT"}, {"TRACE", "/bucket/key", "OBJECT"},
	} {
		a := w.do(c.method, c.target, "")
		if a.StatusCode != 405 || a.code() != "MethodNotAllowed" || !strings.Contains(a.body, c.kind) || a.Header.Get("Allow") == "" {
			t.Errorf("%s %s: %d %s Allow %q", c.method, c.target, a.StatusCode, a.body, a.Header.Get("Allow"))
		}
	}
}
