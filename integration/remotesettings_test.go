package integration

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// TestRemoteSettingsApplyToImportsAndReplication uses a store that is reachable only through a proxy and with
// virtual-hosted URLs. Its first access key expires during the import.
func TestRemoteSettingsApplyToImportsAndReplication(t *testing.T) {
	t.Parallel()
	const domain, renewedKey = "store.localhost", "RENEWEDKEYKEYKEYKEY"
	far := newServer(t, 1, "--domain", domain)
	far.start()
	s, dir := start(t, 1), t.TempDir()
	local, remote := ostrakaSite(t, s), ostrakaSite(t, far)
	local.ok(os.WriteFile(filepath.Join(dir, "key"), []byte(secretKey), 0o600))
	local.ok(os.WriteFile(filepath.Join(dir, "state.yaml"), []byte(`users: {renewed: {keys: {`+renewedKey+`: 'file:key'},
  inline: {p: {Version: 2012-10-17, Statement: [{Effect: Allow, Action: "s3:*", Resource: "*"}]}}}}`), 0o600))
	far.adminExit(0, "apply", filepath.Join(dir, "state.yaml"))
	remote.bucket("photos", false, false)
	remote.put("photos", "key", "imported")

	var expired atomic.Bool
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Host = far.addr }}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/key" {
			expired.Store(true)
		}
		switch {
		case r.Header.Get("Proxy-Authorization") != "Basic dXNlcjpoaWRkZW4=": // user:hidden
			w.WriteHeader(http.StatusProxyAuthRequired)
		case strings.HasPrefix(r.URL.Path, "/photos"):
			writeS3Error(w, r, http.StatusForbidden, "PathStyleDomainForbidden")
		case expired.Load() && !strings.Contains(r.Header.Get("Authorization"), renewedKey):
			writeS3Error(w, r, http.StatusBadRequest, "ExpiredToken")
		default:
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	set := func(exit int, key, password string) string {
		t.Helper()
		return s.adminExit(exit, "remote", "set", "far", "http://"+domain, "--credentials-file", credentialsFile(t, key, secretKey),
			"--remote-addressing", "virtual", "--remote-proxy", "user:"+password+"@"+proxy.Listener.Addr().String())
	}
	wantText(t, set(3, accessKey, "wrong"), "proxy", "password")
	if out := set(0, accessKey, "hidden") + s.adminExit(0, "remote", "list", "--json"); strings.Contains(out, "hidden") || !strings.Contains(out, proxy.URL) {
		t.Errorf("the proxy must be shown without its password:\n%s", out)
	}

	s.adminExit(0, "import", "start", "far", "photos")
	s.awaitImport("photos", "the request to renew the credentials", func(b importedBucket) bool { return strings.Contains(b.Error, "renew") })
	set(0, renewedKey, "hidden")
	s.awaitImport("photos", "the pass to continue", func(b importedBucket) bool { return b.State == "copied" })
	s.adminExit(0, "import", "finish", "far")
	local.wantData("photos", "key", "", "imported")

	local.addRule("photos")
	local.put("photos", "new", "replicated")
	local.wantNoDifference("photos")
	remote.wantData("photos", "new", "", "replicated")
}
