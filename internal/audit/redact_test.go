package audit

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
)

const certificate = "-----BEGIN CERTIFICATE-----\nMIIBcert\n-----END CERTIFICATE-----\n"

// recorded returns the line for a request that has text as a field name, a value and an error message.
func recorded(text, result string) string {
	var out strings.Builder
	l := New(&out, slog.New(slog.DiscardHandler))
	defer l.Close()
	request, _ := json.Marshal(map[string]any{"any": []string{text}, text: 1})
	l.Record(context.Background(), &Entry{Request: request, Error: text, Result: result})
	return out.String()
}

func TestSecretsAreRedactedByContent(t *testing.T) {
	for _, text := range []string{
		certificate + "-----BEGIN PRIVATE KEY-----\ns3cret\n-----END PRIVATE KEY-----\n",
		"-----BEGIN EC PRIVATE KEY-----\r\ns3cret\r\n-----END EC PRIVATE KEY-----\r\n" + certificate,
		"-----BEGIN OPENSSH PRIVATE KEY-----\ns3cret",
		`{"a": "-----BEGIN RSA PRIVATE KEY-----\ns3cret\n-----END RSA PRIVATE KEY-----"}`,
		"-----BEGIN USER NKEY SEED-----\ns3cret\n------END USER NKEY SEED------",
		"tls.key: LS0tLS1CRUdJTiBQUklWs3cret",
		"ostraka-master-keys 1\nkey 0123456789abcdef s3cret" + strings.Repeat("A", 37) + "\n",
		"amqp://ann:42/s3cret@broker:5672?routing-key=q",
		"amqp://ann:/s3cret@broker",
		"amqp://s3cret:42?x@broker",
		"amqp://ann:42#s3cret@broker",
		"amqp://ann:a@s3cret/x@broker",
		"nats://s3cret/token@broker",
		"failed to reach https://hooks.example/in?code=s3cret: timeout",
	} {
		for _, result := range []string{Done, "invalid"} {
			line := recorded(text, result)
			if strings.Contains(line, "s3cret") || !json.Valid([]byte(line)) || strings.Contains(text, "MIIBcert") != strings.Contains(line, "MIIBcert") {
				t.Errorf("%q is logged as %s", text, line)
			}
		}
	}
	if got := RedactURLs("amqp://ann:open s3cret@broker"); got != Redacted {
		t.Errorf("a password with a space: %q", got)
	}
	for _, text := range []string{
		certificate, `<Tagging xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Key>ann@example.com</Key></Tagging>`,
		`{"aws:Referer":["https://*.example.com/*"],"aws:username":"ann@example.com"}`,
	} {
		if got := redactContent(text); got != text {
			t.Errorf("%q is changed to %q", text, got)
		}
	}
}

func FuzzRedact(f *testing.F) {
	f.Add("ann", "42/rest")
	f.Add("", `"?#@`)
	f.Fuzz(func(t *testing.T, user, password string) {
		if strings.Contains(user+password, "s3cret") || strings.Contains(user+password, "\n") || strings.ContainsAny(user, "?#") {
			t.Skip()
		}
		if line := recorded(RedactURLs("amqp://"+user+":"+password+"s3cret@broker/"), Done); strings.Contains(line, "s3cret") || !json.Valid([]byte(line)) {
			t.Error(line)
		}
	})
}
