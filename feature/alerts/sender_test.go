package alerts

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http"
	netmail "net/mail"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

// services has the path and the confirmation of each HTTP service.
var services = map[string]struct{ path, confirmation string }{
	kindNtfy:      {"/" + marker, `{"id":"a1","event":"message"}`},
	kindGotify:    {"/message?token=" + marker, `{"id":25,"appid":5}`},
	kindSlack:     {"/services/" + marker, "ok"},
	kindDiscord:   {"/api/webhooks/1/" + marker, `{"id":"1"}`},
	kindTelegram:  {"/bot" + marker + "/sendMessage?chat_id=-100&parse_mode=HTML", `{"ok":true}`},
	kindWebhook:   {"/" + marker, ""},
	kindHeartbeat: {"/" + marker, "OK"},
}

func mustParse(t *testing.T, text string) target {
	t.Helper()
	parsed, err := parseTarget(text)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

func httpTarget(t *testing.T, kind, base string) target {
	if kind == kindHeartbeat {
		return target{kind: kind, url: mustParse(t, base+services[kind].path).url}
	}
	return mustParse(t, kind+"+"+base+services[kind].path)
}

// sendTo returns a function that sends a message through a test server, and checks that no error
// has the secret.
func sendTo(t *testing.T, s *outboundtest.Server, to target, m *adminapi.AlertMessage) func(context.Context) error {
	client := newSender(s.Dial, s.ClientTLS())
	t.Cleanup(client.client.CloseIdleConnections)
	return func(ctx context.Context) error {
		err := client.send(ctx, to, m)
		if err != nil && (strings.Contains(err.Error(), marker) || strings.Contains(err.Error(), "127.0.0.1")) {
			t.Errorf("the error quotes the URL: %v", err)
		}
		return err
	}
}

func TestHTTPServicesPassTheOutboundSuite(t *testing.T) {
	for kind, service := range services {
		t.Run(kind, func(t *testing.T) {
			start := func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
				s.ServeHTTPS(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, service.confirmation) }))
				return outboundtest.Instance{Call: sendTo(t, s, httpTarget(t, kind, s.URL()), &adminapi.AlertMessage{})}
			}
			outboundtest.Run(t, outboundtest.Client{Timeout: sendTimeout, Start: start,
				StatusAcknowledges: kind == kindWebhook || kind == kindHeartbeat})
		})
	}
}

func TestDiscordGetsTheUserAgentThatItRequires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := outboundtest.NewServer(t)
		s.ServeHTTPS(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.UserAgent(), "DiscordBot (https://") {
				io.WriteString(w, services[kindDiscord].confirmation)
			}
		}))
		if err := sendTo(t, s, httpTarget(t, kindDiscord, s.URL()), &adminapi.AlertMessage{})(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestUnknownCheckAndRedirectAreFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := outboundtest.NewServer(t)
		s.ServeHTTPS(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				io.WriteString(w, "OK (not found)")
				return
			}
			http.Redirect(w, r, "/login?next="+r.URL.Path, http.StatusFound)
		}))
		for _, kind := range []string{kindHeartbeat, kindWebhook} {
			if sendTo(t, s, httpTarget(t, kind, s.URL()), &adminapi.AlertMessage{})(t.Context()) == nil {
				t.Errorf("%s: the delivery succeeded", kind)
			}
		}
	})
}

// mailServer is an SMTP server that requires TLS and the password "right".
type mailServer struct {
	mu       sync.Mutex
	messages []string
	replies  map[string]string // replaces the reply to RCPT TO, by address
}

func (m *mailServer) setReply(address, reply string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.replies[address] = reply
}

func (m *mailServer) replyTo(line string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cmp.Or(m.replies[strings.Trim(strings.TrimPrefix(line, "RCPT TO:"), "<>")], "250 ok")
}

func (m *mailServer) received() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.messages)
}

