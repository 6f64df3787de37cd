package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// imageFeatures describes the state of an image that S3 and IAM do not show. Images from before
// cluster version 4 omit it.
type imageFeatures struct {
	// Admin maps admin commands to parts of their compact JSON output.
	Admin map[string][]string `json:"admin"`
	// Catalog maps requests for the warehouse lake to their responses.
	Catalog map[string]string `json:"catalog"`
	// Closed lists the buckets in which Reader is denied, although its policy allows reading.
	Closed []string `json:"closed"`
	Reader pairJSON `json:"reader"`
	// Upload is present from cluster version 9.
	Upload *conditionalUpload `json:"upload,omitempty"`
}

const (
	reservedBucket = "reserved--table-s3"
	prefixedBucket = "xn--reserved"
	reservedData   = "created in MinIO mode"
	// A server that opens an image keeps trying to reach its proxy, so no other test may use the address.
	imageProxy = "127.99.0.1:19998"
)

// fill adds the formats of cluster versions 4, 5 and 9 that need no restart.
func (f *imageFeatures) fill(t *testing.T, s *server) {
	t.Helper()
	s.adminExit(0, "notify", "set", "signed", "http://"+imageProxy+"/hook?signature=secret")
	// The server accepts the placeholder only if it can decrypt the stored query.
	f.Admin["notify set signed http://"+imageProxy+"/hook?REDACTED"] = []string{"/hook?REDACTED"}
	reader := newAWS(t, s).person("reads-all",
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":["s3:GetObject","admin:GetIceberg"],"Resource":"*"}}`)
	f.Reader = pairJSON{reader.keys.access, reader.keys.secret}
	f.fillRemote(t, s)
	f.fillVersionCheck(t, s)
	f.fillWarehouse(t, s)
	f.Upload = startConditionalUpload(t, s)
}

// startImageProxy starts a forward proxy for one server. It hides the policy of the bucket closed, and
// loses the response to the first upload into the bucket doubted.
func startImageProxy(t *testing.T, to *server) *httptest.Server {
	listener, err := net.Listen("tcp", imageProxy)
	if err != nil {
		t.Fatal(err)
	}
	var lost atomic.Bool
	proxy := &httptest.Server{Listener: listener, Config: &http.Server{Handler: &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Host = to.addr },
		ModifyResponse: func(resp *http.Response) error {
			switch r := resp.Request; {
			case strings.HasPrefix(r.URL.Path, "/closed") && r.URL.Query().Has("policy"):
				respondWith(resp, http.StatusForbidden, "AccessDenied", "Access Denied")
			case strings.HasPrefix(r.URL.Path, "/doubted/") && r.Method == http.MethodPut && !lost.Swap(true):
				respondWith(resp, http.StatusGatewayTimeout, "GatewayTimeout", "Gateway Timeout")
			}
			return nil
		},
	}}}
	proxy.Start()
	return proxy
}

// fillRemote adds a remote behind a proxy, a closed bucket, a forwarded replica, a request with an unknown
// outcome, and a rewind by original times.
func (f *imageFeatures) fillRemote(t *testing.T, s *server) {
	local, remote := ostrakaSite(t, s), ostrakaSite(t, start(t, 1))
	defer remote.server.kill()
	defer startImageProxy(t, remote.server).Close()
	s.adminExit(0, "remote", "set", "proxied", remote.url, "--credentials-file", credentialsFile(t, accessKey, secretKey),
		"--remote-proxy", "http://user:password@"+imageProxy, "--remote-addressing", "path")
	f.Admin["remote list"] = []string{`"proxy":"http://` + imageProxy, `"addressing":"path"`}

	remote.bucket("closed", false, false)
	remote.put("closed", "key", "protected")
	s.adminExit(3, "import", "start", "proxied", "--wait")
	s.adminExit(0, "import", "finish", "proxied", "--force")
	f.Closed = append(f.Closed, "closed")

	local.bucket("relay", true, false)
	remote.bucket("relay", true, false)
	remote.bucket("relayed", true, false)
	s.adminExit(0, "replication", "add", "relay", "proxied/relayed", "--replicas", "forward", "--drop-tags")
	remote.connect(local, local.url)
	remote.addRule("relay")
	remote.put("relay", "key", "good")
	good := time.Now()
	remote.put("relay", "key", "bad")
	remote.awaitReplication("relay")
	s.adminExit(0, "rewind", "relay", "--times", "original", "--to", good.Format(time.RFC3339Nano), "--yes")
	local.awaitReplication("relay")
	f.Admin["rewind relay --status"] = []string{`"times":"original"`}
	f.Admin["replication status relay"] = []string{`"replicas":"forward"`, `"drop_tags":true`}

	local.bucket("doubted", false, false)
	remote.bucket("doubted", false, false)
	s.adminExit(0, "replication", "add", "doubted", "proxied/doubted", "--unversioned-destination")
	local.put("doubted", "key", "may have arrived")
	f.Admin["replication status doubted"] = []string{`"unversioned_destination":true`, `"rechecks":1`}
	f.compare(t, s) // This waits for the repeated upload, which needs the proxy.
}

