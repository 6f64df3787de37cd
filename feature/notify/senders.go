package notify

import (
	"crypto/tls"
	"crypto/x509"
	"strings"

	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/upkeep/notify"
)

// Settings is the configuration of a target, including its secrets.
type Settings = declare.TargetSettings

// Message formats.
const (
	formatAWS   = "aws"
	formatMinIO = "minio"
)

// Target types, as they appear in MinIO ARNs.
const (
	typeWebhook = "webhook"
	typeKafka   = "kafka"
	typeNATS    = "nats"
	typeAMQP    = "amqp"
)

// sender delivers events to one target.
type sender interface {
	notify.Target
	MinIOFormat() bool
	// Close releases idle connections after the target has changed. Deliveries that are in progress
	// can still finish.
	Close()
}

// scheme describes a URL scheme of targets.
type scheme struct {
	kind string
	tls  bool
	port string // default port of a broker
}

// schemeOf returns the scheme of a URL. Its kind is empty if the scheme is unsupported.
func schemeOf(url string) scheme {
	name, _, _ := strings.Cut(url, "://")
	switch strings.ToLower(name) {
	case "http":
		return scheme{kind: typeWebhook}
	case "https":
		return scheme{kind: typeWebhook, tls: true}
	case "kafka":
		return scheme{typeKafka, false, "9092"}
	case "kafka+tls":
		return scheme{typeKafka, true, "9092"}
	case "nats":
		return scheme{typeNATS, false, "4222"}
	case "nats+tls":
		return scheme{typeNATS, true, "4222"}
	case "amqp":
		return scheme{typeAMQP, false, "5672"}
	case "amqps":
		return scheme{typeAMQP, true, "5671"}
	}
	return scheme{}
}

// newSender validates the settings of a target and returns its sender, which is not connected yet.
// Errors never quote the URL, because a rejected URL may contain a password.
func newSender(s Settings) (sender, error) { return newSenderWith(s, nil) }

// newSenderWith is like newSender, for a sender that connects with dial.
func newSenderWith(s Settings, dial outbound.DialFunc) (sender, error) {
	if s.Format != formatAWS && s.Format != formatMinIO {
		return nil, invalid("the message format must be aws or minio")
	}
	config, err := tlsConfig(s)
	if err != nil {
		return nil, err
	}
	switch schemeOf(s.URL).kind {
	case typeWebhook:
		return newWebhook(s, config, dial)
	case typeKafka:
		return newBroker(s, config, dial, configureKafka)
	case typeNATS:
		return newBroker(s, config, dial, configureNATS)
	case typeAMQP:
		return newBroker(s, config, dial, configureAMQP)
	}
	return nil, invalid("a target URL must start with http://, https://, kafka://, kafka+tls://, nats://, nats+tls://, amqp:// or amqps://")
}

func invalid(message string) error { return errs.E("targets", errs.Invalid, message) }

func hasTLSSettings(s Settings) bool {
	return s.CA != "" || s.Cert != "" || s.Key != "" || s.SkipVerify
}

// tlsConfig returns the TLS configuration of a target, or nil if its URL does not select TLS.
func tlsConfig(s Settings) (*tls.Config, error) {
	if !schemeOf(s.URL).tls {
		if hasTLSSettings(s) {
			return nil, invalid("TLS settings require a URL that starts with https://, kafka+tls://, nats+tls:// or amqps://")
		}
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: s.SkipVerify}
	if strings.Contains(s.CA+s.Cert, "PRIVATE KEY") {
		return nil, invalid("certificates are stored unencrypted and must not include a private key; pass the client key separately")
	}
	if s.CA != "" {
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM([]byte(s.CA)) {
			return nil, invalid("the CA certificate is not in PEM format")
		}
	}
	if s.Cert != "" || s.Key != "" {
		pair, err := tls.X509KeyPair([]byte(s.Cert), []byte(s.Key))
		if err != nil {
			return nil, invalid("specify both a client certificate and its matching private key, in PEM format: " + err.Error())
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}
