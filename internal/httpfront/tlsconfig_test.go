package httpfront

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"testing"
)

// The S3, console and operator listeners share one configuration, so a write to it is a data race.
func TestServeDoesNotModifyTheTLSConfig(t *testing.T) {
	ts := httptest.NewTLSServer(nil) // for its certificate and client
	defer ts.Close()
	shared := &tls.Config{Certificates: ts.TLS.Certificates}
	resp, err := ts.Client().Get("https://" + servingAs(t, Config{Handler: http.NotFoundHandler(), TLS: shared}))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if len(shared.NextProtos) > 0 {
		t.Errorf("Serve added the protocols %q to the caller's configuration", shared.NextProtos)
	}
}
