package integration

import (
	"archive/zip"
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

var (
	accessPolicies = flag.Int("access-policies", 30, "`number` of generated policies whose access is compared with MinIO's")
	accessSeed     = flag.Uint64("access-seed", 1, "seed of the generated policies")
)

// accessProbe is a request whose effect does not change the result of any other. In its fields, @
// stands for the bucket and ~ for the caller.
type accessProbe struct{ method, target, header, body string }

func (p accessProbe) String() string {
	return strings.TrimSpace(p.method + " " + p.target + " " + p.header)
}

const probeTags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"

// basicProbes are also sent by users to the buckets that have a policy.
var basicProbes = []accessProbe{
	{method: "GET", target: "/@/pub/a.jpg"},
	{method: "GET", target: "/@/secret/k"},
	{method: "GET", target: "/@/pub/a.jpg?acl"},
	{method: "PUT", target: "/@/new"},
	{method: "GET", target: "/@?list-type=2"},
	{method: "GET", target: "/@?policy"},
}

var allProbes = append([]accessProbe{
	{method: "HEAD", target: "/@/pub/a.jpg"},
	{method: "GET", target: "/@/pub/a.jpg", header: "Referer: https://app.test/page"},
	{method: "GET", target: "/@/pub/a.jpg", header: "Referer: https://other.test/"},
	{method: "GET", target: "/@/pub/a.jpg?versionId=null"},
	{method: "GET", target: "/@/secret/k?versionId=null"},
	{method: "GET", target: "/@/pub/a.jpg?attributes", header: "X-Amz-Object-Attributes: ETag"},
	{method: "GET", target: "/@/pub/a.jpg?tagging"},
	{method: "GET", target: "/@/pub/a.jpg?tagging&versionId=null"},
	{method: "PUT", target: "/@/secret/k?tagging", body: probeTags},
	{method: "DELETE", target: "/@/secret/k?tagging"},
	{method: "PUT", target: "/@/pub/a.jpg?acl", header: "X-Amz-Acl: private"},
	{method: "PUT", target: "/@/pub/new.jpg"},
	{method: "PUT", target: "/@/~/new"},
	{method: "PUT", target: "/@/new", header: "X-Amz-Tagging: a=b"},
	{method: "PUT", target: "/@/new", header: "X-Amz-Acl: public-read"},
	{method: "PUT", target: "/@/pub/copy", header: "X-Amz-Copy-Source: /@/secret/k"},
	{method: "PUT", target: "/@/pub/copy", header: "X-Amz-Copy-Source: /@/pub/a.jpg"},
	{method: "POST", target: "/@/new?uploads"},
	{method: "DELETE", target: "/@/new"},
	{method: "DELETE", target: "/@/absent?versionId=null"},
	{method: "POST", target: "/@?delete", body: "<Delete><Object><Key>absent</Key><VersionId>null</VersionId></Object></Delete>"},
	{method: "HEAD", target: "/@"},
	{method: "GET", target: "/@"},
	{method: "GET", target: "/@?list-type=2&prefix=&delimiter=%2F"},
	{method: "GET", target: "/@?list-type=2&prefix=pub%2F&delimiter=%2F&max-keys=5"},
	{method: "GET", target: "/@?list-type=2&prefix=secret%2F"},
	{method: "GET", target: "/@?versions"},
	{method: "GET", target: "/@?versions&prefix=pub%2F"},
	{method: "GET", target: "/@?uploads"},
	{method: "GET", target: "/@?location"},
	{method: "GET", target: "/@?versioning"},
	{method: "GET", target: "/@?tagging"},
	{method: "GET", target: "/@?lifecycle"},
	{method: "GET", target: "/@?notification"},
	{method: "GET", target: "/@?cors"},
	{method: "GET", target: "/@?website"},
	{method: "GET", target: "/@?acl"},
	{method: "PUT", target: "/@?acl", header: "X-Amz-Acl: private"},
	{method: "DELETE", target: "/@?lifecycle"},
	{method: "DELETE", target: "/@"}, // The bucket is not empty.
}, basicProbes...)

// accessEndpoint sends requests to MinIO or to Ostraka. A user's secret is its name followed by "-secret".
type accessEndpoint struct {
	t      *testing.T
	url    string
	client *http.Client
}

func newAccessEndpoint(t *testing.T, url string) accessEndpoint {
	return accessEndpoint{t: t, url: url, client: &http.Client{Transport: ownTransport(t), Timeout: 5 * time.Minute}}
}

// send sends a request as a user, or anonymously if user is "".
func (e accessEndpoint) send(user string, p accessProbe) (status int, body string) {
	e.t.Helper()
	var err error
	for range 3 { // MinIO closes some connections without notice after it has denied a request.
		if status, body, err = e.sendOnce(user, p); err == nil {
			return status, body
		}
	}
	e.t.Fatalf("%s at %s: %v", p, e.url, err)
	return 0, ""
}

func (e accessEndpoint) sendOnce(user string, p accessProbe) (status int, body string, err error) {
	r, err := http.NewRequestWithContext(e.t.Context(), p.method, e.url+p.target, strings.NewReader(p.body))
	if err != nil {
		return 0, "", err
	}
	if name, value, ok := strings.Cut(p.header, ": "); ok {
		r.Header.Set(name, value)
	}
	if p.body != "" {
		sum := md5.Sum([]byte(p.body))
		r.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	if user != "" {
		who := aws.Credentials{AccessKeyID: user, SecretAccessKey: user + "-secret"}
		if user == volumeUser {
			who.SecretAccessKey = volumePassword
		}
		sum := fmt.Sprintf("%x", sha256.Sum256([]byte(p.body)))
		r.Header.Set("X-Amz-Content-Sha256", sum)
		if err := v4.NewSigner().SignHTTP(e.t.Context(), who, r, sum, "s3", region, time.Now()); err != nil {
			return 0, "", err
		}
	}
	resp, err := e.client.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// accepts sends a PUT as the root user, and reports whether it succeeded.
func (e accessEndpoint) accepts(target, header, body string) bool {
	e.t.Helper()
	status, _ := e.send(volumeUser, accessProbe{"PUT", target, header, body})
	return status < 300
}

func (e accessEndpoint) put(target, header, body string) {
	e.t.Helper()
	if status, text := e.send(volumeUser, accessProbe{"PUT", target, header, body}); status >= 300 {
		e.t.Fatalf("PUT %s at %s: %d %s", target, e.url, status, text)
	}
}

// createBucket creates a versioned bucket whose objects have the version null.
func (e accessEndpoint) createBucket(name string) {
	e.t.Helper()
	e.put("/"+name, "", "")
	e.put("/"+name+"/pub/a.jpg", "X-Amz-Tagging: public=yes", "x")
	e.put("/"+name+"/secret/k", "", "x")
	e.put("/"+name+"?versioning", "", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
}

func (e accessEndpoint) attach(user, policy string) {
	e.t.Helper()
	e.put("/minio/admin/v3/set-user-or-group-policy?isGroup=false&policyName="+policy+"&userOrGroup="+user, "", "")
}

// setPolicy stores the policy of a case with the calls that mc uses, and reports whether it was accepted.
func (e accessEndpoint) setPolicy(c *accessCase, user string) bool {
	e.t.Helper()
	if c.user == "" {
		return e.accepts("/"+c.bucket+"?policy", "", c.policy)
	}
	if !e.accepts("/minio/admin/v3/add-canned-policy?name="+c.user, "", c.policy) {
		return false
	}
	e.attach(user, c.user)
	return true
}

// accessCase is a bucket's policy, or that of a user.
type accessCase struct {
	bucket, user, policy string
	onMinIO              map[accessRequest]bool
}

type accessRequest struct {
	caller string // anonymous, idle (a user without permissions), full (with readwrite) or user (with the case's policy)
	accessProbe
}

// probe reports which requests pass authorization. user is the name of the user who has the case's policy.
func (e accessEndpoint) probe(c *accessCase, user string) map[accessRequest]bool {
	e.t.Helper()
	probes := map[string][]accessProbe{"anonymous": allProbes, "idle": basicProbes, "full": basicProbes}
	if c.user != "" {
		probes = map[string][]accessProbe{"user": append([]accessProbe{{method: "GET", target: "/"}}, allProbes...)}
	}
	allowed := map[accessRequest]bool{}
	for _, caller := range slices.Sorted(maps.Keys(probes)) {
		name := map[string]string{"idle": "idle", "full": "full", "user": user}[caller]
		fill := strings.NewReplacer("@", c.bucket, "~", name).Replace
		for _, p := range probes[caller] {
			if name == "" && strings.Contains(p.target, "~") {
				continue
			}
			status, body := e.send(name, accessProbe{p.method, fill(p.target), fill(p.header), p.body})
			if status == http.StatusBadRequest || status >= http.StatusInternalServerError {
				e.t.Fatalf("%s at %s says nothing about authorization: %d %s\n%s", p, e.url, status, body, c.policy)
			}
			denied := status == http.StatusForbidden || status == http.StatusMethodNotAllowed || strings.Contains(body, "<Code>AccessDenied<")
			allowed[accessRequest{caller, p}] = !denied
		}
	}
	return allowed
}

// generateAccessCases stores generated policies in MinIO, and records the access that they give.
// Three in five are bucket policies.
func generateAccessCases(t *testing.T, m *realMinIO) (cases []*accessCase) {
	users := []string{"idle", "full"}
	for i := range *accessPolicies {
		c := &accessCase{bucket: fmt.Sprintf("b%04d", i)}
		if i%5 >= 3 {
			c = &accessCase{bucket: "data", user: fmt.Sprintf("u%04d", i)}
			users = append(users, c.user)
		}
		cases = append(cases, c)
	}
	importUsers(t, m, users)

	e := newAccessEndpoint(t, m.url())
	e.attach("full", "readwrite")
	e.createBucket("data")
	for i, c := range cases {
		if c.user == "" {
			e.createBucket(c.bucket)
		}
		g := policyGenerator{rand.New(rand.NewPCG(*accessSeed, uint64(i)))}
		for attempt := 0; c.policy == "" || !e.setPolicy(c, c.user); attempt++ {
			if attempt == 100 {
				t.Fatalf("MinIO accepts no policy, such as %s", c.policy)
			}
			c.policy = g.policy(c.bucket, c.user == "")
		}
		c.onMinIO = e.probe(c, c.user)
	}
	return cases
}

// importUsers creates users in one call, because each `mc admin user add` derives a key.
func importUsers(t *testing.T, m *realMinIO, names []string) {
	users := map[string]any{}
	for _, name := range names {
		users[name] = map[string]string{"secretKey": name + "-secret", "status": "enabled"}
	}
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	w, err := z.Create("iam-assets/users.json")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "iam.zip")
	if err := errors.Join(json.NewEncoder(w).Encode(users), z.Close(), os.WriteFile(file, b.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	newMC(t, m.addr, volumeUser, volumePassword).run("admin", "cluster", "iam", "import", "s", file)
}

// accessReport collects the differences from MinIO by their kind.
type accessReport struct {
	t               *testing.T
	counts          map[string]int
	examples        map[string]string
	allowed, denied int // by both
}

func (r *accessReport) add(kind string, c *accessCase) {
	r.counts[kind]++
	if example, ok := r.examples[kind]; !ok || len(c.policy) < len(example) {
		r.examples[kind] = c.policy
	}
}

// compare fails the test if Ostraka allows a request that MinIO denies, unless the manual lists that.
func (r *accessReport) compare(target string, c *accessCase, got map[accessRequest]bool) {
	var gained []string
	for q, allowed := range got {
		switch {
		case allowed && c.onMinIO[q]:
			r.allowed++
		case !allowed && !c.onMinIO[q]:
			r.denied++
		case !allowed:
			r.add(fmt.Sprintf("%s denies more: %s: %s", target, q.caller, q.accessProbe), c)
		case listedGain(c, q) != "":
			r.add(fmt.Sprintf("%s allows more, as listed (%s): %s: %s", target, listedGain(c, q), q.caller, q.accessProbe), c)
		default:
			gained = append(gained, q.caller+": "+q.accessProbe.String())
		}
	}
	if len(gained) > 0 {
		slices.Sort(gained)
		r.t.Errorf("%s allows %q with %s", target, gained, c.policy)
	}
}

// listedGain returns the difference in docs/reference/minio-compatibility.md that explains why
// Ostraka allows a request that MinIO denies, or "".
func listedGain(c *accessCase, q accessRequest) string {
	isPublicOnMinIO := c.onMinIO[accessRequest{"anonymous", q.accessProbe}]
	if q.caller == "idle" && isPublicOnMinIO {
		return "a bucket policy applies to all requests"
	}
	return ""
}

// TestAccessIsNoWiderThanOnMinIO sends the same requests under generated policies to MinIO, to its
// converted volume, and to a new store in MinIO mode. With -v, it lists all differences.
func TestAccessIsNoWiderThanOnMinIO(t *testing.T) {
	t.Parallel()
	t.Logf("-access-seed %d", *accessSeed)
	report := &accessReport{t: t, counts: map[string]int{}, examples: map[string]string{}}
	converted := inMinIOMode(t, 1)
	m := converted.startMinIOInstead(t)
	cases := generateAccessCases(t, m)
	m.kill()
	backdateMinIO(t, converted.dirs...)

	converted.launch()
	ready := func() error { return converted.probe("/-/ready") }
	waitForProcess(t, "the conversion", converted.proc, converted.log, 20*time.Minute, 100*time.Millisecond, ready)
	e := newAccessEndpoint(t, converted.url())
	for _, c := range cases {
		report.compare("the conversion", c, e.probe(c, c.user))
	}
	converted.kill()

	fresh := inMinIOMode(t, 1)
	fresh.start()
	mc := newMC(t, fresh.addr, volumeUser, volumePassword)
	for _, user := range []string{"idle", "full", "tester"} {
		mc.run("admin", "user", "add", "s", user, user+"-secret")
	}
	e = newAccessEndpoint(t, fresh.url())
	e.attach("full", "readwrite")
	e.createBucket("data")
	for _, c := range cases {
		if c.user == "" {
			e.createBucket(c.bucket)
		}
		if e.setPolicy(c, "tester") {
			report.compare("MinIO mode", c, e.probe(c, "tester"))
		} else {
			report.add(fmt.Sprintf("MinIO mode rejects the policy (of a user: %t)", c.user != ""), c)
		}
	}

	for _, kind := range slices.Sorted(maps.Keys(report.counts)) {
		t.Logf("%d times, %s\n\t%s", report.counts[kind], kind, report.examples[kind])
	}
	t.Logf("%d policies: %d requests are allowed by both, and %d by neither", len(cases), report.allowed, report.denied)
	if least := 5 * len(cases); report.allowed < least || report.denied < least {
		t.Errorf("the comparison is too one-sided to prove anything")
	}
}