func (m *mailServer) serve(conn net.Conn, config *tls.Config, isEncrypted bool) {
	if isEncrypted {
		conn = tls.Server(conn, config)
	}
	text := textproto.NewConn(conn)
	response := "220 ready"
	for text.PrintfLine("%s", response) == nil {
		line, err := text.ReadLine()
		verb, _, _ := strings.Cut(line, " ")
		response = "250 ok"
		switch {
		case err != nil:
			return
		case verb == "EHLO" && isEncrypted:
			response = "250-hello\r\n250 AUTH NTLM PLAIN"
		case verb == "EHLO":
			response = "250-hello\r\n250 STARTTLS"
		case verb == "STARTTLS":
			text.PrintfLine("220 go ahead")
			text = textproto.NewConn(tls.Server(conn, config))
			isEncrypted = true
			if _, err := text.ReadLine(); err != nil {
				return
			}
			response = "250-hello\r\n250 AUTH NTLM PLAIN"
		case line == "AUTH PLAIN AHVzZXIAcmlnaHQ=":
			response = "235 welcome"
		case verb == "AUTH", strings.Contains(line, marker):
			response = "535 rejected " + marker
		case verb == "RCPT":
			response = m.replyTo(line)
		case verb == "DATA":
			text.PrintfLine("354 continue")
			raw, err := text.ReadDotBytes()
			if err != nil {
				return
			}
			m.mu.Lock()
			m.messages = append(m.messages, string(raw))
			m.mu.Unlock()
		case verb == "QUIT":
			response = "221 bye"
		}
	}
}

func startMail(s *outboundtest.Server, scheme string) *mailServer {
	m := &mailServer{replies: map[string]string{}}
	s.Serve(func(conn net.Conn) { m.serve(conn, s.ServerTLS(), scheme == "smtps") })
	return m
}

const mailQuery = "?from=ostraka@example.net&to=ops+s3@example.net"

func TestMailPassesTheOutboundSuite(t *testing.T) {
	for _, scheme := range []string{"smtp", "smtps"} {
		t.Run(scheme, func(t *testing.T) {
			start := func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
				server := startMail(s, scheme)
				to := mustParse(t, scheme+"://user:right@"+s.Address()+mailQuery)
				return outboundtest.Instance{
					Call:      sendTo(t, s, to, &adminapi.AlertMessage{}),
					Performed: func() int { return len(server.received()) },
				}
			}
			outboundtest.Run(t, outboundtest.Client{Timeout: sendTimeout, Start: start})
		})
	}
}

func TestMailErrorsNameTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := outboundtest.NewServer(t)
		startMail(s, "smtp")
		for text, want := range map[string]string{
			"smtp://user:" + marker + "@HOST" + mailQuery:                           "rejected the user or password",
			"smtp://user:right@HOST" + mailQuery + "&to=" + marker + "@example.net": `SMTP 535 while sending SMTP RCPT TO command ("rejected [hidden]")`,
			"smtps://user:right@HOST" + mailQuery:                                   "does not use TLS",
		} {
			to := mustParse(t, strings.Replace(text, "HOST", s.Address(), 1))
			if err := sendTo(t, s, to, &adminapi.AlertMessage{})(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", text, err, want)
			}
		}
	})
}

// oddName contains the syntax of every format.
const oddName = "é😀\r\nBcc: x@example.net\r\n.\r\n``` @everyone <!channel> <b>&amp; *bold* [a](b) \u202e\x1b[2J\xff"

// oddMessage returns a message that exceeds every limit, and whose names are oddName.
func oddMessage() *adminapi.AlertMessage {
	s := &state{}
	o := observation{retired: func(uint16) bool { return false }, elapsed: time.Minute}
	for i := range 300 {
		f := warning(doctor.GatewayOffline, fmt.Sprintf("Gateway %d %s does not respond.", i, oddName))
		f.Nodes = []string{fmt.Sprint(oddName, i)}
		o.findings = append(o.findings, f)
	}
	for range 10 {
		s.observe(o)
	}
	m, _ := s.compare(delivery{}, now())
	m.Deployment = New(Config{Name: oddName}).Name
	return &m
}

