package keys

import (
	"encoding/json"
	"testing"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// Gateways may use the master keys only for the data keys of objects. The master keys also encrypt
// session tokens and user secrets, which gateways must not be able to decrypt.
func TestGatewaysCanOnlyWrapAndUnwrapDataKeys(t *testing.T) {
	ring := crypt.NewKeyring(crypt.NewKey())
	master := &Resolver{Master: func() (*crypt.Keyring, error) { return ring, nil }}
	secret := crypt.NewKey()
	for _, c := range []struct {
		context crypt.Context
		data    bool
	}{
		{crypt.Context{"purpose": "objects", "bucket": "7"}, true},
		{crypt.Context{"aws:s3:arn": "arn:aws:s3:::bucket/key", "purpose": "theirs"}, true},
		{crypt.Context{"purpose": "session", "id": "ASIAEXAMPLE"}, false},
		{crypt.Context{"purpose": "root-key", "id": "x"}, false},
		{nil, false},
	} {
		for what, q := range map[string]dataKeyRequest{"wrapped": {Context: c.context, Key: secret.Bytes()}, "opened": {Context: c.context, Wrapped: ring.Seal(secret.Bytes(), c.context)}} {
			raw, err := json.Marshal(q)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := serveDataKey(t.Context(), master, raw); (err == nil) != c.data || err != nil && !errs.Is(err, errs.Denied) {
				t.Errorf("a key with the context %v is wrongly %s for a gateway: %v", c.context, what, err)
			}
		}
	}
}
