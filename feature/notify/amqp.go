package notify

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/ostraka/ostraka/upkeep/notify"
)

// amqpRoute is the destination of the messages within a virtual host.
type amqpRoute struct {
	exchange, key string
	mandatory     bool // A message that reaches no queue counts as undelivered.
	minio         bool // Messages have MinIO's headers.

	// If kind is set, the exchange is declared with the properties below.
	kind                string
	durable, autoDelete bool
}

// amqpSession publishes persistent messages on a channel with publisher confirms.
type amqpSession struct {
	amqpRoute
	conn     *amqp.Connection
	channel  *amqp.Channel
	closed   chan *amqp.Error
	returned chan amqp.Return
}

func configureAMQP(s Settings, u *brokerURL, config *tls.Config) (connector, error) {
	r := amqpRoute{
		exchange: u.option("exchange"), key: u.option("routing-key"), mandatory: u.flag("mandatory", true), minio: s.Format == formatMinIO,
		kind: u.option("exchange-type"), durable: u.flag("durable", true), autoDelete: u.flag("auto-delete", false),
	}
	switch err := u.checkOptions(); {
	case err != nil:
		return nil, err
	case r.exchange == "" && r.key == "":
		return nil, invalid("an AMQP URL needs an exchange or a routing key, as in amqp://USER@HOST:5672/VHOST?exchange=NAME&routing-key=KEY")
	case max(len(r.exchange), len(r.key), len(r.kind), len(u.path)) > 255:
		return nil, invalid("AMQP names and routing keys must not exceed 255 bytes")
	case r.kind != "" && r.exchange == "":
		return nil, invalid("the URL option exchange-type can be used only together with exchange=NAME")
	case r.kind == "" && (u.options.Has("durable") || u.options.Has("auto-delete")):
		return nil, invalid("the URL options durable and auto-delete require the option exchange-type")
	case u.user == "" && s.Token != "":
		return nil, invalid("a password requires a user name, as in amqp://USER@HOST:5672")
	}
	return connectAny(u.hosts, func(ctx context.Context, sockets *sockets, host string) (session, error) {
		c := amqp.Config{
			Vhost: u.path, Properties: amqp.Table{"connection_name": "ostraka"},
			Dial: func(_, address string) (net.Conn, error) { return sockets.dial(ctx, address) },
		}
		switch { // Without credentials, the client logs in as guest.
		case u.user != "":
			c.SASL = []amqp.Authentication{&amqp.PlainAuth{Username: u.user, Password: string(s.Token)}}
		case s.Cert != "":
			c.SASL = []amqp.Authentication{&amqp.ExternalAuth{}}
		}
		address := "amqp://" + host
		if config != nil {
			address, c.TLSClientConfig = "amqps://"+host, tlsFor(config, host)
		}
		conn, err := amqp.DialConfig(address, c)
		if err != nil {
			return nil, err
		}
		a := &amqpSession{amqpRoute: r, conn: conn}
		if err := a.openChannel(); err != nil {
			a.close()
			return nil, err
		}
		return a, nil
	}), nil
}

func (a *amqpSession) openChannel() (err error) {
	if a.channel, err = a.conn.Channel(); err != nil {
		return err
	}
	a.closed = a.channel.NotifyClose(make(chan *amqp.Error, 1))
	// The client must never find this channel full, so it has space for a whole batch.
	a.returned = a.channel.NotifyReturn(make(chan amqp.Return, notify.MaxBatch))
	if a.kind != "" {
		if err := a.channel.ExchangeDeclare(a.exchange, a.kind, a.durable, a.autoDelete, false, false, nil); err != nil {
			return err
		}
	}
	return a.channel.Confirm(false)
}

func (a *amqpSession) publish(ctx context.Context, batch []notify.Message) []error {
	results, ids := make([]error, len(batch)), make([]string, len(batch))
	confirms := make([]*amqp.DeferredConfirmation, len(batch))
	for i, m := range batch {
		if ids[i] = m.ID; m.ID == "" {
			ids[i] = rand.Text()
		}
		p := amqp.Publishing{ContentType: "application/json", DeliveryMode: amqp.Persistent, MessageId: ids[i], Body: m.Body}
		if a.minio {
			bucket, _, _ := strings.Cut(m.Key, "/")
			p.Headers = amqp.Table{"minio-bucket": bucket, "minio-event": m.Event}
		}
		confirms[i], results[i] = a.channel.PublishWithDeferredConfirmWithContext(ctx, a.exchange, a.key, a.mandatory, false, p)
	}
	for i, confirm := range confirms {
		if results[i] != nil {
			continue
		}
		var acked bool
		if acked, results[i] = confirm.WaitContext(ctx); results[i] == nil && !acked {
			results[i] = errors.New("the broker rejected the message (basic.nack)")
		}
	}
	// The broker confirms an unroutable message too, but it returns the message first.
	for len(a.returned) > 0 {
		r := <-a.returned
		if i := slices.Index(ids, r.MessageId); i >= 0 {
			results[i] = fmt.Errorf("no queue is bound to the exchange %q for the routing key %q (%s)", a.exchange, a.key, r.ReplyText)
		}
	}
	select {
	case reason := <-a.closed:
		for i := range results {
			if results[i] != nil && reason != nil {
				results[i] = reason
			}
		}
	default:
	}
	return results
}

func (a *amqpSession) close() {
	_ = a.conn.CloseDeadline(time.Now().Add(time.Second)) // The connection is being discarded.
}