func (f *imageFeatures) fillWarehouse(t *testing.T, s *server) {
	site, c := ostrakaSite(t, s), rootLakeClient(t, s)
	site.bucket("lake", false, false)
	site.put("lake", "db/shared/file", "older than the table")
	s.adminExit(0, "iceberg", "enable", "lake")
	table := c.want(200, createDB, `POST namespaces {"namespace":["db","nested, é"],"properties":{"owner":"sales"}}`,
		createLakeTable("shared", "db/shared"), createLakeTable("old", "db/t"))
	c.want(200, appendTo("old", table, 1<<62+1), `POST namespaces/db/views {"name":"v","schema":`+lakeSchema+`,"view-version":{"version-id":1,
		"timestamp-ms":1,"schema-id":0,"summary":{},"default-namespace":[],"representations":[{"type":"sql","sql":"select 1","dialect":"trino"}]}}`)
	c.want(204, `POST tables/rename {"source":{"namespace":["db"],"name":"old"},"destination":{"namespace":["db"],"name":"t"}}`)
	c.want(200, `POST namespaces/db/tables {"name":"gzipped","schema":`+lakeSchema+`,
		"properties":{"write.metadata.compression-codec":"gzip"}}`)
	for _, path := range []string{"?parent=db", "/db%1Fnested%2C%20%C3%A9", "/db/tables", "/db/tables/t",
		"/db/tables/gzipped", "/db/views/v"} {
		_, f.Catalog["GET namespaces"+path] = c.do("GET namespaces" + path)
	}
}

// compare checks the recorded state. It changes nothing that clients see.
func (f *imageFeatures) compare(t *testing.T, s *server) {
	t.Helper()
	if f == nil {
		return
	}
	f.compareAdmin(t, s)
	f.Upload.wantRejected(t, s)
	c := rootLakeClient(t, s)
	for request, want := range f.Catalog {
		if status, got := c.do(request); status != http.StatusOK || got != want {
			t.Errorf("%s: %d %s, want %s", request, status, got, want)
		}
	}
	reader := newImportClient(t, s.addr, f.Reader.Access, f.Reader.Secret)
	reader.wantData(reservedBucket, "key", "", reservedData)
	for _, bucket := range f.Closed {
		reader.wantDenied(bucket, "key")
	}
}

func (f *imageFeatures) compareAdmin(t *testing.T, s *server) {
	t.Helper()
	for command, parts := range f.Admin {
		poll(t, 3*time.Minute, 200*time.Millisecond, "the recorded output of admin "+command, func() error {
			out, stderr, err := s.ostraka(strings.Fields("admin " + command + " --json")...)
			var compact bytes.Buffer
			invalid := json.Compact(&compact, []byte(out))
			for _, part := range parts {
				if invalid != nil || !strings.Contains(compact.String(), part) {
					return fmt.Errorf("%s is missing: %v\n%s%s", part, err, out, stderr)
				}
			}
			return nil
		})
	}
}

// exercise checks the state that only a change can show. It must be the last check of an image.
func (f *imageFeatures) exercise(t *testing.T, s *server) {
	t.Helper()
	if f == nil {
		return
	}
	f.Upload.finish(t, s)
	c := rootLakeClient(t, s)
	c.want(400, createLakeTable("overlapping", "db/t/inside"), "DELETE namespaces/db/tables/shared?purgeRequested=true")
	c.want(200, appendTo("t", c.want(200, "GET namespaces/db/tables/t"), 2))
	c.want(204, "DELETE namespaces/db/tables/t?purgeRequested=true")

	// The store was created in MinIO mode, so it allows all origins in that mode.
	s.stop(time.Minute)
	s.args = append(s.args, "--compat", "minio")
	s.start()
	const origin = "https://page.test"
	poll(t, time.Minute, 50*time.Millisecond, "the stored CORS default", func() error {
		r, _ := http.NewRequest(http.MethodOptions, s.url()+"/"+reservedBucket+"/key", nil)
		r.Header = http.Header{"Origin": {origin}, "Access-Control-Request-Method": {http.MethodPut}}
		if response, body := answer(t, s.client, r); response.Header.Get("Access-Control-Allow-Origin") != origin {
			return fmt.Errorf("%s: %s", response.Status, body)
		}
		return nil
	})
}
