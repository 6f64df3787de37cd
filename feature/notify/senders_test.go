package notify

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/notify"
)

// targetCases lists URLs with a token, and a part of the error, which is empty if they are valid.
var targetCases = []struct{ url, token, problem string }{
	{"kafka://a:9092,b,[::1]:9093/topic?discover=true&compression=lz4", "", ""},
	{"KAFKA+TLS://me%40corp@a/topic?sasl=scram-sha-512", "a b", ""},
	{"nats://a/s3.events?jetstream=true", "token", ""},
	{"amqps://me@a/%2F?exchange=x&exchange-type=topic&durable=false", "x", ""},
	{"amqp://a?routing-key=queue", "", ""},
	{"kafka://me:hunter2@a/topic", "", "must not contain a password"},
	{"amqp://me:hunter2/x@a/?exchange=x", "", "must not contain a password"},
	{"amqp://me:1234/hunter2@a?exchange=x", "", "must not contain a password"},
	{"nats://a:4222,nats://b:4222/s3", "hunter2", "scheme only once"},
	{"nats://nats://a:4222/s3", "hunter2", "scheme only once"},
	{"nats://a/s3%40home", "", ""},
	{"nats://hunter2@a/s3", "", "no password is given"},
	{"nats://a/s3?token=hunter2", "", `unknown URL option "token"`},
	{"nats://a/s3.*", "", "without wildcards"},
	{"nats://a/a%0D%0APUB", "", "without wildcards"},
	{"nats://a/s3?jetstream", "", "must be one of: true, false"},
	{"nats://a/s3", "-----BEGIN hunter2", "credentials file"},
	{"kafka://a", "", "topic name"},
	{"kafka://a,/topic", "", "HOST:PORT"},
	{"kafka://a:65536/topic", "", "port"},
	{"kafka://a/topic", "hunter2", "requires a user name"},
	{"kafka://a/topic?compression=lz4&compression=gzip", "", "more than once"},
	{"amqp://a", "", "needs an exchange"},
	{"amqp://a?routing_key=q", "", "unknown URL option"},
	{"amqp://a?routing-key=a.#", "", "percent-encode"},
	{"amqp://a?exchange=x&durable=true", "", "require the option exchange-type"},
	{"mqtt://a/topic", "", "must start with"},
	{"http://a/", "hunter2\x00", "zero byte"},
}

func TestTargetValidation(t *testing.T) {
	for _, c := range targetCases {
		err := validate("name", Settings{URL: c.url, Token: config.Secret(c.token), Format: formatAWS})
		if text := fmt.Sprint(err); (err == nil) != (c.problem == "") || !strings.Contains(text, c.problem) || strings.Contains(text, "hunter2") {
			t.Errorf("%s: got %v, want %q and no secret", c.url, err, c.problem)
		}
	}
	for _, s := range []Settings{
		{URL: "http://a/", Format: "xml"},
		{URL: "kafka://a/t", Format: formatAWS, SkipVerify: true},
		{URL: "amqps://a?exchange=x", Format: formatAWS, CA: "text"},
		{URL: "https://a/", Format: formatAWS, Key: "key"},
	} {
		if err := validate("name", s); !errs.Is(err, errs.Invalid) {
			t.Errorf("%+v: got %v, want an error of kind Invalid", s, err)
		}
	}
}

func FuzzTargetURL(f *testing.F) {
	for _, c := range targetCases {
		f.Add(c.url, c.token)
	}
	f.Fuzz(func(t *testing.T, url, token string) {
		if err := validate("name", Settings{URL: url, Token: config.Secret(token), Format: formatMinIO}); err != nil && !errs.Is(err, errs.Invalid) {
			t.Errorf("%q: got %v, want an error of kind Invalid", url, err)
		}
	})
}

func newTestTargets(p *plane) *Targets {
	master := crypt.NewKeyring(crypt.NewKey())
	return New(Config{
		State: func() State { return p }, Control: p, Master: func() (*crypt.Keyring, error) { return master, nil }, Now: time.Now,
		Account: func(canonical string) string { return map[string]string{"me": own, "other": "210987654321"}[canonical] },
	})
}

func TestMinIOARNsReferToTheOwnersTargets(t *testing.T) {
	p := &plane{documents: map[string]cluster.Document{}}
	x := newTestTargets(p)
	for name, url := range map[string]string{"a": "http://a/", "a-kafka": "kafka://me@a/t"} {
		if err := x.Put(t.Context(), own, name, Settings{URL: url, Token: open}); err != nil {
			t.Fatal(err)
		}
	}
	for _, target := range x.List() {
		name, to, err := x.Target(target.MinIOARN(), "me")
		if want := own + "/" + target.Name; name != want || err != nil || !x.Has(target.MinIOARN(), "me") {
			t.Errorf("%s refers to %q, %v; want %q", target.MinIOARN(), name, err, want)
		}
		if text := fmt.Sprintf("%+v %#v %+v %s", to, to, target, p.documents[name].Value); strings.Contains(text, open) {
			t.Errorf("the secret is visible: %s", text)
		}
		for _, owner := range []string{"other", "closed"} {
			if _, _, err := x.Target(target.MinIOARN(), owner); !errs.Is(err, errs.NotFound) || x.Has(target.MinIOARN(), owner) {
				t.Errorf("the account %q can use %s: %v", owner, target.MinIOARN(), err)
			}
		}
	}
}

