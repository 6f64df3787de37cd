package alerts

import (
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

	"github.com/ostraka/ostraka/admin"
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
func sendTo(t *testing.T, s *outboundtest.Server, to target, m *admin.AlertMessage) func(context.Context) error {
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
				return outboundtest.Instance{Call: sendTo(t, s, httpTarget(t, kind, s.URL()), &admin.AlertMessage{})}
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
		if err := sendTo(t, s, httpTarget(t, kindDiscord, s.URL()), &admin.AlertMessage{})(t.Context()); err != nil {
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
			if sendTo(t, s, httpTarget(t, kind, s.URL()), &admin.AlertMessage{})(t.Context()) == nil {
				t.Errorf("%s: the delivery succeeded", kind)
			}
		}
	})
}

// mailServer is an SMTP server that requires TLS and the password "right".
type mailServer struct {
	mu       sync.Mutex
	messages []string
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
	m := &mailServer{}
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
					Call:      sendTo(t, s, to, &admin.AlertMessage{}),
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
			"smtp://user:right@HOST" + mailQuery + "&to=" + marker + "@example.net": "SMTP 535",
			"smtps://user:right@HOST" + mailQuery:                                   "does not use TLS",
		} {
			to := mustParse(t, strings.Replace(text, "HOST", s.Address(), 1))
			if err := sendTo(t, s, to, &admin.AlertMessage{})(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", text, err, want)
			}
		}
	})
}

// oddName contains the syntax of every format.
const oddName = "é😀\r\nBcc: x@example.net\r\n.\r\n``` @everyone <!channel> <b>&amp; *bold* [a](b) \u202e\x1b[2J\xff"

// oddMessage returns a message that exceeds every limit, and whose names are oddName.
func oddMessage() *admin.AlertMessage {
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
		if !strings.Contains(text, "NEW: GATEWAY_OFFLINE (warning): Gateway 0 é😀") || !strings.Contains(text, " more\n") {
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
			isInert = sent.ChatID == "-100" && sent.ParseMode+to.url.RawQuery == "" &&
				fmt.Sprint(sent.Entities) == fmt.Sprintf("[{pre 0 %d}]", len(utf16.Encode([]rune(text))))
		}
		if !isInert {
			t.Errorf("%s: the service could interpret the names in %v %s", kind, r.header, r.body)
		}
	}

	var decoded admin.AlertMessage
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
		if text, _ := io.ReadAll(quotedprintable.NewReader(got.Body)); strings.Count(string(text), "NEW: ") != 300 {
			t.Errorf("the text lacks findings: %s", text)
		}
	})
}

func TestTextNamesTheDeploymentAndTheNodes(t *testing.T) {
	m := &admin.AlertMessage{
		Deployment: "nas",
		Kind:       admin.AlertChanged,
		Findings: []admin.FindingRecord{
			{Code: "MEMORY_LOW", Severity: "warning", Summary: "Little memory.", Nodes: []string{"n1", "n2"}},
			{Code: "GATEWAY_OFFLINE", Severity: "warning", Summary: "Gateway g1 does not respond.", Nodes: []string{"g1"}, New: true},
		},
		Resolved: []admin.FindingRecord{{Code: "DRIVE_OFFLINE", Severity: "error", Summary: "Drive 2 is offline."}},
	}
	const want = `Ostraka nas: 2 problems
NEW: GATEWAY_OFFLINE (warning): Gateway g1 does not respond.
MEMORY_LOW (warning): Little memory. (on n1, n2)
RESOLVED: DRIVE_OFFLINE (error): Drive 2 is offline.

Run "ostraka doctor" for the details and the next step.`
	if got := title(m) + "\n" + body(m, mailLimit, nil); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
