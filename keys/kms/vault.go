package kms

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// vaultBody is the request and response body of the Transit engine. A data key's context is sent as
// associated data, which the key types aes256-gcm96 and chacha20-poly1305 support.
//
// Sources: https://developer.hashicorp.com/vault/api-docs/secret/transit and
// /vault/api-docs#http-status-codes. Vault's own client retries 412 and all 5xx except 501.

type vaultBody struct {
	Plaintext  []byte `json:"plaintext,omitempty"`
	Ciphertext string `json:"ciphertext,omitempty"`
	Associated []byte `json:"associated_data,omitempty"`
}

func (v *Vault) request(what, key string, b vaultBody) (*http.Request, error) {
	return v.newRequest(http.MethodPost, v.Mount+"/"+what+"/"+url.PathEscape(key), b)
}

// newRequest returns an authenticated request for a path below /v1/.
func (v *Vault) newRequest(method, path string, b vaultBody) (*http.Request, error) {
	token, err := secretfile.Read(v.TokenFile)
	if err != nil {
		return nil, &errs.Error{Op: "kms", Kind: errs.Unavailable, Msg: "cannot read the Vault token file", Err: err}
	}
	body, err := json.Marshal(b)
	if err != nil {
		return nil, errs.As("kms", errs.Internal, err)
	}
	if method == http.MethodGet {
		body = nil
	}
	req, err := http.NewRequest(method, strings.TrimSuffix(v.URL, "/")+"/v1/"+path, bytes.NewReader(body)) // ask adds the context.
	if err != nil {
		return nil, errs.As("kms", errs.Internal, err)
	}
	req.Header.Set("X-Vault-Token", token)
	req.Header.Set("X-Vault-Request", "true")
	if v.Namespace != "" {
		req.Header.Set("X-Vault-Namespace", v.Namespace)
	}
	return req, nil
}

func (v *Vault) wrap(key string, data []byte, c crypt.Context) (*http.Request, error) {
	return v.request("encrypt", key, vaultBody{Plaintext: data, Associated: []byte(c.Encoded())})
}

func (v *Vault) unwrap(key string, wrapped []byte, c crypt.Context) (*http.Request, error) {
	return v.request("decrypt", key, vaultBody{Ciphertext: string(wrapped), Associated: []byte(c.Encoded())})
}

// unwrapOlder omits the associated data. Old Vault versions ignore it when they encrypt, and their
// ciphertexts fail authentication once an upgraded Vault honors it. A ciphertext that was produced
// with associated data never decrypts without it.
func (v *Vault) unwrapOlder(key string, wrapped []byte, _ crypt.Context) (*http.Request, error) {
	return v.unwrap(key, wrapped, nil)
}

// parseVault returns the data of a response. It drops the cause of a failure, which may quote a key.
func parseVault(body []byte) vaultBody {
	var response struct {
		Data vaultBody `json:"data"`
	}
	if json.Unmarshal(body, &response) != nil {
		return vaultBody{}
	}
	return response.Data
}

func (v *Vault) wrapped(body []byte) ([]byte, error) {
	return required([]byte(parseVault(body).Ciphertext))
}

func (v *Vault) data(body []byte) ([]byte, error) { return required(parseVault(body).Plaintext) }

// badCiphertext matches the messages with which the Transit engine rejects a ciphertext. Vault also
// uses the status 400 for requests that it rejects for other reasons.
var badCiphertext = regexp.MustCompile(`ciphertext|message authentication failed|key version`)

func (v *Vault) failure(status int, body []byte) (error, bool) {
	again := status >= 500 && status != http.StatusNotImplemented ||
		status == http.StatusPreconditionFailed || status == http.StatusTooManyRequests
	var response struct {
		Errors []string `json:"errors"`
	}
	if json.Unmarshal(body, &response) != nil || response.Errors == nil {
		return foreignResponse(status), again
	}

	text := strings.Join(strings.Fields(http.StatusText(status)+": "+strings.Join(response.Errors, "; ")), " ")
	kind := errs.Unavailable
	switch {
	case status == http.StatusForbidden:
		text += " (the Vault token has expired, was revoked or lacks permission: put a valid token into " + v.TokenFile + ")"
	case status == http.StatusNotFound:
		text += " (check that the Transit engine is mounted at " + v.Mount + ")"
	case status == http.StatusBadRequest && strings.Contains(text, "key not found"):
		kind = errs.NotFound
	case status == http.StatusBadRequest && badCiphertext.MatchString(text):
		kind = errs.Corrupt
	}
	return errs.E("kms", kind, text), again
}
