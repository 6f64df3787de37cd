package notify

import (
	"cmp"
	"context"
	"encoding/base64"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// MinIO configures a target with variables MINIO_NOTIFY_TYPE_SETTING[_NAME]. Each enabled target is
// stored as NAME-TYPE in the operator account, where arn:minio:sqs::NAME:TYPE refers to it.

const (
	minioEnvPrefix = "MINIO_NOTIFY_"
	// envTimeout limits how long startup waits for the control plane to store the targets.
	envTimeout = 10 * time.Second
)

// minioSettings lists the settings of each target type. Those that Ostraka does not read are listed
// too, so that they are not mistaken for a shorter setting followed by a target name.
var minioSettings = map[string]string{
	typeWebhook: "ENDPOINT AUTH_TOKEN CLIENT_CERT CLIENT_KEY",
	typeKafka: "BROKERS TOPIC SASL SASL_USERNAME SASL_PASSWORD SASL_MECHANISM TLS TLS_SKIP_VERIFY TLS_CLIENT_AUTH CLIENT_TLS_CERT " +
		"CLIENT_TLS_KEY VERSION COMPRESSION_CODEC COMPRESSION_LEVEL PRODUCER_COMPRESSION_CODEC PRODUCER_COMPRESSION_LEVEL BATCH_SIZE " +
		"BATCH_COMMIT_TIMEOUT",
	typeNATS: "ADDRESS SUBJECT USERNAME PASSWORD TOKEN USER_CREDENTIALS NKEY_SEED TLS TLS_SKIP_VERIFY TLS_HANDSHAKE_FIRST PING_INTERVAL " +
		"CERT_AUTHORITY CLIENT_CERT CLIENT_KEY JETSTREAM STREAMING STREAMING_ASYNC STREAMING_MAX_PUB_ACKS_IN_FLIGHT STREAMING_CLUSTER_ID",
	typeAMQP: "URL EXCHANGE EXCHANGE_TYPE ROUTING_KEY MANDATORY DURABLE NO_WAIT INTERNAL AUTO_DELETED DELIVERY_MODE PUBLISHER_CONFIRMS " +
		"PUBLISHING_CONFIRMS",
}

// envTarget holds the variables of one target.
type envTarget struct {
	kind, name string
	values     map[string]string // by setting
	unread     map[string]string // variable names, by setting
	err        error             // the first invalid value
}

// parseMinIOEnv returns the enabled targets by name, and the names of the variables that have no
// effect.
func parseMinIOEnv(env map[string]config.Secret) (targets map[string]Settings, ignored []string, err error) {
	all := map[string]*envTarget{}
	for variable, value := range env {
		rest, ok := strings.CutPrefix(variable, minioEnvPrefix)
		if !ok {
			continue
		}
		kind, rest, _ := strings.Cut(rest, "_")
		kind = strings.ToLower(kind)
		setting := ""
		for s := range strings.FieldsSeq(minioSettings[kind] + " ENABLE COMMENT QUEUE_DIR QUEUE_LIMIT") {
			if (rest == s || strings.HasPrefix(rest, s+"_")) && len(s) > len(setting) {
				setting = s
			}
		}
		if setting == "" || minioSettings[kind] == "" {
			ignored = append(ignored, variable)
			continue
		}
		name := cmp.Or(strings.TrimPrefix(rest[len(setting):], "_"), "_")
		t := all[name+"-"+kind]
		if t == nil {
			t = &envTarget{kind: kind, name: name, values: map[string]string{}, unread: map[string]string{}}
			all[name+"-"+kind] = t
		}
		t.values[setting], t.unread[setting] = strings.TrimSpace(string(value)), variable
	}
	targets = map[string]Settings{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t := all[name]
		if t.on("ENABLE") {
			s := t.settings()
			if t.err == nil {
				t.err = validate(name, s)
			}
			targets[name] = s
		}
		if t.err != nil {
			return nil, nil, invalid("the " + minioEnvPrefix + strings.ToUpper(t.kind) + " variables of the target " +
				strconv.Quote(t.name) + " are invalid: " + errs.Public(t.err))
		}
		delete(t.unread, "COMMENT")
		ignored = slices.AppendSeq(ignored, maps.Values(t.unread))
	}
	slices.Sort(ignored)
	return targets, ignored, nil
}

func (t *envTarget) fail(message string) { t.err = cmp.Or(t.err, invalid(message)) }

func (t *envTarget) get(setting string) string {
	delete(t.unread, setting)
	return t.values[setting]
}

func (t *envTarget) required(setting string) string {
	if t.values[setting] == "" {
		t.fail(setting + " is not set")
	}
	return t.get(setting)
}

func (t *envTarget) on(setting string) bool {
	switch strings.ToLower(t.get(setting)) {
	case "on", "true", "t", "1", "enabled":
		return true
	case "", "off", "false", "f", "0", "disabled":
	default:
		t.fail(setting + " must be on or off")
	}
	return false
}

// file returns the contents of the file that a setting names.
func (t *envTarget) file(setting string) string {
	if t.get(setting) == "" {
		return ""
	}
	text, err := secretfile.Read(t.get(setting))
	if err != nil {
		t.fail(setting + ": " + err.Error())
	}
	return text
}

func (t *envTarget) settings() Settings {
	s := Settings{Format: formatMinIO}
	switch t.kind {
	case typeWebhook:
		t.webhook(&s)
	case typeKafka:
		t.kafka(&s)
	case typeNATS:
		t.nats(&s)
	case typeAMQP:
		t.amqp(&s)
	}
	return s
}

// url returns a required setting that is a URL.
func (t *envTarget) url(setting string) *url.URL {
	u, err := url.Parse(t.required(setting))
	if err != nil || schemeOf(u.Scheme+"://").kind != t.kind {
		t.fail(setting + " is not a valid " + t.kind + " URL")
		return new(url.URL)
	}
	return u
}

func (t *envTarget) webhook(s *Settings) {
	u := t.url("ENDPOINT")
	s.Token = config.Secret(t.get("AUTH_TOKEN"))
	if password, _ := u.User.Password(); u.User != nil && s.Token == "" {
		s.Token = config.Secret("Basic " + base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)))
	}
	u.User = nil
	s.URL, s.Cert, s.Key = u.String(), t.file("CLIENT_CERT"), config.Secret(t.file("CLIENT_KEY"))
}

