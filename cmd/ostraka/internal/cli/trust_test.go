package cli

import (
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
)

func TestVariablesSelectTheTrustedCAs(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	rootsWith := func(endpoint string, variables ...string) (*x509.CertPool, error) {
		var e Endpoint
		p := Process{Environ: append(variables, "OSTRAKA_ENDPOINT="+endpoint, "OSTRAKA_ACCESS_KEY=key", "OSTRAKA_SECRET_KEY=a-secret")}
		e.Flags(new(cobra.Command), p)
		if err := e.Resolve(p); err != nil {
			t.Fatal(err)
		}
		return e.Roots()
	}

	only := x509.NewCertPool()
	only.AddCert(server.Certificate())
	if roots, err := rootsWith(server.URL, "OSTRAKA_CA="+file, "AWS_CA_BUNDLE=missing"); err != nil || !only.Equal(roots) {
		t.Errorf("OSTRAKA_CA does not replace the system's CAs: %v", err)
	}
	added := systemRoots()
	added.AddCert(server.Certificate())
	if roots, err := rootsWith(server.URL, "AWS_CA_BUNDLE="+file); err != nil || !added.Equal(roots) {
		t.Errorf("AWS_CA_BUNDLE does not add to the system's CAs: %v", err)
	}
	if _, err := rootsWith(server.URL, "AWS_CA_BUNDLE=missing"); err == nil {
		t.Error("a missing AWS_CA_BUNDLE file is ignored with HTTPS")
	}
	if _, err := rootsWith("http://127.0.0.1:1", "AWS_CA_BUNDLE=missing"); err != nil {
		t.Errorf("AWS_CA_BUNDLE matters without HTTPS: %v", err)
	}
}
