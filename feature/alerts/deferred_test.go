package alerts

import (
	"fmt"
	"io"
	"mime/quotedprintable"
	netmail "net/mail"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

const (
	ann = "ann@example.net"
	bob = "bob@example.net"
	eve = "eve@example.net"

	greylisted = "451 4.7.1 try again later"
)

// withMail runs a test on sites that send their alerts to ann, bob and eve. In the cluster, the
// coordinator must relay them.
func withMail(t *testing.T, test func(*site, *mailServer)) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			simulate(t, nodes, "", func(s *site) {
				network := outboundtest.NewServer(s.T)
				server := startMail(network, "smtp")
				s.change(func() { s.sender = newSender(network.Dial, network.ClientTLS()) })
				url := "smtp://" + network.Address() + "?starttls=off&from=ostraka@example.net&to=" + ann + "," + bob + "," + eve
				s.restartAll(func(n *testNode) {
					n.stop()
					n.settings.AlertURLs = config.URLs{config.Secret(url)}
				})
				s.pass(promised)
				if n := s.coordinator(); nodes > 1 {
					s.change(func() { n.blocked = true })
				}
				test(s, server)
				for _, n := range s.nodes { // The mail server must outlive them.
					n.stop()
				}
			})
		})
	}
}

// expectMails checks that a recipient has received exactly one mail for each of the texts.
func (m *mailServer) expectMails(s *site, recipient string, texts ...string) {
	s.Helper()
	var got []string
	for _, raw := range m.received() {
		message, err := netmail.ReadMessage(strings.NewReader(raw))
		if err != nil {
			s.Fatal(err)
		}
		if strings.Contains(message.Header.Get("To"), recipient) {
			text, _ := io.ReadAll(quotedprintable.NewReader(message.Body))
			got = append(got, string(text))
		}
	}
	if len(got) != len(texts) {
		s.Fatalf("%s received %q, want mails with %q", recipient, got, texts)
	}
	for i, text := range texts {
		if !strings.Contains(got[i], text) {
			s.Fatalf("%s received %q, want %q in it", recipient, got[i], text)
		}
	}
}

func TestOnlyTheGreylistedRecipientIsRetried(t *testing.T) {
	withMail(t, func(s *site, server *mailServer) {
		const alert = "New: Drive 7 is offline."
		server.setReply(bob, greylisted)
		s.report(offline(7))
		s.pass(10 * time.Minute)
		server.expectMails(s, bob)
		s.restartAll((*testNode).kill)
		s.pass(promised)
		server.setReply(bob, "")

		s.pass(maxRetryDelay)
		server.expectMails(s, bob, alert)
		s.pass(time.Hour)
		for _, recipient := range []string{ann, bob, eve} {
			server.expectMails(s, recipient, alert)
		}
		s.expectFindings()
	})
}

func TestDeferredRecipientLearnsWhatItHasMissed(t *testing.T) {
	withMail(t, func(s *site, server *mailServer) {
		const joined = "New: Node n9 has joined."
		server.setReply(bob, greylisted)
		server.setReply(eve, greylisted)
		s.occur(time.Minute, doctor.Finding{Code: doctor.NodeJoined, Severity: doctor.Info, Summary: "Node n9 has joined.", Event: "1"})
		s.occur(promised, warning(doctor.MemoryLow, "Little memory."))
		s.pass(promised)
		server.expectMails(s, ann, joined, "New: Little memory.", "Resolved: ")

		server.setReply(eve, "")
		s.pass(maxRetryDelay)
		server.expectMails(s, eve, joined+" It was noticed")
		server.expectMails(s, eve, "Resolved: the shortage of memory")

		s.pass(deferralGrace)
		s.expectFindings(doctor.AlertsFailing)
		server.setReply(bob, "")
		s.pass(maxRetryDelay)
		server.expectMails(s, bob, joined)
		s.expectFindings()
	})
}

func TestRejectedRecipientIsNotRetriedButStaysReported(t *testing.T) {
	withMail(t, func(s *site, server *mailServer) {
		server.setReply(ann, "550 no such user")
		server.setReply(bob, greylisted)
		s.report(offline(7))
		s.pass(raiseAfter + time.Minute)
		server.setReply(ann, "")
		server.setReply(bob, "")
		s.pass(time.Minute + checkEvery)

		server.expectMails(s, ann)
		server.expectMails(s, bob, "Drive 7")
		status, _ := s.coordinator().service.status(nil)
		if got := status.Targets[0].Error; !strings.HasPrefix(got, "recipient 1 of 3") || strings.Contains(got, "451") {
			s.Errorf("the target has the error %q, want only the rejection of the first recipient", got)
		}
	})
}