func (t *envTarget) kafka(s *Settings) {
	scheme, user := "kafka", ""
	options := url.Values{"discover": {"true"}} // MinIO uses the listed brokers only to find the others.
	if t.on("TLS") {
		scheme, s.SkipVerify = "kafka+tls", t.on("TLS_SKIP_VERIFY")
		s.Cert, s.Key = t.file("CLIENT_TLS_CERT"), config.Secret(t.file("CLIENT_TLS_KEY"))
	}
	if t.on("SASL") {
		user, s.Token = t.required("SASL_USERNAME"), config.Secret(t.required("SASL_PASSWORD"))
		mechanism := strings.ToLower(t.get("SASL_MECHANISM"))
		options.Set("sasl", cmp.Or(map[string]string{"sha256": "scram-sha-256", "sha512": "scram-sha-512"}[mechanism], mechanism, "plain"))
	}
	if codec := cmp.Or(t.get("COMPRESSION_CODEC"), t.get("PRODUCER_COMPRESSION_CODEC")); codec != "" {
		options.Set("compression", strings.ToLower(codec))
	}
	s.URL = formatBrokerURL(scheme, user, t.required("BROKERS"), t.required("TOPIC"), options)
}

func (t *envTarget) nats(s *Settings) {
	scheme, options := "nats", url.Values{}
	if t.on("STREAMING") {
		t.fail("NATS Streaming is not supported; use JETSTREAM instead")
	}
	if t.on("JETSTREAM") {
		options.Set("jetstream", "true")
	}
	s.CA, s.Cert, s.Key = t.file("CERT_AUTHORITY"), t.file("CLIENT_CERT"), config.Secret(t.file("CLIENT_KEY"))
	if t.on("TLS") || hasTLSSettings(*s) {
		scheme, s.SkipVerify = "nats+tls", t.on("TLS_SKIP_VERIFY")
	}
	user := t.get("USERNAME")
	if user != "" {
		s.Token = config.Secret(t.required("PASSWORD"))
	} else {
		s.Token = config.Secret(cmp.Or(t.file("USER_CREDENTIALS"), t.file("NKEY_SEED"), t.get("TOKEN")))
	}
	s.URL = formatBrokerURL(scheme, user, t.required("ADDRESS"), t.required("SUBJECT"), options)
}

func (t *envTarget) amqp(s *Settings) {
	u := t.url("URL")
	options := url.Values{"mandatory": {strconv.FormatBool(t.on("MANDATORY"))}}
	if t.on("INTERNAL") {
		t.fail("INTERNAL must be off, because a client cannot publish to an internal exchange")
	}
	if key := t.get("ROUTING_KEY"); key != "" {
		options.Set("routing-key", key)
	}
	if exchange := t.get("EXCHANGE"); exchange != "" {
		options.Set("exchange", exchange)
		if kind := t.get("EXCHANGE_TYPE"); kind != "" {
			options.Set("exchange-type", kind)
			options.Set("durable", strconv.FormatBool(t.on("DURABLE")))
			options.Set("auto-delete", strconv.FormatBool(t.on("AUTO_DELETED")))
		}
	}
	password, _ := u.User.Password()
	s.Token = config.Secret(password)
	s.URL = formatBrokerURL(u.Scheme, u.User.Username(), u.Host, strings.TrimPrefix(u.Path, "/"), options)
}

func formatBrokerURL(scheme, user, hosts, path string, options url.Values) string {
	text := scheme + "://"
	if user != "" {
		text += url.User(user).String() + "@"
	}
	text += strings.ReplaceAll(hosts, " ", "") + "/" + strings.ReplaceAll(url.PathEscape(path), "@", "%40")
	if len(options) > 0 {
		text += "?" + options.Encode()
	}
	return text
}

// ApplyMinIOEnv stores the targets that the MINIO_NOTIFY_ variables define in an account. It fails
// if a variable is invalid. If the control plane is not available, it lets startup continue, and the
// module's job stores the targets later. Call it before Module.
func (t *Targets) ApplyMinIOEnv(ctx context.Context, account string, env map[string]config.Secret, log *slog.Logger) error {
	targets, ignored, err := parseMinIOEnv(env)
	if err != nil {
		return err
	}
	if len(ignored) > 0 {
		log.Warn("some MINIO_NOTIFY variables have no effect, because Ostraka has no such setting or their target is not enabled",
			"variables", strings.Join(ignored, " "))
	}
	store := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, envTimeout)
		defer cancel()
		for name, s := range targets {
			if _, err := t.Apply(ctx, account, name, s); err != nil {
				return err
			}
			delete(targets, name)
		}
		return nil
	}
	if err := store(ctx); err != nil {
		log.Warn("failed to store the notification targets from the MINIO_NOTIFY variables; will retry", "err", err)
		t.deferred = func(ctx context.Context) {
			for retry.Sleep(ctx, time.Second) {
				if store(ctx) == nil {
					return
				}
			}
		}
	}
	return ctx.Err()
}
