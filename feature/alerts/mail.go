package alerts

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	netmail "net/mail"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/wneessen/go-mail"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

// mailbox is a parsed smtp:// or smtps:// URL.
type mailbox struct {
	host, port     string
	implicitTLS    bool
	startTLS       bool
	user, password string
	from           string
	to             []string
}

func parseMailbox(u *url.URL) (*mailbox, error) {
	query, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B")) // An address can contain a plus sign.
	if err != nil || strings.Trim(u.Path, "/") != "" {
		return nil, errors.New("an e-mail URL must have the form smtp://USER:PASSWORD@HOST?from=ADDRESS&to=ADDRESS")
	}
	for name := range query {
		if name != "from" && name != "to" && name != "starttls" {
			return nil, errors.New("an e-mail URL accepts only the parameters from, to and starttls")
		}
	}

	b := &mailbox{
		host:        u.Hostname(),
		port:        cmp.Or(u.Port(), "587"),
		implicitTLS: u.Scheme == "smtps",
		startTLS:    u.Scheme == "smtp" && !query.Has("starttls"),
		user:        u.User.Username(),
	}
	b.password, _ = u.User.Password()
	b.from = cmp.Or(query.Get("from"), b.user)
	if b.implicitTLS {
		b.port = cmp.Or(u.Port(), "465")
	}
	for _, value := range query["to"] {
		b.to = append(b.to, strings.Split(value, ",")...)
	}

	switch {
	case query.Has("starttls") && (query.Get("starttls") != "off" || b.implicitTLS):
		return nil, errors.New("starttls accepts only the value off, and only with smtp://")
	case query.Has("starttls") && u.User != nil:
		return nil, errors.New("starttls=off would send the password unencrypted: remove one of the two")
	case u.User != nil && (b.user == "" || b.password == ""):
		return nil, errors.New("an e-mail URL needs both a user and a password, or neither")
	case !areAddresses(b.to...):
		return nil, errors.New("an e-mail URL needs valid recipients, as in ?to=ops@example.net")
	case !areAddresses(b.from):
		return nil, errors.New("an e-mail URL needs a valid sender, as in &from=ostraka@example.net")
	}
	return b, nil
}

func areAddresses(list ...string) bool {
	for _, address := range list {
		if _, err := netmail.ParseAddress(address); err != nil {
			return false
		}
	}
	return len(list) > 0
}

