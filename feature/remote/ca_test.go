package remote

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestCAFileWithAPrivateKeyIsRejected(t *testing.T) {
	err := new(Remotes).Set(t.Context(), &adminapi.RemoteRequest{Name: "dr", URL: "https://127.0.0.1:9", AccessKey: "key", SecretKey: "secret",
		CA: "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n-----BEGIN EC PRIVATE KEY-----\nAA==\n-----END EC PRIVATE KEY-----\n"}, nil)
	if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "private key") {
		t.Errorf("got %v, want a rejection of the private key", err)
	}
}
