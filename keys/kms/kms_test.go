package kms

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// service is a fake local KMS that responds like Vault or AWS KMS.
type service struct {
	ring *crypt.Keyring
	fail []string // queued error responses, each as "STATUS BODY"
	got  []*http.Request
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.got = append(s.got, r)
	raw, _ := io.ReadAll(r.Body)
	if len(s.fail) > 0 {
		status, body, _ := strings.Cut(s.fail[0], " ")
		s.fail = s.fail[1:]
		var code int
		fmt.Sscan(status, &code)
		w.WriteHeader(code)
		io.WriteString(w, body)
		return
	}
	refuse := func(vault, aws string) {
		w.WriteHeader(http.StatusBadRequest)
		if r.Header.Get("X-Amz-Target") != "" {
			fmt.Fprintf(w, `{"__type":%q,"message":"no"}`, aws)
		} else {
			fmt.Fprintf(w, `{"errors":[%q]}`, vault)
		}
	}
	if target := r.Header.Get("X-Amz-Target"); target != "" {
		var b awsBody
		if json.Unmarshal(raw, &b) != nil || b.KeyID != "payroll" && (b.KeyID != "" || target != "TrentService.Decrypt") ||
			!strings.Contains(r.Header.Get("Authorization"), "/eu-central-1/kms/aws4_request") {
			refuse("", "com.amazonaws.kms#NotFoundException")
			return
		}
		out := awsBody{KeyID: b.KeyID}
		var err error
		if target == "TrentService.Encrypt" {
			out.Ciphertext = s.ring.Seal(b.Plaintext, b.Context)
		} else if out.Plaintext, err = s.ring.Open(b.Ciphertext, b.Context); err != nil {
			refuse("", "InvalidCiphertextException")
			return
		}
		json.NewEncoder(w).Encode(out)
		return
	}
	var b vaultBody
	if json.Unmarshal(raw, &b) != nil || r.Header.Get("X-Vault-Token") != "token" || !strings.HasSuffix(r.URL.Path, "/payroll") {
		refuse("encryption key not found", "")
		return
	}
	var out vaultBody
	var err error
	if strings.HasPrefix(r.URL.Path, "/v1/transit/encrypt/") {
		out.Ciphertext = "vault:v1:" + string(b.Associated) + "|" + fmt.Sprintf("%x", b.Plaintext)
	} else {
		text, ok := strings.CutPrefix(b.Ciphertext, "vault:v1:"+string(b.Associated)+"|")
		if _, err = fmt.Sscanf(text, "%x", &out.Plaintext); !ok || err != nil {
			refuse("invalid ciphertext: could not decrypt", "")
			return
		}
	}
	json.NewEncoder(w).Encode(map[string]any{"data": out})
}

// both runs test twice: with a Vault client and with an AWS KMS client.
func both(t *testing.T, test func(t *testing.T, at *service, s *Service)) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("token\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, file := range map[string]string{
		"vault": "vault:\r\n  url: %s\r\n  token-file: " + secret + "\r\nkeys: [payroll, gone]\r\n",
		"aws":   "\ufeffaws:\n  url: %s\n  region: eu-central-1\n  access-key: AK\n  secret-key-file: " + secret + "\nkeys: [payroll, gone]\n",
	} {
		t.Run(name, func(t *testing.T) {
			at := &service{ring: crypt.NewKeyring(crypt.NewKey())}
			server := httptest.NewServer(at)
			defer server.Close()
			s, err := parse(fmt.Appendf(nil, file, server.URL))
			if err != nil {
				t.Fatal(err)
			}
			s.pause = func(ctx context.Context, _ int) error { return ctx.Err() }
			defer s.connection.client.CloseIdleConnections()
			test(t, at, s)
		})
	}
}

func TestAServiceWrapsAndUnwraps(t *testing.T) {
	both(t, func(t *testing.T, _ *service, s *Service) {
		k, err := s.Key("payroll")
		if err != nil {
			t.Fatal(err)
		}
		key, c := crypt.NewKey(), crypt.Context{"a": "b"}
		wrapped, err := k.Wrap(t.Context(), key, c)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := k.Unwrap(t.Context(), wrapped, c); err != nil || got.ID() != key.ID() {
			t.Errorf("%v", err)
		}
		if _, err := k.Unwrap(t.Context(), wrapped, crypt.Context{"a": "c"}); !errs.Is(err, errs.Corrupt) {
			t.Errorf("unwrapping with another context returned %v, want Corrupt", err)
		}
		if _, err := s.Key("other"); !errs.Is(err, errs.NotFound) {
			t.Errorf("a key that is not in the file returned %v, want NotFound", err)
		}
		gone, _ := s.Key("gone")
		if _, err := gone.Wrap(t.Context(), key, c); !errs.Is(err, errs.NotFound) || !strings.Contains(errs.Public(err), "gone") {
			t.Errorf("a key that the KMS does not have returned %v, want NotFound with its name", err)
		}
	})
}

