package integration

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
)

const proxyGuide = "docs/operations/reverse-proxies.md"

// runNode runs a script with the packages of the web console, which include the SDK for JavaScript.
func runNode(t *testing.T, env []string, args ...string) {
	t.Helper()
	if _, err := os.Stat(consoleDir + "/node_modules/@aws-sdk/client-s3"); err != nil {
		lacking(t, "the SDK for JavaScript needs Node and the packages of console/web (make console)")
	}
	cmd := exec.CommandContext(t.Context(), "node", args...)
	cmd.Dir = consoleDir
	cmd.Env = append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("node %s: %v\n%s", args[0], err, tailOf(string(out)))
	}
}

// servesJavaScript uploads unusual keys and a compressed object with the SDK for JavaScript, and
// downloads them from each of the given URLs.
func servesJavaScript(t *testing.T, s *server, caFile, uploads string, downloads ...string) {
	t.Helper()
	keys, err := json.Marshal(oddKeys)
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"test/proxy.mjs", accessKey, secretKey, s.bucket(t, "javascript"), string(keys), uploads}
	runNode(t, []string{"NODE_EXTRA_CA_CERTS=" + caFile}, append(args, downloads...)...)
}

// servesJavaScript uses the proxy over HTTPS and HTTP.
func (p *proxy) servesJavaScript(t *testing.T, s *server, caFile string) {
	t.Helper()
	servesJavaScript(t, s, caFile, "https://"+p.secure, "https://"+p.secure, "http://"+p.plain)
}

// fileOfGuide returns the block of the proxy guide whose first line names the given file.
func fileOfGuide(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", proxyGuide))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(text), "\n# "+name+"\n")
	if !ok {
		t.Fatalf("%s has no block for %s", proxyGuide, name)
	}
	block, _, _ := strings.Cut(rest, "```")
	return block
}

// writeConfig writes a file into the proxy's directory, and returns its path.
func (p *proxy) writeConfig(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(p.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestBehindCaddy(t *testing.T) {
	t.Parallel()
	p := &proxy{plain: freeAddress(t), secure: freeAddress(t), dir: t.TempDir()}
	s := start(t, 1, "--trusted-proxy", "127.0.0.1")
	cert, key, _, pool := keyPair(t)
	const (
		names = "https://s3.example.net, https://*.s3.example.net"
		tls   = "tls /etc/caddy/s3.pem /etc/caddy/s3.key"
	)
	site := replaced(t, blockOf(t, proxyGuide, "caddyfile"), "127.0.0.1:9000", s.addr)
	options := "{\n admin off\n auto_https off\n default_bind 127.0.0.1\n storage file_system " + p.dir + "\n}\n"
	secure := replaced(t, site, names, "https://"+p.secure, tls, "tls "+cert+" "+key)
	plain := replaced(t, site, names, "http://"+p.plain, tls, "")
	runProxy(t, p, "caddy", "run", "--adapter", "caddyfile", "--config", p.writeConfig(t, "Caddyfile", options+secure+plain))
	p.serves(t, pool)
	p.servesJavaScript(t, s, cert)
}

func TestBehindTraefik(t *testing.T) {
	t.Parallel()
	p := &proxy{plain: freeAddress(t), secure: freeAddress(t), dir: t.TempDir()}
	s := start(t, 1, "--trusted-proxy", "127.0.0.1")
	cert, key, _, pool := keyPair(t)
	routes := p.writeConfig(t, "ostraka.yaml", replaced(t, fileOfGuide(t, "/etc/traefik/ostraka.yaml"),
		"127.0.0.1:9000", s.addr, "s3.example.net", "127.0.0.1", "/etc/traefik/s3.pem", cert, "/etc/traefik/s3.key", key))
	static := p.writeConfig(t, "traefik.yaml", replaced(t, fileOfGuide(t, "/etc/traefik/traefik.yaml"),
		`":80"`, p.plain, `":443"`, p.secure, "/etc/traefik/ostraka.yaml", routes))
	runProxy(t, p, "traefik", "--configFile", static)
	p.serves(t, pool)
	p.servesJavaScript(t, s, cert)
}

func TestBehindACachingProxy(t *testing.T) {
	t.Parallel()
	p := &proxy{plain: freeAddress(t)}
	s := start(t, 1, "--compat", "minio", "--open-buckets", "--minio-defaults", "off", "--trusted-proxy", "127.0.0.1")
	runNginx(t, p, replaced(t, fileOfGuide(t, "/etc/nginx/conf.d/cache.conf"),
		"127.0.0.1:9000", s.addr, "listen 80;", "listen "+p.plain+";", "/var/cache/nginx/objects", t.TempDir()))

	bucket := s.bucket(t, "media")
	video := make([]byte, 5<<20)
	c := minioGoClient(t, s.addr, accessKey, secretKey)
	public := minio.PutObjectOptions{UserMetadata: map[string]string{"x-amz-acl": "public-read"}}
	if _, err := c.PutObject(t.Context(), bucket, "video", bytes.NewReader(video), int64(len(video)), public); err != nil {
		t.Fatal(err)
	}
	download := func(path, origin string) *http.Response {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p.plain+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if origin != "" {
			r.Header.Set("Origin", origin)
		}
		resp, _ := answer(t, &http.Client{Transport: ownTransport(t)}, r)
		return resp
	}
	for _, origin := range []string{"", "https://a.test", "https://b.test"} {
		for _, want := range []string{"MISS", "HIT"} {
			if h := download("/"+bucket+"/video", origin).Header; h.Get("X-Cache") != want || h.Get("Access-Control-Allow-Origin") != origin {
				t.Errorf("from the origin %q, want a %s, but got %v", origin, want, h)
			}
		}
	}

	servesJavaScript(t, s, "", s.url(), "http://"+p.plain)
	if resp := download("/javascript/plain", ""); resp.StatusCode != http.StatusForbidden {
		t.Errorf("after a signed download, an anonymous one gets %s", resp.Status)
	}
}
