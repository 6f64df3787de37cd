package kube

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

func TestClientPassesTheOutboundSuite(t *testing.T) {
	start := func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
		s.ServeHTTPS(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"kind":"Pod"}`) }))
		dir := t.TempDir()
		err := errors.Join(
			os.WriteFile(filepath.Join(dir, "ca.crt"), s.CA(), 0o600),
			os.WriteFile(filepath.Join(dir, "token"), []byte("token"), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		c, err := newClient(s.Address(), dir, s.Dial)
		if err != nil {
			t.Fatal(err)
		}
		return outboundtest.Instance{Call: func(ctx context.Context) error {
			return c.Do(ctx, http.MethodDelete, "/api/v1/namespaces/default/pods/ostraka-0", nil, nil)
		}}
	}
	outboundtest.Run(t, outboundtest.Client{Start: start, Timeout: requestTimeout})
}