func TestTransientErrorsAreRetried(t *testing.T) {
	both(t, func(t *testing.T, at *service, s *Service) {
		k, _ := s.Key("payroll")
		for _, c := range []struct {
			fail  []string
			asked int
			kind  errs.Kind
		}{
			{[]string{"503 {}", "500 x"}, 3, 0},
			{[]string{"503 {}", "503 {}", "503 {}"}, 3, errs.Unavailable},
			{[]string{`400 {"__type":"ThrottlingException"}`}, 2, 0},
			{[]string{`403 {"errors":["permission denied"],"__type":"AccessDeniedException"}`}, 1, errs.Unavailable},
			{[]string{"200 {}"}, 1, errs.Unavailable},
		} {
			if _, vault := s.wire.(*Vault); vault && strings.Contains(c.fail[0], "Throttling") {
				c.fail = []string{`429 {"errors":["slower"]}`}
			}
			at.fail, at.got = c.fail, nil
			_, err := k.Wrap(t.Context(), crypt.NewKey(), nil)
			if len(at.got) != c.asked || c.kind == 0 && err != nil || c.kind != 0 && !errs.Is(err, c.kind) {
				t.Errorf("%v: the KMS received %d requests, want %d: %v", c.fail, len(at.got), c.asked, err)
			}
		}
	})
}

func TestInvalidConfigurationIsExplained(t *testing.T) {
	for file, want := range map[string]string{
		"":                                       "EOF",
		"keys: [a]":                              "one of the sections 'vault' and 'aws'",
		"vault: {url: x}":                        "keys",
		"vault: {url: \"https://x\"}\nkeys: [a]": "token-file",
		"vault: {url: ftp://x, token-file: t}\nkeys: [a]":                       "url",
		"vault: {url: \"http://10.0.0.1:8200\", token-file: t}\nkeys: [a]":      "plain-http",
		"vault: {url: \"https://x\", token-file: t, ca-file: /none}\nkeys: [a]": "ca-file",
		"aws: {region: x}\nkeys: [a]":                                           "access-key",
		"aws: {regions: x}\nkeys: [a]":                                          "regions",
	} {
		if _, err := parse([]byte(file)); !errs.Is(err, errs.Invalid) || !strings.Contains(errs.Public(err), want) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}

// A Vault standby redirects clients to the active node. The redirected request contains the token
// and the data key, so the client must not follow a redirect from HTTPS to HTTP.
func TestADataKeyDoesNotLeaveHTTPS(t *testing.T) {
	at := &service{ring: crypt.NewKeyring(crypt.NewKey())}
	open, closed := httptest.NewServer(at), httptest.NewTLSServer(at)
	defer open.Close()
	defer closed.Close()
	dir := t.TempDir()
	ca, token := filepath.Join(dir, "ca"), filepath.Join(dir, "token")
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: closed.Certificate().Raw})
	if err := errors.Join(os.WriteFile(ca, authority, 0o600), os.WriteFile(token, []byte("token"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for to, good := range map[string]bool{open.URL: false, closed.URL: true} {
		standby := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, to+r.URL.Path, http.StatusTemporaryRedirect)
		}))
		standby.StartTLS()
		defer standby.Close()
		s, err := parse(fmt.Appendf(nil, "vault: {url: %q, token-file: %q, ca-file: %q}\nkeys: [payroll]", standby.URL, token, ca))
		if err != nil {
			t.Fatal(err)
		}
		defer s.connection.client.CloseIdleConnections()
		s.pause = func(ctx context.Context, _ int) error { return ctx.Err() }
		at.got = nil
		_, err = s.keys["payroll"].Wrap(t.Context(), crypt.NewKey(), nil)
		if (err == nil) != good || (len(at.got) > 0) != good {
			t.Errorf("redirected to %s: unexpected result: %d requests, %v", to, len(at.got), err)
		}
	}
}

// A KMS on the loopback interface may use plain HTTP. The client must not follow its redirect to
// plain HTTP on another machine unless plain-http is set.
func TestDataKeyIsNeverSentUnencryptedToAnotherMachine(t *testing.T) {
	at := func(url string) *http.Request { return httptest.NewRequest(http.MethodPost, url, nil) }
	for _, c := range []struct {
		to    string
		plain bool
		good  bool
	}{
		{"http://192.0.2.1:8200/", false, false},
		{"http://192.0.2.1:8200/", true, true},
		{"https://192.0.2.1:8200/", false, true},
		{"http://127.0.0.1:8201/", false, true},
	} {
		err := (&Config{PlainHTTP: c.plain}).checkRedirect(at(c.to), []*http.Request{at("http://127.0.0.1:8200/")})
		if (err == nil) != c.good {
			t.Errorf("redirected to %s with plain-http %v: unexpected result %v", c.to, c.plain, err)
		}
	}
}
