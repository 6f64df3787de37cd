package kms

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// awsBody is the request and response body of the AWS KMS operations Encrypt and Decrypt.
//
// Source: https://docs.aws.amazon.com/kms/latest/APIReference/API_Encrypt.html and
// API_Decrypt.html. CommonErrors.html lists the retryable errors.

type awsBody struct {
	KeyID      string        `json:"KeyId,omitempty"`
	Plaintext  []byte        `json:",omitempty"`
	Ciphertext []byte        `json:"CiphertextBlob,omitempty"`
	Context    crypt.Context `json:"EncryptionContext,omitempty"`
}

func (a *AWS) request(operation string, b *awsBody) (*http.Request, error) {
	secret, err := secretfile.Read(a.SecretFile)
	if err != nil {
		return nil, &errs.Error{Op: "kms", Kind: errs.Unavailable, Msg: "cannot read the secret key file", Err: err}
	}
	body, err := json.Marshal(b)
	if err != nil {
		return nil, errs.As("kms", errs.Internal, err)
	}
	req, err := http.NewRequest(http.MethodPost, strings.TrimSuffix(a.URL, "/")+"/", bytes.NewReader(body)) // ask adds the context.
	if err != nil {
		return nil, errs.As("kms", errs.Internal, err)
	}
	req.Header.Set("Content-Type", "application/x-amz-json-1.1")
	req.Header.Set("X-Amz-Target", "TrentService."+operation)
	who := auth.Credentials{AccessKeyID: a.AccessKey, Secret: secret}
	return req, auth.SignRequest(req, who, a.Region, "kms", auth.HashPayload(body), time.Now())
}

func (a *AWS) wrap(key string, data []byte, c crypt.Context) (*http.Request, error) {
	return a.request("Encrypt", &awsBody{KeyID: key, Plaintext: data, Context: c})
}

func (a *AWS) unwrap(key string, wrapped []byte, c crypt.Context) (*http.Request, error) {
	return a.request("Decrypt", &awsBody{KeyID: key, Ciphertext: wrapped, Context: c})
}

// unwrapOlder is like unwrap but omits the key ID, so that AWS KMS uses the key that the ciphertext
// identifies. It can therefore decrypt data keys that were wrapped before an alias was pointed to a
// new key, which is how AWS documents manual key rotation. The first attempt, unwrap, does name the
// key, because IAM policies may require that (kms:RequestAlias).
func (a *AWS) unwrapOlder(_ string, wrapped []byte, c crypt.Context) (*http.Request, error) {
	return a.unwrap("", wrapped, c)
}

// parseAWS decodes a response. It drops the cause of a failure, which may quote a key.
func parseAWS(body []byte) awsBody {
	var response awsBody
	if json.Unmarshal(body, &response) != nil {
		return awsBody{}
	}
	return response
}

func (a *AWS) wrapped(body []byte) ([]byte, error) { return required(parseAWS(body).Ciphertext) }

func (a *AWS) data(body []byte) ([]byte, error) { return required(parseAWS(body).Plaintext) }

func (a *AWS) failure(status int, body []byte) (error, bool) {
	var e struct {
		Type    string `json:"__type"`
		Message string `json:"message"`
	}
	if json.Unmarshal(body, &e) != nil || e.Type == "" {
		return foreignResponse(status), status >= 500
	}
	name := e.Type[strings.LastIndexByte(e.Type, '#')+1:]
	kind, again := errs.Unavailable, status >= 500
	switch name {
	case "NotFoundException":
		kind = errs.NotFound
	case "InvalidCiphertextException", "IncorrectKeyException":
		kind = errs.Corrupt
	case "ThrottlingException", "LimitExceededException", "DependencyTimeoutException", "KeyUnavailableException", "KMSInternalException":
		again = true
	}
	return errs.E("kms", kind, strings.TrimSpace(http.StatusText(status)+": "+name+" "+e.Message)), again
}