func TestNamesStayTextWithinTheLimits(t *testing.T) {
	m := oddMessage()
	for kind, limit := range map[string]int{kindNtfy: 4095, kindGotify: 65535, kindSlack: 4000, kindDiscord: 2000, kindTelegram: 4096} {
		to := httpTarget(t, kind, "https://host")
		r := formats[kind].encode(m, to.url)
		var sent struct {
			Text, Content, Message string
			ChatID                 string `json:"chat_id"`
			ParseMode              string `json:"parse_mode"`
			Mrkdwn                 *bool
			AllowedMentions        struct{ Parse []string } `json:"allowed_mentions"`
			Extras                 map[string]map[string]string
			Entities               []struct {
				Type           string
				Offset, Length int
			}
		}
		if kind == kindNtfy {
			sent.Text = string(r.body)
		} else if err := json.Unmarshal(r.body, &sent); err != nil {
			t.Fatal(err)
		}
		text := sent.Text + sent.Content + sent.Message
		if len(text) > limit || !utf8.ValidString(text) || strings.ContainsAny(text, "\r\x1b\u202e") || strings.Contains(text, "\nBcc") {
			t.Errorf("%s: the text has %d bytes, or control characters: %q", kind, len(text), text)
		}
		if !strings.Contains(text, "New: Gateway 0 é😀") || !strings.Contains(text, " more\n") {
			t.Errorf("%s: want the first finding, and the number of omitted ones: %q", kind, text)
		}

		var isInert bool
		switch kind {
		case kindNtfy:
			subject, err := new(mime.WordDecoder).DecodeHeader(r.header.Get("X-Title"))
			isInert = err == nil && subject == title(m) && !strings.ContainsAny(r.header.Get("X-Title"), "é\r\n")
		case kindGotify:
			isInert = sent.Extras["client::display"]["contentType"] == "text/plain"
		case kindSlack:
			isInert = sent.Mrkdwn != nil && !*sent.Mrkdwn && !strings.ContainsAny(text, "<>")
		case kindDiscord:
			mentions := sent.AllowedMentions.Parse
			isInert = mentions != nil && len(mentions) == 0 && strings.Count(text, "`") == 6 && to.url.Query().Get("wait") == "true"
		case kindTelegram:
			list, _, _ := strings.Cut(text, `Run "ostraka doctor"`)
			isInert = sent.ChatID == "-100" && sent.ParseMode+to.url.RawQuery == "" &&
				fmt.Sprint(sent.Entities) == fmt.Sprintf("[{pre 0 %d}]", len(utf16.Encode([]rune(list))))
		}
		if !isInert {
			t.Errorf("%s: the service could interpret the names in %v %s", kind, r.header, r.body)
		}
	}

	var decoded adminapi.AlertMessage
	if err := json.Unmarshal(encodeWebhook(m, nil).body, &decoded); err != nil || len(decoded.Findings) != 300 || decoded.Title != title(m) {
		t.Errorf("the webhook got %d findings and the title %q (%v)", len(decoded.Findings), decoded.Title, err)
	}
}

func TestNamesAddNoMailHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := outboundtest.NewServer(t)
		server := startMail(s, "smtp")
		m := oddMessage()
		if err := sendTo(t, s, mustParse(t, "smtp://user:right@"+s.Address()+mailQuery), m)(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, err := netmail.ReadMessage(strings.NewReader(server.received()[0]))
		if err != nil {
			t.Fatal(err)
		}
		subject, _ := new(mime.WordDecoder).DecodeHeader(got.Header.Get("Subject"))
		if subject != title(m) || got.Header.Get("Bcc") != "" || got.Header.Get("To") != "<ops+s3@example.net>" {
			t.Errorf("the headers are %q", got.Header)
		}
		if text, _ := io.ReadAll(quotedprintable.NewReader(got.Body)); strings.Count(string(text), "New: ") != 300 {
			t.Errorf("the text lacks findings: %s", text)
		}
	})
}

func TestRejectedRecipientDoesNotStopTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := outboundtest.NewServer(t)
		server := startMail(s, "smtp")
		to := mustParse(t, "smtp://user:right@"+s.Address()+mailQuery+"&to="+marker+"@example.net&to=ann@example.net")
		err := sendTo(t, s, to, &adminapi.AlertMessage{})(t.Context())
		if got := server.received(); len(got) != 2 || !strings.Contains(got[1], "To: <ann@example.net>") {
			t.Errorf("the server received %q, want one message for each of the other two recipients", got)
		}
		if err == nil || !isDelivered(err) || !strings.Contains(err.Error(), "recipient 2 of 3") {
			t.Errorf("got %v, want a delivery whose error names the second recipient", err)
		}

		to = mustParse(t, "smtp://user:right@"+s.Address()+"?from=a@example.net&to="+marker+"@example.net,"+marker+"@example.org")
		if err := sendTo(t, s, to, &adminapi.AlertMessage{})(t.Context()); isDelivered(err) || rejectionIn(err).pause() != time.Hour {
			t.Errorf("without a valid recipient: got %v, want a lasting rejection", err)
		}
	})
}

