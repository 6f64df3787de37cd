package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// pair is an access key with its secret key.
type pair struct{ access, secret string }

var exported = regexp.MustCompile(`export AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY)='([^']*)'`)

// parsePair parses the credentials that the key commands print.
func parsePair(t testing.TB, out string) (p pair) {
	t.Helper()
	for _, m := range exported.FindAllStringSubmatch(out, -1) {
		if m[1] == "ACCESS_KEY_ID" {
			p.access = m[2]
		} else {
			p.secret = m[2]
		}
	}
	if p.access == "" || p.secret == "" {
		t.Fatalf("the output contains no keys: %s", out)
	}
	return p
}

// ownKeys makes the server generate its root credentials.
func (s *server) ownKeys() {
	s.env = slices.DeleteFunc(slices.Clone(s.env), func(e string) bool { return strings.HasPrefix(e, "OSTRAKA_ROOT_") })
}

// storedKeys returns the root credentials stored on the first drive.
func (s *server) storedKeys() pair {
	s.t.Helper()
	out, stderr, err := s.ostraka("admin", "keys", s.dirs[0])
	if err != nil {
		s.t.Fatalf("admin keys: %v\n%s", err, stderr)
	}
	return parsePair(s.t, out)
}

// operate runs an admin command with the given credentials.
func (s *server) operate(p pair, args ...string) (stdout, stderr string, err error) {
	return s.ostraka(append([]string{"admin", "--access-key", p.access, "--secret-key", p.secret}, args...)...)
}

// opens returns an error unless the S3 API accepts the credentials.
func (s *server) opens(p pair, v2 bool) error {
	creds := credentials.NewStaticV4(p.access, p.secret, "")
	if v2 {
		creds = credentials.NewStaticV2(p.access, p.secret, "")
	}
	c, err := minio.New(s.addr, &minio.Options{Creds: creds, Region: region, MaxRetries: 1})
	if err == nil {
		_, err = c.ListBuckets(s.t.Context())
	}
	return err
}

