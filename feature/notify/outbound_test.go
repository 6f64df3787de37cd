package notify

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

// sendTo returns a function that sends an event to a target on a server of the suite.
func sendTo(t *testing.T, s *outboundtest.Server, url string) func(context.Context) error {
	target, err := newSenderWith(Settings{URL: url, Format: formatAWS, CA: string(s.CA())}, s.Dial)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(target.Close)
	return func(ctx context.Context) error {
		err := target.Send(ctx, []byte("event"))
		if err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Errorf("the error reveals the path: %v", err)
		}
		return err
	}
}

func TestWebhookPassesTheOutboundSuite(t *testing.T) {
	outboundtest.Run(t, outboundtest.Client{
		Timeout:            deliveryTimeout,
		StatusAcknowledges: true,
		Start: func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
			s.ServeHTTPS(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			return outboundtest.Instance{Call: sendTo(t, s, s.URL()+"/s3cret")}
		},
	})
}

func TestBrokersPassTheOutboundSuite(t *testing.T) {
	for _, broker := range []struct {
		name, url string
		serve     func(t *testing.T, s *outboundtest.Server, received *atomic.Int64)
	}{
		{"Kafka", "kafka+tls://%s/events", serveKafka},
		{"NATS", "nats+tls://%s/events", serveNATS},
		{"JetStream", "nats+tls://%s/events?jetstream=true", serveNATS},
		{"AMQP", "amqps://%s?routing-key=events", serveAMQP},
	} {
		t.Run(broker.name, func(t *testing.T) {
			outboundtest.Run(t, outboundtest.Client{
				Timeout: deliveryTimeout + time.Second, // Closing the session can take a second.
				Start: func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
					var received atomic.Int64
					broker.serve(t, s, &received)
					return outboundtest.Instance{
						Call:      sendTo(t, s, fmt.Sprintf(broker.url, s.Address())),
						Performed: func() int { return int(received.Load()) },
					}
				},
			})
		})
	}
}

func serveKafka(t *testing.T, s *outboundtest.Server, received *atomic.Int64) {
	listen := func(string, string) (net.Listener, error) { return tls.NewListener(s.Listener(), s.ServerTLS()), nil }
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "events"), kfake.ListenFn(listen))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	cluster.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		received.Add(1)
		return nil, nil, false
	})
}

// serveNATS implements the part of https://docs.nats.io/reference/reference-protocols/nats-protocol that
// publishing needs.
func serveNATS(_ *testing.T, s *outboundtest.Server, received *atomic.Int64) {
	s.Serve(func(c net.Conn) {
		fmt.Fprint(c, `INFO {"tls_required":true,"headers":true,"max_payload":1024}`+"\r\n")
		c = tls.Server(c, s.ServerTLS())
		for lines := bufio.NewScanner(c); lines.Scan(); {
			switch words := strings.Fields(lines.Text()); words[0] {
			case "PING":
				fmt.Fprint(c, "PONG\r\n")
			case "PUB":
				received.Add(1)
				if hasReply := len(words) == 4; hasReply {
					const ack = `{"stream":"events"}`
					fmt.Fprintf(c, "MSG %s 1 %d\r\n%s\r\n", words[2], len(ack), ack)
				}
			}
		}
	})
}

// serveAMQP implements the part of AMQP 0-9-1 that publishing with confirms needs.
func serveAMQP(_ *testing.T, s *outboundtest.Server, received *atomic.Int64) {
	const (
		methodFrame, bodyFrame = 1, 3
		start                  = "\x00\x0a\x00\x0a" + "\x00\x09" + "\x00\x00\x00\x00" + "\x00\x00\x00\x05PLAIN" + "\x00\x00\x00\x05en_US"
		basicAck               = "\x00\x3c\x00\x50"
	)
	// The keys and values start with the IDs of a class and a method.
	replies := map[string]string{
		"\x00\x0a\x00\x0b": "\x00\x0a\x00\x1e" + "\x00\x10" + "\x00\x01\x00\x00" + "\x00\x00", // connection.start-ok: tune
		"\x00\x0a\x00\x28": "\x00\x0a\x00\x29" + "\x00",                                       // connection.open
		"\x00\x0a\x00\x32": "\x00\x0a\x00\x33",                                                // connection.close
		"\x00\x14\x00\x0a": "\x00\x14\x00\x0b" + "\x00\x00\x00\x00",                           // channel.open
		"\x00\x55\x00\x0a": "\x00\x55\x00\x0b",                                                // confirm.select
	}
	s.Serve(func(c net.Conn) {
		c = tls.Server(c, s.ServerTLS())
		send := func(channel []byte, method string) {
			fmt.Fprintf(c, "\x01%s%s%s\xce", channel, binary.BigEndian.AppendUint32(nil, uint32(len(method))), method)
		}
		header := make([]byte, 8)
		if _, err := io.ReadFull(c, header); err != nil {
			return
		}
		send([]byte{0, 0}, start)
		for tag := uint64(0); ; {
			if _, err := io.ReadFull(c, header[:7]); err != nil {
				return
			}
			payload := make([]byte, binary.BigEndian.Uint32(header[3:])+1)
			if _, err := io.ReadFull(c, payload); err != nil {
				return
			}
			switch channel := header[1:3]; {
			case header[0] == bodyFrame:
				received.Add(1)
				tag++
				send(channel, basicAck+string(binary.BigEndian.AppendUint64(nil, tag))+"\x00")
			case header[0] == methodFrame && replies[string(payload[:4])] != "":
				send(channel, replies[string(payload[:4])])
			}
		}
	})
}