func TestResponsesDecideTheResultAndThePause(t *testing.T) {
	const page = "<html><body>ok</body></html>"
	for _, c := range []struct {
		kind       string
		status     int
		retryAfter string
		body       string
		want       string // the end of the error, or empty for a delivery
		pause      time.Duration
	}{
		{kind: kindSlack, status: 200, body: `{"ok":true}`},
		{kind: kindSlack, status: 200, body: `{"success":true}`},
		{kind: kindSlack, status: 200, body: page, want: "and any proxy"},
		{kind: kindSlack, status: 200, body: `{"status":"ok"}`, want: "and any proxy"},
		{kind: kindSlack, status: 200, body: `{"success":false,"error":"invalid-channel"}`, want: `any proxy ("invalid-channel")`},
		{kind: kindSlack, status: 404, body: "no_service", want: `404 Not Found ("no_service")`, pause: time.Hour},
		{kind: kindDiscord, status: 404, body: `{"message":"Unknown Webhook","code":10015}`, want: `("Unknown Webhook")`, pause: time.Hour},
		{kind: kindTelegram, status: 400, body: `{"ok":false,"description":"Bad Request: chat not found"}`,
			want: `("Bad Request: chat not found")`, pause: time.Hour},
		{kind: kindTelegram, status: 429, body: `{"ok":false,"parameters":{"retry_after":90}}`, want: "Requests", pause: 90 * time.Second},
		{kind: kindDiscord, status: 429, retryAfter: "1337", want: "Requests", pause: 1337 * time.Second},
		{kind: kindNtfy, status: 429, retryAfter: "99999999999999999999", want: "Requests", pause: time.Hour},
		{kind: kindNtfy, status: 429, retryAfter: "-5", want: "Requests"},
		{kind: kindNtfy, status: 429, retryAfter: "NaN", want: "Requests"},
		{kind: kindNtfy, status: 503, retryAfter: "Sat, 01 Jan 2000 00:10:00 GMT", want: "Unavailable", pause: 10 * time.Minute},
		{kind: kindWebhook, status: 502, body: page, want: "Bad Gateway"},
		{kind: kindWebhook, status: 500, body: "Cannot POST /" + strings.ToUpper(marker) + "\x1b[2J\r\nx", want: `("Cannot POST [hidden] [2J x")`},
		{kind: kindGotify, status: 401, body: `{"error":"Unauthorized","errorDescription":"bad token=` + marker + `"}`,
			want: `("bad [hidden]")`, pause: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := outboundtest.NewServer(t)
			s.ServeHTTPS(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", c.retryAfter)
				w.WriteHeader(c.status)
				io.WriteString(w, c.body)
			}))
			err := sendTo(t, s, httpTarget(t, c.kind, s.URL()), &adminapi.AlertMessage{})(t.Context())
			pause := rejectionIn(err).pause().Round(time.Second)
			if (err == nil) != (c.want == "") || !strings.HasSuffix(fmt.Sprint(err), c.want) || pause != c.pause {
				t.Errorf("%+v: got %v and the pause %v", c, err, pause)
			}
		})
	}
}

func TestReasonsHideTheCredentialsInEveryEncoding(t *testing.T) {
	to := mustParse(t, "https://ann:p%2Fw-7@hooks.example.net/in?key=a%2Bb%3Dc9")
	const reason = "no Basic YW5uOnAvdy03 p/w-7 p%2Fw-7 key=a%2Bb%3Dc9 a+b=c9 for 'ann' at hooks.example.net:443"
	const want = ` ("no Basic [hidden] [hidden] [hidden] [hidden] [hidden] for [hidden] at [hidden]")`
	if got := to.quote(reason); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