// signedFor sends a request without a body, signed for the given region and time, and returns the
// status and error code.
func (s *server) signedFor(p pair, method, path, region string, at time.Time) string {
	s.t.Helper()
	req, err := http.NewRequest(method, s.url()+path, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	const empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	req.Header.Set("X-Amz-Content-Sha256", empty)
	if err := v4.NewSigner().SignHTTP(s.t.Context(), aws.Credentials{AccessKeyID: p.access, SecretAccessKey: p.secret}, req, empty, "s3", region, at); err != nil {
		s.t.Fatal(err)
	}
	resp, raw := answer(s.t, s.client, req)
	_, code, _ := strings.Cut(raw, "<Code>")
	code, _, _ = strings.Cut(code, "</Code>")
	return strings.TrimSpace(fmt.Sprint(resp.StatusCode, " ", code))
}

// remembers reports whether a process has text anywhere in its memory.
func (s *server) remembers(text string) bool {
	s.t.Helper()
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", s.proc.Pid))
	if err != nil {
		s.t.Fatal(err)
	}
	mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", s.proc.Pid))
	if errors.Is(err, os.ErrPermission) {
		lacking(s.t.(*testing.T), "the memory of other processes cannot be read here")
	}
	if err != nil {
		s.t.Fatal(err)
	}
	defer mem.Close()
	for line := range strings.Lines(string(maps)) {
		f := strings.Fields(line)
		if len(f) < 2 || !strings.HasPrefix(f[1], "rw") || strings.Contains(line, "[v") {
			continue
		}
		from, to, _ := strings.Cut(f[0], "-")
		a, _ := strconv.ParseInt(from, 16, 64)
		b, _ := strconv.ParseInt(to, 16, 64)
		var tail []byte
		buf := make([]byte, 1<<20)
		for ; a < b; a += int64(len(buf)) {
			n, err := mem.ReadAt(buf[:min(int64(len(buf)), b-a)], a)
			if err != nil && !errors.Is(err, io.EOF) {
				tail = nil // not backed
				continue
			}
			if bytes.Contains(append(tail, buf[:n]...), []byte(text)) {
				return true
			}
			tail = bytes.Clone(buf[max(0, n-len(text)):n])
		}
	}
	return false
}

// A gateway verifies signatures without holding a secret, forwards admin requests, and can be
// removed from the cluster while it runs.
func TestAGatewayHoldsNoKeys(t *testing.T) {
	t.Parallel()
	first := newMember(t, "server", 2, nil, "z1")
	first.ownKeys()
	first.start()
	keys := first.storedKeys()
	gate := newMember(t, "gateway", 0, first, "z2", "--sigv2")
	gate.ownKeys()
	secret := filepath.Join(t.TempDir(), "gateway-secret")
	out, stderr, err := first.ostraka("admin", "cluster", "gateway-secret", first.secret)
	if err != nil {
		t.Fatalf("gateway-secret: %v\n%s", err, stderr)
	}
	if err := os.WriteFile(secret, []byte(out), 0o600); err != nil {
		t.Fatal(err)
	}
	gate.args[slices.Index(gate.args, "--cluster-secret-file")+1] = secret
	gate.start()
	for _, v2 := range []bool{false, true} {
		if err := gate.opens(keys, v2); err != nil {
			t.Errorf("the gateway rejects the root keys (Signature Version 2: %v): %v", v2, err)
		}
		for _, wrong := range []pair{{keys.access, keys.secret + "x"}, {"nobody", keys.secret}} {
			if err := gate.opens(wrong, v2); err == nil {
				t.Errorf("the gateway accepts %s with wrong credentials (Signature Version 2: %v)", wrong.access, v2)
			}
		}
	}
	// Requests for which the gateway cannot obtain a signing key get the same errors as on a node.
	for want, r := range map[string]struct {
		region string
		behind time.Duration
	}{"200": {}, "403 RequestTimeTooSkewed": {region, 20 * 24 * time.Hour}} {
		if got := gate.signedFor(keys, "GET", "/", r.region, time.Now().Add(-r.behind)); got != want {
			t.Errorf("a signature for region %q, %v old: %s, want %s", r.region, r.behind, got, want)
		}
	}
	stranger := gate.raw(t)
	stranger.send("POST /-/admin/v1/nodes/remove HTTP/1.1\r\nHost: " + gate.addr + "\r\nContent-Length: 1000\r\n\r\n{")
	if got := stranger.status(); got.StatusCode != 403 {
		t.Errorf("an unsigned change with an unsent body returned %s, want 403", got.Status)
	}
	// A gateway could sign requests with the keys that it uses for verification. Such a signature
	// must not rotate keys, and new keys never pass through a gateway.
	if got := first.signedFor(keys, "POST", "/-/admin/v1/keys/rotate", region, time.Now()); got != "403" {
		t.Errorf("rotating keys with a signature that a gateway can create returned %s, want 403", got)
	}
	if _, stderr, err := gate.operate(keys, "keys", "rotate"); err == nil || !strings.Contains(stderr, "send the request to a storage node") {
		t.Errorf("rotating keys through the gateway returned %v, %s; want a referral to a storage node", err, stderr)
	}
	keys = first.rotated(keys) // The gateway learns of the rotation.
	if !first.remembers(keys.secret) {
		t.Error("test setup: the memory search does not find the secret in the node")
	}
	if gate.remembers(keys.secret) {
		t.Error("the gateway has the root secret in its memory")
	}
	// A gateway accepts admin requests, and a node authorizes them.
	if _, stderr, err := gate.operate(keys, "node", "zone", "z1", "elsewhere"); err != nil {
		t.Errorf("a change through the gateway: %v\n%s", err, stderr)
	}
	if got := gate.zonesBy(keys); !slices.Contains(got, "elsewhere") {
		t.Errorf("the zones are %q, want them to include elsewhere", got)
	}
	if _, _, err := gate.operate(pair{keys.access, "wrong"}, "node", "zone", "z1", "x"); err == nil {
		t.Error("a change with a wrong secret succeeded through the gateway")
	}
	gate.encryptsWith(first.server, keys)
	gate.followsPolicies(first.server, keys)
	// The gateway secret does not admit a node.
	node := newMember(t, "node", 1, first, "z3")
	node.ownKeys()
	node.args[slices.Index(node.args, "--cluster-secret-file")+1] = secret
	node.launch()
	if !node.proc.ExitsWithin(30 * time.Second) {
		t.Fatal("a node with the gateway secret joined or keeps retrying, want it to exit")
	}
	if !strings.Contains(node.log.String(), "admits only gateways") {
		t.Errorf("the log does not state the minimum length: %s", node.log.Tail())
	}
	// Remove the gateway while it runs.
	if _, stderr, err := first.operate(keys, "node", "remove", "z2"); err != nil {
		t.Fatalf("removing a gateway that runs: %v\n%s", err, stderr)
	}
	first.says("closed connections to removed nodes")
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	c, err := minio.New(gate.addr, &minio.Options{Creds: credentials.NewStaticV4(keys.access, keys.secret, ""), Region: region, MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.MakeBucket(ctx, "after", minio.MakeBucketOptions{}); err == nil {
		t.Error("a removed gateway can still create buckets")
	}
}

// followsPolicies makes a bucket public and private again through node. Each change must be in
// effect on s as soon as it is acknowledged.
func (s *server) followsPolicies(node *server, p pair) {
	s.t.Helper()
	c, err := minio.New(node.addr, &minio.Options{Creds: credentials.NewStaticV4(p.access, p.secret, ""), Region: region})
	if err == nil {
		err = c.MakeBucket(s.t.Context(), "shared", minio.MakeBucketOptions{})
	}
	if err == nil {
		_, err = c.PutObject(s.t.Context(), "shared", "k", strings.NewReader("x"), 1, minio.PutObjectOptions{})
	}
	if err != nil {
		s.t.Fatal(err)
	}
	if got := node.signedFor(p, "DELETE", "/shared?publicAccessBlock", region, time.Now()); got != "204" {
		s.t.Fatalf("removing the public access block: %s", got)
	}
	const open = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::shared/*"}]}`
	for i := range 10 {
		policy, want := open, 200
		if i%2 == 1 {
			policy, want = "", 403
		}
		if err := c.SetBucketPolicy(s.t.Context(), "shared", policy); err != nil {
			s.t.Fatal(err)
		}
		req, err := http.NewRequest(http.MethodGet, s.url()+"/shared/k", nil)
		if err != nil {
			s.t.Fatal(err)
		}
		if resp, _ := answer(s.t, s.client, req); resp.StatusCode != want {
			s.t.Errorf("policy change %d: an anonymous client gets %d at the gateway, want %d", i, resp.StatusCode, want)
		}
	}
}

// encryptsWith writes an encrypted object through each process and reads it through the other. A
// gateway relies on a node to wrap and unwrap data keys.
func (s *server) encryptsWith(other *server, p pair) {
	s.t.Helper()
	var clients [2]*minio.Client
	for i, at := range []*server{s, other} {
		c, err := minio.New(at.addr, &minio.Options{Creds: credentials.NewStaticV4(p.access, p.secret, ""), Region: region})
		if err != nil {
			s.t.Fatal(err)
		}
		clients[i] = c
	}
	ctx := s.t.Context()
	if err := clients[0].MakeBucket(ctx, "sealed", minio.MakeBucketOptions{}); err != nil {
		s.t.Fatal(err)
	}
	for i, c := range clients {
		key, text := strconv.Itoa(i), "text that is encrypted"
		put, err := c.PutObject(ctx, "sealed", key, strings.NewReader(text), int64(len(text)), minio.PutObjectOptions{ServerSideEncryption: encrypt.NewSSE()})
		if err != nil {
			s.t.Fatalf("writing: %v", err)
		}
		got, err := clients[1-i].GetObject(ctx, "sealed", key, minio.GetObjectOptions{VersionID: put.VersionID})
		if err != nil {
			s.t.Fatal(err)
		}
		if b, err := io.ReadAll(got); err != nil || string(b) != text {
			s.t.Errorf("an object encrypted by %s reads as %q at %s, %v; want the original",
				[]string{s.addr, other.addr}[i], b, []string{s.addr, other.addr}[1-i], err)
		}
		if is, err := got.Stat(); err != nil || is.Metadata.Get("X-Amz-Server-Side-Encryption") != "AES256" {
			s.t.Errorf("%v, %v", is.Metadata, err)
		}
		got.Close()
	}
}

// zonesBy is like zones, but uses the given credentials.
func (s *server) zonesBy(p pair) (zones []string) {
	s.t.Helper()
	out, stderr, err := s.operate(p, "node", "list", "--json")
	var list struct {
		Nodes []struct {
			Zone string `json:"zone"`
		} `json:"nodes"`
	}
	if err == nil {
		err = json.Unmarshal([]byte(out), &list)
	}
	if err != nil {
		s.t.Fatalf("the nodes: %v\n%s", err, stderr)
	}
	for _, n := range list.Nodes {
		zones = append(zones, n.Zone)
	}
	return zones
}