func (s *sender) sendMail(ctx context.Context, t target, m *adminapi.AlertMessage) error {
	b := t.mail
	conn, err := s.dial.Connect(ctx, net.JoinHostPort(b.host, b.port))
	if err != nil {
		return connectionFailure(ctx, err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // The library ignores ctx once it has connected.
	defer stop()

	client, err := mail.NewClient(b.host, s.mailOptions(b, conn)...)
	if err != nil {
		return failure("the e-mail URL is invalid")
	}
	if err := client.DialWithContext(ctx); err != nil {
		return mailFailure(ctx, t, err)
	}
	defer client.Close() // The result no longer depends on the connection.

	var to []string
	for i, address := range b.to {
		if t.includes(i) {
			to = append(to, address)
		}
	}
	err = sendOneMail(client, b.from, to, m)
	if rejected, ok := errors.AsType[*mail.SendError](err); ok && rejected.Reason == mail.ErrSMTPRcptTo && len(b.to) > 1 {
		return sendSeparateMails(ctx, client, t, m)
	}
	if err != nil {
		return mailFailure(ctx, t, err)
	}
	return nil
}

// sendOneMail sends one e-mail. If the server rejects any recipient, the library sends it to none.
func sendOneMail(client *mail.Client, from string, to []string, m *adminapi.AlertMessage) error {
	message := mail.NewMsg()
	if err := errors.Join(message.From(from), message.To(to...)); err != nil {
		return err
	}
	message.Subject(title(m))
	message.SetUserAgent("Ostraka")
	message.SetGenHeader("Auto-Submitted", "auto-generated") // RFC 3834 prevents automatic replies.
	message.SetBodyString(mail.TypeTextPlain, body(m, mailLimit, nil)+"\n")
	if err := client.Send(message); err != nil && !message.IsDelivered() {
		return err
	}
	return nil
}

// includes reports whether a mail goes to the recipient with the given index.
func (t target) includes(index int) bool { return len(t.only) == 0 || slices.Contains(t.only, index) }

// sendSeparateMails sends a separate e-mail to each recipient. Its error names the failed ones by their
// positions in the URL.
func sendSeparateMails(ctx context.Context, client *mail.Client, t target, m *adminapi.AlertMessage) error {
	result := &rejection{}
	var rejected []int
	var rejectedBy, deferredBy error
	for i, to := range t.mail.to {
		if !t.includes(i) {
			continue
		}
		err := sendOneMail(client, t.mail.from, []string{to}, m)
		if err == nil {
			result.Partial = true
			continue
		}
		err = mailFailure(ctx, t, err)
		if rejectionIn(err).Lasting {
			rejected = append(rejected, i)
			rejectedBy = cmp.Or(rejectedBy, err)
		} else {
			result.Deferred = append(result.Deferred, i)
			deferredBy = cmp.Or(deferredBy, err)
		}
	}

	var causes []string
	if rejectedBy != nil {
		result.Rejected = describeRecipients(t, rejected, rejectedBy)
		causes = append(causes, result.Rejected)
	}
	if deferredBy != nil {
		causes = append(causes, describeRecipients(t, result.Deferred, deferredBy))
	}
	if len(causes) == 0 {
		return nil
	}
	result.Cause = strings.Join(causes, "; ")
	result.Lasting = !result.Partial && deferredBy == nil
	return result.asError()
}

// describeRecipients states why the recipients with the given indexes got no message.
func describeRecipients(t target, indexes []int, cause error) string {
	var positions []string
	for _, i := range indexes {
		positions = append(positions, strconv.Itoa(i+1))
	}
	return fmt.Sprintf("recipient %s of %d got no message: %s", strings.Join(positions, ", "), len(t.mail.to), errs.Public(cause))
}

// mailOptions configures a client that uses an open connection.
func (s *sender) mailOptions(b *mailbox, conn net.Conn) []mail.Option {
	trust := &tls.Config{}
	if s.trust != nil {
		trust = s.trust.Clone()
	}
	trust.ServerName = b.host
	trust.MinVersion = tls.VersionTLS12
	if b.implicitTLS {
		conn = tls.Client(conn, trust)
	}
	policy := mail.NoTLS
	if b.startTLS {
		policy = mail.TLSMandatory
	}
	options := []mail.Option{
		mail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil }),
		mail.WithTLSPolicy(policy),
		mail.WithTLSConfig(trust),
		mail.WithTimeout(sendTimeout),
		mail.WithoutNoop(),
		mail.WithoutRset(),
	}
	if b.user != "" {
		options = append(options, mail.WithUsername(b.user), mail.WithPassword(b.password),
			mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin, mail.SMTPAuthCramMD5))
	}
	return options
}

// mailFailure describes an error of the library.
func mailFailure(ctx context.Context, t target, err error) error {
	if rejected, ok := errors.AsType[*mail.SendError](err); ok && rejected.ErrorCode() != 0 {
		// The library offers the server's text only as a part of its own.
		_, reason, _ := strings.Cut(rejected.Error(), strconv.Itoa(rejected.ErrorCode()))
		reason, _, _ = strings.Cut(reason, ", affected ")
		code := rejected.ErrorCode()
		return smtpRejection(code, fmt.Sprintf("the mail server responded with SMTP %d while %s", code, rejected.Reason)+t.quote(reason))
	}
	reply, isReply := errors.AsType[*textproto.Error](err)
	switch text := err.Error(); { // The library has no error values for the following cases.
	case isReply && strings.Contains(text, "SMTP AUTH"):
		return smtpRejection(reply.Code, fmt.Sprintf("the mail server rejected the user or password with SMTP %d", reply.Code)+t.quote(reply.Msg))
	case isReply:
		return smtpRejection(reply.Code, fmt.Sprintf("the mail server responded with SMTP %d", reply.Code)+t.quote(reply.Msg))
	case strings.Contains(text, "does not support STARTTLS"):
		return failure("the mail server does not offer STARTTLS: for a trusted relay, add &starttls=off")
	case strings.Contains(text, "support") && strings.Contains(text, "SMTP AUTH"):
		return failure("the mail server offers no supported way to sign in: remove the user and password")
	}
	return connectionFailure(ctx, err)
}
