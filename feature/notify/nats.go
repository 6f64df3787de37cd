package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/ostraka/ostraka/upkeep/notify"
)

// natsSession publishes to one subject. With JetStream, each message is a request that the stream
// acknowledges once it has stored the message. This uses the wire protocol directly, because the
// JetStream client would add more than a megabyte to the binary.
// https://docs.nats.io/reference/reference-protocols/nats_api_reference
type natsSession struct {
	conn    *nats.Conn
	subject string
	inbox   string             // prefix of the reply subjects
	acks    *nats.Subscription // nil without JetStream
	sent    int                // number of messages published; it makes reply subjects unique
}

func configureNATS(s Settings, u *brokerURL, config *tls.Config) (connector, error) {
	if slices.ContainsFunc(strings.Split(u.path, "."), func(token string) bool {
		return token == "" || token == "*" || token == ">" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' })
	}) {
		return nil, invalid("a NATS URL must end in a subject without wildcards or spaces, as in nats://HOST:4222/SUBJECT")
	}
	jetStream := u.flag("jetstream", false)
	login, err := natsLogin(u.user, string(s.Token))
	if err != nil {
		return nil, err
	}
	return connectAny(u.hosts, func(ctx context.Context, sockets *sockets, host string) (session, error) {
		dialer := &natsDialer{ctx: ctx, sockets: sockets}
		options := []nats.Option{
			nats.Name("ostraka"), nats.Timeout(dialTimeout), nats.SetCustomDialer(dialer), nats.SkipHostLookup(),
			// Without reconnects, the client never dials the other servers that a cluster advertises.
			nats.NoReconnect(),
			nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}), // publish reads LastError instead.
			login,
		}
		if config != nil {
			options = append(options, nats.Secure(tlsFor(config, host)))
		}
		conn, err := nats.Connect("nats://"+host, options...)
		if err != nil {
			return nil, cmp.Or(dialer.err, err)
		}
		n := &natsSession{conn: conn, subject: u.path, inbox: conn.NewInbox() + "."}
		if jetStream {
			if n.acks, err = conn.SubscribeSync(n.inbox + "*"); err != nil {
				conn.Close()
				return nil, err
			}
		}
		return n, nil
	}), nil
}

// natsLogin returns the authentication option for a secret, which is a password if there is a user
// name, and otherwise the contents of a credentials file, an NKey seed or a token. It returns nil if
// there is no secret.
func natsLogin(user, secret string) (nats.Option, error) {
	switch {
	case user != "":
		return nats.UserInfo(user, secret), nil
	case secret == "":
		return nil, nil
	case strings.Contains(secret, "-----BEGIN"):
		text := []byte(strings.ReplaceAll(secret, "\r\n", "\n") + "\n")
		jwt, _ := nkeys.ParseDecoratedJWT(text) // It returns no errors for decorated text.
		key, err := nkeys.ParseDecoratedUserNKey(text)
		if err != nil {
			return nil, invalid("the NATS credentials file must contain a user JWT and an NKey seed")
		}
		return nats.UserJWT(func() (string, error) { return jwt, nil }, key.Sign), nil
	}
	key, err := nkeys.FromSeed([]byte(secret))
	if err != nil {
		return nats.Token(secret), nil
	}
	public, err := key.PublicKey()
	return nats.Nkey(public, key.Sign), err
}

// natsDialer keeps the error of the connection attempt, which the client replaces by a generic one.
type natsDialer struct {
	ctx     context.Context
	sockets *sockets
	err     error
}

func (d *natsDialer) Dial(_, address string) (conn net.Conn, _ error) {
	conn, d.err = d.sockets.dial(d.ctx, address)
	return conn, d.err
}

func (n *natsSession) publish(ctx context.Context, batch []notify.Message) []error {
	results, first := make([]error, len(batch)), n.sent
	n.sent += len(batch)
	pending := map[string]int{} // positions in the batch, by reply subject
	for i, m := range batch {
		msg, reply := &nats.Msg{Subject: n.subject, Data: m.Body}, n.inbox+strconv.Itoa(first+i)
		if n.acks != nil {
			if msg.Reply = reply; m.ID != "" {
				msg.Header = nats.Header{nats.MsgIdHdr: {m.ID}} // The stream discards duplicates.
			}
		}
		switch results[i] = n.conn.PublishMsg(msg); {
		case results[i] == nil:
			pending[reply] = i
		case errors.Is(results[i], nats.ErrMaxPayload):
			results[i] = fmt.Errorf("%w: %w", notify.ErrRefused, results[i])
		}
	}
	// The server responds to the flush after it has processed the messages, and after it has
	// reported any missing permission.
	limited, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	err := n.conn.FlushWithContext(limited)
	err = cmp.Or(n.conn.LastError(), err)
	for err == nil && n.acks != nil && len(pending) > 0 {
		var ack *nats.Msg
		if ack, err = n.acks.NextMsgWithContext(limited); errors.Is(err, nats.ErrNoResponders) {
			err = errors.New("no JetStream stream is available for the subject " + n.subject)
		}
		if err != nil {
			break
		}
		if i, ok := pending[ack.Subject]; ok {
			results[i] = parseJetStreamAck(ack.Data)
			delete(pending, ack.Subject)
		}
	}
	for _, i := range pending {
		results[i] = err
	}
	return results
}

// jetStreamTooLarge is the error code for a message that exceeds the stream's size limit.
const jetStreamTooLarge = 10054

// parseJetStreamAck returns nil if data confirms that a stream has stored the message.
func parseJetStreamAck(data []byte) error {
	var ack struct {
		Stream string
		Error  *struct {
			Code        int `json:"err_code"`
			Description string
		}
	}
	switch err := json.Unmarshal(data, &ack); {
	case err != nil, ack.Error == nil && ack.Stream == "":
		return errors.New("the response is not a JetStream acknowledgement")
	case ack.Error == nil:
		return nil
	case ack.Error.Code == jetStreamTooLarge:
		return fmt.Errorf("%w: %s", notify.ErrRefused, ack.Error.Description)
	}
	return errors.New("JetStream: " + ack.Error.Description)
}

func (n *natsSession) close() { n.conn.Close() }