// A broker that accepts connections but never responds must not outlast the deadline of a delivery.
func TestHangingBrokerTimesOut(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, format := range []string{"kafka://%s/t", "nats://%s/s", "amqp://%s?routing-key=q"} {
		s, err := newSender(Settings{URL: fmt.Sprintf(format, l.Addr()), Format: formatAWS})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		results := s.(notify.Broker).SendBatch(ctx, make([]notify.Message, 2))
		cancel()
		s.Close()
		if len(results) != 2 || !errs.Is(results[0], errs.Unavailable) || !errs.Is(results[1], errs.Unavailable) {
			t.Errorf("%s: got %v, want two errors of kind Unavailable", format, results)
		}
	}
}

func minioEnv(text string) map[string]config.Secret {
	env := map[string]config.Secret{}
	for line := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(line, "=")
		env[minioEnvPrefix+name] = config.Secret(value)
	}
	return env
}

const exampleEnv = `
	WEBHOOK_ENABLE=on WEBHOOK_ENDPOINT=http://me:pw@a/in WEBHOOK_QUEUE_DIR=/queue WEBHOOK_COMMENT=x
	WEBHOOK_ENABLE_OLD=off WEBHOOK_ENDPOINT_OLD=http://a/
	KAFKA_ENABLE_MY_LAKE=on KAFKA_BROKERS_MY_LAKE=a:1,b:2 KAFKA_TOPIC_MY_LAKE=t KAFKA_SASL_MY_LAKE=on KAFKA_SASL_USERNAME_MY_LAKE=me@corp
	KAFKA_SASL_PASSWORD_MY_LAKE=pw KAFKA_SASL_MECHANISM_MY_LAKE=sha512 KAFKA_TLS_MY_LAKE=on KAFKA_TLS_SKIP_VERIFY_MY_LAKE=on
	NATS_ENABLE_P=on NATS_ADDRESS_P=a:4222 NATS_SUBJECT_P=s3.events NATS_TOKEN_P=tok NATS_JETSTREAM_P=on
	AMQP_ENABLE_P=on AMQP_URL_P=amqp://me:p%2Fw@a:5672/%2F AMQP_EXCHANGE_P=x AMQP_EXCHANGE_TYPE_P=fanout AMQP_ROUTING_KEY_P=k
	REDIS_ENABLE=on`

func TestMinIOVariables(t *testing.T) {
	got, ignored, err := parseMinIOEnv(minioEnv(exampleEnv))
	want := map[string]Settings{
		"_-webhook":     {URL: "http://a/in", Token: "Basic bWU6cHc="},
		"MY_LAKE-kafka": {URL: "kafka+tls://me%40corp@a:1,b:2/t?discover=true&sasl=scram-sha-512", Token: "pw", SkipVerify: true},
		"P-nats":        {URL: "nats://a:4222/s3.events?jetstream=true", Token: "tok"},
		"P-amqp": {URL: "amqp://me@a:5672/%2F?auto-delete=false&durable=false&exchange=x&exchange-type=fanout&mandatory=false&routing-key=k",
			Token: "p/w"},
	}
	if err != nil || !maps.EqualFunc(got, want, func(a, b Settings) bool { b.Format = formatMinIO; return a == b }) {
		t.Errorf("got %+v and %v, want %+v", got, err, want)
	}
	if want := slices.Sorted(maps.Keys(minioEnv("REDIS_ENABLE WEBHOOK_ENDPOINT_OLD WEBHOOK_QUEUE_DIR"))); !slices.Equal(ignored, want) {
		t.Errorf("the ignored variables are %v, want %v", ignored, want)
	}
	for text, problem := range map[string]string{
		"KAFKA_ENABLE=on KAFKA_BROKERS=a":                                 "TOPIC is not set",
		"WEBHOOK_ENABLE=maybe":                                            "ENABLE must be on or off",
		"AMQP_ENABLE=on AMQP_URL=me:hunter2@a":                            "URL is not a valid amqp URL",
		"NATS_ENABLE=on NATS_ADDRESS=a NATS_SUBJECT=s NATS_STREAMING=on":  "NATS Streaming",
		"NATS_ENABLE=on NATS_ADDRESS=a NATS_SUBJECT=s NATS_CLIENT_CERT=/": "CLIENT_CERT",
	} {
		if _, _, err := parseMinIOEnv(minioEnv(text)); !strings.Contains(fmt.Sprint(err), problem) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q and no secret", text, err, problem)
		}
	}
}

func FuzzMinIOVariables(f *testing.F) {
	f.Add(exampleEnv)
	f.Fuzz(func(t *testing.T, text string) {
		for _, setting := range []string{"CERT", "_KEY", "CREDENTIALS", "SEED"} {
			text = strings.ReplaceAll(text, setting, "_X") // Do not read arbitrary files.
		}
		if _, _, err := parseMinIOEnv(minioEnv(text)); err != nil && !errs.Is(err, errs.Invalid) {
			t.Errorf("%q: got %v, want an error of kind Invalid", text, err)
		}
	})
}
